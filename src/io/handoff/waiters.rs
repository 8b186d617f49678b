//! Sleeping until one of several things happens, without polling.
//!
//! Each value that can change has a list of [`Waiters`], and wakes them after each change. A thread
//! registers in the lists, checks its condition, and parks. A wake-up between the check and the
//! park is not lost, because `unpark` leaves a token.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use crate::io::handoff::primitives::thread::{self, Thread};
use crate::io::handoff::primitives::{Instant, Mutex};
use crate::io::handoff::slab::Slab;

/// The threads and tasks that wait for a change of one thing. Thousands of threads can share a list,
/// such as those of a member of `Shards`, so a thread enters and leaves it in constant time.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Mutex<Slab<Waiter>>);

#[derive(Debug)]
enum Waiter {
    Thread(Thread),
    Task(TaskRef),
}

/// A reference to a task. Even `tests/models` uses the standard library's `Arc` here, because
/// loom's `Arc` cannot hold a trait object.
pub(crate) type TaskRef = Arc<dyn Schedule>;

/// A task that shares its thread with others.
pub(crate) trait Schedule: Debug + Send + Sync {
    /// Queues the task for its next turn, without blocking. Returns the thread to unpark, if any.
    fn schedule(self: Arc<Self>) -> Option<Thread>;
}

impl Waiters {
    /// Wakes all threads and schedules all tasks in the list. Call this after the value has
    /// changed.
    pub(crate) fn wake_all(&self) {
        for waiter in self.0.lock().iter_mut() {
            match waiter {
                Waiter::Thread(thread) => thread.unpark(),
                Waiter::Task(task) => task.clone().schedule().iter().for_each(Thread::unpark),
            }
        }
    }

    /// Adds a task for as long as this list exists.
    pub(crate) fn add_task(&self, task: TaskRef) {
        self.0.lock().insert(Waiter::Task(task));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().len() == 0
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }
}

/// Keeps the calling thread in some lists of [`Waiters`], until this registration is dropped.
pub(crate) struct WaiterRegistration<'a>(Vec<(&'a Waiters, usize)>);

impl<'a> WaiterRegistration<'a> {
    pub(crate) fn new(lists: impl IntoIterator<Item = &'a Waiters>) -> Self {
        let register = |list: &Waiters| list.0.lock().insert(Waiter::Thread(thread::current()));
        Self(lists.into_iter().map(|list| (list, register(list))).collect())
    }
}

impl Drop for WaiterRegistration<'_> {
    fn drop(&mut self) {
        for (list, key) in &self.0 {
            list.0.lock().remove(*key);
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
    let _registration = WaiterRegistration::new(lists);
    loop {
        if let Some(found) = ready() {
            return Some(found);
        }
        let left = deadline
            .map_or(SLEEP_WITHOUT_DEADLINE, |at| at.saturating_duration_since(Instant::now()));
        if left.is_zero() {
            return None;
        }
        thread::park_timeout(left);
    }
}

/// Like [`sleep`], for a condition without a value. Returns false at `deadline`.
pub(crate) fn sleep_until<'a>(
    lists: impl IntoIterator<Item = &'a Waiters>,
    deadline: Option<Instant>,
    mut is_ready: impl FnMut() -> bool,
) -> bool {
    sleep(lists, deadline, || if is_ready() { Some(()) } else { None }).is_some()
}

/// The length of a sleep without a deadline.
pub(crate) const SLEEP_WITHOUT_DEADLINE: Duration = Duration::from_hours(24);
