//! Wakes many callers together whose replies arrive in one read.
//!
//! Waking a thread costs a system call, and on a busy machine the woken thread takes the CPU from
//! the IO thread at once. For each caller that would mean two thread switches. A group is instead
//! woken by a single call, after all replies of a read have been delivered.
//!
//! This pays off only if the replies arrive together. If they arrive one by one, as from a server
//! that is slower than its clients, each would wake everybody for nothing. So the IO thread
//! observes how many of the waiting callers are answered by one read, and opens the group only
//! while that is most of them ([`GroupWait::answered`]). Callers check this each time before they
//! wait.
//!
//! A timer for each caller in the group would cost as much as its own wake-up. So one of them waits
//! with a time limit, on behalf of all. When it ends, everybody checks the clock and the own slot.
//! So nobody depends on a wake-up that was lost because the IO thread ended.

use std::sync::PoisonError;
use std::time::Duration;

use crate::io::handoff::primitives::atomic::{AtomicBool, AtomicU8, Ordering};
use crate::io::handoff::primitives::standard::{Condvar, Mutex, MutexGuard};

/// See the [module](self).
///
/// This uses the condition variable of the standard library, which wakes all waiting threads with
/// one system call. That of `parking_lot` wakes one thread and queues the others on the mutex.
#[derive(Debug, Default)]
pub(crate) struct GroupWait {
    open: AtomicBool,
    /// How likely replies arrive together. Used only by the IO thread.
    sure: AtomicU8,
    state: Mutex<Inside>,
    notified: Condvar,
}

#[derive(Debug, Default)]
struct Inside {
    /// One caller is waiting with a time limit.
    watched: bool,
    /// The number of wake-ups so far.
    notifications: u64,
    /// The number of callers that wait without a time limit.
    trusting: usize,
}

impl GroupWait {
    /// Whether callers should wait here rather than individually.
    pub(crate) fn is_open(&self) -> bool {
        self.open.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, Inside> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a wake-up, unless `done` returns true. May also return without one.
    ///
    /// If `strict`, returns after `limit` at the latest. Otherwise it may take somewhat longer,
    /// provided that all callers that are not strict use the same limit.
    pub(crate) fn wait(&self, limit: Duration, strict: bool, done: impl Fn() -> bool) {
        let mut inside = self.lock();
        // Checked while holding the lock. `notify` takes the lock after the outcome was stored, so
        // either this check sees the outcome, or the wake-up arrives.
        if done() {
            return;
        }
        if strict {
            drop(self.notified.wait_timeout(inside, limit));
        } else if inside.watched {
            inside.trusting += 1;
            let woken = self.notified.wait(inside);
            woken.unwrap_or_else(PoisonError::into_inner).trusting -= 1;
        } else {
            inside.watched = true;
            let notifications = inside.notifications;
            let woken = self.notified.wait_timeout(inside, limit);
            let (mut inside, _) = woken.unwrap_or_else(PoisonError::into_inner);
            // A wake-up replaces the caller with the time limit. All others are awake too, and the
            // first one to wait again takes over.
            if inside.notifications == notifications {
                inside.watched = false;
                let left_alone = inside.trusting > 0;
                drop(inside);
                if left_alone {
                    self.notified.notify_all();
                }
            }
        }
    }

    /// Wakes all waiting callers.
    pub(crate) fn notify(&self) {
        let mut inside = self.lock();
        inside.notifications += 1;
        inside.watched = false;
        drop(inside);
        self.notified.notify_all();
    }

    /// Records that one read answered `answered` waiting callers while `in_flight` requests were in
    /// flight.
    pub(crate) fn answered(&self, answered: usize, in_flight: usize) {
        let together = answered >= 2 && answered * 2 >= in_flight;
        let sure = self.sure.load(Ordering::Relaxed);
        let sure = if together { (sure + 1).min(SURE * 2) } else { sure.saturating_sub(1) };
        self.sure.store(sure, Ordering::Relaxed);
        self.open.store(sure >= SURE, Ordering::Relaxed);
    }
}

/// The number of consecutive reads that must answer most of the waiting callers to open the group.
const SURE: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::thread;
    use std::time::Instant;

    #[test]
    fn it_opens_while_answers_come_together_and_closes_when_they_trickle() {
        let group = GroupWait::default();
        group.answered(60, 64);
        assert!(!group.is_open(), "once may be chance");
        group.answered(50, 64);
        assert!(group.is_open());
        for _ in 0..10 {
            group.answered(64, 64);
        }
        for _ in 0..3 {
            assert!(group.is_open());
            group.answered(3, 64);
        }
        assert!(!group.is_open());
        for _ in 0..10 {
            group.answered(1, 1);
        }
        assert!(!group.is_open(), "one caller is no crowd");
    }

    #[test]
    fn nobody_in_the_crowd_misses_a_call() {
        let group = Arc::new(GroupWait::default());
        let turn = Arc::new(AtomicUsize::new(0));
        let callers: Vec<_> = (0..8)
            .map(|_| {
                let group = group.clone();
                let turn = turn.clone();
                thread::spawn(move || {
                    for wanted in 1..=200 {
                        let from = Instant::now();
                        while turn.load(Ordering::Acquire) < wanted {
                            let done = || turn.load(Ordering::Acquire) >= wanted;
                            group.wait(Duration::from_secs(30), false, done);
                        }
                        assert!(from.elapsed() < Duration::from_secs(20), "a call was missed");
                    }
                })
            })
            .collect();
        for _ in 0..200 {
            turn.fetch_add(1, Ordering::AcqRel);
            group.notify();
            thread::yield_now();
        }
        for caller in callers {
            caller.join().unwrap();
        }
    }

    #[test]
    fn who_keeps_watch_wakes_the_others_when_the_time_is_over() {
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
        assert_eq!(group.lock().trusting, 0);
        assert!(!group.lock().watched);
    }

    #[test]
    fn the_strict_wait_no_longer_than_they_said() {
        let group = Arc::new(GroupWait::default());
        let watch = group.clone();
        thread::spawn(move || watch.wait(Duration::from_secs(60), false, || false));
        while !group.lock().watched {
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
    fn first_caller_after_a_wake_up_has_the_time_limit() {
        let group = GroupWait::default();
        thread::scope(|scope| {
            scope.spawn(|| group.wait(Duration::from_secs(20), false, || false));
            while !group.lock().watched {
                thread::yield_now();
            }
            group.notify();
        });
        assert!(!group.lock().watched, "the next caller would rely on one that has left");
    }
}
