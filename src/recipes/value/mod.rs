//! Values that many processes read and change: configuration, counters and typed nodes.
//!
//! | you need | use |
//! |---|---|
//! | configuration that others write, kept up to date in memory | [`Configuration`] |
//! | a number that many processes count up and down | [`Counter`] |
//! | a number that is set now and then, such as a limit, and whose changes processes wait for | [`SharedCount`] |
//! | any other bytes that many processes update | [`AtomicValue`] |
//! | to create, list, read and write nodes that hold values of a type | [`Modeled`] |
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, recipes::{Configuration, Counter, value::from_text}};
//!
//! let zk = Client::connect(connect_string)?;
//! let limit = Configuration::<i64>::open_with_default(&zk, "/app/limit", 100, from_text)?;
//! let visits: Counter = Counter::new(&zk, "/app/visits")?;
//! if visits.add(1)?.after > *limit.get() {
//!     println!("that is enough for today");
//! }
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What they promise
//! Concurrent updates do not overwrite each other, because an update writes only if the node still
//! has the version that it read. Each update is applied once or not at all. If a lost connection
//! leaves the outcome unknown, [`Error::applied`](crate::Error::applied) returns
//! [`Unknown`](crate::Applied::Unknown). A read cannot resolve that, and a retry can apply the
//! change twice; see [what to do](crate::guide::failure#an-outcome-is-unknown).
//!
//! # What they do not promise
//! That all processes see the same value at the same moment: a server may lag a little behind the
//! others.
//!
//! That a value stays if a recipe below its path has created its node as a
//! [container](crate::Client::with_container_parents). The server deletes such a node with its last
//! child.
//!
//! # A node that is created again
//! A node that an operator deletes and creates again starts at version 0, which the old node may
//! have had too. So if the function of an update takes longer than the read before it, the update
//! checks the node once more, and starts over if it was replaced.
//!
//! A replacement between the last read and the write is still overwritten, because servers compare
//! only versions. That gap is one or two round trips, unless the write has to wait for a
//! connection. To rule it out, set the node's data instead of deleting the node.
//!
//! # Layout
//!
//! A value is one node. The first write creates it as a persistent node, unless it exists.
//!
//! | type | the node holds | who else reads it |
//! |---|---|---|
//! | [`Counter`] | text as Python prints it: `-5`, `3.0`, `1e+16` | Kazoo `Counter` |
//! | [`Counter<i32>`](Counter::name_style) in Curator's style, [`SharedCount`] | 4 bytes, big-endian | Curator `SharedCount`, `DistributedAtomicInteger`; Kazoo `Counter(support_curator=True)` |
//! | [`Counter<i64>`](Counter::name_style) in Curator's style | 8 bytes, big-endian | Curator `DistributedAtomicLong` |
//! | [`AtomicValue`] | the bytes | Curator `DistributedAtomicValue`, `SharedValue` |
//! | [`Configuration`], [`Modeled`] | what the program writes | Curator `ModeledFramework`, with the same format |
//!
//! A binary number must have exactly its length. Curator reads the first bytes of longer data, and
//! so takes a small 8-byte number for a 4-byte 0. Here such a read fails.

mod additions;
pub(crate) mod atomic;
pub(crate) mod codec;
pub(crate) mod configuration;
pub(crate) mod counter;
mod first_read;
#[cfg(feature = "serde")]
mod json;
pub(crate) mod modeled;
mod open_node;
pub(crate) mod shared_count;

pub use atomic::{AtomicValue, Change};
#[cfg(feature = "serde")]
pub use codec::from_json;
pub use codec::{Codec, from_text};
pub use configuration::{Configuration, ConfigurationProblem};
pub use counter::{BinaryNumber, Counter, Number};
pub use modeled::Modeled;
pub use shared_count::{SharedCount, VersionedCount};
