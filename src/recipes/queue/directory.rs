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
use crate::client::call::repeat::Repeat;
use crate::client::op;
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
pub(crate) struct Directory(Mutex<Known>);

#[derive(Clone, Copy, Debug, Default)]
struct Known {
    /// From the last list of the items.
    stat: Stat,
    /// The czxid of a node that this client may not write.
    refused: Option<i64>,
}

impl Directory {
    /// Records the stat that came with a list of the items.
    pub(crate) fn listed(&self, stat: Stat) {
        self.0.lock().stat = stat;
    }

    /// Returns the check for a transaction on the `entries`, which are read after this call. It is
    /// empty if the node's version is of no use.
    pub(crate) fn check(
        &self,
        entries: &[Entry],
        target: &Target,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Transaction<'static>> {
        if let Some(check) = check_last_numbers(entries, target, session, call)? {
            return Ok(check);
        }
        let Known { stat, refused } = *self.0.lock();
        let is_checked = match stat.version {
            0 if refused != Some(stat.czxid) => match write(&stat, target, session, call) {
                Err(error) if error.code() == Some(Code::NoAuth) => {
                    self.0.lock().refused = Some(stat.czxid);
                    false
                }
                // Another client has written or deleted it. The check shows which.
                Err(error) if matches!(error.code(), Some(Code::BadVersion | Code::NoNode)) => true,
                written => written.map(|()| true)?,
            },
            // Each put with a limit writes the node too, and would make the check fail.
            version => version == IN_USE,
        };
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
