//! Pauses that double after each failure.

use std::time::Duration;

/// A series of pauses that doubles from the first to the longest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    pub(crate) first: Duration,
    pub(crate) longest: Duration,
}

impl Backoff {
    pub(crate) const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest }
    }

    /// Returns the pause that follows `pause`. The first one follows zero.
    pub(crate) fn after(self, pause: Duration) -> Duration {
        pause.saturating_mul(2).max(self.first).min(self.longest)
    }

    /// Returns the pause after this number of doublings.
    pub(crate) fn nth(self, doublings: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(doublings)).min(self.longest)
    }
}

/// Shortens a pause by up to half, so that clients that failed together do not all return at the
/// same moment. `random` is between 0 and 1.
pub(crate) fn jittered(pause: Duration, random: f64) -> Duration {
    pause.mul_f64(1.0 - random / 2.0)
}
