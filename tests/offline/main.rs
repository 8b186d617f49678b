//! Tests that use a scripted server or plain sockets instead of ZooKeeper. `tests/README.md` says
//! where a new test belongs.

// Some helpers and imports serve only the tests that need Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

mod applied;
mod backends;
mod batches;
mod bodies;
mod bounds;
mod caches;
mod causes;
mod connecting;
mod credentials;
mod deadlines;
mod dialing;
mod ending;
mod fixtures;
mod forbidden_writes;
#[cfg(unix)]
mod forks;
mod handshake;
mod io_thread;
mod keeper;
mod keeper_tree;
mod merging;
mod old_servers;
mod pipelines;
mod policies;
mod protected;
mod published;
#[cfg(target_os = "linux")]
mod resources;
#[cfg(feature = "sasl")]
mod sasl;

mod session_lease;
mod support_tests;
#[cfg(target_os = "linux")]
mod system_calls;
#[cfg(feature = "tls")]
mod tls;
#[cfg(feature = "tls")]
mod tls_certificates;
#[cfg(feature = "tls")]
mod tls_revocation;
#[cfg(feature = "keystore")]
mod tls_stores;
mod watching;
mod wire;

use test_support as support;
