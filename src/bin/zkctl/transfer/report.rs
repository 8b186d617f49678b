//! Reports the nodes that a plan leaves out.

use super::step::{Role, SkipReason, Step};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

/// Reports each node that has failed at once, and the number of ephemeral nodes at the end.
pub(super) struct SkipReport<'a> {
    context: &'a Context,
    ephemeral_in_source: usize,
    ephemeral_in_target: usize,
}

impl<'a> SkipReport<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self { context, ephemeral_in_source: 0, ephemeral_in_target: 0 }
    }

    pub(super) fn add(&mut self, step: &Step) -> Result<(), Failure> {
        let Step::Skip { reason, .. } = step else { return Ok(()) };
        match reason {
            SkipReason::Failed(failure) => self.context.report(failure)?,
            SkipReason::Ephemeral(Role::Source) => self.ephemeral_in_source += 1,
            SkipReason::Ephemeral(Role::Target) | SkipReason::Occupied => {
                self.ephemeral_in_target += 1;
            }
            SkipReason::Placeholder { file } => self.context.note(format_args!(
                "{file}: outdated or a placeholder; zknode.exclude leaves it out"
            ))?,
            SkipReason::Excluded | SkipReason::ExcludedBy(_) | SkipReason::Outdated => {}
        }
        Ok(())
    }

    pub(super) fn end(self, source_root: &str, target_root: &str) -> Result<(), Failure> {
        for (root, count) in
            [(source_root, self.ephemeral_in_source), (target_root, self.ephemeral_in_target)]
        {
            if count > 0 {
                let nodes = counted(count, "ephemeral node");
                self.context.note(format_args!("{root}: {nodes} left out"))?;
            }
        }
        Ok(())
    }
}
