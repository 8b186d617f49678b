//! Measures many cases in virtual time, and prints one line for each. `scripts/compare` runs it on
//! two commits, so it uses only calls that the last release has.
//!
//! Arguments select the cells whose names begin with one of them. Each number in `ZK_SWEEP_ROUND`
//! leads to other random choices.

mod backlogs;
mod figures;
mod jobs;
mod layouts;
mod races;
mod reads;
mod relay;
mod stalls;

use std::error::Error;
use std::process::Command;
use std::sync::Mutex;
use std::{env, thread};

use zookeeper_sim::{Runner, Sim};

use figures::{Cell, ms};

fn main() -> Result<(), Box<dyn Error>> {
    let cells = [
        races::cells(),
        stalls::cells(),
        layouts::cells(),
        reads::cells(),
        jobs::cells(),
        backlogs::cells(),
    ];
    let mut cells = cells.into_iter().flatten();
    if let Ok(name) = env::var(CELL_VARIABLE) {
        return run_cell(&cells.find(|cell| cell.name == name).ok_or("no such cell")?);
    }
    let prefixes = Vec::from_iter(env::args().skip(1));
    let mut names = Vec::from_iter(cells.map(|cell| cell.name));
    names.retain(|name| prefixes.is_empty() || prefixes.iter().any(|it| name.starts_with(it)));
    if names.is_empty() {
        return Err("no cell has such a name".into());
    }

    // A simulation starts this program again, so each cell gets a process of its own.
    let program = env::current_exe()?;
    let names = Mutex::new(names.into_iter());
    let next_name = || names.lock().unwrap().next();
    let run_cells = || {
        while let Some(name) = next_name() {
            let status = Command::new(&program).env(CELL_VARIABLE, &name).status().unwrap();
            assert!(status.success(), "the cell {name} has failed");
        }
    };
    let cores = thread::available_parallelism()?.get();
    thread::scope(|scope| (0..cores).for_each(|_| _ = scope.spawn(run_cells)));
    Ok(())
}

fn run_cell(cell: &Cell) -> Result<(), Box<dyn Error>> {
    let round = env::var("ZK_SWEEP_ROUND").map_or(Ok(0), |text| text.parse())?;
    let scenario = |sim: Sim| {
        // The client's random numbers depend on the time.
        thread::sleep(ms(round));
        // The name of a check is the way out of a simulation.
        sim.sometimes(&(cell.measure)(sim).to_string(), true);
    };
    // This seed adds the least latency.
    let report = Runner::new(0..1).jobs(1).replay_one_in(0).run(&[("sweep", &scenario)])?;
    if let Some(failure) = report.failures.first() {
        return Err(failure.to_string().into());
    }
    for (_, figures) in report.reached.keys() {
        println!("{}: {figures}", cell.name);
    }
    Ok(())
}

const CELL_VARIABLE: &str = "ZK_SWEEP_CELL";
