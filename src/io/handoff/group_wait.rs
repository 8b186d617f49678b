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
