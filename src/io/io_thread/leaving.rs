//! Moving to another server while the current connection still works.
//!
//! The requests in flight would be lost with the connection, and their callers could not know
//! whether they were applied. So the client first waits for their replies, and keeps new requests
//! for the next connection.

use std::time::{Duration, Instant};

use super::{IoThread, PlannedMove, ServerConnection};
use crate::session::search::DisconnectCause;

impl IoThread {
    /// Closes the connection as soon as all requests in flight are answered. Does nothing if the
    /// client is closing, because no time is left to connect to another server.
    pub(super) fn leave(&mut self, why: &'static str, now: Instant) {
        if self.closing.is_some() {
            return;
        }
        if let Some(connection) = &mut self.connection {
            connection.leaving = Some(PlannedMove { why, deadline: now + DRAIN_TIMEOUT });
            self.leave_if_drained(now);
        }
    }

    /// If a TLS connection's keys are nearly used up, leaves that connection before it fails with
    /// requests in flight.
    pub(super) fn leave_if_at_key_limit(&mut self, now: Instant) {
        let is_at_key_limit =
            |c: &ServerConnection| c.leaving.is_none() && c.transport.is_at_key_limit();
        if self.connection.as_ref().is_some_and(is_at_key_limit) {
            self.leave("the keys of the TLS connection are used up", now);
        }
    }

    pub(super) fn leave_if_drained(&mut self, now: Instant) {
        let leaving = self.connection.as_ref().and_then(|connection| connection.leaving.as_ref());
        let Some(PlannedMove { why, deadline }) = leaving else { return };
        if now >= *deadline || !self.machine.has_in_flight() {
            self.drain_and_close(DisconnectCause::Left, *why, now);
        }
    }

    /// Whether requests must wait for the next connection.
    pub(super) fn is_leaving(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.leaving.is_some())
    }
}

/// How long to wait for the replies in flight. A healthy server replies sooner.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
