//! Lets the writers of one client write one after the other, so that they do not conflict.
//!
//! The queue only saves requests; the node's version keeps the writes correct. An update runs the
//! user's code, which may be slow or may update the same value. So nobody waits for a call that has
//! been in such code for [`MAX_USER_CODE_TIME`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::io::handoff::waiters::Waiters;

#[derive(Debug, Default)]
pub(super) struct LocalQueue {
    calls: Mutex<VecDeque<Arc<QueuedCall>>>,
}

#[derive(Debug, Default)]
struct QueuedCall {
    waiters: Waiters,
    in_user_code_since: Mutex<Option<Instant>>,
}

/// A call's position in the queue. Dropping the ticket leaves the queue.
pub(super) struct Ticket<'a> {
    queue: &'a LocalQueue,
    own: Arc<QueuedCall>,
}

impl LocalQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.calls.lock().is_empty()
    }

    /// Waits until the caller is first, or the first call stalls in the user's code.
    pub(super) fn join(&self, call: &Call<'_>) -> Result<Ticket<'_>> {
        let ticket = Ticket { queue: self, own: Arc::default() };
        self.calls.lock().push_back(ticket.own.clone());
        let may_write = || match self.calls.lock().front() {
            Some(first) if !Arc::ptr_eq(first, &ticket.own) && !first.has_stalled() => None,
            _ => Some(()),
        };
        let waiters = [&ticket.own.waiters];
        while call.sleep(&waiters, Deadline::after(MAX_USER_CODE_TIME), may_write)?.is_none() {}
        Ok(ticket)
    }
}

impl QueuedCall {
    fn has_stalled(&self) -> bool {
        self.in_user_code_since.lock().is_some_and(|since| since.elapsed() >= MAX_USER_CODE_TIME)
    }
}

impl Ticket<'_> {
    pub(super) fn run_user_code<T>(&self, code: impl FnOnce() -> T) -> T {
        *self.own.in_user_code_since.lock() = Some(Instant::now());
        let result = code();
        *self.own.in_user_code_since.lock() = None;
        result
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut calls = self.queue.calls.lock();
        calls.retain(|other| !Arc::ptr_eq(other, &self.own));
        if let Some(first) = calls.front() {
            first.waiters.wake_all();
        }
    }
}

const MAX_USER_CODE_TIME: Duration = Duration::from_millis(50);
