//! Decides which descendants of a command are its work, and which are daemons.
//!
//! | a descendant | is | as after |
//! |---|---|---|
//! | in zkctl's Unix session | work | `&`, `set -m`, `timeout` |
//! | in a session in which a process has work as its parent | work | `su -c`, `setsid -w` |
//! | in another session | a daemon | `setsid -f`, `pg_ctl start`, tmux |
//! | that has lost its parent and ignores SIGHUP, once the command has exited | a daemon | `nohup` in a start script |

use std::collections::{HashMap, HashSet};
use std::fs;
use std::io::{self, IsTerminal};

use rustix::process::{Pid, RawPid, getpid};

use super::descendants::{Descendant, Descendants};
use crate::child::messages::Spared;
use crate::signals::ignores_hangup;

/// Finds the daemons. Call this before any signal, which makes orphans of the work too.
pub(super) fn find(descendants: &Descendants, has_exited: bool) -> Spared {
    let Descendants { all, first, session, .. } = descendants;
    let session_of: HashMap<Pid, RawPid> = all.iter().map(|it| (it.pid, it.session)).collect();
    let mut work = HashSet::from([*session]);
    work.extend(first.and_then(|first| session_of.get(&first)));
    // Ctrl-C reaches su before zkctl can look. The work has then lost the leader of its session, but
    // unlike a daemon, it still has the terminal as its stdin.
    if !has_exited && io::stdin().is_terminal() {
        let stdin = |pid: Pid| fs::read_link(format!("/proc/{}/fd/0", pid.as_raw_pid())).ok();
        let has_leader = |it: &Descendant| {
            Pid::from_raw(it.session).is_some_and(|leader| session_of.contains_key(&leader))
        };
        let is_work = |it: &&Descendant| !has_leader(it) && stdin(it.pid) == stdin(getpid());
        work.extend(all.iter().filter(is_work).map(|process| process.session));
    }
    let mut count = 0;
    while count < work.len() {
        count = work.len();
        for process in all {
            if session_of.get(&process.parent).is_some_and(|session| work.contains(session)) {
                work.insert(process.session);
            }
        }
    }
    let sessions = session_of.into_values().filter(|session| !work.contains(session)).collect();
    // If zkctl ignores SIGHUP, all processes have inherited that.
    Spared { sessions, nohup: has_exited && !ignores_hangup(getpid().as_raw_pid()) }
}

/// Returns the work: the descendants without the `spared` ones and their children.
pub(super) fn leave_out(mut descendants: Descendants, spared: &Spared) -> Descendants {
    let mut pids = HashSet::new();
    let is_spared = |process: &Descendant| {
        let is_orphan = process.parent == descendants.subreaper;
        let is_spared = pids.contains(&process.parent)
            || spared.sessions.contains(&process.session)
            || (spared.nohup && is_orphan && ignores_hangup(process.pid.as_raw_pid()));
        is_spared && pids.insert(process.pid)
    };
    (descendants.spared, descendants.all) = descendants.all.into_iter().partition(is_spared);
    descendants
}
