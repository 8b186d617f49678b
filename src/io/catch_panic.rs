//! Keeps a panic in the user's code from ending a thread of the client.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::log_targets::EVENT_THREAD;
use crate::logging::{Label, client_log};

/// Runs user code and catches its panic, so that later callbacks still run. The default panic hook
/// has already printed the message. With `panic = "abort"` the process ends.
pub(crate) fn catch_panic(label: &Label, what: &str, run: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(run)) {
        // The payload is a user's value, and its drop may panic again. The logger may panic too.
        let _ = catch_unwind(AssertUnwindSafe(move || drop(payload)));
        let log_panic = || client_log!(Warn, label, target: EVENT_THREAD, "a {what} panicked; the client continues");
        let _ = catch_unwind(AssertUnwindSafe(log_panic));
    }
}
