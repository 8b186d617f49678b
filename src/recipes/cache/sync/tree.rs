//! The part of the tree that is kept in memory, shared by the task that reads it and the handles.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crossbeam_channel::Sender;

use crate::client::Client;
use crate::client::call::Call;
use crate::error::{At, Error, Result};
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::child_names::ChildNames;
use crate::proto::stat::Stat;
use crate::recipes::cache::history::History;
use crate::recipes::cache::nodes::{CachedNode, Nodes};
use crate::recipes::common::freshness::is_current;
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::watch::snapshot::{NodeData, is_same_data, is_same_node};

/// A change of a node in a [`Cache`](crate::recipes::Cache).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CacheEvent {
    /// A node was created, or deleted and created again.
    Created {
        /// Its path.
        path: Arc<str>,
        /// Its data and stat.
        node: Arc<NodeData>,
    },
    /// The data of a node was set.
    Changed {
        /// Its path.
        path: Arc<str>,
        /// Its data and stat before.
        before: Arc<NodeData>,
        /// Its data and stat now.
        node: Arc<NodeData>,
    },
    /// A node was deleted.
    Deleted {
        /// Its path.
        path: Arc<str>,
        /// Its last data and stat.
        before: Arc<NodeData>,
    },
}

/// A path, and its node unless that was removed.
pub(crate) type ChangedNode = (Arc<str>, Option<Arc<NodeData>>);

#[derive(Debug, Default)]
pub(crate) struct Tree {
    pub(crate) nodes: Nodes,
    /// How many times a node was stored or removed.
    changes: u64,
    /// The paths of the last [`RECENT`] of these changes, once somebody has asked for them.
    recent: Option<VecDeque<Arc<str>>>,
    /// Everything was read once. A tree that changes all the time gets this far, but is never
    /// fresh.
    pub(crate) is_filled: bool,
    /// Every node was read that was named by an event which is no longer in the queue.
    pub(crate) is_fresh: bool,
    /// The events that have arrived.
    pub(crate) queue: Option<WatchEvents>,
    /// The last connection whose events were read. A later one may still have to report what was
    /// missed before it.
    pub(crate) connection: u64,
    pub(crate) listeners: Vec<Sender<CacheEvent>>,
    /// Why there are no more updates.
    pub(crate) ended: Option<Error>,
    /// For a `Glob`, which reports changes in the order of their transactions.
    pub(crate) history: Option<History>,
}

impl Tree {
    /// All paths and their nodes, parents first.
    pub(crate) fn snapshot(&self) -> Vec<(Arc<str>, Arc<NodeData>)> {
        self.nodes.iter().map(|node| (node.path(), node.data())).collect()
    }

    /// A tree that also keeps the order of its changes.
    pub(crate) fn with_history(history: History) -> Self {
        Self { history: Some(history), ..Self::default() }
    }

    /// See [`Cache::changed_since`](crate::recipes::Cache::changed_since).
    pub(crate) fn changed_since(&mut self, known: &mut u64) -> Option<Vec<ChangedNode>> {
        let count = usize::try_from(self.changes - std::mem::replace(known, self.changes)).ok()?;
        let recent = self.recent.get_or_insert_default();
        let paths = recent.range(recent.len().checked_sub(count)?..);
        Some(paths.map(|path| (path.clone(), self.nodes.get(path).map(CachedNode::data))).collect())
    }

    fn count_change(&mut self, path: &str) {
        self.changes += 1;
        if let Some(recent) = &mut self.recent {
            if recent.len() == RECENT {
                recent.pop_front();
            }
            recent.push_back(path.into());
        }
    }

    fn send(&mut self, event: &CacheEvent) {
        self.listeners.retain(|listener| listener.send(event.clone()).is_ok());
    }

    /// Whether the stored data of a node is that of this stat.
    pub(super) fn has_data(&self, path: &str, stat: &Stat) -> bool {
        self.nodes.get(path).is_some_and(|node| is_same_data(&node.stat(), stat))
    }

    /// Stores what was read of a node. One task reads, so it replaces what was read earlier.
    pub(super) fn put(&mut self, path: &Arc<str>, data: Vec<u8>, stat: Stat) {
        let node = CachedNode::new(path, data, stat);
        let new = (!self.listeners.is_empty()).then(|| node.data());
        let before = self.nodes.put(node);
        self.count_change(path);
        if let Some(history) = &mut self.history {
            history.put(path, before.as_ref().map(CachedNode::stat), stat);
        }
        let Some(node) = new else { return };
        let path = path.clone();
        let event = match before.map(|before| (before.stat(), before)) {
            Some((old, _)) if !is_same_node(&old, &stat) => CacheEvent::Created { path, node },
            Some((old, _)) if is_same_data(&old, &stat) => return,
            Some((_, before)) => CacheEvent::Changed { path, before: before.data(), node },
            None => CacheEvent::Created { path, node },
        };
        self.send(&event);
    }

    pub(super) fn remove(&mut self, path: &str) {
        if let Some(history) = &mut self.history {
            history.missing(path);
        }
        let Some(before) = self.nodes.remove(path) else { return };
        self.count_change(path);
        if let Some(history) = &mut self.history {
            history.remove(&before.path(), before.stat());
        }
        if !self.listeners.is_empty() {
            self.send(&CacheEvent::Deleted { path: before.path(), before: before.data() });
        }
    }

    /// Removes what is known below `path` and no longer exists: all but these children.
    pub(super) fn keep_children(&mut self, path: &str, names: &ChildNames) {
        let gone = self.nodes.not_below(path, names);
        // Children before their parents.
        gone.iter().rev().for_each(|path| self.remove(path));
    }

    /// Removes a node and everything below it, because it does not exist or is skipped.
    pub(super) fn gone(&mut self, path: &str) {
        self.keep_children(path, &ChildNames::default());
        self.remove(path);
    }

    /// Removes these nodes, children before their parents.
    pub(super) fn remove_all(&mut self, paths: &BTreeSet<Arc<str>>) {
        paths.iter().rev().for_each(|path| self.remove(path));
    }

    /// Removes the nodes that no longer exist, children before their parents.
    pub(super) fn keep_only(&mut self, exists: impl Fn(&str) -> bool) {
        let paths = self.nodes.iter().map(CachedNode::path);
        let gone = paths.filter(|path| !exists(path)).collect();
        self.remove_all(&gone);
    }

    /// Notes that the children of a node were listed.
    pub(super) fn listed(&mut self, path: &Arc<str>, stat: &Stat) {
        if let Some(history) = &mut self.history {
            history.listed(path, stat);
        }
    }

    /// Notes that all nodes changed by transactions up to `zxid` have been read.
    pub(super) fn complete_up_to(&mut self, zxid: i64) {
        if let Some(history) = &mut self.history {
            history.complete_up_to(zxid);
        }
    }

    /// Notes that everything was read, and that the changes up to the newest node are settled.
    pub(super) fn filled(&mut self) {
        self.is_filled = true;
        if let Some(history) = &mut self.history {
            history.filled();
        }
    }

    /// Notes the last transaction of the servers, at the start of a session.
    pub(super) fn servers_are_at(&mut self, zxid: i64) {
        if let Some(history) = &mut self.history {
            history.servers_are_at(zxid);
        }
    }

    /// Notes that the session has ended. The server of the next one may lag behind the last.
    pub(super) fn session_ended(&mut self) {
        self.is_fresh = false;
        if let Some(history) = &mut self.history {
            history.incomplete();
        }
    }

    /// Notes that there will be no more updates.
    pub(super) fn end(&mut self, error: Error) {
        self.is_fresh = false;
        self.listeners.clear();
        self.ended = Some(error);
    }

    /// Returns what `find` returns, or else why the tree gets no more updates.
    pub(crate) fn result<T>(
        &mut self,
        call: &Call<'_>,
        find: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<Result<T>> {
        let found = find(self).map(Ok);
        found.or_else(|| self.ended.clone().map(|error| Err(error.moved_to(call.at()))))
    }

    /// Returns the last connection whose events were read, unless an announced change is unread.
    pub(crate) fn fresh_on(&self) -> Option<u64> {
        let has_no_event = self.queue.as_ref().is_some_and(|queue| !queue.has_news());
        if self.is_fresh && has_no_event { Some(self.connection) } else { None }
    }

    /// Notes that every node was read that an event has named, up to those of this connection.
    pub(super) fn fresh(&mut self, zxid: i64, connection: u64) {
        (self.is_fresh, self.connection) = (true, connection);
        self.complete_up_to(zxid);
        self.filled();
    }
}

impl Waitable<Tree> {
    /// Whether every change announced so far has been read, and `client` is connected.
    pub(crate) fn is_fresh(&self, client: &Client) -> bool {
        is_current(client, || self.lock().fresh_on())
    }

    /// Returns what `find` returns now. Fails instead of `None` if the tree gets no more updates.
    pub(crate) fn try_find<T>(
        &self,
        target: &Target,
        op: &'static str,
        find: impl FnOnce(&mut Tree) -> Option<T>,
    ) -> Result<Option<T>> {
        target.client.check_fork(op, &target.path)?;
        let mut tree = self.lock();
        match (find(&mut tree), &tree.ended) {
            (None, Some(error)) => Err(error.clone().moved_to(At::new(op, &*target.path))),
            (found, _) => Ok(found),
        }
    }

    /// Waits until everything was read once.
    pub(crate) fn wait_filled(&self, call: &Call<'_>) -> Result<()> {
        self.find(call, |tree| tree.is_filled.then_some(()))
    }

    /// Waits until `find` returns something. Also fails when the tree gets no more updates.
    pub(crate) fn find<T>(
        &self,
        call: &Call<'_>,
        mut find: impl FnMut(&mut Tree) -> Option<T>,
    ) -> Result<T> {
        self.wait(call, |tree| tree.result(call, &mut find))?
    }
}

/// How many changes are remembered by their paths.
const RECENT: usize = 256;
