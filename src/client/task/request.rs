//! A request sent by a task. The task stores it between turns until the reply has arrived.
//!
//! Each method sends the request if it is not in flight yet, and suspends the task until there is a
//! final reply. After a failure, [`Attempts`] decides whether to retry.

use crate::client::background::Background;
use crate::client::call::Call;
use crate::client::call::read::Read;
use crate::client::op::{self, Operation};
use crate::client::rules::existence::Existence;
use crate::client::rules::reread::tolerate_refused_sync;
use crate::client::rules::retry::{AfterFailure, Attempts, Repeat, RetryLimit};
use crate::client::task::{Polled, Turn};
use crate::client::watch::{Watch, Watcher};
use crate::client::{Client, Pending};
use crate::error::Result;
use crate::proto::stat::Stat;

/// A request whose reply is a `T`. `Companion` is the watch that it sets, or the `sync` that goes
/// before it.
///
/// Dropping it abandons the request.
pub(crate) struct TaskRequest<T, Companion = ()> {
    attempts: Attempts,
    in_flight: Option<SentRequest<T, Companion>>,
}

struct SentRequest<T, Companion> {
    reply: Pending<T>,
    companion: Companion,
    /// If the request is abandoned, this adds it to the client's count of abandoned requests.
    background: Background,
}

/// A read that sets a watch.
pub(crate) type WatchRequest<T> = TaskRequest<T, Watch>;

/// An `exists`, with the `sync` that is sent before it.
pub(crate) type ExistsRequest = TaskRequest<Option<Stat>, Pending<String>>;

impl<T: 'static> TaskRequest<T> {
    /// Performs a write that does no harm if it is applied twice.
    pub(crate) fn write<O: Operation<Reply = T>>(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
        op: impl Fn() -> O,
    ) -> Polled<Result<T>> {
        let send = |call: &Call<'_>| Ok((call.submit_auxiliary(session, op())?, ()));
        self.poll(turn, session, Repeat::Idempotent, send, |_, reply, ()| reply)
    }

    pub(crate) fn read<O: Read<Reply = T>>(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
        op: impl Fn() -> O,
    ) -> Polled<Result<T>> {
        let send = |call: &Call<'_>| Ok((call.submit(session, op())?, ()));
        self.poll(turn, session, Repeat::Read, send, |_, reply, ()| reply)
    }
}

impl TaskRequest<String> {
    /// Sends a `sync`, like [`Call::sync_if_possible`].
    pub(crate) fn sync_if_possible(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
    ) -> Polled<Result<()>> {
        let send = |call: &Call<'_>| Ok((call.submit_auxiliary(session, op::Sync::new("/"))?, ()));
        self.poll(turn, session, Repeat::Read, send, |_, reply, ()| tolerate_refused_sync(reply))
    }
}

impl<T: 'static> WatchRequest<T> {
    /// Performs a read that sets a watch. Each event of the watch then schedules the task.
    pub(crate) fn watch<O: Operation<Reply = T>>(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
        read: impl Fn(Watcher) -> O,
    ) -> Polled<Result<(T, Watch)>> {
        let send = |call: &Call<'_>| {
            let (watcher, events) = Watcher::handle();
            let (pending, armed) = call.submit_pending(session, &mut read(watcher))?;
            Ok((pending, session.make_watch_handle(O::NAME, "", events, armed)?))
        };
        let watched =
            self.poll(turn, session, Repeat::Read, send, |_, reply, watch| Ok((reply?, watch)))?;
        Ok(watched.inspect(|(_, watch)| turn.wake_on_events(watch.events())))
    }
}

impl ExistsRequest {
    /// Finds out whether a node exists. Sends a `sync` first, in the same round trip.
    pub(crate) fn exists(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
        path: &str,
    ) -> Polled<Result<Existence>> {
        let send = |call: &Call<'_>| {
            let synced = call.submit_auxiliary(session, op::Sync::new("/"))?;
            Ok((call.submit_auxiliary(session, op::Exists::new(path))?, synced))
        };
        // The server replies in order, so the reply to the `sync` has arrived too.
        self.poll(turn, session, Repeat::Read, send, |call, found, synced| {
            call.wait(synced).and_then(|_| Existence::of(found))
        })
    }
}

impl<T, Companion> TaskRequest<T, Companion> {
    /// Sends the request until `interpret` turns its reply into a result that needs no retry.
    fn poll<U>(
        &mut self,
        turn: &mut Turn<'_>,
        session: &Client,
        repeat: Repeat,
        send: impl Fn(&Call<'_>) -> Result<(Pending<T>, Companion)>,
        interpret: impl Fn(&Call<'_>, Result<T>, Companion) -> Result<U>,
    ) -> Polled<Result<U>> {
        loop {
            if let Some(sent) = &self.in_flight {
                turn.await_reply(&sent.reply)?;
            }
            let error = match self.in_flight.take() {
                Some(sent) => {
                    match interpret(&turn.call, turn.call.wait(sent.reply), sent.companion) {
                        Ok(result) => {
                            self.attempts = Attempts::default();
                            return Ok(Ok(result));
                        }
                        Err(error) => error,
                    }
                }
                None => {
                    turn.throttle()?;
                    match send(&turn.call) {
                        Ok((reply, companion)) => {
                            let background = Background::of(session);
                            self.in_flight = Some(SentRequest { reply, companion, background });
                            continue;
                        }
                        Err(error) => error,
                    }
                }
            };
            let binding = session.scope().binding();
            match self.attempts.on_failure(error, repeat, binding, RetryLimit::Unlimited) {
                AfterFailure::Retry { .. } => {}
                AfterFailure::Fail(error) => return Ok(Err(error)),
            }
        }
    }
}

impl<T, Companion> Default for TaskRequest<T, Companion> {
    fn default() -> Self {
        Self { attempts: Attempts::default(), in_flight: None }
    }
}

impl<T, Companion> Drop for TaskRequest<T, Companion> {
    fn drop(&mut self) {
        let Some(sent) = self.in_flight.take() else { return };
        let is_at_server = sent.reply.abandon();
        if is_at_server {
            sent.background.count_abandoned();
        }
    }
}
