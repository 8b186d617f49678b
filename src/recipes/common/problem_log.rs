//! Logs a lasting [`Problem`]: one warning when it begins, and one line when it ends.
//!
//! A recipe reports what it finds as often as it likes. A detail may name nodes and errors, but
//! never a node's data or a parser's message, because the data may be secret.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{Client, Scope};
use crate::io::logged_problems::ProblemKey;
use crate::logging::client_log;
use crate::path;
use crate::recipes::common::problem::Problem;

/// Logs the problem of a handle, which has one problem at a time. A drop logs nothing.
pub(crate) struct ProblemLog {
    scope: Arc<Scope>,
    path: Box<str>,
    id: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    problem: Option<Problem>,
    /// What the handle waits for, and since when.
    wait: Option<(String, Instant)>,
}

impl ProblemLog {
    pub(crate) fn new(client: &Client, path: &str) -> Self {
        let id = client.shared().next_id();
        Self { scope: client.scope().clone(), path: path.into(), id, state: Mutex::default() }
    }

    /// Warns, unless the handle has this problem already.
    pub(crate) fn begin(&self, problem: Problem, detail: impl Display) {
        let before = self.state.lock().problem.replace(problem);
        if let Some(before) = before.filter(|before| *before != problem) {
            self.entry(before).remove();
        }
        self.entry(problem).begin(detail);
    }

    /// Notes that the handle has waited for `awaited` from `since` until now. That is a problem
    /// once the first of these waits is [`long_wait`](Self::long_wait) ago.
    pub(crate) fn note_wait(&self, problem: Problem, awaited: &str, since: Instant) {
        let mut state = self.state.lock();
        state.wait.take_if(|(known, _)| known != awaited);
        let waited = state.wait.get_or_insert_with(|| (awaited.to_owned(), since)).1.elapsed();
        drop(state);
        if waited >= self.long_wait() {
            self.begin(problem, path::escaped(awaited));
        }
    }

    /// Makes the next wait count from its own start.
    pub(crate) fn forget_wait(&self) {
        self.state.lock().wait = None;
    }

    /// Returns a time within which a process that has crashed loses its nodes.
    pub(crate) fn long_wait(&self) -> Duration {
        MIN_LONG_WAIT.max(2 * self.scope.shared.published.timeout())
    }

    /// Notes that the handle has no problem, and waits for nothing.
    pub(crate) fn end(&self) {
        let before = std::mem::take(&mut *self.state.lock());
        if let Some(problem) = before.problem {
            self.entry(problem).end();
        }
    }

    fn entry(&self, problem: Problem) -> ProblemEntry<'_> {
        ProblemEntry { scope: &self.scope, path: &self.path, problem, log_id: Some(self.id) }
    }
}

impl Drop for ProblemLog {
    fn drop(&mut self) {
        if let Some(problem) = self.state.get_mut().problem {
            self.entry(problem).remove();
        }
    }
}

/// One problem of one path.
pub(crate) struct ProblemEntry<'a> {
    scope: &'a Scope,
    path: &'a str,
    problem: Problem,
    log_id: Option<u64>,
}

impl<'a> ProblemEntry<'a> {
    /// Returns the entry for a problem that calls find. All handles of the client share the entry,
    /// because many programs create a handle for each call.
    pub(crate) fn of_calls(client: &'a Client, path: &'a str, problem: Problem) -> Self {
        Self { scope: client.scope(), path, problem, log_id: None }
    }

    /// Warns, unless that was done already, or the client has just logged many such problems.
    pub(crate) fn begin(&self, detail: impl Display) {
        let Problem { summary, cure } = self.problem;
        let shared = &self.scope.shared;
        // In a forked child, another thread may have held the lock during the fork.
        if shared.is_forked() {
            return;
        }
        let added = shared.logged_problems.lock().add(self.key(), Instant::now());
        let Some(warnings_left) = added else { return };
        let limit = if warnings_left == 0 { LIMIT_MESSAGE } else { "" };
        let path = self.server_path();
        client_log!(Warn, shared.label, target: TARGET, "{path}: {summary} ({detail}). {cure}{limit}");
    }

    /// Logs the end of the problem, if its beginning was logged.
    pub(crate) fn end(&self) {
        if self.remove() {
            let path = self.server_path();
            let summary = self.problem.summary;
            client_log!(Info, self.scope.shared.label, target: TARGET, "{path}: resolved: {summary}");
        }
    }

    fn remove(&self) -> bool {
        // A call that has had a reply is in no forked child, so it saves this system call.
        if self.log_id.is_some() && self.scope.shared.is_forked() {
            return false;
        }
        let mut logged = self.scope.shared.logged_problems.lock();
        !logged.unresolved.is_empty() && logged.unresolved.remove(&self.key())
    }

    fn key(&self) -> ProblemKey {
        ProblemKey { log_id: self.log_id, kind: self.problem.summary, path: self.server_path() }
    }

    fn server_path(&self) -> String {
        path::escaped(&self.scope.options.chroot.to_server_path(self.path))
    }
}

const TARGET: &str = "zookeeper_blocking::recipes::problem";

const LIMIT_MESSAGE: &str = ". Further problems of this kind that begin in the next minutes are \
    not logged, not even later. To find them, check `problem` or `failure` where a recipe has \
    them, or fix the logged problems and restart the program";

/// Longer than the 40 s to which servers limit other clients' sessions by default.
const MIN_LONG_WAIT: Duration = Duration::from_secs(60);
