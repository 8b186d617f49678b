//! Lets the updates of one client to one value take turns, so that they do not conflict.
//!
//! The queue only saves requests; the node's version keeps the updates correct. An update runs the
//! user's code, which may be slow or may update the same value. So the other updates stop waiting
//! if the queue does not move for [`MAX_TURN_TIME`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::deadline::Deadline;
use crate::io::handoff::waiters::Waiters;

#[derive(Default)]
pub(crate) struct UpdateQueue {
    state: Mutex<UpdateQueueState>,
}

#[derive(Default)]
struct UpdateQueueState {
    /// One entry for each ticket. The first ticket has the turn.
    tickets: VecDeque<Arc<Waiters>>,
    finished_turns: u64,
}

/// An update's position in the queue. Dropping the ticket leaves the queue.
pub(crate) struct UpdateTicket<'a> {
    queue: &'a UpdateQueue,
    waiters: Arc<Waiters>,
}

impl UpdateQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().tickets.is_empty()
    }

    /// Joins the queue. Waits until the caller is first, the queue stalls, or the call ends.
    pub(crate) fn wait_for_turn(&self, call: &Call<'_>) -> UpdateTicket<'_> {
        let ticket = UpdateTicket { queue: self, waiters: Arc::default() };
        self.state.lock().tickets.push_back(ticket.waiters.clone());
        let is_first = || match self.state.lock().tickets.front() {
            Some(first) if Arc::ptr_eq(first, &ticket.waiters) => Some(()),
            _ => None,
        };
        loop {
            let finished_before = self.state.lock().finished_turns;
            let waited = call.sleep(&[&ticket.waiters], Deadline::after(MAX_TURN_TIME), is_first);
            let is_still_queued = matches!(waited, Ok(None));
            if !is_still_queued || self.state.lock().finished_turns == finished_before {
                return ticket;
            }
        }
    }
}

impl Drop for UpdateTicket<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        let position = state.tickets.iter().position(|other| Arc::ptr_eq(other, &self.waiters));
        let Some(position) = position else { return };
        state.tickets.remove(position);
        if position == 0 {
            state.finished_turns += 1;
            if let Some(next) = state.tickets.front() {
                next.wake_all();
            }
        }
    }
}

/// If no turn ends for this long, the waiting updates run without a turn.
const MAX_TURN_TIME: Duration = Duration::from_millis(50);
