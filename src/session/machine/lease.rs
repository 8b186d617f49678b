//! Until when the replies so far prove that the session is valid.

use std::time::{Duration, Instant};

use super::Machine;
use crate::proto::opcode::OpCode;
use crate::session::link::LinkPhase;

impl<T, W: Clone> Machine<T, W> {
    /// The time until which the servers cannot have expired the session.
    pub(crate) fn lease_until(&self) -> Option<Instant> {
        if self.may_have_ended {
            return None;
        }
        self.lease_start.map(|from| from + self.timing.timeout)
    }

    /// Notes that the clock has stood still for `time`, at some point before `now`. That shortens the
    /// lease, and only a request that is sent from now on can extend it.
    pub(crate) fn on_suspension(&mut self, time: Duration, now: Instant) {
        let time = time.min(self.timing.timeout);
        self.lease_start = self.lease_start.and_then(|start| start.checked_sub(time));
        self.resumed_at = Some(now);
        self.lease_extensions.on_suspension();
        if let Some(link) = &mut self.link {
            link.heartbeat.ping_by(now);
        }
    }

    /// Whether a server has throttled a heartbeat since the lease was last extended.
    pub(crate) fn is_throttled(&self) -> bool {
        self.throttled_at > self.lease_start
    }

    /// Extends the lease after a reply to a request that was sent at `sent`. A reply from a server
    /// without a quorum proves nothing, since the other servers may have expired the session.
    pub(super) fn extend_lease(&mut self, sent: Instant) {
        if self.link.as_ref().is_some_and(|link| !link.read_only) && Some(sent) >= self.resumed_at {
            self.lease_start = self.lease_start.max(Some(sent));
            self.is_lease_capped = false;
        }
    }

    /// Extends the lease after a reply. With `needs_leader`, only a successful reply that involves
    /// the leader counts: a follower that is cut off from the leader still answers reads and pings,
    /// and refuses some writes by itself.
    pub(super) fn extend_lease_after_reply(
        &mut self,
        op: OpCode,
        code: i32,
        sent: Instant,
        now: Instant,
    ) {
        let is_renewal = !self.needs_leader || code == 0 && op.reaches_leader();
        let Some(link) = self.link.as_mut().filter(|_| is_renewal) else { return };
        if !self.needs_leader {
            self.lease_extensions.record(sent, now, &self.timing);
            return self.extend_lease(sent);
        }
        let extension = self.lease_extensions.on_reply(sent, now, link.handshake_at, &self.timing);
        if extension.needs_heartbeat {
            link.heartbeat.ping_by(now);
        }
        self.throttled_at.take_if(|at| *at <= sent);
        self.extend_lease(extension.from);
        self.is_lease_capped =
            self.lease_start.is_some_and(|start| sent > start + self.timing.max_lease_lag);
    }

    /// Returns when to leave a silent server, if guards are lost at `guards_lost_at`. Returns
    /// `None` if the server owes no reply, or if a move cannot save the guards.
    pub(crate) fn early_move_time(&self, guards_lost_at: Instant) -> Option<Instant> {
        let link = self.link.as_ref()?;
        // ClickHouse Keeper cannot continue a session.
        if link.is_keeper || matches!(link.phase, LinkPhase::Handshake | LinkPhase::Closing) {
            return None;
        }
        // Late replies end the silence, but renew little. A handshake needs no disk.
        if self.is_lease_capped {
            return guards_lost_at.checked_sub(self.timing.time_for_move);
        }
        link.heartbeat.early_move_time(link.sent_at(0), guards_lost_at)
    }
}
