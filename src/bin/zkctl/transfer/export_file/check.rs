//! The first pass over an export: every line is checked before anything is written.

use std::cmp::Ordering;

use zookeeper_blocking::path;

use super::line::Line;
use crate::context::Context;
use crate::failure::Failure;
use crate::files::line_source::Lines;
use crate::nodes::walk::MAX_DEPTH;
use crate::output::counted;
use crate::progress::Progress;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::privacy::hides_data;
use crate::transfer::record::{Record, is_below, order};
use crate::transfer::side::Purpose;

/// What is known of a file that has no errors.
#[derive(Default)]
pub(super) struct FileFacts {
    /// The path of the topmost node, without a slash at its end.
    pub(super) root: String,
    pub(super) nodes: u64,
    pub(super) is_out_of_order: bool,
    pub(super) has_any_acl: bool,
    pub(super) in_doubt: NodesInDoubt,
    /// Whether any ACL hides the data of its node.
    has_private_node: bool,
    /// Whether the topmost node begins an export with ACLs, and whether any export has none.
    has_acls_at_root: bool,
    has_export_without_acls: bool,
    /// Whether any export in the file says that it has ACLs. `None` if none of them has the field.
    has_acls: Option<bool>,
    /// How many first lines and last lines of exports the file has.
    first_lines: u64,
    last_lines: u64,
    /// The sum of the counts in the last lines.
    counted: u64,
    /// How many nodes the file had before the latest first line.
    nodes_before_export: u64,
    /// Whether an export has fewer lines between its first and its last line than it counts.
    has_short_export: bool,
}

/// A line with a node.
#[derive(Clone)]
pub(super) struct NodeLine {
    /// With the path as it is in the file.
    pub(super) record: Record,
    /// What the line says about the ACLs of its node and of all nodes below.
    pub(super) has_acls: Option<bool>,
    pub(super) inherit_acl: bool,
}

impl FileFacts {
    pub(super) fn has_acls(&self) -> bool {
        self.has_acls != Some(false) || self.has_any_acl
    }

    /// Whether a line without `acl` below a private node may be meant as private or as open.
    pub(super) fn may_have_unclear_acl(&self) -> bool {
        self.has_private_node && (!self.has_acls_at_root || self.has_export_without_acls)
    }

    /// A file without marks cannot be checked.
    pub(super) fn has_marks(&self) -> bool {
        self.first_lines > 0 || self.last_lines > 0
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.first_lines > self.last_lines
    }

    /// Returns why the file is known to lack nodes. Added lines are no reason.
    pub(super) fn incompleteness(&self) -> Option<String> {
        let why = match self.first_lines.cmp(&self.last_lines) {
            Ordering::Greater => {
                "the export is incomplete: it has failed, or was cut off or filtered".into()
            }
            Ordering::Less => "the export is incomplete: its first line is missing".into(),
            Ordering::Equal if self.nodes < self.counted => format!(
                "the export is incomplete or was edited: it has {}, but its count is {}",
                counted(self.nodes as usize, "node"),
                self.counted
            ),
            // The lines of a single export may be in any order.
            Ordering::Equal if self.first_lines > 1 && self.has_short_export => {
                "one of the exports is incomplete or was edited".into()
            }
            Ordering::Equal => return None,
        };
        Some(why)
    }

    /// Counts a line, and takes what it says about its export.
    fn add(&mut self, line: &Line<'_>) {
        if line.format.is_some() {
            self.first_lines += 1;
            self.nodes_before_export = self.nodes;
        }
        self.nodes += 1;
        if let Some(has_acls) = line.has_acls {
            *self.has_acls.get_or_insert(false) |= has_acls;
            self.has_export_without_acls |= !has_acls;
        }
        self.in_doubt.add_stored(line.in_doubt.unwrap_or(0), &line.in_doubt_paths);
        if let Some(count) = line.count {
            self.last_lines += 1;
            self.counted = self.counted.saturating_add(count);
            self.has_short_export |= self.nodes - self.nodes_before_export < count;
        }
    }
}

/// Returns the node of a line, or `None` for an empty line or a comment. An export that has passed
/// through a terminal also has the messages of zkctl, which count as comments.
pub(super) fn parse(
    text: &str,
    purpose: Purpose,
    inspect: impl FnOnce(&Line<'_>),
) -> Result<Option<NodeLine>, String> {
    let text = text.trim();
    if text.is_empty() || ["#", "//", "zkctl: "].iter().any(|start| text.starts_with(start)) {
        return Ok(None);
    }
    let line = Line::parse(text)?;
    inspect(&line);
    let Line { has_acls, inherit_acl, .. } = line;
    let mut record = line.into_record(purpose)?;
    if record.path.is_empty() {
        return Err("the path is empty".into());
    }
    // So the root is the empty path, as for the records of a subtree.
    if record.path.ends_with('/') {
        record.path.pop();
    }
    Ok(Some(NodeLine { record, has_acls, inherit_acl }))
}

/// Reads all lines, and hands each to `keep`.
pub(super) fn check(
    context: &Context,
    mut lines: Lines,
    purpose: Purpose,
    mut keep: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<FileFacts, Failure> {
    let name = lines.name().to_owned();
    let wrong = |number, why| Failure::usage(format!("{name}: line {number}: {why}"));
    let progress = Progress::new(context, format!("checking {name}"));
    let mut checker = Checker::default();
    let read = lines.try_for_each(|line| {
        let (number, text) = line?;
        let is_node = checker.take(number, &text, purpose).map_err(|why| wrong(number, why))?;
        progress.add(is_node.into());
        keep(if is_node { &text } else { "" })
    });
    progress.end();
    read?;
    let Checker { facts, last: Some((number, last)), .. } = checker else {
        return Err(Failure::usage(format!("{name}: there are no nodes in it")));
    };
    // All nodes between the two are below the root too.
    if facts.nodes > 1 && last != facts.root && !is_below(&last, &facts.root) {
        let why = format!("{last} is not below {}, and no line has a node above both", facts.root);
        return Err(wrong(number, why));
    }
    Ok(facts)
}

#[derive(Default)]
struct Checker {
    facts: FileFacts,
    /// The line and the path of the node that is the last one in the order of a walk.
    last: Option<(usize, String)>,
    /// About what the nodes would take in memory.
    bytes: usize,
    /// Empty lines and comments since the last node.
    lines_without_node: usize,
}

impl Checker {
    /// Returns whether the line is a node.
    fn take(&mut self, number: usize, text: &str, purpose: Purpose) -> Result<bool, String> {
        let Some(NodeLine { record, has_acls, .. }) =
            parse(text, purpose, |line| self.facts.add(line))?
        else {
            self.lines_without_node += 1;
            if self.lines_without_node > MAX_LINES_WITHOUT_NODE {
                return Err(format!(
                    "more than {MAX_LINES_WITHOUT_NODE} lines in a row have no node"
                ));
            }
            return Ok(false);
        };
        check_path(&record.path)?;
        self.lines_without_node = 0;
        self.bytes = self.bytes.saturating_add(text.len() + NODE_BYTES);
        self.facts.has_any_acl |= record.stated_acl().is_some();
        self.facts.has_private_node |= hides_data(&record.acl);
        if self.last.is_none() || order(&record.path, &self.facts.root).is_lt() {
            self.facts.root.clone_from(&record.path);
            self.facts.has_acls_at_root = has_acls == Some(true);
        }
        match self.last.as_ref().map(|(first, last)| (first, order(last, &record.path))) {
            Some((first, Ordering::Equal)) => {
                return Err(format!("the same path is in line {first}"));
            }
            Some((_, Ordering::Greater)) => self.facts.is_out_of_order = true,
            _ => self.last = Some((number, record.path)),
        }
        if self.facts.is_out_of_order && self.bytes > MAX_SORTED_BYTES {
            return Err("the nodes are not in the order of `zkctl export`, and sorting them would take more than 512 MiB".into());
        }
        Ok(true)
    }
}

/// A path without a slash at its start is below the working directory.
fn check_path(text: &str) -> Result<(), String> {
    if text.len() > MAX_DEPTH && text.matches('/').count() > MAX_DEPTH {
        return Err(format!("a path may have at most {MAX_DEPTH} names"));
    }
    if !text.starts_with('/') {
        return Ok(path::validate(&format!("/{text}"))?);
    }
    if text.ends_with('/') {
        return Err("a name in the path is empty".into());
    }
    Ok(path::validate(text)?)
}

const MAX_LINES_WITHOUT_NODE: usize = 1_000_000;
const MAX_SORTED_BYTES: usize = 512 << 20;
/// What a record takes beside its text.
const NODE_BYTES: usize = 300;
