//! Lets the writers of one client write one after the other, so that they do not conflict.
//!
//! The queue only saves requests; the node's version keeps the writes correct. An update runs the
//! user's code, which may be slow or may update the same value. So nobody waits for a call that has
//! been in such code for [`MAX_USER_CODE_TIME`], plus twice the time of its previous run. Without
//! that addition, the newest of several slow updates would always win.
//!
//! Only the first waiting call checks for such a stall, and wakes the next one when it stops
//! waiting. So the cost of a write does not grow with the number of threads that wait.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::io::handoff::waiters::Waiters;

#[derive(Debug, Default)]
pub(crate) struct LocalQueue {
    calls: Mutex<VecDeque<Arc<QueuedCall>>>,
}

#[derive(Debug)]
struct QueuedCall {
    since: Instant,
    waiters: Waiters,
    is_waiting: AtomicBool,
    /// When the user's code, which is running, counts as stalled.
    stalls_at: Mutex<Option<Instant>>,
}

/// A call's position in the queue. Dropping the ticket leaves the queue.
pub(crate) struct Ticket<'a> {
    queue: &'a LocalQueue,
    own: Arc<QueuedCall>,
    last_run_time: Duration,
}

/// Whether a call has waited, so that its last read is out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waited {
    Yes,
    No,
}

impl LocalQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.calls.lock().is_empty()
    }

    /// Adds a call that began at `since`, ahead of all newer calls. A newer call pauses longer for
    /// starving calls, so it must not hold up the starving calls of its own client.
    pub(crate) fn join(&self, since: Instant) -> Ticket<'_> {
        let own = Arc::new(QueuedCall {
            since,
            waiters: Waiters::default(),
            is_waiting: AtomicBool::new(false),
            stalls_at: Mutex::default(),
        });
        let mut calls = self.calls.lock();
        let position = calls.partition_point(|other| other.since <= since);
        calls.insert(position, own.clone());
        Ticket { queue: self, own, last_run_time: Duration::ZERO }
    }

    fn first_waiting(&self) -> Option<Arc<QueuedCall>> {
        self.calls.lock().iter().find(|it| it.is_waiting.load(Ordering::SeqCst)).cloned()
    }
}

impl QueuedCall {
    fn has_stalled(&self) -> bool {
        self.stalls_at.lock().is_some_and(|at| Instant::now() >= at)
    }
}

impl Ticket<'_> {
    /// Waits until this call is first, or the first call stalls in the user's code.
    pub(super) fn wait_unless_stalled(&self, call: &Call<'_>) -> Result<Waited> {
        self.wait_and_poll(MAX_USER_CODE_TIME, call)
    }

    /// Waits until this call is first, in a queue whose calls run no code of the user.
    pub(crate) fn wait(&self, call: &Call<'_>) -> Result<Waited> {
        self.wait_and_poll(Duration::MAX, call)
    }

    fn wait_and_poll(&self, interval: Duration, call: &Call<'_>) -> Result<Waited> {
        if self.may_write() {
            return Ok(Waited::No);
        }
        self.own.is_waiting.store(true, Ordering::SeqCst);
        let waited = self.sleep_until_free(interval, call);
        self.own.is_waiting.store(false, Ordering::SeqCst);
        if let Some(next) = self.queue.first_waiting() {
            next.waiters.wake_all();
        }
        waited.map(|()| Waited::Yes)
    }

    fn sleep_until_free(&self, interval: Duration, call: &Call<'_>) -> Result<()> {
        let lists = [&self.own.waiters];
        let is_next = || self.queue.first_waiting().is_some_and(|it| Arc::ptr_eq(&it, &self.own));
        while !self.may_write() {
            call.wait_for_condition(&lists, Deadline::NEVER, || self.may_write() || is_next())?;
            call.wait_for_condition(&lists, Deadline::after(interval), || self.may_write())?;
        }
        Ok(())
    }

    fn may_write(&self) -> bool {
        let calls = self.queue.calls.lock();
        calls.front().is_none_or(|first| Arc::ptr_eq(first, &self.own) || first.has_stalled())
    }

    pub(super) fn run_user_code<T>(&mut self, code: impl FnOnce() -> T) -> T {
        let started = Instant::now();
        *self.own.stalls_at.lock() = Some(started + MAX_USER_CODE_TIME + 2 * self.last_run_time);
        let result = code();
        *self.own.stalls_at.lock() = None;
        self.last_run_time = started.elapsed();
        result
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut calls = self.queue.calls.lock();
        if let Some(position) = calls.iter().position(|other| Arc::ptr_eq(other, &self.own)) {
            calls.remove(position);
        }
        if let Some(first) = calls.front() {
            first.waiters.wake_all();
        }
    }
}

const MAX_USER_CODE_TIME: Duration = Duration::from_millis(50);
