//! Counts the clean-ups that `detach` must wait for: background requests, and threads that release
//! their nodes after a cancel or a drop.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::io::handoff::waiters::{Waiters, sleep_until};

#[derive(Debug, Default)]
pub(crate) struct CleanUps {
    running_count: AtomicUsize,
    waiters: Waiters,
}

/// Counts as a running clean-up until it is dropped.
#[derive(Debug)]
pub(crate) struct CleanUp(Arc<CleanUps>);

impl CleanUps {
    pub(crate) fn begin(self: &Arc<Self>) -> CleanUp {
        self.running_count.fetch_add(1, Ordering::SeqCst);
        CleanUp(self.clone())
    }

    /// Waits until no clean-up is running, or until `deadline`.
    pub(crate) fn wait(&self, deadline: Instant) {
        let is_idle = || self.running_count.load(Ordering::SeqCst) == 0;
        sleep_until([&self.waiters], Some(deadline), is_idle);
    }
}

impl Drop for CleanUp {
    fn drop(&mut self) {
        if self.0.running_count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.waiters.wake_all();
        }
    }
}
