//! The clocks of a process, as functions of the true time.

use std::time::Duration;

/// A length of time, or the true time since the start of the seed.
pub(crate) type Nanos = u64;

pub(crate) const NEVER: Nanos = Nanos::MAX;
pub(crate) const SECOND: Nanos = 1_000_000_000;

/// The first reading of the monotonic clock. It is far from zero, so that a program can subtract
/// from an `Instant`.
const MONOTONIC_START: Nanos = 10_000_000 * SECOND;
/// 2030-01-01, 00:00 UTC.
pub(crate) const WALL_START: Nanos = 1_893_456_000 * SECOND;
/// The rate of a true clock, in parts per million.
pub(crate) const TRUE_RATE: u64 = 1_000_000;

pub(crate) fn nanos(time: Duration) -> Nanos {
    time.as_nanos().try_into().unwrap_or(NEVER)
}

pub(crate) fn seconds(time: Nanos) -> String {
    format!("{:4}.{:06} s", time / SECOND, time % SECOND / 1_000)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockKind {
    Monotonic,
    Wall,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The true time at which the rate was set.
    rate_set_at: Nanos,
    /// The time that had elapsed on this clock at `rate_set_at`.
    elapsed_when_rate_set: Nanos,
    rate: u64,
    /// By how much the wall clock was set forward, in nanoseconds.
    pub(crate) wall_offset: i64,
}

impl Default for Clock {
    fn default() -> Self {
        Self { rate_set_at: 0, elapsed_when_rate_set: 0, rate: TRUE_RATE, wall_offset: 0 }
    }
}

impl Clock {
    fn elapsed(&self, now: Nanos) -> Nanos {
        self.elapsed_when_rate_set.saturating_add(scale(
            now - self.rate_set_at,
            self.rate,
            TRUE_RATE,
        ))
    }

    pub(crate) fn read(&self, clock_kind: ClockKind, now: Nanos) -> Nanos {
        let start = match clock_kind {
            ClockKind::Monotonic => MONOTONIC_START,
            ClockKind::Wall => WALL_START.saturating_add_signed(self.wall_offset),
        };
        start.saturating_add(self.elapsed(now))
    }

    /// Returns the true time at which at least `time` has elapsed on this clock since `now`.
    pub(crate) fn deadline_after(&self, time: Nanos, now: Nanos) -> Nanos {
        let rounding = if self.rate == TRUE_RATE || time == 0 { 0 } else { 2 };
        now.saturating_add(scale(time.saturating_add(rounding), TRUE_RATE, self.rate))
    }

    /// Changes the rate, and moves the `deadlines` of the threads whose timeouts use this clock.
    pub(crate) fn set_rate<'a>(
        &mut self,
        rate: u64,
        now: Nanos,
        deadlines: impl Iterator<Item = &'a mut Nanos>,
    ) {
        let old = *self;
        self.rate_set_at = now;
        self.elapsed_when_rate_set = old.elapsed(now);
        self.rate = rate;
        for deadline in deadlines.filter(|at| (now + 1..NEVER).contains(at) && rate != old.rate) {
            *deadline =
                self.deadline_after(old.elapsed(*deadline) - self.elapsed_when_rate_set, now);
        }
    }
}

fn scale(time: Nanos, times: u64, by: u64) -> Nanos {
    if times == by {
        return time;
    }
    (u128::from(time) * u128::from(times)).div_ceil(by.into()).try_into().unwrap_or(NEVER)
}
