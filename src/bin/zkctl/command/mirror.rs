use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, CopyRules, Location, OnConflict, OnSurplus, Purpose, SelectionArgs, copy,
};

/// Make one subtree the same as another: create, overwrite, and delete what the other does not have
///
/// FROM and TO, ACLs and sequence counters are as for `cp`. Both sides are compared first. If nodes
/// would be deleted, mirror says how many, and asks before its first write. Without a terminal, it
/// then writes nothing, unless it has --yes.
///
/// Ephemeral nodes, excluded nodes, and nodes that cannot be read on either side stay as they are,
/// and so do their parents. Nothing is deleted by an incomplete export or directory, nor by a
/// directory without a selected file. What --exclude has left out of an export or a directory stays
/// excluded.
#[derive(Args, Debug)]
pub(crate) struct Mirror {
    /// The original: /PATH, zk://SERVERS/PATH, PROFILE:/PATH, @FILE or @DIRECTORY
    from: Location,

    /// The copy: /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @DIRECTORY/
    to: Location,

    /// Delete nodes without a question
    #[arg(short, long)]
    yes: bool,

    /// Delete nodes even if FROM is an export that lacks lines, or a directory that
    /// is incomplete or empty
    #[arg(long)]
    allow_incomplete: bool,

    /// Take a file as it is: a line without data or acl erases the data or opens the ACL, as in
    /// exports without a format. ACLs are not checked for passwords in place of hashes
    #[arg(long)]
    exact: bool,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Mirror {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let rules = CopyRules {
            recursive: true,
            on_conflict: OnConflict::Overwrite,
            on_surplus: OnSurplus::Delete { ask: !self.yes, if_incomplete: self.allow_incomplete },
            args: self.args,
        };
        let purpose = if self.exact { Purpose::Exact } else { Purpose::Mirror };
        let (source, target) = Location::sides(context, &self.from, &self.to, purpose)?;
        copy(context, &*source, &*target, self.selection, rules).map(drop)
    }
}
