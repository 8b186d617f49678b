//! The C library's rules for open calls: they form one queue, which fails as a whole.
//!
//! * When a connection is lost, all open calls fail, sent or not. So no write is applied after an
//!   earlier write was lost. A planned move that loses no request fails nothing.
//! * The calls have no deadlines. They fail once the server has answered nothing but pings for the
//!   stall timeout. The connection is then closed, for the sake of the first rule.
//!
//! The requests of recipes wait for the next connection as usual.

use std::time::{Duration, Instant};

use super::IoThread;
use crate::io::call_order::CallOrder;
use crate::session::search::DisconnectCause;
use crate::session::{Effect, Failure, Outcome};

/// See the [module](self).
pub(super) struct StrictOrder {
    stall_timeout: Duration,
    /// When the open calls fail unless the server makes progress. `None` without open calls.
    pub(super) stall_deadline: Option<Instant>,
    /// The connection's number and reply count when the deadline was set.
    progress: Option<(u64, u32)>,
    /// Whether the last check has closed the connection.
    is_stalled: bool,
    /// Whether the connection has just been lost, and the unsent calls have not failed yet.
    is_loss_pending: bool,
    /// The number of commands in the queue when the last state was published.
    earlier_commands: usize,
}

impl StrictOrder {
    pub(super) fn of(order: CallOrder) -> Option<Self> {
        let CallOrder::Strict { stall_timeout } = order else { return None };
        Some(Self {
            stall_timeout,
            stall_deadline: None,
            progress: None,
            is_stalled: false,
            is_loss_pending: false,
            earlier_commands: 0,
        })
    }
}

impl IoThread {
    /// Notes a lost connection, before the effects of the loss are carried out.
    pub(super) fn note_lost_connection(&mut self) {
        let Some(order) = &mut self.strict_order else { return };
        order.is_loss_pending = true;
        if !order.is_stalled {
            return;
        }
        self.refuse_sent_auths();
        for effect in &mut self.effects {
            if let Effect::Done { token, outcome: Outcome::Failed(failure), .. } = effect
                && *failure == (Failure::ConnectionLoss { sent: true })
                && !token.waits_always()
            {
                *failure = Failure::Timeout { sent: true };
            }
        }
    }

    /// Counts the commands that precede a state. Call this after the state is published and before
    /// any call fails: a caller's retry must wait for the next connection.
    pub(super) fn count_earlier_commands(&mut self) {
        if let Some(order) = &mut self.strict_order {
            order.earlier_commands = self.queue.len();
        }
    }

    /// If the connection has just been lost, fails the calls that were made before.
    pub(super) fn refuse_calls_of_lost_connection(&mut self, now: Instant) {
        let Some(order) = &mut self.strict_order else { return };
        if std::mem::take(&mut order.is_loss_pending) {
            let count = order.earlier_commands;
            self.take_commands_up_to(count, now);
            self.refuse_waiting_calls();
        }
    }

    /// Empties the queue before the waiting calls fail, so that no part of a batch survives there.
    pub(super) fn take_rest_of_batch(&mut self, now: Instant) {
        if self.strict_order.is_some() {
            self.take_commands_up_to(self.queue.len(), now);
        }
    }

    /// Moves the stall deadline, or fails the open calls if it has passed.
    #[inline]
    pub(super) fn check_for_stall(&mut self, now: Instant) {
        let Some(order) = &mut self.strict_order else { return };
        order.is_stalled = false;
        if self.shared.in_flight_limit.in_flight() == 0 {
            order.stall_deadline = None;
            return;
        }
        let progress = self.machine.reply_count().map(|count| (self.connection_number, count));
        // The heartbeat limits how slowly a large reply may arrive.
        let is_receiving = self
            .connection
            .as_ref()
            .is_some_and(|it| it.frames.is_inside_frame_above(MAX_SMALL_REPLY_LEN));
        let has_progressed =
            std::mem::replace(&mut order.progress, progress) != progress || is_receiving;
        match order.stall_deadline {
            Some(deadline) if !has_progressed && now < deadline => {}
            Some(_) if !has_progressed => {
                order.stall_deadline = Some(now + order.stall_timeout);
                order.is_stalled = self.machine.is_serving();
                self.on_stall(now);
            }
            _ => order.stall_deadline = Some(now + order.stall_timeout),
        }
    }

    #[cold]
    fn on_stall(&mut self, now: Instant) {
        if self.machine.is_serving() {
            self.close_connection(DisconnectCause::Unusable, "the server answers no request", now);
        } else {
            self.take_rest_of_batch(now);
            self.refuse_waiting_calls();
        }
    }
}

/// A part of a smaller reply is no progress: the reply to a heartbeat may arrive in pieces too.
const MAX_SMALL_REPLY_LEN: usize = 1024;
