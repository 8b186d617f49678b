use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::text::path_argument::LenientPath;
use crate::transfer::{Location, Purpose, SelectionArgs, export};

/// Write a subtree to stdout, in a format that `import` can restore
///
/// The export is a consistent snapshot, even while others write. If zkctl cannot take one, it still
/// writes the export and prints a warning; see `zkctl help snapshots`. The file has one line of
/// JSON for each node, as `zkctl help export-format` describes.
///
/// Ephemeral nodes and quotas are left out with a note, and versions and times are not kept.
/// Containers and nodes with a TTL are exported as ordinary nodes, because servers do not say which
/// nodes these are.
///
/// If stdout is a file that other users can read, zkctl makes it private before it writes the first
/// protected node. If you authenticate and pass --no-acl, every node counts as protected.
#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub(crate) struct Export {
    /// The node
    #[arg(default_value = ".")]
    path: LenientPath,

    /// Do not print how many ephemeral nodes are left out. Warnings and errors are still printed
    #[arg(short, long)]
    quiet: bool,

    #[command(flatten)]
    selection: SelectionArgs,
}

impl Export {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let source =
            Location::Here(self.path.0).source(context, Purpose::Copy { checks_acls: false })?;
        export(context, &*source, self.selection, self.quiet)
    }
}

const EXAMPLES: &str = "\
Examples:
  zkctl export /app >app.jsonl          back up a subtree
  zkctl export /app --exclude locks     without the nodes of this name";
