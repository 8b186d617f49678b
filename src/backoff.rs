//! Exponential backoff, with jitter.

use std::time::Duration;

/// The bounds of a delay that doubles after each failure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    pub(crate) first: Duration,
    pub(crate) max: Duration,
}

impl Backoff {
    pub(crate) const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns the delay that follows `delay`. Pass zero to get the first delay.
    pub(crate) fn after(self, delay: Duration) -> Duration {
        delay.saturating_mul(2).max(self.first).min(self.max)
    }

    /// Returns the first delay, doubled `doublings` times, but at most the maximum.
    pub(crate) fn nth(self, doublings: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(doublings)).min(self.max)
    }
}

/// Shortens a delay by up to half, so that clients that failed together do not all retry at the
/// same moment. `random` is between 0 and 1.
pub(crate) fn jittered(delay: Duration, random: f64) -> Duration {
    delay.mul_f64(1.0 - random / 2.0)
}
