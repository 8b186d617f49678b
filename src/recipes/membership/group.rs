//! `GroupMember`: members with unique names, each with data that others read.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::recipes::cache::tree_cache::Cache;
use crate::recipes::common::children;
use crate::recipes::common::target::Target;
use crate::recipes::membership::member::Member;
use crate::recipes::membership::member_cache::MemberCache;
use crate::recipes::membership::party::{Membership, party_methods};
use crate::recipes::membership::persistent_node::PersistentNode;

/// A member of a group, with a unique name and data that others can read.
///
/// Use it when each process has a stable name, such as its host name, and publishes something under
/// it, such as its address. The name is unique only among sessions, so handles of one client that
/// join with the same name share one node.
///
/// This is Curator's `GroupMember`. The [module's page](crate::recipes::membership) says what it
/// promises.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::GroupMember};
///
/// let zk = Client::connect(connect_string)?;
/// let group = GroupMember::new(&zk, "/app/servers", "h7")?.data("10.0.0.7:80");
/// let membership = group.join()?;
/// for member in group.members()? {
///     println!("{}: {}", member.node, String::from_utf8_lossy(&member.data));
/// }
/// membership.set_data("10.0.0.7:81")?;
/// membership.leave()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone)]
pub struct GroupMember {
    target: Target,
    identifier: Arc<str>,
    data: Arc<[u8]>,
}

impl GroupMember {
    /// Creates a handle for the member called `identifier` of the group at `path`. The identifier
    /// is the name of the member's node. Sends nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`](crate::Error::Invalid) if `path` is not a legal path or is "/", or if
    /// `identifier` is not a legal name of a node.
    pub fn new(client: &Client, path: &str, identifier: &str) -> Result<Self> {
        let target = Target::new(client, "group_member", path)?;
        children::child_target(&target, "group_member", identifier)?;
        Ok(Self { target, identifier: identifier.into(), data: [].into() })
    }

    /// Sets the data of the member's node. Empty by default (Curator: the local address).
    pub fn data(mut self, data: impl AsRef<[u8]>) -> Self {
        self.data = data.as_ref().into();
        self
    }

    /// Like [`join`](Self::join), but waits up to `timeout`.
    ///
    /// # Errors
    /// See [`join`](Self::join).
    pub fn join_timeout(&self, timeout: Duration) -> Result<Membership> {
        self.new_member_node().keep_as("join", Deadline::after(timeout)).map(Membership)
    }

    /// Like [`join`](Self::join), but does not wait: returns `None` if another session has the
    /// name.
    ///
    /// Two calls of one client with the same name both succeed. To claim a name exclusively, use
    /// [`Lock::try_acquire`](crate::recipes::Lock::try_acquire).
    ///
    /// Match the result with `if let Some(handle)`: `None` is not an error, and `.is_some()` drops
    /// the handle immediately.
    ///
    /// # Errors
    /// See [`join`](Self::join).
    pub fn try_join(&self) -> Result<Option<Membership>> {
        Ok(self.new_member_node().try_keep_as("try_join")?.map(Membership))
    }

    /// Returns the members, in the order of their names. Costs one round trip for the names, and
    /// then as many as [`get_many`](crate::Client::get_many).
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`](crate::Error).
    pub fn members(&self) -> Result<Vec<Member>> {
        Member::read_all(&self.target, Self::member_identifier)
    }

    fn member_identifier(name: &str, _data: &[u8]) -> Option<Vec<u8>> {
        Some(name.into())
    }

    fn new_member_node(&self) -> PersistentNode {
        let path = self.target.below(&self.identifier);
        PersistentNode::of(self.target.at(path), self.data.clone())
    }
}

party_methods! {
    GroupMember,
    /// Joins the group, and stays in it until the returned handle is dropped. While another session
    /// has the name, waits up to the client's call timeout (30 s by default).
}
