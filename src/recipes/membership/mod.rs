//! Membership: find out which processes are alive, and divide work among them.
//!
//! | you need | use |
//! |---|---|
//! | a list of the processes that have joined | [`Party`] |
//! | a list of processes with short identifiers, read in one round trip | [`ShallowParty`] |
//! | a list of processes with unique names, and data such as an address | [`GroupMember`] |
//! | a live list of the members, with who joined and who left | [`MemberCache`], from [`Party::open_cache`] |
//! | to divide items, such as shards or tenants, among the processes | [`Shards`] |
//! | the same, in a fleet that includes Kazoo's `SetPartitioner` | [`Partitioner`] |
//! | one node of your own that exists as long as your process | [`PersistentNode`] |
//! | to find a service by its name | [`Discovery`](crate::recipes::Discovery) |
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, recipes::Party};
//!
//! let zk = Client::connect(connect_string)?;
//! let party = Party::new(&zk, "/app/workers")?.identifier("worker 7");
//! let membership = party.join()?;
//! println!("{} workers", party.count()?);
//! membership.leave()?;
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! `join` waits for the servers, whereas [`start`](Party::start) returns immediately and joins in
//! the background, so that a service can start while no server can be reached. All members of one
//! client use its [shared thread](crate::recipes#the-shared-thread), except those of [`Shards`].
//!
//! # What they promise
//! A member stays in its party or group until you drop the [`Membership`]. It rejoins automatically
//! if its session expires or somebody deletes its node, and [`presence`](KeptNode::presence)
//! returns how many times that has happened.
//!
//! # What they do not promise
//! That the list is exact at every moment. A process that has died is listed until its session
//! expires. A process that is disconnected may be listed or not, and cannot know which.
//!
//! # Node layout
//!
//! | type | node | data | who else reads it |
//! |---|---|---|---|
//! | [`Party`] | `<path>/<32 hex>__party__`, ephemeral | the identifier | Kazoo `Party` |
//! | [`ShallowParty`] | `<path>/<32 hex>-<identifier>`, ephemeral | the identifier | Kazoo `ShallowParty` |
//! | [`GroupMember`] | `<path>/<identifier>`, ephemeral | the member's | Curator `GroupMember` |
//! | [`PersistentNode`] | `<path>`, ephemeral by default | yours | Curator `PersistentNode` |
//! | [`PersistentNode::ttl`] | `<path>`, a container, and `<path>/touch`, which expires | yours | Curator `PersistentTtlNode` |
//! | [`Shards`] | `<path>/members/<name>@<16 hex>-<number>`, ephemeral | `items/<item>/<item>/…` or `children<path>` | |
//! | | `<path>/claims/<item>@<16 hex>-<number>`, ephemeral; an item's oldest claim owns it | the member's name | |
//! | [`Partitioner`] | `<path>/party`, a [`ShallowParty`], and `<path>/locks/<item>`, a [`Lock`](crate::recipes::Lock) each | the identifier | Kazoo `SetPartitioner` |

pub(crate) mod group;
mod keeper_round;
mod keeper_state;
mod leftover;
mod member;
mod member_cache;
pub(crate) mod node_keeper;
pub(crate) mod partition;
pub(crate) mod partitioner;
pub(crate) mod party;
mod party_watch;
pub(crate) mod persistent_node;
mod shards;
mod shared_ownership;

pub use group::GroupMember;
pub use member::Member;
pub use member_cache::{MemberCache, MemberEvent, MemberEvents};
pub use partition::{Partition, PartitionState};
pub use partitioner::{PartitionMember, Partitioner};
pub use party::{Membership, Party, ShallowParty};
pub use persistent_node::{KeptNode, PersistentNode, Presence};
pub use shards::member::ShardMember;
pub use shards::shares::MemberShare;
pub use shards::{Shards, ShardsBuilder};
