use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Location, Purpose, SelectionArgs, export};

/// Write a subtree to stdout, in a format that `import` can restore
///
/// Each line is a node as a JSON object: its path, its data as text (data) or base64 (data_b64),
/// its ACL unless everybody may do everything, and the number of its next sequential child
/// (counter). An ACL that looks like a mistake, as with a password for a hash, is marked
/// (unchecked_acl).
///
/// The first line also has the version of the format, whether ACLs are in the file (has_acls), and
/// the patterns of --exclude (excluded). The last line has the count of the nodes, but only if all
/// could be read. By it, `import` and `mirror` know that the file is whole.
///
/// Ephemeral nodes and quotas are left out, with a note. Servers do not tell which nodes are
/// containers or have a TTL, so they are exported like others. Versions and times are not kept. A
/// node may have 90 MiB. An export is not a snapshot: nodes may change while it runs.
#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub(crate) struct Export {
    /// The node
    #[arg(default_value = ".")]
    path: String,

    /// Print no count of ephemeral nodes. Warnings and errors are still printed
    #[arg(short, long)]
    quiet: bool,

    #[command(flatten)]
    selection: SelectionArgs,
}

impl Export {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let source =
            Location::Here(self.path).source(context, Purpose::Copy { checks_acls: false })?;
        export(context, &*source, self.selection, self.quiet)
    }
}

const EXAMPLES: &str = "\
Examples:
  zkctl export /app >app.jsonl          back up a subtree
  zkctl export /app --exclude locks     without the nodes of this name";
