use clap::Args;

use crate::context::Context;
use crate::failure::Failure;

/// Wait until the server has caught up with the leader
///
/// Afterwards, a line of the same script reads at least what the other servers had by now. But the
/// leader itself answers without waiting, so a read there can miss the latest write. To rule that
/// out, write to any node instead.
#[derive(Args, Debug)]
pub(crate) struct Sync {
    /// Accepted from scripts for zkCli.sh; the server brings everything up to date
    #[arg(default_value = "/", hide_default_value = true)]
    path: String,
}

impl Sync {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        Ok(context.client()?.sync(&context.path(&self.path))?)
    }
}
