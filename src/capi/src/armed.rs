//! Connects the watch of a call to the [watchers](crate::watchers) of its handle.
//!
//! The client has a callback for each watch that a call has set. The callback holds an [`Armed`],
//! which keeps the watcher in the handle's table as long as the callback exists.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::WatchedEvent;

use crate::arguments::Context;
use crate::handle::Handle;
use crate::watchers::{Registration, Watcher, WatcherFn};

/// The watcher that a call asks for.
#[derive(Clone, Copy)]
pub(crate) enum Watch {
    /// The session watcher, if the flag is set.
    Flag(c_int),
    /// This watcher, if it has a function.
    By(Watcher),
}

impl Watch {
    pub(crate) fn by(call: Option<WatcherFn>, context: Context) -> Self {
        Self::By(Watcher { call, context })
    }

    pub(crate) fn watcher(self, handle: &Handle) -> Option<Watcher> {
        let watcher = match self {
            Self::Flag(0) => return None,
            Self::Flag(_) => *handle.session_watcher.lock(),
            Self::By(watcher) => watcher,
        };
        watcher.call.is_some().then_some(watcher)
    }
}

/// The watcher of one watch.
pub(crate) struct Armed {
    handle: Arc<Handle>,
    path: Arc<str>,
    registration: Arc<Registration>,
}

impl Armed {
    pub(crate) fn new(handle: Arc<Handle>, path: &str, kind: c_int, watcher: Watcher) -> Self {
        let (path, registration) = handle.watchers.register(path, kind, watcher);
        Self { handle, path, registration }
    }

    /// Handles an event of the client, on the event thread.
    pub(crate) fn on_event(&self, event: &WatchedEvent) {
        self.handle.watchers.on_event(self.handle.zh(), &self.registration, event);
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        self.handle.watchers.unregister(&self.path, &self.registration);
    }
}
