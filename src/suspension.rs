//! The time for which the machine was suspended. `Instant` stands still meanwhile, but the servers'
//! clocks do not.
//!
//! Linux counts that time in `CLOCK_BOOTTIME`, and not in `CLOCK_MONOTONIC`. The wall clock would
//! show it everywhere, but its steps would cost guards.

use std::time::{Duration, Instant};

/// For how long the machine has been suspended so far, in nanoseconds from an arbitrary start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Suspended(pub(crate) i64);

impl Suspended {
    /// If the thread is preempted between the two clocks, the result is too low, never too high.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    pub(crate) fn now() -> Self {
        use rustix::time::{ClockId, clock_gettime};
        let nanos = |clock| {
            let time = clock_gettime(clock);
            time.tv_sec.wrapping_mul(1_000_000_000).wrapping_add(time.tv_nsec as _)
        };
        let boot = nanos(ClockId::Boottime);
        Self(boot.wrapping_sub(nanos(ClockId::Monotonic)))
    }

    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    pub(crate) fn now() -> Self {
        Self(0)
    }

    /// Returns for how long the machine was suspended between two readings. A small difference is
    /// only the jitter of the readings.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        let time = Duration::from_nanos(self.0.saturating_sub(earlier.0).try_into().unwrap_or(0));
        if time < MIN_SUSPENSION { Duration::ZERO } else { time }
    }
}

/// A point in time that also comes closer while the machine is suspended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    pub(crate) at: Instant,
    /// The reading for which `at` is right.
    pub(crate) suspended: Suspended,
}

impl Expiry {
    pub(crate) fn instant(self) -> Instant {
        // On Linux, an `Instant` can lie before the start of the machine.
        self.at.checked_sub(Suspended::now().since(self.suspended)).unwrap_or(self.at)
    }
}

const MIN_SUSPENSION: Duration = Duration::from_millis(10);
