//! Whether the IO thread is asleep and must be woken.
//!
//! Each wake-up costs a system call, and most are not necessary. So the IO thread sets a flag
//! before it sleeps, and callers wake it only while the flag is set.
//!
//! No wake-up is lost. The caller *queues a command, then checks the flag*. The IO thread *sets the
//! flag, then checks the queue*. The two fences order these four steps so that at least one of the
//! two checks sees the other side's step: either the caller sees the flag and wakes the IO thread,
//! or the IO thread sees the command and does not sleep.

use crate::io::handoff::primitives::atomic::{AtomicBool, Ordering, fence};

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct WakeFlag {
    asleep: AtomicBool,
}

impl WakeFlag {
    pub(crate) fn new() -> Self {
        Self { asleep: AtomicBool::new(false) }
    }

    /// Called after something was queued. Calls `notify` if the IO thread is asleep or about to
    /// sleep.
    pub(crate) fn wake(&self, notify: impl FnOnce()) {
        fence(Ordering::SeqCst);
        if self.asleep.load(Ordering::Relaxed) && self.asleep.swap(false, Ordering::SeqCst) {
            notify();
        }
    }

    /// Called by the IO thread before it sleeps. Returns false if there is something to do.
    pub(crate) fn may_sleep(&self, is_idle: impl FnOnce() -> bool) -> bool {
        self.asleep.swap(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        if is_idle() {
            return true;
        }
        self.mark_awake();
        false
    }

    pub(crate) fn mark_awake(&self) {
        // This is a swap instead of a store, because the model checker in tests/models orders the
        // swaps of one atomic correctly. Both cost the same here.
        self.asleep.swap(false, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_that_sleeps_is_woken_and_only_once() {
        for is_idle in [false, true] {
            let flag = WakeFlag::new();
            let mut wake_ups = 0;
            assert_eq!(flag.may_sleep(|| is_idle), is_idle);
            (0..2).for_each(|_| flag.wake(|| wake_ups += 1));
            assert_eq!(wake_ups, u8::from(is_idle));
        }
    }
}
