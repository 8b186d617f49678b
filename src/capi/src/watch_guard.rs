//! Connects the watch of a call to the [watchers](crate::watchers) of its handle.
//!
//! The client has a callback for each watch that a call has set. The callback holds a
//! [`WatchGuard`], which keeps the watcher in the handle's table as long as the callback exists.

use std::cell::Cell;
use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::{EventKind, SessionState, WatchedEvent};

use crate::arguments::UserContext;
use crate::handle::Handle;
use crate::watchers::{Watcher, WatcherEntry, WatcherFn};

/// The watcher that a call asks for.
#[derive(Clone, Copy)]
pub(crate) enum RequestedWatcher {
    /// The call's `watch` flag. If it is not 0, a watch is set for the session watcher, even if
    /// that watcher is null.
    Flag(c_int),
    /// An explicit watcher. No watch is set if its function is null.
    Explicit(Watcher),
}

impl RequestedWatcher {
    pub(crate) fn explicit(call: Option<WatcherFn>, context: UserContext) -> Self {
        Self::Explicit(Watcher { call, context })
    }

    pub(crate) fn watcher(self, handle: &Handle) -> Option<Watcher> {
        match self {
            Self::Flag(0) => None,
            Self::Flag(_) => Some(*handle.session_watcher.lock()),
            Self::Explicit(watcher) if watcher.call.is_some() => Some(watcher),
            Self::Explicit(_) => None,
        }
    }
}

/// Keeps a watcher registered until the guard is dropped.
pub(crate) struct WatchGuard {
    handle: Arc<Handle>,
    path: Arc<str>,
    registration: Arc<WatcherEntry>,
    /// True once the session has ended. The watcher then stays in the table, so that the caller can
    /// still remove it.
    stays_registered: Cell<bool>,
}

impl WatchGuard {
    pub(crate) fn new(handle: Arc<Handle>, path: &str, kind: c_int, watcher: Watcher) -> Self {
        let (path, registration) = handle.watchers.register(path, kind, watcher);
        Self { handle, path, registration, stays_registered: Cell::new(false) }
    }

    pub(crate) fn registration(&self) -> Arc<WatcherEntry> {
        self.registration.clone()
    }

    /// Handles an event of the client, on the event thread.
    pub(crate) fn on_event(&self, event: &WatchedEvent) {
        let has_session_ended =
            matches!(event.state, SessionState::Expired | SessionState::AuthFailed);
        self.stays_registered.set(has_session_ended && event.kind == EventKind::Ended);
        self.handle.on_event(&self.path, &self.registration, event);
    }
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        if !self.stays_registered.get() {
            self.handle.watchers.unregister(&self.path, &self.registration);
        }
    }
}
