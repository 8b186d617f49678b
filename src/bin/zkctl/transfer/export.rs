//! Prints the plan of a copy to an empty target as the lines of an export.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;

use zookeeper_blocking::Acl;

use super::export_file::{Line, MAX_DATA};
use super::plan::Plan;
use super::privacy::{has_hash, hides_data, restrict};
use super::pruning::Pruning;
use super::record::{Record, is_below, place};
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
    Progress::hide_beside_records(context);
    let root = source.root();
    let target = NewExport { root };
    let selection = Selection::new(selection, true, source, &target)?;
    source.catch_up()?;
    source.take_snapshot(context, selection.scope, &selection.pruning())?;
    let progress = Progress::new(context, format!("exporting {root}"));
    // The ancestors that are not open, the innermost last.
    let mut protected: Vec<String> = Vec::new();
    let mut is_restricted = false;
    let mut print = |record: &Record, count: Option<u64>| {
        let mut line = Line::new(root, record);
        if record.path.is_empty() {
            line.begin(selection.scope.acl, selection.arguments());
        }
        if let Some(count) = count {
            line.end(count, source.nodes_in_doubt());
        }
        while protected.last().is_some_and(|above| !is_below(&record.path, above)) {
            protected.pop();
        }
        let parent = record.path.rsplit_once('/').map(|(parent, _)| parent);
        if record.acl != [Acl::open()] {
            line.inherit_acl = protected.is_empty();
            protected.push(record.path.clone());
        } else if parent.is_some() && parent == protected.last().map(String::as_str) {
            line.state_open_acl();
        }
        let is_private =
            record.may_be_protected || hides_data(&record.acl) || has_hash(&record.acl);
        if is_private && !is_restricted {
            is_restricted = true;
            restrict_stdout(context)?;
        }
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
    source.nodes_in_doubt().note(context, root)?;
    source.note_losses(context)
}

/// Makes the file private to which the shell has redirected the output.
fn restrict_stdout(context: &Context) -> Result<(), Failure> {
    let stdout = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    match stdout.and_then(|file| restrict(&file)) {
        Ok(()) => Ok(()),
        Err(error) => context.note(format_args!(
            "stdout: others can read the protected nodes in this file, since its mode cannot be changed: {error}"
        )),
    }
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
