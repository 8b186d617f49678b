//! Two one-shot watches for each node, for servers without persistent watches: one on its data, one
//! on its children. If the root does not exist, one watch waits for its creation.
//!
//! Invariant: each known node is watched, or its event is in the queue. A visit reads the parts of
//! a node that have no watch, and sets the watches with the same requests. New children are visited
//! next. So the creation or deletion of a child is reported by the watch of its parent, or shows in
//! the list that came with that watch.
//!
//! After a reconnect the client sets such watches again, and the server reports what they have
//! missed. But it does not report what a restore has undone, so [`OneShotWatches::compare_all`]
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
use crate::client::watch::queue::WatchQueue;
use crate::error::{Error, Result};
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::proto::stat::Stat;
use crate::session::event::WatchedEvent;

pub(super) struct OneShotWatches {
    watch_queue: WatchQueue,
    chroot: Chroot,
    /// The watches of the existing nodes and of the root, by path.
    armed: HashMap<Arc<str>, NodeWatches>,
    /// The connection on which the last visit of all nodes got its first reply.
    connection: Option<SessionConnection>,
    /// Whether all nodes were visited once.
    is_filled: bool,
    pass: VisitPass,
    /// The nodes of the next pass.
    next_pass: BTreeSet<Arc<str>>,
}

/// The visits of some nodes and of their new descendants.
#[derive(Default)]
struct VisitPass {
    waiting: VecDeque<Arc<str>>,
    submitted: VecDeque<Visit>,
    gone: BTreeSet<Arc<str>>,
    /// Whether the root was missing, and has no watch for its creation yet.
    awaits_root: bool,
    root: Option<PendingRead<Option<Stat>>>,
    /// Old watches, which are kept until the new watches are set. Removing them earlier would cost
    /// a request each, and would leave the nodes unwatched meanwhile.
    replaced: Vec<ArmedWatch>,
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
    Lost,
    /// No read was sent, because the watch is still set.
    Watched,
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
            chroot: session.scope().chroot.clone(),
            armed: HashMap::new(),
            connection: None,
            is_filled: false,
            pass: VisitPass::default(),
            next_pass: BTreeSet::new(),
        }
    }

    /// Returns the next event, and forgets the watch that has fired.
    pub(super) fn try_recv(&mut self) -> Option<WatchedEvent> {
        let mut event = self.watch_queue.try_recv()?;
        event.path = self.chroot.to_client_path(event.path);
        if let Some(armed) = self.armed.get_mut(&event.path) {
            match event.kind {
                EventKind::ChildrenChanged => armed.children = None,
                EventKind::Deleted => *armed = NodeWatches::default(),
                _ => armed.data = None,
            }
        }
        Some(event)
    }

    pub(super) fn events(&self) -> &WatchEvents {
        self.watch_queue.events()
    }

    /// Returns the connection on which the last comparison of all nodes began.
    pub(super) fn compared_on(&self) -> Option<SessionConnection> {
        self.connection
    }

    /// Plans to compare every node with the server, by one request each, and to read what has
    /// changed.
    pub(super) fn compare_all(&mut self, sync: &TreeSync) {
        let take = |(path, armed): (&Arc<str>, &mut NodeWatches)| {
            if sync.may_match_below(path) { armed.children.take() } else { armed.data.take() }
        };
        self.pass.replaced.extend(self.armed.iter_mut().filter_map(take));
        self.connection = None;
        self.pass
            .waiting
            .extend(BTreeSet::from_iter(self.armed.keys().chain([&sync.root]).cloned()));
    }

    /// Plans to read these nodes and their new descendants.
    pub(super) fn read(&mut self, paths: BTreeSet<Arc<str>>) {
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
            sync.tree.change(|tree| tree.remove_all(&pass.gone));
            if !std::mem::replace(&mut self.is_filled, true) {
                sync.tree.change(|tree| tree.keep_only(|path| self.armed.contains_key(path)));
            }
            if self.next_pass.is_empty() {
                return Ok(());
            }
            self.pass.waiting.extend(take(&mut self.next_pass));
        }
    }

    fn run_pass(&mut self, sync: &TreeSync, session: &Session, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            self.await_root(sync, session, turn)?;
            while self.pass.submitted.len() < MAX_READS_IN_FLIGHT && !self.pass.waiting.is_empty() {
                turn.throttle()?;
                let Some(path) = self.pass.waiting.pop_front() else { break };
                let visit = self.submit(path, sync, session, &turn.call)?;
                self.pass.submitted.push_back(visit);
            }
            if let Some(Visit { data, children, .. }) = self.pass.submitted.front() {
                data.iter().try_for_each(|(pending, _)| turn.await_reply(pending))?;
                children.iter().try_for_each(|(pending, _)| turn.await_reply(pending))?;
            }
            let Some(Visit { path, data, children }) = self.pass.submitted.pop_front() else {
                return Ok(());
            };
            let (data, data_watch) = take_reply(data, turn)?;
            let (children, children_watch) = take_reply(children, turn)?;
            let VisitPass { waiting, gone, awaits_root, replaced, .. } = &mut self.pass;
            if let Some(error) = data.refusal().or_else(|| children.refusal()) {
                sync.skip(&path, error.clone())?;
                if self.armed.remove(&path).is_some() {
                    // Forget the descendants too, so that they are visited once the node is
                    // readable again.
                    self.armed.retain(|below, _| !sync.is_below_skipped(below));
                }
                gone.insert(path);
                continue;
            }
            if sync.is_below_skipped(&path) {
                continue;
            }
            let is_lost = matches!(data, ReadResult::Lost) || matches!(children, ReadResult::Lost);
            if !is_lost {
                self.connection.get_or_insert_with(|| session.scope().connection());
            }
            // A node that was created between the two reads is visited again. If it was deleted
            // between them, the first read's watch reports that.
            let is_recreated =
                matches!((&data, &children), (ReadResult::NoNode, ReadResult::Reply(_)));
            let is_gone = matches!(data, ReadResult::NoNode)
                || (matches!(children, ReadResult::NoNode)
                    && !matches!(data, ReadResult::Reply(_)));
            if !is_lost || matches!(children, ReadResult::Reply(_)) {
                sync.clear_skipped(&path);
            }
            if is_gone && !is_recreated && !is_lost {
                // Keep the old data watch for now: on a missing root, it reports the creation.
                replaced.extend(self.armed.remove(&path).and_then(|armed| armed.data));
                gone.insert(path.clone());
                *awaits_root = path == sync.root;
                continue;
            }
            let armed = self.armed.entry(path.clone()).or_default();
            armed.data = data_watch.or_else(|| armed.data.take());
            armed.children = children_watch.or_else(|| armed.children.take());
            // The list has the stat too, and may show a change that the watch has not reported.
            let is_outdated = match (&data, &children) {
                (ReadResult::Watched, ReadResult::Reply((_, now))) => {
                    !sync.tree.lock().has_data(&path, now)
                }
                _ => false,
            };
            if is_outdated {
                replaced.extend(armed.data.take());
            }
            if let ReadResult::Reply((data, stat)) = data {
                gone.remove(&path);
                sync.tree.change(|tree| sync.put(tree, &path, data, stat));
            }
            if let ReadResult::Reply((names, stat)) = children {
                sync.tree.change(|tree| sync.note_listed(tree, &path, &stat));
                let below = sync.children(&path, &names);
                waiting.extend(below.filter(|child| !self.armed.contains_key(child)));
            }
            if is_recreated || is_lost || is_outdated {
                waiting.push_back(path);
            }
        }
    }

    /// Reads the node's data and its children, unless they are still watched.
    fn submit(
        &self,
        path: Arc<str>,
        sync: &TreeSync,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let armed = self.armed.get(&path);
        let mut visit = Visit { path, data: None, children: None };
        let path = &*visit.path;
        if armed.is_none_or(|armed| armed.data.is_none()) {
            let read = |watcher| op::GetData::new(path.to_owned()).watcher(watcher);
            let data = call.submit_with_watch_queue(session, &self.watch_queue, read)?;
            visit.data = Some(data);
        }
        if sync.may_match_below(path) && armed.is_none_or(|armed| armed.children.is_none()) {
            let list = |watcher| op::GetChildrenWithStat::new(path.to_owned()).watcher(watcher);
            let names = call.submit_with_watch_queue(session, &self.watch_queue, list)?;
            visit.children = Some(names);
        }
        Ok(visit)
    }

    /// Watches for the creation of a missing root, or visits it again if it exists already.
    fn await_root(
        &mut self,
        sync: &TreeSync,
        session: &Session,
        turn: &mut Turn<'_>,
    ) -> Polled<()> {
        while self.pass.awaits_root {
            let Some((pending, _)) = &self.pass.root else {
                turn.throttle()?;
                let exists = |watcher| op::Exists::new(sync.root.to_string()).watcher(watcher);
                self.pass.root =
                    Some(turn.call.submit_with_watch_queue(session, &self.watch_queue, exists)?);
                continue;
            };
            turn.await_reply(pending)?;
            match take_reply(self.pass.root.take(), turn)? {
                (ReadResult::Reply(None), watch) => {
                    self.armed
                        .insert(sync.root.clone(), NodeWatches { data: watch, children: None });
                }
                (ReadResult::Lost, _) => continue,
                _ => self.pass.waiting.push_back(sync.root.clone()),
            }
            self.pass.awaits_root = false;
        }
        Ok(())
    }
}

/// Takes a reply that has arrived. Returns the watch if the server has set it.
fn take_reply<T>(
    submitted: Option<PendingRead<T>>,
    turn: &Turn<'_>,
) -> Result<(ReadResult<T>, Option<ArmedWatch>)> {
    let Some((pending, watch)) = submitted else { return Ok((ReadResult::Watched, None)) };
    match turn.call.wait(pending) {
        Ok(reply) => Ok((ReadResult::Reply(reply), watch)),
        Err(error) if error.is_no_node() => Ok((ReadResult::NoNode, None)),
        Err(error) if error.code() == Some(Code::NoAuth) => Ok((ReadResult::Refused(error), None)),
        Err(error) if turn.is_retryable(&error) => Ok((ReadResult::Lost, None)),
        Err(error) => Err(error),
    }
}
