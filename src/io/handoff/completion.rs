//! The IO thread's end of a slot, and the delivery of outcomes to callbacks.
//!
//! A [`Completion`] is sent with its request and returned with the outcome, which it delivers. If
//! it is dropped on the way, because a queue was discarded or a thread died, its `Drop` delivers
//! `Closed`. So no caller is left waiting.

use crate::io::handoff::event::{Callback, Event};
use crate::io::handoff::primitives::Instant;
use crate::io::handoff::slot::{Abandoned, LastingEffect, Slot, WaitPolicy, Wake};
use crate::session::{Failure, Outcome};
use crossbeam_channel::Sender;

struct ClosureCallback<F> {
    run: F,
    deadline: Option<Instant>,
    events: Option<Sender<Event>>,
}

impl<F: FnOnce(Outcome) + Send> Callback for ClosureCallback<F> {
    fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    fn events(&self) -> Option<&Sender<Event>> {
        self.events.as_ref()
    }

    fn run(self: Box<Self>, outcome: Outcome) {
        (self.run)(outcome);
    }
}

/// Passes an outcome to a callback. A user's callback is called and dropped on the event thread. If
/// that thread has ended, the callback is dropped here without a call; the user already knows that
/// the client is closed. This crate's own callbacks ([`Completion::on_io_thread`]) are called here.
pub(crate) fn deliver(run: Box<dyn Callback>, outcome: Outcome) {
    match run.events().cloned() {
        Some(events) => drop(events.send(Event::Complete { run, outcome })),
        None => run.run(outcome),
    }
}

/// Returns a callback for [`Slot::hand_over`], whose deadline the IO thread enforces. The rules of
/// [`Completion::on_io_thread`] apply to it.
pub(crate) fn internal_callback(
    run: impl FnOnce(Outcome) + Send + 'static,
    deadline: Option<Instant>,
) -> Box<dyn Callback> {
    Box::new(ClosureCallback { run, deadline, events: None })
}

/// The receiver of the outcome of one request.
#[derive(Debug)]
pub(crate) struct Completion(Option<Slot>);

impl Completion {
    /// Creates a completion for the thread that waits on `slot`.
    pub(crate) fn slot(slot: &Slot) -> Self {
        Self(Some(slot.clone()))
    }

    /// Creates a completion for a callback on the event thread, whose queue is `events`.
    pub(crate) fn callback(
        run: impl FnOnce(Outcome) + Send + 'static,
        deadline: Option<Instant>,
        events: Sender<Event>,
    ) -> Self {
        let events = Some(events);
        Self(Some(Slot::with_callback(Box::new(ClosureCallback { run, deadline, events }))))
    }

    /// Creates a completion for a callback that is called on the IO thread itself, so that no
    /// user's callback can delay it. It must not block, and must not call or drop anything that
    /// belongs to the user.
    pub(crate) fn on_io_thread(run: impl FnOnce(Outcome) + Send + 'static) -> Self {
        Self(Some(Slot::with_callback(internal_callback(run, None))))
    }

    /// Cancels the delivery, because the request was refused before it was queued.
    pub(crate) fn cancel_delivery(&mut self) {
        if let Some(slot) = self.0.take() {
            slot.cancel_delivery();
        }
    }

    /// Marks the request as sent. Returns false if it must not be sent, because its caller has
    /// abandoned it or its callback has timed out.
    pub(crate) fn claim(&self) -> bool {
        self.0.as_ref().is_some_and(Slot::claim)
    }

    /// Stores the request's wait policy here, because only the completion stays with the request
    /// inside the session machine.
    pub(crate) fn set_wait_policy(&mut self, wait_policy: WaitPolicy, is_pipelined: bool) {
        if let Some(slot) = &mut self.0 {
            slot.wait_policy = wait_policy;
            slot.is_pipelined = is_pipelined;
        }
    }

    /// Whether the request waits for a connection even if the client's calls do not.
    pub(crate) fn waits_always(&self) -> bool {
        self.0.as_ref().is_some_and(|slot| slot.wait_policy == WaitPolicy::Always)
    }

    pub(crate) fn set_lasting_effect(&mut self, effect: LastingEffect) {
        if let Some(slot) = &mut self.0 {
            slot.lasting_effect = effect;
        }
    }

    /// Whether this is a submitted write that has not reached its deadline.
    pub(crate) fn is_open_write(&self) -> bool {
        let is_open =
            |slot: &Slot| slot.lasting_effect == LastingEffect::Write && !slot.is_abandoned();
        self.0.as_ref().is_some_and(is_open)
    }

    /// Whether the request was queued with a callback.
    pub(crate) fn has_callback(&self) -> bool {
        self.0.as_ref().is_some_and(Slot::has_callback)
    }

    /// Returns the slot if it has a callback, or may get one by [`Slot::hand_over`].
    fn slot_with_callback(&self) -> Option<&Slot> {
        self.0
            .as_ref()
            .filter(|slot| slot.has_callback() || slot.lasting_effect != LastingEffect::None)
    }

    /// See [`Slot::is_blocking`].
    pub(crate) fn is_blocking(&self) -> bool {
        self.0.as_ref().is_some_and(|slot| slot.is_blocking)
    }

    pub(crate) fn is_pipelined(&self) -> bool {
        self.0.as_ref().is_some_and(|slot| slot.is_pipelined)
    }

    /// Undoes [`claim`](Self::claim). Returns false if nobody waits for the outcome any more.
    pub(crate) fn unclaim(&self) -> bool {
        self.0.as_ref().is_some_and(Slot::unclaim)
    }

    /// Whether the caller has abandoned the request, or its callback has timed out.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.as_ref().is_none_or(Slot::is_abandoned)
    }

    /// Returns the deadline of a callback, which the IO thread enforces. A waiting thread enforces
    /// its own deadline.
    pub(crate) fn callback_deadline(&self) -> Option<Instant> {
        self.slot_with_callback()?.callback_deadline()
    }

    /// Delivers the outcome. A callback gets it at once. If a thread waits for the outcome, the
    /// returned [`Wake`] says how to wake that thread.
    pub(crate) fn complete(mut self, outcome: Outcome) -> Result<Wake, Abandoned> {
        // If the callback has timed out, it was already called.
        let Some(slot) = self.0.take() else { return Err(Abandoned) };
        match slot.complete(outcome)? {
            Wake::Callback(callback, outcome) => {
                deliver(callback, outcome);
                Ok(Wake::Nobody)
            }
            wake => Ok(wake),
        }
    }

    /// If the callback's deadline has passed, delivers a timeout to the callback and returns true.
    /// A later reply is ignored.
    pub(crate) fn expire(&mut self, now: Instant) -> bool {
        let Some(slot) = self.slot_with_callback() else { return false };
        let Some(callback) = slot.expire(|deadline| now >= deadline) else { return false };
        let failure = Failure::Timeout { sent: slot.is_sent() };
        self.0 = None;
        deliver(callback, Outcome::Failed(failure));
        true
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        let Some(slot) = self.0.take() else { return };
        let failure = Failure::Closed { sent: slot.is_sent() };
        match slot.complete(Outcome::Failed(failure)) {
            Ok(Wake::Thread(waiter)) => waiter.unpark(),
            Ok(Wake::Callback(callback, outcome)) => deliver(callback, outcome),
            // A caller in the group checks its slot regularly by itself; see `GroupWait`.
            Ok(Wake::GroupWait | Wake::Nobody) | Err(Abandoned) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crossbeam_channel::unbounded;

    #[test]
    fn callback_of_a_refused_request_is_dropped_at_once_and_not_called() {
        let (events, queue) = unbounded();
        let captured = Arc::new(());
        let of_callback = captured.clone();
        let mut refused = Completion::callback(move |_| drop(of_callback), None, events.clone());
        refused.cancel_delivery();
        assert_eq!(Arc::strong_count(&captured), 1, "the callback holds nothing any more");
        drop(refused);
        assert!(queue.is_empty());
        drop(Completion::callback(|_| (), None, events));
        assert_eq!(
            queue.len(),
            1,
            "a completion that is dropped on the way does call its callback"
        );
    }

    #[test]
    fn callback_times_out_at_its_deadline_and_once() {
        let (events, queue) = unbounded();
        let deadline = Instant::now();
        let mut completion = Completion::callback(|_| (), Some(deadline), events);
        assert_eq!(completion.callback_deadline(), Some(deadline));
        assert!(!completion.expire(deadline - Duration::from_nanos(1)));
        assert!(queue.is_empty());
        assert!(completion.expire(deadline));
        assert!(!completion.expire(deadline) && completion.is_abandoned());
        drop(completion);
        assert_eq!(queue.len(), 1);
    }
}
