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
//! sends a request and returns; the reply, or the event, starts the next step. A request waits
//! while there is no connection, until the watch is stopped.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::op::{self, Operation};
use crate::client::rules::reread::{
    Reread, SessionConnection, UNREADABLE_BACKOFF, WatchCoverage, tolerate_refused_sync,
};
use crate::client::rules::retry::RetryPacer;
use crate::client::task::background::{Background, SubmittedRead};
use crate::client::watch::states::StateListener;
use crate::client::watch::{ArmedWatch, Watcher};
use crate::error::{Error, Result};
use crate::io::handoff::event::Event;
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::freshness::{Freshness, StateRead};
use crate::recipes::watch::snapshot::{Mark, WatchedPart};

/// Gets each state of the node, or `None` if the node does not exist. It gets an error when the
/// node becomes unreadable, and when the watch ends.
pub(crate) type NodeCallback<S> = Box<dyn FnMut(Result<Option<<S as WatchedPart>::State>>) + Send>;

/// Which errors end a callback, besides the end of the client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FatalErrors {
    /// `NoNode`. Otherwise the watch waits for the node to be created.
    pub(crate) no_node: bool,
    /// [`Error::TooLarge`]. Otherwise the watch tries again, as after `NoAuth`.
    pub(crate) large_reply: bool,
}

pub(crate) struct CallbackWatch<S: WatchedPart> {
    /// Does not keep the client alive.
    client: Client,
    path: Box<str>,
    fatal_errors: FatalErrors,
    is_stopped: AtomicBool,
    freshness: Arc<Freshness>,
    inner: Mutex<CallbackState<S>>,
}

struct CallbackState<S: WatchedPart> {
    server_watch: Option<ArmedWatch>,
    /// Compares the state after each reconnect, because the watch does not report a restore.
    state_listener: Option<StateListener>,
    /// Whether the request that sets the watch, or the `sync` before it, is in flight.
    is_reading: bool,
    /// The requests without a reply.
    requests: Vec<SubmittedRead>,
    pacer: RetryPacer,
    /// The backoff before the next read, while the node is unreadable. Otherwise zero.
    unreadable_backoff: Duration,
    last_delivery: Option<LastDelivery>,
    /// When to compare the state with the servers, and in which session it was read.
    reread: Reread,
    /// The number of the latest connection that the event thread knows of. That thread learns of a
    /// connection before it gets any reply from that connection.
    connection: u64,
    /// `None` while the callback runs, and after the end.
    callback: Option<NodeCallback<S>>,
}

/// What the callback was called with last.
#[derive(Debug, PartialEq, Eq)]
enum LastDelivery {
    /// The mark of the node's state, or `None` if the node did not exist.
    State(Option<Mark>),
    /// The node cannot be read for now.
    Unreadable,
}

impl<S: WatchedPart> CallbackWatch<S> {
    /// Starts to read the node. The first call of the callback gets the result. The callback may
    /// publish a state in `freshness` before it returns.
    pub(crate) fn start(
        client: &Client,
        path: &str,
        fatal_errors: FatalErrors,
        freshness: Arc<Freshness>,
        callback: NodeCallback<S>,
    ) -> Result<Arc<Self>> {
        let watch = Arc::new(Self {
            client: client.non_owning(),
            path: path.into(),
            fatal_errors,
            is_stopped: AtomicBool::new(false),
            freshness,
            inner: Mutex::new(CallbackState {
                connection: 0,
                server_watch: None,
                state_listener: None,
                is_reading: true,
                requests: Vec::new(),
                pacer: RetryPacer::default(),
                unreadable_backoff: Duration::ZERO,
                last_delivery: None,
                reread: client.scope().schedule_reread(WatchCoverage::ChangesAndReconnects),
                callback: Some(callback),
            }),
        });
        let weak = Arc::downgrade(&watch);
        let state_listener =
            client.add_connection_listener(move |state, connection| match weak.upgrade() {
                Some(watch) if state.is_connected() => watch.after_reconnect(connection),
                _ => {}
            });
        let mut inner = watch.inner.lock();
        inner.state_listener = Some(state_listener);
        inner.connection = client.shared().connection();
        drop(inner);
        watch.submit_read()?;
        let weak = Arc::downgrade(&watch);
        let compare_if_due = move || weak.upgrade().is_some_and(|watch| watch.compare_if_due());
        // Ignore a failed send: it means that the event thread has ended, and the callback then
        // gets its last call anyway.
        let _ = watch.client.shared().events.send(Event::Repeat(Box::new(compare_if_due)));
        Ok(watch)
    }

    pub(crate) fn is_fresh(&self) -> bool {
        !self.is_stopped() && self.freshness.is_fresh(&self.client)
    }

    /// See [`Freshness::is_fresh_or_updating`].
    pub(crate) fn is_fresh_or_updating(&self) -> bool {
        self.freshness.is_fresh_or_updating(&self.client)
    }

    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        let mut inner = self.inner.lock();
        // While the read is in flight, its watch cannot be removed yet. `note_reply` removes it.
        let server_watch = if inner.is_reading { None } else { inner.server_watch.take() };
        let to_drop = (server_watch, inner.callback.take(), inner.state_listener.take());
        let requests = std::mem::take(&mut inner.requests);
        // Release the lock first, because dropping the caller's callback may run any code.
        drop(inner);
        for request in requests {
            request.withdraw(self.client.shared());
        }
        drop(to_drop);
    }

    /// Compares the state with the servers if that is due. Does not wait. Returns false once the
    /// watch has ended.
    fn compare_if_due(self: &Arc<Self>) -> bool {
        let is_due = self.client.scope().reread_reason(&self.inner.lock().reread, false).is_some();
        if is_due && self.client.state().is_connected() {
            self.compare_stat();
        }
        !self.is_stopped()
    }

    /// Finds out whether the servers were restored from a backup. Does not wait.
    fn after_reconnect(self: &Arc<Self>, connection: u64) {
        self.inner.lock().connection = connection;
        if S::HAS_CHANGE_TIME { self.compare_stat() } else { self.read() }
    }

    /// Reads the node again if its stat differs from what was delivered. Does not wait.
    fn compare_stat(self: &Arc<Self>) {
        let mut inner = self.inner.lock();
        if inner.is_reading || self.is_stopped() {
            return;
        }
        inner.reread.postpone(Instant::now());
        drop(inner);
        let watch = self.clone();
        let exists = op::Exists::new(self.path.to_string());
        let compare = move |found: Result<Option<Stat>>| {
            let inner = watch.inner.lock();
            let is_reading = inner.is_reading;
            let connection = inner.connection;
            drop(inner);
            if is_reading {
                return;
            }
            if watch.differs_from_delivered(&found) {
                watch.freshness.clear();
                watch.read();
            } else if found.is_ok() {
                watch.freshness.confirm(connection);
            }
        };
        // Fails only if the client or the session has ended, which the watch reports too.
        let _ = self.send(&mut self.inner.lock(), Duration::ZERO, exists, compare);
    }

    /// Whether the node differs from what was delivered.
    fn differs_from_delivered(&self, found: &Result<Option<Stat>>) -> bool {
        let inner = self.inner.lock();
        let is_known = match (&inner.last_delivery, found) {
            (Some(LastDelivery::State(Some(mark))), Ok(Some(stat))) => S::matches_stat(mark, stat),
            (Some(LastDelivery::State(None)), Ok(None)) => true,
            // Newer servers refuse `exists` for a node that may not be read.
            (_, Err(error)) => error.code() != Some(Code::NoAuth),
            _ => false,
        };
        !is_known
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }

    /// Reads the node, unless a read is in flight. That read's reply comes after the event, so it
    /// shows the change too.
    fn read(self: &Arc<Self>) {
        if self.is_stopped() || self.inner.lock().is_reading {
            return;
        }
        let connection = self.client.scope().connection();
        let needs_sync = self.inner.lock().reread.needs_sync(connection);
        let submitted = if needs_sync { self.submit_sync(connection) } else { self.submit_read() };
        if let Err(error) = submitted {
            self.end(error);
        }
    }

    /// Sends a `sync` in the new session of `connection`, and reads the node after its reply.
    fn submit_sync(self: &Arc<Self>, connection: SessionConnection) -> Result<()> {
        let watch = self.clone();
        let on_reply = move |reply: Result<String>| {
            let reply = tolerate_refused_sync(reply);
            let mut inner = watch.inner.lock();
            inner.is_reading = false;
            inner.pacer.note_reply(&reply);
            inner.unreadable_backoff = Duration::ZERO;
            if reply.is_ok() {
                let coverage = WatchCoverage::ChangesAndReconnects;
                inner.reread = Reread::after_read(coverage, connection, Instant::now());
            }
            drop(inner);
            match reply {
                Ok(()) => watch.read(),
                Err(error) => watch.on_error(error),
            }
        };
        let sync = op::Sync::new(self.path.to_string());
        let mut inner = self.inner.lock();
        inner.is_reading = true;
        let delay = self.next_delay(&mut inner);
        self.send(&mut inner, delay, sync, on_reply).map(drop)
    }

    /// Submits a request that [`stop`](Self::stop) can withdraw. Does nothing after a stop.
    fn send<O: Operation>(
        self: &Arc<Self>,
        inner: &mut CallbackState<S>,
        delay: Duration,
        op: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result<Option<ArmedWatch>> {
        if self.is_stopped() {
            return Ok(None);
        }
        let watch = self.clone();
        let (request, server_watch) =
            Background::submit_with(&self.client, delay, op, move |reply| {
                watch.inner.lock().requests.retain(|request| !request.is_done());
                done(reply);
            })?;
        inner.requests.push(request);
        Ok(server_watch)
    }

    /// Returns the delay before the request that is about to be sent.
    fn next_delay(&self, inner: &mut CallbackState<S>) -> Duration {
        match self.client.scope().take_backoff(&mut inner.pacer) {
            Some(backoff) => backoff.delay,
            None => inner.unreadable_backoff,
        }
    }

    fn submit_read(self: &Arc<Self>) -> Result<()> {
        let on_event = self.clone();
        let on_reply = self.clone();
        let (watcher, events) = Watcher::tracked(move |_| on_event.read());
        self.submit(S::read(&self.path, watcher), move |reply| on_reply.on_read(reply, events))
    }

    /// Submits a read with a watch. Holds the lock until the watch is stored, so that the event
    /// thread finds the watch when it handles the reply.
    fn submit<O: Operation>(
        self: &Arc<Self>,
        read: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result<()> {
        let mut inner = self.inner.lock();
        let before = inner.server_watch.take();
        let delay = self.next_delay(&mut inner);
        inner.server_watch = self.send(&mut inner, delay, read, done)?;
        inner.is_reading = true;
        drop(inner);
        drop(before);
        Ok(())
    }

    fn on_read(
        self: &Arc<Self>,
        reply: Result<<S::Read as Operation>::Reply>,
        events: WatchEvents,
    ) {
        self.note_reply(&reply);
        match reply {
            Ok(reply) => {
                let state = S::state(reply);
                let mark = S::mark(&state);
                self.deliver(Ok(Some(state)), LastDelivery::State(Some(mark)), Some(events));
            }
            Err(error) if error.is_no_node() && !self.fatal_errors.no_node => {
                self.await_creation();
            }
            Err(error) => self.on_error(error),
        }
    }

    fn await_creation(self: &Arc<Self>) {
        let on_event = self.clone();
        let on_reply = self.clone();
        let (watcher, events) = Watcher::tracked(move |_| on_event.read());
        let exists = op::Exists::new(self.path.to_string()).watcher(watcher);
        let submitted = self.submit(exists, move |found| {
            on_reply.note_reply(&found);
            match found {
                Ok(None) => on_reply.deliver(Ok(None), LastDelivery::State(None), Some(events)),
                // The node was created after the read.
                Ok(Some(_)) => on_reply.read(),
                Err(error) => on_reply.on_error(error),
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
            error if self.is_unreadable_for_now(&error) => {
                self.read();
                self.deliver(Err(error), LastDelivery::Unreadable, None);
            }
            error => self.end(error),
        }
    }

    /// Whether the node cannot be read now, but perhaps later.
    fn is_unreadable_for_now(&self, error: &Error) -> bool {
        let is_large = matches!(error, Error::TooLarge { .. });
        error.code() == Some(Code::NoAuth) || (is_large && !self.fatal_errors.large_reply)
    }

    /// Calls the callback, unless its last call had the same state. `events` belongs to the watch
    /// that the read has set.
    fn deliver(
        &self,
        state: Result<Option<S::State>>,
        mark: LastDelivery,
        events: Option<WatchEvents>,
    ) {
        let mut inner = self.inner.lock();
        let connection = inner.connection;
        self.freshness.prepare(events.map(|events| StateRead { events, connection }));
        if inner.last_delivery.as_ref() == Some(&mark) {
            return self.freshness.publish();
        }
        let Some(mut callback) = inner.callback.take() else { return };
        inner.last_delivery = Some(mark);
        drop(inner);
        // A callback that panics is called again the next time, as other callbacks are.
        let ran = catch_unwind(AssertUnwindSafe(|| callback(state)));
        self.freshness.publish();
        let mut inner = self.inner.lock();
        let to_drop =
            if self.is_stopped() { Some(callback) } else { inner.callback.replace(callback) };
        drop(inner);
        drop(to_drop);
        if let Err(payload) = ran {
            resume_unwind(payload);
        }
    }

    /// Records the reply to the last read. If the callback was stopped meanwhile, removes the watch
    /// that the read has set.
    fn note_reply<T>(&self, reply: &Result<T>) {
        let mut inner = self.inner.lock();
        inner.is_reading = false;
        inner.reread.postpone(Instant::now());
        inner.pacer.note_reply(reply);
        inner.unreadable_backoff = match reply {
            Err(error) if self.is_unreadable_for_now(error) => {
                UNREADABLE_BACKOFF.after(inner.unreadable_backoff)
            }
            _ => Duration::ZERO,
        };
        let server_watch = if self.is_stopped() { inner.server_watch.take() } else { None };
        drop(inner);
        drop(server_watch);
    }

    /// Calls the callback for the last time.
    fn end(&self, error: Error) {
        self.freshness.prepare(None);
        let callback = self.inner.lock().callback.take();
        self.is_stopped.store(true, Ordering::SeqCst);
        if let Some(mut callback) = callback {
            callback(Err(error));
        }
    }
}
