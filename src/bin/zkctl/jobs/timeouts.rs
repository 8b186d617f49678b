//! The steps that a command runs under `timeout`.
//!
//! That program moves to a process group of its own, so no signal to the command reaches it. Only
//! its name distinguishes it from a daemon, which must survive.
//!
//! This module never pauses a step: after a pause across groups, `sudo` can hang, and a shell with
//! `set -m` can skip a step.

use std::collections::HashSet;

use rustix::process::{Pid, RawPid, Signal, kill_process, kill_process_group};

use super::members::MARK_VALUE;
use super::process_table::{self, Process};

/// Use it only while the command is being ended, because the numbers of groups are reused.
pub(super) struct Timeouts {
    /// The environment variable that marks the command's processes, as `NAME=VALUE`.
    mark: String,
    command_group: RawPid,
    /// The groups that have processes. Each has the pid of its `timeout`, which it can outlive.
    groups: HashSet<RawPid>,
}

impl Timeouts {
    pub(super) fn new(mark: &str, command_group: RawPid) -> Self {
        Self { mark: format!("{mark}={MARK_VALUE}"), command_group, groups: HashSet::new() }
    }

    /// Sends SIGTERM to each `timeout`, which passes it on. A signal to the whole group would reach
    /// the work twice.
    pub(super) fn terminate(&mut self) {
        self.refresh();
        for pid in self.pids() {
            let _ = kill_process(pid, Signal::TERM);
        }
    }

    pub(super) fn is_running(&mut self) -> bool {
        self.refresh();
        !self.groups.is_empty()
    }

    /// Kills the groups, until no new one is found: a step can run a `timeout` too.
    pub(super) fn kill(&mut self) {
        for _ in 0..MAX_ROUNDS {
            for group in self.pids() {
                let _ = kill_process_group(group, Signal::KILL);
            }
            if !self.refresh() {
                return;
            }
        }
    }

    fn pids(&self) -> impl Iterator<Item = Pid> {
        self.groups.iter().copied().filter_map(Pid::from_raw)
    }

    /// Updates `groups`, and returns whether a new one was found.
    fn refresh(&mut self) -> bool {
        let Ok((_, all)) = process_table::read() else { return false };
        self.groups.retain(|group| all.iter().any(|process| process.group == *group));
        let known_count = self.groups.len();
        for process in &all {
            if self.is_timeout_of_job(process, &all) {
                self.groups.insert(process.group);
            }
        }
        self.groups.len() > known_count
    }

    /// Whether `process` is a `timeout` of the command, and not of a daemon that it has started.
    fn is_timeout_of_job(&self, process: &Process, all: &[Process]) -> bool {
        let is_daemon = |parent: &Process| {
            parent.group != self.command_group
                && !self.groups.contains(&parent.group)
                && parent.has_variable(&self.mark)
        };
        matches!(&*process.name, "timeout" | "gtimeout")
            && process.pid == process.group
            && process.group != self.command_group
            && process.has_variable(&self.mark)
            && process.is_in_own_session(all)
            && !all.iter().any(|parent| parent.pid == process.parent && is_daemon(parent))
    }
}

/// A process of another user cannot be killed, and may start new steps for ever.
const MAX_ROUNDS: usize = 10;
