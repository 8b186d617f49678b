//! The order of callbacks, which is that of Apache's library:
//!
//! * A state of the session goes to the watchers of nodes, then to the session watcher. The
//!   completions of the calls that were lost with the connection follow.
//! * A deletion goes to the watchers that are on the node's children only, then to the others.
//! * No watcher is called once `zookeeper_close` has begun.
//!
//! The client reports the lost calls first, then the state, and then each watch by itself. So the
//! receivers of these two events are gathered, and called before whatever the client reports next.
//! All of this runs on the event thread, and no lock is held while the program's code runs.

use std::collections::HashSet;
use std::ffi::c_int;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed, Ordering::SeqCst};

use parking_lot::Mutex;
use zookeeper_blocking::{EventKind, WatchedEvent, op};

use super::Handle;
use crate::codes::{self, CONNECTED, DELETED_EVENT, SESSION_EVENT};
use crate::watchers::{CHILDREN, DATA, Identity, Registration, Watcher};

/// The callbacks that have to wait for others.
#[derive(Default)]
pub(super) struct Order {
    /// Whether `gathered` has an event, for completions to look at without a lock.
    is_gathering: AtomicBool,
    gathered: Mutex<Option<Gathered>>,
    /// The completions of lost calls.
    held: Mutex<Vec<Box<dyn FnOnce() + Send>>>,
    /// The id of the last event of a node, and the watchers that were called for it.
    notified: Mutex<(u64, HashSet<Identity>)>,
}

/// An event, and the watches that have reported it so far.
struct Gathered {
    event: Event,
    watches: Vec<Arc<Registration>>,
}

enum Event {
    State(c_int),
    Deletion { id: u64, path: Arc<str> },
}

impl Handle {
    /// Reports a new state of the session, once its receivers are known.
    pub(super) fn announce(self: &Arc<Self>, state: c_int) {
        self.gather(Event::State(state), Vec::new());
        if self.watchers.is_empty() {
            self.call_gathered();
        }
    }

    /// Handles what the client reports to one watch on `path`.
    pub(crate) fn on_event(
        self: &Arc<Self>,
        path: &str,
        watch: &Arc<Registration>,
        event: &WatchedEvent,
    ) {
        if self.order.joins(watch, event) {
            return;
        }
        self.call_gathered();
        let Some(kind) = codes::of_event(event.kind) else { return };
        let other_kind = (CHILDREN | DATA) ^ watch.kind;
        if kind == DELETED_EVENT && self.watchers.has(path, other_kind) {
            let deletion = Event::Deletion { id: event.id, path: event.path.clone() };
            self.gather(deletion, vec![watch.clone()]);
        } else if watch.unset() && self.order.is_first(event.id, watch.watcher) {
            // The servers send no other state.
            self.notify(watch.watcher, kind, CONNECTED, &event.path);
        }
    }

    /// Keeps the completion of a lost call until the watchers have heard of the next state.
    pub(super) fn hold(&self, completion: Box<dyn FnOnce() + Send>) {
        self.order.held.lock().push(completion);
    }

    pub(super) fn call_held(&self) {
        let held = std::mem::take(&mut *self.order.held.lock());
        held.into_iter().for_each(|completion| completion());
    }

    fn gather(self: &Arc<Self>, event: Event, watches: Vec<Arc<Registration>>) {
        *self.order.gathered.lock() = Some(Gathered { event, watches });
        self.order.is_gathering.store(true, Relaxed);
        // The client may have nothing to report for a long time. It answers an empty list itself,
        // after the last watch. If it has ended, its last callback is near.
        let handle = self.clone();
        if let Ok(client) = self.client() {
            let _ = client.submit_with(op::MultiRead::new(), move |_| handle.call_gathered());
        }
    }

    /// Calls the receivers of the gathered event, if there is one.
    #[inline]
    pub(super) fn call_gathered(&self) {
        if !self.order.is_gathering.load(Relaxed) {
            return;
        }
        self.order.is_gathering.store(false, Relaxed);
        let Some(Gathered { event, watches }) = self.order.gathered.lock().take() else { return };
        match event {
            Event::State(state) => self.notify_of_state(state, &watches),
            Event::Deletion { id, path } => self.notify_of_deletion(id, &path, &watches),
        }
    }

    fn notify_of_state(&self, state: c_int, watches: &[Arc<Registration>]) {
        let last = *self.session_watcher.lock();
        let mut notified = HashSet::from([last.identity()]);
        for watch in watches {
            if watch.is_set() && notified.insert(watch.watcher.identity()) {
                self.notify(watch.watcher, SESSION_EVENT, state, "");
            }
        }
        self.notify(last, SESSION_EVENT, state, "");
        self.call_held();
    }

    fn notify_of_deletion(&self, id: u64, path: &str, watches: &[Arc<Registration>]) {
        let receivers = |kind| -> Vec<Watcher> {
            let set = watches.iter().filter(|watch| watch.kind == kind && watch.unset());
            set.map(|watch| watch.watcher).filter(|one| self.order.is_first(id, *one)).collect()
        };
        let of_data = receivers(DATA);
        for watcher in receivers(CHILDREN).into_iter().chain(of_data) {
            self.notify(watcher, DELETED_EVENT, CONNECTED, path);
        }
    }

    fn notify(&self, watcher: Watcher, kind: c_int, state: c_int, path: &str) {
        if !self.is_closing.load(SeqCst) {
            watcher.notify(self.zh(), kind, state, path);
        }
    }
}

impl Order {
    /// Adds a watch to the receivers of the gathered event, if it reports that one.
    fn joins(&self, watch: &Arc<Registration>, reported: &WatchedEvent) -> bool {
        if !self.is_gathering.load(Relaxed) {
            return false;
        }
        let mut gathered = self.gathered.lock();
        let Some(Gathered { event, watches }) = &mut *gathered else { return false };
        let is_same = match *event {
            // A watch also ends when it is removed.
            Event::State(state) if reported.kind == EventKind::Ended => state < 0,
            Event::State(_) => reported.kind == EventKind::StateChanged,
            Event::Deletion { id, .. } => id == reported.id,
        };
        if is_same {
            watches.push(watch.clone());
        }
        is_same
    }

    /// Whether this watcher has not been called for the event yet.
    fn is_first(&self, event: u64, watcher: Watcher) -> bool {
        let (last, notified) = &mut *self.notified.lock();
        if std::mem::replace(last, event) != event {
            notified.clear();
        }
        notified.insert(watcher.identity())
    }
}
