//! Tests that programs of the first release (commit ea59663) keep working. They need a real
//! ZooKeeper server. `tests/releases/run` adds the checks that need the git history.

#![allow(deprecated)]

mod configuration;
mod fixtures;
mod methods;
mod names;
mod queues;
mod sharder;
#[cfg(feature = "serde")]
mod stored_data;
#[path = "../support/mod.rs"]
mod support;
// A program for the first release, which `run` builds. It is named here for `cargo fmt`.
#[cfg(any())]
mod writer;
