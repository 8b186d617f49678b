//! When a client looks for a host that it prefers to its current one.

use std::time::Duration;

/// Probes the earlier hosts of the list after `interval`. The delay doubles with each move that
/// does not end at the first host, because a host that answers the probe may still reject the
/// session. With an interval of 10 s, the probes come after 10 s, 20 s, 40 s and at most 640 s.
///
/// Each delay is up to half longer, at random, so that the clients of a restarted server do not all
/// return to it together.
pub(super) struct Failback {
    /// `None` if the client prefers no host.
    interval: Option<Duration>,
    /// The number of moves since the client was last on the first host, up to [`MAX_DOUBLINGS`].
    doublings: u32,
}

impl Failback {
    pub(super) fn new(interval: Option<Duration>) -> Self {
        Self { interval, doublings: 0 }
    }

    /// Returns the time until the next probe, or `None` if the client prefers no host.
    pub(super) fn next_delay(&self) -> Option<Duration> {
        let delay = self.interval? * (1 << self.doublings);
        Some(delay.mul_f64(1.0 + fastrand::f64() / 2.0))
    }

    /// Records that the client leaves its server for an earlier host.
    pub(super) fn note_move(&mut self) {
        self.doublings = MAX_DOUBLINGS.min(self.doublings + 1);
    }

    /// Records that the client is connected to the first host.
    pub(super) fn note_first_host(&mut self) {
        self.doublings = 0;
    }
}

const MAX_DOUBLINGS: u32 = 6;
