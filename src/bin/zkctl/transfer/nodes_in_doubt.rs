//! The nodes of a source that may show another moment than the others.

use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodesInDoubt {
    pub(super) count: u64,
    /// The whole paths of the first nodes.
    pub(super) paths: Vec<String>,
    /// Why servers are read without a snapshot. These nodes are then known only after each read.
    pub(super) snapshot_failure: Option<String>,
    /// The node on servers whose exclusion would remove the named nodes.
    pub(super) busy_subtree: Option<String>,
}

impl NodesInDoubt {
    pub(super) fn add(&mut self, path: &str) {
        self.count = self.count.saturating_add(1);
        if self.paths.len() < MAX_NAMED {
            self.paths.push(path.to_owned());
        }
    }

    /// Adds the nodes that a file stores: their number, and the paths of the first nodes.
    pub(super) fn add_stored(&mut self, count: u64, paths: &[String]) {
        paths.iter().for_each(|path| self.add(path));
        self.count = self.count.saturating_add(count.saturating_sub(paths.len() as u64));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Warns if there is any such node.
    pub(super) fn note(&self, context: &Context, source: &str) -> Result<(), Failure> {
        if self.is_empty() {
            return Ok(());
        }
        let nodes = counted(usize::try_from(self.count).unwrap_or(usize::MAX), "node");
        let paths = self.paths.join(", ");
        let more = if self.count > self.paths.len() as u64 { ", ..." } else { "" };
        let advice = match (&self.snapshot_failure, &self.busy_subtree) {
            (Some(why), _) => format!(". No snapshot could be taken: {why}"),
            (None, Some(path)) => format!(
                ". If you need no copy of {path}, as with locks, leave it out with --exclude {path}"
            ),
            (None, None) => String::new(),
        };
        context.note(format_args!(
            "{source}: this is not one moment, because {nodes} changed during the read: {paths}{more}; children of those may be missing{advice}"
        ))
    }
}

const MAX_NAMED: usize = 100;
