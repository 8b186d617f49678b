//! Locks the simulator's own state.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks `state`, and ignores poisoning, because a panic ends the seed's process.
pub(crate) fn locked<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
