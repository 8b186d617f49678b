//! Whether a new client is still likely to connect in a moment.
//!
//! "Not connected yet" differs from "no server can be reached". A setting that takes the first for
//! the second starts with its default, although the servers are healthy.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::deadline::Deadline;

#[derive(Debug)]
pub(crate) struct FirstConnection {
    /// The end of all waits. It counts from the client's start, so that many waits do not add up.
    pub(crate) deadline: Deadline,
    have_all_hosts_failed: AtomicBool,
    was_awaited: AtomicBool,
}

impl FirstConnection {
    pub(crate) fn new(started_at: Instant) -> Self {
        Self {
            deadline: Deadline(Some(started_at + MAX_WAIT)),
            have_all_hosts_failed: AtomicBool::new(false),
            was_awaited: AtomicBool::new(false),
        }
    }

    /// Returns whether this is the first time that each host has failed.
    pub(crate) fn note_all_hosts_failed(&self) -> bool {
        !self.have_all_hosts_failed.swap(true, Ordering::SeqCst)
    }

    pub(crate) fn have_all_hosts_failed(&self) -> bool {
        self.have_all_hosts_failed.load(Ordering::SeqCst)
    }

    pub(crate) fn note_awaited(&self) {
        self.was_awaited.store(true, Ordering::SeqCst);
    }

    /// Whether the client may be connected by now only because a caller has waited for that.
    pub(crate) fn was_just_awaited(&self) -> bool {
        self.was_awaited.load(Ordering::SeqCst) && !self.deadline.is_over()
    }
}

/// Each address has its turn within the first second, which leaves a second for the handshake.
const MAX_WAIT: Duration = Duration::from_secs(2);
