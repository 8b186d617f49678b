//! The tables of a run, in Markdown.

mod before;
mod plot;
pub mod recipes;

use std::fmt::Write;
use std::path::Path;

use zk_bench::Result;

use crate::compare::peers::{Kind, NAMES};
use crate::compare::rows::{self, Cell};
use crate::record::{Run, Spread};

/// Writes the page and the plot beside the file of figures, and the comparison with an earlier
/// commit if the run has one.
pub fn run(file: &Path) -> Result<()> {
    let run = Run::read(file)?;
    if file.to_string_lossy().ends_with("-recipes.tsv") {
        let chapter = recipes::chapter(&run);
        println!("{chapter}");
        return write(&file.with_extension("md"), &chapter);
    }
    page(&run, &file.with_extension("md"))?;
    if let Some(table) = before::table(&run) {
        write(&file.with_extension("before.md"), &table)?;
    }
    Ok(())
}

/// Writes the tables to `file`, and the plot beside it. The chapter of the recipes stays.
pub fn page(run: &Run, file: &Path) -> Result<()> {
    let run = run.without("before");
    let mut link = String::new();
    if let Some(drawn) = plot::draw(&run) {
        let plot = file.with_extension("svg");
        write(&plot, &drawn)?;
        let name = plot.file_name().unwrap_or_default().to_string_lossy();
        link = format!("\n![Calls per second on a real server]({name})\n");
    }
    let old = std::fs::read_to_string(file).unwrap_or_default();
    write(file, &(tables(&run, &link) + recipes::split(&old).1))
}

fn write(file: &Path, text: &str) -> Result<()> {
    std::fs::write(file, text)?;
    eprintln!("{}", file.display());
    Ok(())
}

/// Returns those of the cells in which other clients were measured too.
fn compared(run: &Run, mut cells: Vec<Cell>) -> Vec<Cell> {
    cells.retain(|cell| run.has_others(cell));
    cells
}

fn facts(run: &Run) -> String {
    run.facts.iter().map(|(name, value)| format!("- {name}: {value}\n")).collect()
}

fn tables(run: &Run, plot: &str) -> String {
    let mut out = format!("# Benchmark results\n\n{}", facts(run));
    out += "\nThe figures are medians of the rounds. \"CPU\" is the user and system time of the \
            client process, in\nmicroseconds per call. A dash means that the client has no such \
            call, or was not measured there.\n`scripts/bench/README.md` describes the clients and \
            the method.\n";
    out += plot;
    for (server, title) in [("real", "A real server"), ("null", "The null server")] {
        let cells: Vec<Cell> =
            rows::rates().into_iter().filter(|c| c.server == server && run.has(c)).collect();
        out += &chapter(title, rated(run, &cells) + &timed(run, &cells));
    }
    out += &chapter("Trees on a real server", trees(run));
    out += &chapter("TLS", tls(run));
    out += &chapter("The cost of a call", counts(run));
    out + &chapter("Connecting, memory and recovery", once(run))
}

/// The rates of this crate's client, and of the others where they were measured.
fn rated(run: &Run, cells: &[Cell]) -> String {
    let compared = compared(run, cells.to_vec());
    section("Beside the best other clients, calls per second (CPU)", summary(run, &compared))
        + &section("All clients, calls per second (CPU)", rates(run, &compared))
        + &section("This crate", ours(run, cells))
}

/// The latencies and the memory of all clients.
fn timed(run: &Run, cells: &[Cell]) -> String {
    let compared = compared(run, cells.to_vec());
    latencies(run, &compared) + &peaks(run, &compared)
}

/// The figures of this crate's client alone.
fn ours(run: &Run, cells: &[Cell]) -> String {
    let mut out = String::new();
    for cell in cells {
        let Some(rate) = run.spread(cell, "ours", "rate") else {
            let _ = writeln!(out, "| {} | {} | | | |", cell.name(), missing(run, cell, "ours"));
            continue;
        };
        let (name, cpu) = (cell.name(), run.median(cell, "ours", "cpu").unwrap_or(0.0));
        let _ = writeln!(
            out,
            "| {name} | {} | {}-{} | {cpu:.*} | {} |",
            short(rate.median),
            short(rate.least),
            short(rate.most),
            rounding(cpu, 1),
            latency(run, cell, "ours"),
        );
    }
    headed("| work | calls per second | min-max | CPU | median / 99th percentile, us |", out)
}

/// Work on a whole tree of a real server.
fn trees(run: &Run) -> String {
    let cells: Vec<Cell> = rows::trees().into_iter().filter(|cell| run.has(cell)).collect();
    let mut out = rated(run, &cells);
    let caches: Vec<Cell> = cells.into_iter().filter(|cell| cell.work == "cache").collect();
    let heap = |cell: &Cell, peer: &str| {
        run.spread(cell, peer, "bytes_each").map_or("-".to_owned(), |s| range("bytes_each", s))
    };
    out += &section("Heap of a cache, bytes a node beside its data", matrix(&caches, heap));
    let title = "From a cut until the cache has what changed meanwhile, ms";
    out + &section(title, matrix(&caches, figures(run, "right_ms")))
}

/// What TLS costs each client.
fn tls(run: &Run) -> String {
    let mut out = String::new();
    for pair in rows::tls().chunks(2) {
        let [plain, tls] = pair else { continue };
        for peer in NAMES {
            let median = |cell, figure| run.median(cell, peer, figure);
            let ratio =
                |figure| Some(format!("{:.2}", median(tls, figure)? / median(plain, figure)?));
            let (Some(cpu), Some(rate)) = (ratio("cpu"), ratio("rate")) else { continue };
            let (work, without) = (plain.name(), rate_cpu(run, plain, peer));
            let with = rate_cpu(run, tls, peer);
            // The CPU time of the plain connection and of the cipher.
            let floor = median(plain, "cpu").zip(run.median(tls, "cipher", "cpu"));
            let floor = floor
                .map_or("-".to_owned(), |(plain, cipher)| format!("{:.2}", 1.0 + cipher / plain));
            let _ = writeln!(
                out,
                "| {work} | {peer} | {without} | {with} | {cpu} | {floor} | {rate} |"
            );
        }
    }
    let head = "| work | client | plain | TLS | CPU, TLS / plain | with the cipher alone | \
                rate, TLS / plain |";
    section("A real server, calls per second (CPU)", headed(head, out))
}

/// Compares this crate's client with the floor, and with the best of the others.
fn summary(run: &Run, cells: &[Cell]) -> String {
    let mut out = String::new();
    for cell in cells {
        let rate = |peer: &str| run.median(cell, peer, "rate");
        let best = |kind: Kind| {
            let peers = NAMES.into_iter().filter(|name| Kind::of(name) == kind);
            let rated = peers.filter_map(|peer| Some((peer, rate(peer)?)));
            rated.max_by(|(_, a), (_, b)| a.total_cmp(b))
        };
        let ours = rate("ours");
        let ratio = |other: Option<f64>| match (ours, other) {
            (Some(ours), Some(other)) => format!("{:.2}", ours / other),
            _ => "-".to_owned(),
        };
        let named = |best: Option<(&str, f64)>| match best {
            Some((peer, _)) => format!("{peer} {}", rate_cpu(run, cell, peer)),
            None => "-".to_owned(),
        };
        let (threads, tasks) = (best(Kind::Threads), best(Kind::Tasks));
        let _ = writeln!(
            out,
            "| {} | {} | {} | {} | {} | {} | {} |",
            cell.name(),
            rate_cpu(run, cell, "raw"),
            rate_cpu(run, cell, "ours"),
            named(threads),
            ratio(threads.map(|(_, rate)| rate)),
            named(tasks),
            ratio(tasks.map(|(_, rate)| rate)),
        );
    }
    let head =
        "| work | raw | ours | best with threads | ours / it | best with tasks | ours / it |";
    headed(head, out)
}

fn rates(run: &Run, cells: &[Cell]) -> String {
    matrix(cells, |cell, peer| rate_cpu(run, cell, peer))
}

fn latencies(run: &Run, cells: &[Cell]) -> String {
    let timed: Vec<Cell> = cells
        .iter()
        .filter(|cell| cell.work.starts_with("sync-") || ["lock", "beside"].contains(&cell.work))
        .cloned()
        .collect();
    let show = |cell: &Cell, peer: &str| latency(run, cell, peer);
    section("How long a call takes, median / 99th percentile, us", matrix(&timed, show))
}

fn latency(run: &Run, cell: &Cell, peer: &str) -> String {
    let percentile = |figure| run.median(cell, peer, figure);
    match (percentile("p50_us"), percentile("p99_us")) {
        (Some(p50), Some(p99)) => format!("{} / {}", micros(p50), micros(p99)),
        _ => "-".to_owned(),
    }
}

fn peaks(run: &Run, cells: &[Cell]) -> String {
    let show = |cell: &Cell, peer: &str| {
        let kib = run.median(cell, peer, "peak_kib");
        kib.map_or("-".to_owned(), |kib| format!("{:.1}", kib / 1024.0))
    };
    section("Peak memory of the process, MiB", matrix(cells, show))
}

/// The table of counts.
fn counts(run: &Run) -> String {
    let cells = |way: &str| -> Vec<Cell> {
        let cells = rows::once().into_iter();
        cells.filter(|cell| cell.work.starts_with(way) && run.has(cell)).collect()
    };
    let figure = |name: &'static str, digits: usize| {
        move |cell: &Cell, peer: &str| {
            let value = run.median(cell, peer, name);
            value.map_or("-".to_owned(), |value| format!("{value:.*}", rounding(value, digits)))
        }
    };
    let mut out = String::new();
    let title = "System calls per call, all threads (strace)";
    out += &section(title, matrix(&cells("count-"), figure("syscalls", 1)));
    let title = "Allocations per call, all threads (valgrind)";
    out += &section(title, matrix(&cells("count-"), figure("allocations", 2)));
    let title = "CPU time of the real server per call, us";
    out += &section(title, matrix(&cells("served-"), figure("server_us", 1)));
    let rated: Vec<Cell> = rows::rates()
        .into_iter()
        .filter(|c| c.server == "null" && c.size == 100 && c.work.ends_with("-get") && run.has(c))
        .collect();
    let title = "Context switches per call, of the client";
    out += &section(title, matrix(&rated, figure("per_call_switches", 1)));
    out
}

/// The table of the work that each process does once.
fn once(run: &Run) -> String {
    let mut out = String::new();
    for (figure, title, works) in [
        ("connect_ms", "From the start of the process to the first answer, ms", &["connect"][..]),
        ("rss_kib", "Memory after the first answer, KiB (RSS)", &["connect"]),
        ("threads", "Threads after the first answer", &["connect"]),
        ("bytes_each", "Bytes per call in flight, per watch (RSS)", &["inflight", "watched"]),
        ("drain_ms", "Then all of them answered, ms", &["inflight"]),
        ("resumed_ms", "From the cut to the session resumed, ms", &["rearm"]),
        ("answered_ms", "From the cut to the next answer, ms", &["rearm"]),
        ("watches", "Watches that the server then has", &["rearm"]),
    ] {
        let cells: Vec<Cell> = rows::once()
            .into_iter()
            .filter(|cell| works.contains(&cell.work) && run.has(cell))
            .map(|cell| Cell { size: 100, ..cell })
            .collect();
        out += &section(title, matrix(&cells, figures(run, figure)));
    }
    out
}

/// Shows a figure, or "never" for a client that did not get so far.
fn figures<'a>(run: &'a Run, figure: &'a str) -> impl Fn(&Cell, &str) -> String + 'a {
    move |cell, peer| match (run.spread(cell, peer, figure), run.median(cell, peer, "never")) {
        (Some(spread), None) => range(figure, spread),
        (Some(spread), Some(_)) => format!("{}, then never", range(figure, spread)),
        (None, Some(_)) => "never".to_owned(),
        (None, None) => missing(run, cell, peer),
    }
}

/// The median, with the minimum and maximum if they differ.
fn range(figure: &str, spread: Spread) -> String {
    let Spread { median, least, most } = spread;
    let number = |value: f64| format!("{value:.*}", rounding(value, 1));
    if figure == "watches" || figure == "threads" || number(least) == number(most) {
        return number(median);
    }
    format!("{} ({}-{})", number(median), number(least), number(most))
}

/// Fewer digits for large figures.
fn rounding(value: f64, digits: usize) -> usize {
    match value {
        v if v >= 1000.0 => 0,
        v if v >= 10.0 || v == 0.0 => digits.min(1),
        v if v >= 0.1 => digits.max(2),
        _ => 4,
    }
}

fn chapter(title: &str, sections: String) -> String {
    if sections.is_empty() { sections } else { format!("\n## {title}\n{sections}") }
}

/// Puts the head above the rows of a table, if there are any.
fn headed(head: &str, rows: String) -> String {
    let rule = "---|".repeat(head.matches('|').count() - 1);
    if rows.is_empty() { rows } else { format!("{head}\n|{rule}\n{rows}") }
}

fn section(title: &str, table: String) -> String {
    if table.is_empty() { table } else { format!("\n### {title}\n\n{table}") }
}

/// A table with a row for each kind of work, and a column for each client that has a figure.
fn matrix(cells: &[Cell], show: impl Fn(&Cell, &str) -> String) -> String {
    let told = |peer: &&str| cells.iter().any(|cell| show(cell, peer) != "-");
    let peers: Vec<&str> = NAMES.into_iter().filter(|peer| told(peer)).collect();
    if cells.is_empty() || peers.is_empty() {
        return String::new();
    }
    let mut out =
        format!("| work | {} |\n|---|{}\n", peers.join(" | "), "---|".repeat(peers.len()));
    let servers: Vec<&str> = cells.iter().map(|cell| cell.server).collect();
    let mixed = servers.contains(&"null") && servers.contains(&"real");
    for cell in cells {
        let _ = write!(out, "| {}", cell.name());
        if mixed {
            let _ = write!(out, " ({})", cell.server);
        }
        for peer in &peers {
            let _ = write!(out, " | {}", show(cell, peer));
        }
        out += " |\n";
    }
    out
}

fn rate_cpu(run: &Run, cell: &Cell, peer: &str) -> String {
    match (run.median(cell, peer, "rate"), run.median(cell, peer, "cpu")) {
        (Some(rate), Some(cpu)) => format!("{} ({cpu:.*})", short(rate), rounding(cpu, 1)),
        _ => missing(run, cell, peer),
    }
}

fn missing(run: &Run, cell: &Cell, peer: &str) -> String {
    let failed = run.median(cell, peer, "failed").is_some();
    if failed { "failed".to_owned() } else { "-".to_owned() }
}

/// 1.23 M, 45.6 k, 789.
fn short(rate: f64) -> String {
    match rate {
        r if r >= 1e6 => format!("{:.2} M", r / 1e6),
        r if r >= 1e5 => format!("{:.0} k", r / 1e3),
        r if r >= 1e3 => format!("{:.1} k", r / 1e3),
        r => format!("{r:.0}"),
    }
}

fn micros(us: f64) -> String {
    if us >= 100.0 { format!("{us:.0}") } else { format!("{us:.1}") }
}
