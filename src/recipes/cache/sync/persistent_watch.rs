//! One recursive watch for all nodes.
//!
//! After a reconnect the server does not report what happened in the meantime, so
//! [`PersistentWatch::compare_all`] compares every node with the server. Most are read, since
//! dozens of reads fit into one request, and the stat shows whether there are children to list. A
//! node that is known to have much data is listed: that small answer has the stat too, and the data
//! is read only if it has changed.

use std::collections::{BTreeSet, VecDeque};
use std::iter::successors;
use std::mem::take;
use std::sync::Arc;

use super::{Tree, TreeSync, WINDOW};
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
    pass: Option<Pass>,
    to_do: ToDo,
}

/// The nodes that are still to be read. Each [`Pass`] takes the first list that is not empty, and
/// may add to others.
#[derive(Default)]
struct ToDo {
    /// Of one level: the nodes that are listed before they are read.
    listed: Paths,
    /// Those of them whose data has changed.
    outdated: Paths,
    /// Of the same level: the nodes that are read first.
    compared: Paths,
    /// Those of them that have children.
    parents: Paths,
    /// The next level: nodes to compare with the server, with everything below them. What was
    /// deleted is missing in the list of its parent, or cannot be read.
    level: Paths,
    /// The nodes that events have named.
    named: Paths,
    /// Those of them that a `Glob` which is being opened has not read before.
    unread: Paths,
    /// The nodes that the current pass has not found, and removes at its end.
    gone: BTreeSet<Arc<str>>,
}

type Paths = Vec<Arc<str>>;

/// The paths with their answers: `None` if the node does not exist or has to be skipped.
type Answers<R> = Vec<(Arc<str>, Option<R>)>;

/// One kind of read for a list of nodes.
enum Pass {
    /// Lists nodes with their stats; with `descends`, their children are the next level.
    List {
        reads: Reads<(ChildNames, Stat)>,
        descends: bool,
    },
    /// Stores the data of nodes; with `descends`, those that were skipped are the next level.
    Data {
        reads: Reads<(Vec<u8>, Stat)>,
        descends: bool,
    },
    Compare(Reads<(Vec<u8>, Stat)>),
    Names(Reads<ChildNames>),
}

impl PersistentWatch {
    pub(super) fn new(watch: Watch) -> Self {
        Self { watch, pass: None, to_do: ToDo::default() }
    }

    pub(super) fn try_recv(&self) -> Option<WatchedEvent> {
        self.watch.try_recv().ok()
    }

    pub(super) fn events(&self) -> &WatchEvents {
        self.watch.events()
    }

    /// Plans to compare the root and everything below it with the tree in memory, level by level.
    pub(super) fn compare_all(&mut self, sync: &TreeSync) {
        self.to_do.level.push(sync.root.clone());
    }

    /// Plans to read these nodes, and everything below those that were skipped before.
    pub(super) fn read(&mut self, paths: BTreeSet<Arc<str>>) {
        self.to_do.named.extend(paths);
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
                pass.run(&mut self.to_do, sync, session, turn)?;
            }
            self.pass = self.to_do.next_pass(sync);
            if self.pass.is_none() {
                return Ok(());
            }
        }
    }
}

impl Pass {
    fn run(
        &mut self,
        to_do: &mut ToDo,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        let data = |call: &Call<'_>, some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetData::new(&**path)))
        };
        let names = |call: &Call<'_>, some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetChildren::new(&**path)))
        };
        let lists = |call: &Call<'_>, some: &[Arc<str>]| {
            call.submit_all(session, some.iter().map(|path| op::GetChildrenWithStat::new(&**path)))
        };
        match self {
            Self::List { reads, descends } => reads.run(sync, turn, lists, |tree, answers| {
                to_do.take_lists(sync, tree, answers, *descends);
            }),
            Self::Data { reads, descends } => {
                reads.run(sync, turn, data, |tree, answers| {
                    to_do.take_data(sync, tree, answers, *descends);
                })?;
                sync.tree.change(|tree| tree.remove_all(&take(&mut to_do.gone)));
                Ok(())
            }
            Self::Compare(reads) => {
                reads.run(sync, turn, data, |tree, answers| to_do.compare(sync, tree, answers))
            }
            Self::Names(reads) => {
                reads.run(sync, turn, names, |tree, answers| to_do.take_names(sync, tree, answers))
            }
        }
    }
}

impl ToDo {
    fn next_pass(&mut self, sync: &TreeSync) -> Option<Pass> {
        if !self.listed.is_empty() {
            Some(Pass::List { reads: Reads::of(&mut self.listed), descends: true })
        } else if !self.outdated.is_empty() {
            Some(Pass::Data { reads: Reads::of(&mut self.outdated), descends: false })
        } else if !self.compared.is_empty() {
            Some(Pass::Compare(Reads::of(&mut self.compared)))
        } else if !self.parents.is_empty() {
            Some(Pass::Names(Reads::of(&mut self.parents)))
        } else if !self.level.is_empty() {
            (self.listed, self.compared) = sync.listed_first(take(&mut self.level));
            self.next_pass(sync)
        } else if !self.named.is_empty() {
            self.unread = sync.unread_by_glob(&self.named);
            Some(Pass::Data { reads: Reads::of(&mut self.named), descends: true })
        } else {
            let mut above = above_missing(&take(&mut self.unread), sync);
            (!above.is_empty())
                .then(|| Pass::List { reads: Reads::of(&mut above), descends: false })
        }
    }

    fn take_lists(
        &mut self,
        sync: &TreeSync,
        tree: &mut Tree,
        answers: Answers<(ChildNames, Stat)>,
        descends: bool,
    ) {
        for (path, answer) in answers {
            let Some((names, stat)) = answer else {
                tree.gone(&path);
                continue;
            };
            sync.listed(tree, &path, &stat);
            tree.keep_children(&path, &names);
            if descends {
                self.level.extend(sync.children(&path, &names));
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
        answers: Answers<(Vec<u8>, Stat)>,
        descends: bool,
    ) {
        for (path, answer) in answers {
            let Some((data, stat)) = answer.filter(|_| !sync.is_below_skipped(&path)) else {
                self.gone.insert(path);
                continue;
            };
            sync.put(tree, &path, data, stat);
            if sync.was_skipped(&path) && descends {
                self.level.push(path);
            }
        }
    }

    fn compare(&mut self, sync: &TreeSync, tree: &mut Tree, answers: Answers<(Vec<u8>, Stat)>) {
        // Before the tree changes. That is soon enough, because the answers are in the order of the
        // transactions: what one of them removes, a later one shows as new or not at all.
        let known = tree.nodes.known(answers.iter().map(|(path, _)| &**path));
        for ((path, answer), known) in answers.into_iter().zip(known) {
            let Some((data, stat)) = answer else {
                tree.gone(&path);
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
            sync.note(&stat);
            sync.was_skipped(&path);
        }
    }

    fn take_names(&mut self, sync: &TreeSync, tree: &mut Tree, answers: Answers<ChildNames>) {
        for (path, answer) in answers {
            let Some(mut names) = answer else {
                tree.gone(&path);
                continue;
            };
            // In the order of the tree in memory, its neighbours are found much faster.
            names.sort();
            tree.keep_children(&path, &names);
            self.level.extend(sync.children(&path, &names));
        }
    }
}

/// Returns the nodes above those of `paths` that do not exist. A node that was deleted before a
/// `Glob` could read it shows only in a later list of its parent.
fn above_missing(paths: &[Arc<str>], sync: &TreeSync) -> Paths {
    let above: BTreeSet<&str> = paths
        .iter()
        .filter(|path| sync.tree.lock().nodes.get(path).is_none())
        .flat_map(|path| successors(path::parent(path), |above| path::parent(above)))
        .filter(|above| above.len() >= sync.root.len())
        .collect();
    // Children first: if one of them is deleted too, the list of its parent shows that.
    above.into_iter().rev().map(Arc::from).collect()
}

/// The reads of one pass.
struct Reads<R> {
    waiting: VecDeque<Arc<str>>,
    in_flight: VecDeque<(Paths, PendingAll<R>)>,
}

impl<R> Reads<R> {
    fn of(paths: &mut Paths) -> Self {
        Self { waiting: take(paths).into(), in_flight: VecDeque::new() }
    }

    /// Reads each node with `submit`, [`WINDOW`] at a time, and calls `take` for each batch with the
    /// tree in memory.
    fn run(
        &mut self,
        sync: &TreeSync,
        turn: &mut Turn<'_>,
        submit: impl Fn(&Call<'_>, &[Arc<str>]) -> Result<PendingAll<R>>,
        mut take: impl FnMut(&mut Tree, Answers<R>),
    ) -> Polled<()> {
        // A larger batch would keep the thread waiting for places.
        let most = BATCH.min(sync.client.shared().in_flight_limit.limit());
        loop {
            while self.in_flight.len() < WINDOW / BATCH && !self.waiting.is_empty() {
                turn.throttle()?;
                let batch: Vec<_> = self.waiting.drain(..most.min(self.waiting.len())).collect();
                let pending = submit(&turn.call, &batch)?;
                self.in_flight.push_back((batch, pending));
            }
            if let Some((_, pending)) = self.in_flight.front() {
                turn.await_all(pending)?;
            }
            let Some((batch, pending)) = self.in_flight.pop_front() else { return Ok(()) };
            let mut answers = Vec::with_capacity(batch.len());
            let replies = turn.call.wait_all(pending)?;
            for (path, reply) in batch.into_iter().zip(replies) {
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
                    Err(error) if turn.is_retryable(&error) => self.waiting.push_back(path),
                    Err(error) => return Err(error.into()),
                }
            }
            sync.tree.change(|tree| take(tree, answers));
        }
    }
}

/// The number of nodes that are asked for together.
const BATCH: usize = 128;
