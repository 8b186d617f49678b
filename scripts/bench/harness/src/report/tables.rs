//! The wide tables, with every figure of every client. They are not published.

use std::collections::BTreeSet;

use zk_bench::ours::families::{self, Family};

use super::{rounded, table};
use crate::peers::NAMES;
use crate::record::{Run, Spread};
use crate::rows::{self, Cell};

/// These figures appear in quotients.
const HIDDEN: [&str; 4] = ["calls", "seconds", "cpu_us", "switches"];

pub(super) fn all(run: &Run) -> String {
    let mut out = "# All figures\n\nMedians, with the minimum and the maximum.\n".to_owned();
    let figures: BTreeSet<&str> = run.records.iter().map(|record| record.figure.as_str()).collect();
    for figure in figures.into_iter().filter(|figure| !HIDDEN.contains(figure)) {
        out += &format!("\n## {figure}\n\n{}", one_figure(run, figure));
    }
    let growth: Vec<_> = families::all().iter().filter_map(|family| growth(run, family)).collect();
    if !growth.is_empty() {
        let head = ["job", "N", "factor of the job", "time", "heap", "requests", "bytes"];
        out += &format!("\n## The factors at ten times N\n\n{}", table(&head, growth));
    }
    out
}

fn one_figure(run: &Run, figure: &str) -> String {
    let has = |cell: &Cell, peer: &str| run.spread(cell, peer, figure).is_some();
    let mut cells = rows::all();
    cells.retain(|cell| NAMES.iter().any(|peer| has(cell, peer)));
    let mut peers = NAMES.to_vec();
    peers.retain(|peer| cells.iter().any(|cell| has(cell, peer)));
    let show = |Spread { median, min, max, .. }| format!("{median:.2} ({min:.2}–{max:.2})");
    let row = |cell: &Cell| {
        let shown =
            peers.iter().map(|peer| run.spread(cell, peer, figure).map_or("–".into(), show));
        [cell.to_string()].into_iter().chain(shown).collect()
    };
    table(&[&["row"], &peers[..]].concat(), cells.iter().map(row))
}

fn growth(run: &Run, family: &Family) -> Option<Vec<String>> {
    let [usual, large] = rows::growth(family);
    let (factor, of_bytes) = family.growth.factors();
    let job = format!("{factor}, bytes {of_bytes}");
    let mut row = vec![family.job.to_owned(), family.usual.to_string(), job];
    for figure in ["ms", "heap", "requests", "bytes"] {
        let small = run.spread(&usual, "ours", figure)?.median;
        let grown = run.spread(&large, "ours", figure)?.median;
        row.push(if small > 0.0 { rounded(grown / small) } else { "–".to_owned() });
    }
    Some(row)
}
