//! Queues the requests of callers, and says which of them must wait.

use std::time::Instant;

use super::{LoginState, Machine};
use crate::proto::opcode::OpCode;
use crate::session::link::{Origin, Owner, Sent};
use crate::session::request::Request;

impl<T, W: Clone> Machine<T, W> {
    /// Whether `request` should wait until some of the reads in flight are answered.
    #[inline]
    pub(crate) fn must_wait(&self, request: &Request<T, W>) -> bool {
        self.link.as_ref().is_some_and(|link| link.must_wait(request, self.is_holder))
    }

    /// See [`Link::make_way_for`](super::Link::make_way_for).
    #[inline]
    pub(crate) fn make_way_for(&mut self, request: &Request<T, W>, now: Instant) {
        if let Some(link) = &mut self.link {
            link.make_way_for(request, self.is_holder, now);
        }
    }

    /// Queues a request. Allowed only while [`is_serving`](Self::is_serving) is true.
    pub(crate) fn send(&mut self, request: Request<T, W>, now: Instant) {
        self.queue(request, Origin::Other, now);
    }

    /// Like [`send`](Self::send), if the caller's thread does nothing else until it has the reply.
    pub(crate) fn send_blocking(&mut self, request: Request<T, W>, now: Instant) {
        self.queue(request, Origin::BlockingCall, now);
    }

    fn queue(&mut self, request: Request<T, W>, origin: Origin, now: Instant) {
        let Some(link) = &mut self.link else { return };
        let joins_batches = link.may_join_batches(&request);
        let Request { mut frame, count, op, change, token } = request;
        if self.login == LoginState::Awaited {
            // The caller continues without a login.
            self.login = LoginState::Settled;
            link.heartbeat.restart_interval(link.handshake_at);
        }
        if !joins_batches {
            link.finish_batches();
        }
        if count != 1 || joins_batches {
            link.begin_batch(frame, token, count, op, now);
            link.continue_batches(self.is_holder, now);
        } else {
            if let Some(change) = change.as_deref() {
                self.watches.before_send(change, &mut frame);
            }
            link.send_from(&frame, Sent::new(Owner::User(token), op), change, origin, now);
        }
    }

    /// See [`Link::withdraw_batch`](super::Link::withdraw_batch).
    #[inline]
    pub(crate) fn withdraw_batch(
        &mut self,
        has_left: impl Fn(&T) -> bool,
    ) -> Option<(OpCode, u32)> {
        self.link.as_mut()?.withdraw_batch(has_left)
    }
}
