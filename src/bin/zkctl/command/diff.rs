use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Location, Selection, SelectionArgs, compare, print};

/// Print how two subtrees differ, and exit with 1 if they do
///
/// FIRST and SECOND are as for `cp`, so that an ensemble can be compared with another one, an
/// export or a directory. Nodes with - are only in the first, those with + only in the second, and
/// those with ~ differ. Ephemeral nodes and sequence counters are not compared. To see what `cp` or
/// `mirror` would do, use --dry-run with them: there + means create, and - means delete.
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
        let (first, second) = (self.first.source(context)?, self.second.source(context)?);
        let selection =
            Selection::new(self.selection, true).with_source(&*first).with_source(&*second);
        let mut is_different = false;
        for change in compare(selection.read(context, &*first)?, selection.read(context, &*second)?)
        {
            let change = change?;
            is_different |= change.is_difference();
            print(context, first.root(), &change, self.data)?;
        }
        if is_different { Err(Failure::No) } else { Ok(()) }
    }
}
