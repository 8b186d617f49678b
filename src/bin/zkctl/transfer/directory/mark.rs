//! `zknode.incomplete`: the sources whose copies to a directory are not whole, one in a line.
//!
//! A copy that has not finished has the root of its source as its line. A finished copy of a source
//! that was not one moment has a JSON object, with the same fields as the last line of an export:
//!
//! ```text
//! /app
//! {"source":"/jobs","in_doubt":1,"in_doubt_paths":["/jobs/todo"]}
//! ```
//!
//! No root looks like such an object, because its quotes are escaped.

use serde::{Deserialize, Serialize};

use crate::transfer::nodes_in_doubt::NodesInDoubt;

#[derive(Serialize, Deserialize)]
pub(super) struct InDoubtLine {
    source: String,
    in_doubt: u64,
    in_doubt_paths: Vec<String>,
}

impl InDoubtLine {
    pub(super) fn text(source: &str, in_doubt: &NodesInDoubt) -> String {
        let source = source.to_owned();
        let line =
            Self { source, in_doubt: in_doubt.count, in_doubt_paths: in_doubt.paths.clone() };
        // If this failed, the plain line would call the copy unfinished.
        serde_json::to_string(&line).unwrap_or(line.source)
    }

    fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok().filter(|line: &Self| line.in_doubt > 0)
    }
}

/// Returns the lines of a mark that are about other sources.
pub(super) fn without_source(mark: &str, source: &str) -> String {
    let is_own =
        |line| line == source || InDoubtLine::parse(line).is_some_and(|it| it.source == source);
    lines(mark).filter(|line| !is_own(line)).flat_map(|line| [line, "\n"]).collect()
}

/// Adds the nodes in doubt that a mark names. Returns false unless all of its copies have finished.
pub(super) fn add_nodes_in_doubt(mark: &str, in_doubt: &mut NodesInDoubt) -> bool {
    let finished: Vec<InDoubtLine> = lines(mark).filter_map(InDoubtLine::parse).collect();
    for line in &finished {
        in_doubt.add_stored(line.in_doubt, &line.in_doubt_paths);
    }
    !finished.is_empty() && finished.len() == lines(mark).count()
}

fn lines(mark: &str) -> impl Iterator<Item = &str> {
    mark.lines().map(str::trim).filter(|line| !line.is_empty())
}
