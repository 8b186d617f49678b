use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::mistakes::check_prefix;
use crate::transfer::{
    CopyArgs, CopyRules, Location, OnConflict, OnSurplus, Purpose, SelectionArgs, SourceArgs, copy,
};

/// Create the nodes of an export
///
/// The format of the whole file is checked before the first write; a long pipe is kept in $TMPDIR
/// for that. Nodes that are there already and equal are passed over, so an import that was
/// interrupted continues when it is started again, with credentials that may read them. An
/// export that is cut off is imported as far as it goes, and then fails; if its last line is not
/// whole, delete that line first. For ACLs and sequence counters, see `zkctl cp --help`.
/// import deletes nothing; `zkctl mirror @FILE PATH` does. For a directory, use `zkctl cp -r
/// @DIRECTORY PATH`. A restore also brings back the queue items that were finished since the backup.
///
/// A node whose path, data and ACL exceed 1 MiB together needs --max-buffer, and servers that
/// accept it. That includes a node that was set to just below the limit. A node that is too large
/// is refused only when its turn comes, so earlier nodes may be written by then.
///
/// The file may be written by hand, with the fields of `export`, and with container (true) or
/// ttl_ms. Other fields are ignored, unless they look like a misspelt one of these. Lines may be
/// added to an export. To join exports, put a line for their common parent first.
///
/// Where a line has no data or no acl, an existing node keeps them, and a warning names it; -f --exact
/// changes it. "data":null erases the data. A new node without acl gets its parent's ACL, unless it is
/// the root, or its parent's line has an acl: then it is open. An acl that is "" or null counts as
/// none. In an export with has_acls, a line without acl is an open node, unless a line above it has
/// inherit_acl.
///
/// The lines may be in any order, with empty lines and # comments, in UTF-8 or in UTF-16 with a
/// byte order mark, and compressed with gzip. A line may have 128 MiB and 2,000,000 JSON values,
/// a path 10,000 names,
/// and a pipe 16 GiB. Lines in another order than that of `export` are sorted in up to 512 MiB,
/// which is about a million nodes. A line near its limit of values takes up to 800 MB of memory,
/// and a line with an ACL of 100 MB more than 2 GB.
#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub(crate) struct Import {
    /// The file, or - for stdin
    file: String,

    /// Create the subtree here instead of at its old path. For other servers, use -z or --profile
    path: Option<String>,

    /// Overwrite the data and the ACL of nodes that differ, but no item of a queue with another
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
