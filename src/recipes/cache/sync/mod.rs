//! Keeps a part of the servers' tree in memory: a task that reads the nodes which its watches
//! name.
//!
//! ```text
//!  set a recursive watch ─▶ list every node ─▶ wait for events ─▶ read the nodes they name ─┐
//!        ▲                        ▲                  ▲                                      │
//!        │ session ended          │ reconnected      └──────────────────────────────────────┘
//! ```
//!
//! An event only says *that* a node has changed. The node is then read, whatever the event was, and
//! only the reply updates the tree. So late or merged events do no harm.
//!
//! Servers send no event for a node that this client may not read at that moment. So every node is
//! also compared with the server now and then, within the client's [`budget`].
//!
//! Some servers have no persistent watches. There each node has two one-shot watches
//! ([`one_shot_watches`]), and each read sets its watch again.
//!
//! With a pattern, only the nodes that match and those above them are read, and the order of
//! transactions is kept: see [`history`](crate::recipes::cache::history).

mod budget;
mod follow;
mod one_shot_watches;
mod persistent_watch;
pub(crate) mod tree;
mod unreadable;

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::op::{self, WatchMode};
use crate::client::rules::reread::{UNREADABLE_BACKOFF, UNREADABLE_POLL_INTERVAL};
use crate::client::session::Session;
use crate::client::task::request::{TaskRequest, WatchRequest};
use crate::client::task::{Polled, Suspend, Task, TaskHandle, Turn};
use crate::deadline::Deadline;
use crate::error::{At, Error, RecipeError, Result};
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::cache::nodes::StoredInfo;
use crate::recipes::cache::pattern::GlobPattern;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemLog;
use crate::recipes::common::waitable::Waitable;
use crate::session::features::ServerFeature;
use crate::session::state::SessionState;
use follow::Follower;
use tree::LARGE_DATA_LEN;
use unreadable::UnreadableNodes;

pub use tree::CacheEvent;
pub(crate) use tree::Tree;

/// What the task knows across sessions.
pub(crate) struct TreeSync {
    tree: Arc<Waitable<Tree>>,
    /// Does not keep the client alive.
    client: Client,
    root: Arc<str>,
    pattern: Option<Arc<GlobPattern>>,
    /// How many levels below the root are read. `None` means all.
    max_depth: Option<usize>,
    /// The highest zxid in the stats that this session has read.
    seen_zxid: Cell<i64>,
    /// The bytes of the listed names that cannot match the pattern, since the last comparison
    /// began.
    unmatched_bytes: Cell<u64>,
    root_access: Cell<RootAccess>,
    /// The last backoff after a reply above `max_reply`. Zero once every node was read again.
    large_reply_backoff: Cell<Duration>,
    unreadable: RefCell<UnreadableNodes>,
    problem_log: ProblemLog,
}

/// What a `NoAuth` for the root means.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RootAccess {
    /// A call waits for the first read of the tree. A refusal ends the task, and fails that call.
    /// So does a reply above `max_reply`.
    Awaited,
    /// A refusal is logged, and the task tries again.
    Granted,
}

struct SyncTask {
    sync: TreeSync,
    phase: SyncPhase,
}

enum SyncPhase {
    /// Waits for this time, and then for a session.
    Idle(Deadline),
    /// Waits until the server has caught up.
    CatchUp(Session, TaskRequest<String>),
    /// Chooses a persistent watch if the servers may support it, and one-shot watches otherwise.
    ChooseWatches(Session),
    AddWatch(Session, WatchRequest<()>),
    /// An old server closes the connection after it has refused the watch. This waits for a reply
    /// on the next one, because a tree whose reading began before a reconnect is compared again.
    AwaitReconnect(Session, TaskRequest<String>),
    /// Keeps the tree up to date until the session ends.
    Follow(Box<Follower>),
}

impl Task for SyncTask {
    fn run(&mut self, turn: &mut Turn<'_>) -> Result<Deadline> {
        loop {
            let delay = match self.follow_session(turn) {
                Ok(()) => Duration::ZERO,
                Err(Suspend::Wait(until)) => return Ok(until),
                Err(Suspend::Failed(error)) => self.sync.restart_delay_after(error)?,
            };
            self.phase = SyncPhase::Idle(Deadline::after(delay));
            self.sync.tree.change(Tree::note_session_ended);
        }
    }

    fn end(&mut self, error: Option<Error>) {
        let TreeSync { tree, root, problem_log, .. } = &self.sync;
        self.phase = SyncPhase::Idle(Deadline::NEVER);
        let closed =
            || Error::Recipe { why: RecipeError::Cancelled, at: At::new("cache", &**root) };
        tree.change(|tree| tree.end(error.clone().unwrap_or_else(closed)));
        // Log the error, because a caller that only reads the cache would not notice it.
        if let Some(error) = error.filter(|error| !error.is_terminal()) {
            problem_log.begin(Problem::NO_UPDATES, format_args!("{error}; the cache has ended"));
        }
    }
}

impl SyncTask {
    /// Succeeds when the session has ended.
    fn follow_session(&mut self, turn: &mut Turn<'_>) -> Polled<()> {
        let sync = &self.sync;
        loop {
            self.phase = match &mut self.phase {
                SyncPhase::Idle(until) => {
                    turn.sleep_until(*until)?;
                    sync.seen_zxid.set(0);
                    // Without a `sync`, nodes that a lagging server lacks would be reported as
                    // deleted. A `Glob` also needs the servers' latest zxid.
                    let needs_sync = sync.pattern.is_some() || sync.tree.lock().nodes.len() > 0;
                    let session = turn.session()?;
                    if needs_sync {
                        SyncPhase::CatchUp(session, TaskRequest::default())
                    } else {
                        SyncPhase::ChooseWatches(session)
                    }
                }
                SyncPhase::CatchUp(session, request) => {
                    request.sync_if_possible(turn, session)??;
                    if let Some(zxid) = latest_zxid(session) {
                        sync.tree.change(|tree| tree.note_server_zxid(zxid));
                    }
                    SyncPhase::ChooseWatches(session.clone())
                }
                SyncPhase::ChooseWatches(session) => {
                    if session.may_use_feature(ServerFeature::PersistentWatches) {
                        SyncPhase::AddWatch(session.clone(), TaskRequest::default())
                    } else {
                        SyncPhase::Follow(Box::new(Follower::one_shot(sync, session, turn)))
                    }
                }
                SyncPhase::AddWatch(session, request) => {
                    let add =
                        |watcher| op::AddWatch::with(&*sync.root, WatchMode::Recursive, watcher);
                    match request.watch(turn, session, add)? {
                        Ok(((), watch)) => {
                            SyncPhase::Follow(Box::new(Follower::persistent(sync, session, watch)))
                        }
                        Err(error) if error.code() == Some(Code::Unimplemented) => {
                            SyncPhase::AwaitReconnect(session.clone(), TaskRequest::default())
                        }
                        Err(error) => return Err(error.into()),
                    }
                }
                SyncPhase::AwaitReconnect(session, request) => {
                    request.sync_if_possible(turn, session)??;
                    SyncPhase::Follow(Box::new(Follower::one_shot(sync, session, turn)))
                }
                SyncPhase::Follow(follower) => return follower.run(sync, turn),
            };
        }
    }
}

impl TreeSync {
    /// Starts the task, which fills `tree`. It ends when the returned value is dropped. If it
    /// `is_awaited`, it also ends if the root is refused, or a reply is too large, before
    /// everything was read.
    pub(crate) fn start(
        client: &Client,
        root: &Arc<str>,
        tree: Arc<Waitable<Tree>>,
        pattern: Option<Arc<GlobPattern>>,
        max_depth: Option<usize>,
        is_awaited: bool,
    ) -> Result<Arc<TaskHandle>> {
        let sync = Self {
            tree,
            client: client.non_owning(),
            root: root.clone(),
            pattern,
            max_depth,
            seen_zxid: Cell::new(0),
            unmatched_bytes: Cell::new(0),
            root_access: Cell::new(if is_awaited {
                RootAccess::Awaited
            } else {
                RootAccess::Granted
            }),
            large_reply_backoff: Cell::new(Duration::ZERO),
            unreadable: RefCell::default(),
            problem_log: ProblemLog::new(client, root),
        };
        let task = SyncTask { sync, phase: SyncPhase::Idle(Deadline::after(Duration::ZERO)) };
        TaskHandle::start(client, if is_awaited { "open" } else { "start" }, root, task)
            .map(Arc::new)
    }

    /// Returns the delay before the task restarts after `error`. If the error is fatal, returns the
    /// error.
    fn restart_delay_after(&self, error: Error) -> Result<Duration> {
        if self.client.scope().survives_expiry(&error) {
            return Ok(Duration::ZERO);
        }
        if self.root_access.get() == RootAccess::Awaited {
            return Err(error);
        }
        // Keep trying: the node may shrink, the ACL may be corrected, and nobody else would restart
        // the task.
        if matches!(error, Error::TooLarge { .. }) {
            return Ok(self.delay_after_large_reply(error));
        }
        if !error.is_no_auth() {
            return Err(error);
        }
        self.forget_large_reply();
        self.problem_log.begin(Problem::NO_UPDATES, error);
        Ok(UNREADABLE_POLL_INTERVAL)
    }

    /// The delay grows, because each attempt reads the tree again, and the large reply too.
    fn delay_after_large_reply(&self, error: Error) -> Duration {
        self.problem_log.begin(Problem::NO_UPDATES, &error);
        self.tree.change(|tree| tree.large_reply = Some(error));
        let delay = UNREADABLE_BACKOFF.after(self.large_reply_backoff.get());
        self.large_reply_backoff.set(delay);
        delay
    }

    /// Notes that the last attempt to read every node has met no reply above `max_reply`.
    fn forget_large_reply(&self) {
        self.large_reply_backoff.set(Duration::ZERO);
        self.tree.change(|tree| tree.large_reply = None);
    }

    /// Whether the node is to be read.
    fn is_relevant(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.is_relevant(path))
            && self.max_depth.is_none_or(|max| self.depth(path) <= max)
    }

    /// Whether nodes below this one may have to be read.
    fn may_match_below(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.may_match_below(path))
            && !self.is_at_max_depth(path)
    }

    /// Whether the node's children must not be listed.
    fn is_at_max_depth(&self, path: &str) -> bool {
        self.max_depth.is_some_and(|max| self.depth(path) >= max)
    }

    /// Returns how many levels the node is below the root.
    fn depth(&self, path: &str) -> usize {
        let below_root = path.strip_prefix(&*self.root).unwrap_or_default();
        below_root.split('/').filter(|name| !name.is_empty()).count()
    }

    /// Stores the data of a node.
    fn put(&self, tree: &mut Tree, path: &Arc<str>, data: Vec<u8>, stat: Stat) {
        self.note_zxid(&stat);
        tree.put(path, data, stat);
    }

    /// Skips an unreadable node until this client may read it again. Fails for the root, without
    /// which there is nothing to cache.
    fn skip_unreadable(&self, path: &Arc<str>, refused: Error) -> Result<()> {
        if *path == self.root {
            return Err(refused);
        }
        if self.unreadable.borrow_mut().add(path) {
            self.tree.change(|tree| tree.retain_children(path, &ChildNames::default()));
        }
        Ok(())
    }

    /// Publishes and logs which nodes are left out. Call this when all planned reads are done.
    fn report_skipped(&self) {
        let unreadable = self.unreadable.borrow();
        if !self.tree.lock().unreadable_paths.iter().eq(unreadable.paths()) {
            self.tree.change(|tree| tree.unreadable_paths = unreadable.paths().cloned().collect());
        }
        match unreadable.paths().next() {
            Some(path) => {
                let path = path::escaped(path);
                self.problem_log
                    .begin(Problem::UNREADABLE_NODES, format_args!("no permission for {path}"));
            }
            None => self.problem_log.end(),
        }
    }

    /// Whether an ancestor of the node is skipped. Then the node's events are ignored, so the node
    /// must not be stored.
    fn is_below_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow().has_ancestor_of(path)
    }

    /// Notes that a node was read, or does not exist. Returns whether it was skipped before.
    fn clear_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow_mut().remove(path)
    }

    /// Splits `paths` into the large nodes, which are listed before their data is read, and the
    /// small nodes. A `Glob` lists every node, because it needs the stat that comes with the list.
    fn split_by_size(&self, paths: Vec<Arc<str>>) -> (Vec<Arc<str>>, Vec<Arc<str>>) {
        if self.pattern.is_some() {
            return (paths, Vec::new());
        }
        let mut is_large = Vec::with_capacity(paths.len());
        // Lock the tree for one chunk at a time, so that its readers do not wait long.
        for paths in paths.chunks(MAX_READS_IN_FLIGHT) {
            let known = self.tree.lock().nodes.look_up(paths.iter().map(|path| &**path));
            let of_node = |known: StoredInfo| {
                known.stat.is_some_and(|stat| stat.data_length > LARGE_DATA_LEN)
            };
            is_large.extend(known.into_iter().map(of_node));
        }
        let (listed, others): (Vec<_>, Vec<_>) =
            paths.into_iter().zip(is_large).partition(|(_, is_large)| *is_large);
        let paths = |nodes: Vec<(_, _)>| nodes.into_iter().map(|(path, _)| path).collect();
        (paths(listed), paths(others))
    }

    /// Notes that the children of a node were listed.
    fn note_listed(&self, tree: &mut Tree, path: &Arc<str>, stat: &Stat) {
        self.note_zxid(stat);
        tree.note_listed(path, stat);
    }

    /// Returns the children that have to be read.
    fn relevant_children<'a>(
        &'a self,
        path: &'a str,
        names: &'a ChildNames,
    ) -> impl Iterator<Item = Arc<str>> + 'a {
        let mut child = path::join(path, "");
        let parent = child.len();
        names.iter().filter_map(move |name| {
            child.truncate(parent);
            child.push_str(name);
            if self.is_relevant(&child) {
                return Some(child.as_str().into());
            }
            // A name comes with four bytes for its length.
            self.unmatched_bytes.set(self.unmatched_bytes.get() + name.len() as u64 + 4);
            None
        })
    }

    fn note_zxid(&self, stat: &Stat) {
        let zxid = stat.czxid.max(stat.mzxid).max(stat.pzxid);
        self.seen_zxid.set(self.seen_zxid.get().max(zxid));
    }

    /// While a `Glob` is being opened, returns the `paths` that are not stored yet. Otherwise
    /// returns no paths.
    fn missing_from_opening_glob(&self, paths: &[Arc<str>]) -> Vec<Arc<str>> {
        let tree = self.tree.lock();
        if self.pattern.is_none() || tree.is_filled {
            return Vec::new();
        }
        paths.iter().filter(|path| tree.nodes.get(path).is_none()).cloned().collect()
    }
}

/// Returns the ensemble's latest zxid. Call this after a `sync`. Returns `None` if the client has
/// seen no zxid, or is not connected to a server with a quorum.
pub(super) fn latest_zxid(client: &Client) -> Option<i64> {
    let zxid = client.last_zxid();
    if client.state() == SessionState::Connected && zxid > 0 { Some(zxid) } else { None }
}

/// The number of nodes that are read at a time.
const MAX_READS_IN_FLIGHT: usize = 1024;
