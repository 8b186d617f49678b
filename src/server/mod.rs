//! A ZooKeeper ensemble for tests, as a state machine without a socket, a thread or a clock.
//!
//! [`Ensemble`] takes bytes and the time, and returns [`Effect`]s. The same seed, input and times
//! give the same effects. It speaks the wire protocol, but replicates nothing: there is one
//! committed [`database::Database`], which all members share while they are up to date. A member
//! that falls behind gets its own copy of the database, and queues the transactions that it has not
//! applied yet.
//!
//! | question | file |
//! |---|---|
//! | what do the bytes of a request mean? | [`request`] |
//! | in which order is a write checked, and what is its reply? | [`mod@write`] |
//! | what does a transaction do to the nodes and their stats? | [`database`] |
//! | what does a read answer? | [`read`] |
//! | who gets an event? | [`watches`] |
//! | who may do what? | [`auth`] |
//! | how are snapshots and transactions stored? | [`storage`] |
//! | when is a frame accepted, and in which order are replies sent? | `ensemble/connection.rs` |
//! | which requests need the leader? | `ensemble/dispatch.rs` |
//! | what happens to a request without a leader or a quorum? | `ensemble/leader.rs` |
//! | when does a session begin, move and expire? | `ensemble/sessions.rs` |
//! | who leads, who serves, and who is behind? | `ensemble/quorum.rs` |
//!
//! # Limits
//!
//! | what | limit | beyond it |
//! |---|---|---|
//! | a frame | [`Settings::max_frame_bytes`] | the connection is closed |
//! | connections of a member | [`Settings::max_connections`] | the new connection is closed |
//! | watched paths of a connection | [`Settings::max_watches`] | the connection is closed |
//! | time until the handshake | 10 s | the connection is closed |
//! | identities of a connection | 1,000 | `AuthFailed`, and the connection is closed |
//! | waiting requests of a connection | 64 MiB and one frame | the connection is closed |
//! | requests that wait for the leader, or for a quorum | 128 MiB and one frame each | the sender's connection is closed |
//! | nesting | no multi in a multi | `MarshallingError` |
//! | the reply to a multiRead | 256 frames | `MarshallingError` |
//! | the ACLs of a request, with `auth` expanded | 16 frames | `InvalidAcl` |
//!
//! # Differences from Apache's server
//!
//! * SASL, quotas and reconfiguration are missing. Each use is reported as
//!   [`Effect::Unimplemented`].
//! * A truncated request closes its connection. Apache's server answers
//!   `MarshallingError`.
//! * Text is sent as UTF-8. Apache's server writes a character beyond U+FFFF as two surrogates.
//! * `/zookeeper/config` cannot be created. Apache's 3.4 allows that.
//! * `mntr` has only the common metrics, and counts a member's sockets as its file descriptors.
//! * An election takes no time. A write that was not committed survives it only if the old leader
//!   wins. On Apache's servers, a follower that has logged the write can commit it too.

mod auth;
mod database;
mod ensemble;
mod read;
mod reply;
mod request;
mod settings;
mod storage;
#[cfg(test)]
mod tests;
mod timers;
mod transaction;
mod watches;
mod write;

pub use ensemble::inspect::{MemberInfo, NodeInfo, Role, SessionInfo, WatchInfo};
pub use ensemble::quorum::Lag;
pub(crate) use ensemble::{Effect, Ensemble};
pub(crate) use request::opcodes_and_paths;
pub use settings::Release;
pub(crate) use settings::{ServerError, Settings, dial_address};
pub use transaction::{Change, NodeKind, Transaction};
pub(crate) use watches::ConnectionId;
pub use watches::WatchKind;
