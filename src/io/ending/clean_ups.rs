//! Counts the clean-ups that `detach` must wait for: background requests, and threads that release
//! their nodes after a cancel or a drop. A task can also wait for the clean-ups of one node, before
//! it creates that node again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::io::handoff::waiters::{TaskRef, Waiters, sleep_until};

#[derive(Debug, Default)]
pub(crate) struct CleanUps {
    running_count: AtomicUsize,
    waiters: Waiters,
    /// The clean-ups of nodes whose names can be used again, by the servers' path.
    by_node: Mutex<BTreeMap<Arc<str>, NodeCleanUps>>,
}

#[derive(Debug, Default)]
struct NodeCleanUps {
    running_count: usize,
    waiters: Waiters,
}

/// Counts as a running clean-up until it is dropped.
#[derive(Debug)]
pub(crate) struct CleanUp {
    all: Arc<CleanUps>,
    node: Option<Arc<str>>,
}

impl CleanUps {
    pub(crate) fn begin(self: &Arc<Self>) -> CleanUp {
        self.begin_for(None)
    }

    /// Begins a clean-up that may delete `node`.
    pub(crate) fn begin_for(self: &Arc<Self>, node: Option<Arc<str>>) -> CleanUp {
        self.running_count.fetch_add(1, Ordering::SeqCst);
        if let Some(node) = &node {
            self.by_node.lock().entry(node.clone()).or_default().running_count += 1;
        }
        CleanUp { all: self.clone(), node }
    }

    /// Whether a clean-up may still delete `node`. If so, its end schedules `task`.
    pub(crate) fn may_delete(&self, node: &str, task: &TaskRef) -> bool {
        self.by_node.lock().get(node).inspect(|it| it.waiters.add_task(task.clone())).is_some()
    }

    /// Ends one clean-up of `node`. If it was the last one, returns the tasks that wait.
    fn end_for(&self, node: &str) -> Option<Waiters> {
        let mut by_node = self.by_node.lock();
        let running = by_node.get_mut(node)?;
        running.running_count -= 1;
        if running.running_count > 0 { None } else { Some(by_node.remove(node)?.waiters) }
    }

    /// Waits until no clean-up is running, or until `deadline`.
    pub(crate) fn wait(&self, deadline: Instant) {
        let is_idle = || self.running_count.load(Ordering::SeqCst) == 0;
        sleep_until([&self.waiters], Some(deadline), is_idle);
    }
}

impl Drop for CleanUp {
    fn drop(&mut self) {
        if let Some(waiters) = self.node.as_ref().and_then(|node| self.all.end_for(node)) {
            waiters.wake_all();
        }
        if self.all.running_count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.all.waiters.wake_all();
        }
    }
}
