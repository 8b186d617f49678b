//! The events of watches.

use std::sync::Arc;

use crate::proto::event::EventKind;
use crate::session::state::SessionState;

/// An event that a watch reports.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatchedEvent {
    /// The kind of event.
    pub kind: EventKind,
    /// The path of the affected node, relative to the chroot of the client handle that set the
    /// watch. For a recursive watch, this may be any node below the watched one.
    ///
    /// The path is shared, so cloning it costs nothing.
    pub path: Arc<str>,
    /// The state of the session when the event arrived.
    pub state: SessionState,
    /// The id (zxid) of the transaction that caused the event. `None` for changes that were made
    /// while the client was disconnected, and with servers before 3.9, which do not report it.
    pub zxid: Option<i64>,
    /// Identifies the event within this client. All watches that report the same event have the
    /// same id, so a program with several watches on a node can handle an event only once. 0 for
    /// events that do not come from a server, such as [`EventKind::Ended`].
    pub id: u64,
}

impl WatchedEvent {
    /// Creates an event that does not come from a server.
    pub(crate) fn own(kind: EventKind, path: &Arc<str>, state: SessionState) -> Self {
        Self { kind, path: path.clone(), state, zxid: None, id: 0 }
    }
}
