//! Wakes many callers at once if their replies arrive in one read.
//!
//! Waking a thread costs a system call, and on a busy machine the woken thread takes the CPU from
//! the IO thread at once. For each caller that would mean two thread switches. A group is instead
//! woken by a single call, after all replies of a read have been delivered.
//!
//! This pays off only if the replies arrive together. If they arrive one by one, as from a server
//! that is slower than its clients, each reply would wake all callers for nothing. So the IO thread
//! counts how many of the waiting callers one read answers, and keeps the group open only while
//! reads answer most callers ([`GroupWait::record_read`]). A caller checks whether the group is
//! open before each wait.
//!
//! A timer for each caller in the group would cost as much as waking each caller separately. So
//! only one caller, the *timed waiter*, waits with a timeout. When that timeout ends, all callers
//! wake up and check their deadlines and slots. So no caller hangs if the IO thread ends without a
//! wake-up.

use std::sync::PoisonError;
use std::time::Duration;

use crate::io::handoff::primitives::atomic::{AtomicBool, AtomicU8, Ordering};
use crate::io::handoff::primitives::standard::{Condvar, Mutex, MutexGuard};

/// See the [module](self).
///
/// This uses the condition variable of the standard library, which wakes all waiting threads with
/// one system call. The condition variable of `parking_lot` wakes one thread and queues the others
/// on the mutex.
#[derive(Debug, Default)]
pub(crate) struct GroupWait {
    is_open: AtomicBool,
    /// Rises with each read that answers most callers, and falls with any other read. Only the IO
    /// thread uses it.
    batch_score: AtomicU8,
    state: Mutex<GroupState>,
    notified: Condvar,
}

#[derive(Debug, Default)]
struct GroupState {
    /// Whether one caller waits with a timeout on behalf of the whole group.
    has_timed_waiter: bool,
    /// The number of wake-ups so far.
    notification_count: u64,
    /// The number of callers that wait without a timeout, and rely on the timed waiter.
    untimed_waiter_count: usize,
}

impl GroupWait {
    /// Whether callers should wait here rather than individually.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, GroupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a wake-up, unless `done` returns true. May also return spuriously.
    ///
    /// If `is_strict`, returns after `timeout` at the latest. Otherwise the wait may take somewhat
    /// longer than `timeout`. All callers that are not strict must pass the same timeout.
    pub(crate) fn wait(&self, timeout: Duration, is_strict: bool, done: impl Fn() -> bool) {
        let mut state = self.lock();
        // Checked while holding the lock. `notify` takes the lock after the outcome was stored, so
        // either this check sees the outcome, or the wake-up arrives.
        if done() {
            return;
        }
        if is_strict {
            drop(self.notified.wait_timeout(state, timeout));
        } else if state.has_timed_waiter {
            state.untimed_waiter_count += 1;
            let woken = self.notified.wait(state);
            woken.unwrap_or_else(PoisonError::into_inner).untimed_waiter_count -= 1;
        } else {
            state.has_timed_waiter = true;
            let notification_count = state.notification_count;
            let woken = self.notified.wait_timeout(state, timeout);
            let (mut state, _) = woken.unwrap_or_else(PoisonError::into_inner);
            // After `notify`, all callers are awake, and the first to wait again becomes the timed
            // waiter. Without a `notify`, this caller must wake the others.
            if state.notification_count == notification_count {
                state.has_timed_waiter = false;
                let has_untimed_waiters = state.untimed_waiter_count > 0;
                drop(state);
                if has_untimed_waiters {
                    self.notified.notify_all();
                }
            }
        }
    }

    /// Wakes all waiting callers.
    pub(crate) fn notify(&self) {
        let mut state = self.lock();
        state.notification_count += 1;
        state.has_timed_waiter = false;
        drop(state);
        self.notified.notify_all();
    }

    /// Records that one read answered `answered` waiting callers while `in_flight` requests were in
    /// flight.
    pub(crate) fn record_read(&self, answered: usize, in_flight: usize) {
        let is_batch = answered >= 2 && answered * 2 >= in_flight;
        let batch_score = self.batch_score.load(Ordering::Relaxed);
        let batch_score = if is_batch {
            (batch_score + 1).min(OPEN_THRESHOLD * 2)
        } else {
            batch_score.saturating_sub(1)
        };
        self.batch_score.store(batch_score, Ordering::Relaxed);
        self.is_open.store(batch_score >= OPEN_THRESHOLD, Ordering::Relaxed);
    }
}

/// The `batch_score` at which the group opens. From 0, it takes this many reads in a row that each
/// answer most callers.
const OPEN_THRESHOLD: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::thread;
    use std::time::Instant;

    #[test]
    fn group_opens_while_replies_arrive_together_and_closes_when_they_trickle() {
        let group = GroupWait::default();
        group.record_read(60, 64);
        assert!(!group.is_open(), "once may be chance");
        group.record_read(50, 64);
        assert!(group.is_open());
        for _ in 0..10 {
            group.record_read(64, 64);
        }
        for _ in 0..3 {
            assert!(group.is_open());
            group.record_read(3, 64);
        }
        assert!(!group.is_open());
        for _ in 0..10 {
            group.record_read(1, 1);
        }
        assert!(!group.is_open(), "one caller is no group");
    }

    #[test]
    fn no_caller_in_the_group_misses_a_wake_up() {
        let group = Arc::new(GroupWait::default());
        let released = Arc::new(AtomicUsize::new(0));
        let callers: Vec<_> = (0..8)
            .map(|_| {
                let group = group.clone();
                let released = released.clone();
                thread::spawn(move || {
                    for wanted in 1..=200 {
                        let from = Instant::now();
                        while released.load(Ordering::Acquire) < wanted {
                            let done = || released.load(Ordering::Acquire) >= wanted;
                            group.wait(Duration::from_secs(30), false, done);
                        }
                        assert!(from.elapsed() < Duration::from_secs(20), "a wake-up was missed");
                    }
                })
            })
            .collect();
        for _ in 0..200 {
            released.fetch_add(1, Ordering::AcqRel);
            group.notify();
            thread::yield_now();
        }
        for caller in callers {
            caller.join().unwrap();
        }
    }

    #[test]
    fn timed_waiter_wakes_the_others_at_its_timeout() {
        let group = Arc::new(GroupWait::default());
        let from = Instant::now();
        let callers: Vec<_> = (0..5)
            .map(|_| {
                let group = group.clone();
                thread::spawn(move || {
                    while from.elapsed() < Duration::from_millis(60) {
                        group.wait(Duration::from_millis(20), false, || false);
                    }
                })
            })
            .collect();
        for caller in callers {
            caller.join().unwrap();
        }
        assert!(from.elapsed() < Duration::from_secs(30));
        assert_eq!(group.lock().untimed_waiter_count, 0);
        assert!(!group.lock().has_timed_waiter);
    }

    #[test]
    fn strict_wait_ends_at_its_own_timeout() {
        let group = Arc::new(GroupWait::default());
        let watch = group.clone();
        thread::spawn(move || watch.wait(Duration::from_secs(60), false, || false));
        while !group.lock().has_timed_waiter {
            thread::yield_now();
        }
        let from = Instant::now();
        let mut waits = 0;
        while from.elapsed() < Duration::from_millis(20) {
            group.wait(Duration::from_millis(20), true, || false);
            waits += 1;
        }
        assert!(from.elapsed() < Duration::from_secs(30));
        assert!(waits < 10, "woken {waits} times for nothing");
        group.notify();
    }

    #[test]
    fn first_caller_after_a_wake_up_is_the_timed_waiter() {
        let group = GroupWait::default();
        thread::scope(|scope| {
            scope.spawn(|| group.wait(Duration::from_secs(20), false, || false));
            while !group.lock().has_timed_waiter {
                thread::yield_now();
            }
            group.notify();
        });
        assert!(!group.lock().has_timed_waiter, "the next caller would rely on one that has left");
    }
}
