//! Whether a node exists, also if the user may not read it, and whether it is still the same
//! node.

use zookeeper_blocking::{Client, Code, Error, Stat, op};

use super::retry::repeated;
use crate::failure::{CHANGED, Failure};

pub(crate) fn exists(client: &Client, path: &str) -> Result<bool, Error> {
    match client.exists(path) {
        Err(error) if is_private(&error) => Ok(true),
        stat => Ok(stat?.is_some()),
    }
}

/// Returns the `Stat` of a node, and fails if there is no such node.
pub(crate) fn read_stat(client: &Client, path: &str) -> Result<Stat, Error> {
    client.exists(path)?.ok_or_else(|| no_node(path))
}

/// Returns the error that other reads get for a missing node, for which `exists` has none.
pub(crate) fn no_node(path: &str) -> Error {
    Error::refused(Code::NoNode, "exists", path)
}

/// Whether an error of `exists` means that the node exists. Since 3.8.4 and 3.9.2, servers return
/// its `Stat` only to a client that may read the node.
pub(crate) fn is_private(error: &Error) -> bool {
    error.code() == Some(Code::NoAuth)
}

/// Lets the client's server catch up with all completed writes. Returns false if it is cut off from
/// its ensemble.
pub(crate) fn catch_up(client: &Client) -> Result<bool, Error> {
    match repeated(|| client.sync("/")) {
        Err(error) if error.code() == Some(Code::NotReadOnly) => Ok(false),
        synced => synced.map(|()| true),
    }
}

/// Fails if one of the nodes was deleted and created again since its stat was read. A write with a
/// version cannot notice that, because the new node's version begins at 0 again.
pub(crate) fn check_not_replaced(client: &Client, nodes: &[(String, Stat)]) -> Result<(), Failure> {
    catch_up(client)?;
    let stats = client.submit_all(nodes.iter().map(|(path, _)| op::Exists::new(path)))?;
    for ((path, before), now) in nodes.iter().zip(stats) {
        if now?.is_some_and(|now| now.czxid != before.czxid) {
            let why = format!("{path}: somebody else has deleted the node and created it again");
            return Err(Failure::Refused { code: CHANGED, why });
        }
    }
    Ok(())
}
