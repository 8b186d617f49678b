//! Connects the watch of a call to the [watchers](crate::watchers) of its handle.
//!
//! The client has a callback for each watch that a call has set. The callback holds an [`Armed`],
//! which keeps the watcher in the handle's table as long as the callback exists.

use std::cell::Cell;
use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::{EventKind, SessionState, WatchedEvent};

use crate::arguments::Context;
use crate::handle::Handle;
use crate::watchers::{Registration, Watcher, WatcherFn};

/// The watcher that a call asks for.
#[derive(Clone, Copy)]
pub(crate) enum Watch {
    /// The session watcher, if the flag is set. The watch is set even if there is none.
    Flag(c_int),
    /// This watcher, if it has a function.
    By(Watcher),
}

impl Watch {
    pub(crate) fn by(call: Option<WatcherFn>, context: Context) -> Self {
        Self::By(Watcher { call, context })
    }

    pub(crate) fn watcher(self, handle: &Handle) -> Option<Watcher> {
        match self {
            Self::Flag(0) => None,
            Self::Flag(_) => Some(*handle.session_watcher.lock()),
            Self::By(watcher) => watcher.call.is_some().then_some(watcher),
        }
    }
}

/// The watcher of one watch.
pub(crate) struct Armed {
    handle: Arc<Handle>,
    path: Arc<str>,
    registration: Arc<Registration>,
    /// The session has ended. The watcher stays in the table, for a program that removes it then.
    stays: Cell<bool>,
}

impl Armed {
    pub(crate) fn new(handle: Arc<Handle>, path: &str, kind: c_int, watcher: Watcher) -> Self {
        let (path, registration) = handle.watchers.register(path, kind, watcher);
        Self { handle, path, registration, stays: Cell::new(false) }
    }

    pub(crate) fn registration(&self) -> Arc<Registration> {
        self.registration.clone()
    }

    /// Handles an event of the client, on the event thread.
    pub(crate) fn on_event(&self, event: &WatchedEvent) {
        let is_over = matches!(event.state, SessionState::Expired | SessionState::AuthFailed);
        self.stays.set(is_over && event.kind == EventKind::Ended);
        self.handle.on_event(&self.path, &self.registration, event);
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        if !self.stays.get() {
            self.handle.watchers.unregister(&self.path, &self.registration);
        }
    }
}
