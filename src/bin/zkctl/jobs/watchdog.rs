//! The helper process that kills a command's [members](super::members) and its
//! [steps under `timeout`](super::timeouts), if zkctl is killed. It also kills or pauses the
//! command if zkctl is stopped beyond its [deadline](super::deadline).
//!
//! Linux only kills the first process of a [`tied`](programs::tied) command, and macOS none.

use std::ffi::OsStr;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ExitCode, Stdio};

use rustix::process::{RawPid, Signal};

use super::deadline::{Event, Events};
use super::members::ProcessSet;
use super::messages::{Action, HelperInput, Message, Writer};
use super::timeouts::Timeouts;
use super::{process_table, programs};

/// The first argument that selects this helper program.
const PROGRAM: &str = "__watchdog";

/// If this is dropped before [`Watchdog::end`], the watchdog kills the command.
pub(super) struct Watchdog {
    process: Child,
    input: Writer<Message>,
}

impl Watchdog {
    /// Starts the watchdog for the command with this mark. Call this first, so that the command
    /// never runs without a watchdog.
    pub(super) fn start(mark: &str, input: HelperInput) -> io::Result<Self> {
        let mut program = programs::zkctl_command()?;
        program.args([PROGRAM, mark]);
        // The watchdog prints nothing. Its outputs are pipes, because a chroot may have no
        // /dev/null.
        program.stdin(input.helper_end).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Signals from the terminal, such as Ctrl-C, must not reach the watchdog.
        Ok(Self { process: program.process_group(0).spawn()?, input: input.writer })
    }

    /// Sends the pid and the process group of the command's first process to the watchdog.
    pub(super) fn watch(&self, first: RawPid, group: RawPid) {
        self.input.send(&Message::Watch { first, group });
    }

    /// Ends the watchdog, even if it is stopped, and leaves the command alone.
    pub(super) fn end(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs the watchdog, if the arguments name it.
pub(super) fn run_helper() -> Option<ExitCode> {
    let mut args = std::env::args_os().skip(1);
    if args.next()? != OsStr::new(PROGRAM) {
        return None;
    }
    let Ok(input) = io::stdin().as_fd().try_clone_to_owned() else {
        return Some(ExitCode::FAILURE);
    };
    run(args.next()?.to_str()?, Events::new(input));
    Some(ExitCode::SUCCESS)
}

fn run(mark: &str, events: Events) {
    let mut started = None;
    let mut paused: Option<ProcessSet> = None;
    for event in events {
        let has_exited = || started.is_some_and(|(first, _)| process_table::has_exited(first));
        match event {
            Event::Received(Message::Watch { first, group }) => started = Some((first, group)),
            Event::Received(Message::Deadline(deadline)) if deadline.is_held => {
                // zkctl does not know of this pause, and may have sent its own SIGCONT before it.
                if let Some(mut members) = paused.take() {
                    members.signal(Signal::CONT);
                }
            }
            Event::Received(_) => {}
            // The background jobs of a command that exits by itself survive.
            Event::Missed(deadline) if !deadline.is_ending && has_exited() => {}
            Event::Missed(deadline) => match deadline.action {
                Action::Kill => break,
                Action::Pause => paused.insert(ProcessSet::new(mark, started)).signal(Signal::STOP),
            },
        }
    }
    ProcessSet::new(mark, started).signal(Signal::KILL);
    if let Some((_, group)) = started {
        Timeouts::new(mark, group).kill();
    }
}
