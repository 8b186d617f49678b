use std::cmp::Reverse;
use std::collections::BinaryHeap;

use clap::Args;
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::walk;
use crate::text::path_argument::LenientPath;

/// Show how many bytes of data and how many nodes the parts of a subtree have, the largest first
#[derive(Args, Debug)]
pub(crate) struct Du {
    /// The node
    #[arg(default_value = ".")]
    path: LenientPath,

    /// Show the nodes down to this level
    #[arg(short = 'L', long, value_name = "LEVELS", default_value_t = 1)]
    depth: usize,

    /// Show this many nodes
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 20)]
    top: usize,

    /// Sort by the number of nodes
    #[arg(short = 'c', long)]
    by_count: bool,
}

/// The total of a node and everything below it.
#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct SubtreeTotal {
    #[serde(skip)]
    rank: u64,
    bytes: u64,
    nodes: u64,
    path: Reverse<String>,
}

impl Du {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let root = context.path(&self.path);
        let mut totals = Ranking { top: self.top, by_count: self.by_count, ..Ranking::default() };
        let max_depth = walk::depth(&root).saturating_add(self.depth);
        // The path from the root to the last visited node. The totals of these nodes still grow.
        let mut ancestors: Vec<SubtreeTotal> = Vec::new();
        walk::for_each(context, &root, None, walk::Content::Stats, |entry| {
            while ancestors.len() > walk::depth(&entry.path) - walk::depth(&root) {
                totals.close(&mut ancestors, max_depth);
            }
            let bytes = entry.stat.map_or(0, |stat| u64::try_from(stat.data_length).unwrap_or(0));
            ancestors.push(SubtreeTotal { rank: 0, bytes, nodes: 1, path: Reverse(entry.path) });
            Ok(())
        })?;
        while !ancestors.is_empty() {
            totals.close(&mut ancestors, max_depth);
        }

        if context.output.is_text() {
            context.output.bytes(b"       BYTES      NODES  PATH\n")?;
        }
        for Reverse(total) in totals.largest.into_sorted_vec() {
            let line = format!("{:>12} {:>10}  {}", total.bytes, total.nodes, total.path.0);
            context.output.record(&total, line)?;
        }
        match totals.left_out {
            0 => Ok(()),
            count => context.note(format_args!("not shown: {count} smaller (see -n)")),
        }
    }
}

#[derive(Default)]
struct Ranking {
    /// A min-heap, so that the smallest total can be evicted.
    largest: BinaryHeap<Reverse<SubtreeTotal>>,
    top: usize,
    by_count: bool,
    left_out: u64,
}

impl Ranking {
    /// Pops the last of `ancestors`, whose subtree is complete, adds its total to its parent, and
    /// ranks it.
    fn close(&mut self, ancestors: &mut Vec<SubtreeTotal>, max_depth: usize) {
        let Some(mut total) = ancestors.pop() else { return };
        if let Some(parent) = ancestors.last_mut() {
            parent.bytes += total.bytes;
            parent.nodes += total.nodes;
        }
        if walk::depth(&total.path.0) > max_depth {
            return;
        }
        total.rank = if self.by_count { total.nodes } else { total.bytes };
        self.largest.push(Reverse(total));
        if self.largest.len() > self.top {
            self.largest.pop();
            self.left_out += 1;
        }
    }
}
