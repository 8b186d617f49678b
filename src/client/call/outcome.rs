//! Converts the outcome that the IO thread reports for a request to the caller's reply or error.

use crate::client::Scope;
use crate::client::op::Operation;
use crate::client::op::sealed::{Answer, ReplyError};
use crate::error::{At, Error, Result};
use crate::io::shared::Shared;
use crate::proto::code::Code;
use crate::session::{Failure, Outcome, Reply};

/// Converts an outcome to a result. `at` is called only for an error.
pub(crate) fn decode<O: Operation>(
    outcome: Outcome,
    decode_state: O::DecodeState,
    scope: &Scope,
    at: impl FnOnce() -> Box<At>,
) -> Result<O::Reply> {
    let chroot = &scope.options.chroot;
    match outcome {
        Outcome::Reply(Reply { op, code, zxid, body }) => {
            let answer = Answer { op, code: Code::from_raw(code), zxid, body, chroot };
            O::decode(answer, decode_state)
                .map_err(|reply_error| reply_error.into_error(at(), &scope.options))
        }
        Outcome::Failed(failure) => Err(failure_to_error(failure, at(), &scope.shared)),
        Outcome::Batch(_) => {
            Err(ReplyError::Shape("the answers of a batch").into_error(at(), &scope.options))
        }
    }
}

/// Converts a failure reported by the IO thread to an [`Error`].
pub(crate) fn failure_to_error(failure: Failure, at: Box<At>, shared: &Shared) -> Error {
    let error = match failure {
        Failure::ConnectionLoss { sent } => Error::ConnectionLoss { sent, at },
        Failure::Timeout { sent } => {
            shared.counters.timeouts.increment();
            Error::Timeout { sent, at }
        }
        Failure::SessionExpired { sent } => Error::SessionExpired { sent, at },
        Failure::AuthFailed { sent } => Error::auth_failed(sent, at),
        Failure::Closed { sent } => Error::Closed { sent, at },
        Failure::TooLarge { len, limit } => Error::TooLarge { len, limit, at },
        Failure::Refused(code) => Error::Refused { code, at },
        Failure::TooManyEphemerals => Error::too_many_ephemerals(at),
    };
    add_outage_cause(error, shared)
}

/// If the call failed because the client is disconnected, adds the cause of the outage to `error`.
pub(super) fn add_outage_cause(error: Error, shared: &Shared) -> Error {
    // In a forked child, the mutex of the outage's description may be locked for ever.
    if !error.lacks_cause()
        || shared.published.epoch_and_state().1.is_connected()
        || shared.is_forked()
    {
        return error;
    }
    error.with_cause(shared.published.outage().unwrap_or_else(|| "not connected".into()))
}
