//! The knowledge that the node of a guard is gone.

use std::panic::RefUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::io::handoff::waiters::Waiters;

/// Shared by a guard and everything that can find its node gone, such as its transactions.
#[derive(Debug, Default)]
pub(crate) struct Deletion {
    is_known: AtomicBool,
    pub(crate) waiters: Waiters,
}

impl Deletion {
    pub(crate) fn report(&self) {
        self.is_known.store(true, Ordering::SeqCst);
        self.waiters.wake_all();
    }

    pub(crate) fn is_known(&self) -> bool {
        self.is_known.load(Ordering::SeqCst)
    }
}

/// No panic can leave it half changed. Public types that contain it need this to be unwind safe.
impl RefUnwindSafe for Deletion {}
