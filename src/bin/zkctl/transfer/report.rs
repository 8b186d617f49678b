//! Reports the nodes that a plan leaves out.

use super::side::Side;
use super::step::{Role, SkipReason, Step};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

/// Reports each node that has failed at once, and the number of ephemeral nodes at the end.
pub(super) struct SkipReport<'a> {
    context: &'a Context,
    is_quiet: bool,
    ephemeral_in_source: usize,
    ephemeral_in_target: usize,
    excluded_in_source: usize,
}

impl<'a> SkipReport<'a> {
    pub(super) fn new(context: &'a Context, is_quiet: bool) -> Self {
        Self {
            context,
            is_quiet,
            ephemeral_in_source: 0,
            ephemeral_in_target: 0,
            excluded_in_source: 0,
        }
    }

    pub(super) fn add(&mut self, step: &Step) -> Result<(), Failure> {
        let Step::Skip { path, reason, is_in_source } = step else { return Ok(()) };
        match reason {
            SkipReason::Failed(failure) => self.context.report(failure)?,
            SkipReason::Ephemeral(_) | SkipReason::ExcludedBy(_) | SkipReason::Store(_)
                if self.is_quiet => {}
            SkipReason::Store(role) => {
                let side = if *role == Role::Source { "source" } else { "target" };
                let path = path.trim_start_matches('/');
                self.context
                    .note(format_args!("{path}: left out as the store of the {side}'s checkout"))?;
            }
            SkipReason::Ephemeral(Role::Source) => self.ephemeral_in_source += 1,
            SkipReason::Ephemeral(Role::Target) | SkipReason::Occupied => {
                self.ephemeral_in_target += 1;
            }
            SkipReason::Placeholder { file } => self.context.note(format_args!(
                "{file}: outdated or a placeholder; zknode.exclude leaves it out"
            ))?,
            SkipReason::ExcludedBy(Role::Source) if *is_in_source => self.excluded_in_source += 1,
            SkipReason::Excluded | SkipReason::ExcludedBy(_) | SkipReason::Outdated => {}
        }
        Ok(())
    }

    pub(super) fn end(self, source: &dyn Side, target_root: &str) -> Result<(), Failure> {
        let source_root = source.root();
        // In a checkout, such files are usually no nodes, as README.md.
        if self.excluded_in_source > 0 && !source.is_checkout() {
            let nodes = counted(self.excluded_in_source, "node");
            self.context.note(format_args!("{source_root}: {nodes} left out by zknode.exclude"))?;
        }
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
