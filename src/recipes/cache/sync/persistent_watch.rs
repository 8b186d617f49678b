//! One recursive watch for all nodes.
//!
//! After a reconnect the server does not report what happened in the meantime, so
//! [`PersistentWatch::compare_all`] compares every node with the server. Most are read, since
//! dozens of reads fit into one request, and the stat shows whether there are children to list. A
//! node that is known to have much data is listed: that small answer has the stat too, and the data
//! is read only if it has changed.

use std::collections::{BTreeSet, VecDeque};
use std::iter::successors;
use std::sync::Arc;

use super::{Tree, TreeSync, WINDOW};
use crate::client::PendingAll;
use crate::client::call::Call;
use crate::client::op::{self, WatchMode};
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::error::Result;
use crate::io::handoff::watch_events::WatchEvents;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::session::event::WatchedEvent;

pub(super) struct PersistentWatch {
    watch: Watch,
}

impl PersistentWatch {
    pub(super) fn set(root: &str, session: &Session, call: &Call<'_>) -> Result<Self> {
        let add = |watcher| op::AddWatch::with(root, WatchMode::Recursive, watcher);
        call.watch(session, add).map(|((), watch)| Self { watch })
    }

    pub(super) fn try_recv(&self) -> Option<WatchedEvent> {
        self.watch.try_recv().ok()
    }

    pub(super) fn events(&self) -> &WatchEvents {
        self.watch.events()
    }

    /// Compares the root and everything below it with the tree in memory, and brings that up to
    /// date.
    pub(super) fn compare_all(
        &self,
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<()> {
        self.compare(vec![sync.root.clone()], sync, session, call)
    }

    /// Compares these nodes and everything below them, level by level.
    ///
    /// What was deleted is missing in the list of its parent, or cannot be read.
    fn compare(
        &self,
        paths: Vec<Arc<str>>,
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<()> {
        let data = |some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetData::new(&**path)))
        };
        let names = |some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetChildren::new(&**path)))
        };
        let mut level = paths;
        while !level.is_empty() {
            let (listed, read) = sync.listed_first(level);
            level = self.list(listed, sync, session, call)?;
            let mut parents = Vec::new();
            read_each(read, sync, call, data, |tree, answers| {
                // Before the tree changes. That is soon enough, because the answers are in the
                // order of the transactions: what one of them removes, a later one shows as new or
                // not at all.
                let known = tree.nodes.known(answers.iter().map(|(path, _)| &**path));
                for ((path, answer), known) in answers.into_iter().zip(known) {
                    let Some((data, stat)) = answer else {
                        tree.gone(&path);
                        continue;
                    };
                    if stat.num_children > 0 {
                        parents.push(path.clone());
                    } else if known.may_have_children {
                        tree.keep_children(&path, &ChildNames::default());
                    }
                    if known.stat != Some(stat) {
                        tree.put(&path, data, stat);
                    }
                    sync.note(&stat);
                    sync.was_skipped(&path);
                }
            })?;
            read_each(parents, sync, call, names, |tree, answers| {
                for (path, answer) in answers {
                    let Some(mut names) = answer else {
                        tree.gone(&path);
                        continue;
                    };
                    // In the order of the tree in memory, its neighbours are found much faster.
                    names.sort();
                    tree.keep_children(&path, &names);
                    level.extend(sync.children(&path, &names));
                }
            })?;
        }
        Ok(())
    }

    /// Lists these nodes, and reads the data that has changed. Returns their children.
    fn list(
        &self,
        paths: Vec<Arc<str>>,
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Vec<Arc<str>>> {
        let names = |some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetChildrenWithStat::new(&**path)))
        };
        let (mut changed, mut below) = (Vec::new(), Vec::new());
        read_each(paths, sync, call, names, |tree, answers| {
            for (path, answer) in answers {
                let Some((names, stat)) = answer else {
                    tree.gone(&path);
                    continue;
                };
                sync.listed(tree, &path, &stat);
                tree.keep_children(&path, &names);
                below.extend(sync.children(&path, &names));
                if !tree.has_data(&path, &stat) {
                    changed.push(path);
                }
            }
        })?;
        self.read_data(sync, session, changed, call)?;
        Ok(below)
    }

    /// Lists the nodes above those of `paths` that do not exist. A node that was deleted before a
    /// `Glob` could read it shows only in a later list of its parent.
    pub(super) fn list_above_missing(
        &self,
        paths: &[Arc<str>],
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<()> {
        let above: BTreeSet<&str> = paths
            .iter()
            .filter(|path| sync.tree.lock().nodes.get(path).is_none())
            .flat_map(|path| successors(path::parent(path), |above| path::parent(above)))
            .filter(|above| above.len() >= sync.root.len())
            .collect();
        if above.is_empty() {
            return Ok(());
        }
        // Children first: if one of them is deleted too, the list of its parent shows that.
        self.list(above.into_iter().rev().map(Arc::from).collect(), sync, session, call).map(drop)
    }

    /// Reads these nodes, and everything below those that were skipped before.
    pub(super) fn read(
        &self,
        sync: &TreeSync,
        session: &Session,
        paths: Vec<Arc<str>>,
        call: &Call<'_>,
    ) -> Result<()> {
        let skipped = self.read_data(sync, session, paths, call)?;
        if !skipped.is_empty() {
            self.compare(skipped, sync, session, call)?;
        }
        Ok(())
    }

    /// Reads the data of these nodes. Returns those that were skipped before.
    fn read_data(
        &self,
        sync: &TreeSync,
        session: &Session,
        paths: Vec<Arc<str>>,
        call: &Call<'_>,
    ) -> Result<Vec<Arc<str>>> {
        let data = |some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetData::new(&**path)))
        };
        let (mut skipped, mut gone) = (Vec::new(), BTreeSet::new());
        read_each(paths, sync, call, data, |tree, answers| {
            for (path, answer) in answers {
                let Some((data, stat)) = answer.filter(|_| !sync.is_below_skipped(&path)) else {
                    gone.insert(path);
                    continue;
                };
                sync.put(tree, &path, data, stat);
                if sync.was_skipped(&path) {
                    skipped.push(path);
                }
            }
        })?;
        sync.tree.change(|tree| tree.remove_all(&gone));
        Ok(skipped)
    }
}

/// Reads each of these nodes with `submit`, [`WINDOW`] at a time, and calls `take` for each batch
/// with the tree in memory, the paths and their answers: `None` if the node does not exist or has
/// to be skipped.
fn read_each<R>(
    paths: Vec<Arc<str>>,
    sync: &TreeSync,
    call: &Call<'_>,
    submit: impl Fn(&[Arc<str>]) -> Result<PendingAll<R>>,
    mut take: impl FnMut(&mut Tree, Vec<(Arc<str>, Option<R>)>),
) -> Result<()> {
    let mut waiting = VecDeque::from(paths);
    let mut in_flight = VecDeque::new();
    loop {
        while in_flight.len() < WINDOW / BATCH && !waiting.is_empty() {
            let batch: Vec<_> = waiting.drain(..BATCH.min(waiting.len())).collect();
            let pending = submit(&batch)?;
            in_flight.push_back((batch, pending));
        }
        let Some((batch, pending)) = in_flight.pop_front() else { return Ok(()) };
        let mut answers = Vec::with_capacity(batch.len());
        for (path, reply) in batch.into_iter().zip(call.wait_all(pending)?) {
            match reply {
                Ok(reply) => answers.push((path, Some(reply))),
                Err(error) if error.is_no_node() => {
                    sync.was_skipped(&path);
                    answers.push((path, None));
                }
                Err(error) if error.code() == Some(Code::NoAuth) => {
                    sync.skip(&path, error)?;
                    answers.push((path, None));
                }
                Err(error) if error.is_transient() => waiting.push_back(path),
                Err(error) => return Err(error),
            }
        }
        sync.tree.change(|tree| take(tree, answers));
    }
}

/// The number of nodes that are asked for together.
const BATCH: usize = 128;
