//! `MemberCache`: the members of a party or a group in memory, with who joined and who left.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::deadline::Deadline;
use crate::error::Result;
use crate::path;
use crate::recipes::cache::sync::CacheEvent;
use crate::recipes::cache::tree_cache::{Cache, CacheEvents};
use crate::recipes::membership::member::{Identify, Member};
use crate::recipes::watch::snapshot::NodeData;

/// An in-memory list of the members of a [`Party`](super::Party), a
/// [`ShallowParty`](super::ShallowParty) or a [group](super::GroupMember).
///
/// Use it if you need the list often, or want to `subscribe` to who joins and leaves. A [`Cache`]
/// keeps the list up to date, so reading it sends no request.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::{Party, membership::MemberEvent}};
///
/// let zk = Client::connect(connect_string)?;
/// let party = Party::new(&zk, "/app/workers")?.identifier("worker 7");
/// let _membership = party.start()?;
/// let events = party.start_cache()?.subscribe();
/// loop {
///     match events.recv()? {
///         MemberEvent::Joined(member) => println!("{} has joined", member.identifier_text()),
///         MemberEvent::Left(member) => println!("{} has left", member.identifier_text()),
///         _ => {}
///     }
///     # break;
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// It has the promises and costs of a `Cache`: a member that joins or leaves costs one read. Unlike
/// [`Party::members`](super::Party::members), it leaves out members whose nodes this client has no
/// permission to read.
#[derive(Clone)]
pub struct MemberCache {
    cache: Cache,
    identify: Identify,
}

/// A change of the members in a [`MemberCache`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemberEvent {
    /// A member has joined. If a member joins again, for example in a new session, `Left` is
    /// reported first.
    Joined(Member),
    /// The data of a member was set.
    Changed(Member),
    /// A member has left, or its session has ended.
    Left(Member),
}

impl MemberCache {
    pub(super) fn new(cache: Cache, identify: Identify) -> Self {
        Self { cache, identify }
    }

    /// Returns the members, sorted by node name.
    pub fn members(&self) -> Vec<Member> {
        self.cache
            .snapshot()
            .iter()
            .filter_map(|(path, node)| self.member_from_node(path, node))
            .collect()
    }

    /// Whether the client is connected and has read every change that a watch event has reported;
    /// see [`Cache::is_fresh`].
    pub fn is_fresh(&self) -> bool {
        self.cache.is_fresh()
    }

    /// Waits up to `timeout` until the list [is fresh](Self::is_fresh).
    ///
    /// # Errors
    /// See [`Cache::wait_fresh`].
    pub fn wait_fresh(&self, timeout: Duration) -> Result<()> {
        self.cache.wait_fresh(timeout)
    }

    /// Returns a queue of events: first [`Joined`](MemberEvent::Joined) for each current member,
    /// then all changes. The queue is unbounded, and keeps the cache up to date while it exists.
    ///
    /// A member that leaves right after it has joined may not be reported at all.
    #[must_use = "dropping it drops the events"]
    pub fn subscribe(&self) -> MemberEvents {
        let (nodes, events) = self.cache.subscribe_with_snapshot();
        let mut tracker = MemberTracker::default();
        for (path, node) in nodes {
            tracker.apply(self, CacheEvent::Created { path, node });
        }
        MemberEvents { members: self.clone(), events, tracker: Mutex::new(tracker) }
    }

    /// Ends all current waits on this cache, its clones and their events.
    pub fn cancel(&self) {
        self.cache.cancel();
    }

    fn member_from_node(&self, path: &str, node: &NodeData) -> Option<Member> {
        if path::parent(path)? != self.cache.path() {
            return None;
        }
        let name = path::name(path);
        Some(Member {
            identifier: (self.identify)(name, &node.data)?,
            node: name.to_owned(),
            data: node.data.clone(),
            session_id: node.stat.ephemeral_owner,
        })
    }
}

/// A queue of the changes of a [`MemberCache`], returned by [`MemberCache::subscribe`].
pub struct MemberEvents {
    members: MemberCache,
    events: CacheEvents,
    tracker: Mutex<MemberTracker>,
}

/// Turns the events of the cache into events of members.
#[derive(Default)]
struct MemberTracker {
    members: BTreeMap<Arc<str>, Member>,
    pending_events: VecDeque<MemberEvent>,
}

impl MemberEvents {
    /// Waits for the next change, without a time limit, also during an outage.
    ///
    /// # Errors
    /// * [`RecipeError::Cancelled`](crate::RecipeError::Cancelled) after [`MemberCache::cancel`].
    /// * [`Error::Closed`](crate::Error::Closed): the cache has ended.
    pub fn recv(&self) -> Result<MemberEvent> {
        self.recv_until(Deadline::NEVER)
    }

    /// Like [`recv`](Self::recv), but waits up to `timeout`.
    ///
    /// # Errors
    /// Those of [`recv`](Self::recv); also [`RecipeError::TimedOut`](crate::RecipeError::TimedOut)
    /// if nothing changed, and [`Error::Timeout`](crate::Error::Timeout) if the client is not
    /// connected.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<MemberEvent> {
        self.recv_until(Deadline::after(timeout))
    }

    /// Like [`recv`](Self::recv), but does not wait: returns `None` if no change has arrived, also
    /// during an outage; see [`is_fresh`](MemberCache::is_fresh).
    ///
    /// # Errors
    /// Those of [`recv`](Self::recv), if the cache has ended.
    pub fn try_recv(&self) -> Result<Option<MemberEvent>> {
        self.events.try_find(|| self.next())
    }

    fn recv_until(&self, deadline: Deadline) -> Result<MemberEvent> {
        self.events.find(deadline, || self.next())
    }

    fn next(&self) -> Option<MemberEvent> {
        let mut tracker = self.tracker.lock();
        while tracker.pending_events.is_empty() {
            tracker.apply(&self.members, self.events.try_iter().next()?);
        }
        tracker.pending_events.pop_front()
    }
}

impl MemberTracker {
    fn apply(&mut self, cache: &MemberCache, event: CacheEvent) {
        let (path, node, is_data_change) = match event {
            CacheEvent::Created { path, node } => (path, Some(node), false),
            CacheEvent::Changed { path, node, .. } => (path, Some(node), true),
            CacheEvent::Deleted { path, .. } => (path, None, false),
        };
        // If a node is deleted and created again, the cache only reports the creation. So a
        // creation implies that the old member has left.
        let before = self.members.remove(&path);
        if !is_data_change {
            self.pending_events.extend(before.map(MemberEvent::Left));
        }
        if let Some(member) = node.and_then(|node| cache.member_from_node(&path, &node)) {
            self.members.insert(path, member.clone());
            let event = if is_data_change { MemberEvent::Changed } else { MemberEvent::Joined };
            self.pending_events.push_back(event(member));
        }
    }
}

impl fmt::Debug for MemberCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemberCache").field(&self.cache).finish()
    }
}

impl fmt::Debug for MemberEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemberEvents").field(&self.events).finish()
    }
}
