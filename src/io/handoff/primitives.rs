//! The synchronisation primitives of the hand-off between threads.
//!
//! `tests/models` compiles the files of the hand-off with the primitives of a model checker, which
//! tries every interleaving. So [`slot`](super::slot), [`completion`](super::completion),
//! [`group_wait`](super::group_wait), [`in_flight_limit`](super::in_flight_limit) and
//! [`wake_flag`](super::wake_flag) import their primitives from here.

pub(crate) use std::sync::{Arc, atomic};
pub(crate) use std::thread;
pub(crate) use std::time::Instant;

pub(crate) use parking_lot::{Mutex, MutexGuard};

/// The primitives of the standard library, for code in which they are faster than `parking_lot`'s
/// primitives.
pub(crate) mod standard {
    pub(crate) use std::sync::{Condvar, Mutex, MutexGuard};
}
