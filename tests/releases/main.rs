//! Tests that the programs and the stored data of the releases keep working.
//! `tests/releases/run` adds the checks that need the git history.

#![allow(deprecated)]

#[cfg(feature = "cli")]
mod command_lines;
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
#[cfg(feature = "cli")]
#[path = "../cli/terminal.rs"]
#[allow(dead_code, reason = "these tests use only a part of it")]
mod terminal;
// A program for the first release, which `run` builds. It is named here for `cargo fmt`.
#[cfg(any())]
mod writer;
#[cfg(feature = "cli")]
mod zkctl_files;
