//! Two one-shot watches for each node, for servers without persistent watches: one on its data, one
//! on its children. If the root does not exist, one watch waits for its creation.
//!
//! Each known node is watched, or its event is in the queue and it is about to be visited. A visit
//! reads what is not watched, which sets the next watch in the same request, and then visits the
//! children that it did not know. So the creation or deletion of a child is reported by the watch
//! of its parent, or shows in the list that came with that watch.
//!
//! After a reconnect the client sets such watches again, and the server reports what they have
//! missed. But it does not report data that went back, so [`OneShotWatches::compare_all`] lists
//! every node.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::mem::take;
use std::sync::Arc;

use super::{TreeSync, WINDOW};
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
    /// By path: those of the nodes that exist, and of the root.
    armed: HashMap<Arc<str>, Armed>,
    /// The connection on which the last visit of all nodes got its first answer.
    connection: Option<SessionConnection>,
    /// Whether all nodes were visited once.
    is_filled: bool,
    pass: Pass,
    /// The nodes of the next pass.
    named: BTreeSet<Arc<str>>,
}

/// The visits of some nodes and of the new ones below them.
#[derive(Default)]
struct Pass {
    waiting: VecDeque<Arc<str>>,
    submitted: VecDeque<Visit>,
    gone: BTreeSet<Arc<str>>,
    /// Whether the root was missing, and has no watch for its creation yet.
    awaits_root: bool,
    root: Option<Submitted<Option<Stat>>>,
    /// Kept until the new watches are set. Otherwise nothing would announce a change in between,
    /// and each would cost a request to remove it.
    replaced: Vec<ArmedWatch>,
}

#[derive(Default)]
struct Armed {
    data: Option<ArmedWatch>,
    children: Option<ArmedWatch>,
}

/// The requests for one node.
struct Visit {
    path: Arc<str>,
    data: Option<Submitted<(Vec<u8>, Stat)>>,
    children: Option<Submitted<(ChildNames, Stat)>>,
}

/// A read, and the watch that it sets.
type Submitted<T> = (Pending<T>, Option<ArmedWatch>);

/// The answer to one of the two reads of a node.
enum Found<T> {
    Answer(T),
    NoNode,
    /// This client may not read the node.
    Refused(Error),
    /// The answer was lost.
    Unknown,
    /// Not read, since its watch is still set.
    Watched,
}

impl OneShotWatches {
    pub(super) fn new(session: &Session, turn: &Turn<'_>) -> Self {
        let watch_queue = WatchQueue::new();
        turn.follow(watch_queue.events());
        Self {
            watch_queue,
            chroot: session.scope().chroot.clone(),
            armed: HashMap::new(),
            connection: None,
            is_filled: false,
            pass: Pass::default(),
            named: BTreeSet::new(),
        }
    }

    /// The next event. Its watch has ended with it.
    pub(super) fn try_recv(&mut self) -> Option<WatchedEvent> {
        let mut event = self.watch_queue.try_recv()?;
        event.path = self.chroot.up(event.path);
        if let Some(armed) = self.armed.get_mut(&event.path) {
            match event.kind {
                EventKind::ChildrenChanged => armed.children = None,
                EventKind::Deleted => *armed = Armed::default(),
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
        let take = |(path, armed): (&Arc<str>, &mut Armed)| match sync.leads(path) {
            true => armed.children.take(),
            false => armed.data.take(),
        };
        self.pass.replaced.extend(self.armed.iter_mut().filter_map(take));
        self.connection = None;
        self.pass
            .waiting
            .extend(BTreeSet::from_iter(self.armed.keys().chain([&sync.root]).cloned()));
    }

    /// Plans to read these nodes and the new ones below them.
    pub(super) fn read(&mut self, paths: BTreeSet<Arc<str>>) {
        self.named = paths;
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
            if self.named.is_empty() {
                return Ok(());
            }
            self.pass.waiting.extend(take(&mut self.named));
        }
    }

    fn run_pass(&mut self, sync: &TreeSync, session: &Session, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            self.await_root(sync, session, turn)?;
            while self.pass.submitted.len() < WINDOW && !self.pass.waiting.is_empty() {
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
            let (data, data_watch) = answer(data, turn)?;
            let (children, children_watch) = answer(children, turn)?;
            let Pass { waiting, gone, awaits_root, replaced, .. } = &mut self.pass;
            if let (Found::Refused(error), _) | (_, Found::Refused(error)) = (&data, &children) {
                sync.skip(&path, error.clone())?;
                if self.armed.remove(&path).is_some() {
                    // Or they would count as known when the node may be read again.
                    self.armed.retain(|below, _| !sync.is_below_skipped(below));
                }
                gone.insert(path);
                continue;
            }
            if sync.is_below_skipped(&path) {
                continue;
            }
            let lost = matches!(data, Found::Unknown) || matches!(children, Found::Unknown);
            if !lost {
                self.connection.get_or_insert_with(|| session.scope().connection());
            }
            // Created again between the two reads: read it again. If it was deleted between them,
            // the event of the first read's watch names it.
            let again = matches!((&data, &children), (Found::NoNode, Found::Answer(_)));
            let is_gone = matches!(data, Found::NoNode)
                || (matches!(children, Found::NoNode) && !matches!(data, Found::Answer(_)));
            if !lost || matches!(children, Found::Answer(_)) {
                sync.was_skipped(&path);
            }
            if is_gone && !again && !lost {
                // That of a missing root waits for its creation.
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
                (Found::Watched, Found::Answer((_, now))) => !sync.tree.lock().has_data(&path, now),
                _ => false,
            };
            if is_outdated {
                replaced.extend(armed.data.take());
            }
            if let Found::Answer((data, stat)) = data {
                gone.remove(&path);
                sync.tree.change(|tree| sync.put(tree, &path, data, stat));
            }
            if let Found::Answer((names, stat)) = children {
                sync.tree.change(|tree| sync.listed(tree, &path, &stat));
                let below = sync.children(&path, &names);
                waiting.extend(below.filter(|child| !self.armed.contains_key(child)));
            }
            if again || lost || is_outdated {
                waiting.push_back(path);
            }
        }
    }

    /// Sends the reads of a node that are not watched.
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
            let data = call.submit_queued(session, &self.watch_queue, read)?;
            visit.data = Some(data);
        }
        if sync.leads(path) && armed.is_none_or(|armed| armed.children.is_none()) {
            let list = |watcher| op::GetChildrenWithStat::new(path.to_owned()).watcher(watcher);
            let names = call.submit_queued(session, &self.watch_queue, list)?;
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
                    Some(turn.call.submit_queued(session, &self.watch_queue, exists)?);
                continue;
            };
            turn.await_reply(pending)?;
            match answer(self.pass.root.take(), turn)? {
                (Found::Answer(None), watch) => {
                    self.armed.insert(sync.root.clone(), Armed { data: watch, children: None });
                }
                (Found::Unknown, _) => continue,
                _ => self.pass.waiting.push_back(sync.root.clone()),
            }
            self.pass.awaits_root = false;
        }
        Ok(())
    }
}

/// Takes an answer that has arrived. Returns the watch if the server has set it.
fn answer<T>(
    submitted: Option<Submitted<T>>,
    turn: &Turn<'_>,
) -> Result<(Found<T>, Option<ArmedWatch>)> {
    let Some((pending, watch)) = submitted else { return Ok((Found::Watched, None)) };
    match turn.call.wait(pending) {
        Ok(reply) => Ok((Found::Answer(reply), watch)),
        Err(error) if error.is_no_node() => Ok((Found::NoNode, None)),
        Err(error) if error.code() == Some(Code::NoAuth) => Ok((Found::Refused(error), None)),
        Err(error) if turn.is_retryable(&error) => Ok((Found::Unknown, None)),
        Err(error) => Err::<_, Error>(error),
    }
}
