//! Two one-shot watches for each node, for servers without persistent watches: one on its data, one
//! on its children. If the root does not exist, one watch waits for its creation.
//!
//! Invariant: each known node is watched, or its event is in the queue. A visit reads the parts of
//! a node that have no watch, and sets the watches with the same requests. New children are visited
//! next. So if a child is created or deleted, either the parent's watch fires, or the read that set
//! this watch already shows the change.
//!
//! After a reconnect the client sets such watches again, and the server reports what they have
//! missed. But it does not report what a restore has undone, so [`OneShotWatches::plan_comparison`]
//! lists every node.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::mem::take;
use std::sync::Arc;

use super::{MAX_READS_IN_FLIGHT, TreeSync};
use crate::client::Pending;
use crate::client::call::Call;
use crate::client::chroot::Chroot;
use crate::client::op;
use crate::client::rules::reread::SessionConnection;
use crate::client::session::Session;
use crate::client::task::{Polled, Turn};
use crate::client::watch::ArmedWatch;
use crate::client::watch::watch_queue::WatchQueue;
use crate::error::{Error, Result};
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::child_names::ChildNames;
use crate::proto::event::EventKind;
use crate::proto::stat::Stat;
use crate::session::event::WatchedEvent;

pub(super) struct OneShotWatches {
    watch_queue: WatchQueue,
    chroot: Chroot,
    /// The watches of the existing nodes and of the root, by path.
    watches_by_path: HashMap<Arc<str>, NodeWatches>,
    /// The client's connection before the latest comparison of all nodes sent its first request.
    comparison_connection: SessionConnection,
    /// Whether all nodes were visited once.
    is_filled: bool,
    pass: VisitPass,
    /// The nodes of the next pass.
    next_pass: BTreeSet<Arc<str>>,
}

/// One round of visits, which covers a set of nodes and their new descendants.
#[derive(Default)]
struct VisitPass {
    waiting_paths: VecDeque<Arc<str>>,
    visits_in_flight: VecDeque<Visit>,
    missing_paths: BTreeSet<Arc<str>>,
    /// Whether the root was missing, and has no watch for its creation yet.
    needs_root_watch: bool,
    root_exists_request: Option<PendingRead<Option<Stat>>>,
    /// Old watches, which are kept until the new watches are set. Removing them earlier would cost
    /// a request each, and would leave the nodes unwatched meanwhile.
    replaced_watches: Vec<ArmedWatch>,
}

#[derive(Default)]
struct NodeWatches {
    data: Option<ArmedWatch>,
    children: Option<ArmedWatch>,
}

/// The requests for one node.
struct Visit {
    path: Arc<str>,
    data: Option<PendingRead<(Vec<u8>, Stat)>>,
    children: Option<PendingRead<(ChildNames, Stat)>>,
}

/// A read, and the watch that it sets.
type PendingRead<T> = (Pending<T>, Option<ArmedWatch>);

/// The result of one of the two reads of a node.
enum ReadResult<T> {
    Reply(T),
    NoNode,
    /// This client may not read the node.
    Refused(Error),
    /// The read has failed temporarily, and has to be sent again.
    Retryable,
    /// No read was sent, because the watch is still set.
    StillWatched,
}

impl<T> ReadResult<T> {
    fn refusal(&self) -> Option<&Error> {
        match self {
            Self::Refused(error) => Some(error),
            _ => None,
        }
    }
}

impl OneShotWatches {
    pub(super) fn new(session: &Session, turn: &Turn<'_>) -> Self {
        let watch_queue = WatchQueue::new();
        turn.wake_on_events(watch_queue.events());
        Self {
            watch_queue,
            chroot: session.scope().options.chroot.clone(),
            watches_by_path: HashMap::new(),
            comparison_connection: session.scope().connection(),
            is_filled: false,
            pass: VisitPass::default(),
            next_pass: BTreeSet::new(),
        }
    }

    /// Returns the next event, and forgets the watch that has fired.
    pub(super) fn try_recv(&mut self) -> Option<WatchedEvent> {
        let mut event = self.watch_queue.try_recv()?;
        event.path = self.chroot.to_client_path(event.path);
        if let Some(watches) = self.watches_by_path.get_mut(&event.path) {
            match event.kind {
                EventKind::ChildrenChanged => watches.children = None,
                EventKind::Deleted => *watches = NodeWatches::default(),
                _ => watches.data = None,
            }
        }
        Some(event)
    }

    pub(super) fn events(&self) -> &WatchEvents {
        self.watch_queue.events()
    }

    /// Returns the connection on which the last comparison of all nodes began.
    pub(super) fn comparison_connection(&self) -> SessionConnection {
        self.comparison_connection
    }

    /// Plans to compare every node with the server, and to read what has changed. The comparison
    /// costs one request per node.
    pub(super) fn plan_comparison(&mut self, sync: &TreeSync) {
        let take = |(path, watches): (&Arc<str>, &mut NodeWatches)| {
            if sync.may_match_below(path) { watches.children.take() } else { watches.data.take() }
        };
        self.pass.replaced_watches.extend(self.watches_by_path.iter_mut().filter_map(take));
        self.comparison_connection = sync.client.scope().connection();
        self.pass
            .waiting_paths
            .extend(BTreeSet::from_iter(self.watches_by_path.keys().chain([&sync.root]).cloned()));
    }

    /// Plans to read these nodes and their new descendants.
    pub(super) fn plan_reads(&mut self, paths: BTreeSet<Arc<str>>) {
        self.next_pass = paths;
    }

    /// Does what is planned, and brings the tree in memory up to date.
    pub(super) fn run(
        &mut self,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        loop {
            self.run_pass(sync, session, turn)?;
            let pass = take(&mut self.pass);
            sync.tree.change(|tree| tree.remove_all(&pass.missing_paths));
            if !std::mem::replace(&mut self.is_filled, true) {
                sync.tree.change(|tree| {
                    tree.retain_nodes(|path| self.watches_by_path.contains_key(path))
                });
            }
            if self.next_pass.is_empty() {
                return Ok(());
            }
            self.pass.waiting_paths.extend(take(&mut self.next_pass));
        }
    }

    fn run_pass(&mut self, sync: &TreeSync, session: &Session, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            self.watch_missing_root(sync, session, turn)?;
            while self.pass.visits_in_flight.len() < MAX_READS_IN_FLIGHT
                && !self.pass.waiting_paths.is_empty()
            {
                turn.throttle()?;
                let Some(path) = self.pass.waiting_paths.pop_front() else { break };
                let visit = self.submit(path, sync, session, &turn.call)?;
                self.pass.visits_in_flight.push_back(visit);
            }
            if let Some(Visit { data, children, .. }) = self.pass.visits_in_flight.front() {
                data.iter().try_for_each(|(pending, _)| turn.await_reply(pending))?;
                children.iter().try_for_each(|(pending, _)| turn.await_reply(pending))?;
            }
            let Some(Visit { path, data, children }) = self.pass.visits_in_flight.pop_front()
            else {
                return Ok(());
            };
            let (data, data_watch) = take_reply(data, turn)?;
            let (children, children_watch) = take_reply(children, turn)?;
            let VisitPass {
                waiting_paths, missing_paths, needs_root_watch, replaced_watches, ..
            } = &mut self.pass;
            if let Some(error) = data.refusal().or_else(|| children.refusal()) {
                sync.skip_unreadable(&path, error.clone())?;
                if self.watches_by_path.remove(&path).is_some() {
                    // Forget the descendants too, so that they are visited once the node is
                    // readable again.
                    self.watches_by_path.retain(|below, _| !sync.is_below_skipped(below));
                }
                missing_paths.insert(path);
                continue;
            }
            if sync.is_below_skipped(&path) {
                continue;
            }
            let needs_retry =
                matches!(data, ReadResult::Retryable) || matches!(children, ReadResult::Retryable);
            // A node that was created between the two reads is visited again. If it was deleted
            // between them, the first read's watch reports that.
            let is_recreated =
                matches!((&data, &children), (ReadResult::NoNode, ReadResult::Reply(_)));
            let is_gone = matches!(data, ReadResult::NoNode)
                || (matches!(children, ReadResult::NoNode)
                    && !matches!(data, ReadResult::Reply(_)));
            if !needs_retry || matches!(children, ReadResult::Reply(_)) {
                sync.clear_skipped(&path);
            }
            if is_gone && !is_recreated && !needs_retry {
                // Keep the old data watch for now: on a missing root, it reports the creation.
                replaced_watches
                    .extend(self.watches_by_path.remove(&path).and_then(|watches| watches.data));
                missing_paths.insert(path.clone());
                *needs_root_watch = path == sync.root;
                continue;
            }
            let watches = self.watches_by_path.entry(path.clone()).or_default();
            watches.data = data_watch.or_else(|| watches.data.take());
            watches.children = children_watch.or_else(|| watches.children.take());
            // The list of children comes with the node's stat, which may show a change that the
            // data watch has not reported.
            let is_outdated = match (&data, &children) {
                (ReadResult::StillWatched, ReadResult::Reply((_, now))) => {
                    !sync.tree.lock().has_same_data(&path, now)
                }
                _ => false,
            };
            if is_outdated {
                replaced_watches.extend(watches.data.take());
            }
            if let ReadResult::Reply((data, stat)) = data {
                missing_paths.remove(&path);
                sync.tree.change(|tree| sync.put(tree, &path, data, stat));
            }
            if let ReadResult::Reply((names, stat)) = children {
                sync.tree.change(|tree| sync.note_listed(tree, &path, &stat));
                let below = sync.relevant_children(&path, &names);
                waiting_paths
                    .extend(below.filter(|child| !self.watches_by_path.contains_key(child)));
            }
            if is_recreated || needs_retry || is_outdated {
                waiting_paths.push_back(path);
            }
        }
    }

    /// Submits the reads of the node's data and of its children. Skips a read whose watch is still
    /// set.
    fn submit(
        &self,
        path: Arc<str>,
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let watches = self.watches_by_path.get(&path);
        let mut visit = Visit { path, data: None, children: None };
        let path = &*visit.path;
        if watches.is_none_or(|watches| watches.data.is_none()) {
            let read = |watcher| op::GetData::new(path.to_owned()).watcher(watcher);
            let data = call.submit_with_watch_queue(session, &self.watch_queue, read)?;
            visit.data = Some(data);
        }
        if sync.may_match_below(path) && watches.is_none_or(|watches| watches.children.is_none()) {
            let list = |watcher| op::GetChildrenWithStat::new(path.to_owned()).watcher(watcher);
            let names = call.submit_with_watch_queue(session, &self.watch_queue, list)?;
            visit.children = Some(names);
        }
        Ok(visit)
    }

    /// If the root was missing, sets a watch for its creation. If the root exists by now, plans
    /// another visit instead.
    fn watch_missing_root(
        &mut self,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        while self.pass.needs_root_watch {
            let Some((pending, _)) = &self.pass.root_exists_request else {
                turn.throttle()?;
                let exists = |watcher| op::Exists::new(sync.root.to_string()).watcher(watcher);
                self.pass.root_exists_request =
                    Some(turn.call.submit_with_watch_queue(session, &self.watch_queue, exists)?);
                continue;
            };
            turn.await_reply(pending)?;
            match take_reply(self.pass.root_exists_request.take(), turn)? {
                (ReadResult::Reply(None), watch) => {
                    self.watches_by_path
                        .insert(sync.root.clone(), NodeWatches { data: watch, children: None });
                }
                (ReadResult::Retryable, _) => continue,
                _ => self.pass.waiting_paths.push_back(sync.root.clone()),
            }
            self.pass.needs_root_watch = false;
        }
        Ok(())
    }
}

/// Takes a reply that has arrived. Returns the watch if the server has set it.
fn take_reply<T>(
    submitted: Option<PendingRead<T>>,
    turn: &Turn<'_>,
) -> Result<(ReadResult<T>, Option<ArmedWatch>)> {
    let Some((pending, watch)) = submitted else { return Ok((ReadResult::StillWatched, None)) };
    match turn.call.wait(pending) {
        Ok(reply) => Ok((ReadResult::Reply(reply), watch)),
        Err(error) if error.is_no_node() => Ok((ReadResult::NoNode, None)),
        Err(error) if error.is_no_auth() => Ok((ReadResult::Refused(error), None)),
        Err(error) if turn.is_retryable(&error) => Ok((ReadResult::Retryable, None)),
        Err(error) => Err(error),
    }
}
