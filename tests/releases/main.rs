//! Tests that the stored data of every release opens.
//! `tests/releases/run` adds the checks that need the git history.

// Some helpers and imports serve only the tests that need Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

#[allow(dead_code, unreachable_pub, unused_imports, reason = "`run` builds it as a library")]
mod any_message;
#[cfg(all(target_os = "linux", feature = "cli"))]
mod recipe_nodes;
mod shards;
#[cfg(feature = "serde")]
mod stored_data;
#[cfg(all(target_os = "linux", feature = "cli"))]
#[path = "../cli/terminal.rs"]
#[allow(dead_code, reason = "these tests use only a part of it")]
mod terminal;
// Programs for earlier releases, which `run` builds. They are named here for `cargo fmt`.
#[cfg(any())]
mod contender;
#[cfg(any())]
mod writer;
#[cfg(all(target_os = "linux", feature = "cli"))]
mod zkctl_files;

#[cfg(feature = "serde")]
use test_support as support;
