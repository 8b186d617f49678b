//! One call: its deadline, its cancel, its repetitions, and whether it may have been applied.
//!
//! Each blocking method of the client and of the recipes runs as one [`Call`], and all its requests
//! and waits go through it.
//!
//! | question | file |
//! |---|---|
//! | how does a request reach the IO thread? | [`submit`] |
//! | how does a call retry a request? | [`repeat`] |
//! | how does a call read, and when is "nothing there" believed? | [`read`] |
//! | when does a wait end? | [`wait`]; by another thread: [`cancel`] |
//! | how does a program wait for a submitted request? | [`pending`] |
//! | how does a call create missing parents? | [`ensure_path`] |
//!
//! # Was it applied?
//!
//! Inside a call, [`Error::applied`] describes the request that failed, with its earlier attempts.
//! The error that leaves [`CallBuilder::run`] describes the whole call. It says
//! [`Unknown`](crate::Applied::Unknown) if a write of the call succeeded, or lost its reply and was
//! not [resolved](Call::resolved). [Auxiliary](Call::auxiliary) writes do not count.

pub(crate) mod cancel;
pub(crate) mod ensure_path;
pub(crate) mod pending;
pub(crate) mod read;
pub(crate) mod repeat;
pub(crate) mod submit;
pub(crate) mod wait;

use std::cell::Cell;
use std::time::{Duration, Instant};

use self::cancel::{Cancel, Cancellable};
use self::wait::Signal;
use crate::client::Client;
use crate::client::rules::retry::RetryPacer;
use crate::deadline::Deadline;
use crate::error::{Applied, At, Error, RecipeError, Result};
use crate::io::handoff::slot::Waits;
use crate::session::state::SessionState;

/// The settings of a call that is about to run.
#[derive(Clone, Copy)]
#[must_use = "a call does nothing until it is run"]
pub(crate) struct CallBuilder<'a> {
    client: &'a Client,
    task: CallLabel,
    path: &'a str,
    started: Instant,
    deadline: Deadline,
    waits: Waits,
    cancel: Option<&'a Cancellable<'a>>,
}

/// A running call. A copy with other settings is part of the same call.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    settings: CallBuilder<'a>,
    progress: &'a Progress,
    /// Ends the call as a cancel does.
    interrupt: Option<&'a dyn Signal>,
    defers_cancel: bool,
    is_auxiliary: bool,
    is_urgent: bool,
    only_tries: bool,
}

/// What a call has done and seen so far.
#[derive(Default)]
pub(crate) struct Progress {
    has_submitted: Cell<bool>,
    has_waited: Cell<bool>,
    /// The client, by its address, and the epoch in which a request has gone through the leader.
    synced_in: Cell<Option<(usize, u64)>>,
    /// Whether a write has succeeded.
    has_applied: Cell<bool>,
    /// The error of the last write whose reply was lost.
    lost_write: Cell<Option<Error>>,
    pacer: Cell<RetryPacer>,
    replies: Replies,
}

/// The name of a call in its errors.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallLabel {
    /// The method that was called.
    op: &'static str,
    /// What the call waits for other clients to do: "timed out waiting for …". `None` if it waits
    /// for servers only.
    awaited: Option<&'static str>,
}

impl From<&'static str> for CallLabel {
    fn from(op: &'static str) -> Self {
        Self { op, awaited: None }
    }
}

impl From<(&'static str, &'static str)> for CallLabel {
    fn from((op, awaited): (&'static str, &'static str)) -> Self {
        Self { op, awaited: Some(awaited) }
    }
}

impl Client {
    /// Begins a call that follows this handle's timeout, retry policy and other options.
    pub(crate) fn new_call<'a>(
        &'a self,
        task: impl Into<CallLabel>,
        path: &'a str,
    ) -> CallBuilder<'a> {
        let (started, waits) = (Instant::now(), Waits::AsConfigured);
        let deadline = self.scope.deadline(started);
        CallBuilder {
            client: self,
            task: task.into(),
            path,
            started,
            deadline,
            waits,
            cancel: None,
        }
    }
}

impl<'a> CallBuilder<'a> {
    /// Replaces the deadline.
    pub(crate) fn until(self, deadline: Deadline) -> Self {
        Self { deadline, ..self }
    }

    /// Makes it a call of a recipe. Whatever the handle's options say, it waits for a connection
    /// and a place, and repeats its requests until it ends.
    pub(crate) fn retry_until_deadline(self) -> Self {
        Self { waits: Waits::Always, ..self }
    }

    /// Makes it a call with many requests in flight: see [`Waits::ForOwnRequests`].
    pub(crate) fn bulk(self) -> Self {
        Self { waits: Waits::ForOwnRequests, ..self }
    }

    /// Runs `work` as the call.
    pub(crate) fn run<T>(self, work: impl FnOnce(&Call<'_>) -> Result<T>) -> Result<T> {
        let progress = Progress::default();
        let call = self.resume(&progress);
        work(&call).map_err(|error| call.finish(error))
    }

    /// Runs `work` as a [patient](Self::retry_until_deadline) call that `cancel` can end.
    pub(crate) fn run_cancellable<T>(
        self,
        cancel: &Cancel,
        work: impl FnOnce(&Call<'_>) -> Result<T>,
    ) -> Result<T> {
        // A recipe may answer from memory, without a wait that would notice the fork.
        if self.client.shared().is_forked_at(self.started) {
            return Err(Error::Forked { at: At::new(self.task.op, self.path) });
        }
        let cancellable = cancel.register(&self.client.shared().clean_ups);
        let progress = Progress::default();
        let call = CallBuilder { cancel: Some(&cancellable), ..self.retry_until_deadline() }
            .resume(&progress);
        work(&call).map_err(|error| call.finish(error))
    }

    /// Continues a call that returns its results one by one, each with an error of its own.
    pub(crate) fn resume(self, progress: &'a Progress) -> Call<'a> {
        Call {
            settings: self,
            progress,
            interrupt: None,
            defers_cancel: false,
            is_auxiliary: false,
            is_urgent: false,
            only_tries: false,
        }
    }
}

impl<'a> Call<'a> {
    /// Returns the same call for writes that are not its result: they create parents, or the
    /// background undoes or completes them after a failure. So the call's error does not report
    /// them, and a cancel does not wait for their replies.
    pub(crate) fn auxiliary(&self) -> Self {
        Self { is_auxiliary: true, ..*self }
    }

    /// Returns the same call, whose requests are queued at once, beyond the limit of those in
    /// flight. For a write that other callers already count as sent.
    pub(crate) fn urgent(&self) -> Self {
        Self { is_urgent: true, ..*self }
    }

    /// Returns the same call, which `signal` ends as a cancel does.
    pub(crate) fn interrupted_by(&self, signal: &'a dyn Signal) -> Self {
        Self { interrupt: Some(signal), ..*self }
    }

    /// Returns the same call, which a cancel ends only while no server can reply.
    pub(crate) fn deferring_cancel(&self) -> Self {
        Self { defers_cancel: true, ..*self }
    }

    /// Returns the same call with another deadline.
    pub(crate) fn until(&self, deadline: Deadline) -> Self {
        Self { settings: self.settings.until(deadline), ..*self }
    }

    /// Does `work`, but returns `None` as soon as it would have to wait for other clients.
    pub(crate) fn try_to<T>(&self, work: impl FnOnce(&Self) -> Result<T>) -> Result<Option<T>> {
        match work(&Self { only_tries: true, ..*self }) {
            Err(Error::Recipe { why: BUSY, .. }) => Ok(None),
            tried => tried.map(Some),
        }
    }

    /// Whether this is inside [`try_to`](Self::try_to).
    pub(crate) fn only_tries(&self) -> bool {
        self.only_tries
    }

    /// Ends a call that only tries. Call this before a wait for other clients.
    pub(crate) fn check_may_wait(&self) -> Result<()> {
        if self.only_tries { Err(self.error(BUSY)) } else { Ok(()) }
    }

    /// Fails if the call was cancelled, or its deadline has passed.
    pub(crate) fn check(&self) -> Result<()> {
        if self.is_cancelled() {
            return Err(self.error(RecipeError::Cancelled));
        }
        if !self.deadline().is_over() {
            return Ok(());
        }
        // Did other clients keep the call waiting, or the servers?
        let is_served = self.has_quorum() && !self.progress.replies.is_silent.get();
        Err(match self.settings.task.awaited {
            Some(awaited) if is_served => self.error(RecipeError::TimedOut { awaited }),
            _ => Error::Timeout { sent: false, at: self.at() },
        })
    }

    pub(in crate::client) fn client(&self) -> &'a Client {
        self.settings.client
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.settings.deadline
    }

    /// Returns when the wait for a lock has begun: the first one with the call, later ones now.
    pub(in crate::client) fn begin_wait(&self) -> Instant {
        if self.progress.has_waited.replace(true) { Instant::now() } else { self.settings.started }
    }

    pub(crate) fn at(&self) -> Box<At> {
        At::new(self.settings.task.op, self.settings.path)
    }

    pub(crate) fn error(&self, why: RecipeError) -> Error {
        Error::Recipe { why, at: self.at() }
    }

    /// Records that the write whose reply was lost has not been applied, and never will be.
    pub(crate) fn resolved(&self) {
        self.progress.lost_write.take();
    }

    /// Records the result of a write, for the error of the call.
    pub(crate) fn note_write<T>(&self, result: &Result<T>) {
        match result {
            Ok(_) => self.note_applied(),
            Err(error) if error.applied() == Applied::No => {}
            Err(error) => self.progress.lost_write.set(Some(error.clone())),
        }
    }

    /// Records that a part of the call has been applied, or will be.
    pub(in crate::client) fn note_applied(&self) {
        self.progress.has_applied.set(true);
    }

    /// Converts the error of a step to that of the call.
    #[cold]
    pub(in crate::client) fn finish(&self, error: Error) -> Error {
        let error = match (self.progress.lost_write.take(), error.with_unsure(false)) {
            // These errors do not say what became of a request.
            (
                Some(lost),
                Error::Recipe {
                    why: RecipeError::Cancelled | RecipeError::TimedOut { .. }, ..
                },
            ) => lost.moved_to(self.at()),
            (lost, error) => error.after_write(lost),
        };
        let error = pending::with_outage(error, self.settings.client.shared());
        let error = if self.progress.has_applied.get() { error.unsure() } else { error };
        // Whichever request met the end of the session or the client, it has ended the whole call.
        let has_ended = error.is_terminal() || matches!(error, Error::SessionExpired { .. });
        if has_ended && self.retries_until_deadline() { error.moved_to(self.at()) } else { error }
    }

    fn retries_until_deadline(&self) -> bool {
        self.settings.waits == Waits::Always
    }

    fn has_quorum(&self) -> bool {
        self.client().published_state() == SessionState::Connected
    }

    fn is_cancelled(&self) -> bool {
        let is_requested = self.settings.cancel.is_some_and(Cancellable::is_cancelled)
            || self.interrupt.is_some_and(Signal::is_set);
        is_requested && !(self.defers_cancel && self.has_quorum())
    }
}

/// Whether the servers reply to a call.
#[derive(Default)]
struct Replies {
    /// Whether the last request got no reply, or a temporary refusal.
    is_silent: Cell<bool>,
    /// The longest time that a reply took; zero if there was none yet.
    slowest: Cell<Duration>,
}

impl Replies {
    fn note(&self, took: Duration, is_final: bool) {
        self.is_silent.set(!is_final);
        self.slowest.set(self.slowest.get().max(took));
    }

    /// Records that there was no reply for this time. If other replies took about as long, that
    /// only shows that the deadline came first.
    fn note_none(&self, waited: Duration) {
        let slowest = self.slowest.get();
        self.is_silent.set(slowest.is_zero() || waited >= LEAST_SILENCE.max(slowest * 2));
    }
}

/// Ends a call that only tries. It never leaves [`Call::try_to`].
const BUSY: RecipeError = RecipeError::TimedOut { awaited: "others" };

/// A server that has replied before is not called silent after a shorter wait.
const LEAST_SILENCE: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_between_a_request_and_its_answer_is_no_silence() {
        let ms = Duration::from_millis;
        let answers = Replies::default();
        answers.note_none(ms(1));
        assert!(answers.is_silent.get(), "nobody has answered at all");
        answers.note(ms(80), true);
        for (waited, is_silent) in [(20, false), (80, false), (200, true), (30, false)] {
            answers.note_none(ms(waited));
            assert_eq!(answers.is_silent.get(), is_silent, "{waited} ms");
        }
        answers.note(ms(1), false);
        assert!(answers.is_silent.get(), "a refusal for now is no answer");
    }
}
