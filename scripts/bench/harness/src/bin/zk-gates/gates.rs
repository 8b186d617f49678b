//! Counts every gate once, and compares the counts with the recorded ones or records them.

use std::fs;
use std::process::Command;

use crate::recorded::{self, Figure};
use crate::server::Server;
use crate::{Result, callgrind, steps, strace, work};

/// The works whose allocations and requests are counted, with the number of calls. A block of the
/// command queue has 31 entries, so the numbers are multiples of that.
const COUNTED: [(&str, u64); 7] = [
    ("get", 1_984),
    ("set", 1_984),
    ("exists", 1_984),
    ("watch", 1_984),
    ("callback", 1_984),
    ("pipeget-1000", 99_200),
    ("pipeset-1000", 99_200),
];

/// The works whose system calls are counted, with the number of calls.
const TRACED: [(&str, u64); 3] = [("get", 200), ("watch", 200), ("batch-100", 200)];

/// Prints each count beside the recorded one, and fails unless all pass.
pub fn check() -> Result<()> {
    let text = fs::read_to_string(RECORDED)?;
    let recorded = recorded::parse(&text)?;
    let obstacle = strace::obstacle();
    let figures = count(obstacle.is_none())?;

    let mut failures = 0;
    println!("{:28} {:>9} {:>9}", "gate", "recorded", "counted");
    for figure in &figures {
        let Figure { name, value } = figure;
        let Some(before) = recorded.iter().find(|before| before.name == *name) else {
            return Err(format!("{name} is not recorded: use --record").into());
        };
        let passes = figure.passes(before.value);
        failures += usize::from(!passes);
        let verdict = if passes { "ok" } else { "FAILED" };
        println!("{name:28} {:9.2} {value:9.2}  {verdict}", before.value);
    }
    if let Some(why) = obstacle {
        println!("\nSKIPPED: the {} gates of system calls. {why}", TRACED.len());
    }
    if failures > 0 {
        let tools_then = text.lines().find_map(|line| line.strip_prefix(TOOLS)).unwrap_or_default();
        println!("\n{ADVICE}\nrecorded with  {tools_then}\ncounted with   {}", tools());
        return Err(format!("{failures} of {} gates failed", figures.len()).into());
    }
    println!("\n{} gates passed", figures.len());
    Ok(())
}

/// Replaces the recorded counts.
pub fn record() -> Result<()> {
    let lines: String = count(true)?.iter().map(|figure| format!("{figure}\n")).collect();
    fs::write(RECORDED, format!("{HEAD}\n{TOOLS}{}\n{lines}", tools()))?;
    println!("written to {RECORDED}: look at its diff before you commit it");
    Ok(())
}

fn count(with_system_calls: bool) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for step in steps::STEPS {
        let instructions = callgrind::count(step)?.values().sum();
        figures.push(Figure::new(recorded::INSTRUCTIONS, step, instructions, steps::TIMES));
    }
    let server = Server::start()?;
    for (name, calls) in COUNTED {
        let counted = work::count(name, &server.address, calls)?;
        figures.push(Figure::new("allocations", name, counted.allocations, calls));
        figures.push(Figure::new("requests", name, counted.requests, calls));
    }
    if with_system_calls {
        for (name, calls) in TRACED {
            let all = strace::count(name, &server.address, calls)?;
            figures.push(Figure::new("system-calls", name, strace::exact(&all), calls));
        }
    }
    Ok(figures)
}

/// Returns the versions of the tools that can change a count.
fn tools() -> String {
    let version = |program: &str| {
        let output = Command::new(program).arg("--version").output();
        let text = output.map(|out| String::from_utf8_lossy(&out.stdout).into_owned());
        text.ok().and_then(|text| text.lines().next().map(str::to_owned)).unwrap_or_default()
    };
    [version("rustc"), version("valgrind"), version("ldd")].join("; ")
}

const RECORDED: &str = "recorded.txt";
const HEAD: &str = "# The counts per call. `run --record` writes this file; README.md explains it.";
const TOOLS: &str = "# Recorded with ";
const ADVICE: &str = "\
To find the cause:          scripts/bench/gates/run top STEP, sites WORK, or calls WORK
If the change is intended, or another rustc, libc or valgrind has caused it:
                            scripts/bench/gates/run --record, and commit recorded.txt";
