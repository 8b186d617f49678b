//! Protects a queue against delayed transactions when the names of its items repeat.
//!
//! The *directory* is the queue's node, whose children are the items. If the directory is deleted
//! and created again, the names and versions of the items repeat. A delayed transaction for an old
//! item would then remove a new item. A transaction cannot check a czxid, only a version. So the
//! first consumer writes the directory once, and each transaction that takes an item checks for
//! that version. A new directory has version 0, whoever has created it.
//!
//! Names also repeat within one directory, once its sequence numbers are used up. Then each
//! transaction that takes an item writes the directory, which makes all delayed transactions fail.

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
use crate::recipes::queue::layout::kind::QueueEntry;

/// What a handle and its clones know about the directory.
#[derive(Debug, Default)]
pub(crate) struct QueueDirectory {
    /// The czxid of a directory that this client may not write.
    unwritable_czxid: Mutex<Option<i64>>,
}

impl QueueDirectory {
    /// Whether [`prepare_check`](Self::prepare_check) would write the directory. That write needs
    /// a current `stat`.
    pub(crate) fn needs_write(&self, stat: &Stat) -> bool {
        stat.version == 0 && *self.unwritable_czxid.lock() != Some(stat.czxid)
    }

    /// Returns the operation that protects a transaction on `entries`, or an empty transaction if
    /// no protection is possible. The caller must read the entries after this call.
    ///
    /// `stat` is the directory's stat. If no consumer has written the directory yet, this function
    /// writes it, and updates `stat.version`.
    pub(crate) fn prepare_check(
        &self,
        entries: &[QueueEntry],
        stat: &mut Stat,
        target: &Target,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Transaction<'static>> {
        if let Some(check) = directory_write_if_exhausted(entries, target, session, call)? {
            return Ok(check);
        }
        if self.needs_write(stat) {
            match mark_in_use(stat, target, session, call) {
                Err(error) if error.is_no_auth() => {
                    *self.unwritable_czxid.lock() = Some(stat.czxid);
                }
                Err(error) if !matches!(error.code(), Some(Code::BadVersion | Code::NoNode)) => {
                    return Err(error);
                }
                // If another client has written or deleted the directory, the check will notice.
                _ => stat.version = IN_USE_VERSION,
            }
        }
        // Another version means that others write the directory too, as each bounded put does. A
        // check would keep failing.
        if stat.version != IN_USE_VERSION {
            return Ok(Transaction::new());
        }
        Ok(Transaction::new().check(target.path.to_string(), IN_USE_VERSION))
    }
}

/// Returns the write to the directory that a transaction needs if one of `entries` has an exhausted
/// number. Returns `None` if no entry has, or if this client may not write the directory.
pub(crate) fn directory_write_if_exhausted(
    entries: &[QueueEntry],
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
    // This write has a wrong version, so it only tests the permission.
    let probe = op::SetData::new(&*target.path, data.clone()).version(i32::MAX);
    match call.auxiliary().write(client, probe, Repeat::Idempotent) {
        Err(error) if error.is_no_auth() => Ok(None),
        Err(error) if !matches!(error.code(), Some(Code::BadVersion | Code::NoNode)) => Err(error),
        _ => Ok(Some(Transaction::new().set_data(target.path.to_string(), data, stat.version))),
    }
}

/// Rewrites the directory with its own data, which makes its version [`IN_USE_VERSION`].
fn mark_in_use(stat: &Stat, target: &Target, session: &Session, call: &Call<'_>) -> Result<()> {
    let data = match stat.data_length {
        0 => Vec::new(),
        _ => call.read(session, op::GetData::new(&*target.path))?.0,
    };
    let write = op::SetData::new(&*target.path, data).version(0);
    call.auxiliary().write(session, write, Repeat::Idempotent).map(drop)
}

/// The version of a directory after its first consumer has written it.
const IN_USE_VERSION: i32 = 1;
