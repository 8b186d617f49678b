//! Which processes belong to a command.
//!
//! A command with a process group of its own has the members of that group. On a terminal it shares
//! the group of zkctl with others. It then has the descendants of its first process, and those in
//! the group that have inherited its mark, an environment variable: their parents may have ended.

use std::collections::{HashMap, HashSet};

use rustix::process::{
    Pid, RawPid, Signal, kill_process, kill_process_group, test_kill_process_group,
};

use super::process_table;

pub(super) enum Members {
    Group(Pid),
    Search(Search),
}

pub(super) struct Search {
    /// `NAME=VALUE`
    mark: String,
    /// `None` once it has ended, since its id may be reused.
    first: Option<RawPid>,
    /// The group in which the mark counts; `None` for any.
    group: Option<RawPid>,
    /// The processes that were found last, with their groups.
    known: HashMap<RawPid, RawPid>,
}

/// Returns the name of a variable that marks one command. Its value is [`MARKED`].
pub(super) fn new_mark() -> String {
    format!("ZKCTL_COMMAND_{:016X}", fastrand::u64(..))
}

pub(super) const MARKED: &str = "1";

impl Members {
    /// `started` has the first process and its group, if they are known.
    pub(super) fn new(mark: &str, started: Option<(RawPid, RawPid)>) -> Self {
        let (first, group) = started.unzip();
        if first == group {
            if let Some(group) = first.and_then(Pid::from_raw) {
                return Self::Group(group);
            }
        }
        let mark = format!("{mark}={MARKED}");
        Self::Search(Search { mark, first, group, known: HashMap::new() })
    }

    /// Sends a signal to all processes. Errors mean that they have ended.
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
                search.first.is_some() || !search.known.is_empty()
            }
        }
    }
}

impl Search {
    /// Stops processes until no new one is found, since each can start others until it is stopped.
    fn stop(&mut self) {
        for round in 0..MAX_ROUNDS {
            if !self.refresh() && round > 0 {
                return;
            }
            self.signal(Signal::STOP);
        }
    }

    fn signal(&self, signal: Signal) {
        // The first process comes first, so that it does not see its children end and go on.
        let others = self.known.keys().filter(|pid| Some(**pid) != self.first);
        for pid in self.first.iter().chain(others).copied().filter_map(Pid::from_raw) {
            let _ = kill_process(pid, signal);
        }
    }

    /// Looks for the processes, and returns whether any is new. Keeps those that are known if the
    /// system does not list them.
    fn refresh(&mut self) -> bool {
        let Ok((_, entries)) = process_table::read() else { return false };
        self.first = self.first.filter(|first| entries.iter().any(|entry| entry.pid == *first));
        let roots = entries.iter().filter(|entry| {
            Some(entry.pid) == self.first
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
        let is_new = found.iter().any(|pid| !self.known.contains_key(pid));
        let found = entries.iter().filter(|entry| found.contains(&entry.pid));
        self.known = found.map(|entry| (entry.pid, entry.group)).collect();
        is_new
    }
}

/// A process of another user cannot be stopped, and may start new ones for ever.
const MAX_ROUNDS: usize = 10;
