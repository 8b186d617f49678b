//! A queue that receives the events of many one-shot watches.

use crossbeam_channel::Sender;

use crate::client::call::Limits;
use crate::client::op::Operation;
use crate::client::watch::{ArmedWatch, Watcher};
use crate::client::{Client, Pending};
use crate::error::Result;
use crate::io::handoff::watch_events::{WatchEventSender, WatchEvents, watch_events};
use crate::session::event::WatchedEvent;

/// The queue. It receives the event of each read that was submitted to it, until the returned value
/// is dropped.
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

    /// Submits a read that sets a watch. The returned watch has no use if the read fails.
    pub(crate) fn submit<O: Operation>(
        &self,
        client: &Client,
        read: impl FnOnce(Watcher) -> O,
        limits: Limits<'_>,
    ) -> Result<(Pending<O::Reply>, Option<ArmedWatch>)> {
        client.submit_posted(read, self.sender.clone(), limits)
    }

    /// Returns the next event if it has already arrived. Its path is the server's path.
    pub(crate) fn try_recv(&self) -> Option<WatchedEvent> {
        self.events.try_take().ok()
    }

    /// The queue of the events, for another thread that has to know whether there are any.
    pub(crate) fn queue(&self) -> WatchEvents {
        self.events.clone()
    }

    /// Drops `bell` as soon as there is an event.
    pub(crate) fn ring(&self, bell: Sender<()>) {
        self.events.ring(bell);
    }
}
