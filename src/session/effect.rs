//! What the session asks the IO thread to do.

use std::sync::Arc;

use crate::error::ConnectError;
use crate::session::event::WatchedEvent;
use crate::session::outcome::Outcome;
use crate::session::request::Request;
use crate::session::state::SessionState;
use crate::session::watches::WatchId;

/// What the IO thread has to do.
#[derive(Debug)]
pub(crate) enum Effect<T, W> {
    /// A request or a batch has ended; `count` is the number of requests. `armed` is the watch that
    /// the request has set, if any.
    Done { token: T, outcome: Outcome, count: u32, armed: Option<(Arc<str>, WatchId)> },
    /// The connection was lost before this request was fully written, so the request can be sent
    /// again.
    Unsent(Request<T, W>),
    /// A watch has an event. `last` is true if this is the watch's last event.
    Fire { id: WatchId, sink: W, event: WatchedEvent, last: bool },
    /// A watch was never set, or its handle was dropped.
    Forget { id: WatchId, sink: W },
    /// Make this the state that all threads read.
    Publish(SessionState),
    /// Report the state to the listeners.
    Announce(SessionState),
}

impl<T, W> Effect<T, W> {
    /// The number of requests that this effect completes.
    pub(crate) fn completed(&self) -> usize {
        if let Self::Done { count, .. } = self { *count as usize } else { 0 }
    }
}

/// Why a connection has to be closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// The server reported that the session has expired. The machine has already handled the
    /// expiry.
    Expired,
    /// The server rejected the credentials. The machine is in its terminal state.
    AuthFailed,
    /// This client cannot use this server.
    Unusable(ConnectError),
    /// The server violated the protocol, or requires another connection.
    Protocol(String),
    /// The server does not know multi_read, or cannot answer it. The next connection does not merge
    /// reads.
    NoMultiRead,
    /// The server requires a login, and the caller may still add credentials. The next connection
    /// waits for those credentials.
    AwaitsLogin,
    /// The server has confirmed the end of the session.
    Closed,
}
