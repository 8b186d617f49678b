//! How a request travels from an operation value to the IO thread, and its reply back to the
//! caller.

pub(crate) mod background;
pub(crate) mod pending;

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::call::pending::{Pending, Waited, decode, wait};
use crate::client::op::{Encoded, Operation};
use crate::client::short_path::ShortPath;
use crate::client::watch::{ArmedWatch, Watch, Watcher};
use crate::client::{Armed, Client};
use crate::error::{Applied, At, Error, Result};
use crate::io::command::{Command, Sink, Submit};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::{Event, WatchCallback};
use crate::io::handoff::slot::Slot;
use crate::io::handoff::watch_events::WatchEventSender;
use crate::proto::body::Body;
use crate::proto::buffer::Buffer;
use crate::proto::multi;
use crate::proto::opcode::OpCode;
use crate::session::watches::WatchId;
use crate::session::{Arming, Change, Outcome, Reply, Request};

impl Client {
    /// Performs `op` and waits for the reply.
    ///
    /// # Errors
    /// The errors of the operation, and those that every call can return; see [`Error`].
    ///
    /// # Blocking
    /// Up to the call timeout. Allowed on the event thread, where it delays later callbacks.
    pub fn call<O: Operation>(&self, op: O) -> Result<O::Reply> {
        self.call_armed(op).map(|(reply, _)| reply)
    }

    /// Performs `op` like [`call`](Self::call), and also returns the watch that it set.
    pub(crate) fn call_armed<O: Operation>(&self, mut op: O) -> Result<(O::Reply, Armed)> {
        let started = Instant::now();
        let deadline = self.deadline(started);
        let mut tries = 0;
        let mut unsure = None;
        let mut now = started;
        let (epoch, _) = self.shared().epoch_and_state();
        let mut bound = None;
        loop {
            let (frame, encoded, decode_state) = self.encode(&mut op)?;
            let repeatable = !matches!(encoded.change.as_deref(), Some(Change::Arm(_)));
            let slot = Slot::take();
            let completion = Completion::slot(&slot);
            let limits = Limits::of_call(deadline);
            let client = bound.as_ref().unwrap_or(self);
            let queued = client.enqueue(frame, encoded, completion, limits, O::NAME, op.path());
            let result = queued.and_then(|armed| {
                let reply = match wait(&slot, deadline, now, self.shared()) {
                    Waited::Outcome(outcome) => {
                        decode::<O>(outcome, decode_state, &self.scope, || at(&op))
                            .inspect_err(|error| self.unwatch_unread(error, &armed))?
                    }
                    Waited::Forked => return Err(Error::Forked { at: at(&op) }),
                };
                Ok((reply, armed))
            });
            tries += 1;
            let error = match result {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            now = Instant::now();
            let pause = self
                .scope
                .retry
                .for_reads(op.is_read())
                .decide(tries, started, now, &error, &mut fastrand::Rng::new())
                .filter(|_| repeatable && self.scope.may_recover(&error));
            match (pause, deadline) {
                (None, _) => return Err(after_all(error, unsure, op.is_read())),
                (Some(pause), Some(deadline))
                    if now.checked_add(pause).is_none_or(|end| end >= deadline) =>
                {
                    return Err(after_all(error, unsure, op.is_read()));
                }
                (Some(pause), _) => {
                    if error.applied() == Applied::Unknown {
                        unsure = Some(error);
                    }
                    // The session may expire during the pause, when no request would notice it.
                    if self.scope.pin.is_none() && self.scope.retry.ends_with_session() {
                        bound = Some(self.scoped(|scope| scope.pin = Some(epoch)));
                    }
                    // If the client is closed meanwhile, the next attempt fails with that error.
                    self.shared().pause(pause);
                    now = Instant::now();
                }
            }
        }
    }

    /// Removes the watch of a read whose reply could not be decoded: the server has set it, but
    /// nobody would receive its event.
    fn unwatch_unread(&self, error: &Error, armed: &Armed) {
        if let (Error::Protocol { .. }, Some((path, id))) = (error, armed) {
            drop(ArmedWatch::new(path.clone(), *id, self.shared().clone()));
        }
    }

    /// Sends `op` and returns a [`Pending`] reply without waiting for it. This lets one thread send
    /// many requests in one round trip. The server performs them in the order of submission. If the
    /// connection is lost, later requests may be performed although earlier ones were not; see
    /// [`pipeline`](Self::pipeline).
    ///
    /// # Errors
    /// [`Error::Invalid`], [`Error::Busy`], [`Error::Closed`] and similar errors. Nothing was sent.
    ///
    /// # Blocking
    /// Only while too many requests are in flight; see
    /// [`max_in_flight`](crate::ClientBuilder::max_in_flight).
    #[doc(alias("get_async", "create_async"))]
    pub fn submit<O: Operation>(&self, op: O) -> Result<Pending<O::Reply>> {
        self.submit_armed(op, None).map(|(pending, _)| pending)
    }

    /// Sends `op` for a recipe, which waits by its own rules: within its own `limits`, for a
    /// connection and for a free place among the requests in flight, whatever the client's options
    /// say. Only the wait for a free place ends here; the caller limits the wait for the reply.
    pub(crate) fn submit_until<O: Operation>(
        &self,
        op: O,
        limits: Limits<'_>,
    ) -> Result<Pending<O::Reply>> {
        self.submit_armed(op, Some(limits)).map(|(pending, _)| pending)
    }

    fn submit_armed<O: Operation>(
        &self,
        mut op: O,
        recipe: Option<Limits<'_>>,
    ) -> Result<(Pending<O::Reply>, Armed)> {
        let (limits, deadline) = match recipe {
            Some(limits) => (limits, None),
            None => {
                let deadline = self.deadline(Instant::now());
                (Limits::of_call(deadline), deadline)
            }
        };
        let (frame, encoded, decode_state) = self.encode(&mut op)?;
        let mut slot = Slot::take();
        let completion = Completion::slot(&slot);
        let armed = self.enqueue(frame, encoded, completion, limits, O::NAME, op.path())?;
        // A recipe has a handle of the watch, which removes it when dropped. The user has none.
        slot.stays = armed.is_some() && recipe.is_none();
        let pending = Pending::new(&op, decode_state, slot, deadline, self.scope.clone());
        Ok((pending, armed))
    }

    /// Sends `op`, and calls `done` with the result on the event thread, in order with watch
    /// events. `done` is called exactly once. If no reply arrives, it is called at the call's
    /// deadline, or up to 50 ms later.
    ///
    /// If your callbacks are slower than the server, replies accumulate in memory:
    /// [`max_in_flight`](crate::ClientBuilder::max_in_flight) counts only requests without a reply.
    /// So submit no more requests than your callbacks can handle.
    ///
    /// # Errors
    /// See [`submit`](Self::submit). After an error `done` is dropped without being called.
    ///
    /// # Blocking
    /// Only while too many requests are in flight.
    #[doc(alias("inBackground", "rawlink", "AsyncCallback"))]
    pub fn submit_with<O: Operation>(
        &self,
        mut op: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result<()> {
        let now = Instant::now();
        // Nobody waits for this reply, so nobody would notice the fork later.
        if self.shared().is_forked_at(now) {
            return Err(Error::Forked { at: at(&op) });
        }
        let deadline = self.deadline(now);
        let (frame, encoded, decode_state) = self.encode(&mut op)?;
        let (path, scope) = (ShortPath::from(op.path()), self.scope.clone());
        let run = move |outcome: Outcome| {
            let at = || At::new(O::NAME, path);
            done(decode::<O>(outcome, decode_state, &scope, at));
        };
        let completion = Completion::callback(run, deadline, self.shared().events.clone());
        let limits = Limits::of_call(deadline);
        self.enqueue(frame, encoded, completion, limits, O::NAME, op.path())?;
        Ok(())
    }

    /// Sends a read that sets a watch, like [`submit_until`](Self::submit_until), and also returns
    /// the watch's handle. The handle has no use if the read fails.
    pub(crate) fn submit_watched<O: Operation>(
        &self,
        read: impl FnOnce(Watcher) -> O,
        limits: Limits<'_>,
    ) -> Result<(Pending<O::Reply>, Watch)> {
        let (watcher, events) = Watcher::handle();
        let op = read(watcher);
        let (pending, armed) = self.submit_armed(op, Some(limits))?;
        let Some((path, id)) = armed else {
            return Err(Error::invalid(O::NAME, "", "no watch was set"));
        };
        let chroot = self.scope.chroot.clone();
        let watch = Watch::new(events, path, id, self.shared().clone(), chroot);
        Ok((pending, watch))
    }

    /// Like [`submit_watched`](Self::submit_watched), but the watch's event goes to a queue that
    /// several watches share. Dropping the returned value removes the watch.
    pub(crate) fn submit_posted<O: Operation>(
        &self,
        read: impl FnOnce(Watcher) -> O,
        sender: WatchEventSender,
        limits: Limits<'_>,
    ) -> Result<(Pending<O::Reply>, Option<ArmedWatch>)> {
        let op = read(Watcher::Handle(sender));
        let (pending, armed) = self.submit_armed(op, Some(limits))?;
        let armed = armed.map(|(path, id)| ArmedWatch::new(path, id, self.shared().clone()));
        Ok((pending, armed))
    }

    /// Sends a read that sets a watch with a callback, like [`submit_with`](Self::submit_with), but
    /// after `pause`. It never blocks, has no deadline, and stays queued while there is no
    /// connection. Dropping the returned value removes the watch; it has no use if the read fails.
    pub(crate) fn submit_armed_behind<O: Operation>(
        &self,
        pause: Duration,
        mut op: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result<Option<ArmedWatch>> {
        self.check_fork(O::NAME, op.path())?;
        let (frame, encoded, decode_state) = self.encode(&mut op)?;
        let epoch = self.check_session(O::NAME, op.path())?;
        let (path, scope) = (ShortPath::from(op.path()), self.scope.clone());
        let run = move |outcome: Outcome| {
            let at = || At::new(O::NAME, path);
            done(decode::<O>(outcome, decode_state, &scope, at));
        };
        let token = Completion::callback(run, None, self.shared().events.clone());
        let Encoded { op: opcode, mut change, callback, is_absolute, .. } = encoded;
        let watch = match change.as_deref_mut() {
            Some(Change::Arm(arming)) => {
                let (path, id) = self.arm(arming, callback, is_absolute);
                Some(ArmedWatch::new(path, id, self.shared().clone()))
            }
            _ => None,
        };
        let request = Request { frame, count: 1, op: opcode, change, token };
        let submit = Submit { request, epoch, patient: true, pipeline: None };
        self.shared()
            .command(submit.after(pause, &self.shared().in_flight_limit))
            .map_err(|_| self.ended(O::NAME, op.path()))?;
        Ok(watch)
    }

    fn encode<O: Operation>(&self, op: &mut O) -> Result<(Buffer, Encoded, O::DecodeState)> {
        let mut frame = Buffer::default();
        let (encoded, decode_state) = op.encode(&self.scope.chroot, &mut frame)?;
        Ok((frame, encoded, decode_state))
    }

    /// Queues a request, after all checks that can be made without the server.
    fn enqueue(
        &self,
        frame: Buffer,
        encoded: Encoded,
        mut completion: Completion,
        limits: Limits<'_>,
        op: &'static str,
        path: &str,
    ) -> Result<Armed> {
        if encoded.is_empty {
            // No request finds out that the client has ended, and then no callback is called.
            if let Err(error) = self.check_session(op, path) {
                completion.defuse();
                return Err(error);
            }
            // The IO thread replies, because it ends before the thread that calls the callbacks.
            self.shared().in_flight_limit.force(0);
            let (opcode, body) = (encoded.op, Body::borrowed(multi::EMPTY));
            let outcome = Outcome::Reply(Reply { op: opcode, code: 0, zxid: 0, body });
            let queued = self.shared().command(Command::Reply(completion, outcome));
            return queued.map(|()| None).map_err(|_| self.ended(op, path));
        }
        // In a forked child, nobody would release the lock of the event queue, which takes the callback.
        let checked = if encoded.callback.is_some() { self.check_fork(op, path) } else { Ok(()) };
        let prepared = checked.and_then(|()| self.admit(frame.len(), limits, op, path));
        let epoch = match prepared {
            Ok(epoch) => epoch,
            Err(error) => {
                completion.defuse();
                return Err(error);
            }
        };
        let Encoded { op: opcode, mut change, callback, is_absolute, .. } = encoded;
        let armed = match change.as_deref_mut() {
            Some(Change::Arm(arming)) => Some(self.arm(arming, callback, is_absolute)),
            _ => None,
        };
        let request = Request { frame, count: 1, op: opcode, change, token: completion };
        // A recipe repeats a lost request, and its own rules keep the order.
        let pipeline = self.scope.pipeline.clone().filter(|_| !limits.is_patient());
        let submit = Submit { request, epoch, patient: limits.is_patient(), pipeline };
        if self.shared().command(Command::Submit(submit)).is_err() {
            return Err(self.ended(op, path));
        }
        Ok(armed)
    }

    /// Ends this handle's pipeline behind the requests that were submitted so far. It does so with a
    /// request that is abandoned before it is queued, and is therefore never sent.
    pub(super) fn end_pipeline(&self) {
        let Some(pipeline) = self.scope.pipeline.clone() else { return };
        let slot = Slot::take();
        let token = Completion::slot(&slot);
        let _ = slot.abandon();
        self.shared().in_flight_limit.force(0);
        let frame = Buffer::default();
        let request = Request { frame, count: 1, op: OpCode::Ping, change: None, token };
        let (epoch, _) = self.shared().epoch_and_state();
        let submit = Submit { request, epoch, patient: false, pipeline: Some(pipeline) };
        // If the IO thread has ended, nothing more is sent anyway.
        let _ = self.shared().command(Command::Submit(submit));
    }

    /// Checks the size, the state and the limit of requests in flight. Returns the session that the
    /// request belongs to.
    fn admit(
        &self,
        frame_len: usize,
        limits: Limits<'_>,
        op: &'static str,
        path: &str,
    ) -> Result<u64> {
        self.check_len(frame_len, op, path)?;
        self.enter(1, frame_len, limits, op, path)
    }

    pub(super) fn check_len(&self, frame_len: usize, op: &'static str, path: &str) -> Result<()> {
        check_len(frame_len.saturating_sub(4), self.scope.max_request, op, path)
    }

    /// Reserves places for `count` requests with `bytes` bytes in total; `count` must not exceed
    /// the limit. Waits for them if the handle is set up to wait. Returns the session that a
    /// request made now belongs to.
    pub(crate) fn enter(
        &self,
        count: usize,
        bytes: usize,
        limits: Limits<'_>,
        op: &'static str,
        path: &str,
    ) -> Result<u64> {
        let epoch = self.check_session(op, path)?;
        let in_flight_limit = &self.shared().in_flight_limit;
        if in_flight_limit.try_enter(count, bytes) {
            return Ok(epoch);
        }
        if !self.scope.wait_full && !limits.is_patient() && !limits.waits_for_own {
            let (limit, bytes) = in_flight_limit.bound(count);
            return Err(Error::Busy { limit, bytes, at: At::new(op, path) });
        }
        // In a forked child, nobody would release the lock of the waiting callers.
        self.check_fork(op, path)?;
        let is_cancelled = || limits.is_cancelled.is_some_and(|is_cancelled| is_cancelled());
        let give_up = || self.check_session(op, path).is_err() || is_cancelled();
        if in_flight_limit.enter(count, bytes, limits.deadline, give_up) {
            return Ok(epoch);
        }
        self.check_session(op, path)?;
        Err(Error::Timeout { sent: false, at: At::new(op, path) })
    }

    /// Assigns an id to a watch and passes its callback to the event thread. This happens before
    /// the request is queued, so that no event can arrive first.
    fn arm(
        &self,
        arming: &mut Arming<Sink>,
        callback: Option<WatchCallback>,
        is_absolute: bool,
    ) -> (Arc<str>, WatchId) {
        arming.id = WatchId(self.shared().next_id());
        if let Some(callback) = callback {
            let callback = if is_absolute { callback } else { self.chrooted(callback) };
            // If the event thread has ended, the request will be refused too.
            let _ = self.shared().events.send(Event::Watch(arming.id, callback));
        }
        (arming.path.clone(), arming.id)
    }

    /// Wraps a callback so that it gets paths relative to this handle's chroot.
    fn chrooted(&self, mut callback: WatchCallback) -> WatchCallback {
        if self.scope.chroot.prefix().is_empty() {
            return callback;
        }
        let chroot = self.scope.chroot.clone();
        Box::new(move |mut event| {
            event.path = chroot.up(event.path);
            callback(event);
        })
    }
}

/// Refuses a request that is too large, because the server would close the connection.
pub(crate) fn check_len(len: usize, limit: usize, op: &'static str, path: &str) -> Result<()> {
    if len > limit {
        let why = format!("the request has {len} bytes; the servers accept at most {limit}");
        return Err(Error::invalid(op, path, why));
    }
    Ok(())
}

/// How long a request may wait before it is sent.
#[derive(Clone, Copy)]
pub(crate) struct Limits<'a> {
    /// The deadline for a free place among the requests in flight.
    pub(crate) deadline: Option<Instant>,
    /// Whether the recipe was cancelled, which ends the wait for a place too. `None` for a call of
    /// the client itself.
    is_cancelled: Option<&'a dyn Fn() -> bool>,
    /// Whether the call waits for the places that its own requests have taken, whatever the client's
    /// options say.
    waits_for_own: bool,
}

impl<'a> Limits<'a> {
    /// Those of a call of the client. Its options say whether the call waits.
    pub(crate) fn of_call(deadline: Option<Instant>) -> Self {
        Self { deadline, is_cancelled: None, waits_for_own: false }
    }

    /// Those of a call that sends many requests and waits for all of them.
    pub(crate) fn of_long_call(deadline: Option<Instant>) -> Self {
        Self { waits_for_own: true, ..Self::of_call(deadline) }
    }

    /// Those of the call's first request, which does not find any of its own in flight.
    pub(crate) fn of_first(self) -> Self {
        Self { waits_for_own: false, ..self }
    }

    /// Those of a recipe. It waits for a place and a connection whatever the client's options say.
    pub(crate) fn of_recipe(deadline: Option<Instant>, is_cancelled: &'a dyn Fn() -> bool) -> Self {
        Self { is_cancelled: Some(is_cancelled), ..Self::of_call(deadline) }
    }

    pub(crate) fn is_patient(&self) -> bool {
        self.is_cancelled.is_some()
    }
}

fn at<O: Operation>(op: &O) -> Box<At> {
    At::new(O::NAME, op.path())
}

/// Returns the error of a call whose last attempt failed with `error`, and an earlier one with
/// `unsure`.
fn after_all(error: Error, unsure: Option<Error>, is_read: bool) -> Error {
    if is_read { error.after(unsure) } else { error.after_write(unsure) }
}
