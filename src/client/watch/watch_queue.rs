//! A queue that receives the events of many one-shot watches.

use crate::client::watch::Watcher;
use crate::io::handoff::watch_events::{WatchEventSender, WatchEvents, watch_events};
use crate::session::event::WatchedEvent;

/// Collects the events of many watches, in the order of their arrival.
#[derive(Debug)]
pub(crate) struct WatchQueue {
    sender: WatchEventSender,
    events: WatchEvents,
}

impl WatchQueue {
    pub(crate) fn new() -> Self {
        let (sender, events) = watch_events();
        Self { sender, events }
    }

    /// Returns the receiver for one more watch.
    pub(crate) fn watcher(&self) -> Watcher {
        Watcher::Handle(self.sender.clone())
    }

    /// Returns the next event if it has already arrived. Its path is the server's path.
    pub(crate) fn try_recv(&self) -> Option<WatchedEvent> {
        self.events.try_take().ok()
    }

    /// Returns the queue of the events.
    pub(crate) fn events(&self) -> &WatchEvents {
        &self.events
    }
}
