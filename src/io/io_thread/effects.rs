//! Carries out the effects of the session machine, in order.

use std::time::Instant;

use super::{FirstFailure, IoThread, Sink};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::Event;
use crate::io::handoff::slot::Abandoned;
use crate::io::log_targets::{ADVICE, OUTAGE};
use crate::io::logging::client_log;
use crate::io::session_lease::Loss;
use crate::io::shared::ConnectedServer;
use crate::proto::event::EventKind;
use crate::session::event::WatchedEvent;
use crate::session::state::SessionState;
use crate::session::{Effect, Failure};

impl IoThread {
    /// Stores the replies and events so far, without waking their receivers.
    pub(super) fn store_deliveries(&mut self, now: Instant) {
        // Checked before the replies are stored, because what they grant depends on the current
        // lease.
        self.check_lease(now);
        self.run_effects(now);
    }

    /// Inlined, because most turns call this five times and have effects only once.
    #[inline]
    fn run_effects(&mut self, now: Instant) {
        // Published before the replies are stored, so that no caller with a reply can read an older
        // transaction id.
        self.publish_if_progressed();
        if !self.effects.is_empty() {
            self.run_all_effects(now);
        }
    }

    #[inline(never)]
    fn run_all_effects(&mut self, now: Instant) {
        while !self.effects.is_empty() {
            let mut due = std::mem::take(&mut self.effects);
            self.deliveries.release_permits(due.iter().map(Effect::completed).sum());
            for effect in due.drain(..) {
                self.on_effect(effect, now);
            }
            // Reuses the list, unless an effect has caused further effects, which is rare.
            if self.effects.is_empty() {
                due.shrink_to(MAX_IDLE_EFFECTS_CAPACITY);
                self.effects = due;
            }
        }
    }

    /// Carries out the effects of the machine in order, then wakes the threads that have received
    /// something.
    pub(super) fn apply_effects(&mut self, now: Instant) {
        self.run_effects(now);
        self.publish_if_progressed();
        self.deliveries.wake();
    }

    fn publish_if_progressed(&mut self) {
        if self.has_unpublished_progress {
            self.has_unpublished_progress = false;
            self.machine.recorder.flush();
            self.publish_progress();
        }
    }

    fn on_effect(&mut self, effect: Effect<Completion, Sink>, now: Instant) {
        match effect {
            Effect::Done { token, outcome, armed, .. } => {
                let stored = self.deliveries.store_outcome(token, outcome);
                // The caller timed out before its watch was set, so remove the watch. Its event may
                // be the next effect, so the callback is dropped before that.
                if let (Err(Abandoned), Some((path, id))) = (stored, armed) {
                    self.deliveries.store_end(id, &Sink::Callback { wants_states: false });
                    self.machine.unwatch(&path, id, now, &mut self.effects);
                    self.has_unpublished_progress = true;
                }
            }
            Effect::Unsent(request) => self.on_unsent(request),
            Effect::Fire { id, sink, event, last } => {
                self.deliveries.store_event(id, sink, event, last);
            }
            Effect::Forget { id, sink } => self.deliveries.store_end(id, &sink),
            Effect::Publish(state) => self.on_publish(state),
            Effect::Announce(state) => self.on_announce(state, now),
            Effect::ManyEphemerals { bytes } => client_log!(
                Warn,
                self.shared.label,
                "the paths of this session's ephemeral nodes have {bytes} bytes; if they exceed \
                 the servers' jute.maxbuffer when the session ends, the servers cannot start again \
                 (ZOOKEEPER-4306). Spread the nodes over several clients"
            ),
        }
    }

    pub(super) fn on_publish(&mut self, state: SessionState) {
        if state.is_connected() {
            let id = self.machine.session_id();
            let granted = self.machine.timeout();
            self.shared.label.set_session_id(id);
            if id != self.shared.session_id() && granted != self.requested_timeout {
                let requested = self.requested_timeout;
                if granted < requested && !self.was_announced {
                    client_log!(Warn, self.shared.label,
                        target: ADVICE,
                        "the session timeout is {granted:?} instead of {requested:?}: the servers \
                         allow no more than their maxSessionTimeout"
                    );
                }
                client_log!(
                    Info,
                    self.shared.label,
                    "requested timeout {requested:?}, granted {granted:?}"
                );
            }
            self.shared.publish_session(id, granted);
            self.have_all_hosts_failed = false;
            self.shared.publish_connection(self.connection_number);
            self.shared.publish_server(self.connection.as_ref().map(|connection| {
                ConnectedServer {
                    host: connection.host.to_string(),
                    address: connection.transport.peer(),
                }
            }));
        }
        self.publish_progress();
        self.count_state(state);
        match state {
            SessionState::Expired => self.end_lease(Loss::Expired),
            SessionState::Closed | SessionState::AuthFailed => self.end_lease(Loss::Closed),
            _ => {}
        }
        self.shared.publish(self.machine.epoch(), state);
    }

    /// Counts the new state, and records it if it is a failure.
    fn count_state(&self, state: SessionState) {
        let counters = &self.shared.counters;
        match state {
            SessionState::Connected | SessionState::ReadOnly => counters.connects.add(1),
            SessionState::Disconnected => counters.disconnects.add(1),
            SessionState::Expired => {
                counters.expiries.add(1);
                let id = self.shared.label.session_id();
                self.shared.publish_failure(format!("session {id:#x} expired"));
            }
            SessionState::AuthFailed => self.shared.publish_failure(state.to_string()),
            SessionState::Connecting | SessionState::Closed => {}
        }
    }

    #[inline(never)]
    pub(super) fn publish_progress(&self) {
        let machine = &self.machine;
        self.shared.publish_missing(machine.epoch(), machine.missing.in_session);
        self.shared.publish_progress(
            machine.last_zxid(),
            machine.lease_until(),
            machine.watch_count(),
        );
    }

    pub(super) fn on_announce(&mut self, state: SessionState, now: Instant) {
        // Queue this first. A thread that learns of the state from the steps below may add a
        // listener, which must get only later states.
        let _ = self.shared.events.send(Event::State(state));
        self.requeue_unsent();
        match state {
            SessionState::Connected | SessionState::ReadOnly => self.on_connected(state, now),
            SessionState::Disconnected => self.refuse_non_waiting(),
            // Requests for the old session must not be sent in the next session.
            SessionState::Expired => self.refuse_backlog(Failure::SessionExpired { sent: false }),
            SessionState::AuthFailed => self.refuse_backlog(Failure::AuthFailed { sent: false }),
            SessionState::Closed => self.refuse_backlog(Failure::Closed { sent: false }),
            _ => {}
        }
        if state == SessionState::Expired && self.machine.was_locked_out() {
            client_log!(Warn, self.shared.label,
                target: OUTAGE,
                "no login has succeeded for the session timeout: the session is given up"
            );
        }
        self.report_state(state);
        if state == SessionState::Connected {
            self.shared.connect_hooks.call_all();
        }
        self.subscribers.retain(|_, subscriber| subscriber.send(state).is_ok());
        if state.is_connected() || state == SessionState::Disconnected {
            self.notify_watches(state);
        }
        match state {
            SessionState::Expired if self.first_result.is_some() && self.machine.is_attached() => {
                let failure = if self.machine.was_locked_out() {
                    // The login failed, but the session is still valid.
                    FirstFailure::Unrecoverable(self.dialer.search.failed_hosts())
                } else {
                    FirstFailure::SessionExpired
                };
                self.report_first_result(Err(failure));
                self.ended = true;
            }
            // If the session was never reported as connected, nobody depends on it, so it is
            // renewed even without `renew`. A session that the user supplied is an exception.
            SessionState::Expired
                if self.closing.is_none()
                    && (self.renew || !(self.was_announced || self.machine.is_attached())) =>
            {
                self.dialer.search.session_expired();
                self.machine.renew(&mut self.effects);
            }
            SessionState::Expired => self.ended = true,
            SessionState::AuthFailed => {
                self.report_first_result(Err(FirstFailure::AuthFailed(Vec::new())));
                self.ended = true;
            }
            _ => {}
        }
    }

    /// Reports the state to the monitors and the log. After an expiry, later log lines no longer
    /// name the session.
    fn report_state(&mut self, state: SessionState) {
        let (ended_host, reason) = self.ended_connection.take().unzip();
        if let Some(monitor) = &self.shared.monitor {
            let host = match &self.connection {
                Some(connection) if state.is_connected() => Some(connection.host.to_string()),
                _ => ended_host,
            };
            monitor.session(state, host, reason);
        }
        let label = &self.shared.label;
        match state {
            _ if self.is_aborted => {}
            SessionState::Expired => client_log!(Warn, label, "{state}"),
            _ => client_log!(Info, label, "{state}"),
        }
        if state == SessionState::Expired {
            label.set_session_id(0);
        }
    }

    /// Reports the state to the watches that have asked for it. The end of the session is their
    /// last event, which the machine reports.
    ///
    /// The watch table has not changed since the state did: a new connection has sent no request
    /// yet, and a lost connection gets no more replies.
    fn notify_watches(&self, state: SessionState) {
        self.machine.each_watch(|path, id, sink| {
            if let Sink::Callback { wants_states: true } = sink {
                let event = WatchedEvent::own(EventKind::StateChanged, path, state);
                let _ = self.shared.events.send(Event::Fire { id, event, last: false });
            }
        });
    }

    pub(super) fn on_connected(&mut self, state: SessionState, now: Instant) {
        self.dialer.search.established(state == SessionState::ReadOnly, now);
        self.schedule_probe(now);
        self.was_announced = true;
        if let Some(connection) = &self.connection {
            if self.machine.merges_reads() {
                self.machine.missing.multi_read.remove(&connection.host);
            }
        }
        self.report_first_result(Ok(()));
        if state == SessionState::Connected {
            // Requests that a server without a quorum refused need not wait any longer.
            self.resume_all_postponed(now);
        } else {
            self.resume_due(now);
        }
        self.send_backlog(now);
    }

    /// Handles the case that each host has failed for a permanent reason. The client ends if the
    /// hosts have `refused` its identity, or if a caller waits for the first connection. Otherwise
    /// it keeps trying, because its certificates may be replaced.
    pub(super) fn on_unrecoverable(&mut self, refused: bool) {
        let tried = self.dialer.search.failed_hosts();
        if refused {
            for host in &tried {
                client_log!(Warn, self.shared.label, target: OUTAGE, "authentication failed, the client is closed: {host}");
            }
            self.report_first_result(Err(FirstFailure::AuthFailed(tried)));
            self.machine.terminate(SessionState::AuthFailed, &mut self.effects);
            self.ended = true;
        } else if self.first_result.is_some() {
            self.report_first_result(Err(FirstFailure::Unrecoverable(tried)));
            self.ended = true;
        }
    }

    pub(super) fn report_first_result(&mut self, result: Result<(), FirstFailure>) {
        if let Some(first) = self.first_result.take() {
            let _ = first.send(result);
        }
    }
}

/// The capacity that the list of effects keeps between turns. An expiry with 100,000 watches needs
/// more, but only once.
const MAX_IDLE_EFFECTS_CAPACITY: usize = 4096;
