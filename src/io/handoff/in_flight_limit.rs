//! The limits on requests in flight, and on the bytes of those that are not sent yet.
//!
//! One atomic word counts both, and shows whether anybody is waiting. A request that completes
//! reads all of this in the same step that frees its place. So no free place goes
//! unnoticed, and without waiting callers this takes a single step.
//!
//! A request is admitted while the number of bytes is below the limit, whatever its own size. So a
//! request that is larger than the limit is sent too.
//!
//! Waiting callers are served in order. A batch needs many places at once, and would wait for ever
//! if other callers could take each place as it becomes free. Only the first in line is woken: each
//! reply would otherwise cost a thread switch for every waiting caller.

use std::collections::VecDeque;

use crate::io::handoff::primitives::atomic::{AtomicU64, Ordering};
use crate::io::handoff::primitives::thread::{self, Thread};
use crate::io::handoff::primitives::{Instant, Mutex};
use crate::io::handoff::waiters::sleep;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct InFlightLimit {
    limit: usize,
    byte_limit: u64,
    /// The number of requests, their bytes in units of [`BYTE`], and [`LINE`].
    word: AtomicU64,
    /// The waiting callers, in order.
    line: Mutex<VecDeque<Thread>>,
}

impl InFlightLimit {
    pub(crate) fn new(limit: usize, byte_limit: usize) -> Self {
        Self {
            limit: limit.clamp(1, MOST_REQUESTS),
            byte_limit: u64::try_from(byte_limit).unwrap_or(u64::MAX).clamp(1, MOST_BYTES),
            word: AtomicU64::new(0),
            line: Mutex::new(VecDeque::new()),
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the limit that refused `n` requests, and whether it is the one on bytes. If there is
    /// room by now, this is the limit on requests, which is usually the one that was reached.
    pub(crate) fn bound(&self, n: usize) -> (usize, bool) {
        let word = self.word.load(Ordering::Relaxed);
        let has_place = requests(word).saturating_add(n) <= self.limit;
        let bytes = has_place && (word & !LINE) / BYTE >= self.byte_limit;
        let limit = usize::try_from(self.byte_limit).unwrap_or(usize::MAX);
        if bytes { (limit, true) } else { (self.limit, false) }
    }

    /// Returns the current number of requests in flight.
    pub(crate) fn inside(&self) -> usize {
        requests(self.word.load(Ordering::Relaxed))
    }

    /// Admits `n` requests at once, if there are enough places and nobody is waiting. `n` must not
    /// exceed the limit.
    pub(crate) fn try_enter(&self, n: usize, bytes: usize) -> bool {
        self.step_in(n, bytes, |word| word & LINE == 0)
    }

    /// Admits a request regardless of the limits. For the few background requests that clean up and
    /// must not wait.
    pub(crate) fn force(&self, bytes: usize) {
        self.word.fetch_add(load(1, bytes), Ordering::AcqRel);
    }

    /// Waits for enough places. Returns false if there were none by `deadline`, or if `give_up`
    /// returns true. The code that makes it true must unpark the thread.
    pub(crate) fn enter(
        &self,
        n: usize,
        bytes: usize,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        if self.try_enter(n, bytes) {
            return true;
        }
        let mut line = self.line.lock();
        line.push_back(thread::current());
        // Set before the next check of the free places. A request that completed before this step
        // has freed a place that the check finds; one that completes after it sees the flag.
        self.word.fetch_or(LINE, Ordering::AcqRel);
        drop(line);
        let id = thread::current().id();
        let entered = sleep([], deadline, || {
            let is_first = self.line.lock().front().is_some_and(|first| first.id() == id);
            let entered = is_first && self.step_in(n, bytes, |_| true);
            (entered || give_up()).then_some(entered)
        });
        let mut line = self.line.lock();
        line.retain(|other| other.id() != id);
        if let Some(next) = line.front() {
            // There may also be a place for the next one.
            next.unpark();
        } else {
            self.word.fetch_and(!LINE, Ordering::AcqRel);
        }
        entered == Some(true)
    }

    /// Records that `n` requests are complete, and that `bytes` bytes were sent or dropped.
    pub(crate) fn leave(&self, n: usize, bytes: usize) {
        if self.free(n, bytes) {
            self.notify_first();
        }
    }

    /// The same, but wakes nobody. If it returns true, somebody is waiting, and `notify_first` must
    /// follow.
    #[must_use]
    pub(crate) fn free(&self, n: usize, bytes: usize) -> bool {
        let load = load(n, bytes);
        load > 0 && self.word.fetch_sub(load, Ordering::AcqRel) & LINE != 0
    }

    /// Wakes the first in line. The others could not enter before it.
    pub(crate) fn notify_first(&self) {
        if let Some(first) = self.line.lock().front() {
            first.unpark();
        }
    }

    /// Records that `bytes` bytes of a request that was already admitted wait to be sent again.
    pub(crate) fn put_back(&self, bytes: usize) {
        self.word.fetch_add(load(0, bytes), Ordering::AcqRel);
    }

    /// Adds the load if there is a place, and if `may` permits a change of the word.
    fn step_in(&self, n: usize, bytes: usize, may: impl Fn(u64) -> bool) -> bool {
        // The limit is never exceeded, not even for a moment, because another caller would be
        // refused.
        let step = |word| {
            let has_room = requests(word).saturating_add(n) <= self.limit
                && (word & !LINE) / BYTE < self.byte_limit;
            (has_room && may(word)).then(|| word + load(n, bytes))
        };
        self.word.fetch_update(Ordering::AcqRel, Ordering::Acquire, step).is_ok()
    }
}

fn load(n: usize, bytes: usize) -> u64 {
    n as u64 + bytes as u64 * BYTE
}

fn requests(word: u64) -> usize {
    (word % BYTE) as usize
}

/// Set while somebody is waiting.
const LINE: u64 = 1 << 63;

/// One byte. The 25 bits below it count requests, and the 38 bits up to [`LINE`] count bytes.
const BYTE: u64 = 1 << 25;

/// Half of what the bits can express. The rest is for [forced](InFlightLimit::force) requests, and
/// for the one request beyond the limit of bytes.
const MOST_REQUESTS: usize = 1 << 24;
const MOST_BYTES: u64 = 1 << 37;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize};
    use std::thread;
    use std::time::Duration;

    #[test]
    fn the_limit_never_lets_more_in() {
        let in_flight_limit = Arc::new(InFlightLimit::new(5, 1));
        let most = Arc::new(AtomicUsize::new(0));
        let inside = Arc::new(AtomicUsize::new(0));
        let threads: Vec<_> = (0..8)
            .map(|thread| {
                let in_flight_limit = in_flight_limit.clone();
                let most = most.clone();
                let inside = inside.clone();
                let n = 1 + thread % 5;
                thread::spawn(move || {
                    for _ in 0..300 {
                        assert!(in_flight_limit.enter(n, 0, None, || false));
                        most.fetch_max(inside.fetch_add(n, Ordering::SeqCst) + n, Ordering::SeqCst);
                        thread::yield_now();
                        inside.fetch_sub(n, Ordering::SeqCst);
                        in_flight_limit.leave(n, 0);
                    }
                })
            })
            .collect();
        for thread in threads {
            thread.join().unwrap();
        }
        assert!(most.load(Ordering::SeqCst) <= 5);
        assert_eq!(in_flight_limit.word.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn a_full_limit_refuses_at_the_deadline() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        assert!(in_flight_limit.try_enter(1, 0));
        assert!(!in_flight_limit.try_enter(1, 0));
        assert!(!in_flight_limit.enter(
            1,
            0,
            Some(Instant::now() + Duration::from_millis(20)),
            || false
        ));
        in_flight_limit.leave(1, 0);
        assert!(in_flight_limit.enter(1, 0, Some(Instant::now()), || false));
        assert_eq!(in_flight_limit.inside(), 1);
    }

    #[test]
    fn bytes_have_room_below_their_limit_however_many_come() {
        let in_flight_limit = InFlightLimit::new(10, 1_000);
        assert!(in_flight_limit.try_enter(1, 999));
        assert!(in_flight_limit.try_enter(1, 5_000_000_000));
        assert!(!in_flight_limit.try_enter(1, 0), "full of bytes");
        in_flight_limit.force(7);
        assert_eq!(in_flight_limit.inside(), 3);
        // Sent, but not answered yet.
        in_flight_limit.leave(0, 5_000_000_000 + 7);
        assert_eq!(in_flight_limit.inside(), 3);
        assert!(in_flight_limit.try_enter(7, 1));
        assert!(!in_flight_limit.try_enter(1, 0), "full of requests");
        in_flight_limit.leave(10, 1_000);
        assert_eq!(in_flight_limit.word.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn who_needs_much_room_is_not_passed_by_for_ever() {
        let in_flight_limit = Arc::new(InFlightLimit::new(4, 1));
        let over = Arc::new(AtomicBool::new(false));
        // Sometimes the one is in flight, sometimes the other, but always at least one.
        let busy: Vec<_> = (0..2)
            .map(|_| {
                let in_flight_limit = in_flight_limit.clone();
                let over = over.clone();
                thread::spawn(move || {
                    assert!(in_flight_limit.enter(1, 0, None, || false));
                    while !over.load(Ordering::Relaxed) {
                        if in_flight_limit.try_enter(1, 0) {
                            thread::yield_now();
                            in_flight_limit.leave(1, 0);
                        } else {
                            in_flight_limit.leave(1, 0);
                            assert!(in_flight_limit.enter(1, 0, None, || false));
                        }
                    }
                    in_flight_limit.leave(1, 0);
                })
            })
            .collect();
        while in_flight_limit.inside() < 2 {
            thread::yield_now();
        }
        let entered =
            in_flight_limit.enter(4, 0, Some(Instant::now() + Duration::from_secs(60)), || false);
        over.store(true, Ordering::Relaxed);
        in_flight_limit.leave(if entered { 4 } else { 0 }, 0);
        for thread in busy {
            thread.join().unwrap();
        }
        assert!(entered);
        assert_eq!(in_flight_limit.inside(), 0);
    }

    #[test]
    fn who_gives_up_lets_the_next_in() {
        let in_flight_limit = Arc::new(InFlightLimit::new(4, 1));
        assert!(in_flight_limit.try_enter(3, 0));
        // Waits until the next caller does. It has no time limit, or it might come and go
        // unnoticed.
        let enough = Arc::new(AtomicBool::new(false));
        let large = {
            let in_flight_limit = in_flight_limit.clone();
            let enough = enough.clone();
            thread::spawn(move || {
                in_flight_limit.enter(2, 0, None, || enough.load(Ordering::SeqCst))
            })
        };
        while in_flight_limit.word.load(Ordering::SeqCst) & LINE == 0 {
            thread::yield_now();
        }
        assert!(!in_flight_limit.try_enter(1, 0), "nobody passes the line");
        let next_in_line = || {
            enough.store(true, Ordering::SeqCst);
            large.thread().unpark();
            false
        };
        assert!(in_flight_limit.enter(1, 0, None, next_in_line));
        assert!(!large.join().unwrap());
        assert!(!in_flight_limit.try_enter(1, 0), "full");
        in_flight_limit.leave(1, 0);
        assert!(in_flight_limit.try_enter(1, 0), "there is no line any more");
    }

    #[test]
    fn reply_wakes_only_the_first_in_line() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        in_flight_limit.force(0);
        let over = AtomicBool::new(false);
        let stand_in_line = |looks: &AtomicUsize| {
            let look = || {
                looks.fetch_add(1, Ordering::SeqCst);
                over.load(Ordering::SeqCst)
            };
            assert!(!in_flight_limit.enter(1, 0, None, look));
        };
        let [first, second] = [AtomicUsize::new(0), AtomicUsize::new(0)];
        thread::scope(|scope| {
            for caller in [&first, &second] {
                scope.spawn(|| stand_in_line(caller));
                while caller.load(Ordering::SeqCst) == 0 {
                    thread::yield_now();
                }
            }
            let before = second.load(Ordering::SeqCst);
            for _ in 0..100 {
                // A request beyond the limit is answered, so there is still no place.
                in_flight_limit.force(0);
                in_flight_limit.leave(1, 0);
                thread::sleep(Duration::from_millis(1));
            }
            let looks = second.load(Ordering::SeqCst) - before;
            // One more may have begun before the start.
            let on_its_own = 2;
            over.store(true, Ordering::SeqCst);
            in_flight_limit.notify_first();
            assert!(looks <= on_its_own, "{looks} looks instead of {on_its_own}");
        });
    }

    #[test]
    fn the_bound_that_keeps_requests_out_is_named() {
        let in_flight_limit = InFlightLimit::new(3, 1_000);
        assert!(in_flight_limit.try_enter(2, 1_000));
        assert_eq!(in_flight_limit.bound(1), (1_000, true), "there is room for one more");
        assert_eq!(in_flight_limit.bound(2), (3, false));
        in_flight_limit.leave(0, 1_000);
        assert_eq!(in_flight_limit.bound(1), (3, false), "a place became free meanwhile");
        assert_eq!(in_flight_limit.limit(), 3);
    }

    #[test]
    fn whoever_should_give_up_does_though_no_room_and_no_deadline_comes() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        in_flight_limit.force(0);
        assert!(!in_flight_limit.enter(1, 0, None, || true));
        in_flight_limit.leave(1, 0);
        assert!(in_flight_limit.try_enter(1, 0), "nobody stands in line");
    }

    #[test]
    fn free_place_wakes_the_first_in_line() {
        let limit = InFlightLimit::new(1, 1);
        assert!(limit.try_enter(1, 0));
        let deadline = Instant::now() + Duration::from_secs(20);
        thread::scope(|scope| {
            scope.spawn(|| assert!(limit.enter(1, 0, Some(deadline), || false)));
            while limit.word.load(Ordering::SeqCst) & LINE == 0 {
                thread::yield_now();
            }
            limit.leave(1, 0);
        });
        assert!(Instant::now() < deadline, "it was not woken");
    }
}
