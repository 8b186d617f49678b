//! The last line of a copy.

use super::step::Step;
use crate::output::counted;

/// How many nodes a copy has written, or would write.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(super) created: usize,
    pub(super) changed: usize,
    pub(super) deleted: usize,
    /// Nodes that stay, because the source is not one moment.
    pub(super) not_deleted: usize,
    /// Nodes whose counter of sequential children was advanced.
    pub(super) counters_advanced: usize,
    /// Nodes whose counter stays behind the source's counter.
    pub(super) counters_behind: usize,
}

impl Summary {
    pub(super) fn add(&mut self, step: &Step) {
        match step {
            Step::Create(_) => self.created += 1,
            Step::Update(update) if update.changed.any() => self.changed += 1,
            Step::Delete(_) => self.deleted += 1,
            _ => {}
        }
    }

    pub(super) fn line(&self, is_dry_run: bool) -> String {
        let Self { created, changed, deleted, .. } = *self;
        if is_dry_run {
            return format!("{created} to create, {changed} to change, {deleted} to delete");
        }
        let line = format!("{created} created, {changed} changed, {deleted} deleted");
        match self.counters_advanced {
            0 => line,
            count => format!("{line}, {} advanced", counted(count, "sequence counter")),
        }
    }
}
