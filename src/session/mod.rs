//! The session, as a state machine without a socket, a thread or a clock.
//!
//! [`Machine`] takes frames, requests and the time, and returns bytes to write and [`Effect`]s to
//! carry out. The machine holds what survives a reconnect: identity, credentials and watches. Its
//! [`link::Link`] holds what ends with a connection: requests in flight, timers and unsent bytes.
//!
//! ```text
//!              connected()          ConnectResponse          last auth reply
//!   no link ──────────────▶ Handshake ─────────────▶ Authenticating ─────────▶ Serving
//!      ▲                        │                         │                      │
//!      └────────────────────────┴──── disconnected() ─────┴──────────────────────┘
//! ```
//!
//! | question | file |
//! |---|---|
//! | when is a heartbeat sent, and when does a server count as dead? | [`heartbeat`]; `tick` in [`machine`] sends it |
//! | which timers follow from the session timeout, and how do they depend on each other? | [`timing`] |
//! | which server is tried next, and when? | [`search`]; [`hosts`] decides the order |
//! | which request does a reply answer? | `match_reply` in [`link`] |
//! | where are reads merged into one request? | [`merge`] |
//! | how many reads may be in flight? | [`read_window`] |
//! | what happens to watches when the connection is lost? | [`watches`] |
//! | what is counted for `Client::stats`? | [`counters`] |
//! | what do the servers lack? | [`features`] |
//! | what does a frame from the server change? | `machine/receive.rs` |
//! | what is sent before the first request? | `machine/authenticate.rs` |
//! | when does a session count as lost? | `io/io_thread/lease.rs` |
//! | who opens a new session after an expiry? | `on_announce` in `io/io_thread/effects.rs` |
//!
//! The effects of one cause always come in the same order: first the new state is published, then
//! the requests in flight fail, oldest first, then the listeners are told the state. So a caller
//! that was woken with `ConnectionLoss` cannot read the old state `Connected` afterwards.

pub(crate) mod batch_replies;
pub(crate) mod counters;
#[cfg(feature = "sasl")]
pub(crate) mod digest_md5;
mod effect;
pub(crate) mod ephemerals;
pub(crate) mod event;
mod failure;
pub(crate) mod features;
pub(crate) mod heartbeat;
pub(crate) mod hosts;
mod lease_extensions;
pub(crate) mod link;
pub(crate) mod machine;
pub(crate) mod merge;
mod outcome;
pub(crate) mod probing;
mod read_window;
pub(crate) mod replays;
mod request;
pub(crate) mod sasl;
pub(crate) mod search;
pub(crate) mod state;
pub(crate) mod timing;
pub(crate) mod watches;

pub(crate) use effect::{Disconnect, Effect};
pub(crate) use failure::Failure;
pub(crate) use machine::{Handover, Machine, Options};
pub(crate) use outcome::{Outcome, Reply};
pub(crate) use request::{Arming, Change, Request};
