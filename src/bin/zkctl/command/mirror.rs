use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Different, Location, Other, Rules, Scope, copy};

/// Make one subtree the same as another: create, overwrite, and delete what the other does not have
///
/// FROM and TO are as for `cp`. Ephemeral nodes are neither copied nor deleted. The ACLs of large
/// trees are read over several connections.
#[derive(Args, Debug)]
pub(crate) struct Mirror {
    /// The original: /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @FILE
    from: Location,

    /// The copy: /PATH, zk://SERVERS/PATH or PROFILE:/PATH
    to: Location,

    /// Delete nodes without a question
    #[arg(short, long)]
    yes: bool,

    /// Let everybody do everything with the copies, instead of copying the ACLs too. That is faster
    #[arg(long)]
    no_acl: bool,

    /// Only print what would be done
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Mirror {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = Scope { recursive: true, acl: !self.no_acl };
        let other = if self.yes { Other::Delete } else { Other::Confirm };
        let rules = Rules { scope, different: Different::Overwrite, other, dry_run: self.dry_run };
        self.from.check_apart(&self.to, context)?;
        let (_, records) = self.from.read(context, scope)?;
        let (ensemble, root) = self.to.open(context)?;
        copy(context, records, &ensemble, &root, rules)
    }
}
