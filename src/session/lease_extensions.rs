//! How far a late reply may renew the lease.
//!
//! A follower tells the leader of its sessions only when the leader pings it. If the link between the
//! two stalls, and recovers only towards the follower, the client gets replies to requests that have
//! never renewed its session. So a reply renews from its request's time, but from at most T/8 after
//! the last renewing reply before that request. On a link that is only slow, replies arrive at least
//! that often.

use std::collections::VecDeque;
use std::time::Instant;

use crate::session::timing::Timing;

#[derive(Debug, Default)]
pub(crate) struct LeaseExtensions {
    /// When the renewing replies arrived, oldest first; at most one in each T/64.
    arrivals: VecDeque<Instant>,
    /// The time from which the next arrival is recorded.
    next_record_at: Option<Instant>,
    /// Whether the machine was suspended since the last renewing reply, which is then older than it
    /// seems.
    is_after_suspension: bool,
}

/// What a reply proves.
pub(crate) struct LeaseExtension {
    /// The lease runs from this time.
    pub(crate) from: Instant,
    /// Whether the reply was late or capped. Only a new request can then renew the lease further.
    pub(crate) needs_heartbeat: bool,
}

impl LeaseExtensions {
    /// Notes the arrival of a renewing reply. Returns whether it was recorded.
    #[inline]
    pub(crate) fn record(&mut self, sent: Instant, now: Instant, timing: &Timing) -> bool {
        let is_due = self.next_record_at.is_none_or(|at| now >= at);
        if is_due {
            self.forget_before(sent);
            self.arrivals.push_back(now);
            self.next_record_at = Some(now + timing.arrival_interval);
            self.is_after_suspension = false;
        }
        is_due
    }

    pub(crate) fn on_suspension(&mut self) {
        *self = Self { is_after_suspension: true, ..Self::default() };
    }

    /// Keeps only the last of the arrivals up to `sent`.
    fn forget_before(&mut self, sent: Instant) {
        while self.arrivals.get(1).is_some_and(|next| *next <= sent) {
            self.arrivals.pop_front();
        }
    }

    /// Notes a renewing reply. The handshake of its connection counts as an earlier one.
    pub(crate) fn on_reply(
        &mut self,
        sent: Instant,
        now: Instant,
        handshake_at: Instant,
        timing: &Timing,
    ) -> LeaseExtension {
        if self.is_after_suspension {
            self.record(sent, now, timing);
            return LeaseExtension { from: handshake_at, needs_heartbeat: true };
        }
        self.forget_before(sent);
        let last = self.arrivals.front().copied().filter(|at| *at <= sent);
        let last = last.map_or(handshake_at, |at| at.max(handshake_at));
        let from = sent.min(last + timing.max_lease_extension);
        let is_recorded = self.record(sent, now, timing);
        LeaseExtension { from, needs_heartbeat: is_recorded && now > from + timing.max_lease_lag }
    }
}
