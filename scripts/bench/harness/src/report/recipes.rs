//! The chapter of the recipes. It has a run of its own, and is the last chapter of RESULTS.md.

use std::path::Path;

use zk_bench::Result;
use zk_bench::ours::families::{self, Family};

use super::{facts, headed, section, short, write};
use crate::compare::recipes::rows::{self, Beside, FLOOR, REAL, Row, SETTINGS, TASKS};
use crate::compare::rows::{Cell, grouped};
use crate::record::Run;

const TITLE: &str = "\n## Recipes\n";

/// Splits a page into the other chapters and this one.
pub(super) fn split(page: &str) -> (&str, &str) {
    page.split_at(page.find(TITLE).unwrap_or(page.len()))
}

/// Replaces this chapter of a page.
pub fn replace(run: &Run, file: &Path) -> Result<()> {
    let page = std::fs::read_to_string(file)?;
    write(file, &format!("{}{}", split(&page).0, chapter(run)))
}

pub(super) fn chapter(run: &Run) -> String {
    let mut out = format!("{TITLE}\n{}{LEGEND}", facts(run));
    for (server, title) in SETTINGS {
        let mut rows = rows::rates(server);
        rows.retain(|row| run.has(&row.cell));
        out += &section(&format!("{title}, calls per second"), rates(run, server, &rows));
    }
    out += &section("The first take from a full queue, ms", first_takes(run));
    out += &section("What 1,000 recipes add to a process", kept(run));
    out + &section("Each family at its usual size, and at ten times that", growth(run))
}

const LEGEND: &str = "
The figures are medians of the rounds, and each ratio is taken within a round. A figure marked \\* has
fewer rounds than this crate's. \"Too slow\" means that a measurement was stopped after 20 s, and a dash
that it was not made. \"Tasks\" is the crate `zookeeper-client`. \"Busy CPUs\" counts the server too.
`scripts/bench/README.md` describes the method, and what limits the rates.
";

fn rates(run: &Run, server: &'static str, rows: &[Row]) -> String {
    let line = |Row { cell, wanted }: &Row| {
        let rate = |peer: &&str| run.median(cell, peer, "rate").map(|rate| rate as u64);
        let tasks = TASKS.into_iter().max_by_key(rate).unwrap_or(TASKS[0]);
        let rates =
            ["ours", tasks, "curator", "kazoo"].map(|peer| shown(run, cell, peer, "rate", short));
        let range = run.spread(cell, "ours", "rate");
        let range =
            range.map_or("-".to_owned(), |s| format!("{}-{}", short(s.least), short(s.most)));
        let busy = shown(run, cell, "ours", "busy_cpus", |cpus| format!("{cpus:.2}"));
        let ratio = wanted.and_then(|(beside, least)| {
            let (other, peer, name) = match beside {
                Beside::Row(key, name) => (rows::cell(server, key), "ours", name),
                Beside::Tasks => (cell.clone(), tasks, "tasks"),
            };
            let ratio = run.ratio((cell, "ours"), (&other, peer))?;
            let shown =
                format!("{name} | {:.2} ({:.2}-{:.2})", ratio.median, ratio.least, ratio.most);
            let floor = run.ratio((cell, FLOOR), (&other, peer));
            let floor = floor.map_or("-".to_owned(), |floor| format!("{:.2}", floor.median));
            let is_missed = (ratio.median * 100.0).round() < (least * 100.0).round();
            let missed = if is_missed { ", **missed**" } else { "" };
            Some(if server == REAL {
                format!("{shown} | {floor} | {least}{missed}")
            } else {
                shown
            })
        });
        let ratio = ratio.unwrap_or_else(|| if server == REAL { "| | |" } else { "|" }.to_owned());
        let (name, others) = (rows::name(cell), rates[1..].join(" | "));
        format!("| {name} | {} | {range} | {busy} | {others} | {ratio} |\n", rates[0])
    };
    let wanted = if server == REAL { " that of bare sockets | wanted |" } else { "" };
    let head = "| work | ours | min-max | busy CPUs | tasks | Curator | Kazoo | ours beside | \
                ratio (min-max) |";
    headed(&format!("{head}{wanted}"), rows.iter().map(line).collect())
}

fn first_takes(run: &Run) -> String {
    let mut out = String::new();
    for Row { cell, .. } in SETTINGS.into_iter().flat_map(|(server, _)| rows::rates(server)) {
        let Some(least) = run.spread(&cell, "ours", "least_backlog") else { continue };
        if cell.n != 1 {
            continue;
        }
        let times =
            ["ours", "curator", "kazoo"].map(|peer| shown(run, &cell, peer, "first_ms", number));
        let setting = SETTINGS.iter().find(|(server, _)| *server == cell.server);
        let setting = setting.map_or(String::new(), |(_, title)| title.to_lowercase());
        let (name, least) = (rows::name(&cell), grouped(least.least as usize));
        out += &format!("| {name} | {setting} | {} | {least} |\n", times.join(" | "));
    }
    headed("| work | setting | ours | Curator | Kazoo | smallest backlog while ours took |", out)
}

fn kept(run: &Run) -> String {
    let line = |cell: &Cell| {
        let of = |peer| {
            let figure = |name| run.median(cell, peer, name);
            let mib = |name| Some(number(figure(name)? / 1024.0));
            let all = || {
                Some(format!("{} / {} / {}", figure("threads")?, mib("size_kib")?, mib("rss_kib")?))
            };
            all().unwrap_or_else(|| missing(run, cell, peer))
        };
        let is_missed = run.median(cell, "ours", "threads").is_none_or(|threads| threads > 1.0);
        let wanted = if is_missed { "1 thread, **missed**" } else { "1 thread" };
        let figures = ["ours", "curator", "kazoo"].map(of).join(" | ");
        format!("| {} | {figures} | {wanted} |\n", rows::name(cell))
    };
    let head = "| threads / address space, MiB / resident, MiB | ours | Curator | Kazoo | wanted |";
    headed(head, rows::kept().iter().filter(|cell| run.has(cell)).map(line).collect())
}

fn growth(run: &Run) -> String {
    let line = |family: &Family| {
        let [usual, large] = rows::growth(family);
        if !run.has(&usual) {
            return None;
        }
        let (factor, of_bytes) = family.growth.factors();
        // Below its floor, a figure is mostly noise.
        let pair = |figure, unit: f64, job: f64, floor: f64| {
            let of = |cell| run.median(cell, "ours", figure).map(|value| value / unit);
            let (Some(small), Some(large)) = (of(&usual), of(&large)) else {
                let usual = of(&usual).map_or_else(|| missing(run, &usual, "ours"), number);
                return format!("{usual} → {}", missing(run, &large, "ours"));
            };
            let both = format!("{} → {}", number(small), number(large));
            match large / small {
                _ if large < floor || small == 0.0 => both,
                grown if grown > 2.0 * job => format!("{both} (**{grown:.1}**)"),
                grown => format!("{both} ({grown:.1})"),
            }
        };
        let figures = [
            pair("ms", 1.0, factor, 0.0),
            pair("heap", 1024.0, factor, 64.0),
            pair("requests", 1.0, factor, 0.0),
            pair("bytes", 1024.0, of_bytes, 0.0),
        ];
        let bytes = if of_bytes == factor { String::new() } else { format!(", bytes {of_bytes}") };
        let (job, n) = (family.job, grouped(family.usual));
        Some(format!("| {job} | {n} | {factor}{bytes} | {} |\n", figures.join(" | ")))
    };
    let head =
        "| job | usual N | the job's factor | time, ms | heap, KiB | requests | traffic, KiB |";
    match headed(head, families::all().iter().filter_map(line).collect()) {
        table if table.is_empty() => table,
        table => {
            format!("The factors are in brackets, and bold if over twice the job's.\n\n{table}")
        }
    }
}

/// A median, with a mark if it has fewer rounds than this crate's.
fn shown(run: &Run, cell: &Cell, peer: &str, figure: &str, show: fn(f64) -> String) -> String {
    let Some(median) = run.median(cell, peer, figure) else { return missing(run, cell, peer) };
    let rounds = |peer| run.values(cell, peer, "calls").len();
    let mark = if rounds(peer) < rounds("ours") { " \\*" } else { "" };
    let failed = if run.median(cell, peer, "failed").is_some() { ", and failed" } else { "" };
    format!("{}{mark}{failed}", show(median))
}

fn missing(run: &Run, cell: &Cell, peer: &str) -> String {
    match run.median(cell, peer, "late") {
        Some(_) => "too slow".to_owned(),
        None => super::missing(run, cell, peer),
    }
}

fn number(value: f64) -> String {
    if value >= 100.0 || value.fract() == 0.0 {
        grouped(value.round() as usize)
    } else {
        format!("{value:.1}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_splits_before_the_recipes() {
        let (others, recipes) = ("# Results\n\n## TLS\n", "\n## Recipes\n\n### With fsync\n");
        assert_eq!(split(&format!("{others}{recipes}")), (others, recipes));
        assert_eq!(split(others), (others, ""));
    }
}
