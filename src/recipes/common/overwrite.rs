//! Replaces the data of a node so that a [late write](crate::guide::ensemble_limits#late-writes)
//! cannot undo a later one.

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op::{self, Version};
use crate::client::rules::existence::Existence;
use crate::client::rules::retry::Repeat;
use crate::error::Result;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// Writes `data`, whatever the node holds. Each attempt names a version, so the servers refuse it
/// once another has succeeded. A right guess of that `version` saves a read.
pub(crate) fn overwrite(
    client: &Client,
    path: &str,
    data: &[u8],
    mut version: Option<i32>,
    call: &Call<'_>,
) -> Result<Stat> {
    loop {
        let expected = match version.take() {
            Some(version) => version,
            None => match call.read_after_sync(client, || call.exists(client, path))? {
                Existence::Present(stat) => stat.version,
                Existence::Absent => 0,
                Existence::Hidden => -1,
            },
        };
        // No write can name the version -1.
        let expected = if expected == -1 { Version::Any } else { expected.into() };
        let set = op::SetData::new(path, data).version(expected);
        let written = call.write(client, set, Repeat::Idempotent);
        if !written.as_ref().is_err_and(|error| error.code() == Some(Code::BadVersion)) {
            return written;
        }
    }
}
