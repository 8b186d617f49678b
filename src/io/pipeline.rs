//! A series of requests that must all use one connection, or fail.
//!
//! A server performs the requests of one connection in order, and performs no request that follows
//! a lost request. Without a pipeline, unsent requests are sent on the next connection, and are
//! performed although earlier requests were lost.
//!
//! A request that is never sent, for example because its deadline passed while it waited, also
//! breaks its pipeline: the requests after it must not be performed without it.

use std::sync::atomic::{AtomicU64, Ordering};

/// See the [module](self). Written only by the IO thread.
#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    /// The sequence number of the pipeline's connection. It is 0 until the first request is sent,
    /// and [`BROKEN`] once the pipeline is broken.
    connection_number: AtomicU64,
}

impl Pipeline {
    /// Whether the pipeline's requests may be sent on the connection with this sequence number.
    /// `connection` is `None` while the client has no connection.
    pub(crate) fn may_use(&self, connection: Option<u64>) -> bool {
        match self.connection_number.load(Ordering::Relaxed) {
            0 => true,
            bound => connection == Some(bound),
        }
    }

    /// Binds the pipeline to the connection on which one of its requests is sent.
    pub(crate) fn bind(&self, connection: u64) {
        self.connection_number.store(connection, Ordering::Relaxed);
    }

    /// Breaks the pipeline, because one of its requests will never be sent.
    pub(crate) fn mark_broken(&self) {
        self.connection_number.store(BROKEN, Ordering::Relaxed);
    }
}

/// Marks a broken pipeline. No connection has this sequence number.
const BROKEN: u64 = u64::MAX;
