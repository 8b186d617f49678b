//! When the IO thread yields the CPU before it sleeps.
//!
//! Yielding has two advantages. A caller that has just received a reply can queue its next request
//! before the IO thread sleeps and has to be woken. And if client and server share a CPU, the reply
//! arrives as soon as the server has run for a moment. A yield and a *speculative read* then cost
//! less than sleeping in the poll and being woken. If the server runs elsewhere, the read finds
//! nothing, and adds two system calls to each request. So speculative reads continue only while
//! they find bytes, and otherwise an occasional trial read checks whether they have become useful
//! again.
//!
//! If other threads keep all CPUs busy, a yield waits for a time slice of each such thread, which
//! takes milliseconds. So each yield is timed, and after a slow yield the thread skips many yields.

use std::time::{Duration, Instant};

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Yielding {
    /// Rises when a speculative read finds bytes, and falls otherwise. At 0, only trial reads are
    /// made.
    read_score: u8,
    /// The number of sleeps since the last speculative read.
    sleeps_since_read: u8,
    /// The number of speculative reads since the last poll. Only the poll sees the other sockets.
    reads_since_poll: u8,
    /// The number of yields that are still to be skipped after a slow yield.
    yields_to_skip: u16,
    /// The number of yields to skip after the next slow yield.
    next_skip_count: u16,
}

impl Yielding {
    pub(super) fn new() -> Self {
        Self {
            read_score: MAX_READ_SCORE,
            sleeps_since_read: 0,
            reads_since_poll: 0,
            yields_to_skip: 0,
            next_skip_count: MIN_SKIPPED_YIELDS,
        }
    }

    /// Yields to the callers that were just woken, unless yields have been slow. `in_flight`
    /// returns the number of requests in flight, and is called after the yield.
    pub(super) fn after_waking_callers(&mut self, in_flight: impl FnOnce() -> usize) {
        if self.may_yield() {
            self.yield_and_adapt(timed_yield, in_flight);
        }
    }

    /// Yields before a speculative read that [is due](Self::is_read_due).
    pub(super) fn before_read(&mut self, in_flight: impl FnOnce() -> usize) {
        self.yield_and_adapt(timed_yield, in_flight);
    }

    /// Whether to yield and make a speculative read before the poll.
    pub(super) fn is_read_due(&mut self) -> bool {
        if self.reads_since_poll >= MAX_READS_PER_POLL {
            return false;
        }
        if self.read_score == 0 {
            self.sleeps_since_read += 1;
            if self.sleeps_since_read < SLEEPS_PER_TRIAL {
                return false;
            }
        }
        self.sleeps_since_read = 0;
        self.may_yield()
    }

    /// Records whether a speculative read found bytes.
    pub(super) fn after_read(&mut self, found_bytes: bool) {
        self.reads_since_poll += 1;
        // One successful read pays for two that find nothing.
        self.read_score = if found_bytes {
            (self.read_score + 2).min(MAX_READ_SCORE)
        } else {
            self.read_score.saturating_sub(1)
        };
    }

    pub(super) fn after_poll(&mut self) {
        self.reads_since_poll = 0;
    }

    fn may_yield(&mut self) -> bool {
        let allowed = self.yields_to_skip == 0;
        self.yields_to_skip = self.yields_to_skip.saturating_sub(1);
        allowed
    }

    /// Yields, and backs off if the yield was slow.
    fn yield_and_adapt(
        &mut self,
        yield_now: impl FnOnce() -> Duration,
        in_flight: impl FnOnce() -> usize,
    ) {
        let took = yield_now();
        // If many requests were queued or answered in the meantime, the yield was useful even if it
        // was long.
        let is_slow = took > SLOW_YIELD
            && took
                > SLOW_YIELD + TIME_PER_REQUEST * u32::try_from(in_flight()).unwrap_or(u32::MAX);
        if is_slow {
            self.yields_to_skip = self.next_skip_count;
            self.next_skip_count = self.next_skip_count.saturating_mul(4).min(MAX_SKIPPED_YIELDS);
        } else {
            self.next_skip_count = (self.next_skip_count / 2).max(MIN_SKIPPED_YIELDS);
        }
    }
}

/// Yields the CPU. This is the only place where the IO thread does so.
fn timed_yield() -> Duration {
    let from = Instant::now();
    std::thread::yield_now();
    from.elapsed()
}

/// The highest `read_score`. From this score, it takes this many empty speculative reads in a row
/// until only trial reads are made.
const MAX_READ_SCORE: u8 = 8;

/// The number of sleeps between two trial reads, while speculative reads find nothing.
const SLEEPS_PER_TRIAL: u8 = 64;

/// The number of speculative reads after which a poll must follow, for timers and other sockets.
const MAX_READS_PER_POLL: u8 = 16;

/// A yield that takes longer than this counts as slow. A server or a caller on the same CPU usually
/// gives the CPU back sooner. A busy thread uses its whole time slice, which is several
/// milliseconds.
const SLOW_YIELD: Duration = Duration::from_micros(200);

/// Each request in flight extends [`SLOW_YIELD`] by this time. A caller or a server handles one
/// request in less time.
const TIME_PER_REQUEST: Duration = Duration::from_micros(10);

/// The range of the number of yields to skip. A single slow yield may be a coincidence. If slow
/// yields repeat, the thread skips about 16,000 yields after each.
const MIN_SKIPPED_YIELDS: u16 = 64;
const MAX_SKIPPED_YIELDS: u16 = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `iterations` included a speculative read. Each iteration ends in a sleep
    /// unless the read finds bytes.
    fn reads(yielding: &mut Yielding, iterations: usize, finds_bytes: bool) -> usize {
        let mut taken = 0;
        for _ in 0..iterations {
            if yielding.is_read_due() {
                taken += 1;
                yielding.after_read(finds_bytes);
                if finds_bytes {
                    continue;
                }
            }
            yielding.after_poll();
        }
        taken
    }

    /// Returns how many of `iterations` included a yield, each of which would take `long`.
    fn yields(yielding: &mut Yielding, iterations: usize, long: Duration) -> usize {
        let mut taken = 0;
        for _ in 0..iterations {
            if yielding.may_yield() {
                taken += 1;
                yielding.yield_and_adapt(|| long, || 1);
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
    fn reads_are_taken_while_they_pay_and_the_poll_still_runs() {
        let mut yielding = Yielding::new();
        reads(&mut yielding, 1_000, false);
        // After the next trial, every iteration includes a read, except for the iterations that
        // poll.
        assert!(reads(&mut yielding, 1_700, true) >= 1_500);
        let mut in_a_row = 0;
        while yielding.is_read_due() {
            yielding.after_read(true);
            in_a_row += 1;
        }
        assert!(in_a_row <= usize::from(MAX_READS_PER_POLL));
    }

    #[test]
    fn a_yield_in_which_many_requests_were_queued_is_not_long() {
        let mut yielding = Yielding::new();
        for _ in 0..100 {
            assert!(yielding.may_yield());
            yielding.yield_and_adapt(|| Duration::from_millis(2), || 1_000);
        }
    }

    #[test]
    fn beside_busy_threads_the_cpu_is_kept() {
        let mut yielding = Yielding::new();
        let slice = Duration::from_millis(4);
        let moment = Duration::from_micros(3);
        assert!(yields(&mut yielding, 1_000, slice) <= 3);
        assert!(yields(&mut yielding, 100_000, slice) <= 10);
        assert_eq!(
            reads(&mut yielding, 100, true),
            0,
            "a speculative read needs a yield before it"
        );
        let yields_to_skip = yielding.yields_to_skip;
        yielding.after_waking_callers(|| 1);
        assert_eq!(
            yielding.yields_to_skip,
            yields_to_skip - 1,
            "nor does it yield after it has woken callers"
        );
        // The other threads have ended. After the current backoff, each iteration yields again.
        yields(&mut yielding, 20_000, moment);
        assert_eq!(yields(&mut yielding, 1_000, moment), 1_000);
        assert_eq!(yields(&mut yielding, 1 + usize::from(MIN_SKIPPED_YIELDS), slice), 1);
        assert_eq!(yields(&mut yielding, 1_000, moment), 1_000, "once may be chance");
    }

    #[test]
    fn yields_are_timed() {
        assert!((0..1_000).any(|_| !timed_yield().is_zero()));
    }
}
