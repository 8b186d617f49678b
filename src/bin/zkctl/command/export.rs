use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Location, Purpose, SelectionArgs, export};

/// Write a subtree to stdout, in a format that `import` can restore
///
/// Each line is a node as a JSON object: its path, its data as text (data) or base64 (data_b64),
/// its ACL unless it and its parent are open, and the number of its next sequential child (counter).
/// An ACL that looks like a mistake, as with a password for a hash, is marked (unchecked_acl). The
/// topmost protected nodes are marked too (inherit_acl), so that a line added below is protected.
/// If stdout is a file that others can read, it becomes private before the first protected node.
///
/// The first line also has the version of the format, whether ACLs are in the file (has_acls), and
/// the patterns of --exclude (excluded). The last line has the count of the nodes, but only if all
/// could be read. By it, `import` and `mirror` know that the file is whole.
///
/// The export shows the subtree as it was at one moment, although its writers go on. For that it is
/// first read into $TMPDIR, up to 16 GiB. No moment is found if items move faster than zkctl can read
/// them for 10 s, if there is no such room, or on servers without persistent watches (before 3.6, and
/// Keeper). The export is then still written, and a warning and its last line (in_doubt) name the
/// nodes that have changed, or have lost a child. Servers report no change of an ACL alone, so an ACL may be of an earlier
/// moment than the data of other nodes.
///
/// Ephemeral nodes and quotas are left out, with a note. Servers do not tell which nodes are
/// containers or have a TTL, so they are exported like others. Versions and times are not kept. A
/// node may have 90 MiB.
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
