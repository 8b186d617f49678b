//! Caches, which keep a part of the tree in memory and up to date.
//!
#![doc = include_str!("../watch/which.md")]
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, recipes::Cache};
//!
//! let zk = Client::connect(connect_string)?;
//! let servers = Cache::open(&zk, "/app/servers")?;
//! for name in servers.children("/app/servers").unwrap_or_default() {
//!     println!("{name}");
//! }
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What they promise
//! Reading a cache sends no request. The last state of each node always arrives, across lost
//! connections and expired sessions, and if the servers are restored from a backup or lose their
//! data, the cache shows their new state.
//!
//! # What they do not promise
//! To be up to date at every moment, nor to show every intermediate state: two writes in quick
//! succession may appear as one. With a [`reread_budget`](crate::ClientBuilder::reread_budget) of
//! 0, a change that an ACL has hidden arrives only after a reconnect. A new cache starts from the
//! state of its server, which may lag behind the others.
//!
//! # Layout
//! Caches create no nodes, and work with the nodes of any program.

pub(crate) mod glob;
pub(crate) mod history;
pub(crate) mod nodes;
mod out_of_order;
pub(crate) mod pattern;
pub(crate) mod sync;
pub(crate) mod tree_cache;

pub use glob::Glob;
pub use history::{GlobChange, GlobNews};
pub use sync::CacheEvent;
pub use tree_cache::{Cache, CacheEvents};
