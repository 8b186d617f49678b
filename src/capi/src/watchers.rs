//! The watchers of the C API.
//!
//! A watcher is a function with a context. It is called for every change of the session's state
//! until the node's event arrives, and then once for that event. Two watchers with the same
//! function and context count as one watcher: however often it was set, it is called once for each
//! event.
//!
//! Each handle has a table of its watchers, so that the caller can remove them. A watcher is in the
//! table from the call that sets it until it is called with its event.

use std::collections::HashMap;
use std::ffi::{c_char, c_int};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::arguments::UserContext;
use crate::handle_table::RawHandle;

pub(crate) type WatcherFn =
    unsafe extern "C" fn(RawHandle, c_int, c_int, *const c_char, UserContext);

/// The caller's watcher function, which may be null, with its context.
#[derive(Clone, Copy)]
pub(crate) struct Watcher {
    pub(crate) call: Option<WatcherFn>,
    pub(crate) context: UserContext,
}

/// Watchers with the same identity count as one.
pub(crate) type WatcherIdentity = (usize, UserContext);

impl Watcher {
    pub(crate) fn identity(self) -> WatcherIdentity {
        (self.call.map_or(0, |call| call as usize), self.context)
    }

    pub(crate) fn notify(self, zh: RawHandle, kind: c_int, state: c_int, path: &str) {
        let Some(call) = self.call else { return };
        // A path has no null character.
        let path = std::ffi::CString::new(path).unwrap_or_default();
        // SAFETY: the caller guarantees a watcher function that can run on the event thread.
        unsafe { call(zh, kind, state, path.as_ptr(), self.context) };
    }
}

/// The kinds of watch: the bits of `ZooWatcherType`.
pub(crate) const CHILDREN: c_int = 1;
pub(crate) const DATA: c_int = 2;

/// An entry of the [`WatcherTable`]: the watcher that one call has set.
pub(crate) struct WatcherEntry {
    pub(crate) watcher: Watcher,
    /// [`CHILDREN`] or [`DATA`].
    pub(crate) kind: c_int,
    /// False once the watcher has fired or was removed, or the call that set it has failed.
    is_set: AtomicBool,
}

impl WatcherEntry {
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Relaxed)
    }

    /// Makes sure that no event reaches the watcher any more. Returns whether it was still set.
    pub(crate) fn unset(&self) -> bool {
        self.is_set.swap(false, Relaxed)
    }

    fn is_set_for(&self, kind: c_int) -> bool {
        self.is_set() && self.kind & kind != 0
    }
}

/// The watchers of a handle, by their paths.
#[derive(Default)]
pub(crate) struct WatcherTable(Mutex<HashMap<Arc<str>, Vec<Arc<WatcherEntry>>>>);

impl WatcherTable {
    /// Adds a watcher to the table. Returns the table's copy of the path, and the entry.
    pub(crate) fn register(
        &self,
        path: &str,
        kind: c_int,
        watcher: Watcher,
    ) -> (Arc<str>, Arc<WatcherEntry>) {
        let registration = Arc::new(WatcherEntry { watcher, kind, is_set: AtomicBool::new(true) });
        let mut table = self.0.lock();
        let path = match table.get_key_value(path) {
            Some((known, _)) => known.clone(),
            None => path.into(),
        };
        table.entry(path.clone()).or_default().push(registration.clone());
        (path, registration)
    }

    pub(crate) fn unregister(&self, path: &str, registration: &Arc<WatcherEntry>) {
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
    pub(crate) fn has_watcher(&self, path: &str, kind: c_int) -> bool {
        self.0.lock().get(path).is_some_and(|all| all.iter().any(|entry| entry.is_set_for(kind)))
    }

    /// Returns the active registrations of `watcher` on the path. `None` matches every watcher.
    pub(crate) fn find(
        &self,
        path: &str,
        kind: c_int,
        watcher: Option<Watcher>,
    ) -> Vec<Arc<WatcherEntry>> {
        let is_match = |entry: &&Arc<WatcherEntry>| {
            entry.is_set_for(kind)
                && watcher.is_none_or(|it| it.identity() == entry.watcher.identity())
        };
        self.0.lock().get(path).into_iter().flatten().filter(is_match).cloned().collect()
    }

    /// If the path has watchers of this kind and all of them are unset, calls `discard`. The table
    /// stays locked meanwhile, so no call can set another watcher.
    pub(crate) fn discard_if_all_unset(&self, path: &str, kind: c_int, discard: impl FnOnce()) {
        let table = self.0.lock();
        let of_kind = || table.get(path).into_iter().flatten().filter(|entry| entry.kind == kind);
        if of_kind().next().is_some() && !of_kind().any(|entry| entry.is_set()) {
            discard();
        }
    }
}
