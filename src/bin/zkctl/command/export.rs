use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::progress::Progress;
use crate::transfer::{Line, Location, Scope};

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

    /// Leave the ACLs out. That is faster
    #[arg(long)]
    no_acl: bool,
}

impl Export {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let scope = Scope { recursive: true, acl: !self.no_acl };
        let (root, records) = Location::Here(self.path).read(context, scope)?;
        let progress = Progress::beside_records(context, format!("exporting {root}"));
        for record in records {
            context.output.json(&Line::new(&root, &record?))?;
            progress.add(1);
        }
        progress.end();
        Ok(())
    }
}
