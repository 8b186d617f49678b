//! The writes that the program has submitted without waiting for them.
//!
//! Such a write is answered or reaches its deadline, whatever happens to its handles. If its
//! `Pending` is dropped, a [callback](SubmittedWrites::note_unread_failure) takes its place. The end
//! of the client waits for it; see `io_thread/ending.rs`.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::error::Error;

#[derive(Debug)]
pub(crate) struct SubmittedWrites {
    created_at: Instant,
    /// The latest deadline of a write, in nanoseconds since `created_at`.
    latest_deadline: AtomicU64,
    has_write_without_deadline: AtomicBool,
    /// Whether a write has got no reply, and either nobody has read its result, or the client was
    /// ending.
    has_lost_write: AtomicBool,
    unread_failure_count: AtomicU64,
    /// The number of running detaches.
    detach_count: AtomicUsize,
}

impl SubmittedWrites {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            created_at: now,
            latest_deadline: AtomicU64::new(0),
            has_write_without_deadline: AtomicBool::new(false),
            has_lost_write: AtomicBool::new(false),
            unread_failure_count: AtomicU64::new(0),
            detach_count: AtomicUsize::new(0),
        }
    }

    /// Runs `detach`. Meanwhile no further write may be submitted, because a detach waits until no
    /// write is open, and a busy thread would keep one open for ever.
    pub(crate) fn refuse_during<T>(&self, detach: impl FnOnce() -> T) -> T {
        self.detach_count.fetch_add(1, Ordering::Relaxed);
        let result = detach();
        self.detach_count.fetch_sub(1, Ordering::Relaxed);
        result
    }

    pub(crate) fn are_refused(&self) -> bool {
        self.detach_count.load(Ordering::Relaxed) > 0
    }

    /// Call this before the write is queued.
    pub(crate) fn note_deadline(&self, deadline: Option<Instant>) {
        let Some(deadline) = deadline else {
            return self.has_write_without_deadline.store(true, Ordering::Relaxed);
        };
        let nanos = deadline.saturating_duration_since(self.created_at).as_nanos();
        self.latest_deadline.fetch_max(u64::try_from(nanos).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns until when the end of the client waits for open writes, but at most `limit`.
    pub(crate) fn wait_until(&self, limit: Option<Instant>) -> Instant {
        let nanos = self.latest_deadline.load(Ordering::Relaxed);
        let mut until = self.created_at + Duration::from_nanos(nanos).min(MAX_DEADLINE);
        if self.has_write_without_deadline.load(Ordering::Relaxed) {
            until = until.max(Instant::now() + MAX_WAIT_WITHOUT_DEADLINE);
        }
        limit.map_or(until, |limit| limit.min(until))
    }

    pub(crate) fn note_lost_write(&self) {
        self.has_lost_write.store(true, Ordering::Release);
    }

    pub(crate) fn has_lost_write(&self) -> bool {
        self.has_lost_write.load(Ordering::Acquire)
    }

    /// Like [`has_lost_write`](Self::has_lost_write), but reports each loss only once.
    pub(crate) fn take_lost_write(&self) -> bool {
        self.has_lost_write.swap(false, Ordering::AcqRel)
    }

    /// Notes the failure of a write whose result the program has dropped. Returns a warning for the
    /// first, second, fourth and so on of these failures.
    pub(crate) fn note_unread_failure(&self, error: &Error) -> Option<String> {
        if error.code().is_none() {
            self.note_lost_write();
        }
        let count = self.unread_failure_count.fetch_add(1, Ordering::Relaxed) + 1;
        if !count.is_power_of_two() {
            return None;
        }
        Some(format!("a write has failed, and nobody reads its result ({count} so far): {error}"))
    }

    /// Returns the number of those failures, unless the last warning has shown it.
    pub(crate) fn unlogged_total(&self) -> Option<u64> {
        let count = self.unread_failure_count.load(Ordering::Relaxed);
        if count == 0 || count.is_power_of_two() { None } else { Some(count) }
    }
}

/// How long the end of a client waits for writes that have no deadline.
const MAX_WAIT_WITHOUT_DEADLINE: Duration = Duration::from_secs(30);

/// Each platform's `Instant` can be this far in the future.
const MAX_DEADLINE: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
