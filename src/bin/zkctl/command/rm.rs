use clap::Args;
use zookeeper_blocking::{Client, Code, Version, op};

use crate::context::Context;
use crate::failure::Failure;
use crate::output::{Node, counted};
use crate::progress::Progress;
use crate::walk;

/// Delete nodes
#[derive(Args, Debug)]
pub(crate) struct Rm {
    /// The nodes
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,

    /// Delete only if the node has this version
    #[arg(short = 'v', long, value_name = "VERSION", conflicts_with = "recursive")]
    version: Option<i32>,

    /// Delete whole subtrees
    #[arg(short, long)]
    recursive: bool,

    /// Succeed if a node does not exist
    #[arg(short, long)]
    force: bool,

    /// Only print what would be deleted
    #[arg(short = 'n', long)]
    dry_run: bool,

    /// Do not ask before a subtree is deleted that is large, or directly below the root
    #[arg(short, long)]
    yes: bool,

    /// A subtree with more nodes is large
    #[arg(long, value_name = "COUNT", default_value_t = 1_000)]
    max_nodes: usize,
}

impl Rm {
    /// Deletes a subtree without asking for confirmation.
    pub(crate) fn subtree(path: String) -> Self {
        Self {
            paths: vec![path],
            version: None,
            recursive: true,
            force: false,
            dry_run: false,
            yes: true,
            max_nodes: 0,
        }
    }

    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        for path in &self.paths {
            match self.delete(context, client, &context.path(path)) {
                Err(Failure::Client(error)) if self.force && error.is_no_node() => {}
                deleted => deleted?,
            }
        }
        Ok(())
    }

    fn delete(&self, context: &Context, client: &Client, path: &str) -> Result<(), Failure> {
        if self.dry_run {
            let levels = if self.recursive { None } else { Some(0) };
            return walk::for_each(context, path, levels, |entry| {
                context.output.record(&Node { path: &entry.path, ..Node::default() }, &entry.path)
            });
        }
        if !self.recursive {
            return Ok(client.delete(path, self.version.map_or(Version::Any, Version::from))?);
        }
        let below = count_below(client, path)?;
        let whole = format!("{}{path}", client.chroot());
        let is_top =
            walk::depth(&whole) < 2 || whole.trim_start_matches('/').starts_with("zookeeper/");
        if !self.yes && below > 0 && (is_top || below >= self.max_nodes) {
            let below = counted(below, "node");
            context.confirm(&format!("delete {path} and {below} below it"))?;
        }
        let progress = Progress::new(context, format!("deleting {path}"));
        client.delete_recursive(path)?;
        progress.end();
        Ok(())
    }
}

/// Returns how many nodes there are below a node.
pub(crate) fn count_below(client: &Client, path: &str) -> Result<usize, Failure> {
    match client.call(op::GetAllChildrenNumber::new(path)) {
        // Before ZooKeeper 3.6.
        Err(error) if error.code() == Some(Code::Unimplemented) => {}
        count => return Ok(usize::try_from(count?).unwrap_or(0)),
    }
    let nodes = client.walk(path).paths().try_fold(0, |count, found| found.map(|_| count + 1))?;
    Ok(nodes - 1)
}
