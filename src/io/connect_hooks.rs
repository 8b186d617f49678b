//! Hooks that the IO thread calls each time the client connects to a server with a quorum.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub(crate) trait ConnectHook: Send + Sync {
    /// Called on the IO thread, so it must not block and must not call the user's code.
    fn on_connected(&self);
}

/// The hooks of one client. Dropping a hook removes it.
#[derive(Debug, Default)]
pub(crate) struct ConnectHooks(Mutex<Vec<Weak<dyn ConnectHook>>>);

impl ConnectHooks {
    pub(crate) fn add(&self, hook: &Arc<impl ConnectHook + 'static>) {
        let mut hooks = self.0.lock();
        if hooks.len() == hooks.capacity() {
            hooks.retain(|hook| hook.strong_count() > 0);
            // Leave room for as many new hooks as there are live hooks, so that the sweeps take
            // amortized constant time.
            let alive = hooks.len();
            hooks.reserve(alive);
        }
        let hook = Arc::downgrade(hook);
        hooks.push(hook);
    }

    pub(crate) fn call_all(&self) {
        let alive: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        alive.iter().for_each(|hook| hook.on_connected());
    }
}
