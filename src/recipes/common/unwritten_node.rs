//! The first value of a node that already exists, because another recipe has created it as a parent.

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op;
use crate::client::rules::retry::Repeat;
use crate::error::Result;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FirstWrite {
    /// The node was written or deleted, perhaps by another client. The caller reads it again.
    Changed,
    /// This client may not write the node.
    Refused,
}

/// Whether the node is empty and was never written.
pub(crate) fn is_unwritten(data: &[u8], stat: &Stat) -> bool {
    data.is_empty() && stat.version == 0
}

/// Writes `value` unless somebody has written the node before.
pub(crate) fn write_first(
    client: &Client,
    path: &str,
    value: &[u8],
    call: &Call<'_>,
) -> Result<FirstWrite> {
    match call.write(client, op::SetData::new(path, value).version(0), Repeat::Idempotent) {
        Ok(_) => Ok(FirstWrite::Changed),
        Err(error) => match error.code() {
            Some(Code::BadVersion | Code::NoNode) => Ok(FirstWrite::Changed),
            Some(Code::NoAuth) => Ok(FirstWrite::Refused),
            _ => Err(error),
        },
    }
}
