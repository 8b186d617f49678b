//! The short-lived threads for work that may block.

use std::sync::Arc;
use std::{io, thread};

use crate::io::shared::Shared;

/// Runs the work on a thread that nobody joins.
pub(crate) fn spawn(
    name: &str,
    shared: Arc<Shared>,
    run: impl FnOnce(&Shared) + Send + 'static,
) -> io::Result<()> {
    let stack_size = shared.stack_size.unwrap_or(MIN_STACK_SIZE);
    let builder = thread::Builder::new().name(name.into()).stack_size(stack_size);
    match builder.spawn(move || run(&shared)) {
        Ok(_) => Ok(()),
        // The system's message alone would read like a failure of the network.
        Err(error) => {
            Err(io::Error::new(error.kind(), format!("cannot start the thread {name}: {error}")))
        }
    }
}

/// A stack of this many bytes is enough for a TLS handshake and for the Kerberos library.
pub(crate) const MIN_STACK_SIZE: usize = 1024 * 1024;
