//! The background tasks of one client, and the queue in which they wait for their turn on the [task
//! thread](super::threads::task).

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Thread;

use parking_lot::Mutex;

use crate::deadline::Deadline;
use crate::io::ending::clean_ups::CleanUp;
use crate::io::handoff::waiters::{Schedule, Waiters};

/// The work of a task.
pub(crate) trait TaskBody: Send {
    /// Takes one short turn. Returns the deadline for the next turn, or `None` if the task has
    /// ended.
    fn take_turn(&mut self, own: &Arc<TaskEntry>) -> Option<Deadline>;
}

/// The tasks that are ready for a turn.
#[derive(Clone, Debug, Default)]
pub(crate) struct TaskQueue(pub(super) Arc<Mutex<ReadyTasks>>);

#[derive(Debug, Default)]
pub(super) struct ReadyTasks {
    pub(super) ready: VecDeque<Arc<TaskEntry>>,
    /// The task thread; `None` while there is no task.
    pub(super) thread: Option<Thread>,
}

/// One task, shared by its owner, the task thread and the sources of its wake-ups.
pub(crate) struct TaskEntry {
    pub(super) id: u64,
    pub(super) queue: TaskQueue,
    pub(super) is_queued: AtomicBool,
    pub(super) is_closed: AtomicBool,
    /// Woken when the task is closed during its turn.
    pub(crate) waiters: Waiters,
    pub(super) state: Mutex<TaskState>,
}

pub(super) enum TaskState {
    Waiting(Box<dyn TaskBody>),
    /// The task is in its turn. A close during the turn stores a [`CleanUp`] here, so that `detach`
    /// waits until the task has ended.
    Running(Option<CleanUp>),
    Ended,
}

impl TaskEntry {
    /// Schedules the task again.
    pub(crate) fn wake(self: &Arc<Self>) {
        self.clone().schedule().iter().for_each(Thread::unpark);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }
}

impl Schedule for TaskEntry {
    fn schedule(self: Arc<Self>) -> Option<Thread> {
        if self.is_queued.swap(true, Ordering::SeqCst) {
            return None;
        }
        let mut queue = self.queue.0.lock();
        // Without a task thread, all tasks have ended, including this task.
        let thread = queue.thread.clone()?;
        queue.ready.push_back(self.clone());
        Some(thread)
    }
}

impl fmt::Debug for TaskEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry").field("id", &self.id).finish_non_exhaustive()
    }
}
