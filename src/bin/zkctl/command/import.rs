use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::script::mistakes::check_prefix;
use crate::transfer::{
    CopyArgs, CopyRules, Location, OnConflict, OnSurplus, Purpose, SelectionArgs, SourceArgs, copy,
};

/// Create the nodes of an export
///
/// import deletes nothing. To delete the nodes that the file lacks, use `zkctl mirror @FILE PATH`.
/// To restore a directory, use `zkctl cp -r @DIRECTORY PATH`. A restore also brings back the queue
/// items that were finished since the backup. For ACLs and sequence counters, see `zkctl cp
/// --help`.
///
/// zkctl checks the format of the whole file before its first write. For that, it keeps a long
/// input from a pipe in $TMPDIR. If an export is cut off, zkctl imports the nodes that it has, and
/// then fails. If the export ends in the middle of a line, delete that line first.
///
/// Nodes that exist already and are equal are skipped. So to continue an interrupted import, start
/// it again, with credentials that may read the nodes that it has created.
///
/// If the path, the data and the ACL of a node exceed 1 MiB together, you need --max-buffer, and
/// servers that accept that size. This also affects a node whose data alone is just below the
/// limit. zkctl refuses such a node only when it reaches it, so it may have written earlier nodes
/// by then.
///
/// You can write the file by hand, or add lines to an export. A line has the fields that `zkctl
/// export --help` describes. It may also have container (true) or ttl_ms. Other fields are ignored,
/// unless their names look like typos of the known ones. To join several exports, put a line for
/// their common parent first.
///
/// If a line has no data, an existing node keeps its data. If a line has no acl, an existing node
/// keeps its ACL, except in an export with "has_acls":true. A warning names each node that stays
/// different. To overwrite it, pass -f and see --exact. "data":null erases the data. An acl that is
/// "" or null counts as no acl.
///
/// A new node without acl inherits its parent's ACL. It is open to everybody instead if the file
/// gives its parent an acl, unless inherit_acl applies. With --exact, a new top node without acl is
/// open too.
///
/// In an export with "has_acls":true, a line without acl stands for an open node. That does not
/// apply below a node that has inherit_acl.
///
/// In any other file, zkctl refuses a line without acl if the nearest acl above it does not let
/// everybody read. It does so before its first write. Give that line an acl, or add
/// "inherit_acl":true to the line with that nearest acl. If the node is meant to be open, pass
/// --exact.
///
/// The lines may be in any order. Empty lines and comments that begin with # are skipped. So are
/// lines that begin with "zkctl: ", because an export that has passed through a terminal contains
/// zkctl's messages. The file may be in UTF-8, or in UTF-16 with a byte order mark. It may be
/// compressed with gzip.
///
/// A line may have up to 128 MiB and 2,000,000 JSON values, and a path up to 10,000 names. A pipe
/// may deliver up to 16 GiB. If the lines are not in the order of `export`, zkctl sorts them in up
/// to 512 MiB of memory, which holds about a million nodes. A line with nearly 2,000,000 values
/// takes up to 800 MB of memory. A line with an ACL of 100 MB takes more than 2 GB.
#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub(crate) struct Import {
    /// The file, or - for stdin
    file: String,

    /// Create the subtree here instead of at its old path. For other servers, use -z or --profile
    path: Option<String>,

    /// Overwrite the data and the ACL of nodes that differ. An item of a queue is never overwritten
    /// with another item
    #[arg(short, long)]
    force: bool,

    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Import {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        self.args.hide_progress_of_dry_run(context);
        if let (Some(path), false) = (&self.path, context.is_line) {
            Location::check_current_servers(path)
                .map_err(|why| Failure::usage(format!("{path}: {why}")))?;
        }
        let rules = CopyRules {
            recursive: true,
            on_conflict: if self.force { OnConflict::Overwrite } else { OnConflict::Fail },
            on_surplus: OnSurplus::Keep,
            allows_incomplete: self.source.allow_incomplete,
            takes_snapshot: true,
            args: self.args,
        };
        let checks_acls = !self.selection.no_acl;
        let purpose = self.source.purpose(Purpose::Copy { checks_acls });
        let source = match Location::File(self.file).source(context, purpose) {
            Err(Failure::Io { what, error }) if what.starts_with('@') => {
                return Err(Failure::io(
                    format!("{what} (import takes its file without @)"),
                    error,
                ));
            }
            source => source?,
        };
        self.path.as_deref().map_or(Ok(()), |path| check_prefix(context, path))?;
        let root = self.path.unwrap_or_else(|| source.root().to_owned());
        let target = Location::Here(root).target(context)?;
        copy(context, &*source, &*target, self.selection, rules).map(drop)
    }
}

const EXAMPLES: &str = "\
Examples:
  zkctl import -f app.jsonl             restore an export
  zkctl import app.jsonl /app-old       create its nodes at another path";
