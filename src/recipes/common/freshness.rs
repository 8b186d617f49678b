//! What `is_fresh` means in all recipes: the client is connected, and every change that was
//! announced so far has been read.

use parking_lot::Mutex;

use crate::client::Client;
use crate::io::handoff::watch_events::WatchEvents;

/// Whether `client` is connected, and has not reconnected since the connection that `last_read`
/// returns. After a reconnect, a recipe has to compare its state, because the servers may have been
/// restored from a backup. `last_read` returns `None` if the state is known to be out of date.
pub(crate) fn is_current(client: &Client, last_read: impl FnOnce() -> Option<u64>) -> bool {
    // The state comes first. A connection is counted before it is reported, and a forked child must
    // not take the locks of `last_read`.
    client.state().is_connected()
        && last_read().is_some_and(|connection| connection >= client.shared().connection())
}

/// The read of a state.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// Has news once the watch of the read has fired or ended.
    pub(crate) events: WatchEvents,
    /// The last connection on which the state was read or compared.
    pub(crate) connection: u64,
}

/// Whether the state that a recipe has passed to the program is fresh.
#[derive(Debug, Default)]
pub(crate) struct Freshness(Mutex<Readings>);

#[derive(Debug, Default)]
struct Readings {
    /// That of the program's state. `None` if the program has none, or an old one.
    published: Option<Reading>,
    /// That of the state that is being passed to the program.
    next: Option<Reading>,
}

impl Freshness {
    pub(crate) fn is_fresh(&self, client: &Client) -> bool {
        is_current(client, || {
            let readings = self.0.lock();
            let reading = readings.published.as_ref()?;
            if reading.events.has_news() { None } else { Some(reading.connection) }
        })
    }

    /// Like [`is_fresh`](Self::is_fresh), but also true while an announced change is being read.
    pub(crate) fn is_current(&self, client: &Client) -> bool {
        is_current(client, || Some(self.0.lock().published.as_ref()?.connection))
    }

    /// Notes the read of a state that the program does not have yet.
    pub(crate) fn prepare(&self, reading: Option<Reading>) {
        self.0.lock().next = reading;
    }

    /// Notes that the program has the state that was read last.
    pub(crate) fn publish(&self) {
        let mut readings = self.0.lock();
        readings.published = readings.next.clone();
    }

    /// Notes that the program's state is still that of the servers on `connection`.
    pub(crate) fn confirm(&self, connection: u64) {
        if let Some(reading) = &mut self.0.lock().published {
            reading.connection = connection;
        }
    }

    /// Notes that the program's state is an old one.
    pub(crate) fn clear(&self) {
        self.0.lock().published = None;
    }
}
