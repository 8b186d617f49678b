//! The order of callbacks, which is the same as in Apache's library:
//!
//! * A state of the session goes to the watchers of nodes, then to the session watcher. The
//!   completions of the calls that were lost with the connection follow.
//! * A deletion goes first to the watchers that watch only the node's children, then to the other
//!   watchers.
//! * No watcher is called once `zookeeper_close` has begun.
//!
//! The client reports the lost calls first, then the state, and then each watch separately. So this
//! module collects the watchers of a state change or a deletion in a batch, and flushes the batch
//! before the client's next callback. All of this runs on the event thread, and no lock is held
//! while the caller's code runs.

use std::collections::HashSet;
use std::ffi::c_int;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed, Ordering::SeqCst};

use parking_lot::Mutex;
use zookeeper_blocking::{EventKind, SessionState, WatchedEvent, op};

use super::Handle;
use crate::codes::{self, CONNECTED, DELETED_EVENT, SESSION_EVENT};
use crate::watcher_table::{FiringWatcher, WatchGuard};
use crate::watchers::{CHILDREN, DATA, Watcher, WatcherIdentity};

/// The callbacks that are held back so that they run in the same order as in Apache's library.
#[derive(Default)]
pub(super) struct CallbackOrder {
    /// Whether `batch` has an event. Completions check this flag without a lock.
    has_batch: AtomicBool,
    batch: Mutex<Option<EventBatch>>,
    /// The completions of the calls that were lost with the connection.
    deferred_completions: Mutex<Vec<Box<dyn FnOnce() + Send>>>,
    /// The id of the last node event, and the watchers that were already called for that event.
    notified_watchers: Mutex<(u64, HashSet<WatcherIdentity>)>,
}

/// An event, and the watches that have reported it so far.
struct EventBatch {
    event: BatchedEvent,
    watches: Vec<WatchGuard>,
}

enum BatchedEvent {
    State(c_int),
    Deletion { id: u64, path: Arc<str> },
}

impl Handle {
    /// Starts a batch for a new session state. The watchers are called once all watches have joined
    /// the batch.
    pub(super) fn report_state(self: &Arc<Self>, state: c_int) {
        self.start_batch(BatchedEvent::State(state), Vec::new());
        if self.watchers.is_empty() {
            self.flush_batch();
        }
    }

    /// Handles an event that the client delivers to one watch.
    pub(crate) fn on_event(self: &Arc<Self>, watch: WatchGuard, event: &WatchedEvent) {
        let has_session_ended =
            matches!(event.state, SessionState::Expired | SessionState::AuthFailed);
        if has_session_ended && event.kind == EventKind::Ended {
            watch.keep_entry();
        }
        if self.callback_order.add_to_batch(&watch, event) {
            return;
        }
        self.flush_batch();
        let Some(kind) = codes::from_event(event.kind) else { return };
        let other_kind = (CHILDREN | DATA) ^ watch.kind();
        if kind == DELETED_EVENT && self.watchers.has_watcher(watch.path(), other_kind) {
            let deletion = BatchedEvent::Deletion { id: event.id, path: watch.path().clone() };
            self.start_batch(deletion, vec![watch]);
        } else if let Some(firing) = self.callback_order.fire(event.id, watch) {
            let watch = &firing.watch;
            self.callback_order.mark_notified(event.id, watch.watcher);
            // In a node event, the servers always send the state `CONNECTED`.
            self.notify(watch.watcher, kind, CONNECTED, watch.path());
        }
    }

    /// Defers the completion of a lost call until the watchers have been notified of the next
    /// state.
    pub(super) fn defer_completion(&self, completion: Box<dyn FnOnce() + Send>) {
        self.callback_order.deferred_completions.lock().push(completion);
    }

    pub(super) fn has_deferred_completions(&self) -> bool {
        !self.callback_order.deferred_completions.lock().is_empty()
    }

    pub(super) fn run_deferred_completions(&self) {
        let deferred = std::mem::take(&mut *self.callback_order.deferred_completions.lock());
        deferred.into_iter().for_each(|completion| completion());
    }

    fn start_batch(self: &Arc<Self>, event: BatchedEvent, watches: Vec<WatchGuard>) {
        *self.callback_order.batch.lock() = Some(EventBatch { event, watches });
        self.callback_order.has_batch.store(true, Relaxed);
        // Schedule a flush, because the client's next callback may not come soon. An empty
        // `MultiRead` sends nothing, and its completion runs after all watches have reported the
        // event. If the client has ended, its last callback flushes the batch.
        let handle = self.clone();
        if let Ok(client) = self.client() {
            let _ = client.submit_with(op::MultiRead::new(), move |_| handle.flush_batch());
        }
    }

    /// Calls the watchers of the pending batch, if there is a batch.
    #[inline]
    pub(crate) fn flush_batch(&self) {
        if !self.callback_order.has_batch.load(Relaxed) {
            return;
        }
        self.callback_order.has_batch.store(false, Relaxed);
        let Some(EventBatch { event, watches }) = self.callback_order.batch.lock().take() else {
            return;
        };
        match event {
            BatchedEvent::State(state) => self.notify_of_state(state, &watches),
            BatchedEvent::Deletion { id, path } => self.notify_of_deletion(id, &path, watches),
        }
    }

    fn notify_of_state(&self, state: c_int, watches: &[WatchGuard]) {
        let session_watcher = *self.session_watcher.lock();
        let mut notified = HashSet::from([session_watcher.identity()]);
        for watch in watches {
            if watch.is_set() && notified.insert(watch.watcher.identity()) {
                self.notify(watch.watcher, SESSION_EVENT, state, "");
            }
        }
        self.notify(session_watcher, SESSION_EVENT, state, "");
        self.run_deferred_completions();
    }

    fn notify_of_deletion(&self, id: u64, path: &str, watches: Vec<WatchGuard>) {
        let fire = |watch| self.callback_order.fire(id, watch);
        let firing: Vec<_> = watches.into_iter().filter_map(fire).collect();
        let receivers = |kind| -> Vec<Watcher> {
            let set =
                firing.iter().map(|firing| &firing.watch).filter(|watch| watch.kind() == kind);
            set.map(|watch| watch.watcher)
                .filter(|watcher| self.callback_order.mark_notified(id, *watcher))
                .collect()
        };
        let data_watchers = receivers(DATA);
        for watcher in receivers(CHILDREN).into_iter().chain(data_watchers) {
            self.notify(watcher, DELETED_EVENT, CONNECTED, path);
        }
    }

    fn notify(&self, watcher: Watcher, kind: c_int, state: c_int, path: &str) {
        if !self.is_closing.load(SeqCst) {
            watcher.notify(self.raw_handle(), kind, state, path);
        }
    }
}

impl CallbackOrder {
    /// If `reported` is the event of the pending batch, adds `watch` to the batch and returns true.
    fn add_to_batch(&self, watch: &WatchGuard, reported: &WatchedEvent) -> bool {
        if !self.has_batch.load(Relaxed) {
            return false;
        }
        let mut batch = self.batch.lock();
        let Some(EventBatch { event, watches }) = &mut *batch else { return false };
        let is_same = match *event {
            // `Ended` belongs to the batch only if the session has ended, because a removed watch
            // reports `Ended` too.
            BatchedEvent::State(state) if reported.kind == EventKind::Ended => state < 0,
            BatchedEvent::State(_) => reported.kind == EventKind::StateChanged,
            BatchedEvent::Deletion { id, .. } => id == reported.id,
        };
        if is_same {
            watches.push(watch.clone());
        }
        is_same
    }

    /// Claims a watcher for an event, unless it was removed, or was called for that event already.
    fn fire(&self, event: u64, watch: WatchGuard) -> Option<FiringWatcher> {
        let was_notified = {
            let (last, notified) = &*self.notified_watchers.lock();
            *last == event && notified.contains(&watch.watcher.identity())
        };
        if was_notified { None } else { watch.fire() }
    }

    /// Records that a watcher is called for an event. Returns false if it was called before.
    fn mark_notified(&self, event: u64, watcher: Watcher) -> bool {
        let (last, notified) = &mut *self.notified_watchers.lock();
        if std::mem::replace(last, event) != event {
            notified.clear();
            // The time of a `clear` follows the capacity, which one large event may have raised.
            notified.shrink_to(8);
        }
        notified.insert(watcher.identity())
    }
}
