//! When a watched node is read again, and when a `sync` has to go first.
//!
//! A watch alone does not keep a copy up to date:
//!
//! | what happens | why the watch misses it | remedy |
//! |---|---|---|
//! | the servers are restored from a backup | after a reconnect, a server reports only changes that are newer than the client's last transaction | read after each reconnect |
//! | the node changes while this client may not read it | servers since 3.8.4 and 3.9.2 send no event, and forget the watch (CVE-2024-23944) | read at intervals |
//! | the session expires | the server of the next session may lag behind, and show an older state | `sync` before the read |

use std::time::{Duration, Instant};

use crate::backoff::Backoff;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::proto::code::Code;
use crate::session::state::SessionState;

/// Identifies a session and its connection. `epoch` counts the client's sessions, and `number`
/// counts its connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionConnection {
    pub(crate) epoch: u64,
    pub(crate) number: u64,
}

/// What a reader is notified of between two reads. This decides when it must read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchCoverage {
    /// The reader is notified of changes, but only until the client reconnects.
    ChangesUntilReconnect,
    /// The reader is notified of changes in a tree, which it can afford to read at this `interval`.
    /// `reports_reconnects` is true if it uses a persistent watch.
    Tree { interval: Duration, reports_reconnects: bool },
    /// The reader only needs to know when the node is deleted. Servers report that even after a
    /// reconnect.
    Deletion,
    /// Like `Deletion`, but the reader has to access the node at this interval anyway.
    DeletionEvery(Duration),
    /// The reader may get no event, for example because this client may not read the node.
    NoEvents,
}

impl WatchCoverage {
    fn interval(self) -> Duration {
        match self {
            Self::ChangesUntilReconnect | Self::Deletion => REREAD_INTERVAL,
            Self::Tree { interval, .. } | Self::DeletionEvery(interval) => interval,
            Self::NoEvents => UNREADABLE_POLL_INTERVAL,
        }
    }

    fn ends_with_connection(self) -> bool {
        matches!(self, Self::ChangesUntilReconnect | Self::Tree { reports_reconnects: false, .. })
    }
}

/// Why a node has to be read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RereadReason {
    Event,
    Reconnect,
    Interval,
}

/// When the next read of a node is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reread {
    coverage: WatchCoverage,
    /// The connection of the last read.
    connection: SessionConnection,
    deadline: Deadline,
}

impl Reread {
    /// Schedules the next read. The last read used `connection`, and happened at `now`.
    pub(crate) fn after_read(
        coverage: WatchCoverage,
        connection: SessionConnection,
        now: Instant,
    ) -> Self {
        Self { coverage, connection, deadline: Deadline(now.checked_add(coverage.interval())) }
    }

    /// Restarts the interval at the time `now`.
    pub(crate) fn postpone(&mut self, now: Instant) {
        *self = Self::after_read(self.coverage, self.connection, now);
    }

    /// Returns why the node has to be read now, or `None` if the last read is still good.
    pub(crate) fn reason(
        &self,
        has_event: bool,
        connection: SessionConnection,
        now: Instant,
    ) -> Option<RereadReason> {
        if has_event {
            Some(RereadReason::Event)
        } else if connection.number != self.connection.number
            && self.coverage.ends_with_connection()
        {
            Some(RereadReason::Reconnect)
        } else if self.deadline.0.is_some_and(|deadline| deadline <= now) {
            Some(RereadReason::Interval)
        } else {
            None
        }
    }

    /// Returns when the read is due if there is no event and no reconnect.
    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Returns the number of the last read's connection.
    pub(crate) fn connection_number(&self) -> u64 {
        self.connection.number
    }

    /// Whether the last read has set a watch for the node's deletion, on the connection with this
    /// number.
    pub(crate) fn reports_deletion_on(&self, connection: u64) -> bool {
        self.coverage == WatchCoverage::Deletion && self.connection.number == connection
    }

    /// Whether a read on `connection` needs a `sync` first. That is so in a new session, whose
    /// server may be behind the server of the last read.
    pub(crate) fn needs_sync(&self, connection: SessionConnection) -> bool {
        connection.epoch != self.connection.epoch
    }
}

/// Whether a call must send a `sync` and read again before it reports that a node is missing. A
/// lagging server may not have the node yet. `is_synced` is true if the call has already sent a
/// `sync` or a write.
///
/// A read-only server cannot reach the leader, so the call has to believe that server.
pub(crate) fn must_confirm_absence(is_synced: bool, state: SessionState) -> bool {
    !is_synced && state != SessionState::ReadOnly
}

/// Whether an update must confirm that its node is still the same before it writes.
///
/// A node that was deleted and created again can have the same version, and only a read can compare
/// the czxid. The confirmation leaves a gap of one round trip, so it helps only if the caller's
/// function took longer than the read: after a read of 1 ms and a function of 20 ms, it shortens the
/// gap from 21 ms to 1 ms.
pub(crate) fn must_confirm_node(read_time: Duration, function_time: Duration) -> bool {
    function_time > read_time
}

/// Interprets the reply to the `sync` that begins a session. If the server has no quorum, or
/// refuses with a permanent error, this succeeds, and the reader continues with the data that this
/// server has.
pub(crate) fn tolerate_refused_sync<T>(reply: Result<T>) -> Result<()> {
    match reply {
        Err(error) if error.code() == Some(Code::NotReadOnly) => Ok(()),
        Err(error @ Error::Refused { .. }) if !error.is_transient() => Ok(()),
        reply => reply.map(drop),
    }
}

/// The longest time between two reads of a watched node.
pub(crate) const REREAD_INTERVAL: Duration = Duration::from_secs(20);

/// How often a waiter checks a node that this client may not read.
pub(crate) const UNREADABLE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The backoff between attempts to read a node that this client may not read. No event reports a
/// new ACL.
pub(crate) const UNREADABLE_BACKOFF: Backoff =
    Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// The backoff of a waiter that polls for a change which no event reports.
pub(crate) const POLL_BACKOFF: Backoff = Backoff::new(UNREADABLE_POLL_INTERVAL, REREAD_INTERVAL);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::At;

    const FIRST: SessionConnection = SessionConnection { epoch: 1, number: 1 };
    const RECONNECTED: SessionConnection = SessionConnection { epoch: 1, number: 2 };
    const NEXT_SESSION: SessionConnection = SessionConnection { epoch: 2, number: 2 };

    #[test]
    fn read_is_due_after_an_event_an_unreported_reconnect_or_the_interval() {
        let tree = |seconds, reports_reconnects| WatchCoverage::Tree {
            interval: Duration::from_secs(seconds),
            reports_reconnects,
        };
        let start = Instant::now();
        for (coverage, seconds, after_reconnect) in [
            (WatchCoverage::ChangesUntilReconnect, 20, Some(RereadReason::Reconnect)),
            (tree(20, false), 20, Some(RereadReason::Reconnect)),
            (tree(100, true), 100, None),
            (WatchCoverage::Deletion, 20, None),
            (WatchCoverage::DeletionEvery(Duration::from_secs(45)), 45, None),
            (WatchCoverage::NoEvents, 2, None),
        ] {
            let reread = Reread::after_read(coverage, FIRST, start);
            let end = start + Duration::from_secs(seconds);
            let reasons = [
                reread.reason(false, FIRST, end - Duration::from_nanos(1)),
                reread.reason(false, FIRST, end),
                reread.reason(true, RECONNECTED, end),
                reread.reason(false, RECONNECTED, start),
            ];
            let expected =
                [None, Some(RereadReason::Interval), Some(RereadReason::Event), after_reconnect];
            assert_eq!(reasons, expected, "{coverage:?}");
            assert_eq!(reread.deadline(), Deadline(Some(end)), "{coverage:?}");
        }
    }

    #[test]
    fn only_a_new_session_needs_a_sync_however_long_the_read_is_postponed() {
        let start = Instant::now();
        let mut reread = Reread::after_read(WatchCoverage::ChangesUntilReconnect, FIRST, start);
        reread.postpone(start + REREAD_INTERVAL);
        assert_eq!(reread.deadline(), Deadline(Some(start + 2 * REREAD_INTERVAL)));
        let needs_sync = [FIRST, RECONNECTED, NEXT_SESSION].map(|now| reread.needs_sync(now));
        assert_eq!(needs_sync, [false, false, true]);
    }

    #[test]
    fn missing_node_is_confirmed_unless_the_call_is_synced_or_the_server_is_read_only() {
        for (is_synced, state, expected) in [
            (false, SessionState::Connected, true),
            (false, SessionState::Disconnected, true),
            (false, SessionState::ReadOnly, false),
            (true, SessionState::Connected, false),
        ] {
            assert_eq!(must_confirm_absence(is_synced, state), expected, "{is_synced}, {state}");
        }
    }

    #[test]
    fn reader_continues_with_a_server_that_will_not_sync() {
        let at = || At::new("sync", "/");
        for (error, continues) in [
            (Error::Refused { code: Code::NotReadOnly, at: at() }, true),
            (Error::Refused { code: Code::Unimplemented, at: at() }, true),
            (Error::Refused { code: Code::ThrottledOp, at: at() }, false),
            (Error::ConnectionLoss { sent: true, at: at() }, false),
            (Error::SessionExpired { sent: true, at: at() }, false),
        ] {
            assert_eq!(
                tolerate_refused_sync::<()>(Err(error.clone())).is_ok(),
                continues,
                "{error}"
            );
        }
    }
}
