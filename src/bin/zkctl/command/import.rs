use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::mistakes::note_prefix;
use crate::transfer::{
    CopyArgs, CopyRules, Location, OnConflict, OnSurplus, Purpose, SelectionArgs, copy,
};

/// Create the nodes of an export
///
/// The format of the whole file is checked before the first write; a long pipe is kept in $TMPDIR
/// for that. Nodes that are there already and equal are passed over, so an import that was
/// interrupted continues when it is started again, with credentials that may read them. An
/// incomplete export is imported as far as it goes, with a warning and the exit code 0; if its last
/// line is cut off, delete that line first. For ACLs and sequence counters, see `zkctl cp --help`.
/// import deletes nothing; `zkctl mirror @FILE PATH` does. For a directory, use `zkctl cp -r
/// @DIRECTORY PATH`.
///
/// A node whose path, data and ACL exceed 1 MiB together needs --max-buffer, and servers that
/// accept it. That includes a node that was set to just below the limit. A node that is too large
/// is refused only when its turn comes, so earlier nodes may be written by then.
///
/// The file may be written by hand, with the fields of `export`, and with container (true) or
/// ttl_ms. Other fields are ignored, unless they look like a misspelt one of these. Lines may be
/// added to an export. To join exports, put a line for their common parent first.
///
/// Where a line has no data or no acl, a new node gets no data and an open ACL, as do parents that
/// have no line. An existing node keeps its data and ACL, and a warning names it; -f --exact
/// changes it. In an export with has_acls, a line without acl always means an open ACL.
/// "data":null erases the data. An acl that is "" or null gives a warning: a new node is open, and
/// an existing node keeps its ACL.
///
/// The lines may be in any order, with empty lines and # comments, in UTF-8 or UTF-16, and
/// compressed with gzip. A line may have 128 MiB and 2,000,000 JSON values, a path 10,000 names,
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

    /// Overwrite nodes that exist but differ
    #[arg(short, long)]
    force: bool,

    /// Let a line without data erase the node's data, and a line without acl or with an empty one
    /// open the node to everyone. Also accept an ACL that looks like a mistake. Use it to restore a
    /// backup without has_acls, but never one that was made with --no-acl: that opens every node
    #[arg(long)]
    exact: bool,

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
            args: self.args,
        };
        let checks_acls = !self.selection.no_acl;
        let purpose = if self.exact { Purpose::Exact } else { Purpose::Copy { checks_acls } };
        let source = match Location::File(self.file).source(context, purpose) {
            Err(Failure::Io { what, error }) if what.starts_with('@') => {
                return Err(Failure::io(
                    format!("{what} (import takes its file without @)"),
                    error,
                ));
            }
            source => source?,
        };
        let root = self.path.unwrap_or_else(|| source.root().to_owned());
        note_prefix(context, &root)?;
        let target = Location::Here(root).target(context)?;
        copy(context, &*source, &*target, self.selection, rules).map(drop)
    }
}

const EXAMPLES: &str = "\
Examples:
  zkctl import -f app.jsonl             restore an export
  zkctl import app.jsonl /app-old       create its nodes at another path";
