use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, Different, Location, Other, Rules, Selection, SelectionArgs, copy,
};

/// Make one subtree the same as another: create, overwrite, and delete what the other does not have
///
/// FROM and TO, ACLs and sequence counters are as for `cp`. Both sides are compared first. If nodes
/// would be overwritten or deleted, mirror says how many, and asks before its first write. Without
/// a terminal, it writes nothing if it would delete, unless it has --yes.
///
/// Ephemeral nodes, excluded nodes, and nodes that cannot be read on either side stay as they are,
/// and so do their parents. Nothing is deleted by an incomplete export or directory, nor by an
/// empty directory. What --exclude has left out of an export or a directory stays excluded.
#[derive(Args, Debug)]
pub(crate) struct Mirror {
    /// The original: /PATH, zk://SERVERS/PATH, PROFILE:/PATH, @FILE or @DIRECTORY
    from: Location,

    /// The copy: /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @DIRECTORY/
    to: Location,

    /// Overwrite and delete nodes without a question
    #[arg(short, long)]
    yes: bool,

    /// Delete nodes even if FROM is an export that is incomplete or was edited, or a directory that
    /// is incomplete or empty
    #[arg(long)]
    allow_incomplete: bool,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Mirror {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let other = Other::Delete { ask: !self.yes, if_incomplete: self.allow_incomplete };
        let rules = Rules { different: Different::Overwrite, other, args: self.args };
        let (source, mut target) = Location::sides(context, &self.from, &self.to, rules)?;
        copy(context, &*source, &mut *target, Selection::new(self.selection, true), rules)
    }
}
