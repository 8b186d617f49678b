//! The helper process that is the command's parent, and inherits each orphan below it.
//!
//! It exits when it has no child. If zkctl ends before that, or is stopped beyond its
//! [deadline](crate::jobs::deadline), the subreaper kills or pauses the command's work.
//!
//! Its stdout is a socket to zkctl, because only the three standard streams can be passed to a child
//! without unsafe code. Over that socket, it gets the real stdout for the command and the socket for
//! zkctl's messages, and it sends its reports.
//!
//! The command is not among its arguments, so that it survives a `pkill -f` for the command's name.

use std::ffi::OsStr;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{self, Command, ExitCode};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::thread;

use crossbeam_channel::bounded;
use rustix::cmsg_space;
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{
    Pid, RawPid, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, getppid, kill_process, setsid,
    wait, waitid,
};

use super::daemons::{self, Purpose};
use super::descendants::{self, Descendants};
use crate::failure::Failure;
use crate::jobs::deadline::{Event, Events};
use crate::jobs::members::ProcessSet;
use crate::jobs::messages::{Action, FirstEnd, Message, Reader, Report, Sparing, Writer};
use crate::jobs::{process_table, programs};
use crate::signals::{Signals, ignores_hangup};

/// The first argument that selects this helper program.
const PROGRAM: &str = "__subreaper";

/// How the first process has ended, for the thread that guards the deadline.
static FIRST_END: OnceLock<FirstEnd> = OnceLock::new();

/// Returns the program of a subreaper that reads zkctl's messages from `input`, and its reports. If
/// the command is to have its own process group, start the subreaper in a group of its own too.
pub(super) fn prepare(input: OwnedFd) -> io::Result<(Command, Reader<Report>)> {
    let (own_end, other_end) = UnixStream::pair()?;
    send_descriptors(&own_end, [io::stdout().as_fd(), input.as_fd()])?;
    let mut program = programs::zkctl_command()?;
    program.arg(PROGRAM).stdout(OwnedFd::from(other_end));
    Ok((program, Reader::new(own_end)))
}

fn send_descriptors(socket: impl AsFd, descriptors: [BorrowedFd<'_>; 2]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(socket, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

fn receive_descriptors(socket: impl AsFd) -> io::Result<[OwnedFd; 2]> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::empty())?;
    let descriptors = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut all) => Some([all.next()?, all.next()?]),
        _ => None,
    });
    let descriptors = descriptors.ok_or_else(|| io::Error::other("zkctl has sent no stdout"))?;
    for descriptor in &descriptors {
        fcntl_setfd(descriptor, FdFlags::CLOEXEC)?;
    }
    Ok(descriptors)
}

/// Runs the subreaper, if the arguments name it.
pub(in crate::jobs) fn run_helper() -> Option<ExitCode> {
    if std::env::args_os().nth(1)? != OsStr::new(PROGRAM) {
        return None;
    }
    let failed = |error| Failure::io("cannot start a process", error);
    let ended = pass_signals_to_zkctl().and_then(|()| run().map_err(failed));
    Some(ended.map_or_else(|failure| failure.report().into(), |()| ExitCode::SUCCESS))
}

/// Lets a script's `kill $PPID` reach zkctl, as it does without a subreaper in between.
fn pass_signals_to_zkctl() -> Result<(), Failure> {
    let signals = Signals::start()?.take();
    let zkctl = getppid();
    let pass = move || {
        for signal in signals.iter().filter_map(Signal::from_named_raw) {
            if let Some(zkctl) = zkctl.filter(|pid| getppid() == Some(*pid)) {
                let _ = kill_process(zkctl, signal);
            }
        }
    };
    thread::Builder::new().spawn(pass).map(drop).map_err(|error| Failure::io("signals", error))
}

fn run() -> io::Result<()> {
    let reports = Writer::new(io::stdout().as_fd().try_clone_to_owned()?);
    let has_failed_to_start = Arc::default();
    signal_hook::flag::register(programs::NOT_STARTED.as_raw(), Arc::clone(&has_failed_to_start))?;
    match start_command() {
        Ok(first) => {
            reports.send(&Report::Started { pid: first.as_raw_pid() });
            reap_children(first, &reports, &has_failed_to_start)?;
        }
        // zkctl prints the error, because only it knows the line of a batch.
        Err(error) => reports.send(&Report::NotStarted { error: error.to_string() }),
    }
    Ok(())
}

/// Returns the pid of the first process.
fn start_command() -> io::Result<Pid> {
    let [stdout, input] = receive_descriptors(io::stdout())?;
    let mut events = Events::new(input);
    let mut sparing = Sparing::default();
    let (command, shared_group, mark) = loop {
        match events.next() {
            Some(Event::Received(Message::Run { command, shared_group, mark })) => {
                break (command, shared_group, mark);
            }
            Some(Event::Received(Message::Spare(chosen))) => sparing.add(chosen),
            Some(Event::Received(_)) => {}
            Some(Event::Missed(_)) | None => return Err(io::Error::other("zkctl was stopped")),
        }
    };
    let mut tied = programs::tied(&command)?;
    tied.stdout(stdout);
    become_subreaper()?;
    let session = process_table::own_session();
    let (start_sender, started) = bounded(1);
    // The thread comes first, so that nothing can fail once the command runs.
    thread::Builder::new().spawn(move || {
        let Ok(first) = started.recv() else { return };
        let list = || Descendants::of(getpid(), Some(first), shared_group, session);
        guard(events, sparing, list, || members(&mark, first, shared_group));
        process::exit(128 + Signal::KILL.as_raw());
    })?;

    if shared_group.is_none() {
        tied.process_group(0);
        // No hang-up reaches that group, so it needs no `nohup` of zkctl's caller. With a handler
        // here, the command gets the default action, and only its own `nohup` marks a daemon.
        signal_hook::flag::register(Signal::HUP.as_raw(), Arc::default())?;
    }
    let first = Pid::from_child(&tied.spawn()?);
    let _ = start_sender.send(first);
    if shared_group.is_some() {
        // A signal to zkctl's group must not reach the subreaper. It leaves the whole session,
        // because a parent in another group of the session would let Ctrl-Z stop a group that no
        // shell can resume, as under `ssh -t`.
        let _ = setsid();
    }
    Ok(first)
}

/// Acts at each missed deadline, and kills the command's work when zkctl has ended.
fn guard(
    events: Events,
    mut sparing: Sparing,
    list: impl Fn() -> Descendants,
    members: impl Fn() -> ProcessSet,
) {
    let work = |sparing: &Sparing| {
        daemons::leave_out(list(), Purpose::Signal, sparing, FIRST_END.get().copied())
    };
    let kill =
        |sparing: &mut Sparing| descendants::kill_all(|| Some(work(sparing).recorded_in(sparing)));
    let mut paused: Option<ProcessSet> = None;
    for event in events {
        match event {
            Event::Received(Message::Spare(chosen)) => sparing.add(chosen),
            Event::Received(Message::Deadline(deadline)) if deadline.is_held => {
                // zkctl does not know of this pause, and may have sent its own SIGCONT before it.
                if let Some(mut members) = paused.take() {
                    members.signal(Signal::CONT);
                }
            }
            Event::Received(_) => {}
            // It stays after that, so that zkctl can name what could not be killed.
            Event::Missed(deadline) if deadline.action == Action::Kill => {
                kill(&mut sparing);
            }
            Event::Missed(_) if work(&sparing).are_all_spared() => {}
            Event::Missed(_) => paused.insert(members()).signal(Signal::STOP),
        }
    }
    kill(&mut sparing);
}

/// The processes that a pause stops.
pub(super) fn members(mark: &str, first: Pid, shared_group: Option<RawPid>) -> ProcessSet {
    let first = first.as_raw_pid();
    ProcessSet::new(mark, Some((first, shared_group.unwrap_or(first))))
}

/// Returns when no child is left.
fn reap_children(
    first: Pid,
    reports: &Writer<Report>,
    has_failed_to_start: &AtomicBool,
) -> io::Result<()> {
    let mut awaited = Some(first);
    loop {
        // /proc shows what a process has ignored only until it is reaped.
        let any_change = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        let _ = waitid(WaitId::All, any_change);
        let has_ignored_hangup = awaited.is_some_and(|first| ignores_hangup(first.as_raw_pid()));
        match wait(WaitOptions::UNTRACED | WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if Some(pid) == awaited => match status.stopping_signal() {
                Some(signal) => reports.send(&Report::Stopped { signal }),
                None => {
                    let any = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
                    let end = FirstEnd {
                        wait_status: status.as_raw(),
                        has_started: !has_failed_to_start.load(SeqCst),
                        was_last: matches!(waitid(WaitId::All, any), Err(Errno::CHILD)),
                        has_ignored_hangup,
                    };
                    reports.send(&Report::Ended(*FIRST_END.get_or_init(|| end)));
                    awaited = None;
                }
            },
            Ok(_) | Err(Errno::INTR) => {}
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Fails if the kernel has no subreapers.
pub(super) fn check_support() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::child_subreaper()?;
    Ok(())
}

fn become_subreaper() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;
    Ok(())
}
