//! A semaphore that limits the requests in flight, and the bytes of unsent requests. Each request
//! holds one permit.
//!
//! One atomic word holds both counts and a flag for waiting callers. A completed request releases
//! its permit and reads that flag in one atomic operation. So no waiter misses a free permit, and a
//! release without waiters takes no lock.
//!
//! While the unsent bytes are below the byte limit, a request of any size is admitted. So a
//! request that is larger than the limit is sent too.
//!
//! Waiting callers are served first come, first served. A batch needs many permits at once, and
//! would starve if other callers could take each permit as it is released. Only the first waiter is
//! woken: otherwise each reply would cost a thread switch for every waiter.

use std::collections::VecDeque;

use crate::io::handoff::primitives::atomic::{AtomicU64, Ordering};
use crate::io::handoff::primitives::thread::{self, Thread};
use crate::io::handoff::primitives::{Instant, Mutex};
use crate::io::handoff::waiters::sleep_until;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct InFlightLimit {
    request_limit: usize,
    byte_limit: u64,
    /// The number of requests in flight, the unsent bytes in units of [`BYTE_UNIT`], and the flag
    /// [`HAS_WAITERS`].
    packed_counts: AtomicU64,
    /// The waiting callers, in order.
    waiters: Mutex<VecDeque<Thread>>,
}

impl InFlightLimit {
    pub(crate) fn new(limit: usize, byte_limit: usize) -> Self {
        Self {
            request_limit: limit.clamp(1, MAX_REQUESTS),
            byte_limit: u64::try_from(byte_limit).unwrap_or(u64::MAX).clamp(1, MAX_BYTES),
            packed_counts: AtomicU64::new(0),
            waiters: Mutex::new(VecDeque::new()),
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.request_limit
    }

    /// Returns the limit that refused `n` requests, and whether it is the byte limit. If neither
    /// limit is reached any more, returns the request limit, which is the usual cause.
    pub(crate) fn reached_limit(&self, n: usize) -> (usize, bool) {
        let word = self.packed_counts.load(Ordering::Relaxed);
        let has_permits = request_count(word).saturating_add(n) <= self.request_limit;
        if has_permits && unsent_bytes(word) >= self.byte_limit {
            (usize::try_from(self.byte_limit).unwrap_or(usize::MAX), true)
        } else {
            (self.request_limit, false)
        }
    }

    /// Returns the current number of requests in flight.
    pub(crate) fn in_flight(&self) -> usize {
        request_count(self.packed_counts.load(Ordering::Relaxed))
    }

    /// Acquires `n` permits at once, if they are free and no caller is waiting. `n` must not exceed
    /// the limit.
    pub(crate) fn try_acquire(&self, n: usize, bytes: usize) -> bool {
        self.acquire_if(n, bytes, |word| word & HAS_WAITERS == 0)
    }

    /// Acquires a permit regardless of the limits. Use this only for the few background requests
    /// that clean up and must not wait.
    pub(crate) fn force_acquire(&self, bytes: usize) {
        self.packed_counts.fetch_add(pack(1, bytes), Ordering::AcqRel);
    }

    /// Waits for `n` permits and acquires them. Returns false at `deadline`, or if `should_stop`
    /// returns true. The code that makes `should_stop` true must unpark the thread.
    pub(crate) fn acquire(
        &self,
        n: usize,
        bytes: usize,
        deadline: Option<Instant>,
        should_stop: impl Fn() -> bool,
    ) -> bool {
        if self.try_acquire(n, bytes) {
            return true;
        }
        let mut waiters = self.waiters.lock();
        waiters.push_back(thread::current());
        // Set the flag before the next check of the permits. That check finds a permit that was
        // released before this step, and a release after this step sees the flag.
        self.packed_counts.fetch_or(HAS_WAITERS, Ordering::AcqRel);
        drop(waiters);
        let id = thread::current().id();
        let mut is_acquired = false;
        sleep_until([], deadline, || {
            let is_first = self.waiters.lock().front().is_some_and(|first| first.id() == id);
            is_acquired = is_first && self.acquire_if(n, bytes, |_| true);
            is_acquired || should_stop()
        });
        let mut waiters = self.waiters.lock();
        waiters.retain(|other| other.id() != id);
        if let Some(next) = waiters.front() {
            // There may be enough permits for the next waiter too.
            next.unpark();
        } else {
            self.packed_counts.fetch_and(!HAS_WAITERS, Ordering::AcqRel);
        }
        is_acquired
    }

    /// Releases the permits of `n` completed requests, and `bytes` bytes that were sent or dropped.
    pub(crate) fn release(&self, n: usize, bytes: usize) {
        if self.release_without_wake(n, bytes) {
            self.notify_first_waiter();
        }
    }

    /// Like [`release`](Self::release), but wakes nobody. Returns true if a caller is waiting; then
    /// [`notify_first_waiter`](Self::notify_first_waiter) must follow.
    #[must_use]
    pub(crate) fn release_without_wake(&self, n: usize, bytes: usize) -> bool {
        let amount = pack(n, bytes);
        amount > 0 && self.packed_counts.fetch_sub(amount, Ordering::AcqRel) & HAS_WAITERS != 0
    }

    /// Wakes the first waiter. The other waiters may not acquire permits before the first waiter
    /// does.
    pub(crate) fn notify_first_waiter(&self) {
        if let Some(first) = self.waiters.lock().front() {
            first.unpark();
        }
    }

    /// Counts `bytes` bytes as unsent again, for a request that still holds its permit.
    pub(crate) fn add_unsent_bytes(&self, bytes: usize) {
        self.packed_counts.fetch_add(pack(0, bytes), Ordering::AcqRel);
    }

    /// Acquires the permits if both limits allow it, and `is_allowed` accepts the current value of
    /// `packed_counts`.
    fn acquire_if(&self, n: usize, bytes: usize, is_allowed: impl Fn(u64) -> bool) -> bool {
        // Compare and swap, because adding first and undoing it would exceed the limit for a
        // moment, and refuse another caller wrongly.
        let update = |word| {
            let has_room = request_count(word).saturating_add(n) <= self.request_limit
                && unsent_bytes(word) < self.byte_limit;
            if has_room && is_allowed(word) { Some(word + pack(n, bytes)) } else { None }
        };
        self.packed_counts.try_update(Ordering::AcqRel, Ordering::Acquire, update).is_ok()
    }
}

/// Packs `n` requests and `bytes` bytes into the format of the word.
fn pack(n: usize, bytes: usize) -> u64 {
    n as u64 + bytes as u64 * BYTE_UNIT
}

fn request_count(word: u64) -> usize {
    (word % BYTE_UNIT) as usize
}

fn unsent_bytes(word: u64) -> u64 {
    (word & !HAS_WAITERS) / BYTE_UNIT
}

/// Set while a caller waits for permits.
const HAS_WAITERS: u64 = 1 << 63;

/// What one unsent byte adds to the packed word. The low 25 bits count requests, and the next 38
/// bits, below [`HAS_WAITERS`], count bytes.
const BYTE_UNIT: u64 = 1 << 25;

/// The highest limits: each is half of what its bits in the packed word can hold. The other half is
/// for [forced](InFlightLimit::force_acquire) requests, and for the one request that may exceed the
/// byte limit.
const MAX_REQUESTS: usize = 1 << 24;
const MAX_BYTES: u64 = 1 << 37;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize};
    use std::thread;
    use std::time::Duration;

    #[test]
    fn limit_is_never_exceeded() {
        let in_flight_limit = Arc::new(InFlightLimit::new(5, 1));
        let peak = Arc::new(AtomicUsize::new(0));
        let inside = Arc::new(AtomicUsize::new(0));
        let threads: Vec<_> = (0..8)
            .map(|thread| {
                let in_flight_limit = in_flight_limit.clone();
                let peak = peak.clone();
                let inside = inside.clone();
                let n = 1 + thread % 5;
                thread::spawn(move || {
                    for _ in 0..300 {
                        assert!(in_flight_limit.acquire(n, 0, None, || false));
                        peak.fetch_max(inside.fetch_add(n, Ordering::SeqCst) + n, Ordering::SeqCst);
                        thread::yield_now();
                        inside.fetch_sub(n, Ordering::SeqCst);
                        in_flight_limit.release(n, 0);
                    }
                })
            })
            .collect();
        for thread in threads {
            thread.join().unwrap();
        }
        assert!(peak.load(Ordering::SeqCst) <= 5);
        assert_eq!(in_flight_limit.packed_counts.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn a_full_limit_refuses_at_the_deadline() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        assert!(in_flight_limit.try_acquire(1, 0));
        assert!(!in_flight_limit.try_acquire(1, 0));
        assert!(!in_flight_limit.acquire(
            1,
            0,
            Some(Instant::now() + Duration::from_millis(20)),
            || false
        ));
        in_flight_limit.release(1, 0);
        assert!(in_flight_limit.acquire(1, 0, Some(Instant::now()), || false));
        assert_eq!(in_flight_limit.in_flight(), 1);
    }

    #[test]
    fn request_of_any_size_is_admitted_below_the_byte_limit() {
        let in_flight_limit = InFlightLimit::new(10, 1_000);
        assert!(in_flight_limit.try_acquire(1, 999));
        assert!(in_flight_limit.try_acquire(1, 5_000_000_000));
        assert!(!in_flight_limit.try_acquire(1, 0), "full of bytes");
        in_flight_limit.force_acquire(7);
        assert_eq!(in_flight_limit.in_flight(), 3);
        // Sent, but not answered yet.
        in_flight_limit.release(0, 5_000_000_000 + 7);
        assert_eq!(in_flight_limit.in_flight(), 3);
        assert!(in_flight_limit.try_acquire(7, 1));
        assert!(!in_flight_limit.try_acquire(1, 0), "full of requests");
        in_flight_limit.release(10, 1_000);
        assert_eq!(in_flight_limit.packed_counts.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn large_batch_does_not_starve() {
        let in_flight_limit = Arc::new(InFlightLimit::new(4, 1));
        let over = Arc::new(AtomicBool::new(false));
        // The two threads take turns, so that at least one request is always in flight.
        let busy: Vec<_> = (0..2)
            .map(|_| {
                let in_flight_limit = in_flight_limit.clone();
                let over = over.clone();
                thread::spawn(move || {
                    assert!(in_flight_limit.acquire(1, 0, None, || false));
                    while !over.load(Ordering::Relaxed) {
                        if in_flight_limit.try_acquire(1, 0) {
                            thread::yield_now();
                            in_flight_limit.release(1, 0);
                        } else {
                            in_flight_limit.release(1, 0);
                            assert!(in_flight_limit.acquire(1, 0, None, || false));
                        }
                    }
                    in_flight_limit.release(1, 0);
                })
            })
            .collect();
        while in_flight_limit.in_flight() < 2 {
            thread::yield_now();
        }
        let entered =
            in_flight_limit.acquire(4, 0, Some(Instant::now() + Duration::from_secs(60)), || false);
        over.store(true, Ordering::Relaxed);
        in_flight_limit.release(if entered { 4 } else { 0 }, 0);
        for thread in busy {
            thread.join().unwrap();
        }
        assert!(entered);
        assert_eq!(in_flight_limit.in_flight(), 0);
    }

    #[test]
    fn waiter_that_gives_up_wakes_the_next_waiter() {
        let in_flight_limit = Arc::new(InFlightLimit::new(4, 1));
        assert!(in_flight_limit.try_acquire(3, 0));
        // The large caller waits until the next caller is waiting too. With a deadline, it might
        // leave before the test has seen it.
        let enough = Arc::new(AtomicBool::new(false));
        let large = {
            let in_flight_limit = in_flight_limit.clone();
            let enough = enough.clone();
            thread::spawn(move || {
                in_flight_limit.acquire(2, 0, None, || enough.load(Ordering::SeqCst))
            })
        };
        while in_flight_limit.packed_counts.load(Ordering::SeqCst) & HAS_WAITERS == 0 {
            thread::yield_now();
        }
        assert!(!in_flight_limit.try_acquire(1, 0), "nobody overtakes a waiter");
        let release_large_caller = || {
            enough.store(true, Ordering::SeqCst);
            large.thread().unpark();
            false
        };
        assert!(in_flight_limit.acquire(1, 0, None, release_large_caller));
        assert!(!large.join().unwrap());
        assert!(!in_flight_limit.try_acquire(1, 0), "full");
        in_flight_limit.release(1, 0);
        assert!(in_flight_limit.try_acquire(1, 0), "no caller waits any more");
    }

    #[test]
    fn reply_wakes_only_the_first_waiter() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        in_flight_limit.force_acquire(0);
        let over = AtomicBool::new(false);
        let wait_for_permit = |checks: &AtomicUsize| {
            let check = || {
                checks.fetch_add(1, Ordering::SeqCst);
                over.load(Ordering::SeqCst)
            };
            assert!(!in_flight_limit.acquire(1, 0, None, check));
        };
        let [first, second] = [AtomicUsize::new(0), AtomicUsize::new(0)];
        thread::scope(|scope| {
            for caller in [&first, &second] {
                scope.spawn(|| wait_for_permit(caller));
                while caller.load(Ordering::SeqCst) == 0 {
                    thread::yield_now();
                }
            }
            let before = second.load(Ordering::SeqCst);
            for _ in 0..100 {
                // A forced request is answered, so there is still no free permit.
                in_flight_limit.force_acquire(0);
                in_flight_limit.release(1, 0);
                thread::sleep(Duration::from_millis(1));
            }
            let checks = second.load(Ordering::SeqCst) - before;
            // One more check may have begun before the count started.
            let spurious = 2;
            over.store(true, Ordering::SeqCst);
            in_flight_limit.notify_first_waiter();
            assert!(checks <= spurious, "{checks} checks instead of {spurious}");
        });
    }

    #[test]
    fn limit_that_refuses_a_request_is_named() {
        let in_flight_limit = InFlightLimit::new(3, 1_000);
        assert!(in_flight_limit.try_acquire(2, 1_000));
        assert_eq!(in_flight_limit.reached_limit(1), (1_000, true), "there is room for one more");
        assert_eq!(in_flight_limit.reached_limit(2), (3, false));
        in_flight_limit.release(0, 1_000);
        assert_eq!(in_flight_limit.reached_limit(1), (3, false), "a permit was released meanwhile");
        assert_eq!(in_flight_limit.limit(), 3);
    }

    #[test]
    fn waiter_can_give_up_without_a_permit_or_a_deadline() {
        let in_flight_limit = InFlightLimit::new(1, 1);
        in_flight_limit.force_acquire(0);
        assert!(!in_flight_limit.acquire(1, 0, None, || true));
        in_flight_limit.release(1, 0);
        assert!(in_flight_limit.try_acquire(1, 0), "no caller waits");
    }

    #[test]
    fn released_permit_wakes_the_first_waiter() {
        let limit = InFlightLimit::new(1, 1);
        assert!(limit.try_acquire(1, 0));
        let deadline = Instant::now() + Duration::from_secs(20);
        thread::scope(|scope| {
            scope.spawn(|| assert!(limit.acquire(1, 0, Some(deadline), || false)));
            while limit.packed_counts.load(Ordering::SeqCst) & HAS_WAITERS == 0 {
                thread::yield_now();
            }
            limit.release(1, 0);
        });
        assert!(Instant::now() < deadline, "it was not woken");
    }
}
