use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Change, Location, Scope, compare, print};

/// Print how two subtrees differ, and exit with 1 if they do
///
/// FIRST and SECOND are as for `cp`, so that an ensemble can be compared with another one or with
/// an export. Nodes with - are only in the first, those with + only in the second, and those with ~
/// differ. Ephemeral nodes are left out. To see what `cp` or `mirror` would do, use --dry-run with
/// them: there + means create, and - means delete.
#[derive(Args, Debug)]
pub(crate) struct Diff {
    /// /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @FILE
    first: Location,

    /// As FIRST
    second: Location,

    /// Also print what differs
    #[arg(short, long)]
    data: bool,

    /// Do not compare the ACLs. That is faster
    #[arg(long)]
    no_acl: bool,
}

impl Diff {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = Scope { recursive: true, acl: !self.no_acl };
        let (root, first) = self.first.read(context, scope)?;
        let (_, second) = self.second.read(context, scope)?;
        let mut is_different = false;
        for change in compare(first, second) {
            let change = change?;
            is_different |= !matches!(change, Change::Same(_));
            print(context, &root, &change, self.data)?;
        }
        if is_different { Err(Failure::No) } else { Ok(()) }
    }
}
