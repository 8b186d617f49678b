//! An in-process ZooKeeper server for tests and development. Requires the `testing` feature.
//!
//! It needs no Java and listens on a free port, so each test can start its own [`Server`]:
//!
//! ```
//! use zookeeper_blocking::CreateMode;
//! use zookeeper_blocking::testing::Server;
//!
//! let server = Server::start()?;
//! let zk = server.client()?;
//! zk.create("/worker", "", CreateMode::Ephemeral)?;
//!
//! server.expire(zk.session_id())?;
//! assert!(server.node("/worker").is_none());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The server speaks ZooKeeper's protocol on a loopback port, which means that clients in any
//! language can use it. [`guide::testing`](crate::guide::testing) shows how to write tests with it.
//!
//! | type | for |
//! |---|---|
//! | [`Server`], [`Ensemble`] | starting it; expiring sessions; inspecting nodes, watches and history |
//! | [`Builder`] | its options, such as the tick and the release of ZooKeeper that it imitates |
//! | [`Member`] | making one server lag, stopping it, isolating it from the others |
//! | [`Proxy`] | network faults for some clients, and faults of single requests |
//!
//! **It is not for production**, because all members live in one thread and replicate nothing. It
//! also has no TLS, SASL, quotas or reconfiguration.
//!
//! At the `debug` level, it logs requests, rejections, events and transactions, without their data.
//!
//! # Limits
//!
//! A connection that exceeds a limit, or sends bytes that are not the protocol, is closed. Other
//! connections are not affected.
//!
//! | what | limit |
//! |---|---|
//! | a request | [`Builder::max_request`], just under 1 MiB by default |
//! | connections of a member | [`Builder::max_connections`], 10,000 by default |
//! | bytes that a client has not read | from 1 MiB the client's requests wait; at 64 MiB its connection is closed |
//! | time to read the rest, after the server has closed a connection | 10 s |

// | question | file |
// |---|---|
// | which request does a fault hit? | `fault.rs` |
// | what is waiting in a connection, and until when? | `link.rs`, `pipe.rs` |
// | what happens to a request and its reply between client and ensemble? | `network.rs`, `reply.rs` |
// | when are sockets read and written? | `sockets.rs` |
// | how does a stopped member refuse connections? | `port.rs` |
// | what does the thread do, and who holds the lock? | `driver.rs` |
// | when is a snapshot written? | `journal.rs` |
// | what is logged? | `trace.rs` |
//
// The files of the first three rows use no socket, thread or clock.

mod builder;
mod driver;
mod ensemble;
mod fault;
mod journal;
mod link;
mod member;
mod network;
mod pipe;
mod port;
mod proxy;
mod reply;
mod sockets;
mod standalone;
mod trace;

pub use builder::Builder;
pub use ensemble::Ensemble;
pub use fault::{Direction, Fault, Operation, Trigger};
pub use journal::Record;
pub use member::Member;
pub use proxy::{Armed, Proxy};
pub use standalone::Server;

pub use crate::server::{
    Change, Lag, MemberInfo, NodeInfo, NodeKind, Release, Role, SessionInfo,
    Transaction as HistoryEntry, WatchInfo, WatchKind,
};
