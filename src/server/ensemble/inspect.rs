//! The state that a test can inspect. It shows the committed nodes and sessions, even if members
//! lag.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Ensemble;
use super::quorum::{EnsembleMember, MemberStatus};
use crate::proto::acl::Acl;
use crate::proto::stat::Stat;
use crate::server::database::{DataNode, Database};
use crate::server::settings::{Result, ServerError};
use crate::server::transaction::{NodeKind, Transaction};
use crate::server::watches::{ConnectionId, WatchKind};

/// The role that a member believes it has. An isolated member keeps its role until it notices the
/// isolation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Role {
    /// The only member.
    Standalone,
    /// It orders the writes, and expires sessions.
    Leader,
    /// It answers reads, and passes writes on to the leader.
    Follower,
    /// It has no quorum, and answers the reads of clients that allow a read-only server.
    ReadOnly,
    /// It has no quorum, and answers only four-letter words.
    Looking,
    /// It does not run.
    Stopped,
}

/// The state of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberInfo {
    /// The role that the member believes it has.
    pub role: Role,
    /// The last transaction that it has applied.
    pub zxid: i64,
    /// The number of client connections.
    pub connections: usize,
    /// Whether the test has told the member to lag.
    pub lagging: bool,
    /// Whether it is cut off from the other members.
    pub isolated: bool,
}

/// A node, as the server stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeInfo {
    /// The node's data. `None` is null, which differs from empty.
    pub data: Option<Vec<u8>>,
    /// The node's stat.
    pub stat: Stat,
    /// The node's ACL, including password hashes.
    pub acl: Vec<Acl>,
    /// The node's kind. Clients cannot tell containers and TTL nodes from persistent nodes.
    pub kind: NodeKind,
}

/// A session that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionInfo {
    /// The session's id.
    pub id: i64,
    /// The timeout that it was created with.
    pub timeout: Duration,
    /// The member that the session connected to last, or `None` if it has no connection.
    pub member: Option<usize>,
    /// The paths of its ephemeral nodes, sorted.
    pub ephemerals: Vec<String>,
}

/// A watch that is set at the server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatchInfo {
    /// The session whose connection has set it.
    pub session: i64,
    /// The member that holds it.
    pub member: usize,
    /// The watched path.
    pub path: String,
    /// The changes that trigger the watch.
    pub kind: WatchKind,
}

impl NodeInfo {
    fn from_node(node: &DataNode) -> Self {
        let data = node.data.as_deref().map(<[u8]>::to_vec);
        Self { data, stat: node.stat(), acl: node.acl.to_vec(), kind: node.kind }
    }
}

impl Ensemble {
    #[cfg(test)]
    pub(crate) fn zxid(&self) -> i64 {
        self.database.zxid
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.leader
    }

    pub(crate) fn member(&self, number: usize) -> Result<MemberInfo> {
        let member = self.members.get(&number).ok_or(ServerError::NoMember(number))?;
        Ok(MemberInfo {
            role: self.role(number),
            zxid: member.zxid,
            connections: member.connections.len(),
            lagging: member.lag.is_some(),
            isolated: member.isolated,
        })
    }

    pub(crate) fn node(&self, path: &str) -> Option<NodeInfo> {
        self.database.node(path).map(NodeInfo::from_node)
    }

    /// Returns the sorted names of a node's children.
    pub(crate) fn children(&self, path: &str) -> Option<Vec<String>> {
        Some(self.database.node(path)?.child_names().map(str::to_owned).collect())
    }

    pub(crate) fn tree(&self) -> BTreeMap<String, NodeInfo> {
        self.database
            .walk_subtree("/")
            .map(|(path, node)| (path.to_owned(), NodeInfo::from_node(node)))
            .collect()
    }

    /// Returns the global sessions. The local sessions of read-only members are not included.
    pub(crate) fn sessions(&self) -> Vec<SessionInfo> {
        let member_of = |id| {
            let connected =
                self.members.iter().filter_map(|(n, it)| Some((it.sessions.get(id)?, *n)));
            connected.max().map(|(_, number)| number)
        };
        let sessions = self.database.sessions.iter().map(|(id, session)| SessionInfo {
            id: *id,
            timeout: session.timeout,
            member: member_of(id),
            ephemerals: session.ephemerals.iter().map(|path| path.to_string()).collect(),
        });
        sessions.collect()
    }

    pub(crate) fn session_of(&self, id: ConnectionId) -> Option<i64> {
        self.connections.get(&id)?.session
    }

    pub(crate) fn watches(&self) -> Vec<WatchInfo> {
        let all = self.members.iter().flat_map(|(number, member)| {
            member.watches.all_watches().filter_map(|(path, id, kind)| {
                let session = self.session_of(id)?;
                Some(WatchInfo { session, member: *number, path: path.to_owned(), kind })
            })
        });
        all.collect()
    }

    /// Returns all transactions, if `Settings::keep_history` is set. After a restore, zxids may
    /// decrease.
    pub(crate) fn history(&self) -> &[Transaction] {
        &self.history
    }

    pub(super) fn role(&self, number: usize) -> Role {
        match self.status(number) {
            MemberStatus::Stopped => Role::Stopped,
            MemberStatus::Looking if self.is_read_only(number) => Role::ReadOnly,
            MemberStatus::Looking => Role::Looking,
            MemberStatus::Joined if self.members.len() == 1 => Role::Standalone,
            MemberStatus::Joined if self.leader == Some(number) => Role::Leader,
            MemberStatus::Outdated { was_leader: true } => Role::Leader,
            MemberStatus::Joined | MemberStatus::Outdated { .. } => Role::Follower,
        }
    }

    /// The database that a member answers from.
    pub(super) fn database_of<'a>(&'a self, member: &'a EnsembleMember) -> &'a Database {
        member.own_database.as_ref().unwrap_or(&self.database)
    }
}
