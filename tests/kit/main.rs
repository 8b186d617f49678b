//! Tests of the server of the feature `testing`. `tests/README.md` says where a new test belongs.

mod differential;
mod fixtures;
mod limits;
mod members;
mod network;
mod requests;
mod state;
#[path = "../support/mod.rs"]
mod support;
