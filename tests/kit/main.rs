//! Tests of the server of the feature `testing`. `tests/README.md` says where a new test belongs.

// Some helpers and imports serve only the tests that need Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

mod constructors;
mod differential;
mod fixtures;
mod limits;
mod members;
mod network;
mod requests;
mod state;

use test_support as support;
