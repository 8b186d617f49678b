//! Background requests, which are repeated until a server has given a final reply.
//!
//! They run step by step on the IO thread, and no step waits. So a user's callback cannot block a
//! clean-up by waiting for its result, for example by waiting for a lock that it has just released.
//! Because they run on the IO thread, the steps are short and never call user code, not even the
//! logger.
//!
//! Background requests do not keep the client alive. When the last handle is dropped, the session
//! is closed, which deletes its ephemeral nodes. If a handle is bound to a session, its requests
//! end with that session. Other requests continue in the next session.
//!
//! A clean-up also continues after [`NoAuth`](crate::Code::NoAuth), with a growing backoff. An
//! operator may correct the ACL, and the node may hold a lock until it is deleted. Only a late
//! search ends then.
//!
//! | question | file |
//! |---|---|
//! | how does a delete continue until a server replies? | [`guaranteed`] |
//! | which nodes may a create without a reply have left behind? | [`lost_create`] |

mod guaranteed;
pub(crate) mod lost_create;

use std::sync::Arc;
use std::time::Duration;

use crate::backoff::{Backoff, jittered};
use crate::client::background::lost_create::{LostCreate, MAX_STALL};
use crate::client::call::read::Read;
use crate::client::call::submit::{Admission, decoding_callback};
use crate::client::op::{self, Operation};
use crate::client::rules::deletion::{DeletionStep, OwnNode};
use crate::client::rules::existence::Existence;
use crate::client::rules::retry::{AfterFailure, Attempts, Repeat, RetryLimit, RetryPacer};
use crate::client::transaction::{OpResult, Transaction};
use crate::client::watch::ArmedWatch;
use crate::client::{Client, Scope};
use crate::error::{Applied, Error, Result};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::Event;
use crate::io::handoff::primitives::Instant;
use crate::path;
use crate::proto::buffer::Buffer;
use crate::proto::child_names::ChildNames;

/// The parts of a client that background requests need.
#[derive(Clone, Debug)]
pub(crate) struct Background {
    scope: Arc<Scope>,
    attempt_time: AttemptTime,
    /// See [`of_node`](Self::of_node).
    node: Option<Arc<str>>,
}

/// When an attempt of a clean-up is sent, and why then.
#[derive(Clone, Copy, Debug)]
enum AttemptTime {
    /// At once. A detach waits only for these attempts.
    Now,
    /// After a backoff, because the last attempt got `NoAuth`. The client has warned of that.
    AfterNoAuth { backoff: Duration },
    /// When a lost create can no longer arrive. An earlier search for its node has succeeded.
    LateSearch,
}

impl AttemptTime {
    /// Returns the longest wait before the attempt. The jitter takes off up to half.
    fn delay(self) -> Duration {
        match self {
            Self::Now => Duration::ZERO,
            Self::AfterNoAuth { backoff } => backoff,
            Self::LateSearch => 2 * MAX_STALL,
        }
    }
}

/// What a background request remembers between its attempts.
struct RetryState {
    repeat: Repeat,
    attempts: Attempts,
    pacer: RetryPacer,
}

impl Background {
    pub(crate) fn of(client: &Client) -> Self {
        Self::of_scope(client.scope().clone())
    }

    /// For the clean-up of a node that this client may create again. Tasks can
    /// [wait](super::task::Turn::await_clean_up) for it.
    pub(crate) fn of_node(client: &Client, path: &str) -> Self {
        let node = client.scope().options.chroot.to_server_path(path).into();
        Self { node: Some(node), ..Self::of(client) }
    }

    pub(in crate::client) fn of_scope(scope: Arc<Scope>) -> Self {
        Self { scope, attempt_time: AttemptTime::Now, node: None }
    }

    fn with_attempt_time(&self, attempt_time: AttemptTime) -> Self {
        Self { attempt_time, ..self.clone() }
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Deletes `node`. Its name must never be reused, because the delete may be sent again.
    pub(crate) fn delete(&self, node: String) {
        let delete = op::Delete::new(node.clone());
        self.send(delete, Repeat::Idempotent, self.attempt_time.delay(), |background, deleted| {
            background.continue_after(deleted, |again| again.delete(node));
        });
    }

    /// Deletes the nodes of a lost create.
    pub(crate) fn delete_lost(&self, lost: LostCreate) {
        self.read(op::GetChildren::new(lost.parent.clone()), move |background, listed| {
            let names = match listed {
                Ok(names) => names,
                Err(error) if error.is_no_node() => ChildNames::default(),
                failed => {
                    return background.continue_after(failed, |again| again.delete_lost(lost));
                }
            };
            for name in names.iter().filter(|name| lost.has_made(name)) {
                background
                    .with_attempt_time(AttemptTime::Now)
                    .delete(path::join(&lost.parent, name));
            }
            background.delete_lost_later(lost);
        });
    }

    /// Searches again for the nodes of a lost create, if it may still arrive.
    pub(crate) fn delete_lost_later(&self, mut lost: LostCreate) {
        // A reconnect ends the delay early, so the search may have to be repeated.
        let now = Instant::now();
        let may_arrive = now < *lost.arrives_by.get_or_insert(now + MAX_STALL);
        if may_arrive && lost.connection != self.scope.shared.published.connection() {
            self.with_attempt_time(AttemptTime::LateSearch).delete_lost(lost);
        }
    }

    /// Deletes a node whose name others may use too, if a read shows that it is the one that is meant.
    pub(crate) fn delete_if_own(&self, node: OwnNode) {
        self.identify(Ok(node.first_read()), node, |background, node, step| match step {
            Ok(DeletionStep::Delete) => background.delete_own(node),
            step => background.continue_after(step, |again| again.delete_if_own(node)),
        });
    }

    /// Like [`delete_if_own`](Self::delete_if_own), but sends the first delete without a read,
    /// because the node is known to be ours. After a lost reply or a refusal, another client may
    /// have created a node with that name, so a retry reads first.
    pub(crate) fn delete_own(&self, node: OwnNode) {
        let delete = op::Delete::new(node.path.to_string());
        self.send(delete, Repeat::IfNotApplied, Duration::ZERO, |background, deleted| {
            if deleted.as_ref().is_err_and(|error| error.applied() == Applied::Unknown) {
                background.count_retry();
                return background.delete_if_own(node);
            }
            background.continue_after(deleted, |again| again.delete_if_own(node));
        });
    }

    /// Like [`delete_own`](Self::delete_own), but the first attempt is this `transaction`.
    pub(crate) fn delete_own_by(&self, transaction: Transaction<'static>, node: OwnNode) {
        self.send(transaction, Repeat::IfNotApplied, Duration::ZERO, |background, deleted| {
            if deleted.is_err() {
                background.delete_if_own(node);
            }
        });
    }

    /// Sends the reads that `node` asks for, from `step` on. `then` gets the step that follows them.
    pub(in crate::client) fn identify(
        &self,
        step: Result<DeletionStep>,
        mut node: OwnNode,
        then: impl FnOnce(&Self, OwnNode, Result<DeletionStep>) + Send + 'static,
    ) {
        let path = node.path.to_string();
        match step {
            Ok(DeletionStep::ReadStat) => self.exists(path, |it, found| {
                let id = it.scope.shared.published.session_id();
                it.identify(found.map(|found| node.after_stat(found, id)), node, then);
            }),
            Ok(DeletionStep::ReadData) => self.read(op::GetData::new(path), |it, read| {
                let id = it.scope.shared.published.session_id();
                it.identify(read.map(|read| node.after_data(read, id)), node, then);
            }),
            Ok(DeletionStep::ReadParent) => self.exists(node.parent().to_owned(), |it, found| {
                it.identify(found.map(|found| node.after_parent(found)), node, then);
            }),
            // This follows the read of the stat, so it needs no `sync` of its own.
            Ok(DeletionStep::ReadEphemerals) => {
                self.send(op::GetEphemerals::new(path), Repeat::Read, Duration::ZERO, |it, own| {
                    it.identify(own.map(|own| node.after_ephemerals(&own)), node, then);
                });
            }
            Ok(DeletionStep::Delete | DeletionStep::Spare | DeletionStep::Done) | Err(_) => {
                then(self, node, step)
            }
        }
    }

    /// Reads after a `sync`, so that the reply shows every earlier request of this client, even if
    /// that request is still queued, or was sent to another server. Only a [late
    /// write](crate::guide::ensemble_limits#late-writes) can be missing.
    ///
    /// The read is sent only after the reply to the `sync`. From then on, no server that lags
    /// behind the `sync` accepts this client.
    pub(crate) fn read<O: Read + 'static>(
        &self,
        op: O,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        self.send_after_sync(op, then);
    }

    /// Finds out whether a node exists, after a `sync` like [`read`](Self::read).
    pub(crate) fn exists(
        &self,
        path: String,
        then: impl FnOnce(&Self, Result<Existence>) + Send + 'static,
    ) {
        let exists = op::Exists::new(path);
        self.send_after_sync(exists, |background, found| then(background, Existence::of(found)));
    }

    fn send_after_sync<O: Operation + 'static>(
        &self,
        op: O,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        self.send(
            op::Sync::new("/"),
            Repeat::Read,
            self.attempt_time.delay(),
            |background, synced| match synced {
                Ok(_) => background.send(op, Repeat::Read, Duration::ZERO, then),
                Err(error) => then(background, Err(error)),
            },
        );
    }

    /// Commits a transaction that does no harm if it is sent twice.
    pub(crate) fn commit(
        &self,
        transaction: Transaction<'static>,
        then: impl FnOnce(&Self, Result<Vec<OpResult>>) + Send + 'static,
    ) {
        self.send(transaction, Repeat::Idempotent, Duration::ZERO, then);
    }

    /// Sends a read that sets a watch, once. After a temporary failure, the caller has to send it
    /// again. `then` gets the reply, and must not block. Dropping the returned value removes the
    /// watch. If the session has ended, returns `None` and does not call `then`.
    pub(crate) fn watch<O: Read + 'static>(
        &self,
        mut op: O,
        then: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Option<ArmedWatch> {
        let scope = &self.scope;
        let mut frame = Buffer::default();
        let (encoded, decode_state) = op.encode(&scope.options, &mut frame).ok()?;
        let epoch = scope.check_session(O::NAME, op.path()).ok()?;
        let background = self.clone();
        let run = decoding_callback::<O>(scope.clone(), op.path(), decode_state, move |reply| {
            if reply.as_ref().is_err_and(|error| background.scope.is_retryable(error)) {
                background.count_retry();
            }
            then(reply);
        });
        let token = Completion::on_io_thread(run);
        let admission = Admission::Background(Duration::ZERO);
        let (path, id) = scope.queue(frame, 1, encoded, token, epoch, admission).ok()??;
        Some(ArmedWatch::new(path, id, scope.shared.clone()))
    }

    /// Counts a request that was abandoned after it was sent. Requests are answered in order, so
    /// the reply to one more read shows that the server has processed the abandoned request.
    pub(in crate::client) fn count_abandoned(&self) {
        let abandoned = self.scope.shared.abandoned.add();
        self.send(op::Exists::new("/"), Repeat::Read, Duration::ZERO, |_, _| drop(abandoned));
    }

    /// Sends a request after `delay`, and retries it as a recipe's call does. `then` gets the final
    /// reply, or an error if there will be none: the client was closed, or the session that the
    /// handle is bound to has expired. `then` must not block.
    pub(in crate::client) fn send<O: Operation + 'static>(
        &self,
        op: O,
        repeat: Repeat,
        delay: Duration,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        let retry =
            RetryState { repeat, attempts: Attempts::default(), pacer: RetryPacer::default() };
        self.send_attempt(op, retry, jittered(delay, fastrand::f64()), then);
    }

    fn send_attempt<O: Operation + 'static>(
        &self,
        mut op: O,
        mut retry: RetryState,
        delay: Duration,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        let scope = &self.scope;
        let mut frame = Buffer::default();
        let (encoded, decode_state) = match op.encode(&scope.options, &mut frame) {
            Ok(encoded) => encoded,
            Err(error) => return then(self, Err(error)),
        };
        let epoch = match scope.check_session(O::NAME, op.path()) {
            Ok(epoch) => epoch,
            Err(error) => return then(self, Err(error)),
        };
        let clean_up = match self.attempt_time {
            AttemptTime::Now => Some(scope.shared.clean_ups.begin_for(self.node.clone())),
            AttemptTime::AfterNoAuth { .. } | AttemptTime::LateSearch => None,
        };
        let background = self.clone();
        let path = op.path().to_owned();
        let run = decoding_callback::<O>(scope.clone(), &path, decode_state, move |reply| {
            let scope = &background.scope;
            retry.pacer.note_reply(&reply);
            let next = reply.map_err(|error| {
                retry.attempts.on_failure(
                    error,
                    retry.repeat,
                    scope.binding(),
                    RetryLimit::Unlimited,
                )
            });
            match next {
                Ok(reply) => then(&background, Ok(reply)),
                Err(AfterFailure::Fail(error)) => then(&background, Err(error)),
                Err(AfterFailure::Retry { .. }) => {
                    let backoff = scope.take_backoff(&mut retry.pacer);
                    let delay = backoff.map_or(Duration::ZERO, |backoff| backoff.delay);
                    background.send_attempt(op, retry, delay, then);
                }
            }
            // Drop the guard only now, after any next request was queued, so that a detach keeps
            // waiting.
            drop(clean_up);
        });
        let token = Completion::on_io_thread(run);
        // If the IO thread has ended, there is nothing left to do.
        let _ = scope.queue(frame, 1, encoded, token, epoch, Admission::Background(delay));
    }

    /// If `result` is `NoAuth`, calls `again` to repeat the clean-up with a backoff. Other refusals
    /// end the clean-up. A late search ends at any refusal, because there is probably no node.
    pub(crate) fn continue_after<T>(&self, result: Result<T>, again: impl FnOnce(&Self)) {
        let error = match &result {
            Err(error) if error.is_no_auth() => error,
            _ => return self.warn_of_refusal(result),
        };
        let backoff = match self.attempt_time {
            AttemptTime::Now => {
                self.warn(format!("will be tried again: {error}"));
                NO_AUTH_BACKOFF.first
            }
            AttemptTime::AfterNoAuth { backoff } => NO_AUTH_BACKOFF.after(backoff),
            AttemptTime::LateSearch => return self.warn_of_refusal(result),
        };
        again(&self.with_attempt_time(AttemptTime::AfterNoAuth { backoff }));
    }

    /// Adds a retry to the client's counters, without a backoff. This is for requests that the
    /// caller builds and sends again itself.
    fn count_retry(&self) {
        RetryPacer::default().count_retry(&self.scope.shared.counters.retries);
    }

    /// Logs a warning if a node stays because a server refused a request.
    pub(in crate::client) fn warn_of_refusal<T>(&self, result: Result<T>) {
        match result {
            Err(error @ Error::Refused { .. }) if !error.is_no_node() => {
                self.warn(format!("no further attempt: {error}"));
            }
            // The node is gone, or the server deletes it when the session ends.
            _ => {}
        }
    }

    /// Logs a warning on the event thread.
    pub(crate) fn warn(&self, line: String) {
        let _ = self.scope.shared.events.send(Event::Warn(line));
    }
}

/// The backoff between the attempts of a clean-up that has no permission.
const NO_AUTH_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
