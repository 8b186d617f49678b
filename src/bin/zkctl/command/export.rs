use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::progress::Progress;
use crate::transfer::{Entry, Line, Location, Selection, SelectionArgs};

/// Write a subtree to stdout, from which `import` creates it again
///
/// Each line is a node as a JSON object: its path, its data as text (data) or base64 (data_b64),
/// and its ACL unless everybody may do everything. Ephemeral nodes are left out. Servers do not
/// tell which nodes are containers or have a TTL, so they are exported like others. The ACLs of a
/// large tree are read over several connections.
#[derive(Args, Debug)]
pub(crate) struct Export {
    /// The node
    #[arg(default_value = ".")]
    path: String,

    #[command(flatten)]
    selection: SelectionArgs,
}

impl Export {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let source = Location::Here(self.path).source(context)?;
        let selection = Selection::new(self.selection, true).with_source(&*source);
        let root = source.root();
        let progress = Progress::beside_records(context, format!("exporting {root}"));
        for entry in selection.read(context, &*source)? {
            if let Entry::Node(record) = entry? {
                context.output.json(&Line::new(root, &record))?;
                progress.add(1);
            }
        }
        progress.end();
        Ok(())
    }
}
