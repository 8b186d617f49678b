use std::cell::Cell;

use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Different, Location, Other, Rules, Scope, copy};

/// Copy a node or a subtree, also from one ensemble to another
///
/// FROM and TO are /PATH, zk://SERVERS/PATH, or PROFILE:/PATH with the servers and credentials of a
/// profile; FROM may also be the @FILE of an export. TO is the path of the copy itself, not of its
/// parent, as in `zkctl cp -r /config/web staging:/config/web`. Missing parents are created. Nodes
/// that are there already and equal are passed over. Ephemeral nodes are not copied.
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

    /// Let everybody do everything with the copies, instead of copying the ACLs too. That is faster
    #[arg(long)]
    no_acl: bool,

    /// Only print what would be done
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Cp {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = Scope { recursive: self.recursive, acl: !self.no_acl };
        let different = if self.force { Different::Overwrite } else { Different::Fail };
        let rules = Rules { scope, different, other: Other::Keep, dry_run: self.dry_run };
        self.from.check_apart(&self.to, context)?;
        let (_, records) = self.from.read(context, scope)?;
        let has_children = Cell::new(false);
        let records = records.inspect(|record| {
            has_children.set(record.as_ref().is_ok_and(|record| record.has_children));
        });
        let (ensemble, root) = self.to.open(context)?;
        copy(context, Box::new(records), &ensemble, &root, rules)?;
        match has_children.get() && !self.recursive {
            true => context.note(format_args!("{root}: without the children (-r copies them too)")),
            false => Ok(()),
        }
    }
}
