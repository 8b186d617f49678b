//! Helper processes of `lock`: one that Linux kills with its parent, and a watchdog. zkctl starts
//! itself as such a process, which needs no unsafe code between `fork` and `exec`.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};

use rustix::process::{Pid, RawPid, Signal, getppid};

use super::members::Members;
use super::process_table;
use crate::failure::Failure;

/// The names of the programs, as their first argument.
const TIED: &str = "__tied";
const WATCHDOG: &str = "__watchdog";

/// This program without its options.
fn own() -> io::Result<Command> {
    // It is there even if the file has been replaced.
    const EXE: &str = "/proc/self/exe";
    Ok(match process_table::ps() {
        None if Path::new(EXE).exists() => Command::new(EXE),
        // Without /proc, as in a chroot, only the name by which it was started leads to its file.
        None => Command::new(std::env::args_os().next().unwrap_or_default()),
        Some(_) => Command::new(std::env::current_exe()?),
    })
}

/// A command that Linux kills when the thread that starts it ends, for whatever reason.
pub(super) fn tied(command: &[OsString]) -> io::Result<Command> {
    let mut tied = own()?;
    tied.arg(TIED).arg(std::process::id().to_string()).args(command);
    Ok(tied)
}

/// A process that kills all processes of a command when its stdin ends before [`Watchdog::end`].
///
/// Linux only kills the first process of a [`tied`] command, and macOS none.
pub(super) struct Watchdog(Child);

/// What the watchdog reads last if it has nothing to do.
const ENDED: &str = "ended";

impl Watchdog {
    /// Starts it before the command with this mark, which thus never runs without one.
    pub(super) fn start(mark: &str) -> io::Result<Self> {
        let mut watchdog = own()?;
        watchdog.args([WATCHDOG, mark]);
        // It prints nothing. Its outputs are pipes, because a chroot may have no /dev/null.
        watchdog.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Signals from the terminal, such as Ctrl-C, must not reach it.
        watchdog.process_group(0).spawn().map(Self)
    }

    /// Names the first process of the command, and its group.
    pub(super) fn watch(&mut self, first: RawPid, group: RawPid) {
        self.send(&format!("{first} {group} "));
    }

    pub(super) fn end(&mut self) {
        self.send(ENDED);
        // This closes its stdin.
        let _ = self.0.wait();
    }

    fn send(&mut self, message: &str) {
        // It only fails if the watchdog has ended already.
        let _ = self.0.stdin.as_mut().map(|input| input.write_all(message.as_bytes()));
    }
}

/// Runs one of these helper programs, if the arguments select one.
pub(crate) fn run_helper() -> Option<ExitCode> {
    let mut args = std::env::args_os().skip(1);
    let program = args.next()?;
    if program == OsStr::new(TIED) {
        let parent = args.next().and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?));
        return Some(run_tied(parent, args.next()?, args).report().into());
    }
    if program == OsStr::new(WATCHDOG) {
        watch(args.next()?.to_str()?);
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
    #[cfg(target_os = "linux")]
    if process_table::ps().is_none() {
        if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
            return Failure::io("prctl", error.into());
        }
    }
    // It may have ended before.
    if getppid() != parent {
        return Failure::Child(128 + Signal::KILL.as_raw() as u8);
    }
    let error = Command::new(&program).args(args).exec();
    Failure::not_started(&program, error)
}

fn watch(mark: &str) {
    let mut messages = String::new();
    // After an error the command ends too.
    let _ = io::stdin().read_to_string(&mut messages);
    if !messages.ends_with(ENDED) {
        let mut ids = messages.split(' ').filter_map(|id| id.parse().ok());
        Members::new(mark, ids.next().zip(ids.next())).signal(Signal::KILL);
    }
}
