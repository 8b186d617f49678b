//! Random numbers that are unique among processes.
//!
//! A forked child has copies of its parent's generators and continues with the same numbers. Two
//! children of one thread would create nodes with the same names, and each would take the other's
//! node for its own.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::process;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use fastrand::Rng;

/// Returns 64 bits that were never returned before, in this process or in any other process.
pub(crate) fn bits() -> u64 {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    // The hash keys come from the system, once per thread. A forked child has copies of the keys
    // and of the counter, but another process id. An earlier process with the same id had another
    // `Instant`.
    RandomState::new().hash_one((process::id(), count, Instant::now()))
}

/// Returns a generator that no other process shares.
pub(crate) fn generator() -> Rng {
    Rng::with_seed(bits())
}
