//! A client holds at most one item that is on its last delivery. This file sends no requests.
//!
//! A crash counts for the items that the process holds, and they return to the queue together. If
//! their last deliveries overlapped too, the crashing item would take the others to the dead letters.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::call::wait::Signal;
use crate::io::handoff::waiters::Waiters;
use crate::io::registry::Registered;

/// What one consumer knows about the items whose next delivery is their last.
pub(super) struct LastDeliveries {
    slot: Arc<Registered<Slot>>,
    max_deliveries: u32,
    state: Mutex<SearchState>,
}

#[derive(Default)]
struct SearchState {
    /// The names of the items that needed a permit when there was none.
    waiting: HashSet<String>,
    /// Whether the current search skips them.
    is_skipping: bool,
    /// The permit that the current search has taken, and the name of its item.
    permit: Option<(String, LastDeliveryPermit)>,
}

/// All consumers of a client share one slot. As a signal, it is set while it is free.
#[derive(Default)]
struct Slot {
    is_taken: AtomicBool,
    waiters: Waiters,
}

/// The right to hold an item for its last delivery. Dropping it frees the slot.
pub(crate) struct LastDeliveryPermit(Arc<Registered<Slot>>);

impl LastDeliveries {
    /// Returns `None` for a limit of 1, under which every delivery is the last.
    pub(super) fn new(client: &Client, max_deliveries: u32) -> Option<Self> {
        if max_deliveries <= 1 {
            return None;
        }
        let slot = client.shared().registry.get(String::new());
        Some(Self { slot, max_deliveries, state: Mutex::default() })
    }

    pub(super) fn begin_search(&self) {
        let mut state = self.state.lock();
        state.is_skipping = !state.waiting.is_empty() && !self.slot.is_set();
    }

    pub(super) fn skips(&self, name: &str) -> bool {
        let state = self.state.lock();
        state.is_skipping && state.waiting.contains(name)
    }

    /// Records that an item in a queue of `queue_len` items has had this many `deliveries`. If it
    /// needs a permit and there is none, the search skips it.
    pub(super) fn note_read(&self, name: &str, deliveries: Option<u32>, queue_len: usize) {
        let mut state = self.state.lock();
        // Other consumers remove items too.
        if state.waiting.len() > 2 * queue_len {
            state.waiting.clear();
        }
        state.waiting.remove(name);
        let has_permit = state.permit.as_ref().is_some_and(|(own, _)| own == name);
        if deliveries != Some(self.max_deliveries - 1) || has_permit {
            return;
        }
        if self.slot.is_taken.swap(true, Ordering::SeqCst) {
            state.waiting.insert(name.to_owned());
            state.is_skipping = true;
        } else {
            state.permit = Some((name.to_owned(), LastDeliveryPermit(self.slot.clone())));
        }
    }

    /// Returns the permit that the search has taken, and the name of its item.
    pub(super) fn end_search(&self) -> Option<(String, LastDeliveryPermit)> {
        self.state.lock().permit.take()
    }

    /// Returns the signal after which a search would skip fewer items than the last one.
    pub(super) fn end_of_skipping(&self) -> Option<&dyn Signal> {
        let slot: &Slot = &self.slot;
        if self.state.lock().is_skipping { Some(slot) } else { None }
    }
}

impl Signal for Slot {
    fn is_set(&self) -> bool {
        !self.is_taken.load(Ordering::SeqCst)
    }

    fn waiters(&self) -> &Waiters {
        &self.waiters
    }
}

impl Drop for LastDeliveryPermit {
    fn drop(&mut self) {
        self.0.is_taken.store(false, Ordering::SeqCst);
        self.0.waiters.wake_all();
    }
}
