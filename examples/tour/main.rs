//! A tour on a real ensemble of three servers, with several processes, some of which are killed.
//!
//! Run it: `scripts/demo`, which starts the ensemble and sets `ZK_CONNECT` (the connect string) and
//! `ZK_DIR` (the directory with each server's pid).
//!
//! The processes are workers ([`worker`]), started from this same program. They watch a
//! configuration and queue for a lock. First a lock holder is killed with `kill -9`, then one of
//! the servers. The tour prints what happens and why, and checks each of its claims. Its exit
//! status is non-zero if a claim was wrong.

mod cast;
mod ensemble;
mod stage;
mod story;
mod worker;

use std::process::ExitCode;

use crate::ensemble::Ensemble;
use crate::stage::Failure;

fn main() -> ExitCode {
    env_logger::init();
    let args: Vec<String> = std::env::args().skip(1).collect();
    let done = match args.as_slice() {
        [] => Ensemble::from_env().and_then(|ensemble| story::tell(&ensemble)),
        [role, name, servers] if role == "worker" => worker::run(name, servers).map_err(Into::into),
        _ => Err("the tour takes no arguments".into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure(why)) => {
            eprintln!("{}: {why}", args.get(1).map_or("tour", String::as_str));
            ExitCode::FAILURE
        }
    }
}
