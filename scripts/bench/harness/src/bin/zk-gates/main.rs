//! The counting gates: the instructions, allocations, requests and system calls of a call.
//! `scripts/bench/gates/README.md` describes them.

mod allocator;
mod callgrind;
mod gates;
mod recorded;
mod server;
mod sites;
mod steps;
mod strace;
mod work;

use std::collections::BTreeMap;
use std::env;
use std::process::ExitCode;

use server::Server;
use work::Work;
use zk_bench::{Result, null_server};

#[global_allocator]
static ALLOCATOR: allocator::Counting = allocator::Counting;

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    match run(&args.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("zk-gates: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &[&str]) -> Result<()> {
    match args {
        [] => gates::check()?,
        ["--record"] => gates::record()?,
        ["top", step] => print_per_call(&callgrind::count(step)?, steps::TIMES),
        ["sites", name] => {
            let server = Server::start()?;
            work::run(Work::named(name)?, &server.address, 500, true)?;
            sites::print(500);
        }
        ["calls", name] => {
            let server = Server::start()?;
            let calls = 32_000;
            print_per_call(&strace::count(name, &server.address, calls)?, calls);
        }
        // The child processes.
        ["serve"] => null_server::run()?,
        ["step", step] => steps::run(step)?,
        ["work", name, address, calls] => {
            println!("{}", work::run(Work::named(name)?, address, calls.parse()?, false)?);
        }
        _ => return Err("unknown arguments: see scripts/bench/gates/run --help".into()),
    }
    Ok(())
}

/// Prints the total, and then the counts, largest first.
fn print_per_call(counts: &BTreeMap<String, u64>, calls: u64) {
    let print = |name: &str, count: u64| println!("{:10.3}  {name}", count as f64 / calls as f64);
    print("in all, per call", counts.values().sum());
    let mut counts: Vec<_> = counts.iter().filter(|(_, count)| **count > 0).collect();
    counts.sort_by(|a, b| b.1.cmp(a.1));
    for (name, count) in counts {
        print(name, *count);
    }
}
