//! Tests that need a ZooKeeper server: the embedded one under `cargo test`, and Apache's under
//! `scripts/test`. `tests/README.md` says where a new test belongs.

// Some helpers and imports serve only the tests that need Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]
// With ZK_TEST_POLL=1 (see scripts/test), only the client's own tests are compiled, so the fixtures
// of the others are unused.
#![cfg_attr(mio_unsupported_force_poll_poll, allow(dead_code))]

mod client;
#[cfg(not(mio_unsupported_force_poll_poll))]
mod ensemble;
#[cfg(not(mio_unsupported_force_poll_poll))]
mod examples;
mod faults;
mod first_service;
mod fixtures;
#[cfg(not(mio_unsupported_force_poll_poll))]
mod interop;
#[cfg(not(mio_unsupported_force_poll_poll))]
mod recipes;
#[cfg(all(target_os = "linux", feature = "tls", feature = "sasl", feature = "gssapi"))]
mod security;

use test_support as support;
