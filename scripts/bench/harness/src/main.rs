//! The measuring process, the measured processes, and the null server.

mod compare;
mod peers;
mod place;
mod record;
mod report;
mod rows;

use std::path::Path;
use std::process::ExitCode;

use zk_bench::{Job, Result, null_server, ours, proxy, raw};

const USAGE: &str = "\
zk-bench compare [OPTION VALUE]...      measures and reports: see scripts/bench/run
zk-bench failover [OPTION VALUE]...     the same for the table of failing servers
zk-bench report FILE.tsv                writes the report of a run again
zk-bench null-server                    answers at once; prints its address
zk-bench proxy HOST:PORT                cuts its connections at each line of input
zk-bench prepare HOST:PORT              makes the nodes that the clients read on a real server
zk-bench client PEER HOST:PORT WORK N LENGTH SIZE
                                        one measurement; prints its figures

PEER    raw | ours | ours-batch
WORK    sync-get | sync-exists | sync-set | sync-list: N threads, each waits for its answer
        sync-first | sync-new: as sync-get, of nodes that the client has not read, or without a warm-up
        sync-batch: N threads, each reads 128 nodes at once and then writes one
        sync-names: as sync-list, but the names stay in one buffer
        pipe-get | pipe-set | pipe-create: one thread, N requests in flight
        watch: N watches, set again when they fire (null server)
        lock | lock-sessions: N threads of one client, or N sessions, want one lock (real server)
        add: N threads add to one counter (real server)
        take | hold: N sessions empty a Queue, or a LockingQueue, that `zk-bench compare` fills
        pool-MS: as hold, but each item takes MS milliseconds
        failover | failover-holding: N sessions keep writing, see src/failover.rs
        growth-FAMILY: once, a job of size N, see src/ours/families.rs (real server)
        pipe-mix-N: pipe-get, where every Nth request is a set
        connect | inflight | watched | rearm | make | get-many | walk | delete | cache | members |
        registrations | caches: once; driven by words, see src/cue.rs
LENGTH  the measured time after the warm-up, such as 0.5s
SIZE    bytes of data, number of children, or backlog

With ZK_BENCH_TLS=DIR, a client uses TLS, with the certificates that scripts/zk-certificates made";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    zk_bench::exit(match args.as_slice() {
        ["compare", options @ ..] => compare::run(options),
        ["failover", options @ ..] => compare::failover::run(options),
        ["report", file] => report::write(Path::new(file)),
        ["null-server"] => null_server::run(),
        ["proxy", target] => proxy::run(target),
        ["prepare", address] => ours::prepare(address, &rows::SIZES, rows::CHILDREN),
        ["client", peer, job @ ..] => client(peer, job),
        _ => Err(USAGE.into()),
    })
}

fn client(peer: &str, job: &[&str]) -> Result<()> {
    let job = Job::parse(job)?;
    match peer {
        "raw" => raw::run(&job),
        "ours" => ours::run(&job),
        "ours-batch" => ours::run_batches(&job),
        _ => Err(USAGE.into()),
    }
}
