//! The members of a command: the processes that are signalled, paused and ended together.
//!
//! If a command has its own process group, its members are that group. On a terminal, the command
//! shares zkctl's group with other processes. Its members are then the descendants of its first
//! process, and the processes in the group that have inherited its mark, an environment variable.
//! The mark finds the processes whose parents have ended.
//!
//! Any other process counts as a daemon, except the [steps under `timeout`](super::timeouts).

use std::collections::{HashMap, HashSet};

use rustix::process::{
    Pid, RawPid, Signal, kill_process, kill_process_group, test_kill_process_group,
};

use super::process_table;

pub(super) enum ProcessSet {
    Group(Pid),
    Search(ProcessSearch),
}

pub(super) struct ProcessSearch {
    /// The environment variable that marks the command's processes, as `NAME=VALUE`.
    mark: String,
    /// The command's first process. `None` after it has ended, because its pid may be reused.
    first_pid: Option<RawPid>,
    /// The process group to search for marked processes. `None` searches all groups.
    group: Option<RawPid>,
    /// The process group of each process that the last refresh found, by pid.
    known: HashMap<RawPid, RawPid>,
}

/// Returns the name of a variable that marks one command. Its value is [`MARK_VALUE`].
pub(super) fn new_mark() -> String {
    format!("ZKCTL_COMMAND_{:016X}", fastrand::u64(..))
}

pub(super) const MARK_VALUE: &str = "1";

impl ProcessSet {
    /// `started` holds the pid and the process group of the first process, if they are known.
    pub(super) fn new(mark: &str, started: Option<(RawPid, RawPid)>) -> Self {
        let (first_pid, group) = started.unzip();
        if first_pid == group
            && let Some(group) = first_pid.and_then(Pid::from_raw)
        {
            return Self::Group(group);
        }
        let mark = format!("{mark}={MARK_VALUE}");
        Self::Search(ProcessSearch { mark, first_pid, group, known: HashMap::new() })
    }

    /// Sends a signal to all processes. Ignores errors, which mean that a process has ended.
    pub(super) fn signal(&mut self, signal: Signal) {
        match self {
            Self::Group(group) => drop(kill_process_group(*group, signal)),
            Self::Search(search) => {
                match signal {
                    Signal::KILL | Signal::STOP => search.stop(),
                    _ => drop(search.refresh()),
                }
                search.signal(signal);
            }
        }
    }

    /// Whether any process may still run.
    pub(super) fn is_running(&mut self) -> bool {
        match self {
            Self::Group(group) => {
                test_kill_process_group(*group).is_ok()
                    && process_table::read().map_or(true, |(_, entries)| {
                        entries.iter().any(|entry| entry.group == group.as_raw_pid())
                    })
            }
            Self::Search(search) => {
                search.refresh();
                search.first_pid.is_some() || !search.known.is_empty()
            }
        }
    }
}

impl ProcessSearch {
    /// Sends SIGSTOP until no new process is found: a process can start more until it is stopped.
    fn stop(&mut self) {
        for round in 0..MAX_STOP_ROUNDS {
            if !self.refresh() && round > 0 {
                return;
            }
            self.signal(Signal::STOP);
        }
    }

    fn signal(&self, signal: Signal) {
        // Signal the first process before its children, so that it cannot react to their end.
        let others = self.known.keys().filter(|pid| Some(**pid) != self.first_pid);
        for pid in self.first_pid.iter().chain(others).copied().filter_map(Pid::from_raw) {
            let _ = kill_process(pid, signal);
        }
    }

    /// Updates `known`, and returns whether a new process was found. Changes nothing if the process
    /// table cannot be read.
    fn refresh(&mut self) -> bool {
        let Ok((_, entries)) = process_table::read() else { return false };
        self.first_pid = self.first_pid.filter(|pid| entries.iter().any(|entry| entry.pid == *pid));
        let roots = entries.iter().filter(|entry| {
            Some(entry.pid) == self.first_pid
                || self.known.get(&entry.pid) == Some(&entry.group)
                || (self.group.is_none_or(|group| group == entry.group)
                    && entry.has_variable(&self.mark))
        });
        let mut found: HashSet<RawPid> = roots.map(|entry| entry.pid).collect();
        let mut count = 0;
        while count < found.len() {
            count = found.len();
            for entry in &entries {
                if found.contains(&entry.parent) {
                    found.insert(entry.pid);
                }
            }
        }
        let has_new_process = found.iter().any(|pid| !self.known.contains_key(pid));
        let found = entries.iter().filter(|entry| found.contains(&entry.pid));
        self.known = found.map(|entry| (entry.pid, entry.group)).collect();
        has_new_process
    }
}

/// A process of another user cannot be stopped, and may start new processes for ever.
pub(super) const MAX_STOP_ROUNDS: usize = 10;
