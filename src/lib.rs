//! A blocking, thread-based client for [Apache ZooKeeper](https://zookeeper.apache.org).
//!
//! ```no_run
//! use zookeeper_blocking::{Client, CreateMode, Version};
//!
//! let zk = Client::connect("zk1:2181,zk2:2181,zk3:2181")?;
//! let path = zk.create("/config", "colour=red", CreateMode::Persistent)?;
//!
//! let (data, stat) = zk.get_data(&path)?;
//! // Succeeds only if nobody has changed the node since it was read.
//! zk.set_data(&path, "colour=green", stat.version)?;
//!
//! // Reads the data and sets a watch in one request, so no change is missed in between.
//! let (data, stat, watch) = zk.watch_data(&path)?;
//! if let Some(event) = watch.recv() {
//!     println!("{:?} of {}", event.kind, event.path);
//! }
//! zk.delete(&path, Version::Any)?;
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What you get
//!
//! * Every client operation of ZooKeeper 3.4 to 3.9.
//! * Sessions and watches that survive lost connections.
//! * A deadline on every call, and errors that report whether the call may have taken effect.
//! * [Recipes](recipes) that interoperate with Kazoo's and Curator's: locks, semaphores, elections
//!   and leases with fencing tokens; counters, parties, barriers, queues, caches and more.
//!
//! The [guide] has a table of names for users [coming from Kazoo, Curator, the C client or the Java
//! client](guide::coming_from), and pages on [performance](guide::performance) and
//! [embedding](guide::embedding): threads, fork, signals and main loops.
//!
//! # What you do not get
//!
//! There is no async interface. The client also does not hide the end of a session: ephemeral
//! nodes, locks and watches end with their session, and the client reports this.
//!
//! # Which servers
//!
//! ZooKeeper 3.4 to 3.9. Persistent watches need 3.6; container nodes, and creates that return a
//! [`Stat`], need 3.5. Each operation's page says which version introduced it. An older server
//! answers with [`Code::Unimplemented`] and closes the connection.
//!
//! Recipes work on older servers too. There, the client tries each newer feature once per session,
//! and the server closes the connection. So the first lock of a session costs one reconnect, and so
//! does the first watch that is dropped. Other calls that are in flight then fail with
//! [`Error::ConnectionLoss`].
//!
//! On ClickHouse Keeper, recipes use only the requests of 3.4, because Keeper closes the connection
//! at a request that it does not know, and each lost connection costs the session there. If that
//! happens to a request of the program, the client refuses that kind with [`Code::Unimplemented`]
//! for a minute. Keeper does not confirm [`Client::close`], which therefore returns an error. Only
//! a scripted Keeper was tested.
//!
//! # Connecting
//!
//! [`Client::connect`] takes a connect string, `host:port,host:port/chroot`, and waits until a
//! session is established. All paths are then relative to the chroot; [`Client::ensure_path`]
//! creates it if it does not exist. [`Client::builder`] offers all options.
//! [`ClientBuilder::start`] does not wait, so that a program can start while ZooKeeper is down. A
//! [`Client`] is a handle: clone it, and use it from any thread.
//!
//! When the connection is lost, the client reconnects in the background, to another server if
//! necessary. When the *session* expires, everything that belonged to it ends, and the client opens
//! a new session (or closes; see [`ExpiryPolicy`]). [`Client::session`] returns a handle for the
//! current session only: its calls fail once that session has expired.
//!
//! # Reading and writing
//!
//! The methods of [`Client`] block until the reply arrives. The module [`op`] has a type for each
//! operation, with all its options. [`Client::submit`] sends an operation without waiting and
//! returns a [`Pending`] reply, so that one thread can have many requests in flight.
//! [`Client::submit_with`] calls a callback with the result. A [`Transaction`] performs several
//! writes atomically. A [`Version`] makes a write conditional. [`Client::update`] reads a node's
//! data, changes it and writes it back.
//!
//! The server performs the requests of one thread in the order in which they were submitted. If
//! requests depend on earlier ones, submit them through [`Client::pipeline`]: if one of them is
//! lost with the connection, the server applies none of the requests after it.
//!
//! A server may lag, so a read may miss what another client has just written, unless a
//! [`sync`](Client::sync) precedes it. But a client never reads an older state than it has read or
//! written before, also on another server or in a later session, unless the servers lose data.
//!
//! # Watching
//!
//! [`Client::watch_data`], [`Client::watch_children`] and [`Client::watch_exists`] read a node and
//! set a one-shot watch on it. [`Client::add_watch`] sets a persistent watch. A [`Watch`] is a
//! queue of events; dropping it removes the watch.
//!
//! A watch reports *that* something has changed, not the new state of the node. So read the node
//! again, and set the next watch with the same call. After a reconnect, a one-shot watch reports
//! what it has missed. A persistent watch cannot: it reports [`EventKind::Resync`], and you read
//! the nodes again.
//!
//! The servers do not report everything. If a node is created and deleted again while the client is
//! disconnected, a watch that waits for its creation reports neither. And if the client may not
//! read a node when it changes, servers since 3.8.4 and 3.9.2 send no event, and still remove a
//! one-shot watch. The [watches of the recipes](recipes::watch) read the node again periodically.
//!
//! # When things fail
//!
//! The variants of [`Error`] are grouped by what you can do next. [`Error::code`] returns the
//! server's error code, and [`Error::applied`] returns whether the call may have taken effect.
//! After [`Applied::No`] it is safe to repeat the call. [`Applied::Unknown`] means that the request
//! was sent and its reply was lost: read the current state before you repeat the call. A
//! [`RetryPolicy`] repeats calls for you, but only where that is safe.
//!
//! While there is no connection, a call waits for one until its deadline. With [`WhenDisconnected`]
//! you can make it fail earlier: at once, or after every server has been tried.
//!
//! # Threads and callbacks
//!
//! ```text
//! your threads ── requests ──▶ zk-io: socket, heartbeats, reconnects ──▶ server
//! your threads ◀── replies ─── zk-io ── watch events, states, completions ──▶ zk-event
//! ```
//!
//! The callbacks for watches, session states and completed requests run on the thread `zk-event`,
//! one at a time, in the order in which the server sent the events and replies that caused them. A
//! callback may block, panic, call the client or close it. While it runs, later callbacks wait, but
//! the session, the calls of other threads and their [`Watch`] handles keep working. A read can
//! therefore return new data before the callback that reports the change has run.
//!
//! Recipes call your code on these threads:
//!
//! | code | thread |
//! |---|---|
//! | the callbacks of a [`DataWatch`](recipes::DataWatch), a [`ChildrenWatch`](recipes::ChildrenWatch) or a [`Configuration`](recipes::Configuration) | `zk-event` |
//! | the function that parses a configuration | the calling thread for the first value, then `zk-event` |
//! | the handler of a [`Consumer`](recipes::queue::Consumer), and its `on_error` | `zk-consumer`, one thread for each consumer |
//! | the listener of a [`Latch`](recipes::Latch) | `zk-latch`, one thread for each latch |
//! | a closure for a blocking call, such as `Election::run` or `Counter::update` | the calling thread |
//!
//! So a consumer's handler or a latch's listener can run at the same time as other callbacks.
//!
//! A callback should use a [`WeakClient`]. If it captures a [`Client`], it keeps the client
//! running.
//!
//! # Performance
//!
//! A call takes one round trip. Requests that are in flight together, from many threads or through
//! [`Client::submit`], share the cost of sending. To read or write many nodes, use
//! [`Client::get_many`], [`Client::walk`] and [`Client::write_many`], which put many operations
//! into one request. The page [`guide::performance`] lists these calls, and what each costs.
//!
//! # Testing
//!
//! With the feature `testing`, a test can start a ZooKeeper server in its own process, without
//! Java. It can expire sessions, partition clients, lose replies and make servers lag.
#![cfg_attr(feature = "testing", doc = "See [`guide::testing`] and the module [`testing`].")]
#![cfg_attr(
    not(feature = "testing"),
    doc = "The page `guide::testing` appears in `cargo doc --features testing`."
)]
//!
//! # Logging
//!
//! The client logs through the [`log`](https://docs.rs/log) facade. It never logs data, credentials
//! or session passwords.
//!
//! **The program's logger must not block.** The client calls it on the IO thread, so that a slow
//! callback cannot delay a warning. While the logger blocks, for example on a pipe that nobody
//! reads, the client sends no pings and does not reconnect, and the session can expire.
//!
//! | level | what is logged |
//! |---|---|
//! | error | the client closed because of an internal fault; the ensemble has lost its data |
//! | warn | a lost connection; a long search for a server; refused credentials; no reply from any server within the session timeout; a callback that panicked; a recipe that cannot create or delete its node; a lock node whose sequence numbers are exhausted |
//! | info | each state of the session, with the session id; leaving a read-only server |
//! | debug | each connection attempt, and each host that failed, with the reason |
//! | trace | each request: operation and size |
//!
//! Two kinds of warnings have targets of their own, for filters: `zookeeper_blocking::io::outage`
//! for lost connections, unreachable servers and refused credentials, and
//! `zookeeper_blocking::io::advice` for a password that is sent in clear text and a session timeout
//! that the servers have cut.
//!
//! # Features
//!
//! No feature is enabled by default.
//!
//! | feature | for | dependencies |
//! |---|---|---|
//! | `tls` | TLS connections | rustls with ring, which needs a C compiler |
//! | `sasl` | SASL with a user name and a password | md5 |
//! | `gssapi` | SASL with Kerberos | libloading; the system's Kerberos library, loaded on first use |
//! | `serde` | JSON values in [configurations](recipes::Configuration) and [typed nodes](recipes::Modeled) | serde, serde_json |
//! | `testing` | a server in the process, for tests and development | none |
//!
#![cfg_attr(
    all(feature = "tls", feature = "sasl", feature = "gssapi"),
    doc = "The page [`guide::security`] explains the first three."
)]
#![cfg_attr(
    not(all(feature = "tls", feature = "sasl", feature = "gssapi")),
    doc = "The page `guide::security` explains the first three. It appears in `cargo doc --all-features`."
)]
//!
//! # Minimum Rust version
//!
//! 1.85.

#![deny(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)
)]

// Where to find what. A layer uses only those below it, which `scripts/check-layers` checks. The
// head of a layer's `mod.rs` lists questions, and the file that answers each.
//
// | layer | what it decides |
// |---|---|
// | `bin/zkctl` | what the commands of the tool do; its `main.rs` says how to add one |
// | `deprecated` | what the names of the first release forward to |
// | `testing` | how the test server uses sockets, and which faults its proxies cause |
// | `recipes` | who holds a lock, why a paused holder does no harm, what a cache reads again; how to add a recipe |
// | `client` | what a call does: its deadline, its retries, its watch handle |
// | `io` | what the threads do: sockets, TLS, callbacks, the limit on requests in flight |
// | `session` | when to ping, which server is next, which request a reply answers, which reads are merged, how watches are restored |
// | `server` | what the test server answers, and how its members lag and fail |
// | `proto` | how requests and replies are encoded |
// | `backoff.rs`, `deadline.rs` | how pauses grow, and when a wait ends |
// | `error.rs` | whether a failed call may have been applied |
// | `path.rs` | which paths are valid, and how the numbers of sequential nodes are sorted |
// | `secret.rs` | how passwords are kept in memory |
// | `text.rs` | how text files are decoded, and their limits |
// | `capi` | what C programs get: a crate of its own |
// | `sim` | how a program runs under a seed, in virtual time: a crate of its own, for tests |
// | `internal` | what the fuzz targets, the counting gates and the examples of the documentation call |
//
// `tests/README.md` does the same for the tests.

// Here, so that the errors of the program do not follow.
#[cfg(all(feature = "cli", not(any(target_os = "linux", target_os = "macos"))))]
compile_error!("zkctl runs on Linux and macOS only; the library needs no feature `cli`");

mod backoff;
mod client;
#[cfg(feature = "_gates")]
#[doc(hidden)]
#[path = "internal/counted.rs"]
pub mod counted;
mod deadline;
mod deprecated;
#[path = "internal/doc_examples.rs"]
mod doc_examples;
mod error;
#[cfg(any(test, feature = "_fuzz"))]
#[doc(hidden)]
#[path = "internal/fuzzing/mod.rs"]
pub mod fuzzing;
pub mod guide;
mod io;
pub mod path;
mod proto;
pub mod recipes;
mod secret;
#[cfg(feature = "testing")]
mod server;
mod session;
#[cfg(feature = "testing")]
pub mod testing;
// Public only for `zkctl`. No stability is promised.
#[doc(hidden)]
pub mod text;

pub use client::builder::{ClientBuilder, ExpiryPolicy};
pub use client::bulk::walk::{Walk, WalkNodes, WalkPaths};
pub use client::op::{self, CreateMode, Created, Version, WatchMode, WatcherType};
pub use client::retry::RetryPolicy;
pub use client::scope::WhenFull;
pub use client::server::{ServerVersion, four_letter_word};
pub use client::session::{Session, SessionCredentials};
pub use client::transaction::{ClientTransaction, OpResult, Transaction, TransactionOp};
#[cfg(unix)]
pub use client::watch::poll_queue::{PollReceiver, PollSender, poll_queue};
pub use client::watch::states::{StateEvents, StateListener};
pub use client::watch::{Watch, WatchWait};
pub use client::{Client, Pending, PendingAll, WeakClient};
#[doc(hidden)]
pub use doc_examples::example_server;
pub use error::{Applied, At, ConnectFailure, Error, FailedHost, RecipeError, Result};
#[cfg(feature = "gssapi")]
pub use io::security::gssapi::Kerberos;
#[cfg(any(feature = "sasl", feature = "gssapi"))]
pub use io::security::sasl::Sasl;
#[cfg(feature = "tls")]
pub use io::security::tls::fingerprint::Fingerprint;
#[cfg(feature = "tls")]
pub use io::security::tls::settings::{Tls, TlsVersion, Verify};
pub use io::session_lease::Loss;
pub use io::when_disconnected::WhenDisconnected;
pub use proto::acl::{Acl, ParseAclError, Permissions, digest_id};
pub use proto::child_names::{ChildNames, ChildNamesIter};
pub use proto::code::Code;
pub use proto::event::EventKind;
pub use proto::stat::Stat;
pub use secret::Secret;
pub use session::event::WatchedEvent;
pub use session::state::SessionState;

/// Compiles the code in the README.
#[cfg(all(doctest, feature = "tls", feature = "sasl"))]
#[doc = include_str!("../README.md")]
struct Readme;
