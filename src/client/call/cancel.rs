//! Ending calls from another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};

use parking_lot::Mutex;

use crate::io::clean_ups::{CleanUp, CleanUps};

/// The running calls of a handle and its clones, which can be cancelled together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancel(Arc<CancelState>);

#[derive(Debug, Default)]
struct CancelState {
    cancels: AtomicU64,
    running: Mutex<Vec<RunningCall>>,
}

#[derive(Debug)]
struct RunningCall {
    thread: Thread,
    /// The clean-ups of the call's client.
    clean_ups: Arc<CleanUps>,
    /// A cancelled call counts as a clean-up, because it only releases what it holds.
    clean_up: Option<CleanUp>,
}

/// Keeps a running call registered with a [`Cancel`].
pub(super) struct CancelRegistration<'a> {
    state: &'a CancelState,
    cancels_before: u64,
}

impl Cancel {
    /// Ends all running calls. Later ones are not affected.
    pub(crate) fn cancel(&self) {
        // Hold the lock, as `register` does. A call that begins now is either cancelled and woken,
        // or not affected at all.
        let mut running = self.0.running.lock();
        self.0.cancels.fetch_add(1, Ordering::SeqCst);
        for call in &mut *running {
            call.clean_up = Some(call.clean_ups.begin());
            call.thread.unpark();
        }
    }

    pub(super) fn register(&self, clean_ups: &Arc<CleanUps>) -> CancelRegistration<'_> {
        let mut running = self.0.running.lock();
        let thread = thread::current();
        let clean_ups = clean_ups.clone();
        running.push(RunningCall { thread, clean_ups, clean_up: None });
        CancelRegistration { state: &self.0, cancels_before: self.0.cancels.load(Ordering::SeqCst) }
    }
}

impl CancelRegistration<'_> {
    pub(super) fn is_cancelled(&self) -> bool {
        self.state.cancels.load(Ordering::SeqCst) != self.cancels_before
    }
}

impl Drop for CancelRegistration<'_> {
    fn drop(&mut self) {
        let id = thread::current().id();
        let mut running = self.state.running.lock();
        // The calls of one thread are nested, so its innermost call ends first.
        if let Some(at) = running.iter().rposition(|call| call.thread.id() == id) {
            running.remove(at);
        }
    }
}
