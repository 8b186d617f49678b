//! The records of an export, from a file.

use std::cmp::Ordering;
use std::fs::File;
use std::io::{self, BufRead, BufReader};

use super::line::Line;
use super::record::{Entry, Record, is_below, order};
use super::{Entries, Scope, Source};
use crate::context::Context;
use crate::failure::Failure;

/// The nodes of a file.
pub(super) struct Export {
    root: String,
    records: Vec<Record>,
}

impl Export {
    pub(super) fn open(_: &Context, name: &str) -> Result<Self, Failure> {
        let (root, records) = read(name)?;
        Ok(Self { root, records: records.collect::<Result<_, _>>()? })
    }
}

impl Source for Export {
    fn root(&self) -> &str {
        &self.root
    }

    fn read<'a>(&self, _: &'a Context, _: Scope) -> Result<Entries<'a>, Failure> {
        Ok(Box::new(self.records.clone().into_iter().map(Entry::Node).map(Ok)))
    }
}

/// Opens an export, or reads it from stdin if the name is `-`. Returns the path of its root, and
/// the nodes.
///
/// They must be in the order of a walk, so that they can be compared with another subtree without
/// having all in memory.
fn read(name: &str) -> Result<(String, impl Iterator<Item = Result<Record, Failure>>), Failure> {
    let reader: Box<dyn BufRead> = match name {
        "-" => Box::new(io::stdin().lock()),
        name => {
            let file = File::open(name).map_err(|error| Failure::io(name, error))?;
            Box::new(BufReader::with_capacity(1 << 20, file))
        }
    };
    let name = if name == "-" { "stdin" } else { name };
    let mut lines = Lines { reader, name: name.to_owned(), root: String::new(), last: None };
    let Some(first) = lines.next_record()? else {
        return Err(Failure::usage(format!("{name}: there are no nodes in it")));
    };
    let root = std::mem::take(&mut lines.root);
    lines.root = root.trim_end_matches('/').to_owned();
    let mut records = std::iter::once(Ok(first)).chain(lines).peekable();
    let with_children = std::iter::from_fn(move || {
        let mut record = records.next()?;
        if let (Ok(record), Some(Ok(next))) = (&mut record, records.peek()) {
            record.has_children = is_below(&next.path, &record.path);
        }
        Some(record)
    });
    Ok((root, with_children))
}

struct Lines {
    reader: Box<dyn BufRead>,
    name: String,
    /// The path of the first node, without a slash at its end.
    root: String,
    /// The number of the last line, and its path.
    last: Option<(usize, String)>,
}

impl Lines {
    fn next_record(&mut self) -> Result<Option<Record>, Failure> {
        let mut text = String::new();
        let len = self.reader.read_line(&mut text);
        if len.map_err(|error| Failure::io(&self.name, error))? == 0 {
            return Ok(None);
        }
        let number = self.last.as_ref().map_or(0, |(number, _)| *number) + 1;
        let record = serde_json::from_str::<Line<'_>>(&text)
            .map_err(|error| error.to_string())
            .and_then(Line::into_record)
            .and_then(|record| self.in_order(record))
            .map_err(|why| Failure::usage(format!("{}: line {number}: {why}", self.name)))?;
        self.last = Some((number, record.path.clone()));
        Ok(Some(record))
    }

    /// Returns the node with its path below the first one.
    fn in_order(&mut self, mut record: Record) -> Result<Record, String> {
        let Some((_, last)) = &self.last else {
            self.root = std::mem::take(&mut record.path);
            return Ok(record);
        };
        let below = record.path.strip_prefix(&self.root).filter(|path| path.starts_with('/'));
        let below = below.ok_or_else(|| format!("{} is not below the first node", record.path))?;
        record.path = below.to_owned();
        match order(last, &record.path) {
            Ordering::Less => Ok(record),
            _ => Err("the nodes are not in the order of `zkctl export`".into()),
        }
    }
}

impl Iterator for Lines {
    type Item = Result<Record, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_record().transpose()
    }
}
