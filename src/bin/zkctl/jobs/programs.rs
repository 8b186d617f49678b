//! Starts zkctl itself as a helper process, which needs no unsafe code between `fork` and `exec`.
//! The helper in this file becomes a command that Linux kills with its parent.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, Signal, getppid, kill_process};

use super::process_table;
use crate::failure::Failure;

/// The first argument that selects this helper program.
const TIED_PROGRAM: &str = "__tied";

/// The signal by which a [`tied`] command reports to its parent that the program cannot be started.
/// Its exit code cannot show that, because a script exits with the same codes. A process without a
/// handler ignores this signal.
pub(super) const NOT_STARTED: Signal = Signal::URG;

/// Returns a command that runs zkctl itself, without arguments.
pub(super) fn zkctl_command() -> io::Result<Command> {
    // This link works even if the executable has been replaced.
    const EXE: &str = "/proc/self/exe";
    Ok(match process_table::ps() {
        None if Path::new(EXE).exists() => Command::new(EXE),
        // Without /proc, as in a chroot, only `argv[0]` leads to the executable.
        None => Command::new(std::env::args_os().next().unwrap_or_default()),
        Some(_) => Command::new(std::env::current_exe()?),
    })
}

/// A command that Linux kills when the thread that starts it ends, for whatever reason.
pub(super) fn tied(command: &[OsString]) -> io::Result<Command> {
    let mut tied = zkctl_command()?;
    tied.arg(TIED_PROGRAM).arg(std::process::id().to_string()).args(command);
    Ok(tied)
}

/// Runs a [`tied`] command, if the arguments name one.
pub(super) fn run_helper() -> Option<ExitCode> {
    let mut args = std::env::args_os().skip(1);
    if args.next()? != OsStr::new(TIED_PROGRAM) {
        return None;
    }
    let parent = args.next().and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?));
    Some(run_tied(parent, args.next()?, args).report().into())
}

/// Only returns if the command cannot be started.
fn run_tied(
    parent: Option<Pid>,
    program: OsString,
    args: impl Iterator<Item = OsString>,
) -> Failure {
    #[cfg(target_os = "linux")]
    if process_table::ps().is_none()
        && let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
    {
        return Failure::io("prctl", error.into());
    }
    // The parent may have ended before the death signal was set.
    if getppid() != parent {
        return Failure::Child(128 + Signal::KILL.as_raw() as u8);
    }
    let error = Command::new(&program).args(args).exec();
    if let Some(parent) = parent {
        let _ = kill_process(parent, NOT_STARTED);
    }
    Failure::not_started(&program, error)
}
