//! The part of the tree that is kept in memory, shared by the task that reads it and the handles.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crossbeam_channel::Sender;

use crate::client::Client;
use crate::client::call::{Call, CallLabel};
use crate::deadline::Deadline;
use crate::error::{At, Error, Result};
use crate::io::handoff::watch_events::WatchEvents;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::stat::Stat;
use crate::recipes::cache::history::History;
use crate::recipes::cache::nodes::{CachedNode, NodeStore};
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

/// A path and its node, or `None` if the node was removed.
pub(crate) type ChangedNode = (Arc<str>, Option<Arc<NodeData>>);

/// Is notified of each removed or replaced node, while the tree is locked.
pub(crate) trait RemovalObserver: std::fmt::Debug + Send + Sync {
    fn on_removed(&self, path: &str, node: &NodeData);

    fn on_replaced(&self, path: &str, before: &NodeData, node: &NodeData);
}

#[derive(Debug, Default)]
pub(crate) struct Tree {
    pub(crate) nodes: NodeStore,
    /// The nodes that were left out as unreadable when all planned reads were last done.
    pub(crate) unreadable_paths: Vec<Arc<str>>,
    /// About how many bytes a comparison of all nodes with the server receives.
    pub(super) comparison_bytes: u64,
    /// How many times a node was stored or removed.
    change_count: u64,
    /// The paths of the last [`MAX_RECENT_CHANGES`] changes. `None` until the first call of
    /// `changed_since`.
    recently_changed_paths: Option<VecDeque<Arc<str>>>,
    /// Whether every node was read once. A tree that changes all the time is filled, but never
    /// fresh.
    pub(crate) is_filled: bool,
    /// Whether every event taken from the queue is processed, which means that its node was read.
    pub(crate) is_fresh: bool,
    /// The error of a reply above `max_reply`, while that keeps the tree from being read.
    pub(crate) large_reply: Option<Error>,
    /// The queue of the watch events.
    pub(crate) watch_events: Option<WatchEvents>,
    /// The last connection whose events were read. After a later connection, the tree has to be
    /// compared again.
    pub(crate) last_fresh_connection: u64,
    /// The queues of the subscriptions, by their ids. A subscription removes its own queue.
    pub(crate) listeners: BTreeMap<u64, Sender<CacheEvent>>,
    pub(crate) removal_observer: Option<Arc<dyn RemovalObserver>>,
    /// Why there are no more updates.
    pub(crate) end_error: Option<Error>,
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
        let count =
            usize::try_from(self.change_count - std::mem::replace(known, self.change_count))
                .ok()?;
        let recent = self.recently_changed_paths.get_or_insert_default();
        let paths = recent.range(recent.len().checked_sub(count)?..);
        Some(paths.map(|path| (path.clone(), self.nodes.get(path).map(CachedNode::data))).collect())
    }

    fn count_change(&mut self, path: &str) {
        self.change_count += 1;
        if let Some(recent) = &mut self.recently_changed_paths {
            if recent.len() == MAX_RECENT_CHANGES {
                recent.pop_front();
            }
            recent.push_back(path.into());
        }
    }

    fn notify_listeners(&self, event: &CacheEvent) {
        for listener in self.listeners.values() {
            let _ = listener.send(event.clone());
        }
    }

    /// Whether the stored data of a node has the version that `stat` describes.
    pub(super) fn has_same_data(&self, path: &str, stat: &Stat) -> bool {
        self.nodes.get(path).is_some_and(|node| is_same_data(&node.stat(), stat))
    }

    /// Stores a node that was read. Only one task reads, so the node is always newer than the
    /// stored copy.
    pub(super) fn put(&mut self, path: &Arc<str>, data: Vec<u8>, stat: Stat) {
        let node = CachedNode::new(path, data, stat);
        let is_observed = !self.listeners.is_empty() || self.removal_observer.is_some();
        let new = if is_observed { Some(node.data()) } else { None };
        let before = self.nodes.put(node);
        self.comparison_bytes += comparison_bytes(path, &stat);
        self.comparison_bytes -=
            before.as_ref().map_or(0, |old| comparison_bytes(path, &old.stat()));
        self.count_change(path);
        if let Some(history) = &mut self.history {
            history.put(path, before.as_ref().map(CachedNode::stat), stat);
        }
        let Some(node) = new else { return };
        if let (Some(observer), Some(before)) = (&self.removal_observer, &before) {
            observer.on_replaced(path, &before.data(), &node);
        }
        let path = path.clone();
        let event = match before.map(|before| (before.stat(), before)) {
            Some((old, _)) if !is_same_node(&old, &stat) => CacheEvent::Created { path, node },
            Some((old, _)) if is_same_data(&old, &stat) => return,
            Some((_, before)) => CacheEvent::Changed { path, before: before.data(), node },
            None => CacheEvent::Created { path, node },
        };
        self.notify_listeners(&event);
    }

    pub(super) fn remove(&mut self, path: &str) {
        if let Some(history) = &mut self.history {
            history.note_missing(path);
        }
        let Some(before) = self.nodes.remove(path) else { return };
        self.comparison_bytes -= comparison_bytes(path, &before.stat());
        self.count_change(path);
        if let Some(history) = &mut self.history {
            history.remove(&before.path(), before.stat());
        }
        if let Some(observer) = &self.removal_observer {
            observer.on_removed(path, &before.data());
        }
        if !self.listeners.is_empty() {
            self.notify_listeners(&CacheEvent::Deleted {
                path: before.path(),
                before: before.data(),
            });
        }
    }

    /// Removes all stored children of `path` that are not in `names`, with their descendants.
    pub(super) fn retain_children(&mut self, path: &str, names: &ChildNames) {
        let gone = self.nodes.paths_in_deleted_subtrees(path, names);
        // Remove children before their parents.
        gone.iter().rev().for_each(|path| self.remove(path));
    }

    /// Removes a node and everything below it, because it does not exist or is skipped.
    pub(super) fn remove_subtree(&mut self, path: &str) {
        self.retain_children(path, &ChildNames::default());
        self.remove(path);
    }

    /// Removes these nodes, children before their parents.
    pub(super) fn remove_all(&mut self, paths: &BTreeSet<Arc<str>>) {
        paths.iter().rev().for_each(|path| self.remove(path));
    }

    /// Removes the nodes that no longer exist, children before their parents.
    pub(super) fn retain_nodes(&mut self, exists: impl Fn(&str) -> bool) {
        let paths = self.nodes.iter().map(CachedNode::path);
        let gone = paths.filter(|path| !exists(path)).collect();
        self.remove_all(&gone);
    }

    /// Notes that the children of a node were listed.
    pub(super) fn note_listed(&mut self, path: &Arc<str>, stat: &Stat) {
        if let Some(history) = &mut self.history {
            history.note_listed(path, stat);
        }
    }

    /// Notes that all nodes changed by transactions up to `zxid` have been read.
    pub(super) fn settle_up_to(&mut self, zxid: i64) {
        if let Some(history) = &mut self.history {
            history.settle_up_to(zxid);
        }
    }

    /// Notes that everything was read, and that the changes up to the newest node are settled.
    pub(super) fn note_filled(&mut self) {
        self.is_filled = true;
        if let Some(history) = &mut self.history {
            history.note_filled(&self.nodes);
        }
    }

    /// Notes the servers' latest zxid, at the start of a session.
    pub(super) fn note_server_zxid(&mut self, zxid: i64) {
        if let Some(history) = &mut self.history {
            history.note_server_zxid(zxid);
        }
    }

    /// Notes that the session has ended. The server of the next one may lag behind the last server.
    pub(super) fn note_session_ended(&mut self) {
        self.is_fresh = false;
        if let Some(history) = &mut self.history {
            history.note_new_session();
        }
    }

    /// Notes that there will be no more updates.
    pub(super) fn end(&mut self, error: Error) {
        self.is_fresh = false;
        self.listeners.clear();
        self.end_error = Some(error);
    }

    /// Returns the result of `find`. If that is `None` and the updates have ended, returns the
    /// error that ended them.
    pub(crate) fn find_or_end<T>(
        &mut self,
        call: &Call<'_>,
        find: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<Result<T>> {
        let found = find(self).map(Ok);
        found.or_else(|| self.end_error.clone().map(|error| Err(error.with_at(call.at()))))
    }

    /// Returns the connection on which the tree is up to date, or `None` if a watch event is
    /// unprocessed.
    pub(crate) fn fresh_connection(&self) -> Option<u64> {
        let has_no_event = self.watch_events.as_ref().is_some_and(|queue| !queue.has_news());
        if self.is_fresh && has_no_event { Some(self.last_fresh_connection) } else { None }
    }

    /// Notes that every event that has arrived on `connection` is processed.
    pub(super) fn note_fresh(&mut self, zxid: i64, connection: u64) {
        self.is_fresh = true;
        self.last_fresh_connection = connection;
        self.settle_up_to(zxid);
        self.note_filled();
    }
}

impl Waitable<Tree> {
    /// Whether `client` is connected, and every watch event so far is processed.
    pub(crate) fn is_fresh(&self, client: &Client) -> bool {
        is_current(client, || self.lock().fresh_connection())
    }

    /// Waits until the tree is fresh and `is_met` returns true. `is_met` may lock the tree.
    pub(crate) fn wait_fresh(
        &self,
        target: &Target,
        deadline: Deadline,
        is_met: impl Fn() -> bool,
    ) -> Result<()> {
        target.run(deadline, CallLabel::action("wait_fresh"), |call| {
            let client = &target.client;
            let waited = call.wait_until(&[&self.waiters, &client.shared().waiters], || {
                if self.is_fresh(client) && is_met() {
                    return Some(Ok(()));
                }
                self.lock().find_or_end(call, |_| None)
            });
            match waited {
                Err(timeout @ Error::Timeout { .. }) if client.state().is_connected() => {
                    Err(self.lock().large_reply.clone().unwrap_or(timeout))
                }
                waited => waited?,
            }
        })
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
        match (find(&mut tree), &tree.end_error) {
            (None, Some(error)) => Err(error.clone().with_at(At::new(op, &*target.path))),
            (found, _) => Ok(found),
        }
    }

    /// Waits until everything was read once.
    pub(crate) fn wait_filled(&self, call: &Call<'_>) -> Result<()> {
        self.find(call, |tree| if tree.is_filled { Some(()) } else { None })
    }

    /// Waits until `find` returns something. Also fails when the tree gets no more updates.
    pub(crate) fn find<T>(
        &self,
        call: &Call<'_>,
        mut find: impl FnMut(&mut Tree) -> Option<T>,
    ) -> Result<T> {
        self.wait(call, |tree| tree.find_or_end(call, &mut find))?
    }
}

/// Returns about how many bytes the comparison of one node receives.
fn comparison_bytes(path: &str, stat: &Stat) -> u64 {
    let data_len = if stat.data_length > LARGE_DATA_LEN { 0 } else { stat.data_length };
    NODE_OVERHEAD_BYTES + path::name(path).len() as u64 + u64::try_from(data_len).unwrap_or(0)
}

/// If a node has more bytes of data than this, a comparison checks its stat first, and reads the
/// data only if it has changed.
pub(super) const LARGE_DATA_LEN: i32 = 1024;

/// The headers and the stat in the replies about one node.
const NODE_OVERHEAD_BYTES: u64 = 100;

/// How many changed paths the tree remembers for `changed_since`.
const MAX_RECENT_CHANGES: usize = 256;
