//! When to ask servers why they close the client's connections.
//!
//! A server closes connections without giving a reason if it has no quorum, or is behind the
//! client's last zxid. Its reply to `srvr` shows which case it is. That reply is used only in
//! errors and log lines.

use std::time::{Duration, Instant};

use crate::backoff::Backoff;
use crate::error::FailedHost;
use crate::session::hosts::Host;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Diagnosis {
    /// The hosts that have closed a connection during its handshake.
    hosts: Vec<Host>,
    causes: Vec<(Host, String)>,
    /// The time at which to send the next `srvr` requests.
    next_request_at: Option<Instant>,
    delay: Duration,
    is_srvr_in_flight: bool,
}

impl Diagnosis {
    /// Records that a host has closed a connection during its handshake.
    pub(super) fn on_closed_in_handshake(&mut self, host: &Host, now: Instant) {
        if !self.hosts.contains(host) {
            self.hosts.push(host.clone());
        }
        self.schedule(now);
    }

    /// If `srvr` requests are due, returns the hosts to send them to.
    pub(super) fn due(&mut self, now: Instant) -> Option<Vec<Host>> {
        if self.deadline()? > now {
            return None;
        }
        self.next_request_at = None;
        self.is_srvr_in_flight = true;
        Some(self.hosts.clone())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        if self.is_srvr_in_flight { None } else { self.next_request_at }
    }

    pub(super) fn answered(&mut self, mut causes: Vec<(Host, String)>, now: Instant) {
        causes.retain(|(host, _)| self.hosts.contains(host));
        // Ask again later, so that errors do not keep naming a cause that no longer applies.
        if !causes.is_empty() {
            self.schedule(now);
        }
        self.causes = causes;
        self.is_srvr_in_flight = false;
    }

    /// Replaces the error message of each host whose cause is known.
    pub(super) fn explain(&self, tried: &mut [FailedHost]) {
        for (host, cause) in &self.causes {
            let host = host.to_string();
            for failed in tried.iter_mut().filter(|it| it.host == host && it.failure.is_transient())
            {
                failed.why.clone_from(cause);
            }
        }
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&Host) -> bool) {
        self.hosts.retain(stays);
    }

    /// Forgets everything. An answer that is still to come is ignored.
    pub(super) fn clear(&mut self) {
        *self = Self { is_srvr_in_flight: self.is_srvr_in_flight, ..Self::default() };
    }

    fn schedule(&mut self, now: Instant) {
        if self.next_request_at.is_none() {
            self.delay = BACKOFF.after(self.delay);
            self.next_request_at = Some(now + self.delay);
        }
    }
}

/// The delays before `srvr` requests. A usual leader election ends within the first delay, and so
/// causes no request.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(4));
