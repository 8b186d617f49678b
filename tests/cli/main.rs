//! Tests of `zkctl`, the command-line tool. They run the program against real servers, and compare
//! its output and its exit codes. `terminal.rs` describes the format.
//!
//! Each folder has one subject. `terminal.rs`, `screen.rs` and `job_scripts.rs` have no tests: they
//! run the program for the others.

// The command lines use /proc and the GNU tools.
#![cfg(target_os = "linux")]

mod access;
mod arguments;
mod copies;
mod guide;
mod help;
mod job_scripts;
mod jobs;
mod lines;
mod nodes;
mod process;
mod recipes;
mod saved;
mod screen;
mod serve;
mod servers;
mod shell;
mod terminal;
mod text;
mod ui;

use test_support as support;
