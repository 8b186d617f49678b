//! When the IO thread yields the CPU before it sleeps.
//!
//! This has two advantages. A caller that has just received a reply can queue its next request
//! before the IO thread sleeps and has to be woken. And if client and server share a CPU, the reply
//! arrives as soon as the server has had the CPU for a moment. Yielding once and checking again
//! then costs less than sleeping in the poll and being woken. If the server runs elsewhere, the
//! check finds nothing, and would add two system calls to each request: the yield and the read. So
//! the checks continue only while they succeed, with an occasional attempt to see whether they
//! would.
//!
//! If other threads keep all CPUs busy, yielding means waiting for a time slice of each of them,
//! which takes milliseconds. So each yield is timed, and after a long one the thread does not yield
//! for many turns.

use std::time::{Duration, Instant};

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Yielding {
    /// Increases with successful checks and decreases with the others. At 0 there are no checks.
    credit: u8,
    /// The number of sleeps since the last check.
    slept: u8,
    /// The number of checks since the last poll, which also reports events other than those of the
    /// socket.
    since_poll: u8,
    /// The number of further occasions on which the thread does not yield.
    kept_for: u16,
    /// That number after the next long yield.
    keep_next: u16,
}

impl Yielding {
    pub(super) fn new() -> Self {
        Self { credit: MAX_CREDIT, slept: 0, since_poll: 0, kept_for: 0, keep_next: KEEP_FIRST }
    }

    /// Called after callers were woken. Lets them continue, unless that takes long. `in_flight`
    /// returns the number of requests, and is called after the yield.
    pub(super) fn after_wakes(&mut self, in_flight: impl FnOnce() -> usize) {
        if self.is_allowed() {
            self.give_way(timed_yield, in_flight);
        }
    }

    /// Yields before a check of the socket that [is due](Self::is_read_due).
    pub(super) fn before_read(&mut self, in_flight: impl FnOnce() -> usize) {
        self.give_way(timed_yield, in_flight);
    }

    /// Whether to yield and check the socket once more before the poll.
    pub(super) fn is_read_due(&mut self) -> bool {
        if self.since_poll >= READS_A_POLL {
            return false;
        }
        if self.credit == 0 {
            self.slept += 1;
            if self.slept < SLEEPS_A_TRY {
                return false;
            }
        }
        self.slept = 0;
        self.is_allowed()
    }

    /// Records whether there were bytes to read.
    pub(super) fn after_read(&mut self, paid: bool) {
        self.since_poll += 1;
        // A successful attempt permits several more.
        self.credit =
            if paid { (self.credit + 2).min(MAX_CREDIT) } else { self.credit.saturating_sub(1) };
    }

    pub(super) fn polled(&mut self) {
        self.since_poll = 0;
    }

    fn is_allowed(&mut self) -> bool {
        let allowed = self.kept_for == 0;
        self.kept_for = self.kept_for.saturating_sub(1);
        allowed
    }

    /// Yields, and learns from the time that it took.
    fn give_way(
        &mut self,
        yield_now: impl FnOnce() -> Duration,
        in_flight: impl FnOnce() -> usize,
    ) {
        let took = yield_now();
        // If many requests were queued or answered in the meantime, the yield was useful even if it
        // was long.
        let is_long = took > SHORT
            && took > SHORT + A_REQUEST * u32::try_from(in_flight()).unwrap_or(u32::MAX);
        if is_long {
            self.kept_for = self.keep_next;
            self.keep_next = self.keep_next.saturating_mul(4).min(KEEP_LAST);
        } else {
            self.keep_next = (self.keep_next / 2).max(KEEP_FIRST);
        }
    }
}

/// Yields the CPU. This is the only place where the IO thread does so.
fn timed_yield() -> Duration {
    let from = Instant::now();
    std::thread::yield_now();
    from.elapsed()
}

const MAX_CREDIT: u8 = 8;

/// The number of sleeps between two attempts while checks do not succeed.
const SLEEPS_A_TRY: u8 = 64;

/// The number of checks after which a poll must follow, for timers and other sockets.
const READS_A_POLL: u8 = 16;

/// A server or a caller on the same CPU usually needs less. A busy thread uses its whole time
/// slice, which is several milliseconds.
const SHORT: Duration = Duration::from_micros(200);

/// More time than a caller or a server needs for a request.
const A_REQUEST: Duration = Duration::from_micros(10);

/// A single long yield may be a coincidence. If they follow each other, the thread yields only on
/// one of 16,000 occasions.
const KEEP_FIRST: u16 = 64;
const KEEP_LAST: u16 = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `turns` included a check. Each turn ends in a sleep unless a check
    /// succeeds.
    fn reads(yielding: &mut Yielding, turns: usize, pays: bool) -> usize {
        let mut taken = 0;
        for _ in 0..turns {
            if yielding.is_read_due() {
                taken += 1;
                yielding.after_read(pays);
                if pays {
                    continue;
                }
            }
            yielding.polled();
        }
        taken
    }

    /// Returns how many of `turns` included a yield, each of which would take `long`.
    fn yields(yielding: &mut Yielding, turns: usize, long: Duration) -> usize {
        let mut taken = 0;
        for _ in 0..turns {
            if yielding.is_allowed() {
                taken += 1;
                yielding.give_way(|| long, || 1);
            }
        }
        taken
    }

    #[test]
    fn reads_that_do_not_pay_become_rare() {
        let mut yielding = Yielding::new();
        assert_eq!(reads(&mut yielding, 8, false), 8);
        // Each of these reads is two wasted system calls.
        assert_eq!(reads(&mut yielding, 6_400, false), 100);
    }

    #[test]
    fn reads_are_taken_while_they_pay_and_the_poll_has_its_turns() {
        let mut yielding = Yielding::new();
        reads(&mut yielding, 1_000, false);
        // After the next attempt, every turn except those of the poll includes a check.
        assert!(reads(&mut yielding, 1_700, true) >= 1_500);
        let mut in_a_row = 0;
        while yielding.is_read_due() {
            yielding.after_read(true);
            in_a_row += 1;
        }
        assert!(in_a_row <= usize::from(READS_A_POLL));
    }

    #[test]
    fn a_yield_in_which_many_requests_were_queued_is_not_long() {
        let mut yielding = Yielding::new();
        for _ in 0..100 {
            assert!(yielding.is_allowed());
            yielding.give_way(|| Duration::from_millis(2), || 1_000);
        }
    }

    #[test]
    fn beside_busy_threads_the_cpu_is_kept() {
        let mut yielding = Yielding::new();
        let slice = Duration::from_millis(4);
        let moment = Duration::from_micros(3);
        assert!(yields(&mut yielding, 1_000, slice) <= 3);
        assert!(yields(&mut yielding, 100_000, slice) <= 10);
        assert_eq!(reads(&mut yielding, 100, true), 0, "a look needs a yield before it");
        let kept_for = yielding.kept_for;
        yielding.after_wakes(|| 1);
        assert_eq!(yielding.kept_for, kept_for - 1, "nor does it yield after it has woken callers");
        // The other threads have ended. After the current pause, each turn yields again.
        yields(&mut yielding, 20_000, moment);
        assert_eq!(yields(&mut yielding, 1_000, moment), 1_000);
        assert_eq!(yields(&mut yielding, 1 + usize::from(KEEP_FIRST), slice), 1);
        assert_eq!(yields(&mut yielding, 1_000, moment), 1_000, "once may be chance");
    }

    #[test]
    fn yields_are_timed() {
        assert!((0..1_000).any(|_| !timed_yield().is_zero()));
    }
}
