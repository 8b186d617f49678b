//! Watchers as C programs know them.
//!
//! A watcher is a function with a context. It is called once with the node's event, and before that
//! with every change of the session's state. Two watchers with the same function and
//! context are one: however often it was set, it is called once for each event.
//!
//! Each handle has a table of its watchers, so that a program can remove them. A watcher is in it
//! from the call that sets it until it is called with its event.

use std::collections::HashMap;
use std::ffi::{c_char, c_int};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::arguments::Context;
use crate::tickets::Zh;

pub(crate) type WatcherFn = unsafe extern "C" fn(Zh, c_int, c_int, *const c_char, Context);

/// A function of the program with its context, or nothing.
#[derive(Clone, Copy)]
pub(crate) struct Watcher {
    pub(crate) call: Option<WatcherFn>,
    pub(crate) context: Context,
}

/// Watchers with the same identity count as one.
pub(crate) type Identity = (usize, Context);

impl Watcher {
    pub(crate) fn identity(self) -> Identity {
        (self.call.map_or(0, |call| call as usize), self.context)
    }

    pub(crate) fn notify(self, zh: Zh, kind: c_int, state: c_int, path: &str) {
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

/// The watcher that one call has set.
pub(crate) struct Registration {
    pub(crate) watcher: Watcher,
    /// [`CHILDREN`] or [`DATA`].
    pub(crate) kind: c_int,
    /// False after its event, its removal, or the failure of its call.
    is_set: AtomicBool,
}

impl Registration {
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Relaxed)
    }

    /// Makes sure that no event reaches the watcher any more. Returns whether it was still set.
    pub(crate) fn unset(&self) -> bool {
        self.is_set.swap(false, Relaxed)
    }

    fn is_on(&self, kind: c_int) -> bool {
        self.is_set() && self.kind & kind != 0
    }
}

/// The watchers of a handle, by their paths.
#[derive(Default)]
pub(crate) struct Watchers(Mutex<HashMap<Arc<str>, Vec<Arc<Registration>>>>);

impl Watchers {
    /// Adds a watcher to the table. Returns the table's copy of the path, and the entry.
    pub(crate) fn register(
        &self,
        path: &str,
        kind: c_int,
        watcher: Watcher,
    ) -> (Arc<str>, Arc<Registration>) {
        let registration = Arc::new(Registration { watcher, kind, is_set: AtomicBool::new(true) });
        let mut table = self.0.lock();
        let path = match table.get_key_value(path) {
            Some((known, _)) => known.clone(),
            None => path.into(),
        };
        table.entry(path.clone()).or_default().push(registration.clone());
        (path, registration)
    }

    pub(crate) fn unregister(&self, path: &str, registration: &Arc<Registration>) {
        let mut table = self.0.lock();
        if let Some(others) = table.get_mut(path) {
            others.retain(|other| !Arc::ptr_eq(other, registration));
            if others.is_empty() {
                table.remove(path);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Whether a watcher of this kind is set on the path.
    pub(crate) fn has(&self, path: &str, kind: c_int) -> bool {
        self.0.lock().get(path).is_some_and(|all| all.iter().any(|one| one.is_on(kind)))
    }

    /// Returns where the calls so far have set a watcher on the path. `None` stands for any.
    pub(crate) fn find(
        &self,
        path: &str,
        kind: c_int,
        watcher: Option<Watcher>,
    ) -> Vec<Arc<Registration>> {
        let is_meant = |one: &&Arc<Registration>| {
            one.is_on(kind) && watcher.is_none_or(|it| it.identity() == one.watcher.identity())
        };
        self.0.lock().get(path).into_iter().flatten().filter(is_meant).cloned().collect()
    }

    /// Calls `discard` if the path has watchers of this kind, and none of them is set any more.
    /// No call can set another one meanwhile.
    pub(crate) fn if_all_unset(&self, path: &str, kind: c_int, discard: impl FnOnce()) {
        let table = self.0.lock();
        let of_kind = || table.get(path).into_iter().flatten().filter(|one| one.kind == kind);
        if of_kind().next().is_some() && !of_kind().any(|one| one.is_set()) {
            discard();
        }
    }
}
