//! The events of watches.

use std::sync::Arc;

use crate::proto::event::EventKind;
use crate::session::state::SessionState;

/// An event from a watch, such as a change to a node or the end of the watch.
///
/// An event says what happened and to which path, but carries no data, so read the node again to
/// get its new value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatchedEvent {
    /// The kind of event.
    pub kind: EventKind,
    /// The path of the affected node, relative to the chroot of the client handle that set the
    /// watch. For a recursive watch, this may be any node below the watched one.
    ///
    /// The path is reference-counted, so cloning it does not allocate.
    pub path: Arc<str>,
    /// The state of the session when the event arrived.
    pub state: SessionState,
    /// The id (zxid) of the transaction that caused the event. It is `None` for changes that were
    /// made while the client was disconnected, and with servers before 3.9, which do not report it.
    ///
    /// After a reconnect, the session continues only on a server that has applied this transaction.
    /// Without a zxid, the next server catches up by a `sync` before it answers a read.
    pub zxid: Option<i64>,
    /// Identifies the event within this client. All watches that report the same event have the
    /// same id, so a program with several watches on a node can recognise duplicates. The id is 0
    /// for events that do not come from a server, such as [`EventKind::Ended`].
    pub id: u64,
}

impl WatchedEvent {
    /// Creates an event, to test code that handles events. Needs the feature `testing`.
    ///
    /// `zxid` is `None` and `id` is 0. The fields are public, so a test can change them.
    #[cfg(feature = "testing")]
    pub fn new(kind: EventKind, path: &str, state: SessionState) -> Self {
        Self::own(kind, &Arc::from(path), state)
    }

    /// Creates an event that does not come from a server.
    pub(crate) fn own(kind: EventKind, path: &Arc<str>, state: SessionState) -> Self {
        Self { kind, path: path.clone(), state, zxid: None, id: 0 }
    }
}
