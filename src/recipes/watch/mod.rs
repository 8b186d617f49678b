//! Watches that deliver the state of a node each time it changes, across reconnects and sessions.
//!
//! ZooKeeper's one-shot watches only say that something changed, and have to be set again after
//! each event. These recipes do that for you, and return the node's new data or children.
//!
#![doc = include_str!("which.md")]
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, recipes::{ChildrenWatch, DataWatch}};
//!
//! let zk = Client::connect(connect_string)?;
//! // A callback:
//! let colour = DataWatch::new(&zk, "/app/colour")?;
//! let _subscription = colour.on_change(|node| println!("{node:?}"))?;
//! // Or a thread that waits:
//! let workers = ChildrenWatch::new(&zk, "/app/workers")?;
//! loop {
//!     match workers.recv()? {
//!         Some(children) => println!("{:?}", children.names),
//!         None => println!("the node does not exist"),
//!     }
//!     # break;
//! }
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What they promise
//! * The last state is always delivered, across lost connections and expired sessions, and also if
//!   the node is deleted and created again. One request reads the node and sets the next watch, so
//!   no change is missed in between.
//! * Each state is delivered once. Every write counts as a new state, even if the bytes are the
//!   same. A reconnect does not count as a new state.
//! * If the servers are restored from a backup or lose their data, their new state is delivered
//!   after the reconnect, even if it is older. Checking for that costs a request at each reconnect.
//! * `is_fresh` returns false once the client has noticed an outage, and from the watch event of a
//!   change until the new state is delivered. During an outage that the client has not noticed yet,
//!   it still returns true.
//! * A watch can start while no server can be reached: `new` and `on_change` do not wait.
//!
//! # What they do not promise
//! * Every intermediate state: two writes in quick succession may be delivered as one.
//! * To report changes immediately while this client has no permission to read the node: servers
//!   since 3.8.4 and 3.9.2 send no events for it. Such changes are delivered up to 30 s later. They
//!   also consume the watch on the server, so the next change may be up to 30 s late too.
//!
//! # Layout
//! These watches create no nodes. They correspond to Kazoo's watchers of the same names.

pub(crate) mod blocking;
pub(crate) mod callback;
pub(crate) mod follow;
pub(crate) mod node_watch;
pub(crate) mod snapshot;
pub(crate) mod subscription;
pub(crate) mod try_recv;

pub use node_watch::{ChildrenWatch, DataWatch};
pub use snapshot::{NodeChildren, NodeData};
pub use subscription::Subscription;
pub use try_recv::TryRecv;
