//! An export as a source. The whole file is checked when it is opened, and then read again.

use std::iter::{self, Peekable};
use std::rc::Rc;

use zookeeper_blocking::Acl;

use super::check::{FileFacts, NodeLine, check, parse};
use crate::context::Context;
use crate::failure::Failure;
use crate::files::line_source::Lines;
use crate::text::home::expand;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::privacy::hides_data;
use crate::transfer::pruning::Pruning;
use crate::transfer::record::{Entry, Origin, Record, is_below, order};
use crate::transfer::side::{Completeness, Entries, Purpose, Scope, Side};
use crate::transfer::spool::Spool;

pub(in crate::transfer) struct ExportFile {
    /// For messages.
    name: String,
    purpose: Purpose,
    storage: Storage,
    facts: FileFacts,
}

/// Where the nodes are read again.
enum Storage {
    File(String),
    Pipe(Rc<Spool>),
    /// For a file that is not in the order of a walk.
    Sorted(Rc<Vec<(usize, NodeLine)>>),
}

/// Nodes with the numbers of their lines.
type NumberedLines = Box<dyn Iterator<Item = Result<(usize, NodeLine), Failure>>>;

impl ExportFile {
    /// Opens an export, or reads it from stdin if the name is `-`. Warns unless it is whole.
    pub(in crate::transfer) fn open(
        context: &Context,
        file: &str,
        purpose: Purpose,
    ) -> Result<Self, Failure> {
        let is_file = file != "-"
            && !file.starts_with("/dev/fd/")
            && file != "/dev/stdin"
            && expand(file).is_file();
        let lines = Lines::open(file)?;
        let name = lines.name().to_owned();
        let mut spool = Spool::default();
        let keep = |line: &str| if is_file { Ok(()) } else { spool.push(line) };
        let facts = check(context, lines, purpose, keep)?;
        let storage =
            if is_file { Storage::File(file.into()) } else { Storage::Pipe(spool.into()) };
        let mut export = Self { name, purpose, storage, facts };
        if export.facts.is_out_of_order {
            export.storage = Storage::Sorted(Rc::new(export.sorted()?));
        }
        let name = &export.name;
        if let Some(why) = export.facts.incompleteness() {
            context.note(format_args!("{name}: {why}"))?;
        } else if !export.facts.has_marks() {
            context.note(format_args!(
                "{name}: it cannot be checked whether this file is complete: it was written by hand or by an older zkctl"
            ))?;
        }
        Ok(export)
    }

    fn sorted(&self) -> Result<Vec<(usize, NodeLine)>, Failure> {
        let mut lines = self.lines()?.collect::<Result<Vec<_>, _>>()?;
        lines.sort_unstable_by(|(number, line), (other_number, other)| {
            order(&line.record.path, &other.record.path).then(number.cmp(other_number))
        });
        for ((first, line), (number, next)) in lines.iter().zip(lines.iter().skip(1)) {
            if line.record.path == next.record.path {
                let name = &self.name;
                let why = format!("{name}: line {number}: the same path is in line {first}");
                return Err(Failure::usage(why));
            }
        }
        Ok(lines)
    }

    fn lines(&self) -> Result<NumberedLines, Failure> {
        let lines: Box<dyn Iterator<Item = _>> = match &self.storage {
            Storage::File(file) => Box::new(Lines::open(file)?),
            Storage::Pipe(spool) => Box::new(Rc::clone(spool).lines()),
            Storage::Sorted(nodes) => {
                let nodes = Rc::clone(nodes);
                return Ok(Box::new((0..).map_while(move |at| nodes.get(at).cloned().map(Ok))));
            }
        };
        let name = self.name.clone();
        let purpose = self.purpose;
        let node = move |(number, text): (usize, String)| {
            let line = parse(&text, purpose, |_| {});
            let line = line.map_err(|why| Failure::usage(format!("{name}: line {number}: {why}")));
            Ok(line?.map(|line| (number, line)))
        };
        Ok(Box::new(lines.filter_map(move |line| line.and_then(&node).transpose())))
    }
}

impl Side for ExportFile {
    fn root(&self) -> &str {
        match self.facts.root.as_str() {
            "" => "/",
            root => root,
        }
    }

    fn read<'a>(&self, _: &'a Context, _: Scope, _: &Pruning) -> Result<Entries<'a>, Failure> {
        let mut walk = FileWalk {
            lines: self.lines()?.peekable(),
            name: self.name.clone(),
            root: self.facts.root.clone(),
            is_exact: self.purpose == Purpose::Compare
                || (self.purpose == Purpose::Exact && self.facts.has_any_acl),
            exports: Vec::new(),
            inherited: Vec::new(),
            checks_acls: self.has_invalid_acl(),
            stated: Vec::new(),
            remaining: self.facts.nodes,
            last: None,
        };
        Ok(Box::new(iter::from_fn(move || walk.next().transpose())))
    }

    fn has_invalid_acl(&self) -> bool {
        self.purpose.checks_acls() && self.facts.may_have_unclear_acl()
    }

    fn has_open_root(&self) -> bool {
        self.purpose.is_exact()
    }

    fn has_acls(&self) -> bool {
        self.facts.has_acls()
    }

    /// A file without marks counts as complete.
    fn completeness(&self) -> Completeness {
        match self.facts.incompleteness() {
            Some(_) if self.facts.is_cut_off() => Completeness::CutOff,
            Some(_) => Completeness::Filtered,
            None => Completeness::Complete,
        }
    }

    fn nodes_in_doubt(&self) -> NodesInDoubt {
        self.facts.in_doubt.clone()
    }
}

/// The nodes of a checked file, each after its parent.
struct FileWalk {
    lines: Peekable<NumberedLines>,
    name: String,
    root: String,
    /// Whether a line without `acl` opens its node, also outside of an export with `has_acls`.
    is_exact: bool,
    /// The roots of the exports that the walk is in, and whether each has ACLs.
    exports: Vec<(String, bool)>,
    /// The ancestors from a line with `inherit_acl` on, with their paths below the root.
    inherited: Vec<(String, Vec<Acl>)>,
    /// Whether a line is refused if it is unclear whether its node is private.
    checks_acls: bool,
    /// The ancestors that have an ACL, each with the number of its line if it hides the data.
    stated: Vec<(String, Option<usize>)>,
    /// How many more nodes the check has found.
    remaining: u64,
    /// The path of the last node, below the root.
    last: Option<String>,
}

impl FileWalk {
    fn next(&mut self) -> Result<Option<Entry>, Failure> {
        if let Some(parent) = self.missing_parent() {
            self.last = Some(parent.clone());
            let mut record = Record { has_children: true, ..Record::new(parent) };
            self.inherit(&mut record, false, false);
            return Ok(Some(Entry::Node(record)));
        }
        let Some((number, NodeLine { mut record, has_acls, inherit_acl })) =
            self.lines.next().transpose()?
        else {
            return if self.remaining == 0 { Ok(None) } else { Err(self.changed()) };
        };
        let next = self.lines.peek().and_then(|next| next.as_ref().ok());
        record.has_children =
            next.is_some_and(|(_, next)| is_below(&next.record.path, &record.path));
        let if_missing = self.origin_of_missing_acl(&record.path, has_acls);
        let is_expected = match (record.path.strip_prefix(&self.root), &self.last) {
            (Some(below), Some(last)) => below.starts_with('/') && order(last, below).is_lt(),
            (below, _) => below == Some(""),
        };
        if !is_expected || self.remaining == 0 {
            return Err(self.changed());
        }
        self.remaining -= 1;
        record.path.drain(..self.root.len());
        self.last.get_or_insert_default().clone_from(&record.path);
        // The first line of another export has its own rules.
        let has_inherited = self.inherit(&mut record, inherit_acl, has_acls.is_some());
        if record.acl_origin == Origin::Unknown {
            record.acl_origin =
                if has_inherited && !self.is_exact { Origin::Omitted } else { if_missing };
        }
        if self.checks_acls {
            let is_clear = has_inherited
                || record.acl_origin == Origin::Stated
                || if_missing == Origin::Stated;
            if let Err(failure) = self.check_acl(number, &record, is_clear) {
                return Ok(Some(Entry::Unreadable(record.path, failure)));
            }
        }
        Ok(Some(Entry::Node(record)))
    }

    /// Refuses a line without an ACL below a private node. An export of 0.1.0 means an open node by
    /// that, but a person means a private one, and the two files look the same.
    fn check_acl(&mut self, number: usize, record: &Record, is_clear: bool) -> Result<(), Failure> {
        while self.stated.last().is_some_and(|(above, _)| !is_below(&record.path, above)) {
            self.stated.pop();
        }
        if is_clear {
            let private_line = if hides_data(&record.acl) { Some(number) } else { None };
            self.stated.push((record.path.clone(), private_line));
        } else if let Some((_, Some(above))) = self.stated.last() {
            return Err(Failure::usage(format!(
                "{}: line {number}: this node has no acl, so everybody could read it, although it is below the protected node of line {above}; give this line an acl, or pass --exact if it is meant to be open",
                self.name
            )));
        }
        Ok(())
    }

    /// Gives a node without a stated ACL that of its parent, if a line above it says so. Returns
    /// whether that has protected it.
    fn inherit(&mut self, record: &mut Record, passes_on: bool, begins_export: bool) -> bool {
        while self.inherited.last().is_some_and(|(above, _)| !is_below(&record.path, above)) {
            self.inherited.pop();
        }
        let parent = self.inherited.last().filter(|_| record.acl_origin != Origin::Stated);
        let acl = parent.map(|(_, acl)| acl).filter(|acl| !begins_export && **acl != record.acl);
        let has_inherited = acl.is_some();
        if let Some(acl) = acl {
            record.acl.clone_from(acl);
        }
        if (passes_on || !self.inherited.is_empty()) && record.has_children {
            // Older exports omit the ACL of an open node, also below a protected one.
            let acl =
                if begins_export && !passes_on { vec![Acl::open()] } else { record.acl.clone() };
            self.inherited.push((record.path.clone(), acl));
        }
        has_inherited
    }

    /// Returns what a line without `acl` means at this path, by the first line of its export.
    fn origin_of_missing_acl(&mut self, path: &str, has_acls: Option<bool>) -> Origin {
        while self.exports.last().is_some_and(|(root, _)| !is_below(path, root)) {
            self.exports.pop();
        }
        if let Some(has_acls) = has_acls {
            self.exports.push((path.to_owned(), has_acls));
        }
        match self.exports.last() {
            Some((_, true)) => Origin::Stated,
            Some((_, false)) => Origin::Unknown,
            None if self.is_exact => Origin::Stated,
            None => Origin::Omitted,
        }
    }

    /// Returns the topmost node above the next node that has no line.
    fn missing_parent(&mut self) -> Option<String> {
        let last = self.last.as_ref()?;
        let (_, next) = self.lines.peek()?.as_ref().ok()?;
        let next = next.record.path.strip_prefix(&self.root)?;
        let is_known = |path: &str| path == last || is_below(last, path);
        let (parent, _) = next.rsplit_once('/')?;
        if is_known(parent) {
            return None;
        }
        let mut ancestors = next.match_indices('/').filter_map(|(end, _)| next.get(..end));
        let missing = ancestors.find(|path| !is_known(path))?;
        if order(last, missing).is_lt() { Some(missing.to_owned()) } else { None }
    }

    fn changed(&self) -> Failure {
        Failure::usage(format!("{}: the file has changed since it was checked", self.name))
    }
}
