use clap::Args;
use zookeeper_blocking::{Version, op};

use crate::context::Context;
use crate::failure::Failure;
use crate::input::DataArgs;
use crate::output::{Node, write_stat};

/// Write the data of a node
#[derive(Args, Debug)]
pub(crate) struct Set {
    /// The node
    path: String,

    /// The data: a text, @FILE, or - for stdin
    #[arg(value_name = "DATA", allow_hyphen_values = true)]
    data: String,

    #[command(flatten)]
    input: DataArgs,

    /// Write only if the node has this version, that is, if nobody has changed it since
    #[arg(short = 'v', long, value_name = "VERSION")]
    version: Option<i32>,

    /// Create the node, and its parents, if it does not exist
    #[arg(short, long, conflicts_with = "version")]
    create: bool,

    /// Print the node's new metadata
    #[arg(short, long)]
    stat: bool,
}

impl Set {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, path) = (context.client()?, context.path(&self.path));
        let data = self.input.read(&self.data)?;
        let version = self.version.map_or(Version::Any, Version::from);
        let stat = loop {
            match client.set_data(&path, &data, version) {
                Err(error) if self.create && error.is_no_node() => {}
                written => break written?,
            }
            match client.create_with_parents(op::Create::new(&path).data(&data).with_stat()) {
                // Another client created it just now.
                Err(error) if error.is_node_exists() => {}
                created => break created?.stat.unwrap_or_default(),
            }
        };
        if !self.stat {
            return Ok(());
        }
        let node = Node { path: &path, data: None, stat: Some((&stat).into()) };
        context.output.record(&node, write_stat(&stat))
    }
}
