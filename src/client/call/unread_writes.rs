//! Reports the failures of writes whose results the program has dropped.

use crate::client::call::outcome::failure_to_error;
use crate::error::{At, Error};
use crate::io::handoff::event::Event;
use crate::io::shared::Shared;
use crate::proto::opcode::OpCode;
use crate::session::Outcome;

/// Reports the failure, if any, of a write whose outcome nobody reads.
pub(super) fn check_write(outcome: &Outcome, op: Option<OpCode>, path: Box<str>, shared: &Shared) {
    let op = if let Outcome::Reply(reply) = outcome { Some(reply.op) } else { op };
    let at = || At::new("submit", path);
    if let Some(failure) = outcome.failure() {
        report_unread_failure(&failure_to_error(failure, at(), shared), shared);
    } else if let Some(code) = op.and_then(|op| outcome.first_refusal(op)) {
        report_unread_failure(&Error::Refused { code, at: at() }, shared);
    }
}

/// Reports the failure of a write whose result the program has dropped.
pub(crate) fn report_unread_failure(error: &Error, shared: &Shared) {
    if let Some(warning) = shared.submitted_writes.note_unread_failure(error) {
        let _ = shared.events.send(Event::Warn(warning));
    }
}
