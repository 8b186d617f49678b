use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::text::path_argument::LenientPath;

/// Wait until the server has caught up with the leader
///
/// The later lines of the same script then see every write that any client had completed before the
/// sync.
///
/// zkctl sends a transaction that changes nothing. Like a write, that transaction waits for the
/// servers' disks, and adds a record to their logs.
#[derive(Args, Debug)]
pub(crate) struct Sync {
    /// Accepted from scripts for zkCli.sh; the server brings everything up to date
    #[arg(default_value = "/", hide_default_value = true)]
    path: LenientPath,
}

impl Sync {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        Ok(context.client()?.sync(&context.path(&self.path))?)
    }
}
