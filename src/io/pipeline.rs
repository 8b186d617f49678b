//! Requests that all use one connection, or fail.
//!
//! A server performs the requests of one connection in order, and none after a request that was
//! lost with the connection. Without a pipeline, unsent requests are sent on the next connection,
//! and are performed although earlier ones were lost.
//!
//! A request that is never sent, for example because its deadline passed while it waited, also ends
//! its pipeline: the requests after it must not be performed without it.

use std::sync::atomic::{AtomicU64, Ordering};

/// See the [module](self). Written only by the IO thread.
#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    /// The number of the connection, 0 until the first request is sent, or [`BROKEN`].
    connection: AtomicU64,
}

impl Pipeline {
    /// Whether its requests may be sent on this connection, if there is one.
    pub(crate) fn may_use(&self, connection: Option<u64>) -> bool {
        match self.connection.load(Ordering::Relaxed) {
            0 => true,
            own => connection == Some(own),
        }
    }

    /// Records that a request is sent on this connection.
    pub(crate) fn uses(&self, connection: u64) {
        self.connection.store(connection, Ordering::Relaxed);
    }

    /// Records that one of its requests is never sent.
    pub(crate) fn breaks(&self) {
        self.connection.store(BROKEN, Ordering::Relaxed);
    }
}

/// No connection has this number.
const BROKEN: u64 = u64::MAX;
