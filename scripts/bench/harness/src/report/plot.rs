//! The plot of a run, for the project's README: a panel for each row of the real server, with a bar for
//! each library.

use std::fmt::Write;

use crate::compare::rows::{self, Cell};
use crate::record::Run;

const COLUMNS: usize = 3;
const MARGIN: f64 = 14.0;
const TOP: f64 = 40.0;
const PANEL_WIDTH: f64 = 276.0;
/// The room for the names, and for the longest bar.
const NAME: f64 = 108.0;
const BAR: f64 = 108.0;
const LINE: f64 = 16.0;

/// Each library, and the ways in which it is measured. The plot shows the fastest way of the others.
const LIBRARIES: [(&str, &[&str]); 7] = [
    ("this crate", &["ours"]),
    ("zookeeper", &["zk08"]),
    ("zookeeper-client", &["kezhuw-bo", "kezhuw-mt", "kezhuw-ct"]),
    ("tokio-zookeeper", &["tokiozk-mt", "tokiozk-ct"]),
    ("Apache, C", &["c", "c-nodns"]),
    ("Apache, Java", &["java", "curator"]),
    ("Kazoo", &["kazoo"]),
];

/// Returns `None` if no other client was measured on the real server.
pub(super) fn draw(run: &Run) -> Option<String> {
    let mut cells = super::compared(run, rows::rates());
    cells.retain(|cell| cell.server == "real");
    let panel_height = LINE * (LIBRARIES.len() + 2) as f64;
    let mut body = String::new();
    for (i, cell) in cells.iter().enumerate() {
        let x = MARGIN + PANEL_WIDTH * (i % COLUMNS) as f64;
        let y = TOP + panel_height * (i / COLUMNS) as f64;
        let _ = writeln!(body, "<g transform='translate({x} {y})'>\n{}</g>", panel(run, cell));
    }
    let width = 2.0 * MARGIN + PANEL_WIDTH * COLUMNS as f64;
    let height = TOP + panel_height * cells.len().div_ceil(COLUMNS) as f64;
    let title = "Calls per second on a real server. Each panel has its own scale.";
    (!cells.is_empty()).then(|| {
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' \
             width='{width}' height='{height}'>\n{STYLE}\
             <rect class='paper' width='{width}' height='{height}' rx='6'/>\n\
             <text class='title' x='{MARGIN}' y='25'>{title}</text>\n{body}</svg>\n"
        )
    })
}

fn panel(run: &Run, cell: &Cell) -> String {
    let best = |(name, peers): (&'static str, &[&str])| {
        let rates = peers.iter().filter_map(|peer| run.median(cell, peer, "rate"));
        Some((name, rates.reduce(f64::max)?))
    };
    let rates: Vec<(&str, f64)> = LIBRARIES.into_iter().filter_map(best).collect();
    let most = rates.iter().fold(1.0, |most: f64, (_, rate)| most.max(*rate));
    let mut out = format!("<text class='work' y='12'>{}</text>\n", cell.name());
    for (i, (name, rate)) in rates.into_iter().enumerate() {
        let class = if name == LIBRARIES[0].0 { "ours" } else { "other" };
        let (top, width) = (LINE * (i + 1) as f64 + 4.0, (BAR * rate / most).max(1.0));
        let (y, end, rate) = (top + 10.0, NAME + width + 5.0, super::short(rate));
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
