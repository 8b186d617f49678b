//! The event queue of one watch handle.
//!
//! There may be 100,000 of them, nearly all empty. A channel would take half a kilobyte before its
//! first event and two with it; this queue takes 100 bytes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crossbeam_channel::Sender;
use parking_lot::{Condvar, Mutex};

use crate::session::event::WatchedEvent;

/// Creates a queue. It has ended when its last [`WatchEventSender`] is dropped and its last event is
/// taken.
pub(crate) fn watch_events() -> (WatchEventSender, WatchEvents) {
    let common = Arc::new(Common {
        inside: Mutex::new(Inside::default()),
        came: Condvar::new(),
        senders: AtomicUsize::new(1),
    });
    (WatchEventSender(common.clone()), WatchEvents(common))
}

#[derive(Debug)]
struct Common {
    inside: Mutex<Inside>,
    came: Condvar,
    senders: AtomicUsize,
}

#[derive(Debug, Default)]
struct Inside {
    events: VecDeque<WatchedEvent>,
    /// No more events will be added.
    over: bool,
    /// Whether a thread waits for `came` and has not been notified yet.
    waited_for: bool,
    /// Dropped as soon as something happens.
    bell: Option<Sender<()>>,
}

/// The sending end.
#[derive(Debug)]
pub(crate) struct WatchEventSender(Arc<Common>);

impl WatchEventSender {
    /// Adds an event. Never waits for a reader, except for the moment in which it takes an event
    /// out. Returns whether the readers must be [notified](Self::notify). That is done once for all
    /// events of a read: each notification may switch to the reader, which would find only one
    /// event at a time.
    #[must_use = "waiting readers must be notified"]
    pub(crate) fn put(&self, event: WatchedEvent) -> bool {
        let mut inside = self.0.inside.lock();
        inside.events.push_back(event);
        std::mem::take(&mut inside.waited_for) || inside.bell.is_some()
    }

    /// Wakes the waiting readers.
    pub(crate) fn notify(&self) {
        let _bell = self.0.inside.lock().bell.take();
        self.0.came.notify_all();
    }
}

impl Clone for WatchEventSender {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, Ordering::Relaxed);
        Self(self.0.clone())
    }
}

impl Drop for WatchEventSender {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.inside.lock().over = true;
            self.notify();
        }
    }
}

/// Why there is no event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nothing {
    Yet,
    /// There will be no more events.
    Ever,
}

/// The receiving end, which any number of threads may use.
#[derive(Clone, Debug)]
pub(crate) struct WatchEvents(Arc<Common>);

impl WatchEvents {
    pub(crate) fn try_take(&self) -> Result<WatchedEvent, Nothing> {
        self.0.inside.lock().take()
    }

    /// Waits until `deadline`, or without a time limit.
    pub(crate) fn take(&self, deadline: Option<Instant>) -> Result<WatchedEvent, Nothing> {
        let mut inside = self.0.inside.lock();
        loop {
            let taken = inside.take();
            if taken != Err(Nothing::Yet) {
                return taken;
            }
            inside.waited_for = true;
            match deadline {
                None => self.0.came.wait(&mut inside),
                Some(deadline) => {
                    if self.0.came.wait_until(&mut inside, deadline).timed_out() {
                        return inside.take();
                    }
                }
            }
        }
    }

    /// Waits until there is an event or it is certain that there will be none, and leaves the event
    /// in the queue. Returns `false` if neither was the case by `deadline`.
    pub(crate) fn wait(&self, deadline: Instant) -> bool {
        let mut inside = self.0.inside.lock();
        while !inside.has_news() {
            inside.waited_for = true;
            if self.0.came.wait_until(&mut inside, deadline).timed_out() {
                return inside.has_news();
            }
        }
        true
    }

    /// Whether there is an event, or it is certain that there will be none.
    pub(crate) fn has_news(&self) -> bool {
        self.0.inside.lock().has_news()
    }

    /// Whether no more events will be added. The queue may still contain some.
    pub(crate) fn is_over(&self) -> bool {
        self.0.inside.lock().over
    }

    /// Drops `bell` as soon as there is an event, or it is certain that there will be none. This is
    /// for callers that also wait for other things. It replaces an earlier bell.
    pub(crate) fn ring(&self, bell: Sender<()>) {
        let mut inside = self.0.inside.lock();
        if !inside.has_news() {
            inside.bell = Some(bell);
        }
    }
}

impl Inside {
    fn has_news(&self) -> bool {
        self.over || !self.events.is_empty()
    }

    fn take(&mut self) -> Result<WatchedEvent, Nothing> {
        match self.events.pop_front() {
            Some(event) => Ok(event),
            None if self.over => Err(Nothing::Ever),
            None => Err(Nothing::Yet),
        }
    }
}
