//! Waiting for a reply, up to the call's deadline.
//!
//! The waiting thread checks the deadline itself, in [`wait`], and then abandons the call. No
//! thread waits for a call with a callback, so the IO thread checks that deadline.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::Scope;
use crate::client::op::Operation;
use crate::client::op::sealed::{Answer, ReplyError};
use crate::client::short_path::ShortPath;
use crate::deadline::Deadline;
use crate::error::{At, Error, Result};
use crate::io::command::Command;
use crate::io::handoff::slot::Slot;
use crate::io::handoff::waiters::TaskRef;
use crate::io::monitor::dispatch::RequestReport;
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
    let Scope { chroot, identities, .. } = scope;
    match outcome {
        Outcome::Reply(Reply { op, code, zxid, body }) => {
            let answer = Answer { op, code: Code::from_raw(code), zxid, body, chroot };
            O::decode(answer, decode_state)
                .map_err(|unread| unread.into_error(at(), chroot, identities))
        }
        Outcome::Failed(failure) => Err(failed(failure, at(), &scope.shared)),
        Outcome::Batch(_) => {
            Err(ReplyError::Shape("the answers of a batch").into_error(at(), chroot, identities))
        }
    }
}

/// Like [`decode`], for the end of a wait.
#[inline]
pub(super) fn decode_waited<O: Operation>(
    waited: Waited,
    decode_state: O::DecodeState,
    scope: &Scope,
    at: impl FnOnce() -> Box<At>,
) -> Result<O::Reply> {
    match waited {
        Waited::Outcome(outcome) => decode::<O>(outcome, decode_state, scope, at),
        Waited::Forked => Err(Error::Forked { at: at() }),
    }
}

/// Converts a failure reported by the IO thread to an [`Error`].
pub(crate) fn failed(failure: Failure, at: Box<At>, shared: &Shared) -> Error {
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
        Failure::Unimplemented => Error::Refused { code: Code::Unimplemented, at },
    };
    with_outage(error, shared)
}

/// Adds why there is no connection, if the call has failed for the lack of one.
pub(super) fn with_outage(error: Error, shared: &Shared) -> Error {
    // In a forked child, nobody would release the lock of the text.
    if !error.lacks_cause() || shared.epoch_and_state().1.is_connected() || shared.is_forked() {
        return error;
    }
    error.because(shared.outage().unwrap_or_else(|| "not connected".into()))
}

/// Waits for the outcome in `slot` until `deadline`, and abandons the call if it does not arrive.
/// `now` may be slightly in the past.
pub(crate) fn wait(
    slot: &Slot,
    deadline: Option<Instant>,
    now: Instant,
    shared: &Shared,
) -> Waited {
    wait_until(slot, deadline, now, shared).unwrap_or_else(|| match give_up(slot, shared) {
        Ok(sent) => Waited::Outcome(Outcome::Failed(Failure::Timeout { sent })),
        Err(outcome) => Waited::Outcome(outcome),
    })
}

/// Waits like [`wait`], but returns `None` if the outcome does not arrive, without abandoning the
/// call.
pub(crate) fn wait_until(
    slot: &Slot,
    deadline: Option<Instant>,
    now: Instant,
    shared: &Shared,
) -> Option<Waited> {
    let mut forked = false;
    let outcome = slot.wait_until(deadline, now, &shared.group, || {
        forked = shared.is_forked_at(now);
        !forked
    });
    match outcome {
        Some(outcome) => {
            if shared.group.is_open() {
                // The next call will ask before it sleeps.
                shared.note_answered();
            }
            Some(Waited::Outcome(outcome))
        }
        None => forked.then_some(Waited::Forked),
    }
}

/// Abandons a call; see [`Slot::abandon`]. If the request was not sent yet, the IO thread is
/// notified, so that it does not keep the request until there is a connection.
///
/// In a forked child, the request belongs to the parent, and so may the slot's lock.
pub(crate) fn give_up(slot: &Slot, shared: &Shared) -> Result<bool, Outcome> {
    if shared.is_forked() {
        return Ok(true);
    }
    let sent = slot.abandon()?;
    if !sent {
        // If the IO thread has ended, it no longer has the request.
        let _ = shared.command(Command::Abandoned);
    }
    Ok(sent)
}

/// How a wait ended.
pub(crate) enum Waited {
    Outcome(Outcome),
    Forked,
}

/// Decodes the reply. The closure captures what the operation keeps for decoding. That is usually
/// nothing, and then its box does not allocate.
type Decode<T> = Box<dyn FnOnce(Waited, &Scope, ShortPath) -> Result<T> + Send>;

/// The reply to a [submitted](crate::Client::submit) request.
///
/// The request is sent and answered whether or not anybody waits for the reply. Dropping a
/// `Pending` discards the reply. It does not cancel a request that was already sent, nor the watch
/// that it sets, but a request that has not been sent yet is not sent any more. Right after
/// [`submit`](crate::Client::submit), it usually has not: if you do not need the reply, use
/// [`submit_with`](crate::Client::submit_with) with a callback that does nothing.
#[must_use = "dropping it discards the reply, and the request if it has not been sent yet"]
#[doc(alias("IAsyncResult"))]
pub struct Pending<T> {
    /// `None` once the reply has been taken.
    rest: Option<Rest<T>>,
}

/// The content of a [`Pending`]. It is small, since a hundred thousand of them may be in flight.
struct Rest<T> {
    slot: Slot,
    scope: Arc<Scope>,
    deadline: Deadline,
    path: ShortPath,
    decode: Decode<T>,
}

impl<T> Rest<T> {
    fn deadline(&self) -> Option<Instant> {
        self.deadline.0
    }

    fn decode(self, waited: Waited) -> Result<T> {
        (self.decode)(waited, &self.scope, self.path)
    }
}

impl<T> Pending<T> {
    pub(crate) fn new<O: Operation<Reply = T>>(
        op: &O,
        decode_state: O::DecodeState,
        mut slot: Slot,
        deadline: Deadline,
        scope: Arc<Scope>,
    ) -> Self
    where
        T: 'static,
    {
        slot.is_pending = true;
        let decode = move |waited, scope: &Scope, path: ShortPath| {
            let at = || At::new(O::NAME, path);
            match waited {
                Waited::Outcome(outcome) => decode::<O>(outcome, decode_state, scope, at),
                // The request may have been submitted by the parent process, which sends it.
                Waited::Forked => Err(Error::Forked { at: at() }.unsure()),
            }
        };
        let mut decode: Decode<T> = Box::new(decode);
        if let Some(monitor) = &scope.shared.monitor {
            let report = RequestReport::begin(monitor, O::NAME, op.path());
            decode = Box::new(move |waited, scope, path| report.end(decode(waited, scope, path)));
        }
        let path = ShortPath::from(op.path());
        Self { rest: Some(Rest { slot, scope, deadline, path, decode }) }
    }

    /// Waits for the reply, up to the deadline that the request was submitted with.
    ///
    /// # Errors
    /// Those of the operation, and [`Error::Timeout`] at the deadline.
    pub fn wait(mut self) -> Result<T> {
        let Some(rest) = self.rest.take() else { return Err(taken()) };
        // The reply has usually arrived already, and then the deadline is not needed.
        let waited = match rest.slot.try_take() {
            Some(outcome) => Waited::Outcome(outcome),
            None => wait(&rest.slot, rest.deadline(), Instant::now(), &rest.scope.shared),
        };
        rest.decode(waited)
    }

    /// Returns the reply if it has arrived; otherwise returns the `Pending` itself. After the
    /// request's deadline, returns [`Error::Timeout`].
    pub fn try_wait(mut self) -> Result<Result<T>, Self> {
        let waited = self.rest.as_ref().and_then(|rest| match rest.slot.try_take() {
            Some(outcome) => Some(Waited::Outcome(outcome)),
            // A caller that polls in a loop must not do so for ever.
            None => {
                let now = Instant::now();
                match rest.deadline() {
                    Some(deadline) if now >= deadline => {
                        Some(wait(&rest.slot, Some(deadline), now, &rest.scope.shared))
                    }
                    _ => rest.scope.shared.is_forked_at(now).then_some(Waited::Forked),
                }
            }
        });
        match waited {
            Some(waited) => Ok(self.take(waited)),
            None => Err(self),
        }
    }

    /// Waits for the reply, up to `timeout`. If none has arrived by then, returns the `Pending`
    /// itself, and the request continues.
    pub fn wait_timeout(self, timeout: Duration) -> Result<Result<T>, Self> {
        match Instant::now().checked_add(timeout) {
            Some(deadline) => self.wait_deadline(deadline),
            None => Ok(self.wait()),
        }
    }

    /// Waits for the reply, up to `deadline`. If none has arrived by then, returns the `Pending`
    /// itself, and the request continues. The request's own deadline still applies.
    pub fn wait_deadline(mut self, deadline: Instant) -> Result<Result<T>, Self> {
        let own = self.rest.as_ref().and_then(Rest::deadline);
        if own.is_some_and(|own| own <= deadline) {
            return Ok(self.wait());
        }
        let waited = self.rest.as_ref().and_then(|rest| {
            wait_until(&rest.slot, Some(deadline), Instant::now(), &rest.scope.shared)
        });
        match waited {
            Some(waited) => Ok(self.take(waited)),
            None => Err(self),
        }
    }

    /// Whether the reply has arrived. Otherwise its arrival will schedule `task`.
    pub(in crate::client) fn is_ready_for(&self, task: &TaskRef) -> bool {
        self.rest.iter().all(|rest| rest.slot.is_done_for(task))
    }

    /// Abandons the request. Returns whether it was sent, and has no reply yet.
    pub(in crate::client) fn abandon(mut self) -> bool {
        let Some(rest) = self.rest.take() else { return false };
        matches!(give_up(&rest.slot, &rest.scope.shared), Ok(true))
    }

    /// Lets a call wait for the reply by its own rules. If `wait` fails, it has abandoned the
    /// request.
    pub(super) fn wait_by(
        mut self,
        wait: impl FnOnce(&Arc<Scope>, &Slot) -> Result<Waited>,
    ) -> Result<Result<T>> {
        let rest = self.rest.take().ok_or_else(taken)?;
        let waited = wait(&rest.scope, &rest.slot)?;
        Ok(rest.decode(waited))
    }

    fn take(&mut self, waited: Waited) -> Result<T> {
        match self.rest.take() {
            Some(rest) => rest.decode(waited),
            None => Err(taken()),
        }
    }
}

/// Cannot happen: every method that takes the reply also consumes `self`.
fn taken() -> Error {
    Error::invalid("wait", "", "the reply was already taken")
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        let Some(Rest { slot, scope, .. }) = &self.rest else { return };
        if !slot.stays {
            let _ = give_up(slot, &scope.shared);
        } else if !scope.shared.is_forked() && slot.abandon_unsent() {
            let _ = scope.shared.command(Command::Abandoned);
        }
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let deadline = self.rest.as_ref().and_then(Rest::deadline);
        f.debug_struct("Pending").field("deadline", &deadline).finish_non_exhaustive()
    }
}
