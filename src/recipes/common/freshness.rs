//! What `is_fresh` means in all recipes: the client is connected, and has read every change that a
//! watch event has reported so far.

use parking_lot::Mutex;

use crate::client::Client;
use crate::io::handoff::waiters::Waiters;
use crate::io::handoff::watch_events::WatchEvents;

/// Whether `client` is connected, and has not reconnected since the recipe last read its state.
/// `last_read` returns the connection number of that read, or `None` if the state is known to be
/// out of date. A reconnect matters because the servers may have been restored from a backup.
pub(crate) fn is_current(client: &Client, last_read: impl FnOnce() -> Option<u64>) -> bool {
    // Check the client's state first, for two reasons. The connection number grows before the state
    // becomes connected. And a forked child must not take the locks in `last_read`.
    client.state().is_connected()
        && last_read()
            .is_some_and(|connection| connection >= client.shared().published.connection())
}

/// What is needed to tell whether the result of a read is still fresh.
#[derive(Clone, Debug)]
pub(crate) struct StateRead {
    /// The events of the watch that the read has set.
    pub(crate) events: WatchEvents,
    /// The last connection on which the state was read or compared. The client may have a later
    /// connection by the time that a thread takes the reply.
    pub(crate) connection: u64,
}

impl StateRead {
    /// Returns the connection for [`is_current`], or `None` after a watch event.
    pub(crate) fn fresh_connection(&self) -> Option<u64> {
        if self.events.has_news() { None } else { Some(self.connection) }
    }
}

/// Whether the state that a recipe has passed to the caller is fresh.
#[derive(Debug, Default)]
pub(crate) struct Freshness {
    reads: Mutex<LastReads>,
    /// Woken when a read is published.
    pub(crate) waiters: Waiters,
}

#[derive(Debug, Default)]
struct LastReads {
    /// The read that produced the caller's state. `None` if the caller has no state, or a stale
    /// state.
    published_read: Option<StateRead>,
    /// The read whose result is about to be passed to the caller.
    prepared_read: Option<StateRead>,
}

impl Freshness {
    pub(crate) fn is_fresh(&self, client: &Client) -> bool {
        is_current(client, || self.reads.lock().published_read.as_ref()?.fresh_connection())
    }

    /// Like [`is_fresh`](Self::is_fresh), but also true after a watch event whose change has not
    /// reached the caller yet.
    pub(crate) fn is_fresh_or_updating(&self, client: &Client) -> bool {
        is_current(client, || Some(self.reads.lock().published_read.as_ref()?.connection))
    }

    /// Records a read whose result the caller does not have yet.
    pub(crate) fn prepare(&self, read: Option<StateRead>) {
        self.reads.lock().prepared_read = read;
    }

    /// Notes that the caller has the state that was read last.
    pub(crate) fn publish(&self) {
        let mut reads = self.reads.lock();
        reads.published_read = reads.prepared_read.clone();
        drop(reads);
        self.waiters.wake_all();
    }
}
