//! What a client waits for before it ends.
//!
//! Both `close` and `detach` wait for the [`submitted_writes`], and `detach` also waits for the
//! [`clean_ups`]. The IO thread's part of both calls is in `io_thread/ending.rs`.

pub(crate) mod clean_ups;
pub(crate) mod submitted_writes;
