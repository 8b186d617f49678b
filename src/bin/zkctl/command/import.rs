use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, Different, Location, Other, Rules, Selection, SelectionArgs, copy,
};

/// Create the nodes of an export
///
/// The whole file is checked before the first write; a long pipe is kept in $TMPDIR for that. Nodes
/// that are there already and equal are passed over, so an import that was interrupted continues
/// when it is started again, with credentials that may read them. An incomplete export is imported
/// as far as it goes, with a warning and the exit code 0. For ACLs and sequence counters, see
/// `zkctl cp --help`.
///
/// The file may be written by hand, with the fields of `export`, and with container (true) or
/// ttl_ms. Other fields are refused. Where a line has no data or no acl, an existing node keeps its
/// own, and a new one gets no data and an open ACL, as do parents that have no line. Only in an
/// export with has_acls does a line without acl mean an open ACL. "data":null erases the data.
///
/// The lines may be in any order, with empty lines and # comments, in UTF-8 or UTF-16, and
/// compressed with gzip. A line may have 128 MiB, a path 10,000 names, and a pipe 16 GiB. Lines in
/// another order than that of `export` are sorted in up to 512 MiB, which is about a million nodes.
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
