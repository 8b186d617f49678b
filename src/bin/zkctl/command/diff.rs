use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Location, Purpose, SelectionArgs, diff};

/// Print how two subtrees differ, and exit with 1 if they do
///
/// FIRST and SECOND are as for `cp`, so that an ensemble can be compared with another one, an
/// export or a directory. Nodes with - are only in the first, those with + only in the second, and
/// those with ~ differ. They are the nodes that `mirror --exact FIRST SECOND` would change; its
/// --dry-run prints + for create, and - for delete.
///
/// So these are not compared: ephemeral nodes and sequence counters, ACLs of which FIRST knows
/// nothing (as a directory without zknode.acl), and parents that SECOND needs for what is left out.
#[derive(Args, Debug)]
pub(crate) struct Diff {
    /// /PATH, zk://SERVERS/PATH, PROFILE:/PATH, @FILE or @DIRECTORY
    first: Location,

    /// As FIRST
    second: Location,

    /// Also print what differs
    #[arg(short, long)]
    data: bool,

    #[command(flatten)]
    selection: SelectionArgs,
}

impl Diff {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let first = self.first.source(context, Purpose::Exact)?;
        let second = self.second.source(context, Purpose::Exact)?;
        diff(context, &*first, &*second, self.selection, self.data)
    }
}
