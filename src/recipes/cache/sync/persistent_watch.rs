//! One recursive watch for all nodes.
//!
//! After a reconnect the server does not report what happened in the meantime, so
//! [`PersistentWatch::compare_all`] compares every node with the server. It reads the data of most
//! nodes, because dozens of reads fit into one request, and the stat shows whether there are
//! children to list. A node that is known to have much data is listed instead: that small reply has
//! the stat too, and the data is read only if it has changed.

use std::collections::{BTreeSet, VecDeque};
use std::iter::successors;
use std::mem::take;
use std::sync::Arc;

use super::{MAX_READS_IN_FLIGHT, Tree, TreeSync};
use crate::client::PendingAll;
use crate::client::call::Call;
use crate::client::op;
use crate::client::session::Session;
use crate::client::task::{Polled, Turn};
use crate::client::watch::Watch;
use crate::error::Result;
use crate::io::handoff::watch_events::WatchEvents;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::session::event::WatchedEvent;

pub(super) struct PersistentWatch {
    watch: Watch,
    pass: Option<ReadPass>,
    plan: ReadPlan,
}

/// The nodes that are still to be read. Each [`ReadPass`] takes the first list that is not empty,
/// and may add to the other lists.
#[derive(Default)]
struct ReadPlan {
    /// The large nodes of the current level, which are listed before their data is read.
    to_list: PathList,
    /// The listed nodes whose data has changed.
    outdated: PathList,
    /// The small nodes of the current level, whose data is read first.
    to_compare: PathList,
    /// The small nodes that have children, which are listed next.
    parents: PathList,
    /// The nodes to compare next, each with its descendants.
    next_level: PathList,
    /// The nodes that events have named.
    changed: PathList,
    /// The changed nodes that were not stored yet, while a `Glob` is being opened.
    unread: PathList,
    /// The nodes that the current pass has not found, and removes at its end.
    gone: BTreeSet<Arc<str>>,
}

type PathList = Vec<Arc<str>>;

/// Paths with their replies: `None` if the node does not exist or has to be skipped.
type NodeReplies<R> = Vec<(Arc<str>, Option<R>)>;

/// One kind of read for a list of nodes.
enum ReadPass {
    /// Lists nodes with their stats; with `descends`, their children are the next level.
    List {
        reads: BatchedReads<(ChildNames, Stat)>,
        descends: bool,
    },
    /// Stores the data of nodes; with `descends`, nodes that were unreadable before are the next
    /// level.
    Data {
        reads: BatchedReads<(Vec<u8>, Stat)>,
        descends: bool,
    },
    Compare(BatchedReads<(Vec<u8>, Stat)>),
    Names(BatchedReads<ChildNames>),
}

impl PersistentWatch {
    pub(super) fn new(watch: Watch) -> Self {
        Self { watch, pass: None, plan: ReadPlan::default() }
    }

    pub(super) fn try_recv(&self) -> Option<WatchedEvent> {
        self.watch.try_recv().ok()
    }

    pub(super) fn events(&self) -> &WatchEvents {
        self.watch.events()
    }

    /// Plans to compare the root and everything below it with the tree in memory, level by level.
    pub(super) fn compare_all(&mut self, sync: &TreeSync) {
        self.plan.next_level.push(sync.root.clone());
    }

    /// Plans to read these nodes, and the descendants of each node that was unreadable before.
    pub(super) fn read(&mut self, paths: BTreeSet<Arc<str>>) {
        self.plan.changed.extend(paths);
    }

    /// Does what is planned, and brings the tree in memory up to date.
    pub(super) fn run(
        &mut self,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        loop {
            if let Some(pass) = &mut self.pass {
                pass.run(&mut self.plan, sync, session, turn)?;
            }
            self.pass = self.plan.next_pass(sync);
            if self.pass.is_none() {
                return Ok(());
            }
        }
    }
}

impl ReadPass {
    fn run(
        &mut self,
        plan: &mut ReadPlan,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        let data = |call: &Call<'_>, batch: &[Arc<str>]| {
            call.submit_all(session, batch.iter().map(|path| op::GetData::new(&**path)))
        };
        let names = |call: &Call<'_>, batch: &[Arc<str>]| {
            call.submit_all(session, batch.iter().map(|path| op::GetChildren::new(&**path)))
        };
        let lists = |call: &Call<'_>, batch: &[Arc<str>]| {
            call.submit_all(session, batch.iter().map(|path| op::GetChildrenWithStat::new(&**path)))
        };
        match self {
            Self::List { reads, descends } => reads.run(sync, turn, lists, |tree, node_replies| {
                plan.take_lists(sync, tree, node_replies, *descends);
            }),
            Self::Data { reads, descends } => {
                reads.run(sync, turn, data, |tree, node_replies| {
                    plan.take_data(sync, tree, node_replies, *descends);
                })?;
                sync.tree.change(|tree| tree.remove_all(&take(&mut plan.gone)));
                Ok(())
            }
            Self::Compare(reads) => reads
                .run(sync, turn, data, |tree, node_replies| plan.compare(sync, tree, node_replies)),
            Self::Names(reads) => reads.run(sync, turn, names, |tree, node_replies| {
                plan.take_names(sync, tree, node_replies)
            }),
        }
    }
}

impl ReadPlan {
    fn next_pass(&mut self, sync: &TreeSync) -> Option<ReadPass> {
        if !self.to_list.is_empty() {
            Some(ReadPass::List { reads: BatchedReads::of(&mut self.to_list), descends: true })
        } else if !self.outdated.is_empty() {
            Some(ReadPass::Data { reads: BatchedReads::of(&mut self.outdated), descends: false })
        } else if !self.to_compare.is_empty() {
            Some(ReadPass::Compare(BatchedReads::of(&mut self.to_compare)))
        } else if !self.parents.is_empty() {
            Some(ReadPass::Names(BatchedReads::of(&mut self.parents)))
        } else if !self.next_level.is_empty() {
            let (large, small) = sync.split_by_size(take(&mut self.next_level));
            self.to_list = large;
            self.to_compare = small;
            self.next_pass(sync)
        } else if !self.changed.is_empty() {
            self.unread = sync.missing_from_opening_glob(&self.changed);
            Some(ReadPass::Data { reads: BatchedReads::of(&mut self.changed), descends: true })
        } else {
            let mut ancestors = ancestors_of_missing(&take(&mut self.unread), sync);
            if ancestors.is_empty() {
                return None;
            }
            Some(ReadPass::List { reads: BatchedReads::of(&mut ancestors), descends: false })
        }
    }

    fn take_lists(
        &mut self,
        sync: &TreeSync,
        tree: &mut Tree,
        node_replies: NodeReplies<(ChildNames, Stat)>,
        descends: bool,
    ) {
        for (path, reply) in node_replies {
            let Some((names, stat)) = reply else {
                tree.remove_subtree(&path);
                continue;
            };
            sync.note_listed(tree, &path, &stat);
            tree.keep_children(&path, &names);
            if descends {
                self.next_level.extend(sync.children(&path, &names));
            }
            if !tree.has_data(&path, &stat) {
                self.outdated.push(path);
            }
        }
    }

    fn take_data(
        &mut self,
        sync: &TreeSync,
        tree: &mut Tree,
        node_replies: NodeReplies<(Vec<u8>, Stat)>,
        descends: bool,
    ) {
        for (path, reply) in node_replies {
            let (data, stat) = match reply {
                Some(node) if !sync.is_below_skipped(&path) => node,
                _ => {
                    self.gone.insert(path);
                    continue;
                }
            };
            sync.put(tree, &path, data, stat);
            if sync.clear_skipped(&path) && descends {
                self.next_level.push(path);
            }
        }
    }

    fn compare(
        &mut self,
        sync: &TreeSync,
        tree: &mut Tree,
        node_replies: NodeReplies<(Vec<u8>, Stat)>,
    ) {
        // One lookup before the loop is enough, because the replies are in transaction order. If a
        // reply removes a node, a later reply shows that node as new or as missing.
        let known = tree.nodes.look_up(node_replies.iter().map(|(path, _)| &**path));
        for ((path, reply), known) in node_replies.into_iter().zip(known) {
            let Some((data, stat)) = reply else {
                tree.remove_subtree(&path);
                continue;
            };
            if stat.num_children > 0 {
                self.parents.push(path.clone());
            } else if known.may_have_children {
                tree.keep_children(&path, &ChildNames::default());
            }
            if known.stat != Some(stat) {
                tree.put(&path, data, stat);
            }
            sync.note_zxid(&stat);
            sync.clear_skipped(&path);
        }
    }

    fn take_names(
        &mut self,
        sync: &TreeSync,
        tree: &mut Tree,
        node_replies: NodeReplies<ChildNames>,
    ) {
        for (path, reply) in node_replies {
            let Some(mut names) = reply else {
                tree.remove_subtree(&path);
                continue;
            };
            // Sorted paths are found much faster in the tree in memory.
            names.sort();
            tree.keep_children(&path, &names);
            self.next_level.extend(sync.children(&path, &names));
        }
    }
}

/// Returns the ancestors of the `paths` that do not exist. A node that was deleted before a `Glob`
/// could read it shows only in a later list of its parent.
fn ancestors_of_missing(paths: &[Arc<str>], sync: &TreeSync) -> PathList {
    let ancestors: BTreeSet<&str> = paths
        .iter()
        .filter(|path| sync.tree.lock().nodes.get(path).is_none())
        .flat_map(|path| successors(path::parent(path), |ancestor| path::parent(ancestor)))
        .filter(|ancestor| ancestor.len() >= sync.root.len())
        .collect();
    // List children before parents: if an ancestor is deleted too, the later list of its parent
    // shows that.
    ancestors.into_iter().rev().map(Arc::from).collect()
}

/// The reads of one pass.
struct BatchedReads<R> {
    waiting: VecDeque<Arc<str>>,
    in_flight: VecDeque<(PathList, PendingAll<R>)>,
}

impl<R> BatchedReads<R> {
    fn of(paths: &mut PathList) -> Self {
        Self { waiting: take(paths).into(), in_flight: VecDeque::new() }
    }

    /// Reads each node with `submit`, [`MAX_READS_IN_FLIGHT`] at a time, and calls `take` for each
    /// batch with the tree in memory.
    fn run(
        &mut self,
        sync: &TreeSync,
        turn: &mut Turn<'_>,
        submit: impl Fn(&Call<'_>, &[Arc<str>]) -> Result<PendingAll<R>>,
        mut take: impl FnMut(&mut Tree, NodeReplies<R>),
    ) -> Polled<()> {
        // A larger batch would block the thread on the in-flight limit.
        let batch_len = BATCH_LEN.min(sync.client.shared().in_flight_limit.limit());
        loop {
            while self.in_flight.len() < MAX_READS_IN_FLIGHT / BATCH_LEN && !self.waiting.is_empty()
            {
                turn.throttle()?;
                let batch: Vec<_> =
                    self.waiting.drain(..batch_len.min(self.waiting.len())).collect();
                let pending = submit(&turn.call, &batch)?;
                self.in_flight.push_back((batch, pending));
            }
            if let Some((_, pending)) = self.in_flight.front() {
                turn.await_all(pending)?;
            }
            let Some((batch, pending)) = self.in_flight.pop_front() else { return Ok(()) };
            let mut node_replies = Vec::with_capacity(batch.len());
            let replies = turn.call.wait_all(pending)?;
            for (path, reply) in batch.into_iter().zip(replies) {
                match reply {
                    Ok(reply) => node_replies.push((path, Some(reply))),
                    Err(error) if error.is_no_node() => {
                        sync.clear_skipped(&path);
                        node_replies.push((path, None));
                    }
                    Err(error) if error.code() == Some(Code::NoAuth) => {
                        sync.skip(&path, error)?;
                        node_replies.push((path, None));
                    }
                    Err(error) if turn.is_retryable(&error) => self.waiting.push_back(path),
                    Err(error) => return Err(error.into()),
                }
            }
            sync.tree.change(|tree| take(tree, node_replies));
        }
    }
}

/// The number of reads that are submitted together.
const BATCH_LEN: usize = 128;
