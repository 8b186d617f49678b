//! Prints the plan of a copy to an empty target as the lines of an export.

use super::export_file::{Line, MAX_DATA};
use super::plan::Plan;
use super::pruning::Pruning;
use super::record::{Record, place};
use super::report::SkipReport;
use super::selection::{Selection, SelectionArgs};
use super::side::{EmptySide, Entries, Scope, Side};
use super::step::{Goal, SkipReason, Step};
use crate::context::Context;
use crate::failure::Failure;
use crate::progress::Progress;

/// Prints the selected nodes. The last line has their count only if it has all of them.
pub(crate) fn export(
    context: &Context,
    source: &dyn Side,
    selection: SelectionArgs,
    is_quiet: bool,
) -> Result<(), Failure> {
    let root = source.root();
    let target = NewExport { root };
    let selection = Selection::new(selection, true, source, &target)?;
    let progress = Progress::beside_records(context, format!("exporting {root}"));
    let print = |record: &Record, count: Option<u64>| {
        let mut line = Line::new(root, record);
        if record.path.is_empty() {
            line.begin(selection.scope.acl, selection.arguments());
        }
        line.count = count;
        progress.add(1);
        context.output.json(&line)
    };
    let mut report = SkipReport::new(context, is_quiet);
    // A node is printed when it is known whether it is the last node.
    let mut last = None;
    let mut count = 0;
    let mut is_whole = true;
    let read = Plan::new(context, source, &target, &selection, Goal::Merge)?.try_for_each(|step| {
        let step = step?;
        report.add(&step)?;
        match step {
            Step::Create(record) => {
                count += 1;
                if let Some(previous) = last.replace(record) {
                    print(&previous, None)?;
                }
            }
            Step::Skip { reason: SkipReason::Failed(_), .. } => is_whole = false,
            _ => {}
        }
        Ok(())
    });
    let count = if is_whole && read.is_ok() { Some(count) } else { None };
    let printed = last.map_or(Ok(()), |last| print(&last, count));
    progress.end();
    read.and(printed)?;
    report.end(source, root)?;
    selection.note_unmatched(context)?;
    source.note_losses(context)
}

/// An empty target that holds only the nodes whose lines `import` can read.
struct NewExport<'a> {
    root: &'a str,
}

impl Side for NewExport<'_> {
    fn root(&self) -> &str {
        self.root
    }

    fn read<'a>(
        &self,
        context: &'a Context,
        scope: Scope,
        pruning: &Pruning,
    ) -> Result<Entries<'a>, Failure> {
        EmptySide.read(context, scope, pruning)
    }

    fn check_create(&self, new: &Record) -> Result<(), Failure> {
        if new.bytes().len() <= MAX_DATA {
            return Ok(());
        }
        let path = place(self.root, &new.path);
        let limit = MAX_DATA >> 20;
        Err(Failure::usage(format!(
            "{path}: an export holds up to {limit} MiB; a directory holds more"
        )))
    }
}
