//! RESULTS.md, and the figures of the project's README.

use super::comparison::{VERDICT_RULE, best, figure, missing, standing};
use super::{rounded, table};
use crate::peers::{LIBRARIES, Library, OTHER_LANGUAGES, OTHER_RUST, OURS};
use crate::record::{self, Run, Spread};
use crate::rows::{
    CONNECT, Cell, DEBIAN, FAR_LOCK, IDLE_CACHE, IDLE_POOL, MAIN, README, REAL, SLOWER,
};

pub(super) fn results(run: &Run) -> String {
    let main = rates(run, &MAIN);
    let slower = rates(run, &SLOWER);
    let setting = setting(run);
    let debian = release(run, DEBIAN);
    let commit = run.fact(record::COMMIT).unwrap_or("?");
    let calls: Vec<Cell> = MAIN.into_iter().filter(|cell| cell.work.starts_with("sync-")).collect();
    let cpu = by_library(run, &MAIN, "cpu_us_per_call", median);
    let latency = by_library(run, &calls, "p99_us", |p99| rounded(p99.median / 1e3));
    let start = start(run);
    let idle = idle_cache(run);
    let idle_pool = idle_pool(run);
    let range = |rate: Spread| format!("{}–{}", rounded(rate.min), rounded(rate.max));
    let ranges = by_library(run, &[&MAIN[..], &SLOWER].concat(), "rate", range);
    let facts: String = run.facts.iter().map(|(name, it)| format!("- {name}: {it}\n")).collect();
    format!(
        "\
# Benchmark results

Operations per second, at commit `{commit}`.
{setting}

{main}
![Operations per second of this crate and of other clients](RESULTS.svg)

- The last column divides this crate's rate by that of the fastest other client in the row.
  {VERDICT_RULE}
- A first read is of a node that the client has not read before. This crate merges repeated reads of
  small nodes, and first reads only if they are submitted at once, as by `get_many`. The other clients
  have no such call, and keep 1,000 reads in flight.
- A new client chooses among 20,000 nodes at random, and is measured from its first read. So its first
  reads give way to repeated reads during the round.
- Threads of one client share its session. This crate merges their additions, and
  passes a lock from one to the next. Separate clients have a session each, as separate processes do.
- An operation on a lock is an acquisition and a release. One on a queue removes an item.
- `zookeeper-client` is async, so tasks stand for threads; the faster of tokio's two runtimes counts.
  It has no counter, so its driver reads and writes conditionally. Java's recipes are Curator's.
- Go's client is `samuel/go-zookeeper`, as Debian ships it. Goroutines stand for threads and for requests in
  flight, and its counter is a read and a conditional write.
- Apache's C library runs with its repeated name lookup switched off.
- A dash means that the library was not measured in that row.
- Compare a ratio with [the noise](#the-noise) of its row.

`scripts/bench/run` writes this page. [README.md](README.md) describes the method and what limits the rates.

## With fsync, and over a distance

Operations per second, if the server syncs its log before it replies, as in production, or if a proxy
delays each reply. Each worker has a session of its own, and holds an item of a locking queue for the
time of a job. So 32 workers can do at most 107 jobs per second, and 100 workers 100.

A lock passes between separate clients in one round trip only from ZooKeeper 3.9 on. The row of Debian's
server, which is {debian}, shows the lock before that.

{slower}
## An idle pool

Twenty workers, each with a session of its own, wait at a locking queue that gets two jobs of 50 ms a second.
The requests are all that the workers send, including their heartbeats.

{idle_pool}
## An idle cache

The average over the whole run, while the other rows write to the server. This crate compares its nodes
with the server to find changes that an ACL has hidden; `ClientBuilder::reread_budget` sets that rate.

{idle}
## CPU time

Microseconds per operation, in all threads of the client's process.

{cpu}
## Latency

The 99th percentile of a call, in milliseconds.

{latency}
## A new process

{start}
## The noise

Operations per second in the slowest and the fastest round.

{ranges}
## The run

{facts}"
    )
}

pub(super) fn readme(run: &Run) -> String {
    let row = |cell: &Cell| {
        let rate = |libraries: &[Library]| {
            best(run, cell, libraries).map_or_else(|| missing(cell, libraries), median)
        };
        let note = if *cell == FAR_LOCK { " (needs ZooKeeper 3.9)" } else { "" };
        let name = cell.name() + note;
        vec![name, rate(&[OURS]), rate(OTHER_RUST), rate(OTHER_LANGUAGES), standing(run, cell)]
    };
    let head = [
        "per second",
        OURS.name,
        "best other Rust client",
        "best in C, Java, Go or Python",
        STANDING,
    ];
    format!("\n{}\n{}\n\n", table(&head, README.iter().map(row)), setting(run))
}

const STANDING: &str = "versus best";

/// Returns the sentence with the rounds, the machine and the server.
fn setting(run: &Run) -> String {
    let fact = |name| run.fact(name).unwrap_or("?");
    let version = release(run, REAL);
    format!(
        "Medians of {} rounds of {}; ratios are computed before rounding. The client and one \
         ZooKeeper {version} (without fsync) share {}.",
        fact(record::ROUNDS),
        fact(record::ROUND_LENGTH),
        fact(record::MACHINE),
    )
}

fn release<'a>(run: &'a Run, server: &str) -> &'a str {
    run.fact(&record::release_of(server)).unwrap_or("?")
}

fn rates(run: &Run, cells: &[Cell]) -> String {
    let row = |cell: &Cell| {
        let mut row = row(run, cell, cell.name(), "rate", median);
        row.push(standing(run, cell));
        row
    };
    table(&[head(), vec![STANDING]].concat(), cells.iter().map(row))
}

fn start(run: &Run) -> String {
    let mebibytes = |kib: Spread| rounded(kib.median / 1024.0);
    let rows = [
        row(run, &CONNECT, "from the start to the first reply, ms".into(), "connect_ms", median),
        row(run, &CONNECT, "resident memory then, MiB".into(), "rss_kib", mebibytes),
        row(run, &CONNECT, "threads then".into(), "threads", |threads| threads.median.to_string()),
    ];
    table(&head(), rows)
}

fn idle_pool(run: &Run) -> String {
    let rows = [
        row(run, &IDLE_POOL, "requests per job".into(), "requests_per_job", median),
        row(run, &IDLE_POOL, "from the put to the start of a job, ms".into(), "start_ms", median),
    ];
    table(&head(), rows)
}

fn idle_cache(run: &Run) -> String {
    let shown = LIBRARIES.map(|library| {
        let bytes = |peer: &&str| run.spread(&IDLE_CACHE, peer, "idle_bytes");
        let bytes = library.peers.iter().find_map(bytes);
        bytes.map_or_else(|| missing(&IDLE_CACHE, &[library]), median)
    });
    let title = "2,000 nodes of 1 kB: bytes received per second".to_owned();
    table(&head(), [[title].into_iter().chain(shown).collect()])
}

fn by_library(run: &Run, cells: &[Cell], name: &str, show: fn(Spread) -> String) -> String {
    table(&head(), cells.iter().map(|cell| row(run, cell, cell.name(), name, show)))
}

fn head() -> Vec<&'static str> {
    [""].into_iter().chain(LIBRARIES.map(|library| library.name)).collect()
}

/// Returns a title, and one figure of each library.
fn row(
    run: &Run,
    cell: &Cell,
    title: String,
    name: &str,
    show: fn(Spread) -> String,
) -> Vec<String> {
    let shown = LIBRARIES.map(|library| {
        figure(run, cell, &library, name).map_or_else(|| missing(cell, &[library]), show)
    });
    [title].into_iter().chain(shown).collect()
}

fn median(spread: Spread) -> String {
    rounded(spread.median)
}
