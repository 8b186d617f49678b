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
    /// Like `Monotonic`, but it also runs while the process is suspended.
    Boot,
    Wall,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The true time at which the rate was set.
    rate_set_at: Nanos,
    /// The time that had elapsed on this clock at `rate_set_at`.
    elapsed_when_rate_set: Nanos,
    rate: u64,
    /// For how long the monotonic clock stands still, up to the end of the last suspension.
    time_suspended: Nanos,
    /// The elapsed time that the monotonic clock shows during the last suspension.
    elapsed_when_suspended: Nanos,
    /// By how much the wall clock was set forward, in nanoseconds.
    pub(crate) wall_offset: i64,
}

impl Default for Clock {
    fn default() -> Self {
        Self {
            rate_set_at: 0,
            elapsed_when_rate_set: 0,
            rate: TRUE_RATE,
            time_suspended: 0,
            elapsed_when_suspended: 0,
            wall_offset: 0,
        }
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
            ClockKind::Monotonic => return MONOTONIC_START.saturating_add(self.elapsed_awake(now)),
            ClockKind::Boot => MONOTONIC_START,
            ClockKind::Wall => WALL_START.saturating_add_signed(self.wall_offset),
        };
        start.saturating_add(self.elapsed(now))
    }

    fn elapsed_awake(&self, now: Nanos) -> Nanos {
        self.elapsed(now).saturating_sub(self.time_suspended).max(self.elapsed_when_suspended)
    }

    /// Returns the true time until the suspension in progress ends.
    pub(crate) fn suspension_left(&self, now: Nanos) -> Nanos {
        let end = self.elapsed_when_suspended.saturating_add(self.time_suspended);
        scale(end.saturating_sub(self.elapsed(now)), TRUE_RATE, self.rate)
    }

    /// Stops the monotonic clock for `time` from now on, in place of a suspension in progress. Moves
    /// the `deadlines` of the threads whose timeouts use this clock.
    pub(crate) fn suspend<'a>(
        &mut self,
        time: Nanos,
        now: Nanos,
        deadlines: impl Iterator<Item = &'a mut Nanos>,
    ) {
        let left = self.suspension_left(now);
        self.elapsed_when_suspended = self.elapsed_awake(now);
        let so_far = self.elapsed(now) - self.elapsed_when_suspended;
        self.time_suspended = so_far.saturating_add(scale(time, self.rate, TRUE_RATE));
        for deadline in deadlines.filter(|at| (now + 1..NEVER).contains(at)) {
            *deadline = deadline.saturating_sub(left).saturating_add(time);
        }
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
