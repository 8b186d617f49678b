//! Counts how often a waiting thread wakes up.

use std::fs;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use super::env::{PROMPTLY, promptly};

/// A thread whose sleeps can be counted while it waits.
pub(super) struct Waiter<T> {
    thread: JoinHandle<T>,
    status: PathBuf,
}

impl<T: Send + 'static> Waiter<T> {
    /// Returns when `wait` has had the time to send its requests.
    pub(super) fn start(wait: impl FnOnce() -> T + Send + 'static) -> Self {
        let (sender, directory) = mpsc::channel();
        let thread = thread::spawn(move || {
            sender.send(fs::canonicalize("/proc/thread-self").expect("Linux")).expect("awaited");
            wait()
        });
        thread::sleep(PROMPTLY);
        Self { thread, status: directory.recv().expect("sent").join("status") }
    }

    pub(super) fn sleeps(&self) -> u64 {
        let status = fs::read_to_string(&self.status).expect("the thread still waits");
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        count.expect("listed").trim().parse().expect("a number")
    }

    #[track_caller]
    pub(super) fn result(self) -> T {
        promptly("the waiting call", || self.thread.join().expect("no panic"))
    }
}
