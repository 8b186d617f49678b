//! The thread that the background tasks of one client share. It starts with the first task, and
//! ends with the last task.
//!
//! Tasks take turns, first come, first served. A task gets a turn when it is
//! [scheduled](crate::io::handoff::waiters::Schedule), at the deadline that it has asked for, and
//! when the state of the session changes. The tasks do not run on the event thread, because
//! callbacks may block the event thread.
//!
//! A task ends by being dropped. The thread that closes a task also drops the task, unless the task
//! is in its turn. So a close never waits for other tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::Instant;

use parking_lot::Mutex;

use crate::deadline::Deadline;
use crate::io::handoff::waiters::{Waiters, sleep_until};
use crate::io::monitor::dispatch::forward_from_this_thread;
use crate::io::shared::Shared;
use crate::io::task_queue::{TaskBody, TaskEntry, TaskState};
use crate::session::state::SessionState;

/// The state of the task thread: the tasks that have had a turn, and their timers.
#[derive(Default)]
pub(crate) struct TaskThread {
    /// The tasks by id, each with the deadline for its next turn.
    tasks: BTreeMap<u64, (Arc<TaskEntry>, Deadline)>,
    timers: BTreeSet<(Instant, u64)>,
}

impl TaskThread {
    /// Adds a task to the client's queue, and starts the task thread if it is not running.
    pub(crate) fn add(shared: &Arc<Shared>, task: Box<dyn TaskBody>) -> io::Result<Arc<TaskEntry>> {
        let entry = Arc::new(TaskEntry {
            id: shared.next_id(),
            queue: shared.tasks.clone(),
            is_queued: AtomicBool::new(true),
            is_closed: AtomicBool::new(false),
            waiters: Waiters::default(),
            state: Mutex::new(TaskState::Waiting(task)),
        });
        let mut queue = shared.tasks.0.lock();
        if queue.thread.is_none() {
            let mut builder = thread::Builder::new().name(match &shared.label.name {
                Some(name) => format!("zk-recipes {name}"),
                None => "zk-recipes".into(),
            });
            if let Some(bytes) = shared.stack_size {
                builder = builder.stack_size(bytes);
            }
            let shared = shared.clone();
            let thread = builder.spawn(move || Self::default().run(&shared))?;
            queue.thread = Some(thread.thread().clone());
        }
        queue.ready.push_back(entry.clone());
        queue.thread.iter().for_each(Thread::unpark);
        drop(queue);
        Ok(entry)
    }

    fn run(mut self, shared: &Shared) {
        forward_from_this_thread();
        let mut seen = SessionMark::of(shared);
        loop {
            let mark = SessionMark::of(shared);
            if std::mem::replace(&mut seen, mark) != mark {
                self.tasks.values().for_each(|(entry, _)| entry.wake());
            }
            self.wake_due_tasks();
            let mut queue = shared.tasks.0.lock();
            let next = queue.ready.pop_front();
            if next.is_none() && self.tasks.is_empty() {
                queue.thread = None;
                return;
            }
            drop(queue);
            if let Some(entry) = next {
                self.give_turn(entry);
                continue;
            }
            let has_work =
                || !shared.tasks.0.lock().ready.is_empty() || SessionMark::of(shared) != seen;
            let until = self.timers.first().map(|(at, _)| *at);
            sleep_until([&shared.waiters], until, has_work);
        }
    }

    fn wake_due_tasks(&mut self) {
        let now = Instant::now();
        while let Some(&(_, id)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.timers.pop_first();
            self.tasks.get(&id).iter().for_each(|(entry, _)| entry.wake());
        }
    }

    fn give_turn(&mut self, entry: Arc<TaskEntry>) {
        if let Some((_, Deadline(Some(at)))) = self.tasks.remove(&entry.id) {
            self.timers.remove(&(at, entry.id));
        }
        if let Some(next) = entry.take_turn() {
            self.timers.extend(next.0.map(|at| (at, entry.id)));
            self.tasks.insert(entry.id, (entry, next));
        }
    }
}

impl TaskEntry {
    /// Ends the task: now, or after its current turn.
    pub(crate) fn close(self: &Arc<Self>, shared: &Shared) {
        let mut state = self.state.lock();
        self.is_closed.store(true, Ordering::SeqCst);
        if let TaskState::Running(clean_up) = &mut *state {
            clean_up.get_or_insert_with(|| shared.clean_ups.begin());
            return self.waiters.wake_all();
        }
        let task = std::mem::replace(&mut *state, TaskState::Ended);
        drop(state);
        drop(task);
        // Wake the task thread, so that it removes the entry.
        self.wake();
    }

    /// Gives the task a turn. Returns the deadline for the next turn, or `None` if the task has
    /// ended.
    fn take_turn(self: &Arc<Self>) -> Option<Deadline> {
        // Reset the flag before the turn, so that a wake-up during the turn schedules another turn.
        self.is_queued.swap(false, Ordering::SeqCst);
        let mut state = self.state.lock();
        let TaskState::Waiting(mut task) = std::mem::replace(&mut *state, TaskState::Running(None))
        else {
            *state = TaskState::Ended;
            return None;
        };
        drop(state);
        // The user's logger may panic, which must not end the other tasks.
        let next = catch_unwind(AssertUnwindSafe(|| task.take_turn(self))).ok().flatten();
        let mut state = self.state.lock();
        if next.is_some() && !self.is_closed() {
            *state = TaskState::Waiting(task);
            return next;
        }
        drop(state);
        let _ = catch_unwind(AssertUnwindSafe(|| drop(task)));
        *self.state.lock() = TaskState::Ended;
        None
    }
}

/// A snapshot that changes whenever the session, its state or its connection changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionMark((u64, SessionState), u64);

impl SessionMark {
    pub(crate) fn of(shared: &Shared) -> Self {
        Self(shared.published.epoch_and_state(), shared.published.connection())
    }
}
