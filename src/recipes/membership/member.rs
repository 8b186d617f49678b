//! `Member`: one entry in the list of a party or a group.

use crate::error::Result;
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::target::Target;

/// Takes a node's name and data, and returns the member's identifier. Returns `None` if the node is
/// not a member.
pub(super) type Identify = fn(&str, &[u8]) -> Option<Vec<u8>>;

/// A member of a [`Party`](super::Party) or of a group ([`GroupMember`](super::GroupMember)).
/// (Clients that hold a lock or wait for it are [`Contender`](crate::recipes::lock::Contender)s.)
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The name of the member's node.
    pub node: String,
    /// The identifier that the member has chosen.
    pub identifier: Vec<u8>,
    /// The data of the member's node. In a [`Party`](super::Party), that is the identifier. Empty
    /// if this client has no permission to read it.
    pub data: Vec<u8>,
    /// The session that holds the node. 0 without permission to read the node, since ZooKeeper
    /// 3.8.4 and 3.9.2.
    pub session_id: i64,
}

impl Member {
    pub(super) fn read_all(target: &Target, identify: Identify) -> Result<Vec<Self>> {
        let children = children::read(target, "members", |name| identify(name, &[]).is_some())?;
        let member = |Child { name, data, stat, .. }| {
            let identifier = identify(&name, &data)?;
            Some(Self { node: name, identifier, data, session_id: stat.ephemeral_owner })
        };
        Ok(children.into_iter().filter_map(member).collect())
    }

    /// Returns the identifier as text.
    pub fn identifier_text(&self) -> String {
        String::from_utf8_lossy(&self.identifier).into_owned()
    }
}
