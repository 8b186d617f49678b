//! The handle of a registered callback.

use std::fmt;

/// The handle of a callback that was registered with `on_change`.
///
/// Keep it for as long as you want the calls. Dropping it removes the callback, but does not
/// interrupt a call that is running.
#[must_use = "dropping it removes the callback"]
pub struct Subscription {
    unsubscribe: Box<dyn Fn() + Send + Sync>,
    is_fresh: Box<dyn Fn() -> bool + Send + Sync>,
    path: Box<str>,
}

impl Subscription {
    /// `unsubscribe` removes the callback.
    pub(crate) fn new(
        path: &str,
        is_fresh: impl Fn() -> bool + Send + Sync + 'static,
        unsubscribe: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        Self { unsubscribe: Box::new(unsubscribe), is_fresh: Box::new(is_fresh), path: path.into() }
    }

    /// Whether the client is connected, and the callback has finished handling every change that a
    /// watch event has reported. During an outage that the client has not noticed yet, this still
    /// returns true.
    ///
    /// For a [`Configuration`](crate::recipes::Configuration), this returns the same as
    /// [`Configuration::is_fresh`](crate::recipes::Configuration::is_fresh).
    pub fn is_fresh(&self) -> bool {
        (self.is_fresh)()
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        (self.unsubscribe)();
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("path", &self.path).finish_non_exhaustive()
    }
}
