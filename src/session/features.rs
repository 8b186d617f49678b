//! What the servers lack. An old server refuses a request that it does not know, and closes the
//! connection. So the client remembers the refusal.
//!
//! ClickHouse Keeper closes the connection without a reply instead, and cannot continue a session.
//! So there the client does not try any [`ServerFeature`] by itself. It recognises Keeper by the
//! reply to the handshake, which lacks the read-only byte that ZooKeeper has sent since 3.4.

use std::time::{Duration, Instant};

use crate::proto::opcode::OpCode;
use crate::session::hosts::Host;

/// A feature that is tried once per session.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ServerFeature {
    /// Since 3.5.1.
    Containers = 1,
    /// Creates that return a Stat, since 3.5.
    CreateWithStat = 2,
    /// Since 3.6.
    PersistentWatches = 4,
    /// Since 3.5.
    RemoveWatches = 8,
}

/// The features that servers have refused.
#[derive(Debug, Default)]
pub(crate) struct MissingFeatures {
    /// One bit for each [`ServerFeature`] that was refused in this session.
    pub(crate) in_session: u8,
    /// multi_read is tried in each handshake, so it is remembered for each host.
    pub(crate) multi_read: OldServers,
    /// The requests at which Keeper has closed the connection, and until when they are not sent.
    unanswered: Vec<(OpCode, Instant)>,
}

impl MissingFeatures {
    /// Records that a server has answered `op` with `Unimplemented`.
    pub(crate) fn note(&mut self, op: OpCode) {
        self.in_session |= match op {
            OpCode::CreateContainer => ServerFeature::Containers,
            OpCode::Create2 => ServerFeature::CreateWithStat,
            OpCode::AddWatch => ServerFeature::PersistentWatches,
            OpCode::RemoveWatches => ServerFeature::RemoveWatches,
            _ => return,
        } as u8;
    }

    /// Records that this session is on Keeper.
    pub(crate) fn note_keeper(&mut self) {
        self.in_session = u8::MAX;
    }

    /// Records that Keeper has closed the connection when it was the turn of `op`. That may have
    /// had another cause, so it is soon forgotten.
    pub(crate) fn note_unanswered(&mut self, op: OpCode, now: Instant) {
        self.unanswered.retain(|(of, _)| *of != op);
        self.unanswered.push((op, now + UNANSWERED_FOR));
    }

    /// Whether `op` would probably cost the session.
    #[inline]
    pub(crate) fn is_unanswered(&self, op: OpCode, now: Instant) -> bool {
        self.unanswered.iter().any(|(of, until)| *of == op && now < *until)
    }

    pub(crate) fn contains(&self, feature: ServerFeature) -> bool {
        self.in_session & feature as u8 != 0
    }
}

/// The servers that do not support multi_read. All others are probed on each connection, since a
/// host name may stand for several servers.
#[derive(Debug, Default)]
pub(crate) struct OldServers(Vec<OldServer>);

#[derive(Debug)]
struct OldServer {
    host: Host,
    /// Whether the only evidence is that it closed one connection instead of answering, which may
    /// have another cause.
    is_unsure: bool,
    /// When to probe it again, because it may have been replaced.
    until: Instant,
}

impl OldServers {
    pub(crate) fn contains(&self, host: &Host, now: Instant) -> bool {
        self.0.iter().any(|old| old.host == *host && !old.is_unsure && now < old.until)
    }

    /// Notes that a server does not know multi_read, or, if `is_unsure`, that the connection ended
    /// before it answered the probe.
    pub(crate) fn add(&mut self, host: &Host, is_unsure: bool, now: Instant) {
        let known = self.0.iter().position(|old| old.host == *host);
        let before = known.map(|at| self.0.swap_remove(at));
        let is_unsure = is_unsure && before.is_none_or(|old| now >= old.until);
        self.0.push(OldServer { host: host.clone(), is_unsure, until: now + RECHECK_AFTER });
    }

    /// Notes that a server knows multi_read.
    pub(crate) fn remove(&mut self, host: &Host) {
        self.0.retain(|old| old.host != *host);
    }
}

const UNANSWERED_FOR: Duration = Duration::from_secs(60);
const RECHECK_AFTER: Duration = Duration::from_secs(3600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_asked_until_it_says_no_or_hangs_up_twice_and_again_after_an_hour() {
        let host = |port| Host { name: "h".into(), port };
        let mut old = OldServers::default();
        let now = Instant::now();
        old.add(&host(1), true, now);
        old.add(&host(2), false, now);
        assert!(!old.contains(&host(1), now) && old.contains(&host(2), now));
        old.add(&host(1), true, now);
        assert!(old.contains(&host(1), now) && !old.contains(&host(1), now + RECHECK_AFTER));
        old.add(&host(3), true, now);
        old.remove(&host(3));
        old.add(&host(3), true, now);
        assert!(!old.contains(&host(3), now));
    }
}
