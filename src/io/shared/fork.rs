//! Finds out whether this process is a fork of the one that has created a client.
//!
//! A forked child has none of the client's threads, and any lock may be held for ever in it.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// The process that has created a client.
#[derive(Debug)]
pub(crate) struct Creator {
    pid: u32,
}

impl Creator {
    pub(crate) fn current() -> Self {
        Self { pid: std::process::id() }
    }

    /// Whether this process is a fork of the creator.
    pub(crate) fn is_forked(&self) -> bool {
        // The processes of `zookeeper-sim` have different ids, but share their memory and threads.
        let is_simulated =
            cfg!(all(feature = "testing", target_os = "linux")) && self.pid > MAX_LINUX_PID;
        !is_simulated && std::process::id() != self.pid
    }

    /// Like [`is_forked`](Self::is_forked), but cheap enough for every call. `now` is the start of
    /// the call.
    ///
    /// Reading the process id is a system call, which is rarely necessary. A thread can only move
    /// to another process by forking, which takes time: more than 100 µs, measured with two idle
    /// threads. So a thread that was in this process less than 10 µs ago is still in this process.
    pub(crate) fn is_forked_at(&self, now: Instant) -> bool {
        let was_checked = LAST_FORK_CHECK.get().is_some_and(|(pid, at)| {
            pid == self.pid && now.saturating_duration_since(at) < MIN_FORK_DURATION
        });
        if was_checked || !self.is_forked() {
            LAST_FORK_CHECK.set(Some((self.pid, now)));
            return false;
        }
        true
    }

    /// Records that the IO thread has just answered the calling thread. That proves that the caller
    /// is not in a forked child.
    pub(crate) fn note_answered(&self) {
        LAST_FORK_CHECK.set(Some((self.pid, Instant::now())));
    }
}

thread_local! {
    /// A process id, and the last time at which this thread was known to be in that process.
    static LAST_FORK_CHECK: Cell<Option<(u32, Instant)>> = const { Cell::new(None) };
}

/// Linux's `PID_MAX_LIMIT`. Only a simulated process has a higher id.
const MAX_LINUX_PID: u32 = 1 << 22;

/// A fork takes longer than this.
const MIN_FORK_DURATION: Duration = Duration::from_micros(10);
