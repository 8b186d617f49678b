use clap::Args;
use zookeeper_blocking::op;

use crate::connection::existence::no_node;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::{Node, format_stat};
use crate::request::{Request, Submit};
use crate::script::zkcli::WatchArgs;
use crate::text::path_argument::LenientPath;

/// Print the metadata of a node: its version, times, owner, and number of children
#[derive(Args, Debug)]
pub(crate) struct Stat {
    /// The node
    path: LenientPath,

    #[command(flatten)]
    watch: WatchArgs,
}

impl Stat {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        self.submit(context)?.finish(context)
    }
}

impl Submit for Stat {
    fn submit(&self, context: &Context) -> Result<Request, Failure> {
        let path = context.path(&self.path);
        let read = op::Exists::new(path.clone());
        Request::send(context, read, Request::NO_DATA_SIZE, move |context, stat| {
            print_stat(context, &path, &stat.ok_or_else(|| no_node(&path))?)
        })
    }
}

/// Prints the metadata of a node.
pub(crate) fn print_stat(
    context: &Context,
    path: &str,
    stat: &zookeeper_blocking::Stat,
) -> Result<(), Failure> {
    context.output.record(&Node { path, data: None, stat: Some(stat.into()) }, format_stat(stat))
}
