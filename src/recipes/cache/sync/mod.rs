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
//! the result counts. So events that come late or together do no harm, and a node that is missing
//! was deleted.
//!
//! Servers send no event for a node that this client may not read at that moment. So every node is
//! also compared with the server now and then.
//!
//! Some servers have no persistent watches. There each node has two one-shot watches
//! ([`OneShotWatches`]), and each read sets the next one.
//!
//! With a pattern, only the nodes that match and those above them are read, and the order of
//! transactions is kept: see [`history`](crate::recipes::cache::history).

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
use crate::client::rules::reread::UNREADABLE_POLL_INTERVAL;
use crate::client::session::Session;
use crate::client::task::request::{TaskRequest, WatchRequest};
use crate::client::task::{Polled, Suspend, Task, TaskHandle, Turn};
use crate::deadline::Deadline;
use crate::error::{At, Error, RecipeError, Result};
use crate::io::logging::client_log;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::cache::nodes::Known;
use crate::recipes::cache::pattern::Pattern;
use crate::recipes::common::waitable::Waitable;
use crate::session::features::ServerFeature;
use crate::session::state::SessionState;
use follow::Follower;
use unreadable::Unreadable;

pub use tree::CacheEvent;
pub(crate) use tree::Tree;

/// What the task knows across sessions.
pub(crate) struct TreeSync {
    tree: Arc<Waitable<Tree>>,
    /// Does not keep the client alive.
    client: Client,
    root: Arc<str>,
    pattern: Option<Arc<Pattern>>,
    /// The last transaction that an answer of this session has shown.
    seen: Cell<i64>,
    /// Whether the root has been refused since everything was read; `None` while a call waits for
    /// that.
    refused: Cell<Option<bool>>,
    unreadable: RefCell<Unreadable>,
}

struct SyncTask {
    sync: TreeSync,
    phase: Phase,
}

enum Phase {
    /// Waits for this time, and then for a session.
    Idle(Deadline),
    /// Waits until the server has caught up.
    CatchUp(Session, TaskRequest<String>),
    /// Watches the nodes with a persistent watch if the servers may have such watches.
    ChooseWatches(Session),
    AddWatch(Session, WatchRequest<()>),
    /// Keeps the tree up to date until the session ends.
    Follow(Box<Follower>),
}

impl Task for SyncTask {
    fn run(&mut self, turn: &mut Turn<'_>) -> Result<Deadline> {
        loop {
            let pause = match self.follow_session(turn) {
                Ok(()) => Duration::ZERO,
                Err(Suspend::Wait(until)) => return Ok(until),
                Err(Suspend::Failed(error)) => self.sync.pause_after(error)?,
            };
            self.phase = Phase::Idle(Deadline::after(pause));
            self.sync.tree.change(Tree::session_ended);
        }
    }

    fn end(&mut self, error: Option<Error>) {
        let TreeSync { tree, root, client, .. } = &self.sync;
        self.phase = Phase::Idle(Deadline::NEVER);
        let closed =
            || Error::Recipe { why: RecipeError::Cancelled, at: At::new("cache", &**root) };
        tree.change(|tree| tree.end(error.clone().unwrap_or_else(closed)));
        // Those who only read the cache would not notice.
        if let Some(error) = error.filter(|error| !error.is_terminal()) {
            client_log!(Warn, client.label(), "the cache of {root} gets no more updates: {error}");
        }
    }
}

impl SyncTask {
    /// Succeeds when the session has ended.
    fn follow_session(&mut self, turn: &mut Turn<'_>) -> Polled<()> {
        let sync = &self.sync;
        loop {
            self.phase = match &mut self.phase {
                Phase::Idle(until) => {
                    turn.sleep_until(*until)?;
                    sync.seen.set(0);
                    // Or nodes that the server does not have yet would be reported as deleted.
                    let catches_up = sync.pattern.is_some() || sync.tree.lock().nodes.len() > 0;
                    let session = turn.session()?;
                    if catches_up {
                        Phase::CatchUp(session, TaskRequest::default())
                    } else {
                        Phase::ChooseWatches(session)
                    }
                }
                Phase::CatchUp(session, request) => {
                    request.catch_up(turn, session)??;
                    if let Some(zxid) = latest_zxid(session) {
                        sync.tree.change(|tree| tree.servers_are_at(zxid));
                    }
                    Phase::ChooseWatches(session.clone())
                }
                Phase::ChooseWatches(session) => {
                    if session.knows(ServerFeature::PersistentWatches) {
                        Phase::AddWatch(session.clone(), TaskRequest::default())
                    } else {
                        Phase::Follow(Box::new(Follower::one_shot(sync, session, turn)))
                    }
                }
                Phase::AddWatch(session, request) => {
                    let add =
                        |watcher| op::AddWatch::with(&*sync.root, WatchMode::Recursive, watcher);
                    Phase::Follow(Box::new(match request.watch(turn, session, add)? {
                        Ok(((), watch)) => Follower::persistent(sync, session, watch),
                        Err(error) if error.code() == Some(Code::Unimplemented) => {
                            Follower::one_shot(sync, session, turn)
                        }
                        Err(error) => return Err(error.into()),
                    }))
                }
                Phase::Follow(follower) => return follower.run(sync, turn),
            };
        }
    }
}

impl TreeSync {
    /// Starts the task, which fills `tree`. It ends when the returned value is dropped. If it
    /// `is_awaited`, it also ends if the root is refused before everything was read.
    pub(crate) fn start(
        client: &Client,
        root: &Arc<str>,
        tree: Arc<Waitable<Tree>>,
        pattern: Option<Arc<Pattern>>,
        is_awaited: bool,
    ) -> Result<Arc<TaskHandle>> {
        let sync = Self {
            tree,
            client: client.non_owning(),
            root: root.clone(),
            pattern,
            seen: Cell::new(0),
            refused: Cell::new((!is_awaited).then_some(false)),
            unreadable: RefCell::default(),
        };
        let task = SyncTask { sync, phase: Phase::Idle(Deadline::after(Duration::ZERO)) };
        TaskHandle::start(client, if is_awaited { "open" } else { "start" }, root, task)
            .map(Arc::new)
    }

    /// Returns the pause before the task begins again, or `error` if that ends it.
    fn pause_after(&self, error: Error) -> Result<Duration> {
        if self.client.scope().is_renewed_after(&error) {
            return Ok(Duration::ZERO);
        }
        // What could be read before may be allowed again, and nobody would start over.
        if error.code() != Some(Code::NoAuth) || self.refused.get().is_none() {
            return Err(error);
        }
        if self.refused.replace(Some(true)) == Some(false) {
            let Self { client, root, .. } = self;
            client_log!(Warn, client.label(), "the cache of {root} gets no updates now: {error}");
        }
        Ok(UNREADABLE_POLL_INTERVAL)
    }

    /// Whether the node is to be read.
    fn concerns(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.concerns(path))
    }

    /// Whether nodes below this one may have to be read.
    fn leads(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.leads(path))
    }

    /// Stores the data of a node.
    fn put(&self, tree: &mut Tree, path: &Arc<str>, data: Vec<u8>, stat: Stat) {
        self.note(&stat);
        tree.put(path, data, stat);
    }

    /// Skips a node that this client may not read, until it may. Fails if that is the root: then
    /// there is nothing to keep.
    fn skip(&self, path: &Arc<str>, refused: Error) -> Result<()> {
        if *path == self.root {
            return Err(refused);
        }
        if self.unreadable.borrow_mut().add(path) {
            self.tree.change(|tree| tree.keep_children(path, &ChildNames::default()));
            let Self { client, root, .. } = self;
            client_log!(Warn, client.label(), "the cache of {root} leaves out {path}: {refused}");
        }
        Ok(())
    }

    /// Whether a node above this one is skipped. Its events are ignored, so it must not be stored.
    fn is_below_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow().is_above(path)
    }

    /// Notes that a node was read, or does not exist. Returns whether it was skipped before.
    fn was_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow_mut().remove(path)
    }

    /// Splits paths into those that are to be listed before they are read, and the others. A `Glob`
    /// needs the stat of the list itself.
    fn listed_first(&self, paths: Vec<Arc<str>>) -> (Vec<Arc<str>>, Vec<Arc<str>>) {
        if self.pattern.is_some() {
            return (paths, Vec::new());
        }
        let mut is_large = Vec::with_capacity(paths.len());
        // Not all at once, so that those who use the tree do not wait long.
        for paths in paths.chunks(WINDOW) {
            let known = self.tree.lock().nodes.known(paths.iter().map(|path| &**path));
            let of_node = |known: Known| known.stat.is_some_and(|stat| stat.data_length > LARGE);
            is_large.extend(known.into_iter().map(of_node));
        }
        let (listed, others): (Vec<_>, Vec<_>) =
            paths.into_iter().zip(is_large).partition(|(_, is_large)| *is_large);
        let paths = |nodes: Vec<(_, _)>| nodes.into_iter().map(|(path, _)| path).collect();
        (paths(listed), paths(others))
    }

    /// Notes that the children of a node were listed.
    fn listed(&self, tree: &mut Tree, path: &Arc<str>, stat: &Stat) {
        self.note(stat);
        tree.listed(path, stat);
    }

    /// Returns the children that have to be read.
    fn children<'a>(
        &'a self,
        path: &'a str,
        names: &'a ChildNames,
    ) -> impl Iterator<Item = Arc<str>> + 'a {
        let mut child = path::join(path, "");
        let parent = child.len();
        names.iter().filter_map(move |name| {
            child.truncate(parent);
            child.push_str(name);
            self.concerns(&child).then(|| child.as_str().into())
        })
    }

    fn note(&self, stat: &Stat) {
        let zxid = stat.czxid.max(stat.mzxid).max(stat.pzxid);
        self.seen.set(self.seen.get().max(zxid));
    }

    /// Those of the nodes that a `Glob` which is being opened has not read.
    fn unread_by_glob(&self, paths: &[Arc<str>]) -> Vec<Arc<str>> {
        let tree = self.tree.lock();
        if self.pattern.is_none() || tree.is_filled {
            return Vec::new();
        }
        paths.iter().filter(|path| tree.nodes.get(path).is_none()).cloned().collect()
    }
}

/// Returns the last transaction of the ensemble, once the server has caught up. A server without a
/// quorum does not know it.
pub(super) fn latest_zxid(client: &Client) -> Option<i64> {
    let zxid = client.last_zxid();
    (client.state() == SessionState::Connected && zxid > 0).then_some(zxid)
}

/// The number of nodes that are read at a time.
const WINDOW: usize = 1024;

/// The size in bytes from which data is not read again to find out whether it has changed.
const LARGE: i32 = 1024;
