//! A tour on an ensemble of three servers, with several processes, some of which are killed.
//!
//! | run it | servers |
//! |---|---|
//! | `cargo run --features testing --example tour` | those of `testing`, in this process |
//! | `scripts/demo` | Apache's, which the script starts and names in `ZK_CONNECT` and `ZK_DIR` |
//! | `cargo run --example tour -- host:port` | yours: it works in a new node, and kills no server |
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
        [] => Ensemble::own().and_then(|ensemble| story::tell(&ensemble)),
        [servers] if !servers.starts_with('-') => story::tell(&Ensemble::at(servers)),
        [role, name, servers] if role == "worker" => worker::run(name, servers).map_err(Into::into),
        _ => Err("the only argument is a connect string, such as host:2181".into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure(why)) => {
            let who = if args.len() == 3 { &args[1] } else { "tour" };
            eprintln!("{}: {why}", who);
            ExitCode::FAILURE
        }
    }
}
