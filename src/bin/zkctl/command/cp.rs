use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, Different, Location, Other, Rules, Selection, SelectionArgs, copy,
};

/// Copy a node or a subtree, also from one ensemble to another
///
/// FROM and TO are /PATH, zk://SERVERS/PATH, or PROFILE:/PATH with the servers and credentials of a
/// profile; FROM may also be the @FILE of an export. TO is the path of the copy itself, not of its
/// parent, as in `zkctl cp -r /config/web staging:/config/web`. Missing parents are created. Nodes
/// that are there already and equal are passed over. Ephemeral nodes are not copied.
///
/// Sequential nodes go on in the copy with the same numbers as in the original. Quotas, versions
/// and times are not copied, and containers and nodes with a TTL become ordinary nodes.
///
/// If a node's ACL does not let you write its children, it also grants everything to this machine's
/// address until they are written. That ends after a failure or a signal too; after kill -9, or
/// without a connection, it ends when the command is run again.
#[derive(Args, Debug)]
pub(crate) struct Cp {
    /// The original: /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @FILE
    from: Location,

    /// The copy: /PATH, zk://SERVERS/PATH or PROFILE:/PATH
    to: Location,

    /// Copy everything below it too
    #[arg(short, long)]
    recursive: bool,

    /// Overwrite nodes that exist but differ
    #[arg(short, long)]
    force: bool,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Cp {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let different = if self.force { Different::Overwrite } else { Different::Fail };
        let rules = Rules { different, other: Other::Keep, args: self.args };
        self.from.check_apart(&self.to, context)?;
        let (source, mut target) = (self.from.source(context)?, self.to.target(context)?);
        copy(context, &*source, &mut *target, Selection::new(self.selection, self.recursive), rules)
    }
}
