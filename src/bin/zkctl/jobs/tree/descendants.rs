//! The processes below the subreaper, as /proc lists them.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::io::Errno;
use rustix::process::{
    Pid, RawPid, Signal, getpgid, getsid, kill_process, kill_process_group, test_kill_process,
};

use crate::jobs::job::POLL_INTERVAL;
use crate::jobs::members::MAX_STOP_ROUNDS;
use crate::jobs::messages::Sparing;
use crate::jobs::process_table::{self, Process};

/// Parents come before their children. The list can lack processes, because /proc changes while it
/// is read, and may hide a process together with its parent. So an empty list proves nothing.
pub(super) struct Descendants {
    pub(super) all: Vec<Descendant>,
    pub(super) first: Option<Pid>,
    pub(super) subreaper: Pid,
    /// zkctl's Unix session.
    pub(super) session: RawPid,
    /// The spared processes, which are not among `all`.
    pub(super) spared: Vec<Descendant>,
}

pub(super) struct Descendant {
    pub(super) pid: Pid,
    pub(super) parent: Pid,
    pub(super) session: RawPid,
    /// `None` if the group is unknown, or has no number in this pid namespace.
    group: Option<Pid>,
    name: String,
    /// Whether this user may not signal it.
    is_forbidden: bool,
    is_parent_forbidden: bool,
}

/// What one call of `kill` reaches.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Target {
    Group(Pid),
    Process(Pid),
}

impl Descendants {
    /// `first` is the command's first process, even if it has ended. `shared_group` is zkctl's
    /// process group, if the command has started in it, and `session` is zkctl's Unix session.
    pub(super) fn of(
        subreaper: Pid,
        first: Option<Pid>,
        shared_group: Option<RawPid>,
        session: RawPid,
    ) -> Self {
        let mut children: HashMap<RawPid, Vec<Process>> = HashMap::new();
        for process in process_table::from_proc().unwrap_or_default() {
            children.entry(process.parent).or_default().push(process);
        }
        let mut children_of = |parent: Pid, is_parent_forbidden: bool| {
            let shown = children.remove(&parent.as_raw_pid()).unwrap_or_default();
            let mut hidden = hidden_children(parent);
            hidden.retain(|pid| shown.iter().all(|child| child.pid != pid.as_raw_pid()));
            let hide = move |pid| Descendant::hidden(pid, shared_group, session);
            let hidden = hidden.into_iter().map(hide);
            let all = shown.into_iter().filter_map(Descendant::shown).chain(hidden);
            all.map(move |child| Descendant { parent, is_parent_forbidden, ..child })
        };
        let mut all = Vec::from_iter(children_of(subreaper, false));
        let mut next = 0;
        while let Some(parent) = all.get(next) {
            all.extend(children_of(parent.pid, parent.is_forbidden));
            next += 1;
        }
        Self { all, first, subreaper, session, spared: Vec::new() }
    }

    /// Whether the subreaper has children, and all are spared.
    pub(super) fn are_all_spared(&self) -> bool {
        self.all.is_empty() && !self.spared.is_empty()
    }

    /// Records that these processes and their sessions stay work. Call it before they get a signal.
    pub(super) fn recorded_in(self, sparing: &mut Sparing) -> Self {
        sparing.signalled.extend(self.all.iter().flat_map(|it| [it.pid.as_raw_pid(), it.session]));
        self
    }

    /// Leaves out the groups that have a spared member.
    fn whole_groups(&self, mut groups: HashSet<Pid>) -> HashSet<Pid> {
        self.spared.iter().filter_map(|it| it.group).for_each(|group| _ = groups.remove(&group));
        groups
    }

    /// Moves the processes outside the command's process group out of this list, and returns them.
    pub(super) fn take_outsiders(&mut self, shared_group: Option<RawPid>) -> HashSet<Pid> {
        let group = shared_group.map_or(self.first, Pid::from_raw);
        let is_inside = |it: &Descendant| it.group == group || Some(it.pid) == self.first;
        let outsiders = self.all.iter().filter(|it| !is_inside(it)).map(|it| it.pid).collect();
        self.all.retain(is_inside);
        outsiders
    }

    /// Sends SIGTERM to each of `unsignalled` that has lost its parent, which might have passed it on.
    pub(super) fn terminate_orphans(&self, unsignalled: &mut HashSet<Pid>) {
        unsignalled.retain(|pid| self.contains(*pid));
        for orphan in self.all.iter().filter(|process| process.parent == self.subreaper) {
            if unsignalled.remove(&orphan.pid) {
                Target::Process(orphan.pid).signal(Signal::TERM);
                // It passes the signal on to its whole group, which can outlive it.
                if orphan.name == "timeout" {
                    let members = self.all.iter().filter(|it| it.group == Some(orphan.pid));
                    members.for_each(|process| _ = unsignalled.remove(&process.pid));
                }
            }
        }
    }

    pub(super) fn contains(&self, pid: Pid) -> bool {
        self.all.iter().any(|process| process.pid == pid)
    }

    /// Returns a process that this user may signal.
    pub(super) fn any_to_signal(&self) -> Option<Pid> {
        self.all.iter().find(|process| !process.is_forbidden).map(|process| process.pid)
    }

    /// Whether there are processes, and this user may signal none of them.
    pub(super) fn are_all_forbidden(&self) -> bool {
        !self.all.is_empty() && self.any_to_signal().is_none()
    }

    /// Sends a signal to each process, once. The group of the first process gets it first and as a
    /// whole, so that it also reaches a member that has started since /proc was read.
    ///
    /// Other groups do not get it as a whole, because that cuts more clean-ups under `timeout` short.
    pub(super) fn signal(&self, signal: Signal) {
        let mut targets = targets(&self.all, &self.whole_groups(HashSet::from_iter(self.first)));
        targets.sort_by_key(|target| matches!(target, Target::Process(_)));
        targets.into_iter().for_each(|target| target.signal(signal));
    }

    /// Sends SIGSTOP until `list` has no new process, and returns the last list. Then no process can
    /// react to the end of another, as the reader of a pipe would, by taking half its input for the
    /// whole.
    ///
    /// Leaves out the children of processes that this user may not signal: su and sudo stop
    /// themselves when their child stops, and zkctl could not resume them.
    fn stop(mut self, mut list: impl FnMut() -> Option<Self>) -> Option<Self> {
        for _ in 0..MAX_STOP_ROUNDS {
            for process in self.all.iter().filter(|process| !process.is_parent_forbidden) {
                let _ = kill_process(process.pid, Signal::STOP);
            }
            let known = self.pids();
            self = list()?;
            if self.pids().is_subset(&known) {
                break;
            }
        }
        Some(self)
    }

    /// Kills first what [`stop`](Self::stop) has left out. Of the rest, children come before their
    /// parents, because Linux resumes a stopped group that has lost its parent.
    /// Each group that belongs to the command is killed as a whole.
    fn kill(&self) {
        let mut groups = self.pids();
        groups.extend(self.first);
        let groups = self.whole_groups(groups);
        let running = targets(self.all.iter().filter(|it| it.is_parent_forbidden), &groups);
        for target in running.into_iter().chain(targets(&self.all, &groups).into_iter().rev()) {
            target.signal(Signal::KILL);
        }
    }

    fn pids(&self) -> HashSet<Pid> {
        self.all.iter().map(|process| process.pid).collect()
    }

    /// Names the processes, if there are any.
    pub(super) fn names(&self) -> Option<String> {
        names(self.all.iter())
    }

    /// Names the spared processes in zkctl's session, which may be work, if there are any.
    pub(super) fn names_of_spared(&self) -> Option<String> {
        names(self.spared.iter().filter(|process| process.session == self.session))
    }

    /// Names the orphans and the leaders of sessions that have got no signal yet, if there are any.
    pub(super) fn names_of_late(&self, sparing: &Sparing) -> Option<String> {
        let is_late = |it: &&Descendant| {
            let is_root = it.parent == self.subreaper || it.session == it.pid.as_raw_pid();
            is_root && !it.is_forbidden && !sparing.has_signalled(it.pid)
        };
        names(self.all.iter().filter(is_late))
    }

    /// Names the processes that this user may signal, if there are any.
    pub(super) fn names_to_signal(&self) -> Option<String> {
        names(self.all.iter().filter(|process| !process.is_forbidden))
    }

    /// Names the processes that are left after [`kill_all`], and says why they are.
    pub(super) fn describe_survivors(&self) -> String {
        let forbidden = names(self.all.iter().filter(|process| process.is_forbidden));
        let forbidden = forbidden.map(|names| format!("{names}, which zkctl may not signal"));
        let stuck = self.names_to_signal().map(|names| format!("{names}, even with SIGKILL"));
        let parts: Vec<String> = forbidden.into_iter().chain(stuck).collect();
        if parts.is_empty() {
            "a process that /proc does not show".into()
        } else {
            parts.join(", and ")
        }
    }
}

impl Descendant {
    fn shown(process: Process) -> Option<Self> {
        let group = Pid::from_raw(process.group.max(0));
        Some(Self::new(Pid::from_raw(process.pid)?, group, process.session?, process.name))
    }

    fn hidden(pid: Pid, shared_group: Option<RawPid>, own_session: RawPid) -> Self {
        // In a pid namespace, zkctl's group can be 0, which rustix's `getpgid` does not expect.
        let group = if shared_group == Some(0) { None } else { getpgid(Some(pid)).ok() };
        let session = if own_session == 0 { None } else { getsid(Some(pid)).ok() };
        let session = session.map_or(own_session, Pid::as_raw_pid);
        Self::new(pid, group, session, "a hidden process".into())
    }

    fn new(pid: Pid, group: Option<Pid>, session: RawPid, name: String) -> Self {
        let is_forbidden = test_kill_process(pid) == Err(Errno::PERM);
        Self { pid, parent: pid, session, group, name, is_forbidden, is_parent_forbidden: false }
    }
}

impl Target {
    /// Ignores an error, which means that the processes have ended or may not be signalled.
    fn signal(self, signal: Signal) {
        let _ = match self {
            Self::Group(group) => kill_process_group(group, signal),
            Self::Process(pid) => kill_process(pid, signal),
        };
    }
}

/// Returns the targets that reach each process once, in their order. Each of `groups` is one target,
/// but only if a process is in it, because the number of an empty group can be reused.
fn targets<'a>(
    processes: impl IntoIterator<Item = &'a Descendant>,
    groups: &HashSet<Pid>,
) -> Vec<Target> {
    let target = |process: &Descendant| match process.group {
        Some(group) if groups.contains(&group) => Target::Group(group),
        _ => Target::Process(process.pid),
    };
    let mut seen = HashSet::new();
    processes.into_iter().map(target).filter(|target| seen.insert(*target)).collect()
}

/// With `hidepid`, /proc hides even the user's own processes, if they have file capabilities or are
/// not dumpable. The thread that has started them still lists them, if the kernel has
/// `CONFIG_PROC_CHILDREN`.
fn hidden_children(parent: Pid) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_pid()));
    let lists = threads.into_iter().flatten().flatten().map(|it| it.path().join("children"));
    let numbers: String = lists.filter_map(|path| fs::read_to_string(path).ok()).collect();
    numbers
        .split_whitespace()
        .filter(|number| fs::read(format!("/proc/{number}/stat")).is_err())
        .filter_map(|number| Pid::from_raw(number.parse().ok()?))
        .filter(|pid| test_kill_process(*pid) != Err(Errno::SRCH))
        .collect()
}

/// Repeats SIGKILL until `list` returns `None`, which it does once the subreaper has no child. Gives
/// up after [`EXIT_TIMEOUT`], or if it may signal none of the processes, and then returns those.
pub(super) fn kill_all(mut list: impl FnMut() -> Option<Descendants>) -> Option<Descendants> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    let mut is_last_round = false;
    loop {
        let all = list().filter(|all| !all.are_all_spared())?;
        if all.are_all_forbidden() || is_last_round {
            // Their groups may have members that /proc hides.
            all.kill();
            return Some(all);
        }
        // Decided before the signal, so that a zkctl that was stopped meanwhile still sends one.
        is_last_round = Instant::now() >= deadline;
        all.stop(&mut list)?.kill();
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the names and pids for one line of text, or `None` if there is no process.
fn names<'a>(mut processes: impl Iterator<Item = &'a Descendant>) -> Option<String> {
    let name =
        |it: &Descendant| format!("{} (pid {})", it.name.escape_debug(), it.pid.as_raw_pid());
    let mut names: Vec<String> = processes.by_ref().take(MAX_NAMES).map(name).collect();
    match processes.count() {
        0 => {}
        more => names.push(format!("and {more} more")),
    }
    if names.is_empty() { None } else { Some(names.join(", ")) }
}

/// How long a process may take to exit after SIGKILL.
pub(super) const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_NAMES: usize = 10;
