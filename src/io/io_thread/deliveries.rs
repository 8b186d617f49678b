//! Delivers replies and events. All of them are *stored* first, and then their receivers are
//! *woken*.
//!
//! Replies and events are stored as they arrive, in the order of the session machine. Their
//! receivers are woken only after everything from one read has been stored. A wake-up is a system
//! call, and on a busy machine the woken thread takes the CPU from the IO thread at once.

use std::sync::Arc;
use std::thread::Thread;

use crate::io::command::Sink;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::Event;
use crate::io::handoff::slot::{Abandoned, Wake};
use crate::io::handoff::watch_events::WatchEventSender;
use crate::io::shared::Shared;
use crate::session::Outcome;
use crate::session::event::WatchedEvent;
use crate::session::watches::WatchId;

/// See the [module](self).
pub(super) struct Deliveries {
    shared: Arc<Shared>,
    /// The threads to unpark: the callers that wait individually, outside the group.
    threads_to_wake: Vec<Thread>,
    /// Whether to wake the callers that wait in the group.
    wakes_group: bool,
    /// The watch handles whose readers must be woken.
    readers_to_wake: Vec<WatchEventSender>,
    /// The number of callers to wake, individually or in the group.
    caller_count: usize,
    /// The number of completed requests whose permits are already released.
    released_count: usize,
    /// Whether a caller was waiting for a permit when permits were released.
    has_permit_waiter: bool,
    /// The number of abandoned requests whose permits are not released yet.
    dropped_count: usize,
    /// The number of bytes that were sent or dropped, but that the in-flight limit still counts.
    unreported_bytes: usize,
    has_woken_threads: bool,
}

impl Deliveries {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            threads_to_wake: Vec::new(),
            wakes_group: false,
            readers_to_wake: Vec::new(),
            caller_count: 0,
            released_count: 0,
            has_permit_waiter: false,
            dropped_count: 0,
            unreported_bytes: 0,
            has_woken_threads: false,
        }
    }

    /// Releases the permits of `count` requests whose outcomes are about to be stored. A caller may
    /// send its next request as soon as it has its reply, and must find a free permit.
    pub(super) fn release_permits(&mut self, count: usize) {
        self.released_count += count;
        self.has_permit_waiter |= self.shared.in_flight_limit.release_without_wake(count, 0);
    }

    /// Stores an outcome. The permits of its requests must already be released.
    pub(super) fn store_outcome(
        &mut self,
        token: Completion,
        outcome: Outcome,
    ) -> Result<(), Abandoned> {
        match token.complete(outcome)? {
            Wake::Nobody | Wake::Callback(..) => return Ok(()),
            Wake::Thread(thread) => self.threads_to_wake.push(thread),
            Wake::GroupWait => self.wakes_group = true,
        }
        self.caller_count += 1;
        Ok(())
    }

    pub(super) fn store_event(&mut self, id: WatchId, sink: Sink, event: WatchedEvent, last: bool) {
        match sink {
            Sink::Callback { .. } | Sink::TrackedCallback { .. } => {
                // The callback of a tracked watch must find its queue ended.
                drop(sink);
                let _ = self.shared.events.send(Event::Fire { id, event, last });
            }
            Sink::Shared(watcher) => {
                let notify = Box::new(move || watcher.notify(event));
                let _ = self.shared.events.send(Event::FireShared(notify));
            }
            Sink::Handle(sender) => {
                if sender.put(event) {
                    self.readers_to_wake.push(sender);
                }
            }
        }
    }

    /// Ends a watch without an event.
    pub(super) fn store_watch_end(&self, id: WatchId, sink: &Sink) {
        if !matches!(sink, Sink::Handle(_) | Sink::Shared(_)) {
            let _ = self.shared.events.send(Event::Forget(id));
        }
    }

    /// Records that `count` requests are complete without a reply to deliver.
    pub(super) fn record_dropped(&mut self, count: u32) {
        self.dropped_count += count as usize;
    }

    /// Records that `bytes` bytes of a request no longer wait to be sent.
    pub(super) fn record_dequeued(&mut self, bytes: usize) {
        self.unreported_bytes += bytes;
    }

    /// Updates the in-flight limit, then wakes all threads that have received something.
    #[inline]
    pub(super) fn wake(&mut self) {
        // In most iterations this is called two or three times, but has something to do only once.
        let done = std::mem::take(&mut self.released_count) + self.dropped_count;
        if done > 0
            || !self.readers_to_wake.is_empty()
            || self.unreported_bytes >= MIN_REPORTED_BYTES
        {
            self.wake_all(done);
        }
    }

    #[inline(never)]
    fn wake_all(&mut self, done: usize) {
        let limit = &self.shared.in_flight_limit;
        limit.release(
            std::mem::take(&mut self.dropped_count),
            std::mem::take(&mut self.unreported_bytes),
        );
        if std::mem::take(&mut self.has_permit_waiter) {
            limit.notify_first_waiter();
        }
        let callers = std::mem::take(&mut self.caller_count);
        if callers > 0 {
            self.shared.group.record_read(callers, limit.in_flight() + done);
        }
        self.has_woken_threads |= callers > 0 || !self.readers_to_wake.is_empty();
        if std::mem::take(&mut self.wakes_group) {
            self.shared.group.notify();
        }
        for thread in self.threads_to_wake.drain(..) {
            thread.unpark();
        }
        for sender in self.readers_to_wake.drain(..) {
            sender.notify();
        }
    }

    /// Returns whether a thread was woken since the last call.
    pub(super) fn take_woken_flag(&mut self) -> bool {
        std::mem::take(&mut self.has_woken_threads)
    }
}

/// Sent bytes are reported to the in-flight limit once this many have accumulated, or else with the
/// next reply. Unreported bytes still count as unsent, so the byte limit must be at least this
/// high.
pub(crate) const MIN_REPORTED_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::{Duration, Instant};

    use crossbeam_channel::{never, unbounded};

    use super::*;
    use crate::io::handoff::in_flight_limit::InFlightLimit;
    use crate::io::handoff::slot::Slot;
    use crate::io::handoff::watch_events::watch_events;
    use crate::proto::event::EventKind;
    use crate::security::Security;
    use crate::session::Failure;
    use crate::session::state::SessionState;

    #[test]
    fn callers_and_readers_that_sleep_are_woken_and_permits_are_released() {
        let limit = InFlightLimit::new(1, MIN_REPORTED_BYTES);
        let ends = (unbounded().0, unbounded().0);
        let shared = Arc::new(Shared::new(
            ends.0,
            ends.1,
            std::sync::Weak::new(),
            limit,
            Security::default(),
            never(),
            never(),
        ));
        let mut deliveries = Deliveries::new(shared.clone());
        let (sender, queue) = watch_events();
        let slot = Slot::new();
        let completion = Completion::slot(&slot);
        assert!(shared.in_flight_limit.try_acquire(1, 10));

        let start = Instant::now();
        let deadline = start + Duration::from_secs(20);
        thread::scope(|scope| {
            let reader = scope.spawn(|| queue.take(Some(deadline)));
            let caller =
                scope.spawn(|| slot.wait_until(Some(deadline), start, &shared.group, || true));
            // Longer than a caller's first sleep. A thread that is not asleep by then needs no
            // wake-up.
            thread::sleep(Duration::from_millis(150));
            let path = "/a".into();
            let state = SessionState::Connected;
            let event = WatchedEvent { kind: EventKind::Created, path, state, zxid: None, id: 1 };
            deliveries.store_event(WatchId(1), Sink::Handle(sender.clone()), event, true);
            let outcome = Outcome::Failed(Failure::Closed { sent: true });
            deliveries.release_permits(1);
            deliveries.store_outcome(completion, outcome).unwrap();
            deliveries.record_dequeued(10);
            deliveries.wake();
            assert!(reader.join().unwrap().is_ok() && caller.join().unwrap().is_some());
        });
        assert!(Instant::now() < deadline, "they were not woken");
        assert!(deliveries.take_woken_flag() && !deliveries.take_woken_flag());
        assert_eq!(shared.in_flight_limit.in_flight(), 0);
    }
}
