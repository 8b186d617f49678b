//! When to probe the other servers, independently of the search for a server.
//!
//! A probe has its own backoff between two attempts. That backoff does not restart when the
//! connection changes in the meantime.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::backoff::Backoff;
use crate::session::hosts::Host;

/// What a probe asks the other servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeKind {
    /// While connected to a read-only server: which server has a quorum?
    Writable,
    /// After the session timeout, if a server rejects the client: are the servers behind the
    /// client's last zxid?
    Behind,
    /// While connected: which host earlier in the list than the current host would accept the
    /// session?
    Preferred,
    /// While connected: is there proof that two of the hosts belong to different ensembles?
    Foreign,
}

/// The result of a probe.
#[derive(Debug)]
pub(crate) enum ProbeResult {
    /// This server has a quorum and accepts writes. Other servers may have the same host name.
    ReadWrite(Host, SocketAddr),
    /// All servers are running, and none has the latest transaction that this client has seen.
    AllBehind,
    /// The leader, or a standalone server, lacks the client's latest transaction, and so does every
    /// server that answers. The other servers do not answer or have no quorum.
    LeaderBehind,
    /// The proof that the hosts are not one ensemble.
    NotOneEnsemble(String),
    /// Why these hosts close the client's connections. This is the result of a
    /// [`SearchStep::Diagnose`](crate::session::search::SearchStep::Diagnose).
    Causes(Vec<(Host, String)>),
    /// The result of a
    /// [`SearchStep::CheckFrozen`](crate::session::search::SearchStep::CheckFrozen).
    Liveness(Liveness),
    /// No useful result.
    Inconclusive,
}

/// What is known about a server whose reply to a handshake is late.
#[derive(Debug)]
pub(crate) enum Liveness {
    /// Nothing shows that the server is frozen.
    NotFrozen,
    /// The server does not answer `srvr` either, but no other server serves.
    Frozen,
    /// The server does not answer `srvr` either, and this other server serves.
    FrozenBeside(Host, SocketAddr),
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Probing {
    kind: Option<ProbeKind>,
    next_probe_at: Instant,
    backoff: Duration,
    activity: Activity,
}

/// Whether a probe is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Idle,
    Running,
    /// A probe is running, but its result will be ignored.
    Outdated,
}

impl Probing {
    pub(crate) fn new(now: Instant) -> Self {
        Self { kind: None, next_probe_at: now, backoff: MIN_BACKOFF, activity: Activity::Idle }
    }

    /// Schedules a probe, no earlier than `from`. If a probe of this kind is already scheduled,
    /// nothing changes.
    pub(crate) fn schedule(&mut self, kind: ProbeKind, from: Instant) {
        if self.kind != Some(kind) {
            self.stop();
            self.kind = Some(kind);
            self.next_probe_at = from;
        }
    }

    /// Cancels the probe. A result that is still to come is ignored.
    pub(crate) fn stop(&mut self) {
        self.kind = None;
        self.backoff = MIN_BACKOFF;
        if self.activity == Activity::Running {
            self.activity = Activity::Outdated;
        }
    }

    /// Notes that the list of servers has changed, so that a pending result no longer counts.
    pub(crate) fn invalidate(&mut self) {
        if self.activity == Activity::Running {
            self.activity = Activity::Outdated;
        }
    }

    /// Returns the probe to start, if one is due now.
    pub(crate) fn due(&mut self, now: Instant) -> Option<ProbeKind> {
        if self.deadline().is_none_or(|at| now < at) {
            return None;
        }
        self.activity = Activity::Running;
        self.kind
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        if self.kind.is_some() && self.activity == Activity::Idle {
            Some(self.next_probe_at)
        } else {
            None
        }
    }

    /// Notes that a result has arrived. Returns the kind of its probe, or `None` if the result is
    /// outdated.
    pub(crate) fn answered(&mut self, now: Instant) -> Option<ProbeKind> {
        let activity = std::mem::replace(&mut self.activity, Activity::Idle);
        if activity != Activity::Running {
            return None;
        }
        self.next_probe_at = now + self.backoff;
        self.backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF).after(self.backoff);
        self.kind
    }
}

const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_of_an_earlier_probe_is_ignored() {
        let now = Instant::now();
        let mut probing = Probing::new(now);
        probing.schedule(ProbeKind::Writable, now);
        assert_eq!(probing.due(now), Some(ProbeKind::Writable));
        probing.schedule(ProbeKind::Behind, now);
        assert_eq!(probing.due(now), None, "one at a time");
        assert_eq!(probing.answered(now), None);
        assert_eq!(probing.due(now), Some(ProbeKind::Behind));
        assert_eq!(probing.answered(now), Some(ProbeKind::Behind));
    }

    #[test]
    fn probe_that_was_stopped_is_neither_due_nor_answered() {
        let now = Instant::now();
        let mut probing = Probing::new(now);
        probing.schedule(ProbeKind::Behind, now);
        assert!(probing.due(now).is_some());
        probing.stop();
        probing.schedule(ProbeKind::Behind, now);
        assert_eq!(probing.answered(now), None, "asked of another session");
        probing.stop();
        assert_eq!((probing.deadline(), probing.due(now)), (None, None));
    }

    #[test]
    fn new_list_of_servers_is_probed_at_once() {
        let now = Instant::now();
        let mut probing = Probing::new(now);
        probing.schedule(ProbeKind::Behind, now);
        probing.invalidate();
        assert_eq!(probing.due(now), Some(ProbeKind::Behind), "nobody had been asked");
        probing.invalidate();
        assert_eq!(probing.due(now), None, "one at a time");
        assert_eq!(probing.answered(now), None);
        assert_eq!(probing.due(now), Some(ProbeKind::Behind));
        assert_eq!(probing.answered(now), Some(ProbeKind::Behind));
    }

    #[test]
    fn backoff_grows_to_a_second_and_restarts_with_each_probe() {
        let mut now = Instant::now();
        let mut probing = Probing::new(now);
        let mut delays = |probing: &mut Probing| {
            probing.schedule(ProbeKind::Behind, now);
            let mut delays = Vec::new();
            for _ in 0..6 {
                assert!(probing.due(now).is_some() && probing.answered(now).is_some());
                let next = probing.deadline().expect("asked again");
                delays.push((next - now).as_millis());
                now = next;
            }
            delays
        };
        assert_eq!(delays(&mut probing), [100, 200, 400, 800, 1_000, 1_000]);
        probing.stop();
        assert_eq!(delays(&mut probing), [100, 200, 400, 800, 1_000, 1_000]);
    }
}
