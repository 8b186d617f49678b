//! Finds what a subtree was at one moment, without stopping its writers.
//!
//! 1. A recursive watch is set, and the caller walks the subtree.
//! 2. In rounds, each node that an event has named is read again. A deletion needs no read.
//! 3. The last reply of a round is a candidate for the moment. It holds if the next round reads each
//!    node that was unread then, before that node changes again. Other nodes may keep changing.
//!
//! That works because a server answers no read inside a transaction, and sends its events in order
//! with its replies. Only callbacks see that order, so events and replies are handled on the event
//! thread. A mere change of an ACL has no event, and servers since 3.8.4 and 3.9.2 hide the events of
//! nodes that the user may not read.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;
use parking_lot::Mutex;
use zookeeper_blocking::{
    Acl, Client, Code, Error, EventKind, Stat, WatchMode, WatchedEvent, WatcherType, op,
};

use crate::connection::existence::is_private;
use crate::connection::retry::{is_retryable, repeated};
use crate::context::Context;
use crate::failure::Failure;

/// A node that has changed since the walk began.
#[derive(Clone)]
pub(crate) enum ChangedNode {
    Absent,
    Present(Arc<NodeState>),
    /// The user may not read it.
    Refused(Error),
}

pub(crate) struct NodeState {
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) stat: Stat,
    /// `None` unless the ACLs are read.
    pub(crate) acl: Option<Vec<Acl>>,
}

/// What must be applied to the walk's nodes.
#[derive(Default)]
pub(crate) struct Moment {
    pub(crate) changed: HashMap<Arc<str>, ChangedNode>,
    /// If no moment was found, the nodes that have a later or an earlier state than the others.
    pub(crate) in_doubt: Vec<Arc<str>>,
}

/// Calls `walk`, and returns what must be applied to the nodes of its last call. It is called again
/// if events were missed, unless it returns false.
///
/// Returns `None` if `walk` returns false, if the servers have no persistent watches, or if each try
/// has missed events. Changes of the nodes for which `is_ignored` returns true do not count.
pub(crate) fn find(
    context: &Context,
    client: &Client,
    root: &str,
    is_ignored: impl Fn(&str) -> bool + Clone + Send + 'static,
    with_acls: bool,
    mut walk: impl FnMut() -> Result<bool, Failure>,
) -> Result<Option<Moment>, Failure> {
    for _ in 0..MAX_WALKS {
        let watch = ChangeWatch::start(context, client, root, is_ignored.clone())?;
        let (true, Some(watch)) = (walk()?, watch) else { break };
        if let Some(moment) = watch.settle(with_acls)? {
            return Ok(Some(moment));
        }
    }
    Ok(None)
}

/// Collects the changes of a subtree, until it is dropped.
struct ChangeWatch {
    client: Client,
    root: String,
    changes: Arc<Mutex<Changes>>,
    /// Whether the watch can be removed, which would end a shell's watches on the same node too.
    is_removable: bool,
}

impl ChangeWatch {
    /// Watches the nodes at and below `root`, except those for which `is_ignored` returns true.
    /// Returns `None` if the servers have no persistent watches.
    fn start(
        context: &Context,
        client: &Client,
        root: &str,
        is_ignored: impl Fn(&str) -> bool + Clone + Send + 'static,
    ) -> Result<Option<Self>, Error> {
        // Keeper may close the connection at this request, and has no sessions beyond a connection.
        if client.is_keeper() {
            return Ok(None);
        }
        let watched = repeated(|| {
            let changes = Arc::<Mutex<Changes>>::default();
            let (weak, is_ignored) = (Arc::downgrade(&changes), is_ignored.clone());
            let on_event = move |event: WatchedEvent| match weak.upgrade() {
                Some(changes) if is_gap(&event) => changes.lock().has_gap = true,
                Some(changes) if !is_ignored(&event.path) => changes.lock().on_event(event),
                _ => {}
            };
            client.add_watch_with(root, WatchMode::Recursive, on_event).map(|()| changes)
        });
        let is_removable = !context.has_watches.get();
        match watched {
            Ok(changes) => {
                Ok(Some(Self { client: client.clone(), root: root.into(), changes, is_removable }))
            }
            Err(error) if matches!(error.code(), Some(Code::Unimplemented | Code::NoAuth)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Call this after the walk. Returns `None` if events may have been missed, so that the walk has
    /// to begin again.
    fn settle(self, with_acls: bool) -> Result<Option<Moment>, Error> {
        let deadline = Instant::now() + MAX_SEARCH_TIME;
        let mut round = Vec::new();
        for count in 1.. {
            round = match self.read_round(round, with_acls) {
                Err(error) if is_retryable(&error) => return Ok(None),
                next => next?,
            };
            let mut changes = self.changes.lock();
            if let Some(error) = changes.error.take().filter(|error| !is_retryable(error)) {
                return Err(error);
            }
            if changes.has_gap {
                break;
            }
            if changes.is_settled || count >= MIN_ROUNDS && Instant::now() >= deadline {
                return Ok(Some(changes.take_moment()));
            }
        }
        Ok(None)
    }

    /// Reads these nodes, all ACLs before all data. Returns the nodes of the next round.
    fn read_round(
        &self,
        mut paths: Vec<Arc<str>>,
        with_acls: bool,
    ) -> Result<Vec<Arc<str>>, Error> {
        // A round needs a last reply.
        let reads_acls = with_acls && !paths.is_empty();
        if paths.is_empty() {
            paths.push(self.root.as_str().into());
        }
        for path in paths.iter().filter(|_| reads_acls) {
            let (changes, path) = (Arc::clone(&self.changes), Arc::clone(path));
            self.client.submit_with(op::GetAcl::new(path.to_string()), move |reply| {
                changes.lock().acls.insert(path, reply);
            })?;
        }
        let (sender, next) = bounded(1);
        for (number, path) in (1..).zip(&paths) {
            let (changes, path) = (Arc::clone(&self.changes), Arc::clone(path));
            let last = (number == paths.len()).then(|| sender.clone());
            self.client.submit_with(op::GetDataOrNull::new(path.to_string()), move |reply| {
                let mut changes = changes.lock();
                changes.on_read(path, reply, with_acls);
                if let Some(last) = last {
                    let _ = last.send(changes.end_round());
                }
            })?;
        }
        drop(sender);
        // Each callback runs by its request's deadline.
        Ok(next.recv().unwrap_or_default())
    }
}

impl Drop for ChangeWatch {
    fn drop(&mut self) {
        if self.is_removable {
            let remove = op::RemoveWatches::new(self.root.clone(), WatcherType::Any);
            let _ = self.client.submit_with(remove, drop);
        }
    }
}

fn is_gap(event: &WatchedEvent) -> bool {
    matches!(event.kind, EventKind::Resync | EventKind::Ended)
}

type AclReply = Result<(Vec<Acl>, Stat), Error>;

#[derive(Default)]
struct Changes {
    /// The nodes that have changed, and were not read since.
    unread: HashSet<Arc<str>>,
    /// The nodes that have changed since the last round was planned. They are read even if they are
    /// not unread, so that a node that changes all the time is in each round.
    recent: HashSet<Arc<str>>,
    /// What differs from the walk at the candidate.
    at_candidate: HashMap<Arc<str>, ChangedNode>,
    /// What was learnt after the candidate.
    later: HashMap<Arc<str>, ChangedNode>,
    /// The nodes that were unread at the candidate, and have not changed since.
    awaited: HashSet<Arc<str>>,
    /// Those that have changed again before their read.
    missed: Vec<Arc<str>>,
    /// The replies of the current round.
    acls: HashMap<Arc<str>, AclReply>,
    has_candidate: bool,
    /// Whether `at_candidate` is a moment. Nothing changes from then on.
    is_settled: bool,
    /// Whether events were missed, or too many nodes have changed.
    has_gap: bool,
    /// The bytes of data that were read again.
    read_bytes: usize,
    error: Option<Error>,
}

impl Changes {
    fn on_event(&mut self, WatchedEvent { kind, path, .. }: WatchedEvent) {
        if self.is_settled || self.has_gap {
            return;
        }
        if self.awaited.remove(&path) {
            self.missed.push(Arc::clone(&path));
        }
        if kind == EventKind::Deleted {
            self.unread.remove(&path);
            self.recent.remove(&path);
            self.later.insert(path, ChangedNode::Absent);
        } else {
            self.unread.insert(Arc::clone(&path));
            self.recent.insert(path);
        }
        self.has_gap =
            self.unread.len() + self.later.len() + self.at_candidate.len() > MAX_CHANGED_NODES;
    }

    fn on_read(
        &mut self,
        path: Arc<str>,
        reply: Result<(Option<Vec<u8>>, Stat), Error>,
        with_acl: bool,
    ) {
        let acl = self.acls.remove(&path);
        if self.is_settled || self.has_gap || !self.unread.contains(&path) {
            return;
        }
        let node = match (reply, acl) {
            (Err(error), _) if error.is_no_node() => ChangedNode::Absent,
            (Err(error), _) | (_, Some(Err(error))) if is_private(&error) => {
                ChangedNode::Refused(error)
            }
            (Ok((data, stat)), _) if !with_acl || stat.is_ephemeral() => {
                self.present(data, stat, None)
            }
            (Ok((data, stat)), Some(Ok((acl, of))))
                if (of.czxid, of.aversion) == (stat.czxid, stat.aversion) =>
            {
                self.present(data, stat, Some(acl))
            }
            (Err(error), _) | (_, Some(Err(error))) if !error.is_no_node() => {
                self.has_gap = true;
                self.error = Some(error);
                return;
            }
            // The ACL is that of an earlier node, so the next round reads both again.
            _ => return,
        };
        self.unread.remove(&path);
        if self.awaited.remove(&path) {
            self.at_candidate.insert(Arc::clone(&path), node.clone());
        }
        self.later.insert(path, node);
    }

    fn present(&mut self, data: Option<Vec<u8>>, stat: Stat, acl: Option<Vec<Acl>>) -> ChangedNode {
        self.read_bytes += data.as_ref().map_or(0, Vec::len);
        self.has_gap = self.read_bytes > MAX_CHANGED_BYTES;
        ChangedNode::Present(Arc::new(NodeState { data, stat, acl }))
    }

    /// Judges the candidate, makes this reply the next one, and returns the next round.
    fn end_round(&mut self) -> Vec<Arc<str>> {
        self.is_settled = self.has_candidate && self.missed.is_empty() && self.awaited.is_empty();
        self.missed.clear();
        if !self.is_settled {
            self.at_candidate.extend(self.later.drain());
            self.awaited.clone_from(&self.unread);
            self.has_candidate = true;
            self.is_settled = self.awaited.is_empty();
        }
        let data_len = |node: &ChangedNode| match node {
            ChangedNode::Present(state) => state.data.as_ref().map_or(0, Vec::len),
            _ => 0,
        };
        self.read_bytes = self.at_candidate.values().map(data_len).sum();
        let changing = self.recent.drain().filter(|path| !self.unread.contains(path));
        self.unread.iter().cloned().chain(changing).collect()
    }

    /// Returns the moment, or else the last candidate, at which the awaited nodes are out of date.
    fn take_moment(&mut self) -> Moment {
        let mut in_doubt = Vec::new();
        if !self.is_settled {
            in_doubt.extend(self.missed.drain(..).chain(self.awaited.drain()));
            in_doubt.sort_unstable();
        }
        self.is_settled = true;
        Moment { changed: std::mem::take(&mut self.at_candidate), in_doubt }
    }
}

/// How long to look for a moment, after the walk.
const MAX_SEARCH_TIME: Duration = Duration::from_secs(10);
/// A long first round leaves a backlog of changes, which the next rounds work off.
const MIN_ROUNDS: usize = 4;

/// The limits for what is kept in memory.
const MAX_CHANGED_NODES: usize = 1_000_000;
const MAX_CHANGED_BYTES: usize = 512 << 20;

/// How often a subtree is walked, if each try misses events.
const MAX_WALKS: usize = 3;
