//! Helper processes of `lock`: one that the kernel kills with its parent, and a watchdog. zkctl
//! starts itself as such a process, which needs no unsafe code between `fork` and `exec`.

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};

use rustix::process::{Pid, Signal, getppid, kill_process_group, set_parent_process_death_signal};

use crate::failure::Failure;

/// The names of the programs, as their first argument.
const TIED: &str = "__tied";
const WATCHDOG: &str = "__watchdog";

/// The program without its options.
const OWN: &str = "/proc/self/exe";

/// A command that the kernel kills when the thread that starts it ends, for whatever reason.
pub(super) fn tied(command: &[OsString]) -> Command {
    let mut tied = Command::new(OWN);
    tied.arg(TIED).arg(std::process::id().to_string()).args(command);
    tied
}

/// A program that kills a process group when its stdin ends without a message.
///
/// The kernel only kills the first process of a [`tied`] command, and not those that a shell script
/// started.
pub(super) fn watchdog(group: Pid) -> Command {
    let mut watchdog = Command::new(OWN);
    watchdog.arg(WATCHDOG).arg(group.to_string());
    watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    // Signals from the terminal, such as Ctrl-C, must not reach it.
    watchdog.process_group(0);
    watchdog
}

/// Runs one of these helper programs, if the arguments select one.
pub(crate) fn run_helper() -> Option<ExitCode> {
    let mut args = std::env::args_os().skip(1);
    let program = args.next()?;
    let pid = |arg: Option<OsString>| Pid::from_raw(arg?.to_str()?.parse().ok()?);
    if program == OsStr::new(TIED) {
        let parent = pid(args.next());
        return Some(run_tied(parent, args.next()?, args).report().into());
    }
    if program == OsStr::new(WATCHDOG) {
        watch(pid(args.next())?);
        return Some(ExitCode::SUCCESS);
    }
    None
}

/// Only returns if the command cannot be started.
fn run_tied(
    parent: Option<Pid>,
    program: OsString,
    args: impl Iterator<Item = OsString>,
) -> Failure {
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        return Failure::io("prctl", error.into());
    }
    // It may have ended before.
    if getppid() != parent {
        return Failure::Child(128 + Signal::KILL.as_raw() as u8);
    }
    let error = Command::new(&program).args(args).exec();
    Failure::not_started(&program, error)
}

fn watch(group: Pid) {
    let message = std::io::stdin().read(&mut [0]);
    if !matches!(message, Ok(1)) {
        // An error means that there is nothing left to kill.
        let _ = kill_process_group(group, Signal::KILL);
    }
}
