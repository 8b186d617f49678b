//! Whether a node exists, also if the user may not read it.

use zookeeper_blocking::{Client, Code, Error};

pub(crate) fn exists(client: &Client, path: &str) -> Result<bool, Error> {
    match client.exists(path) {
        Err(error) if is_private(&error) => Ok(true),
        stat => Ok(stat?.is_some()),
    }
}

/// Whether an error of `exists` means that the node exists. Since 3.8.4 and 3.9.2, servers return
/// its `Stat` only to a client that may read the node.
pub(crate) fn is_private(error: &Error) -> bool {
    error.code() == Some(Code::NoAuth)
}
