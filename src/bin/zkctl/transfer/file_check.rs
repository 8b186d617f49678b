//! The first pass over an export: every line is checked before anything is written.

use std::cmp::Ordering;

use zookeeper_blocking::path;

use super::line::Line;
use super::record::{Record, is_below, order};
use super::selection::Exclude;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress::Progress;
use crate::text_file::Lines;

/// What is known of a file that has no errors.
#[derive(Default)]
pub(super) struct Checked {
    /// The path of the topmost node, without a slash at its end.
    pub(super) root: String,
    pub(super) nodes: u64,
    pub(super) is_in_order: bool,
    /// What the mark of the format says.
    pub(super) has_acls: Option<bool>,
    pub(super) has_any_acl: bool,
    pub(super) excludes: Vec<Exclude>,
    has_format: bool,
    count: Option<u64>,
}

impl Checked {
    /// A file without marks cannot be checked, and counts as whole.
    pub(super) fn is_complete(&self) -> bool {
        self.count == self.has_format.then_some(self.nodes)
    }

    /// Returns why the file may lack nodes.
    pub(super) fn doubt(&self) -> Option<String> {
        Some(match (self.has_format, self.count) {
            (true, Some(count)) if count == self.nodes => return None,
            (false, None) => "it cannot be checked whether this file is complete: it was written by hand or by an older zkctl".into(),
            (true, None) => "the export is incomplete: it has failed, or was cut off".into(),
            (false, Some(_)) => "the export is incomplete: its first line is missing".into(),
            (true, Some(count)) => format!(
                "the export is incomplete or was edited: it has {}, but its count is {count}",
                counted(self.nodes as usize, "node")
            ),
        })
    }

    /// Takes what a line says about the whole file.
    fn take_marks(&mut self, line: &Line<'_>) -> Result<(), String> {
        if (self.has_format && line.format.is_some()) || self.count.and(line.count).is_some() {
            return Err("a second export is in this file; import each by itself".into());
        }
        self.has_format |= line.format.is_some();
        self.has_acls = self.has_acls.or(line.has_acls);
        self.count = self.count.or(line.count);
        if self.excludes.len() + line.excluded.len() > MAX_EXCLUDES {
            return Err(format!("excluded: there may be at most {MAX_EXCLUDES} patterns"));
        }
        for pattern in &line.excluded {
            self.excludes.push(pattern.parse().map_err(|why| format!("excluded: {why}"))?);
        }
        Ok(())
    }
}

/// Returns the node of a line, or `None` for an empty line or a comment.
pub(super) fn parse(
    text: &str,
    marks: impl FnOnce(&Line<'_>) -> Result<(), String>,
) -> Result<Option<Record>, String> {
    let text = text.trim();
    if text.is_empty() || text.starts_with('#') || text.starts_with("//") {
        return Ok(None);
    }
    let line = Line::parse(text)?;
    marks(&line)?;
    let mut record = line.into_record()?;
    if record.path.is_empty() {
        return Err("the path is empty".into());
    }
    // So the root is the empty path, as for the records of a subtree.
    if record.path.ends_with('/') {
        record.path.pop();
    }
    Ok(Some(record))
}

/// Reads all lines, and hands each to `keep`.
pub(super) fn check(
    context: &Context,
    mut lines: Lines,
    mut keep: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<Checked, Failure> {
    let name = lines.name().to_owned();
    let wrong = |number, why| Failure::usage(format!("{name}: line {number}: {why}"));
    let progress = Progress::new(context, format!("checking {name}"));
    let mut check = Check::default();
    let read = lines.try_for_each(|line| {
        let (number, text) = line?;
        let is_node = check.take(number, &text).map_err(|why| wrong(number, why))?;
        progress.add(is_node.into());
        keep(if is_node { &text } else { "" })
    });
    progress.end();
    read?;
    let Check { checked, last: Some((number, last)), is_mixed, .. } = check else {
        return Err(Failure::usage(format!("{name}: there are no nodes in it")));
    };
    // All nodes between the two are below the root too.
    if checked.nodes > 1 && last != checked.root && !is_below(&last, &checked.root) {
        let why =
            format!("{last} is not below {}, and no line has a node above both", checked.root);
        return Err(wrong(number, why));
    }
    Ok(Checked { is_in_order: !is_mixed, ..checked })
}

#[derive(Default)]
struct Check {
    checked: Checked,
    /// The line and the path of the node that is the last one in the order of a walk.
    last: Option<(usize, String)>,
    is_mixed: bool,
    /// About what the nodes would take in memory.
    bytes: usize,
    /// Empty lines and comments since the last node.
    others: usize,
}

impl Check {
    /// Returns whether the line is a node.
    fn take(&mut self, number: usize, text: &str) -> Result<bool, String> {
        let Some(record) = parse(text, |line| self.checked.take_marks(line))? else {
            self.others += 1;
            return match self.others > MAX_OTHERS {
                true => Err(format!("more than {MAX_OTHERS} lines in a row have no node")),
                false => Ok(false),
            };
        };
        check_path(&record.path)?;
        self.others = 0;
        self.bytes = self.bytes.saturating_add(text.len() + NODE_BYTES);
        self.checked.nodes += 1;
        self.checked.has_any_acl |= record.has_acl;
        if self.last.is_none() || order(&record.path, &self.checked.root).is_lt() {
            self.checked.root.clone_from(&record.path);
        }
        match self.last.as_ref().map(|(first, last)| (first, order(last, &record.path))) {
            Some((first, Ordering::Equal)) => {
                return Err(format!("the same path is in line {first}"));
            }
            Some((_, Ordering::Greater)) => self.is_mixed = true,
            _ => self.last = Some((number, record.path)),
        }
        match self.is_mixed && self.bytes > MAX_SORTED {
            true => Err("the nodes are not in the order of `zkctl export`, and sorting them would take more than 512 MiB".into()),
            false => Ok(true),
        }
    }
}

/// A path without a slash at its start is below the working directory.
fn check_path(text: &str) -> Result<(), String> {
    if text.len() > MAX_DEPTH && text.matches('/').count() > MAX_DEPTH {
        return Err(format!("a path may have at most {MAX_DEPTH} names"));
    }
    let checked = match text.starts_with('/') {
        true if text.ends_with('/') => Err("a name in the path is empty"),
        true => path::validate(text),
        false => path::validate(&format!("/{text}")),
    };
    Ok(checked?)
}

const MAX_DEPTH: usize = 10_000;
const MAX_EXCLUDES: usize = 10_000;
const MAX_OTHERS: usize = 1_000_000;
const MAX_SORTED: usize = 512 << 20;
/// What a record takes beside its text.
const NODE_BYTES: usize = 300;
