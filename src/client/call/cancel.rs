//! Ending calls from another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};

use parking_lot::Mutex;

use crate::io::ending::clean_ups::{CleanUp, CleanUps};
use crate::io::handoff::slab::Slab;

/// The running calls of a handle and its clones, or of a
/// [token](crate::client::cancellation), which can be cancelled together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancel(Arc<CancelState>);

#[derive(Debug, Default)]
struct CancelState {
    cancel_count: AtomicU64,
    running_calls: Mutex<Slab<RunningCall>>,
}

#[derive(Debug)]
struct RunningCall {
    thread: Thread,
    /// The client's count of unfinished clean-ups. `None` if the call has nothing to release.
    clean_ups: Option<Arc<CleanUps>>,
    /// Set once the call is cancelled. From then on the call only releases what it holds, so it
    /// counts as a clean-up.
    clean_up: Option<CleanUp>,
}

/// Keeps a running call registered with a [`Cancel`].
pub(crate) struct CancelRegistration<'a> {
    state: &'a CancelState,
    key: usize,
    cancel_count_at_start: u64,
}

impl Cancel {
    /// Ends all running calls. Later ones are not affected.
    pub(crate) fn cancel(&self) {
        // Hold the lock, as `register` does. A call that begins now is either cancelled and woken,
        // or not affected at all.
        let mut running_calls = self.0.running_calls.lock();
        self.0.cancel_count.fetch_add(1, Ordering::SeqCst);
        for call in running_calls.iter_mut() {
            call.clean_up = call.clean_ups.as_ref().map(CleanUps::begin);
            call.thread.unpark();
        }
    }

    pub(in crate::client) fn was_ever_cancelled(&self) -> bool {
        self.0.cancel_count.load(Ordering::SeqCst) != 0
    }

    pub(in crate::client) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(in crate::client) fn register(
        &self,
        clean_ups: Option<&Arc<CleanUps>>,
    ) -> CancelRegistration<'_> {
        let mut running_calls = self.0.running_calls.lock();
        let thread = thread::current();
        let clean_ups = clean_ups.cloned();
        let key = running_calls.insert(RunningCall { thread, clean_ups, clean_up: None });
        CancelRegistration {
            state: &self.0,
            key,
            cancel_count_at_start: self.0.cancel_count.load(Ordering::SeqCst),
        }
    }
}

impl CancelRegistration<'_> {
    pub(super) fn is_cancelled(&self) -> bool {
        self.state.cancel_count.load(Ordering::SeqCst) != self.cancel_count_at_start
    }
}

impl Drop for CancelRegistration<'_> {
    fn drop(&mut self) {
        self.state.running_calls.lock().remove(self.key);
    }
}
