use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::text::path_argument::LenientPath;
use crate::transfer::{Location, Purpose, SelectionArgs, export};

/// Write a subtree to stdout, in a format that `import` can restore
///
/// The export is a consistent snapshot: it shows the subtree as it was at one point in time, even
/// while others write to it. For that, zkctl first reads the subtree into $TMPDIR, where it uses up
/// to 16 GiB.
///
/// zkctl cannot take a snapshot if nodes keep coming and going faster than it can read them, for 10
/// s. Busy locks on distant servers can cause that, so leave them out with --exclude. A snapshot is
/// also impossible if the subtree does not fit into $TMPDIR or into those 16 GiB. It is impossible
/// on servers without persistent watches too, which are ZooKeeper before 3.6 and ClickHouse Keeper.
///
/// Without a snapshot, the export is still written. A warning then names up to 100 nodes that have
/// changed or have lost a child during the read. The last line of the export names them too
/// (in_doubt_paths), and counts all such nodes (in_doubt).
///
/// A snapshot has two limits. Servers do not report a change of only an ACL, so an ACL in the
/// export may be older than the data of other nodes. Servers may also hide the changes of nodes
/// that you may not read. If an item moves to such a node during the read, it can be missing from
/// the export. The export still succeeds then, and is marked as complete.
///
/// Ephemeral nodes and quotas are left out, and a note says so. Containers and nodes with a TTL are
/// exported as ordinary nodes, because servers do not say which nodes these are. Versions and times
/// are not kept. A node may have up to 90 MiB.
///
/// Each line is a JSON object for one node. It has the path, and the data as text (data) or as
/// base64 (data_b64). It has the ACL, unless both the node and its parent are open to everybody. It
/// has the number that the node's next sequential child will get (counter). An ACL that looks like
/// a mistake, such as a password in place of a hash, is marked with unchecked_acl. The topmost
/// protected nodes are marked with inherit_acl, so that a node that you add below them is protected
/// too.
///
/// The first line also has the version of the format, whether the file has ACLs (has_acls), and the
/// patterns of --exclude (excluded). The last line has the number of nodes, but only if all nodes
/// could be read. That number tells `import` and `mirror` that the file is complete.
///
/// If stdout is a file that other users can read, zkctl makes the file private before it writes the
/// first protected node. If you log in and pass --no-acl, every node counts as protected.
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
