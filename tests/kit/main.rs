//! Tests of the server of the feature `testing`. `tests/README.md` says where a new test belongs.

mod differential;
#[path = "../support/mod.rs"]
mod support;
