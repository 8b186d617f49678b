//! A command whose [members](super::members) and [steps under `timeout`](super::timeouts) are ended,
//! and whose daemons survive. This is for systems without a subreaper or /proc, such as macOS.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus};
use std::thread;

use crossbeam_channel::{Receiver, bounded};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::background::BackgroundGroup;
use super::job::{Job, JobSetup, POLL_INTERVAL};
use super::members::ProcessSet;
use super::programs;
use super::timeouts::Timeouts;
use super::watchdog::Watchdog;

pub(super) struct GroupJob {
    first: Child,
    first_ended: Receiver<()>,
    members: ProcessSet,
    /// Whether the members have ended, so that only the steps can be left.
    have_members_ended: bool,
    timeouts: Timeouts,
    /// Kills the members and the steps under `timeout` if this process is killed.
    watchdog: Watchdog,
}

impl GroupJob {
    /// Starts the command with `spawn`.
    pub(super) fn start(
        setup: JobSetup<'_>,
        spawn: impl FnOnce(Command) -> io::Result<Child>,
    ) -> io::Result<Self> {
        let JobSetup { command, mark, shared_group, background, helper_input, .. } = setup;
        let mut watchdog = Watchdog::start(mark, helper_input)?;
        let first = programs::tied(command).and_then(spawn).inspect_err(|_| watchdog.end())?;
        let pid = Pid::from_child(&first);
        let group = shared_group.unwrap_or_else(|| pid.as_raw_pid());
        watchdog.watch(pid.as_raw_pid(), group);
        let (sender, first_ended) = bounded(1);
        thread::spawn(move || {
            wait_for_end(pid, background.as_deref());
            let _ = sender.send(());
        });
        Ok(Self {
            first,
            first_ended,
            members: ProcessSet::new(mark, Some((pid.as_raw_pid(), group))),
            have_members_ended: false,
            timeouts: Timeouts::new(mark, group),
            watchdog,
        })
    }
}

impl Job for GroupJob {
    fn first_ended(&self) -> Receiver<()> {
        self.first_ended.clone()
    }

    fn wait_for_first(&mut self) -> io::Result<ExitStatus> {
        self.first.wait()
    }

    fn has_exited(&mut self) -> bool {
        matches!(self.first.try_wait(), Ok(Some(status)) if status.code().is_some())
    }

    fn signal_first(&mut self, signal: Signal) {
        if matches!(self.first.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(&self.first), signal);
        }
    }

    fn signal(&mut self, signal: Signal) {
        self.members.signal(signal);
    }

    /// Sends SIGTERM to the steps once the members have ended. The members come first, because they
    /// may run a clean-up under `timeout`.
    fn is_running(&mut self) -> bool {
        if !self.have_members_ended {
            // Reap the first process, because a zombie would count as running.
            let was_killed = self.first.wait().is_ok_and(|status| status.signal().is_some());
            if self.members.is_running() {
                return true;
            }
            self.have_members_ended = true;
            // A script that has handled the signal may have left a clean-up in the background.
            if was_killed {
                self.timeouts.terminate();
            }
        }
        self.timeouts.is_running()
    }

    fn kill(&mut self) {
        // The members come first, because a slow `ps` delays the search for the steps.
        self.members.signal(Signal::KILL);
        self.timeouts.kill();
    }

    fn close(&mut self) {
        self.watchdog.end();
    }
}

/// Waits until the process has ended, without reaping it, so that its pid is not reused before
/// `wait`.
fn wait_for_end(pid: Pid, background: Option<&BackgroundGroup>) {
    let wait = |options| waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED | options);
    loop {
        match wait(WaitIdOptions::EXITED | WaitIdOptions::NOWAIT) {
            Err(Errno::INTR) => {}
            // macOS may also report that the process was continued.
            Ok(Some(status)) if status.stopped() || status.continued() => {
                // Without `NOWAIT`, so that each stop is reported once.
                let stop = wait(WaitIdOptions::NOHANG).ok().flatten();
                let signal = stop.and_then(|stop| stop.stopping_signal());
                if let Some((background, signal)) = background.zip(signal) {
                    background.on_stop(pid, signal);
                }
                thread::sleep(POLL_INTERVAL);
            }
            _ => return,
        }
    }
}
