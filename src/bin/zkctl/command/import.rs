use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Different, Location, Other, Rules, Scope, copy};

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

    /// Only print what would be done
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Import {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = Scope { recursive: true, acl: true };
        let different = if self.force { Different::Overwrite } else { Different::Fail };
        let rules = Rules { scope, different, other: Other::Keep, dry_run: self.dry_run };
        let (root, records) = Location::File(self.file).read(context, scope)?;
        let (ensemble, root) = Location::Here(self.path.unwrap_or(root)).open(context)?;
        copy(context, records, &ensemble, &root, rules)
    }
}
