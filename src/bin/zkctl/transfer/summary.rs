//! The last line of a copy.

use crate::output::counted;

/// How many nodes a copy has written, or would write.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) created: usize,
    pub(crate) changed: usize,
    pub(crate) deleted: usize,
    /// Nodes whose counter of sequential children was advanced.
    pub(crate) counters: usize,
}

impl Summary {
    pub(super) fn line(&self, is_dry_run: bool) -> String {
        let Self { created, changed, deleted, counters } = *self;
        if is_dry_run {
            return format!("{created} to create, {changed} to change, {deleted} to delete");
        }
        let line = format!("{created} created, {changed} changed, {deleted} deleted");
        match counters {
            0 => line,
            count => format!("{line}, {} advanced", counted(count, "sequence counter")),
        }
    }
}
