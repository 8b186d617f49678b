//! Ending calls from another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};

use parking_lot::Mutex;

use crate::io::clean_ups::{CleanUp, CleanUps};

/// The running calls of a handle and its clones, which can be cancelled together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancel(Arc<State>);

#[derive(Debug, Default)]
struct State {
    cancels: AtomicU64,
    running: Mutex<Vec<Running>>,
}

#[derive(Debug)]
struct Running {
    thread: Thread,
    /// Those of the call's client.
    clean_ups: Arc<CleanUps>,
    /// From the cancel on, the call only releases what it holds.
    clean_up: Option<CleanUp>,
}

/// The end of a [`Cancel`] that a running call has.
pub(super) struct Cancellable<'a> {
    state: &'a State,
    cancels_before: u64,
}

impl Cancel {
    /// Ends all running calls. Later ones are not affected.
    pub(crate) fn cancel(&self) {
        // Under the lock, as in `register`: a call that begins now is cancelled and woken, or
        // neither.
        let mut running = self.0.running.lock();
        self.0.cancels.fetch_add(1, Ordering::SeqCst);
        for call in &mut *running {
            call.clean_up = Some(call.clean_ups.begin());
            call.thread.unpark();
        }
    }

    pub(super) fn register(&self, clean_ups: &Arc<CleanUps>) -> Cancellable<'_> {
        let mut running = self.0.running.lock();
        let (thread, clean_ups) = (thread::current(), clean_ups.clone());
        running.push(Running { thread, clean_ups, clean_up: None });
        Cancellable { state: &self.0, cancels_before: self.0.cancels.load(Ordering::SeqCst) }
    }
}

impl Cancellable<'_> {
    pub(super) fn is_cancelled(&self) -> bool {
        self.state.cancels.load(Ordering::SeqCst) != self.cancels_before
    }
}

impl Drop for Cancellable<'_> {
    fn drop(&mut self) {
        let (id, mut running) = (thread::current().id(), self.state.running.lock());
        // The calls of one thread are nested, so its last one ends first.
        if let Some(at) = running.iter().rposition(|call| call.thread.id() == id) {
            running.remove(at);
        }
    }
}
