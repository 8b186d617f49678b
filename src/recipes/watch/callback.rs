//! Calls a callback with each new state of a node.
//!
//! ```text
//!            ┌──────────────── event: changed, deleted, session ended ──────────────┐
//!            ▼                                                                      │
//!      read and watch ──▶ a new state? call the callback ───────────────────────────┤
//!            │ NoNode                                                               │
//!            └──▶ exists and watch ──▶ no node, and there was one? call the callback┘
//! ```
//!
//! Everything runs on the event thread and never waits, so a callback costs no thread. Each step
//! sends a request and returns; the answer, or the event, starts the next step. Requests are kept
//! while there is no connection, so no step has to handle one that is lost.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::op::{self, Operation};
use crate::client::rules::reread::{
    Coverage, Reread, SessionConnection, UNREADABLE_BACKOFF, caught_up,
};
use crate::client::rules::retry::RetryPacer;
use crate::client::task::background::Background;
use crate::client::watch::states::StateListener;
use crate::client::watch::{ArmedWatch, Watcher};
use crate::error::{Error, Result};
use crate::io::handoff::event::Event;
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::freshness::{Freshness, Reading};
use crate::recipes::watch::snapshot::{Mark, Snapshot};

/// Called with a node's state, with `None` for no node, with an error when the node cannot be read
/// for now, and at last with the error that ended the watch.
pub(crate) type Callback<S> = Box<dyn FnMut(Result<Option<<S as Snapshot>::State>>) + Send>;

/// Which answers end a callback, besides the end of the client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndsAt {
    /// `NoNode`. Otherwise the watch waits for the node to be created.
    pub(crate) no_node: bool,
    /// [`Error::TooLarge`]. Otherwise the watch tries again, as after `NoAuth`.
    pub(crate) large_reply: bool,
}

pub(crate) struct CallbackWatch<S: Snapshot> {
    /// Does not keep the client alive.
    client: Client,
    path: Box<str>,
    ends_at: EndsAt,
    stopped: AtomicBool,
    freshness: Arc<Freshness>,
    progress: Mutex<Progress<S>>,
}

struct Progress<S: Snapshot> {
    armed: Option<ArmedWatch>,
    /// Compares the state after each reconnect: the watch does not report data that went back.
    listener: Option<StateListener>,
    /// The request that sets the watch, or the `sync` before it, has not been answered yet.
    is_reading: bool,
    pacer: RetryPacer,
    /// The backoff before the next read, while the node is unreadable. Otherwise zero.
    unreadable_backoff: Duration,
    delivered: Option<Delivered>,
    /// When to compare the state with the servers, and in which session it was read.
    reread: Reread,
    /// The connection that the event thread was notified of last. Its replies come after that.
    connection: u64,
    /// `None` while it runs.
    callback: Option<Callback<S>>,
}

/// What the callback was called with last.
#[derive(Debug, PartialEq, Eq)]
enum Delivered {
    /// No node, or a node.
    State(Option<Mark>),
    /// The node cannot be read for now.
    Refused,
}

impl<S: Snapshot> CallbackWatch<S> {
    /// Reads the node; the result is the first thing that the callback is called with. The
    /// callback may publish a state in `freshness` before it returns.
    pub(crate) fn start(
        client: &Client,
        path: &str,
        ends_at: EndsAt,
        freshness: Arc<Freshness>,
        callback: Callback<S>,
    ) -> Result<Arc<Self>> {
        let watch = Arc::new(Self {
            client: client.non_owning(),
            path: path.into(),
            ends_at,
            stopped: AtomicBool::new(false),
            freshness,
            progress: Mutex::new(Progress {
                connection: 0,
                armed: None,
                listener: None,
                is_reading: true,
                pacer: RetryPacer::default(),
                unreadable_backoff: Duration::ZERO,
                delivered: None,
                reread: client.scope().schedule_reread(Coverage::ChangesAndReconnects),
                callback: Some(callback),
            }),
        });
        let compared = Arc::downgrade(&watch);
        let listener = client.add_listener(move |state| {
            if let Some(watch) = compared.upgrade().filter(|_| state.is_connected()) {
                watch.after_reconnect();
            }
        });
        watch.progress.lock().listener = Some(listener);
        watch.note_connection();
        watch.submit_read()?;
        let checked = Arc::downgrade(&watch);
        let check = move || checked.upgrade().is_some_and(|watch| watch.check());
        // If the event thread has ended, the callback is called for the last time.
        let _ = watch.client.shared().events.send(Event::Repeat(Box::new(check)));
        Ok(watch)
    }

    pub(crate) fn is_fresh(&self) -> bool {
        !self.is_stopped() && self.freshness.is_fresh(&self.client)
    }

    /// See [`Freshness::is_current`].
    pub(crate) fn is_current(&self) -> bool {
        self.freshness.is_current(&self.client)
    }

    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        let mut progress = self.progress.lock();
        // Until the request is answered there is no watch that could be removed.
        let armed = if progress.is_reading { None } else { progress.armed.take() };
        let garbage = (armed, progress.callback.take(), progress.listener.take());
        // Dropping what the user's callback owns may run any code, so not under the lock.
        drop(progress);
        drop(garbage);
    }

    /// Compares the state with the servers if that is due. Does not wait. Returns false once the
    /// watch has ended.
    fn check(self: &Arc<Self>) -> bool {
        let is_due =
            self.client.scope().reread_reason(&self.progress.lock().reread, false).is_some();
        if is_due && self.client.state().is_connected() {
            self.compare();
        }
        !self.is_stopped()
    }

    /// Finds out whether the servers were restored from a copy. Does not wait.
    fn after_reconnect(self: &Arc<Self>) {
        self.note_connection();
        if S::IS_DATED { self.compare() } else { self.read() }
    }

    fn note_connection(&self) {
        let mut progress = self.progress.lock();
        progress.connection = self.client.shared().connection();
    }

    /// Reads the node again if its stat differs from what was delivered. Does not wait.
    fn compare(self: &Arc<Self>) {
        let mut progress = self.progress.lock();
        if progress.is_reading || self.is_stopped() {
            return;
        }
        progress.reread.postpone(Instant::now());
        drop(progress);
        let again = self.clone();
        let exists = op::Exists::new(self.path.to_string());
        let compare = move |found: Result<Option<Stat>>| {
            let progress = again.progress.lock();
            let (is_reading, connection) = (progress.is_reading, progress.connection);
            drop(progress);
            if is_reading {
                return;
            }
            if again.is_missed(&found) {
                again.freshness.clear();
                again.read();
            } else if found.is_ok() {
                again.freshness.confirm(connection);
            }
        };
        // Fails only if the client or the session has ended, which the watch reports too.
        let _ = Background::submit_with(&self.client, Duration::ZERO, exists, compare);
    }

    /// Whether the node differs from what was delivered.
    fn is_missed(&self, found: &Result<Option<Stat>>) -> bool {
        let progress = self.progress.lock();
        let is_known = match (&progress.delivered, found) {
            (Some(Delivered::State(Some(mark))), Ok(Some(stat))) => S::is_at(mark, stat),
            (Some(Delivered::State(None)), Ok(None)) => true,
            // Newer servers refuse `exists` for a node that may not be read.
            (_, Err(error)) => error.code() != Some(Code::NoAuth),
            _ => false,
        };
        !is_known
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Does nothing while a request is in flight. Its answer comes after the event that asks for a
    /// read, and its watch cannot be removed until then.
    fn read(self: &Arc<Self>) {
        if self.is_stopped() || self.progress.lock().is_reading {
            return;
        }
        let connection = self.client.scope().connection();
        let needs_sync = self.progress.lock().reread.needs_sync(connection);
        let submitted = if needs_sync { self.submit_sync(connection) } else { self.submit_read() };
        if let Err(error) = submitted {
            self.end(error);
        }
    }

    /// Sends a `sync` in the new session of `connection`, and reads the node after its reply.
    fn submit_sync(self: &Arc<Self>, connection: SessionConnection) -> Result<()> {
        let watch = self.clone();
        let on_reply = move |reply: Result<String>| {
            let reply = caught_up(reply);
            let mut progress = watch.progress.lock();
            progress.is_reading = false;
            progress.pacer.note_reply(&reply);
            progress.unreadable_backoff = Duration::ZERO;
            if reply.is_ok() {
                let coverage = Coverage::ChangesAndReconnects;
                progress.reread = Reread::after_read(coverage, connection, Instant::now());
            }
            drop(progress);
            match reply {
                Ok(()) => watch.read(),
                Err(error) => watch.on_error(error),
            }
        };
        let sync = op::Sync::new(self.path.to_string());
        let mut progress = self.progress.lock();
        progress.is_reading = true;
        let delay = self.next_delay(&mut progress);
        drop(progress);
        Background::submit_with(&self.client, delay, sync, on_reply).map(drop)
    }

    /// Returns the delay before the request that is about to be sent.
    fn next_delay(&self, progress: &mut Progress<S>) -> Duration {
        match self.client.scope().take_backoff(&mut progress.pacer) {
            Some(backoff) => backoff.delay,
            None => progress.unreadable_backoff,
        }
    }

    fn submit_read(self: &Arc<Self>) -> Result<()> {
        let (on_event, on_answer) = (self.clone(), self.clone());
        let (watcher, events) = Watcher::tracked(move |_| on_event.read());
        self.submit(S::read(&self.path, watcher), move |reply| on_answer.on_read(reply, events))
    }

    /// Submits a read with a watch. The lock is held meanwhile: the answer, which another thread
    /// handles, has to find the watch that belongs to it.
    fn submit<O: Operation>(
        &self,
        read: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result<()> {
        let mut progress = self.progress.lock();
        if self.is_stopped() {
            return Ok(());
        }
        let before = progress.armed.take();
        let delay = self.next_delay(&mut progress);
        progress.armed = Background::submit_with(&self.client, delay, read, done)?;
        progress.is_reading = true;
        drop(progress);
        drop(before);
        Ok(())
    }

    fn on_read(
        self: &Arc<Self>,
        reply: Result<<S::Read as Operation>::Reply>,
        events: WatchEvents,
    ) {
        self.note_answer(&reply);
        match reply {
            Ok(reply) => {
                let state = S::state(reply);
                let mark = S::mark(&state);
                self.deliver(Ok(Some(state)), Delivered::State(Some(mark)), Some(events));
            }
            Err(error) if error.is_no_node() && !self.ends_at.no_node => {
                self.await_creation();
            }
            Err(error) => self.on_error(error),
        }
    }

    fn await_creation(self: &Arc<Self>) {
        let (on_event, on_answer) = (self.clone(), self.clone());
        let (watcher, events) = Watcher::tracked(move |_| on_event.read());
        let exists = op::Exists::new(self.path.to_string()).watcher(watcher);
        let submitted = self.submit(exists, move |found| {
            on_answer.note_answer(&found);
            match found {
                Ok(None) => on_answer.deliver(Ok(None), Delivered::State(None), Some(events)),
                // Created since the read.
                Ok(Some(_)) => on_answer.read(),
                Err(error) => on_answer.on_error(error),
            }
        });
        if let Err(error) = submitted {
            self.end(error);
        }
    }

    fn on_error(self: &Arc<Self>, error: Error) {
        match error {
            error if self.client.scope().is_retryable(&error) => self.read(),
            // Send the next read first, because a callback that panics ends this step.
            error if self.may_pass(&error) => {
                self.read();
                self.deliver(Err(error), Delivered::Refused, None);
            }
            error => self.end(error),
        }
    }

    /// Whether the node cannot be read now, but perhaps later.
    fn may_pass(&self, error: &Error) -> bool {
        let is_large = matches!(error, Error::TooLarge { .. });
        error.code() == Some(Code::NoAuth) || (is_large && !self.ends_at.large_reply)
    }

    /// `events` are those of the watch that was set with the read.
    fn deliver(
        &self,
        state: Result<Option<S::State>>,
        mark: Delivered,
        events: Option<WatchEvents>,
    ) {
        let mut progress = self.progress.lock();
        let connection = progress.connection;
        self.freshness.prepare(events.map(|events| Reading { events, connection }));
        if progress.delivered.as_ref() == Some(&mark) {
            return self.freshness.publish();
        }
        let Some(mut callback) = progress.callback.take() else { return };
        progress.delivered = Some(mark);
        drop(progress);
        // A callback that panics is called again the next time, as other callbacks are.
        let ran = catch_unwind(AssertUnwindSafe(|| callback(state)));
        self.freshness.publish();
        let mut progress = self.progress.lock();
        let garbage =
            if self.is_stopped() { Some(callback) } else { progress.callback.replace(callback) };
        drop(progress);
        drop(garbage);
        if let Err(payload) = ran {
            resume_unwind(payload);
        }
    }

    /// Notes that the last request was answered. If this was stopped before, the request has set a
    /// watch all the same, which is removed here.
    fn note_answer<T>(&self, answer: &Result<T>) {
        let mut progress = self.progress.lock();
        progress.is_reading = false;
        progress.reread.postpone(Instant::now());
        progress.pacer.note_reply(answer);
        progress.unreadable_backoff = match answer {
            Err(error) if self.may_pass(error) => {
                UNREADABLE_BACKOFF.after(progress.unreadable_backoff)
            }
            _ => Duration::ZERO,
        };
        let armed = if self.is_stopped() { progress.armed.take() } else { None };
        drop(progress);
        drop(armed);
    }

    /// Calls the callback for the last time.
    fn end(&self, error: Error) {
        self.freshness.prepare(None);
        let callback = self.progress.lock().callback.take();
        self.stopped.store(true, Ordering::SeqCst);
        if let Some(mut callback) = callback {
            callback(Err(error));
        }
    }
}
