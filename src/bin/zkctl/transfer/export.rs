//! Writes a source as the lines of an export.

use super::line::Line;
use super::{Entry, Record, Selection, Source, Why};
use crate::context::Context;
use crate::failure::Failure;
use crate::progress::Progress;

/// Prints the selected nodes. The last line has their count only if all of them could be read.
pub(crate) fn export(
    context: &Context,
    source: &dyn Source,
    selection: Selection,
) -> Result<(), Failure> {
    let (root, selection) = (source.root(), selection.with_source(source));
    let progress = Progress::beside_records(context, format!("exporting {root}"));
    let print = |record: &Record, count: Option<u64>| {
        let mut line = Line::new(root, record);
        if record.path.is_empty() {
            line.begin(selection.scope.acl, selection.excludes());
        }
        line.count = count;
        progress.add(1);
        context.output.json(&line)
    };
    // A node is printed when it is known whether it is the last one.
    let (mut last, mut count, mut is_whole) = (None, 0, true);
    let read = selection.read(context, source)?.try_for_each(|entry| {
        match entry? {
            Entry::Node(record) => {
                count += 1;
                last.replace(record).map_or(Ok(()), |before| print(&before, None))?;
            }
            Entry::LeftOut { why, .. } => is_whole &= !matches!(why, Why::Unreadable(_)),
        }
        Ok(())
    });
    let count = (is_whole && read.is_ok()).then_some(count);
    let printed = last.map_or(Ok(()), |last| print(&last, count));
    progress.end();
    read.and(printed)?;
    source.note_losses(context)
}
