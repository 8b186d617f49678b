//! Runs the commands of `lock`, `elect` and others, and ends their work before another client can get
//! the lock. `manual/zkctl_jobs.md` says which signal is sent when.
//!
//! | question | file |
//! |---|---|
//! | how do `lock` and `elect` wait, and how does zkctl keep a node without a job? | [`contender`], [`keep_alive`] |
//! | which options does a job have? | [`args`] |
//! | how long may a job go on, and when is the lock released? | [`supervisor`], with [`required_node`] |
//! | in which state is a job, and which signal follows from it? | [`processes`] |
//! | which processes belong to a job? | [`job`], [`members`], [`timeouts`]; all that run: [`process_table`] |
//! | who gets a signal on Linux, and what is a daemon? | [`tree`] |
//! | who gets it on other systems, and without /proc? | [`group`] |
//! | what happens if zkctl is stopped or killed? | [`deadline`]; the subreaper in [`tree`], or the [`watchdog`] |
//! | how does zkctl start a helper process, and talk to it? | [`programs`], [`messages`] |
//! | what if a job in the background uses the terminal? | [`background`] |

mod args;
mod background;
pub(crate) mod contender;
mod deadline;
mod group;
mod job;
pub(crate) mod keep_alive;
mod members;
mod messages;
mod process_table;
mod processes;
mod programs;
mod required_node;
mod supervisor;
mod timeouts;
mod tree;
mod watchdog;

use std::ffi::OsString;
use std::process::ExitCode;

use crossbeam_channel::select;

pub(crate) use args::{CommandArgs, LossArgs};
pub(crate) use processes::{KILL_TIMEOUT, KillPolicy, Processes};
pub(crate) use required_node::RequiredNode;
pub(crate) use supervisor::{GuardedJob, JobKind};

use crate::context::Context;
use crate::failure::Failure;

/// Runs one of zkctl's helper programs, if the arguments name one.
pub(crate) fn run_helper() -> Option<ExitCode> {
    programs::run_helper().or_else(watchdog::run_helper).or_else(tree::subreaper::run_helper)
}

/// Runs a command that does not depend on a node or a session.
pub(crate) fn run(context: &Context, command: &[OsString]) -> Result<(), Failure> {
    let signals = context.signals.take();
    let mut processes = Processes::start(context, command, &[], None, KillPolicy::default())?;
    loop {
        select! {
            recv(processes.ended) -> _ => break,
            recv(signals) -> signal => processes.forward(signal.unwrap_or_default()),
        }
    }
    let status = processes.finish()?;
    Failure::of_child(status)
}
