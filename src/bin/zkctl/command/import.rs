use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::script::mistakes::check_prefix;
use crate::transfer::{
    CopyArgs, CopyRules, Location, OnConflict, OnSurplus, Purpose, SelectionArgs, SourceArgs, copy,
};

/// Create the nodes of an export
///
/// import deletes nothing. To delete the nodes that the file lacks, use `zkctl mirror @FILE PATH`,
/// and to restore a directory, `zkctl cp -r @DIRECTORY PATH`. A restore also brings back the queue
/// items that were finished since the backup.
///
/// zkctl checks the format of the whole file before its first write, for which it keeps a long
/// input from a pipe in $TMPDIR. If an export is cut off, zkctl imports the nodes that it has and
/// then fails; if it ends in the middle of a line, delete that line first. Nodes that are already
/// equal are skipped, so you can resume an interrupted import by running it again, with credentials
/// that may read the nodes it created.
///
/// If the path, data and ACL of a node exceed 1 MiB together, even with data just below that limit,
/// you need --max-buffer and servers that accept the size. zkctl rejects the node only when it gets
/// there, possibly after writing others.
///
/// `zkctl help export-format` shows how to write a file by hand, and `zkctl help copying` explains
/// ACLs and sequence counters.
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
