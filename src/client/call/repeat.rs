//! Which requests are repeated, and after which pause.
//!
//! A call of the client repeats them as its handle's [`RetryPolicy`](crate::RetryPolicy) says. A
//! [patient](super::CallBuilder::retry_until_deadline) call repeats them until it ends. After a lost connection
//! it needs no pause, because the request waits for the next one. But a server that is overloaded,
//! or has lost its quorum, refuses at once: then the call's next request waits for a pause.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::backoff::{Backoff, jittered};
use crate::client::call::Call;
use crate::client::call::pending::{Pending, decode_waited};
use crate::client::call::submit::with_size;
use crate::client::op::Operation;
use crate::client::rules::retry::Repeat;
use crate::client::watch::ArmedWatch;
use crate::client::{Armed, Client};
use crate::deadline::Deadline;
use crate::error::{Applied, At, Error, Result};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::slot::Slot;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;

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
        let repeat = if op.is_read() { Repeat::Read } else { Repeat::IfNotApplied };
        // The first attempt takes the watcher out of the operation.
        let sets_watch = op.sets_watch();
        self.new_call(O::NAME, "").run(|call| match sets_watch {
            true => call.attempt(self, &mut op, repeat),
            false => call.repeat(self, repeat, |client| call.attempt(client, &mut op, repeat)),
        })
    }
}

impl Call<'_> {
    /// Performs a write.
    ///
    /// Unless the write is [auxiliary](Self::auxiliary), a cancel does not end the wait for its
    /// reply: the caller needs to know whether it was applied.
    pub(crate) fn write<O: Operation>(
        &self,
        client: &Client,
        mut op: O,
        repeat: Repeat,
    ) -> Result<O::Reply> {
        self.repeat(client, repeat, |client| {
            self.note_synced(client);
            self.attempt(client, &mut op, repeat).map(|(reply, _)| reply)
        })
    }

    /// Sends an [auxiliary](Self::auxiliary) write once, without waiting for its reply.
    pub(crate) fn submit_auxiliary<O: Operation>(
        &self,
        client: &Client,
        mut op: O,
    ) -> Result<Pending<O::Reply>> {
        self.note_synced(client);
        self.submit_pending(client, &mut op).map(|(pending, _)| pending)
    }

    /// Calls `attempt`, which sends one request or several, until it succeeds or must not be
    /// repeated. Continues in the next session, unless `client` is bound to one.
    pub(crate) fn repeat<T>(
        &self,
        client: &Client,
        repeat: Repeat,
        mut attempt: impl FnMut(&Client) -> Result<T>,
    ) -> Result<T> {
        let (epoch, _) = client.shared().epoch_and_state();
        let (mut bound, mut lost, mut tries) = (None, None, 0_u32);
        let error = loop {
            let error = match attempt(bound.as_ref().unwrap_or(client)) {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            tries = tries.saturating_add(1);
            let Some(pause) = self.pause_before_next(client, repeat, tries, &error) else {
                break error;
            };
            if error.applied() == Applied::Unknown {
                lost = Some(error);
            }
            let scope = client.scope();
            let waited = if self.retries_until_deadline() {
                self.check()
            } else {
                // The session may expire during the pause, when no request would notice it.
                if scope.pin.is_none() && scope.retry.ends_with_session() {
                    bound = Some(client.scoped(|scope| scope.pin = Some(epoch)));
                }
                self.pause(pause).or(Ok(()))
            };
            if let Err(over) = waited {
                break over;
            }
            scope.shared.counters.retries.increment();
        };
        Err(match repeat {
            Repeat::Read if !self.retries_until_deadline() => error.after(lost),
            Repeat::Idempotent | Repeat::IfNotApplied if lost.is_some() => error.unsure(),
            _ => error,
        })
    }

    /// Returns the pause before the next attempt, or `None` if there must be none.
    fn pause_before_next(
        &self,
        client: &Client,
        repeat: Repeat,
        tries: u32,
        error: &Error,
    ) -> Option<Duration> {
        let scope = client.scope();
        if self.retries_until_deadline() {
            return repeat.permits(scope, error).then_some(Duration::ZERO);
        }
        let (now, rng) = (Instant::now(), &mut fastrand::Rng::new());
        let policy = scope.retry.for_reads(repeat != Repeat::IfNotApplied);
        let pause = policy.decide(tries, self.settings.started, now, error, rng)?;
        let fits = |deadline| now.checked_add(pause).is_some_and(|end| end < deadline);
        (scope.may_recover(error) && self.deadline().0.is_none_or(fits)).then_some(pause)
    }

    /// Sends `op` once and waits for the reply. Also returns the watch that it has set.
    #[inline]
    pub(super) fn attempt<O: Operation>(
        &self,
        client: &Client,
        op: &mut O,
        repeat: Repeat,
    ) -> Result<(O::Reply, Armed)> {
        let mut frame = Buffer::default();
        let (encoded, decode_state) = op.encode(&client.scope.chroot, &mut frame)?;
        // Reading the clock again would cost as much as the wait itself.
        let is_first = !self.progress.has_submitted.get() && !self.retries_until_deadline();
        let slot = Slot::take();
        let token = Completion::slot(&slot);
        let len = frame.len().saturating_sub(4);
        let armed = self
            .enqueue(client, frame, encoded, token, O::NAME, op.path())
            .map_err(|error| self.report_unqueued(client, O::NAME, op.path(), error))?;
        let sent = if is_first { self.settings.started } else { Instant::now() };
        let is_result = repeat != Repeat::Read && !self.is_auxiliary;
        let report = |error: Option<&Error>| {
            if let Some(monitor) = &client.shared().monitor {
                monitor.request(O::NAME, op.path(), sent, error);
            }
        };
        let waited = match self.wait_for_reply(&client.scope, &slot, sent, is_result) {
            Ok(waited) => waited,
            Err(error) => {
                report(Some(&error));
                return Err(error);
            }
        };
        let at = || At::new(O::NAME, op.path());
        let result = decode_waited::<O>(waited, decode_state, &client.scope, at);
        if self.retries_until_deadline() {
            self.note_reply(&result, sent);
        }
        report(result.as_ref().err());
        if is_result {
            self.note_write(&result);
        }
        if let (Err(Error::Protocol { .. }), Some((path, id))) = (&result, &armed) {
            // The server has set the watch, but nobody would receive its event.
            drop(ArmedWatch::new(path.clone(), *id, client.shared().clone()));
        }
        Ok((result.map_err(|error| with_size(error, len))?, armed))
    }

    /// Records whether the servers reply, and whether the next request has to wait for a pause.
    pub(in crate::client) fn note_reply<T>(&self, result: &Result<T>, sent: Instant) {
        let is_final = !result.as_ref().is_err_and(Error::is_transient);
        self.progress.refusal_pause.note(result);
        self.progress.replies.note(sent.elapsed(), is_final);
        if !is_final {
            self.progress.synced_in.set(None);
        }
    }

    /// Waits until the next request may be sent: for the pause after a temporary refusal, and for a
    /// server that is far behind with the requests that earlier calls have abandoned.
    pub(crate) fn throttle(&self, client: &Client) -> Result<()> {
        let shared = client.shared();
        let has_caught_up = || shared.left_behind.load(Ordering::Relaxed) < MOST_LEFT_BEHIND;
        if self.retries_until_deadline() && !has_caught_up() {
            self.progress.replies.is_silent.set(true);
            self.wait_until(&[&shared.waiters], || has_caught_up().then_some(()))?;
        }
        if let Some((pause, code)) = self.progress.refusal_pause.next_pause() {
            // A server with a quorum accepts what the last one refused.
            let is_over = || code == Code::NotReadOnly && self.has_quorum() || self.has_ended();
            self.sleep(&[&shared.waiters], Deadline::after(pause), || is_over().then_some(()))?;
        }
        if self.retries_until_deadline() { self.check() } else { Ok(()) }
    }
}

/// What the last replies to a call imply for its next request.
#[derive(Debug, Default)]
pub(super) struct RefusalPause {
    /// The code of the last reply, if it was a temporary refusal.
    refused: Cell<Option<Code>>,
    /// The last pause. It grows until a request succeeds.
    pause: Cell<Duration>,
}

impl RefusalPause {
    fn note<T>(&self, reply: &Result<T>) {
        match reply {
            Err(error) if error.is_transient() => self.refused.set(error.code()),
            _ => self.pause.set(Duration::ZERO),
        }
    }

    /// Returns the pause that is due, and its reason. Several refusals since the last pause count
    /// as one.
    fn next_pause(&self) -> Option<(Duration, Code)> {
        let code = self.refused.take()?;
        self.pause.set(REFUSED.after(self.pause.get()));
        Some((jittered(self.pause.get(), fastrand::f64()), code))
    }
}

/// Returns the pause before the next request of a background task that paused for `pause` before
/// the last one. It is zero unless the last request was refused temporarily.
pub(crate) fn pause_after<T>(reply: &Result<T>, pause: Duration) -> Duration {
    match reply {
        Err(error) if error.is_transient() && !error.is_connection() => REFUSED.after(pause),
        _ => Duration::ZERO,
    }
}

/// The pauses after temporary refusals.
const REFUSED: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// How many abandoned requests of one client a server may have before its recipes send more.
///
/// Callers that try again and again for less than a round trip never wait for a reply. Without a
/// limit they would send more and more requests, each to a server that is further behind.
const MOST_LEFT_BEHIND: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: Code) -> Result<()> {
        Err(Error::Refused { code, at: At::new("delete", "/a") })
    }

    #[test]
    fn pause_grows_with_each_refusal_that_passes_until_an_answer_comes() {
        let refusal_pause = RefusalPause::default();
        assert!(refusal_pause.next_pause().is_none());
        let mut last = Duration::ZERO;
        for _ in 0..12 {
            // Refusals of one burst count once.
            (0..100).for_each(|_| refusal_pause.note(&refused(Code::ThrottledOp)));
            assert!(refusal_pause.next_pause().is_some());
            assert!(refusal_pause.next_pause().is_none(), "waited out already");
            assert!(refusal_pause.pause.get() > last || last == REFUSED.longest);
            last = refusal_pause.pause.get();
        }
        assert_eq!(last, REFUSED.longest);
        refusal_pause.note(&refused(Code::NoNode));
        assert!(refusal_pause.next_pause().is_none(), "a final answer asks for no pause");
        refusal_pause.note(&refused(Code::ThrottledOp));
        refusal_pause.next_pause();
        assert_eq!(refusal_pause.pause.get(), REFUSED.first);
    }
}
