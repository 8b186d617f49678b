//! Delivers the states of a [followed](super::follow) node to a callback.
//!
//! Everything runs on the event thread and never waits, so a callback costs no thread. A request
//! waits while there is no connection, until the watch is stopped.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::read_chain::Consumer;
use crate::client::rules::reread::{RereadReason, UNREADABLE_BACKOFF, WatchCoverage};
use crate::client::watch::states::StateListener;
use crate::error::{Error, Result};
use crate::io::handoff::event::Event;
use crate::recipes::common::freshness::Freshness;
use crate::recipes::watch::follow::{LastRead, Node, NodeRead, Source};
use crate::recipes::watch::try_recv::TryRecv;

/// Gets each state of the node, or `None` if the node does not exist. It gets an error when the
/// node becomes unreadable, and when the watch ends.
pub(crate) type NodeCallback<S> = Box<dyn FnMut(Result<Option<<S as Source>::State>>) + Send>;

pub(crate) struct CallbackWatch<S: Source> {
    node: Node,
    /// Whether the watch tries again after [`Error::TooLarge`], as after `NoAuth`.
    outlasts_large_reply: bool,
    is_stopped: AtomicBool,
    freshness: Arc<Freshness>,
    inner: Mutex<CallbackState<S>>,
}

struct CallbackState<S: Source> {
    /// The state that the callback has. It has no mark while the node is unreadable.
    last: LastRead<S>,
    read: Option<NodeRead<S>>,
    /// The backoff before the next read, while the node is unreadable. Otherwise zero.
    unreadable_backoff: Duration,
    /// Compares the state after each reconnect, because the watch does not report a restore.
    state_listener: Option<StateListener>,
    /// `None` while the callback runs, and after the end.
    callback: Option<NodeCallback<S>>,
}

impl<S: Source> CallbackWatch<S> {
    /// Starts to read the node. The callback gets the result, unless that is the state of `last`.
    /// The callback may publish a state in `freshness` before it returns.
    pub(crate) fn start(
        node: Node,
        mut last: LastRead<S>,
        outlasts_large_reply: bool,
        freshness: Arc<Freshness>,
        callback: NodeCallback<S>,
    ) -> Result<Arc<Self>> {
        let client = node.client.clone();
        client.check_fork("on_change", &node.path)?;
        freshness.prepare(last.state_read());
        freshness.publish();
        let coverage = WatchCoverage::ChangesUntilReconnect;
        last.reread.get_or_insert_with(|| client.scope().schedule_reread(coverage));
        let watch = Arc::new(Self {
            node: Node { confirms_absence: false, ..node },
            outlasts_large_reply,
            is_stopped: AtomicBool::new(false),
            freshness,
            inner: Mutex::new(CallbackState {
                last,
                read: None,
                unreadable_backoff: Duration::ZERO,
                state_listener: None,
                callback: Some(callback),
            }),
        });
        let mut inner = watch.inner.lock();
        let weak = Arc::downgrade(&watch);
        inner.state_listener = Some(client.add_listener(move |state| match weak.upgrade() {
            Some(watch) if state.is_connected() => watch.advance(),
            _ => {}
        }));
        watch.start_read(&mut inner, false)?;
        drop(inner);
        let weak = Arc::downgrade(&watch);
        let poll = move || {
            let Some(watch) = weak.upgrade() else { return false };
            if watch.node.client.state().is_connected() {
                watch.advance();
            }
            !watch.is_stopped()
        };
        // Ignore a failed send: it means that the event thread has ended, and the callback then
        // gets its last call anyway.
        let _ = client.shared().events.send(Event::Repeat(Box::new(poll)));
        Ok(watch)
    }

    pub(crate) fn is_fresh(&self) -> bool {
        !self.is_stopped() && self.freshness.is_fresh(&self.node.client)
    }

    /// Ends the calls, and returns the callback unless it is running. No lock is held then, because
    /// dropping the caller's callback may run any code.
    pub(crate) fn stop(&self) -> Option<NodeCallback<S>> {
        self.is_stopped.store(true, Ordering::SeqCst);
        let mut inner = self.inner.lock();
        (inner.read, inner.last.watch, inner.state_listener) = (None, None, None);
        inner.callback.take()
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }

    /// Delivers the result of a read, or starts a read if one is due. A read in flight gets its
    /// reply after the event or the reconnect, so it needs no second read.
    fn advance(self: &Arc<Self>) {
        let mut inner = self.inner.lock();
        let Some(read) = &inner.read else {
            let started = self.read_if_due(&mut inner);
            drop(inner);
            return started.unwrap_or_else(|error| self.end(error));
        };
        let Some(finished) = read.take() else { return };
        inner.read = None;
        // This keeps the old watch until the new state is published, so that it stays fresh.
        let before = inner.last.clone();
        let found = inner.last.update(finished);
        self.freshness.prepare(inner.last.state_read());
        let backoff = std::mem::take(&mut inner.unreadable_backoff);
        let is_new = match &found {
            Ok(_) => inner.last.mark != before.mark,
            Err(error) if self.is_unreadable_for_now(error) => {
                inner.last.mark = None;
                inner.unreadable_backoff = UNREADABLE_BACKOFF.after(backoff);
                backoff.is_zero()
            }
            Err(error) => {
                drop(inner);
                return self.end(error.clone());
            }
        };
        drop(inner);
        // A comparison has ignored any event or reconnect. After an error, the next read goes
        // first, because a callback that panics ends this step.
        if matches!(found, Ok(TryRecv::Unchanged) | Err(_)) {
            self.advance();
        }
        if is_new { self.deliver(found.map(TryRecv::present)) } else { self.freshness.publish() }
    }

    fn read_if_due(self: &Arc<Self>, inner: &mut CallbackState<S>) -> Result<()> {
        match inner.last.reread_reason(&self.node.client).filter(|_| !self.is_stopped()) {
            None => Ok(()),
            Some(RereadReason::Event) => self.start_read(inner, false),
            Some(RereadReason::Reconnect) => self.start_read(inner, S::HAS_CHANGE_TIME),
            Some(RereadReason::Interval) => self.start_read(inner, true),
        }
    }

    fn start_read(self: &Arc<Self>, inner: &mut CallbackState<S>, compares: bool) -> Result<()> {
        let weak = Arc::downgrade(self);
        let listener = Arc::new(move || weak.upgrade().iter().for_each(Self::advance));
        let consumer = Consumer::Listener(listener, inner.unreadable_backoff);
        // Compare only the mark, so that a change of the node's other part causes no read.
        inner.last.large_node_stat = None;
        inner.read = Some(inner.last.read_again(self.node.clone(), compares, consumer)?);
        Ok(())
    }

    /// Whether the node cannot be read now, but perhaps later.
    fn is_unreadable_for_now(&self, error: &Error) -> bool {
        let is_large = matches!(error, Error::TooLarge { .. });
        error.is_no_auth() || (is_large && self.outlasts_large_reply)
    }

    fn deliver(&self, state: Result<Option<S::State>>) {
        let Some(mut callback) = self.inner.lock().callback.take() else { return };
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

    /// Calls the callback for the last time.
    fn end(&self, error: Error) {
        self.freshness.prepare(None);
        if let Some(mut callback) = self.stop() {
            callback(Err(error));
        }
    }
}
