//! Checks tight time limits on a machine that is also busy with other work.
//!
//! "At once" and "within 200 ms" need a clock, and the clock runs on while a thread waits for a
//! processor. A limit that no busy machine reaches would show nothing. So the limits stay tight,
//! and [`in_time`] does not count the time in which the machine stalled. On an idle machine, the
//! limit is exact.
//!
//! Two threads measure the stalls: they only sleep, and record how late they wake up.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, Once};
use std::thread;
use std::time::{Duration, Instant};

/// Starts the threads that measure stalls. They run until the process ends.
///
/// A test calls this before it starts the clock for [`in_time`].
pub(crate) fn measure_stalls() {
    STARTED.call_once(|| {
        for sleeper in &SLEEPERS {
            thread::spawn(|| sleeper.run());
        }
    });
}

/// Panics if `took`, without the machine's stalls, is more than `limit`.
///
/// Call it as soon as the time is measured: it subtracts the stalls of the last `took`.
#[track_caller]
pub(crate) fn in_time(took: Duration, limit: Duration) {
    if took <= limit {
        return;
    }
    let now = Instant::now();
    let sleepers = SLEEPERS.iter().filter(|_| STARTED.is_completed());
    let stalled =
        sleepers.map(|sleeper| sleeper.late_in(now - took..now)).max().unwrap_or_default();
    assert!(took <= limit + stalled, "{took:?} with stalls of {stalled:?}, not within {limit:?}");
}

/// For each recent sleep of a thread, the time from when it was due until it woke up.
struct Sleeper(Mutex<VecDeque<Range<Instant>>>);

impl Sleeper {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    fn run(&self) {
        let mut woke = Instant::now();
        loop {
            thread::sleep(SLEEP);
            let due = woke + SLEEP + TIMER_ERROR;
            woke = Instant::now();
            let mut delays = self.0.lock().expect("no panic");
            if delays.len() == KEPT {
                delays.pop_front();
            }
            delays.push_back(due..woke);
        }
    }

    /// Returns for how much of `period` the thread was overdue.
    fn late_in(&self, period: Range<Instant>) -> Duration {
        loop {
            let delays = self.0.lock().expect("no panic");
            // A stall is recorded only when it ends.
            if delays.back().is_some_and(|last| last.end >= period.end) {
                let overlap = |delay: &Range<Instant>| {
                    delay
                        .end
                        .min(period.end)
                        .saturating_duration_since(delay.start.max(period.start))
                };
                return delays.iter().map(overlap).sum();
            }
            drop(delays);
            thread::sleep(SLEEP);
        }
    }
}

static STARTED: Once = Once::new();
/// Two, because a stall may affect only one processor.
static SLEEPERS: [Sleeper; 2] = [Sleeper::new(), Sleeper::new()];

const SLEEP: Duration = Duration::from_millis(2);
/// A timer is this late even on an idle machine.
const TIMER_ERROR: Duration = Duration::from_millis(1);
/// The sleeps of at least a minute.
const KEPT: usize = 30_000;
