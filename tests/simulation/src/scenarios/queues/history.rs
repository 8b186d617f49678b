//! What the server's history says about the nodes, and when the calls ran, both in zxids.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zookeeper_blocking::testing::{Change, HistoryEntry};
use zookeeper_blocking::{Acl, Applied, Result};

use crate::world::{Shared, World};

/// The end of a node that still exists, or of a call that has not returned.
pub const NEVER: i64 = i64::MAX;

/// Who has made a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    /// A sweep, or the end of a session. Also stands for nobody.
    Server,
    Operator,
    Recipe,
}

/// A node, from its creation to its deletion.
#[derive(Debug)]
pub struct Node {
    pub path: String,
    pub data: Arc<[u8]>,
    pub acl: Arc<[Acl]>,
    pub created: i64,
    pub deleted: i64,
    pub deleter: Actor,
    /// The data that was written to it later.
    pub writes: Vec<Arc<[u8]>>,
    /// The ACLs that it got later.
    pub acls: Vec<(Actor, Arc<[Acl]>)>,
}

impl Node {
    pub fn name(&self) -> &str {
        self.path.rsplit_once('/').map_or("", |(_, name)| name)
    }

    pub fn is_in(&self, directory: &str) -> bool {
        self.path.rsplit_once('/').is_some_and(|(parent, _)| parent == directory)
    }

    pub fn exists_at(&self, zxid: i64) -> bool {
        (self.created..self.deleted).contains(&zxid)
    }

    pub fn exists_throughout(&self, call: &Call) -> bool {
        self.created <= call.from && call.to < self.deleted
    }

    pub fn exists_during(&self, call: &Call) -> bool {
        self.created <= call.to && call.from < self.deleted
    }
}

/// Returns all nodes that there ever were, in the order of their creation.
pub fn nodes(world: World) -> Vec<Node> {
    let history = world.zk.history();
    let (mut nodes, mut current) = (Vec::<Node>::new(), BTreeMap::<_, usize>::new());
    let mut operators = BTreeSet::new();
    for HistoryEntry { zxid, session, changes, .. } in &history {
        let actor = match changes.last() {
            Some(Change::CloseSession { .. }) => Actor::Server,
            _ if *session == 0 => Actor::Server,
            _ if operators.contains(session) => Actor::Operator,
            _ => Actor::Recipe,
        };
        for change in changes {
            match change {
                Change::OpenSession { id, timeout, .. } if *timeout != world.session_timeout => {
                    operators.insert(*id);
                }
                Change::Create { path, data, acl, .. } => {
                    current.insert(path, nodes.len());
                    nodes.push(Node {
                        path: path.clone(),
                        data: data.clone().unwrap_or_default(),
                        acl: acl.clone(),
                        created: *zxid,
                        deleted: NEVER,
                        deleter: Actor::Server,
                        writes: Vec::new(),
                        acls: Vec::new(),
                    });
                }
                Change::Delete { path } => {
                    let node = &mut nodes[current[path]];
                    (node.deleted, node.deleter) = (*zxid, actor);
                }
                Change::SetData { path, data } => {
                    nodes[current[path]].writes.push(data.clone().unwrap_or_default());
                }
                Change::SetAcl { path, acl } => {
                    nodes[current[path]].acls.push((actor, acl.clone()))
                }
                _ => {}
            }
        }
    }
    for node in &nodes {
        let mut before = &node.acl;
        for (actor, acl) in &node.acls {
            let is_kept = *actor == Actor::Operator || acl == before;
            ensure!(world, "a recipe changes no ACL", is_kept, "{node:?}");
            before = acl;
        }
    }
    nodes
}

/// Returns the last transaction that the leader has committed.
pub fn last_zxid(world: World) -> i64 {
    let members = world.zk.members().iter();
    world.atomically(|| members.map(|member| member.info().unwrap().zxid).max().unwrap())
}

/// What a call has said about its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    NotApplied,
    /// Also that of a call that has not returned. Its write may be applied at any later time.
    Unknown,
}

impl Outcome {
    pub fn of<T>(result: &Result<T>) -> Self {
        match result {
            Ok(_) => Self::Done,
            Err(error) if error.applied() == Applied::No => Self::NotApplied,
            Err(_) => Self::Unknown,
        }
    }
}

/// A call: the last transactions before its start and before its return, and its outcome.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub from: i64,
    pub to: i64,
    pub outcome: Outcome,
}

impl Call {
    pub fn is_done(&self) -> bool {
        self.outcome == Outcome::Done
    }

    /// Whether the transaction `zxid` may be the effect of this call.
    pub fn explains(&self, zxid: i64) -> bool {
        match self.outcome {
            Outcome::Done => self.from < zxid && zxid <= self.to,
            Outcome::NotApplied => false,
            Outcome::Unknown => self.from < zxid,
        }
    }

    /// Returns the most of these nodes that existed at one time during the call.
    pub fn most_at_once(&self, nodes: &[&Node]) -> usize {
        let later = nodes.iter().map(|node| node.created).filter(|at| *at <= self.to);
        let mut times: Vec<_> = later.map(|at| at.max(self.from)).collect();
        times.dedup();
        times.into_iter().map(|at| count_at(nodes, at)).max().unwrap_or(0)
    }
}

pub fn count_at(nodes: &[&Node], zxid: i64) -> usize {
    nodes.iter().filter(|node| node.exists_at(zxid)).count()
}

/// Returns one of the `writes` that is left over if each of the `calls` explains at most one.
pub fn unexplained(mut writes: Vec<i64>, mut calls: Vec<Call>) -> Option<i64> {
    writes.sort_unstable();
    // The call that ends first is of least use for later writes.
    calls.sort_by_key(|call| if call.is_done() { call.to } else { NEVER });
    writes.into_iter().find(|zxid| {
        let found = calls.iter().position(|call| call.explains(*zxid));
        found.map(|index| calls.remove(index)).is_none()
    })
}

/// The calls of all processes. One that a killed process has begun stays unknown.
pub struct Calls<T: 'static> {
    pub world: World,
    pub all: Shared<Vec<(Call, T)>>,
}

impl<T> Calls<T> {
    pub fn new(world: World) -> Self {
        Self { world, all: Shared::default() }
    }

    /// Records that a call begins, and returns its index.
    pub fn begin(&self, what: T) -> usize {
        let call = Call { from: last_zxid(self.world), to: NEVER, outcome: Outcome::Unknown };
        let mut all = self.all.lock();
        all.push((call, what));
        all.len() - 1
    }

    /// Records that a call has returned. `amend` adds its result.
    pub fn end(&self, index: usize, outcome: Outcome, amend: impl FnOnce(&mut T)) {
        let to = last_zxid(self.world);
        let (call, what) = &mut self.all.lock()[index];
        (call.to, call.outcome) = (to, outcome);
        amend(what);
    }
}
