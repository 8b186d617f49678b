use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, Different, Location, Other, Rules, Selection, SelectionArgs, copy,
};

/// Create the nodes of an export
///
/// Nodes that are there already and equal are passed over, so an import that was interrupted
/// continues when it is started again.
#[derive(Args, Debug)]
pub(crate) struct Import {
    /// The file, or - for stdin
    file: String,

    /// Create the subtree here instead of at its old path
    path: Option<String>,

    /// Overwrite nodes that exist but differ
    #[arg(short, long)]
    force: bool,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Import {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let different = if self.force { Different::Overwrite } else { Different::Fail };
        let rules = Rules { different, other: Other::Keep, args: self.args };
        let source = Location::File(self.file).source(context)?;
        let root = self.path.unwrap_or_else(|| source.root().to_owned());
        let mut target = Location::Here(root).target(context)?;
        copy(context, &*source, &mut *target, Selection::new(self.selection, true), rules)
    }
}
