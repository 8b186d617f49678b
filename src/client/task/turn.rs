//! One turn of a task: its requests, which are repeated as those of a patient call are, and its
//! waits. Nothing here blocks for a reply.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use crate::backoff::jittered;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::call::repeat::pause_after;
use crate::client::op::{self, Operation};
use crate::client::session::Session;
use crate::client::task::{Polled, Stop};
use crate::client::watch::{Watch, Watcher};
use crate::client::{Client, Pending, PendingAll};
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::io::handoff::waiters::TaskRef;
use crate::io::handoff::watch_events::WatchEvents;
use crate::io::task_thread::{Entry, SessionMark};
use crate::proto::code::Code;

/// See the [module](self).
///
/// The methods that return `Polled<Result<_>>` perform the task's one current request. The first
/// call sends it. The task must repeat that very call in each turn, until it returns the reply.
pub(crate) struct Turn<'a> {
    /// For sending, and for replies that have arrived. A close of the task cancels it.
    pub(crate) call: Call<'a>,
    own: TaskRef,
    requests: &'a mut Requests,
    steps: usize,
}

/// What a task remembers of its requests between turns.
#[derive(Default)]
pub(super) struct Requests {
    current: Option<Box<dyn InFlight>>,
    /// Whether an earlier attempt of the current request may have been applied.
    is_unsure: bool,
    /// The last pause after a temporary refusal. It grows until a request succeeds.
    pause: Duration,
    /// When that pause ends, unless the session or its connection changes first.
    paused: Option<(Deadline, SessionMark)>,
}

/// A request, and what belongs to it.
trait InFlight: Send {
    fn into_any(self: Box<Self>) -> Box<dyn Any>;

    fn wait(self: Box<Self>, call: &Call<'_>);
}

impl<T: 'static, X: Send + 'static> InFlight for (Pending<T>, X) {
    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }

    fn wait(self: Box<Self>, call: &Call<'_>) {
        drop(call.wait(self.0));
    }
}

impl Requests {
    /// Abandons the current request, as the end of a call does. The deadline of `call` has passed.
    pub(super) fn abandon(&mut self, call: &Call<'_>) {
        if let Some(request) = self.current.take() {
            request.wait(call);
        }
    }
}

impl<'a> Turn<'a> {
    pub(super) fn new(call: Call<'a>, own: &Arc<Entry>, requests: &'a mut Requests) -> Self {
        Self { call, own: own.clone(), requests, steps: 0 }
    }

    /// Returns the current session.
    pub(crate) fn session(&self) -> Polled<Session> {
        let client = self.call.client();
        client.session().map_err(|error| match client.scope.is_renewed_after(&error) {
            true => Stop::Wait(Deadline::NEVER),
            false => error.into(),
        })
    }

    /// Succeeds at the time `until`, or when the client has ended.
    pub(crate) fn pause(&self, until: Deadline) -> Polled<()> {
        if until.is_over() || self.call.has_ended() { Ok(()) } else { Err(Stop::Wait(until)) }
    }

    /// Counts a piece of work. After a few, the other tasks have their turns first.
    pub(crate) fn count_step(&mut self) -> Polled<()> {
        self.steps += 1;
        if self.steps <= MOST_STEPS {
            return Ok(self.call.check()?);
        }
        // The thread is this one, so it needs no wake-up.
        self.own.clone().schedule();
        Err(Stop::Wait(Deadline::NEVER))
    }

    /// Schedules the task for each event in this queue.
    pub(crate) fn follow(&self, events: &WatchEvents) {
        events.waiters().add_task(self.own.clone());
    }

    /// Succeeds once the reply has arrived.
    pub(crate) fn await_reply<T>(&self, pending: &Pending<T>) -> Polled<()> {
        pending.is_ready_for(&self.own).then_some(()).ok_or(Stop::Wait(Deadline::NEVER))
    }

    /// Succeeds once all replies have arrived.
    pub(crate) fn await_all<T>(&self, pending: &PendingAll<T>) -> Polled<()> {
        pending.is_ready_for(&self.own).then_some(()).ok_or(Stop::Wait(Deadline::NEVER))
    }

    /// Records whether the next request has to wait for a pause. Several refusals before a pause
    /// count as one.
    pub(crate) fn note_reply<T>(&mut self, reply: &Result<T>) {
        if self.requests.paused.is_some() {
            return;
        }
        let pause = pause_after(reply, self.requests.pause);
        self.requests.pause = pause;
        self.requests.paused = (!pause.is_zero())
            .then(|| (Deadline::after(jittered(pause, fastrand::f64())), self.mark()));
    }

    /// Succeeds once the next request may be sent. Counts as a [step](Self::count_step).
    pub(crate) fn throttle(&mut self) -> Polled<()> {
        if let Some((until, _)) = self.requests.paused.filter(|(_, mark)| *mark == self.mark()) {
            self.pause(until)?;
        }
        self.requests.paused = None;
        self.count_step()
    }

    /// Whether the current request is sent, and its reply was not returned yet.
    pub(crate) fn has_request(&self) -> bool {
        self.requests.current.is_some()
    }

    /// Performs a read, or a write whose repetition does no harm.
    pub(crate) fn request<O: Operation>(
        &mut self,
        session: &Client,
        op: impl Fn() -> O,
    ) -> Polled<Result<O::Reply>> {
        let send = |call: &Call<'_>| Ok((call.submit_auxiliary(session, op())?, ()));
        self.repeat(send, |_, reply, ()| reply)
    }

    /// Performs a read that sets a watch, which the task then [follows](Self::follow).
    pub(crate) fn watch<O: Operation>(
        &mut self,
        session: &Client,
        read: impl Fn(Watcher) -> O,
    ) -> Polled<Result<(O::Reply, Watch)>> {
        let send = |call: &Call<'_>| {
            let (watcher, events) = Watcher::handle();
            let (pending, armed) = call.submit_pending(session, &mut read(watcher))?;
            Ok((pending, session.watch_of(O::NAME, "", events, armed)?))
        };
        let watched = self.repeat(send, |_, reply, watch| Ok((reply?, watch)))?;
        Ok(watched.inspect(|(_, watch)| self.follow(watch.events())))
    }

    /// Finds out whether a node exists, behind a `sync` and in the same round trip.
    pub(crate) fn exists(&mut self, session: &Client, path: &str) -> Polled<Result<Existence>> {
        let send = |call: &Call<'_>| {
            let synced = call.submit_auxiliary(session, op::Sync::new("/"))?;
            Ok((call.submit_auxiliary(session, op::Exists::new(path))?, synced))
        };
        // The server replies in order, so this does not wait.
        self.repeat(send, |call, found, synced| {
            call.wait(synced).and_then(|_| Existence::of(found))
        })
    }

    /// Like [`Call::catch_up`].
    pub(crate) fn catch_up(&mut self, session: &Client) -> Polled<Result<()>> {
        let send = |call: &Call<'_>| Ok((call.submit_auxiliary(session, op::Sync::new("/"))?, ()));
        self.repeat(send, |_, synced, ()| match synced {
            Err(error) if error.code() == Some(Code::NotReadOnly) => Ok(()),
            Err(error @ Error::Refused { .. }) if !error.is_transient() => Ok(()),
            synced => synced.map(drop),
        })
    }

    /// Sends a request until `take` makes a result of its reply that is not a temporary failure.
    fn repeat<T: 'static, X: Send + 'static, U>(
        &mut self,
        send: impl Fn(&Call<'_>) -> Result<(Pending<T>, X)>,
        take: impl Fn(&Call<'_>, Result<T>, X) -> Result<U>,
    ) -> Polled<Result<U>> {
        loop {
            let current = self.requests.current.take().and_then(|it| it.into_any().downcast().ok());
            let sent = match current {
                Some(sent) => Ok(sent),
                None => self.throttle().map(|()| send(&self.call).map(Box::new))?,
            };
            let result = match sent {
                Ok(sent) if self.await_reply(&sent.0).is_err() => {
                    self.requests.current = Some(sent);
                    return Err(Stop::Wait(Deadline::NEVER));
                }
                Ok(sent) => take(&self.call, self.call.wait(sent.0), sent.1),
                Err(error) => Err(error),
            };
            self.note_reply(&result);
            match result {
                Err(error) if error.is_transient() => {
                    self.requests.is_unsure |= error.applied() == Applied::Unknown;
                }
                result if std::mem::take(&mut self.requests.is_unsure) => {
                    return Ok(result.map_err(Error::unsure));
                }
                result => return Ok(result),
            }
        }
    }

    fn mark(&self) -> SessionMark {
        SessionMark::of(self.call.client().shared())
    }
}

/// How many steps a task takes in one turn.
const MOST_STEPS: usize = 16;
