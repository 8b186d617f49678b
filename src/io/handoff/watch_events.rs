//! The event queue of one watch handle.
//!
//! A client may have 100,000 such queues, nearly all empty. A channel would take 0.5 KB before its
//! first event and 2 KB after it; this queue takes 100 bytes.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};

use crate::io::handoff::waiters::Waiters;
use crate::session::event::WatchedEvent;

/// Creates a queue. It has ended when its last [`WatchEventSender`] is dropped and its last event
/// is taken.
pub(crate) fn watch_events() -> (WatchEventSender, WatchEvents) {
    let channel = Arc::new(Channel {
        state: Mutex::new(ChannelState::default()),
        changed: Condvar::new(),
        waiters: Waiters::default(),
        sender_count: AtomicUsize::new(1),
    });
    (WatchEventSender(channel.clone()), WatchEvents(channel))
}

#[derive(Debug)]
struct Channel {
    state: Mutex<ChannelState>,
    changed: Condvar,
    /// The readers that wait for several things at once, and so cannot wait on `changed`.
    waiters: Waiters,
    sender_count: AtomicUsize,
}

#[derive(Debug, Default)]
struct ChannelState {
    events: VecDeque<WatchedEvent>,
    /// No more events will be added.
    is_closed: bool,
    /// Whether a thread waits on `changed` and has not been notified yet.
    has_waiting_reader: bool,
    limit: Option<Box<LengthLimit>>,
}

/// See [`WatchEvents::limit`].
struct LengthLimit {
    max_len: usize,
    on_excess: Box<dyn FnOnce() + Send>,
}

impl fmt::Debug for LengthLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.max_len.fmt(f)
    }
}

/// The sending end.
#[derive(Debug)]
pub(crate) struct WatchEventSender(Arc<Channel>);

impl WatchEventSender {
    /// Adds an event. Blocks only for the moment in which a reader takes an event out. Returns
    /// whether the readers must be [notified](Self::notify). The IO thread notifies once for all
    /// events of a socket read, because each notification may cause a thread switch.
    #[must_use = "waiting readers must be notified"]
    pub(crate) fn put(&self, event: WatchedEvent) -> bool {
        let mut state = self.0.state.lock();
        state.events.push_back(event);
        let len = state.events.len();
        if let Some(limit) = state.limit.take_if(|limit| len > limit.max_len) {
            (limit.on_excess)();
        }
        std::mem::take(&mut state.has_waiting_reader) || !self.0.waiters.is_empty()
    }

    /// Wakes the waiting readers.
    pub(crate) fn notify(&self) {
        self.0.waiters.wake_all();
        self.0.changed.notify_all();
    }
}

impl Clone for WatchEventSender {
    fn clone(&self) -> Self {
        self.0.sender_count.fetch_add(1, Ordering::Relaxed);
        Self(self.0.clone())
    }
}

impl Drop for WatchEventSender {
    fn drop(&mut self) {
        if self.0.sender_count.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.state.lock().is_closed = true;
            self.notify();
        }
    }
}

/// Why the queue returned no event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakeError {
    /// The queue is empty, but more events may follow.
    Empty,
    /// There will be no more events.
    Ended,
}

/// The receiving end, which any number of threads may use.
#[derive(Clone, Debug)]
pub(crate) struct WatchEvents(Arc<Channel>);

impl WatchEvents {
    /// Calls `on_excess` once, when more than `max_len` events are in the queue. It runs on the IO
    /// thread, with the queue locked, and must not wait.
    pub(crate) fn limit(&self, max_len: usize, on_excess: Box<dyn FnOnce() + Send>) {
        self.0.state.lock().limit = Some(Box::new(LengthLimit { max_len, on_excess }));
    }

    pub(crate) fn try_take(&self) -> Result<WatchedEvent, TakeError> {
        self.0.state.lock().take()
    }

    /// Takes the next event, and waits for it until `deadline`. `None` means no time limit.
    pub(crate) fn take(&self, deadline: Option<Instant>) -> Result<WatchedEvent, TakeError> {
        let mut state = self.0.state.lock();
        loop {
            let taken = state.take();
            if taken != Err(TakeError::Empty) {
                return taken;
            }
            state.has_waiting_reader = true;
            match deadline {
                None => self.0.changed.wait(&mut state),
                Some(deadline) => {
                    if self.0.changed.wait_until(&mut state, deadline).timed_out() {
                        return state.take();
                    }
                }
            }
        }
    }

    /// Whether there is an event, or the queue has ended.
    pub(crate) fn has_news(&self) -> bool {
        self.0.state.lock().has_news()
    }

    /// Whether no more events will be added. The queue may still contain events.
    pub(crate) fn is_over(&self) -> bool {
        self.0.state.lock().is_closed
    }

    /// Returns the list that is woken by each event, and by the end of the queue.
    pub(crate) fn waiters(&self) -> &Waiters {
        &self.0.waiters
    }
}

impl ChannelState {
    fn has_news(&self) -> bool {
        self.is_closed || !self.events.is_empty()
    }

    fn take(&mut self) -> Result<WatchedEvent, TakeError> {
        match self.events.pop_front() {
            Some(event) => Ok(event),
            None if self.is_closed => Err(TakeError::Ended),
            None => Err(TakeError::Empty),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::handoff::waiters::sleep_until;
    use crate::proto::event::EventKind;
    use crate::session::state::SessionState;
    use std::thread;
    use std::time::Duration;

    fn event(n: i64) -> WatchedEvent {
        let state = SessionState::Connected;
        WatchedEvent { kind: EventKind::Created, path: "/a".into(), state, zxid: Some(n), id: 1 }
    }

    fn put(sender: &WatchEventSender, n: i64) {
        if sender.put(event(n)) {
            sender.notify();
        }
    }

    fn soon() -> Option<Instant> {
        Some(Instant::now() + Duration::from_millis(20))
    }

    fn in_time() -> Option<Instant> {
        Some(Instant::now() + Duration::from_secs(20))
    }

    fn wait(events: &WatchEvents, deadline: Instant) -> bool {
        sleep_until([events.waiters()], Some(deadline), || events.has_news())
    }

    #[test]
    fn events_are_returned_in_order_and_then_the_end() {
        let (sender, watch_events) = watch_events();
        assert_eq!(watch_events.try_take(), Err(TakeError::Empty));
        assert_eq!(watch_events.take(soon()), Err(TakeError::Empty));
        let second = sender.clone();
        put(&sender, 1);
        drop(sender);
        put(&second, 2);
        assert!(!watch_events.is_over());
        drop(second);
        assert!(watch_events.is_over());
        assert_eq!(watch_events.take(None), Ok(event(1)));
        assert_eq!(watch_events.try_take(), Ok(event(2)));
        assert_eq!(watch_events.take(None), Err(TakeError::Ended));
    }

    /// Returns once a thread is waiting.
    fn wait_for_reader(watch_events: &WatchEvents) {
        let limit = in_time();
        while !watch_events.0.state.lock().has_waiting_reader {
            assert!(Some(Instant::now()) < limit, "nobody waits");
            thread::yield_now();
        }
    }

    #[test]
    fn readers_are_woken_by_an_event_and_by_the_end() {
        let (sender, watch_events) = watch_events();
        let deadline = in_time();
        thread::scope(|scope| {
            let readers: Vec<_> =
                (0..3).map(|_| scope.spawn(|| watch_events.take(deadline))).collect();
            wait_for_reader(&watch_events);
            put(&sender, 1);
            // Wait until one of the remaining readers is waiting.
            wait_for_reader(&watch_events);
            drop(sender);
            let mut took: Vec<_> = readers.into_iter().map(|r| r.join().unwrap().is_ok()).collect();
            took.sort_unstable();
            assert_eq!(took, [false, false, true]);
        });
        assert!(Some(Instant::now()) < deadline, "they were not woken");
    }

    #[test]
    fn a_wait_ends_with_an_event_with_the_end_or_at_its_deadline_and_takes_nothing() {
        let (_sender, idle) = watch_events();
        assert!(!idle.has_news() && !wait(&idle, Instant::now()));
        let (sender, watch_events) = watch_events();
        let deadline = in_time().unwrap();
        let wait_for = |news: &dyn Fn()| {
            thread::scope(|scope| {
                let waits = scope.spawn(|| wait(&watch_events, deadline));
                while watch_events.waiters().is_empty() {
                    thread::yield_now();
                }
                news();
                assert!(waits.join().unwrap() && watch_events.has_news());
            });
            assert!(Instant::now() < deadline, "it was not woken");
        };
        wait_for(&|| put(&sender, 1));
        assert!(wait(&watch_events, Instant::now()), "it is still there");
        assert_eq!(watch_events.try_take(), Ok(event(1)));
        assert!(!watch_events.has_news());
        let last = std::cell::Cell::new(Some(sender));
        wait_for(&|| drop(last.take()));
        assert_eq!(watch_events.try_take(), Err(TakeError::Ended));
    }

    #[test]
    fn no_event_of_many_is_lost_between_two_threads() {
        let (sender, watch_events) = watch_events();
        let putter = thread::spawn(move || (0..20_000).for_each(|n| put(&sender, n)));
        for n in 0..20_000 {
            assert_eq!(watch_events.take(in_time()), Ok(event(n)));
        }
        assert_eq!(watch_events.take(in_time()), Err(TakeError::Ended));
        putter.join().unwrap();
    }

    #[test]
    fn many_events_need_one_notification() {
        let (sender, watch_events) = watch_events();
        assert!(!sender.put(event(0)), "nobody waits");
        watch_events.try_take().unwrap();
        thread::scope(|scope| {
            let reader =
                scope.spawn(|| [watch_events.take(in_time()), watch_events.take(in_time())]);
            wait_for_reader(&watch_events);
            assert!(sender.put(event(1)));
            assert!(!sender.put(event(2)), "a notification is already due");
            sender.notify();
            assert_eq!(reader.join().unwrap(), [Ok(event(1)), Ok(event(2))]);
        });
    }

    #[test]
    fn waiters_are_woken_by_an_event_and_by_the_end() {
        let (sender, events) = watch_events();
        let events = &events;
        let is_woken_by = |news: &dyn Fn()| {
            let deadline = in_time();
            thread::scope(|scope| {
                scope
                    .spawn(move || sleep_until([events.waiters()], deadline, || events.has_news()));
                while events.waiters().is_empty() {
                    thread::yield_now();
                }
                news();
            });
            Some(Instant::now()) < deadline
        };
        assert!(is_woken_by(&|| put(&sender, 1)));
        events.try_take().unwrap();
        let last = std::cell::Cell::new(Some(sender));
        assert!(is_woken_by(&|| drop(last.take())));
    }
}
