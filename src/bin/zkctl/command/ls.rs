use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::output::{Node, write_stat};
use crate::walk;

/// List the children of a node, one per line, sorted
#[derive(Args, Debug)]
pub(crate) struct Ls {
    /// The node
    #[arg(default_value = ".")]
    path: String,

    /// List the whole subtree, as absolute paths
    #[arg(short = 'R', long)]
    recursive: bool,

    /// Also print the node's metadata
    #[arg(short, long)]
    stat: bool,

    /// Accepted from scripts for zkCli.sh, where it has no effect either
    #[arg(short, hide = true)]
    watch: bool,
}

impl Ls {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, path) = (context.client()?, context.path(&self.path));
        if self.recursive {
            return walk::for_each(context, &path, None, |entry| {
                let stat = entry.stat.as_ref().filter(|_| self.stat).map(Into::into);
                context.output.record(&Node { path: &entry.path, data: None, stat }, &entry.path)
            });
        }
        let (mut names, stat) = client.get_children_with_stat(&path)?;
        names.sort_unstable();
        for name in &names {
            let path = zookeeper_blocking::path::join(&path, name);
            context.output.record(&Node { path: &path, ..Node::default() }, name)?;
        }
        if self.stat {
            context.output.record(
                &Node { path: &path, data: None, stat: Some((&stat).into()) },
                write_stat(&stat),
            )?;
        }
        Ok(())
    }
}
