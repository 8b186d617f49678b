//! `Party` and `ShallowParty`: lists of the processes that have joined, with Kazoo's layout.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::client::Client;
use crate::error::Result;
use crate::recipes::cache::tree_cache::Cache;
use crate::recipes::common::children;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::target::Target;
use crate::recipes::membership::member::Member;
use crate::recipes::membership::member_cache::MemberCache;
use crate::recipes::membership::persistent_node::{KeptNode, PersistentNode};

/// Defines the methods that all parties have. The type needs the fields `target` and `identifier`,
/// and the methods `new_member_node` and `member_identifier`.
macro_rules! party_methods {
    ($name:ident, $(#[$join:meta])*) => {
        impl $name {
            /// Sets the ACL of the nodes that this creates, parents included. Defaults to the
            /// client's [default ACL](crate::Client::with_default_acl).
            pub fn acl(mut self, acl: impl IntoIterator<Item = crate::proto::acl::Acl>) -> Self {
                self.target.set_acl(acl);
                self
            }

            /// Returns the path of the node whose children are the members.
            pub fn path(&self) -> &str {
                &self.target.path
            }

            $(#[$join])*
            /// # Errors
            /// See [`PersistentNode::keep`](crate::recipes::PersistentNode::keep).
            pub fn join(&self) -> Result<Membership> {
                self.new_member_node().keep_as("join", self.target.deadline()).map(Membership)
            }

            /// Like [`join`](Self::join), but returns the handle immediately, even while no server
            /// can be reached; see [`PersistentNode::start`].
            ///
            /// Keep the returned membership, because dropping it deletes the member's node.
            ///
            /// # Errors
            /// See [`PersistentNode::start`].
            pub fn start(&self) -> Result<Membership> {
                self.new_member_node().start().map(Membership)
            }

            /// Reads the members, and keeps them in memory and up to date. Waits up to the client's
            /// call timeout, 30 s by default. This does not join.
            ///
            /// # Errors
            /// See [`Cache::open`].
            pub fn open_cache(&self) -> Result<MemberCache> {
                let cache = Cache::open(&self.target.client, self.path())?;
                Ok(MemberCache::new(cache, Self::member_identifier))
            }

            /// Like [`open_cache`](Self::open_cache), but returns immediately, even while no server
            /// can be reached. The list is empty until it was read; see [`Cache::start`].
            ///
            /// # Errors
            /// [`Error::Closed`](crate::Error::Closed).
            pub fn start_cache(&self) -> Result<MemberCache> {
                let cache = Cache::start(&self.target.client, self.path())?;
                Ok(MemberCache::new(cache, Self::member_identifier))
            }

            /// Returns the number of members. One round trip.
            ///
            /// # Errors
            /// Only the errors that every call can return; see [`Error`](crate::Error).
            pub fn count(&self) -> Result<usize> {
                let names = children::names(&self.target, "count")?;
                Ok(names.iter().filter(|name| Self::member_identifier(name, &[]).is_some()).count())
            }

            /// Ends all current calls of [`join`](Self::join) on this handle and its clones.
            /// Members that have joined stay.
            pub fn cancel(&self) {
                self.target.cancel();
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name))
                    .field("path", &self.target.path)
                    .finish_non_exhaustive()
            }
        }
    };
}
pub(crate) use party_methods;

/// A list of the processes that are alive, each with an identifier such as its host name.
///
/// A process calls `join` and keeps the returned handle, and any client can list the `members`. A
/// process that crashes drops off the list when its session expires. This is Kazoo's `Party`; the
/// [module's page](crate::recipes::membership) says what it promises.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::Party};
///
/// let zk = Client::connect(connect_string)?;
/// let party = Party::new(&zk, "/app/party")?.identifier("worker 7");
/// let membership = party.join()?;
/// for member in party.members()? {
///     println!("{}", member.identifier_text());
/// }
/// membership.leave()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # Cost
/// Joining costs two round trips. Listing the members costs one round trip for the names, and then
/// as many as [`get_many`](crate::Client::get_many).
#[derive(Clone)]
pub struct Party {
    target: Target,
    identifier: Arc<[u8]>,
}

/// A party whose members can be listed in one round trip.
///
/// It works like a [`Party`] and makes the same promises, but stores each identifier in the name of
/// the member's node, which suits short identifiers. Every child of the party's node counts as a
/// member, even if another program created it. This is Kazoo's `ShallowParty`.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::ShallowParty};
///
/// let zk = Client::connect(connect_string)?;
/// let party = ShallowParty::new(&zk, "/app/party", "worker 7")?;
/// let membership = party.join()?;
/// println!("{:?}", party.members()?);
/// membership.leave()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone)]
pub struct ShallowParty {
    target: Target,
    identifier: Arc<str>,
}

impl Party {
    /// Creates a handle for the party at `path`. Sends nothing; the first member that joins creates
    /// the node.
    ///
    /// # Errors
    /// [`Error::Invalid`](crate::Error::Invalid) if `path` is not a legal path, or is "/".
    pub fn new(client: &Client, path: &str) -> Result<Self> {
        Ok(Self { target: Target::new(client, "party", path)?, identifier: [].into() })
    }

    /// Sets the identifier that [`members`](Self::members) returns for this process, such as a host
    /// name. Empty by default.
    pub fn identifier(mut self, identifier: impl AsRef<[u8]>) -> Self {
        self.identifier = identifier.as_ref().into();
        self
    }

    /// Returns the members, in no particular order. Other children of the node are ignored.
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`](crate::Error).
    pub fn members(&self) -> Result<Vec<Member>> {
        Member::read_all(&self.target, Self::member_identifier)
    }

    fn member_identifier(name: &str, data: &[u8]) -> Option<Vec<u8>> {
        if name.contains(MEMBER_NAME_MARK) { Some(data.to_vec()) } else { None }
    }

    fn new_member_node(&self) -> PersistentNode {
        let name =
            self.target.below(&format!("{}{MEMBER_NAME_MARK}", NameStyle::Kazoo.unique_name("")));
        PersistentNode::of(self.target.at(name), self.identifier.clone())
    }
}

party_methods! {
    Party,
    /// Adds a member, which stays until the returned handle is dropped. Each call adds another one.
}

impl ShallowParty {
    /// Creates a handle for the party at `path`. `identifier` becomes part of the name of this
    /// process's node. Sends nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`](crate::Error::Invalid) if `path` is not a legal path or is "/", or if
    /// `identifier` cannot be part of the name of a node.
    pub fn new(client: &Client, path: &str, identifier: &str) -> Result<Self> {
        let target = Target::new(client, "shallow_party", path)?;
        children::child_target(&target, "shallow_party", &format!("-{identifier}"))?;
        Ok(Self { target, identifier: identifier.into() })
    }

    /// Returns the identifiers of the members, in no particular order. One round trip.
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`](crate::Error).
    pub fn members(&self) -> Result<Vec<String>> {
        let names = children::names(&self.target, "members")?;
        Ok(names.iter().map(|name| identifier_in(name).to_owned()).collect())
    }

    fn member_identifier(name: &str, _data: &[u8]) -> Option<Vec<u8>> {
        Some(identifier_in(name).into())
    }

    fn new_member_node(&self) -> PersistentNode {
        let name = format!("{}-{}", NameStyle::Kazoo.unique_name(""), self.identifier);
        PersistentNode::of(
            self.target.at(self.target.below(&name)),
            self.identifier.as_bytes().into(),
        )
    }
}

party_methods! {
    ShallowParty,
    /// Adds a member, which stays until the returned handle is dropped. Each call adds another one.
}

/// Returns the part of a node's name after the first `-`. Like Kazoo, returns the whole name if it
/// has no `-`.
pub(crate) fn identifier_in(name: &str) -> &str {
    name.split_once('-').map_or(name, |(_, identifier)| identifier)
}

/// The handle that keeps this process in a party or a group.
///
/// Dropping it removes the member in the background. Call [`leave`](Self::leave) instead to wait
/// for the server's confirmation.
///
/// It also has the methods of a [`KeptNode`], which report whether the member is listed
/// ([`is_present`](KeptNode::is_present)) and how many times it has joined
/// ([`presence`](KeptNode::presence)).
#[derive(Debug)]
#[must_use = "dropping the membership leaves"]
pub struct Membership(pub(super) KeptNode);

impl Membership {
    /// Leaves, and waits for the server to confirm it.
    ///
    /// # Errors
    /// See [`KeptNode::close`].
    pub fn leave(self) -> Result<()> {
        self.0.close_as("leave")
    }
}

impl Deref for Membership {
    type Target = KeptNode;

    fn deref(&self) -> &KeptNode {
        &self.0
    }
}

/// The text that marks a node's name as a member of a [`Party`].
const MEMBER_NAME_MARK: &str = "__party__";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_read_as_kazoo_reads_them() {
        for (name, identifier) in
            [("8a1f-worker 7", "worker 7"), ("8a1f-a-b", "a-b"), ("8a1f-", ""), ("junk", "junk")]
        {
            assert_eq!(identifier_in(name), identifier);
        }
    }
}
