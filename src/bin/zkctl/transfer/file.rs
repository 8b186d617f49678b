//! An export as a source. The whole file is checked when it is opened, and then read again.

use std::iter::{self, Peekable};
use std::rc::Rc;

use super::file_check::{Checked, check, parse};
use super::record::{Record, is_below, order};
use super::selection::Exclude;
use super::spool::Spool;
use super::{Entries, Entry, Scope, Source};
use crate::context::Context;
use crate::failure::Failure;
use crate::text_file::{Lines, expand};

pub(super) struct Export {
    /// For messages.
    name: String,
    kept: Kept,
    checked: Checked,
}

/// Where the nodes are read again.
enum Kept {
    File(String),
    Pipe(Rc<Spool>),
    /// For a file that is not in the order of a walk.
    Sorted(Rc<Vec<(usize, Record)>>),
}

/// Nodes with the numbers of their lines, and with their paths as they are in the file.
type Numbered = Box<dyn Iterator<Item = Result<(usize, Record), Failure>>>;

impl Export {
    /// Opens an export, or reads it from stdin if the name is `-`. Warns unless it is whole.
    pub(super) fn open(context: &Context, file: &str) -> Result<Self, Failure> {
        let is_file = file != "-"
            && !file.starts_with("/dev/fd/")
            && file != "/dev/stdin"
            && expand(file).is_file();
        let (lines, mut spool) = (Lines::open(file)?, Spool::default());
        let name = lines.name().to_owned();
        let keep = |line: &str| if is_file { Ok(()) } else { spool.push(line) };
        let checked = check(context, lines, keep)?;
        let kept = if is_file { Kept::File(file.into()) } else { Kept::Pipe(Rc::new(spool)) };
        let mut export = Self { name, kept, checked };
        if !export.checked.is_in_order {
            export.kept = Kept::Sorted(Rc::new(export.sorted()?));
        }
        if let Some(doubt) = export.checked.doubt() {
            context.note(format_args!("{}: {doubt}", export.name))?;
        }
        Ok(export)
    }

    fn sorted(&self) -> Result<Vec<(usize, Record)>, Failure> {
        let mut nodes = self.numbered()?.collect::<Result<Vec<_>, _>>()?;
        nodes.sort_unstable_by(|one, other| {
            order(&one.1.path, &other.1.path).then(one.0.cmp(&other.0))
        });
        match nodes.iter().zip(nodes.iter().skip(1)).find(|(one, next)| one.1.path == next.1.path) {
            Some(((first, _), (number, _))) => Err(Failure::usage(format!(
                "{}: line {number}: the same path is in line {first}",
                self.name
            ))),
            None => Ok(nodes),
        }
    }

    fn numbered(&self) -> Result<Numbered, Failure> {
        let lines: Box<dyn Iterator<Item = _>> = match &self.kept {
            Kept::File(file) => Box::new(Lines::open(file)?),
            Kept::Pipe(spool) => Box::new(Rc::clone(spool).lines()),
            Kept::Sorted(nodes) => {
                let nodes = Rc::clone(nodes);
                return Ok(Box::new((0..).map_while(move |at| nodes.get(at).cloned().map(Ok))));
            }
        };
        let name = self.name.clone();
        let node = move |(number, text): (usize, String)| {
            let record = parse(&text, |_| Ok(()));
            let record =
                record.map_err(|why| Failure::usage(format!("{name}: line {number}: {why}")));
            Ok(record?.map(|record| (number, record)))
        };
        Ok(Box::new(lines.filter_map(move |line| line.and_then(&node).transpose())))
    }
}

impl Source for Export {
    fn root(&self) -> &str {
        match self.checked.root.as_str() {
            "" => "/",
            root => root,
        }
    }

    fn read<'a>(&self, _: &'a Context, _: Scope) -> Result<Entries<'a>, Failure> {
        let mut walk = Walk {
            nodes: self.numbered()?.peekable(),
            name: self.name.clone(),
            root: self.checked.root.clone(),
            says_all_acls: self.checked.has_acls == Some(true),
            left: self.checked.nodes,
            last: None,
        };
        Ok(Box::new(iter::from_fn(move || {
            walk.next().transpose().map(|node| node.map(Entry::Node))
        })))
    }

    fn has_acls(&self) -> bool {
        self.checked.has_acls != Some(false) || self.checked.has_any_acl
    }

    fn is_complete(&self) -> bool {
        self.checked.is_complete()
    }

    fn excludes(&self) -> &[Exclude] {
        &self.checked.excludes
    }
}

/// The nodes of a checked file, each after its parent.
struct Walk {
    nodes: Peekable<Numbered>,
    name: String,
    root: String,
    says_all_acls: bool,
    /// How many more nodes the check has found.
    left: u64,
    /// The path of the last node, below the root.
    last: Option<String>,
}

impl Walk {
    fn next(&mut self) -> Result<Option<Record>, Failure> {
        if let Some(parent) = self.missing_parent() {
            self.last = Some(parent.clone());
            return Ok(Some(Record { has_children: true, ..Record::new(parent) }));
        }
        let Some((_, mut record)) = self.nodes.next().transpose()? else {
            return if self.left == 0 { Ok(None) } else { Err(self.changed()) };
        };
        let next = self.nodes.peek().and_then(|next| next.as_ref().ok());
        record.has_children = next.is_some_and(|(_, next)| is_below(&next.path, &record.path));
        record.has_acl |= self.says_all_acls;
        let is_expected = match (record.path.strip_prefix(&self.root), &self.last) {
            (Some(below), Some(last)) => below.starts_with('/') && order(last, below).is_lt(),
            (below, _) => below == Some(""),
        };
        self.left =
            self.left.checked_sub(1).filter(|_| is_expected).ok_or_else(|| self.changed())?;
        record.path.drain(..self.root.len());
        self.last.get_or_insert_default().clone_from(&record.path);
        Ok(Some(record))
    }

    /// Returns the topmost node above the next one that has no line.
    fn missing_parent(&mut self) -> Option<String> {
        let (last, (_, next)) = (self.last.as_ref()?, self.nodes.peek()?.as_ref().ok()?);
        let next = next.path.strip_prefix(&self.root)?;
        let is_known = |path: &str| path == last || is_below(last, path);
        next.rsplit_once('/').filter(|(parent, _)| !is_known(parent))?;
        let mut parents = next.match_indices('/').filter_map(|(end, _)| next.get(..end));
        parents
            .find(|path| !is_known(path))
            .filter(|path| order(last, path).is_lt())
            .map(Into::into)
    }

    fn changed(&self) -> Failure {
        Failure::usage(format!("{}: the file has changed since it was checked", self.name))
    }
}
