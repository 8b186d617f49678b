//! The nodes of a source that may show another moment than the others.

use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

#[derive(Clone, Debug, Default)]
pub(crate) struct Doubts {
    pub(super) count: u64,
    /// The whole paths of the first nodes.
    pub(super) paths: Vec<String>,
}

impl Doubts {
    pub(super) fn add(&mut self, path: &str) {
        self.count = self.count.saturating_add(1);
        if self.paths.len() < MAX_NAMED {
            self.paths.push(path.to_owned());
        }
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
        context.note(format_args!(
            "{source}: this is not one moment, because {nodes} changed during the read: {paths}{more}; children of those may be missing"
        ))
    }
}

const MAX_NAMED: usize = 100;
