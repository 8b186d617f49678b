//! Sleeping until one of several things happens, without polling.
//!
//! Whatever can change has a list of [`Waiters`], and wakes them after each change. A thread
//! registers in the lists, checks its condition, and parks. A wake-up between the check and the
//! park is not lost, because `unpark` leaves a token.

use std::time::Duration;

use crate::io::handoff::primitives::thread::{self, Thread};
use crate::io::handoff::primitives::{Instant, Mutex};

/// The threads that wait for a change of one thing.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Mutex<Vec<Thread>>);

impl Waiters {
    /// Call this after the change.
    pub(crate) fn wake_all(&self) {
        self.0.lock().iter().for_each(Thread::unpark);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }
}

/// Keeps the calling thread in some lists until it is dropped.
pub(crate) struct Registration<'a>(Vec<&'a Waiters>);

impl<'a> Registration<'a> {
    pub(crate) fn new(lists: impl IntoIterator<Item = &'a Waiters>) -> Self {
        let register = |list: &&Waiters| list.0.lock().push(thread::current());
        Self(lists.into_iter().inspect(register).collect())
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        for list in &self.0 {
            let (id, mut threads) = (thread::current().id(), list.0.lock());
            if let Some(at) = threads.iter().position(|thread| thread.id() == id) {
                threads.swap_remove(at);
            }
        }
    }
}

/// Sleeps until `ready` returns something. Returns `None` at `deadline`. `ready` is called at the
/// start and after each wake-up; it must not park the thread.
pub(crate) fn sleep<'a, T>(
    lists: impl IntoIterator<Item = &'a Waiters>,
    deadline: Option<Instant>,
    mut ready: impl FnMut() -> Option<T>,
) -> Option<T> {
    let _registration = Registration::new(lists);
    loop {
        if let Some(found) = ready() {
            return Some(found);
        }
        let left = deadline.map_or(NO_DEADLINE, |at| at.saturating_duration_since(Instant::now()));
        if left.is_zero() {
            return None;
        }
        thread::park_timeout(left);
    }
}

/// The length of a sleep without a deadline.
pub(crate) const NO_DEADLINE: Duration = Duration::from_secs(24 * 3600);
