use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{
    CopyArgs, Different, Location, Other, Rules, Selection, SelectionArgs, copy,
};

/// Copy a node or a subtree, also between ensembles, or to and from a directory
///
/// FROM and TO are /PATH, zk://SERVERS/PATH, or PROFILE:/PATH with the servers and credentials of a
/// profile; FROM may also be the @FILE of an export. TO is the path of the copy itself, not of its
/// parent, as in `zkctl cp -r /config/web staging:/config/web`. Missing parents are created. Nodes
/// that are there already and equal are passed over. Ephemeral nodes are not copied.
///
/// Sequential nodes go on in the copy with the same numbers as in the original. Quotas, versions
/// and times are not copied, and containers and nodes with a TTL become ordinary nodes.
///
/// If a node's ACL does not let you write its children, it also grants everything to this machine's
/// address until they are written. That ends after a failure or a signal too; after kill -9, or
/// without a connection, it ends when the command is run again.
///
/// Either side may be a local directory, written with @; end a new one with a slash, as in `zkctl cp
/// -r /configs/web @web/`. A file is a node, and a directory is a node with children. Git's .git is
/// neither copied nor deleted. A symbolic link is read only if it leads to a file in the directory,
/// and is never written. Other files, such as .gitignore, are nodes unless they are excluded. Bytes are
/// kept as they are, also a final newline. New files get your usual permissions, whatever their ACLs. Null data becomes
/// empty data. A file may have up to 64 MiB, though servers take only 1 MiB by default.
///
/// What else a node has is in files of its directory. zknode.data has its data, as with Solr;
/// without that file, cp leaves the data of an existing node, and mirror empties it. zknode.acl has
/// its ACL, which also holds below it; without any, existing nodes keep theirs. zknode.counter has
/// a sequence counter, and zknode.exclude the patterns that the copy has left out.
/// zknode.incomplete is there until a copy is whole. A node with one of these names, or .git, gets
/// a % in front.
#[derive(Args, Debug)]
pub(crate) struct Cp {
    /// The original: /PATH, zk://SERVERS/PATH, PROFILE:/PATH, @FILE or @DIRECTORY
    from: Location,

    /// The copy: /PATH, zk://SERVERS/PATH, PROFILE:/PATH or @DIRECTORY/
    to: Location,

    /// Copy everything below it too
    #[arg(short, long)]
    recursive: bool,

    /// Overwrite nodes that exist but differ
    #[arg(short, long)]
    force: bool,

    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    args: CopyArgs,
}

impl Cp {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let different = if self.force { Different::Overwrite } else { Different::Fail };
        let rules = Rules { different, other: Other::Keep, args: self.args };
        let (source, mut target) = Location::sides(context, &self.from, &self.to, rules)?;
        copy(context, &*source, &mut *target, Selection::new(self.selection, self.recursive), rules)
    }
}
