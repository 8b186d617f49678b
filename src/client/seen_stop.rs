//! Whether the calling thread was told to stop. It is told by a cancelled token, whether it asks
//! the token or a guard or the token ends its call, and by a guard or a session that reports its
//! loss.
//!
//! A consumer needs that to tell a handler that stopped early from a handler that finished. The
//! token cannot record it, because other threads ask the same token.

use std::cell::Cell;

/// Records that the calling thread is told of a cancelled token or a loss.
pub(crate) fn note_seen_stop() {
    HAS_SEEN_STOP.set(true);
}

/// Returns whether the calling thread was told to stop since the last call of this function.
pub(crate) fn take_seen_stop() -> bool {
    HAS_SEEN_STOP.take()
}

thread_local! {
    static HAS_SEEN_STOP: Cell<bool> = const { Cell::new(false) };
}
