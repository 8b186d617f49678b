//! The plot of a run: a panel for each of some rows, with a bar for each library.

use std::fmt::Write;

use super::comparison::figure;
use crate::peers::{LIBRARIES, Library, OURS};
use crate::record::Run;
use crate::rows::{Cell, PLOT};

const COLUMNS: usize = 3;
const MARGIN: f64 = 14.0;
const TOP: f64 = 40.0;
const PANEL_WIDTH: f64 = 276.0;
/// The room for the names, and for the longest bar.
const NAME: f64 = 112.0;
const BAR: f64 = 100.0;
const LINE: f64 = 16.0;

pub(super) fn draw(run: &Run) -> String {
    let panel_height = LINE * (LIBRARIES.len() + 2) as f64;
    let mut body = String::new();
    for (i, cell) in PLOT.iter().enumerate() {
        let x = MARGIN + PANEL_WIDTH * (i % COLUMNS) as f64;
        let y = TOP + panel_height * (i / COLUMNS) as f64;
        let _ = writeln!(body, "<g transform='translate({x} {y})'>\n{}</g>", panel(run, cell));
    }
    let width = 2.0 * MARGIN + PANEL_WIDTH * COLUMNS as f64;
    let height = TOP + panel_height * PLOT.len().div_ceil(COLUMNS) as f64;
    let title = "Operations per second on one server without fsync. Each panel has its own scale.";
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' \
             width='{width}' height='{height}'>\n{STYLE}\
             <rect class='paper' width='{width}' height='{height}' rx='6'/>\n\
             <text class='title' x='{MARGIN}' y='25'>{title}</text>\n{body}</svg>\n"
    )
}

fn panel(run: &Run, cell: &Cell) -> String {
    let rate = |library: Library| Some((library.name, figure(run, cell, &library, "rate")?.median));
    let rates: Vec<(&str, f64)> = LIBRARIES.into_iter().filter_map(rate).collect();
    let most = rates.iter().fold(1.0, |most: f64, (_, rate)| most.max(*rate));
    let mut out = format!("<text class='work' y='12'>{}</text>\n", cell.name());
    for (i, (name, rate)) in rates.into_iter().enumerate() {
        let class = if name == OURS.name { "ours" } else { "other" };
        let top = LINE * (i + 1) as f64 + 4.0;
        let width = (BAR * rate / most).max(1.0);
        let y = top + 10.0;
        let end = NAME + width + 5.0;
        let rate = super::rounded(rate);
        let _ = writeln!(
            out,
            "<text y='{y}'>{name}</text>\
             <rect class='{class}' x='{NAME}' y='{top}' width='{width:.1}' height='11'/>\
             <text x='{end:.1}' y='{y}'>{rate}</text>"
        );
    }
    out
}

/// A background of its own, so that the plot is legible on light and dark pages.
const STYLE: &str = "<style>\n\
    text { font-family: system-ui, sans-serif; font-size: 12px; fill: #24292f; }\n\
    .paper { fill: #ffffff; stroke: #d0d7de; }\n\
    .title { font-size: 14px; }\n\
    .work { font-size: 13px; font-weight: 600; }\n\
    .ours { fill: #d6336c; }\n\
    .other { fill: #9aa0a6; }\n\
    @media (prefers-color-scheme: dark) {\n\
    text { fill: #e6edf3; } .paper { fill: #161b22; stroke: #30363d; } }\n\
    </style>\n";
