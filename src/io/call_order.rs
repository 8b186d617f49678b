//! Whether a client's open calls succeed and fail one by one, or together.

use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub(crate) enum CallOrder {
    /// Each call has its own deadline, and an unsent call waits for the next connection.
    Independent,
    /// The C library's rules, which `io_thread/strict_order.rs` describes. Only such a client can
    /// have shared watchers.
    Strict {
        /// How long the server may answer nothing but pings before all open calls fail.
        stall_timeout: Duration,
    },
}
