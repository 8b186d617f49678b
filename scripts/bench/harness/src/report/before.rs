//! This crate's client beside itself at an earlier commit.

use std::fmt::Write;

use super::{headed, missing, range, short};
use crate::compare::peers::today;
use crate::compare::rows::{self, Cell};
use crate::record::{Run, Spread};

/// The figures that are compared. Except for the rate, less is better.
const FIGURES: [&str; 9] = [
    "rate",
    "cpu",
    "connect_ms",
    "bytes_each",
    "answered_ms",
    "right_ms",
    "syscalls",
    "allocations",
    "server_us",
];

/// Returns `None` if the run has no figure of an earlier commit.
pub(super) fn table(run: &Run) -> Option<String> {
    run.facts.iter().find(|(name, _)| name == "before")?;
    let mut out = String::new();
    for cell in [rows::rates(), rows::tls(), rows::trees(), rows::once()].concat() {
        for before in ["before", "before-batch"] {
            out += &compare(run, &cell, before);
        }
    }
    let head = "| row | figure | ours (min-max) | before (min-max) | ours / before | |";
    Some(format!(
        "A row is marked if the ranges do not overlap and the medians differ by more than 2 %.\n\
         With 3 rounds, chance alone separates the ranges in one row of ten, so measure a marked\n\
         row again with more rounds.\n\n{}",
        headed(head, out)
    ))
}

/// Returns a line for each figure of the cell.
fn compare(run: &Run, cell: &Cell, before: &str) -> String {
    let ours = today(before);
    let row = format!("{cell}{}", if before == "before" { "" } else { ", in batches" });
    let mut out = String::new();
    let (now, was) = (missing(run, cell, &ours), missing(run, cell, before));
    if now != "-" || was != "-" {
        let _ = writeln!(out, "| {row} | | {now} | {was} | | FAILED |");
    }
    for figure in FIGURES {
        let spreads = run.spread(cell, &ours, figure).zip(run.spread(cell, before, figure));
        let Some((now, was)) = spreads else { continue };
        let show = |s: Spread| match figure {
            "rate" => format!("{} ({}-{})", short(s.median), short(s.least), short(s.most)),
            _ => range(figure, s),
        };
        let ratio = now.median / was.median;
        let is_higher = now.least > was.most && ratio > 1.02;
        let is_lower = now.most < was.least && ratio < 0.98;
        let mark = match (is_higher || is_lower, is_higher == (figure == "rate")) {
            (false, _) => "",
            (true, true) => "better",
            (true, false) => "WORSE",
        };
        let (now, was) = (show(now), show(was));
        let _ = writeln!(out, "| {row} | {figure} | {now} | {was} | {ratio:.2} | {mark} |");
    }
    out
}
