//! What the IO thread does for the guards of its client, which have no thread of their own.
//!
//! After each connect, every guard checks its node. Behind each heartbeat, the guards that have no
//! watch yet set one. So a lock that is held only briefly costs no watch.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::io::weak_list::push_weak;

/// The methods are called on the IO thread, so they must not block or call the user's code.
pub(crate) trait GuardHook: Send + Sync {
    /// The client has connected to a server with a quorum.
    fn on_connected(&self);

    /// Whether the node is held, and has no watch.
    fn needs_watch(&self) -> bool;

    /// Sets the watch unless it is set, and returns whether it has sent a request. If so, the reply
    /// must call [`GuardHooks::watch_next`].
    fn watch(self: Arc<Self>) -> bool;
}

/// The hooks of one client. Dropping a hook removes it.
#[derive(Debug, Default)]
pub(crate) struct GuardHooks {
    all: Mutex<Vec<Weak<dyn GuardHook>>>,
    /// Whether a guard was acquired since the last heartbeat.
    has_new_guard: AtomicBool,
    /// The guards that wait for their turn to set a watch.
    unwatched: Mutex<Vec<Weak<dyn GuardHook>>>,
}

impl GuardHooks {
    pub(crate) fn add<H: GuardHook + 'static>(&self, hook: &Arc<H>) {
        push_weak(&mut self.all.lock(), Arc::<H>::downgrade(hook));
    }

    /// Call this after a hook has begun to [need a watch](GuardHook::needs_watch).
    pub(crate) fn note_acquired(&self) {
        self.has_new_guard.store(true, Ordering::Release);
    }

    pub(crate) fn on_connected(&self) {
        self.alive().iter().for_each(|hook| hook.on_connected());
    }

    pub(crate) fn on_heartbeat(&self) {
        if !self.has_new_guard.swap(false, Ordering::AcqRel) {
            return;
        }
        let alive = self.alive();
        let due = alive.iter().rev().filter(|hook| hook.needs_watch()).map(Arc::downgrade);
        // If guards were still waiting, the replies to earlier requests go on with the new list.
        if std::mem::replace(&mut *self.unwatched.lock(), due.collect()).is_empty() {
            (0..MAX_WATCHES_IN_FLIGHT).for_each(|_| self.watch_next());
        }
    }

    /// Lets the next waiting guard set its watch.
    pub(crate) fn watch_next(&self) {
        let next = || self.unwatched.lock().pop();
        while next().is_some_and(|hook| !hook.upgrade().is_some_and(GuardHook::watch)) {}
    }

    fn alive(&self) -> Vec<Arc<dyn GuardHook>> {
        self.all.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

/// A call waits behind at most this many of those requests, however many guards there are.
const MAX_WATCHES_IN_FLIGHT: usize = 8;
