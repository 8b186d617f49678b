//! Runs the scenarios of the deterministic simulation. See `scripts/simulate --help`.
//!
//! | question | file |
//! |---|---|
//! | which servers and options does a seed get? | `world.rs` |
//! | what does the operator do? | `operator.rs` |
//! | how does a client lose its server at its turn? | `turn_faults.rs` |
//! | does a holder read what the former holder wrote? | `counter.rs` |
//! | how many guards say that they hold, and do their polls notice a deletion? | `holders.rs` |
//! | what do the processes do, and what is checked? | `scenarios/` |

/// Fails the seed under the name of a check, unless the condition is true.
macro_rules! ensure {
    ($sim:expr, $check:literal, $condition:expr, $($message:tt)+) => {
        if !$condition {
            $sim.fail($check, format_args!($($message)+));
        }
    };
}

mod counter;
mod holders;
mod operator;
mod scenarios;
mod turn_faults;
mod world;

use std::process::ExitCode;
use std::time::Duration;

use zookeeper_sim::{Report, Runner};

const USAGE: &str = "\
scripts/simulate [OPTIONS] [SCENARIO]

Runs seeds of the deterministic simulation, spread over all scenarios or all for one.
Exits with 1 if a seed fails. The last line has the counts, and a digest of all runs.

  --first SEED     the first seed (0)
  --seeds N        how many seeds (1000)
  --minutes N      begin no seed after this time
  --jobs N         how many seeds run at a time (the number of cores)
  --failures N     go on until N seeds have failed (1)
  --replay N       run one seed in N twice, and compare the runs (50; 0 is never)
  --faults LIST    drop all other faults, as the command after a failure does
  --events N       how many events a failure shows (30)
  --coverage       count the rare cases that the seeds have reached, and fail if one never was
  --list           name the scenarios";

fn main() -> ExitCode {
    run().unwrap_or_else(|why| {
        eprintln!("simulate: {why}");
        ExitCode::from(2)
    })
}

fn run() -> Result<ExitCode, String> {
    let scenarios = scenarios::all();
    let (mut first, mut seeds, mut with_coverage, mut only) = (0_u64, 1000, false, None);
    let mut options: Vec<Box<dyn FnOnce(Runner) -> Runner>> = Vec::new();
    let mut args = std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or_else(|| format!("{arg} needs a value"));
        let mut number = || {
            let text = value()?;
            text.parse::<u64>().map_err(|_| format!("{arg} needs a whole number, not {text:?}"))
        };
        match arg.as_str() {
            "--first" => first = number()?,
            "--seeds" => seeds = number()?,
            "--minutes" | "--jobs" | "--failures" | "--replay" | "--events" => {
                let number = number()?;
                options.push(Box::new(move |runner| match arg.as_str() {
                    "--minutes" => {
                        runner.stop_after(Duration::from_secs(number.saturating_mul(60)))
                    }
                    "--jobs" => runner.jobs(number as usize),
                    "--failures" => runner.max_failures(number as usize),
                    "--replay" => runner.replay_one_in(number),
                    _ => runner.events(number as usize),
                }));
            }
            "--faults" => {
                let list = value()?;
                options.push(Box::new(move |runner| runner.faults(&list)));
            }
            "--coverage" => with_coverage = true,
            "--list" => {
                scenarios.iter().for_each(|(name, _)| println!("{name}"));
                return Ok(ExitCode::SUCCESS);
            }
            "--help" | "-h" => {
                println!("{USAGE}");
                return Ok(ExitCode::SUCCESS);
            }
            _ if arg.starts_with('-') => return Err(format!("unknown option {arg}; see --help")),
            _ if only.is_some() => return Err("name at most one scenario".to_owned()),
            _ => only = Some(arg),
        }
    }
    let end = first.checked_add(seeds).ok_or("the seeds must stay below 2^64 - 1")?;
    let mut runner = options.into_iter().fold(Runner::new(first..end), |runner, set| set(runner));
    if let Some(only) = only {
        runner = runner.only(&only);
    }
    let report = runner.run(&scenarios).map_err(|error| error.to_string())?;
    Ok(print(&report, with_coverage))
}

fn print(report: &Report, with_coverage: bool) -> ExitCode {
    for ((scenario, case), seeds) in report.reached.iter().filter(|_| with_coverage) {
        let mark = if *seeds == 0 { "NEVER REACHED: " } else { "" };
        println!("{seeds:7} {mark}{scenario}: {case}");
    }
    for (number, failure) in report.failures.iter().enumerate().rev() {
        let (scenario, seed) = (&failure.scenario, failure.seed);
        if number > 0 {
            println!("{scenario}: seed {seed} fails {:?} {}", failure.check, failure.message);
            continue;
        }
        let faults = failure.faults.as_ref().map(|list| format!(" --faults '{list}'"));
        let faults = faults.unwrap_or_default();
        print!("{scenario}: {failure}");
        println!("to repeat it: scripts/simulate --first {seed} --seeds 1{faults} {scenario}");
    }
    println!("{report}");
    let lacks_coverage = with_coverage && report.never_reached().next().is_some();
    if report.failures.is_empty() && !lacks_coverage {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
