//! Watchers as C programs know them.
//!
//! A watcher is a function with a context. It is called once with the node's event, and before that
//! with every change of the session's state. Two watchers with the same function and
//! context are one: however often it was set, it is called once for each event.
//!
//! Each handle has a table of its watchers, so that a program can remove them.

use std::collections::{HashMap, HashSet};
use std::ffi::{c_char, c_int};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use zookeeper_blocking::{EventKind, SessionState, WatchedEvent};

use crate::arguments::Context;
use crate::codes;
use crate::tickets::Zh;

pub(crate) type WatcherFn = unsafe extern "C" fn(Zh, c_int, c_int, *const c_char, Context);

/// A function of the program with its context, or nothing.
#[derive(Clone, Copy)]
pub(crate) struct Watcher {
    pub(crate) call: Option<WatcherFn>,
    pub(crate) context: Context,
}

/// Watchers with the same identity count as one.
type Identity = (usize, Context);

impl Watcher {
    fn identity(self) -> Identity {
        (self.call.map_or(0, |call| call as usize), self.context)
    }

    fn notify(self, zh: Zh, kind: c_int, state: c_int, path: &str) {
        let Some(call) = self.call else { return };
        // A path has no null character.
        let path = std::ffi::CString::new(path).unwrap_or_default();
        // SAFETY: the program promises a watcher function, which copes with the event thread.
        unsafe { call(zh, kind, state, path.as_ptr(), self.context) };
    }
}

/// What a watch is on: the bits of `ZooWatcherType`.
pub(crate) const CHILDREN: c_int = 1;
pub(crate) const DATA: c_int = 2;

/// The watchers of a handle, and which of them were notified of the last event.
#[derive(Default)]
pub(crate) struct Watchers {
    set: Mutex<HashMap<Arc<str>, Vec<Arc<Registration>>>>,
    notified: Mutex<Notified>,
}

pub(crate) struct Registration {
    watcher: Watcher,
    /// [`CHILDREN`] or [`DATA`].
    kind: c_int,
    /// The program has removed the watcher. Its watch remains until the node changes.
    is_removed: AtomicBool,
}

#[derive(Default)]
struct Notified {
    /// The number of the last event of a node, and the watchers that were called for it.
    event: u64,
    of_event: HashSet<Identity>,
    /// The watchers that were called for the current state of the session.
    of_state: HashSet<Identity>,
}

impl Watchers {
    /// Adds a watcher to the table. Returns the table's copy of the path, and the entry.
    pub(crate) fn register(
        &self,
        path: &str,
        kind: c_int,
        watcher: Watcher,
    ) -> (Arc<str>, Arc<Registration>) {
        let registration = Registration { watcher, kind, is_removed: AtomicBool::new(false) };
        let registration = Arc::new(registration);
        let mut set = self.set.lock();
        let path = match set.get_key_value(path) {
            Some((known, _)) => known.clone(),
            None => path.into(),
        };
        set.entry(path.clone()).or_default().push(registration.clone());
        (path, registration)
    }

    pub(crate) fn unregister(&self, path: &str, registration: &Arc<Registration>) {
        let mut set = self.set.lock();
        if let Some(others) = set.get_mut(path) {
            others.retain(|other| !Arc::ptr_eq(other, registration));
            if others.is_empty() {
                set.remove(path);
            }
        }
    }

    /// Calls a registered watcher with an event of the client, unless it has already seen it.
    pub(crate) fn on_event(&self, zh: Zh, registration: &Registration, event: &WatchedEvent) {
        let Registration { watcher, is_removed, .. } = registration;
        if is_removed.load(Relaxed) {
            return;
        }
        match (codes::of_event(event.kind), event.kind) {
            (Some(kind), _) => {
                if self.is_first(event.id, *watcher) {
                    // The servers send no other state.
                    watcher.notify(zh, kind, codes::CONNECTED, &event.path);
                }
            }
            // A watch also ends when it is removed, and with the handle.
            (None, EventKind::Ended) if !is_end(event.state) => {}
            (None, EventKind::StateChanged | EventKind::Ended) => {
                if let Some(state) = codes::of_state(event.state) {
                    self.notify_state(zh, *watcher, state);
                }
            }
            (None, _) => {}
        }
    }

    /// Begins a new state of the session: each watcher is called with it once.
    pub(crate) fn begin_state(&self) {
        self.notified.lock().of_state.clear();
    }

    pub(crate) fn notify_state(&self, zh: Zh, watcher: Watcher, state: c_int) {
        let is_first = self.notified.lock().of_state.insert(watcher.identity());
        if is_first {
            watcher.notify(zh, codes::SESSION_EVENT, state, "");
        }
    }

    /// Whether this watcher has not been called for the event yet.
    fn is_first(&self, event: u64, watcher: Watcher) -> bool {
        let mut notified = self.notified.lock();
        if notified.event != event {
            notified.event = event;
            notified.of_event.clear();
        }
        notified.of_event.insert(watcher.identity())
    }

    /// Whether a watcher is set on the path. `None` stands for any watcher.
    pub(crate) fn has(&self, path: &str, kind: c_int, watcher: Option<Watcher>) -> bool {
        let set = self.set.lock();
        set.get(path).is_some_and(|all| all.iter().any(|one| one.is(kind, watcher)))
    }

    /// Whether watchers other than this one are set on the path.
    pub(crate) fn has_others(&self, path: &str, kind: c_int, watcher: Option<Watcher>) -> bool {
        let set = self.set.lock();
        let is_other = |one: &Arc<Registration>| one.is(kind, None) && !one.is(kind, watcher);
        set.get(path).is_some_and(|all| all.iter().any(is_other))
    }

    /// Removes a watcher, or all of them.
    pub(crate) fn remove(&self, path: &str, kind: c_int, watcher: Option<Watcher>) {
        let set = self.set.lock();
        for one in set.get(path).into_iter().flatten().filter(|one| one.is(kind, watcher)) {
            one.is_removed.store(true, Relaxed);
        }
    }
}

fn is_end(state: SessionState) -> bool {
    matches!(state, SessionState::Expired | SessionState::AuthFailed)
}

impl Registration {
    fn is(&self, kind: c_int, watcher: Option<Watcher>) -> bool {
        !self.is_removed.load(Relaxed)
            && self.kind & kind != 0
            && watcher.is_none_or(|watcher| watcher.identity() == self.watcher.identity())
    }
}
