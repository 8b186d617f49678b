use clap::Args;
use zookeeper_blocking::path;

use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::walk;
use crate::output::{AnsiColor, Node, shortened};
use crate::text::path_argument::LenientPath;

/// Draw a subtree, each node below its parent
#[derive(Args, Debug)]
pub(crate) struct Tree {
    /// The node
    #[arg(default_value = ".")]
    path: LenientPath,

    /// Only draw this many levels below the node
    #[arg(short = 'L', long, value_name = "LEVELS")]
    depth: Option<usize>,

    /// Also show the first 60 characters of each node's data, on one line
    #[arg(short, long)]
    data: bool,
}

impl Tree {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let root = context.path(&self.path);
        let root_depth = walk::depth(&root);
        // The number of unvisited children of each node on the path from the root to the last node.
        let mut remaining: Vec<i32> = Vec::new();
        let content = if self.data { walk::Content::Data } else { walk::Content::Stats };
        walk::for_each(context, &root, self.depth, content, |entry| {
            let level = walk::depth(&entry.path) - root_depth;
            remaining.truncate(level);
            let mut line = match remaining.last_mut() {
                Some(siblings) => {
                    *siblings -= 1;
                    branches(&remaining)
                }
                None => String::new(),
            };
            let name = if level == 0 { &entry.path } else { path::name(&entry.path) };
            let children = entry.stat.map_or(0, |stat| stat.num_children);
            match children {
                0 => line += name,
                _ => line += &context.output.paint(AnsiColor::Blue, name),
            }
            remaining.push(children);
            if self.data && !entry.data.is_empty() {
                line += &context.output.paint(AnsiColor::Grey, " = ");
                line += &shortened(&entry.data);
            }
            match children {
                1 if self.depth == Some(level) => line += " (1 child)",
                2.. if self.depth == Some(level) => line += &format!(" ({children} children)"),
                _ => {}
            }
            let data = if self.data { Some(entry.data.as_slice().into()) } else { None };
            let node = Node { path: &entry.path, data, stat: entry.stat.as_ref().map(Into::into) };
            context.output.record(&node, line)
        })
    }
}

/// Returns the tree lines that are drawn to the left of a name.
fn branches(remaining: &[i32]) -> String {
    let Some((own, outer)) = remaining.split_last() else { return String::new() };
    let outer = outer.iter().map(|&left| if left > 0 { "│   " } else { "    " });
    outer.chain([if *own > 0 { "├── " } else { "└── " }]).collect()
}
