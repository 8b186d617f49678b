//! Background requests, which are repeated until a server has given a final reply.
//!
//! They run step by step on the IO thread, and no step waits. A user's callback that waits for the
//! result of a clean-up, such as a lock that it has just released, therefore cannot block the
//! clean-up. For the same reason these steps are short and never call user code, not even the
//! logger.
//!
//! Background requests do not keep the client alive. When the last handle is dropped, the session
//! is closed, which deletes its ephemeral nodes. A request from a handle that is bound to a session
//! ends with that session; the others continue in the next one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::client::call::pending::decode;
use crate::client::op::{self, Encoded, Operation, Version};
use crate::client::refusal_pause::{jittered, pause_after};
use crate::client::{Client, Scope};
use crate::error::{Applied, At, Error, Result};
use crate::io::command::Submit;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::Event;
use crate::path;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;
use crate::session::{Outcome, Request};

/// The parts of a client that background requests need.
#[derive(Clone, Debug)]
pub(crate) struct Background {
    scope: Arc<Scope>,
}

impl Background {
    pub(crate) fn of(client: &Client) -> Self {
        Self { scope: client.scope().clone() }
    }

    pub(crate) fn of_scope(scope: Arc<Scope>) -> Self {
        Self { scope }
    }

    /// Counts a request that was abandoned after it was sent. Requests are answered in order, so
    /// the server has caught up with it once it answers this read.
    pub(crate) fn count_left_behind(&self) {
        self.scope.shared.left_behind.fetch_add(1, Ordering::Relaxed);
        self.ask(op::Exists::new("/"), |background, _| {
            background.scope.shared.left_behind.fetch_sub(1, Ordering::Relaxed);
        });
    }

    /// Repeats a request until a server has given a final reply. `then` gets that reply, or an
    /// error if there will be none: the client was closed, or the session that the handle is bound
    /// to has expired. `then` must not block.
    ///
    /// A write may be applied twice, if its first reply was lost.
    pub(crate) fn ask<O: Operation + 'static>(
        &self,
        op: O,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        self.ask_after(Duration::ZERO, false, op, then);
    }

    /// Makes a write that must not be applied twice. Like [`ask`](Self::ask), but if its reply was
    /// lost, `then` gets that error.
    pub(crate) fn ask_once<O: Operation + 'static>(
        &self,
        op: O,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        self.ask_after(Duration::ZERO, true, op, then);
    }

    /// Makes the request after a pause.
    fn ask_after<O: Operation + 'static>(
        &self,
        pause: Duration,
        is_once: bool,
        mut op: O,
        then: impl FnOnce(&Self, Result<O::Reply>) + Send + 'static,
    ) {
        let mut frame = Buffer::default();
        let encoded = op.encode(&self.scope.chroot, &mut frame);
        let standing = self.scope.check_session(O::NAME, op.path());
        let (Encoded { op: opcode, change, .. }, decode_state, epoch) = match (encoded, standing) {
            (Ok((encoded, decode_state)), Ok(epoch)) => (encoded, decode_state, epoch),
            (Err(error), _) | (_, Err(error)) => return then(self, Err(error)),
        };
        let (background, under_way) = (self.clone(), self.scope.shared.background.clone());
        let run = move |outcome: Outcome| {
            let at = || At::new(O::NAME, op.path());
            let answer = decode::<O>(outcome, decode_state, &background.scope, at);
            let next = pause_after(&answer, pause);
            match answer {
                Err(error)
                    if background.scope.goes_on(&error)
                        && !(is_once && error.applied() == Applied::Unknown) =>
                {
                    background.ask_after(next, is_once, op, then);
                }
                answer => then(&background, answer),
            }
            // Only now, when the next request of the same task is under way.
            drop(under_way);
        };
        let token = Completion::on_io_thread(run);
        let request = Request { frame, count: 1, op: opcode, change, token };
        let submit = Submit { request, epoch, patient: true, pipeline: None };
        // If the IO thread has ended, there is nothing left to do.
        let shared = &self.scope.shared;
        let _ = shared.command(submit.after(jittered(pause), &shared.in_flight_limit));
    }

    /// Deletes `node`, whose name nobody uses again.
    pub(crate) fn delete(&self, node: String, version: Version) {
        let delete = op::Delete::new(node).version(version);
        self.ask(delete, |background, deleted| background.note_deleted(&deleted));
    }

    /// Logs a warning if a node stays because a server refused to delete it.
    pub(crate) fn note_deleted(&self, deleted: &Result<()>) {
        match deleted {
            Err(error @ Error::Refused { .. }) if error.code() != Some(Code::NoNode) => {
                self.warn(format!("no further attempt: {error}"));
            }
            // The node was deleted, or it is deleted with its session.
            _ => {}
        }
    }

    /// Deletes the nodes under `parent` whose names start with `unique`, the prefix of an abandoned
    /// create.
    ///
    /// The create may still be queued in this client or in the server. Requests made now are
    /// processed after it; on another server, the `sync` waits for it. The children are listed only
    /// after the reply to the sync, because from then on this client can no longer connect to a
    /// server that is behind it.
    pub(crate) fn delete_named(&self, parent: String, unique: String) {
        self.ask(op::Sync::new(parent.clone()), move |background, synced| {
            if synced.is_err() {
                return;
            }
            let list = op::GetChildren::new(parent.clone());
            background.ask(list, move |background, listed| match listed {
                Ok(names) => {
                    for name in names.iter().filter(|name| name.starts_with(&unique)) {
                        background.delete(path::join(&parent, name), Version::Any);
                    }
                }
                Err(error @ Error::Refused { .. }) if error.code() != Some(Code::NoNode) => {
                    background.warn(format!("cannot look for {unique}: {error}"));
                }
                Err(_) => {}
            });
        });
    }

    /// Logs a warning on the event thread.
    fn warn(&self, line: String) {
        let _ = self.scope.shared.events.send(Event::Warn(line));
    }
}
