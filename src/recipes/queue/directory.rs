//! The node whose children are the items of a queue.
//!
//! If that node is deleted and created again, the names and versions of the items repeat. A
//! transaction that was meant for an old item, and was delayed, would then remove a new one. It
//! cannot check a czxid, only versions. So the first consumer writes the node once, and each
//! transaction that takes an item checks for that version. A new node has version 0, whoever has
//! created it.
//!
//! Names also repeat below one node, once its numbers are used up. Then each such transaction
//! writes the node, which makes all delayed ones fail.

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op;
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::Result;
use crate::path;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;
use crate::recipes::queue::kind::Entry;

/// What a handle and its clones know of the node.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    /// The czxid of a node that this client may not write.
    refused: Mutex<Option<i64>>,
}

impl Directory {
    /// Whether [`check`](Self::check) writes the node. Then `stat` must be a new one.
    pub(crate) fn needs_write(&self, stat: &Stat) -> bool {
        stat.version == 0 && *self.refused.lock() != Some(stat.czxid)
    }

    /// Returns the check for a transaction on the `entries`, which are read after this call. It is
    /// empty if the node's version is of no use. Updates the version in `stat`, that of the node.
    pub(crate) fn check(
        &self,
        entries: &[Entry],
        stat: &mut Stat,
        target: &Target,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Transaction<'static>> {
        if let Some(check) = check_last_numbers(entries, target, session, call)? {
            return Ok(check);
        }
        if self.needs_write(stat) {
            match write(stat, target, session, call) {
                Err(error) if error.code() == Some(Code::NoAuth) => {
                    *self.refused.lock() = Some(stat.czxid);
                }
                Err(error) if !matches!(error.code(), Some(Code::BadVersion | Code::NoNode)) => {
                    return Err(error);
                }
                // If another client has written or deleted it, the check shows which.
                _ => stat.version = IN_USE,
            }
        }
        // Each put with a limit writes the node too, and would make the check fail.
        let is_checked = stat.version == IN_USE;
        let check = Transaction::new();
        Ok(if is_checked { check.check(target.path.to_string(), IN_USE) } else { check })
    }
}

/// Returns the write that a transaction on the `entries` needs if their names can repeat. `None` if
/// they cannot, or this client may not write the node.
pub(crate) fn check_last_numbers(
    entries: &[Entry],
    target: &Target,
    client: &Client,
    call: &Call<'_>,
) -> Result<Option<Transaction<'static>>> {
    if entries.iter().all(|entry| entry.sequence < path::creation_order(i32::MAX)) {
        return Ok(None);
    }
    let (data, stat) = match call.read(client, op::GetData::new(&*target.path)) {
        Err(error) if error.is_no_node() => return Ok(None),
        read => read?,
    };
    // With a wrong version, this only asks for the permission.
    let probe = op::SetData::new(&*target.path, data.clone()).version(i32::MAX);
    match call.auxiliary().write(client, probe, Repeat::Idempotent) {
        Err(error) if error.code() == Some(Code::NoAuth) => Ok(None),
        Err(error) if !matches!(error.code(), Some(Code::BadVersion | Code::NoNode)) => Err(error),
        _ => Ok(Some(Transaction::new().set_data(target.path.to_string(), data, stat.version))),
    }
}

/// Writes the data that the node has, which makes its version [`IN_USE`].
fn write(stat: &Stat, target: &Target, session: &Session, call: &Call<'_>) -> Result<()> {
    let data = match stat.data_length {
        0 => Vec::new(),
        _ => call.read(session, op::GetData::new(&*target.path))?.0,
    };
    let write = op::SetData::new(&*target.path, data).version(0);
    call.auxiliary().write(session, write, Repeat::Idempotent).map(drop)
}

/// The version of a node from which items are taken.
const IN_USE: i32 = 1;
