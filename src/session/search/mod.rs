//! The search for a server, without socket, clock or thread.
//!
//! ```text
//!  begin, lost ─▶ ┌─────────┐ ─▶ Resolve(host) ─▶ resolved
//!  established ─▶ │ Search  │ ─▶ Dial(address) ─▶ on_dial_failed, connected
//!      replace ─▶ └─────────┘ ─▶ Probe(kind)   ─▶ on_probe_result
//! ```
//!
//! Each round gives every host one turn. The next turn starts after a short head start, or at once
//! if a host fails, and all connection attempts continue until one succeeds. A host that drops all
//! packets therefore costs only its head start, not its timeout. Between two rounds there is a
//! growing backoff. Only a waiting caller can [shorten](Search::skip_backoff) the backoff. The
//! steps of a round are in `search/round.rs`.
//!
//! **Names** are resolved anew for each turn, since addresses change. If the name server does not
//! respond or fails, the last known addresses are used, so that a DNS outage does not expire the
//! session; `search/remembered.rs` has the limits of that fallback. While there is a connection,
//! the client resolves the names that it has not needed yet.
//!
//! **After a lost connection**, the client tries the same address again at once. If only the
//! connection was lost, the client is back within milliseconds. If that server is down, all its
//! clients look for another server. So each client waits for a random part of [`FAILOVER_JITTER`]
//! before it tries the other servers.
//!
//! **If a write was unanswered**, the same address comes last instead. The write may be waiting in
//! a stalled follower. The leader refuses it once the session has moved, but a handshake that waits
//! behind it would move the session back, so that the write is applied after later ones. For the same
//! reason, a later reconnect within 10 s tries that address after the other addresses of its name.

mod diagnosis;
mod failures;
mod frozen;
mod handshake;
mod lookup;
mod moves;
mod remembered;
mod round;
mod step;
mod verdicts;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use fastrand::Rng;

pub(crate) use self::step::SearchStep;
use crate::error::{ConnectError, FailedHost};
use crate::session::hosts::{Host, HostList, ReconnectDelay};
use crate::session::probing::{ProbeKind, Probing};
use crate::session::search::diagnosis::Diagnosis;
use crate::session::search::failures::{HostFailures, STILL_RESOLVING};
use crate::session::search::frozen::FrozenCheck;

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DisconnectCause {
    /// The server or the network closed the connection.
    Closed,
    /// The server did not reply in time, or its reply was unusable.
    Unusable,
    /// The client closed the connection to move to another server.
    Left,
    /// The client reconnects to the same server with other options, such as without merged reads.
    Retry,
}

/// The state of the session at the end of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionAtDisconnect {
    pub(crate) timeout: Duration,
    /// The time at which guards are lost, unless one of several servers accepts the session first.
    pub(crate) guards_lost_at: Option<Instant>,
    pub(crate) has_unanswered_write: bool,
    /// When the oldest such write was sent, unless the server has no leader to forward it to.
    pub(crate) forwarded_write_at: Option<Instant>,
}

/// What the client has to do after a probe of the other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProbeAction {
    /// Leave the read-only server. This host accepts writes, and is tried next.
    MoveTo(Host),
    /// Leave a server that works. This host comes earlier in the list, and is tried next.
    ReturnTo(Host),
    /// Warn that the hosts are not one ensemble. The text gives the evidence.
    Warn(String),
    /// Give up the session: the ensemble has lost the data that the client has seen.
    GiveUpSession,
    /// Give up the handshake: its server is [frozen], and another server serves.
    SkipFrozen,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Search {
    hosts: HostList,
    rng: Rng,
    backoff: ReconnectDelay,
    /// The time at which the rate limit allows a full burst of [early](Self::skip_backoff) rounds
    /// again.
    rate_limit_until: Instant,
    stage: SearchStage,
    round: DialRound,
    dials: Vec<DialAttempt>,
    lookups: Vec<Lookup>,
    /// The addresses of each name when it was last resolved.
    known_addresses: Vec<(Host, Vec<SocketAddr>)>,
    /// The addresses that the latest lookups of this search have returned.
    confirmed_addresses: Vec<(Host, SocketAddr)>,
    /// The time of the next lookup of a name without a known address. `None` without a connection,
    /// or without such a name.
    resolve_at: Option<Instant>,
    /// The time between two such lookups.
    resolve_interval: Duration,
    /// The server to try first after the current connection.
    preferred_server: Option<(Host, SocketAddr)>,
    /// Whether the client leaves a server that still works. That server is then tried second, after
    /// `preferred_server`.
    keeps_current_as_fallback: bool,
    /// The server that the client has left in a [planned move](moves), until the next connection.
    left_server: Option<(Host, SocketAddr)>,
    /// The server of the last connection if it became unusable, or else the first server that was
    /// too slow. It is tried last among the addresses of its name, because waiting for it again may
    /// outlast the lease.
    slow_address: Option<SocketAddr>,
    /// The time at which the session of the last connection expires, unless a server accepts the
    /// session first. `None` without a session.
    session_expiry: Option<Instant>,
    /// [`SessionAtDisconnect::guards_lost_at`] of the last connection or handshake.
    guards_lost_at: Option<Instant>,
    /// The address of the last connection, and its [`SessionAtDisconnect::forwarded_write_at`].
    forwarded_write: Option<(SocketAddr, Instant)>,
    /// The same for the connections before it, with one entry for each address.
    earlier_writes: Vec<(SocketAddr, Instant)>,
    /// When the caller that waits for the first connection gives up.
    pub(crate) connect_deadline: Option<Instant>,
    /// Whether a server with a quorum has accepted the current session.
    has_session: bool,
    /// The timeout of that session.
    session_timeout: Duration,
    /// The time since which each probe has found the leader behind the client's last zxid.
    leader_behind_since: Option<Instant>,
    probing: Probing,
    diagnosis: Diagnosis,
    frozen_check: FrozenCheck,
    next_dial_id: usize,
    /// The time at which the search started.
    searching_since: Instant,
    /// The time of the next [`SearchStep::Report`].
    report_at: Instant,
    failures: HostFailures,
    /// Whether [`failed_hosts`](Self::failed_hosts) may return something new.
    has_changed_failures: bool,
    /// The number of rounds in a row in which a server was too slow for the handshake.
    slow_rounds: u32,
    /// Whether the last connection ended with [`DisconnectCause::Unusable`].
    has_left_silent_server: bool,
    /// The number of connections in a row that lasted less than [`MIN_STABLE_DURATION`].
    short_connection_count: u32,
    /// The addresses that have failed quickly, without a timeout, since a server was last too slow.
    quick_failures: Vec<(Host, SocketAddr)>,
}

#[derive(Debug)]
enum SearchStage {
    /// Before [`Search::begin`].
    Idle,
    Dialing,
    /// A server has accepted the connection, but not yet the session.
    Handshake(CurrentServer),
    Connected(CurrentServer),
}

/// The server of the current connection.
#[derive(Debug)]
struct CurrentServer {
    host: Host,
    address: SocketAddr,
    since: Instant,
    /// Whether the address was [confirmed](remembered) when it was dialed.
    was_confirmed: bool,
    /// How long the connection took to open, which is at least one round trip.
    dial_time: Duration,
    /// The deadline for the server's reply to the handshake.
    reply_deadline: Instant,
    /// Whether that reply has arrived.
    has_replied: bool,
}

#[derive(Debug)]
struct DialRound {
    /// The end of the backoff before this round. No attempt starts earlier.
    begins_at: Instant,
    /// Addresses to try before the next host has its turn.
    addresses: VecDeque<(Host, SocketAddr)>,
    /// No host gets its turn before this time. Until then, only the entries of `addresses` are
    /// tried.
    hosts_begin_at: Instant,
    /// The number of hosts that have not had their turn.
    hosts_left: usize,
    /// Addresses that were being tried when another server accepted the connection. They are tried
    /// again after all hosts have had their turns.
    overtaken_addresses: VecDeque<(Host, SocketAddr)>,
    /// The time at which the next attempt may start even if the previous attempt is still running.
    next_dial_at: Instant,
    /// Whether this is the first round since the client started or lost its connection.
    is_first: bool,
    /// Whether a server accepted a connection and did not reply to the handshake in time.
    had_slow_handshake: bool,
    /// The address that comes last because of an unanswered write.
    postponed_address: Option<SocketAddr>,
}

#[derive(Debug)]
struct DialAttempt {
    id: usize,
    host: Host,
    address: SocketAddr,
    since: Instant,
    /// Whether the address was [confirmed](remembered) when the attempt started.
    was_confirmed: bool,
    /// The time until which the round waits for this attempt; `None` once that time has passed.
    wait_until: Option<Instant>,
    deadline: Instant,
    /// What the attempt is waiting for, as text for an error message.
    state: &'static str,
}

#[derive(Debug)]
struct Lookup {
    host: Host,
    /// The time until which the round waits for this lookup; `None` once the name server counts as
    /// silent.
    wait_until: Option<Instant>,
}

impl Search {
    /// Creates a search. `first_id` is the id of the first connection attempt; later ones have
    /// larger ids.
    pub(crate) fn new(hosts: HostList, first_id: usize, rng: Rng, now: Instant) -> Self {
        Self {
            failures: HostFailures::new(hosts.hosts()),
            has_changed_failures: false,
            hosts,
            rng,
            backoff: ReconnectDelay::new(),
            rate_limit_until: now,
            stage: SearchStage::Idle,
            round: DialRound::new(0, now),
            dials: Vec::new(),
            lookups: Vec::new(),
            known_addresses: Vec::new(),
            confirmed_addresses: Vec::new(),
            resolve_at: None,
            resolve_interval: MIN_RESOLVE_INTERVAL,
            preferred_server: None,
            keeps_current_as_fallback: false,
            left_server: None,
            slow_address: None,
            session_expiry: None,
            guards_lost_at: None,
            forwarded_write: None,
            earlier_writes: Vec::new(),
            connect_deadline: None,
            has_session: false,
            session_timeout: Duration::ZERO,
            leader_behind_since: None,
            probing: Probing::new(now),
            diagnosis: Diagnosis::default(),
            frozen_check: FrozenCheck::default(),
            next_dial_id: first_id,
            searching_since: now,
            report_at: now + FIRST_REPORT_DELAY,
            slow_rounds: 0,
            has_left_silent_server: false,
            short_connection_count: 0,
            quick_failures: Vec::new(),
        }
    }

    /// Starts the client's first search.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.stage = SearchStage::Dialing;
        self.begin_round(now, now);
        self.round.is_first = true;
    }

    /// Returns the next thing to do, if anything is due. Call this until it returns `None`, after
    /// each event and at the [`deadline`](Self::deadline).
    pub(crate) fn next(&mut self, now: Instant) -> Option<SearchStep> {
        if let Some(question) = self.probing.due(now) {
            return Some(SearchStep::Probe(question));
        }
        if let Some(hosts) = self.diagnosis.due(now) {
            return Some(SearchStep::Diagnose(hosts));
        }
        if !matches!(self.stage, SearchStage::Dialing) {
            let is_due = self.resolve_at.is_some_and(|at| at <= now);
            return if is_due { self.resolve_ahead(now) } else { self.start_due_frozen_check(now) };
        }
        if now >= self.report_at {
            // The interval doubles each time, since a client may wait for its servers for days.
            let searching = now.saturating_duration_since(self.searching_since);
            self.report_at = now + searching.max(FIRST_REPORT_DELAY);
            return Some(SearchStep::Report(searching));
        }
        self.apply_timeouts(now);
        if self.failures.have_all_failed() && !self.hosts.hosts().is_empty() {
            self.failures.reset(self.hosts.hosts());
            return Some(SearchStep::EachFailed);
        }
        loop {
            if self.is_round_over() {
                let is_running = !self.dials.is_empty() || !self.lookups.is_empty();
                let unrecoverable = self.failures.unrecoverable(self.hosts.hosts(), is_running);
                // If a hanging server has already delayed this round, the backoff counts from the
                // round's start.
                let has_waited = self.round.had_slow_handshake && !self.quick_failures.is_empty();
                self.begin_round(if has_waited { self.round.begins_at } else { now }, now);
                if unrecoverable.is_some() {
                    return unrecoverable;
                }
            }
            if self.next_start_time().is_none_or(|at| now < at) {
                return None;
            }
            self.has_changed_failures = true;
            if let Some(step) = self.start_next(now) {
                return Some(step);
            }
        }
    }

    /// Returns the time at which [`next`](Self::next) must be called if nothing happens before.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let question = self.probing.deadline().into_iter().chain(self.diagnosis.deadline()).min();
        if !matches!(self.stage, SearchStage::Dialing) {
            return question
                .into_iter()
                .chain(self.resolve_at)
                .chain(self.frozen_check_deadline())
                .min();
        }
        let dials = self.dials.iter().map(|dial| dial.wait_until.unwrap_or(dial.deadline));
        let lookups = self.lookups.iter().filter_map(|lookup| lookup.wait_until);
        let start =
            if self.is_round_over() { Some(self.round.begins_at) } else { self.next_start_time() };
        dials.chain(lookups).chain(start).chain(question).chain([self.report_at]).min()
    }

    /// Records a failed connection attempt.
    pub(crate) fn on_dial_failed(&mut self, id: usize, why: impl Into<ConnectError>, now: Instant) {
        if let Some(at) = self.dials.iter().position(|dial| dial.id == id) {
            let DialAttempt { host, address, .. } = self.dials.swap_remove(at);
            self.record_failure(&host, why.into());
            self.record_quick_failure(host, address);
            self.round.next_dial_at = now;
        }
    }

    /// Extends the time limit of an attempt: preparing a connection may take longer than opening
    /// it.
    pub(crate) fn extend_deadline(&mut self, id: usize, until: Instant) {
        if let Some(dial) = self.dials.iter_mut().find(|dial| dial.id == id) {
            dial.deadline = until;
        }
    }

    /// Records what an attempt is waiting for, for [`failed_hosts`](Self::failed_hosts).
    pub(crate) fn set_dial_state(&mut self, id: usize, state: &'static str) {
        if let Some(dial) = self.dials.iter_mut().find(|dial| dial.id == id) {
            dial.state = state;
        }
    }

    /// Records a successful connection attempt. Returns its host, or `None` if the connection must
    /// not be used. The other attempts end, except for attempts with an
    /// [extended](Self::extend_deadline) time limit. The extended attempts continue until the
    /// session is accepted: they may take seconds, and a server without a quorum would otherwise
    /// end them in each round.
    pub(crate) fn connected(&mut self, id: usize, now: Instant) -> Option<Host> {
        let at = self.dials.iter().position(|dial| dial.id == id)?;
        let DialAttempt { host, address, was_confirmed, since, .. } = self.dials.swap_remove(at);
        if let SearchStage::Handshake(_) = self.stage {
            // Another attempt was faster. This address is already in `overtaken_addresses`, and is
            // tried again from there.
            return None;
        }
        if !was_confirmed && !self.may_use_address(&host, address, now) {
            return None;
        }
        for _ in 0..self.dials.len() {
            let slower = self.dials.remove(0);
            // Count an overdue attempt as timed out. A server without a quorum may win each round,
            // so that the attempt never reaches its time limit.
            if slower.wait_until.is_none() {
                self.record_timeout(&slower);
            }
            let server = (slower.host.clone(), slower.address);
            if !self.round.overtaken_addresses.contains(&server) {
                self.round.overtaken_addresses.push_back(server);
            }
            if slower.deadline > now + DIAL_TIMEOUT {
                self.dials.push(slower);
            }
        }
        let server = CurrentServer {
            host: host.clone(),
            address,
            since: now,
            was_confirmed,
            dial_time: now.saturating_duration_since(since),
            reply_deadline: now,
            has_replied: false,
        };
        self.schedule_frozen_check(address, now);
        self.stage = SearchStage::Handshake(server);
        self.has_changed_failures = true;
        Some(host)
    }

    pub(crate) fn is_connected(&self) -> bool {
        matches!(self.stage, SearchStage::Connected(_))
    }

    /// Whether a connection attempt is still running.
    pub(crate) fn is_dialing(&self, id: usize) -> bool {
        self.dials.iter().any(|dial| dial.id == id)
    }

    /// Records that the server has accepted the session and all credentials. If the server is
    /// read-only, the client keeps looking for a server with a quorum.
    pub(crate) fn established(&mut self, read_only: bool, now: Instant) {
        match std::mem::replace(&mut self.stage, SearchStage::Idle) {
            SearchStage::Handshake(server) => {
                self.hosts.connected(&server.host);
                self.dials.clear();
                self.stage = SearchStage::Connected(server);
            }
            stage => self.stage = stage,
        }
        self.schedule_lookup(now);
        self.has_session |= !read_only;
        self.left_server = None;
        self.failures.connected();
        self.has_changed_failures = true;
        self.diagnosis.clear();
        self.slow_rounds = 0;
        self.quick_failures.clear();
        self.probing.stop();
        if read_only {
            self.probing.schedule(ProbeKind::Writable, now);
        }
    }

    /// Records that the connection has ended. If the connection was established, a new search
    /// starts. If it failed during the handshake, the next host of the round has its turn.
    pub(crate) fn lost(
        &mut self,
        cause: DisconnectCause,
        why: impl Into<ConnectError>,
        session: SessionAtDisconnect,
        now: Instant,
    ) {
        let why = why.into();
        self.guards_lost_at = session.guards_lost_at;
        self.resolve_at = None;
        match std::mem::replace(&mut self.stage, SearchStage::Dialing) {
            SearchStage::Connected(CurrentServer { host, address, since, .. }) => {
                self.record_failure(&host, why);
                self.probing.stop();
                self.session_expiry = Some(now + session.timeout);
                self.session_timeout = session.timeout;
                self.note_forwarded_write(session.forwarded_write_at.map(|at| (address, at)), now);
                self.leader_behind_since = None;
                // The earlier lookups may be days old. Only the preferred server was resolved
                // recently, by the probe that found it.
                self.confirmed_addresses = self.preferred_server.iter().cloned().collect();
                self.searching_since = now;
                self.report_at = now + FIRST_REPORT_DELAY;
                // Only a stable connection resets the backoff.
                if now.saturating_duration_since(since) >= MIN_STABLE_DURATION {
                    self.backoff.reset();
                    self.short_connection_count = 0;
                } else {
                    self.short_connection_count = self.short_connection_count.saturating_add(1);
                }
                let keeps_closing = cause == DisconnectCause::Closed
                    && self.short_connection_count >= MAX_SHORT_CONNECTIONS;
                let cause = if keeps_closing { DisconnectCause::Unusable } else { cause };
                self.has_left_silent_server = cause == DisconnectCause::Unusable;
                self.slow_address =
                    if cause == DisconnectCause::Unusable { Some(address) } else { None };
                let may_be_local =
                    cause != DisconnectCause::Unusable && self.guards_lost_at.is_none();
                self.frozen_check.begin_search(if may_be_local { Some(address) } else { None });
                self.begin_round(since, now);
                self.failures.reset(self.hosts.hosts());
                self.round.is_first = true;
                let is_fallback = std::mem::take(&mut self.keeps_current_as_fallback)
                    && self.hosts.hosts().contains(&host);
                let fallback = if is_fallback { Some((host.clone(), address)) } else { None };
                if matches!(cause, DisconnectCause::Closed | DisconnectCause::Retry) {
                    if session.has_unanswered_write && self.count_addresses() > 1 {
                        self.round.postponed_address = Some(address);
                        self.slow_address = Some(address);
                    } else {
                        self.round.addresses.push_back((host, address));
                    }
                    self.round.hosts_begin_at =
                        self.round.begins_at + FAILOVER_JITTER.mul_f64(self.rng.f64());
                }
                self.round
                    .addresses
                    .extend(self.preferred_server.take().into_iter().chain(fallback));
            }
            SearchStage::Handshake(CurrentServer { host, address, .. })
                if cause == DisconnectCause::Retry && self.hosts.hosts().contains(&host) =>
            {
                self.round.addresses.push_front((host, address));
                self.round.next_dial_at = now;
            }
            SearchStage::Handshake(CurrentServer { host, address, reply_deadline, .. }) => {
                self.record_failure(&host, why);
                if cause == DisconnectCause::Closed {
                    self.diagnosis.on_closed_in_handshake(&host, now);
                }
                if now >= reply_deadline {
                    self.record_slow_handshake(address);
                } else {
                    self.record_quick_failure(host, address);
                }
                if let Some(expiry) = self.session_expiry {
                    self.probing.schedule(ProbeKind::Behind, expiry.max(now));
                }
                self.round.next_dial_at = now;
            }
            stage @ (SearchStage::Idle | SearchStage::Dialing) => self.stage = stage,
        }
    }

    /// Records that the session has expired, so that the search no longer tries to save it.
    pub(crate) fn session_expired(&mut self) {
        self.failures.reset(self.hosts.hosts());
        self.session_expiry = None;
        self.guards_lost_at = None;
        self.has_session = false;
        self.left_server = None;
        self.round.postponed_address = None;
        self.diagnosis.clear();
        self.probing.stop();
    }

    /// Replaces the hosts. Returns true if the current connection has to be closed, because its
    /// host was removed or to spread the clients evenly over the new list.
    pub(crate) fn replace(&mut self, hosts: Vec<Host>, now: Instant) -> bool {
        let stays = |host: &Host| hosts.contains(host);
        self.known_addresses.retain(|(host, _)| stays(host));
        self.confirmed_addresses.retain(|(host, _)| stays(host));
        self.dials.retain(|dial| stays(&dial.host));
        self.lookups.retain(|lookup| stays(&lookup.host));
        self.preferred_server = self.preferred_server.take().filter(|(host, _)| stays(host));
        self.probing.invalidate();
        self.diagnosis.retain(stays);
        if !self.hosts.hosts().iter().all(stays) {
            self.leader_behind_since = None;
        }
        let current = match &self.stage {
            SearchStage::Handshake(server) | SearchStage::Connected(server) => {
                Some(server.host.clone())
            }
            SearchStage::Idle | SearchStage::Dialing => None,
        };
        // Drop the backoff of the old list, because a removed host must not delay the new hosts.
        let old = std::mem::replace(&mut self.round, DialRound::new(hosts.len(), now));
        self.round.addresses = old.addresses.into_iter().filter(|(host, _)| stays(host)).collect();
        self.round.is_first = old.is_first;
        self.round.postponed_address = old.postponed_address;
        // Check this separately: for a client that is already moving, the rebalancing rule looks at
        // its next server instead of the current server.
        let is_removed = current.as_ref().is_some_and(|host| !stays(host));
        let moves = self.hosts.replace(hosts, current.as_ref()) && current.is_some();
        self.failures.replace(self.hosts.hosts());
        // A caller may set the list every few seconds, which must not postpone the lookups.
        let planned = self.resolve_at;
        self.schedule_lookup(now);
        self.resolve_at = self.resolve_at.map(|at| planned.unwrap_or(at));
        moves || is_removed
    }

    /// Returns the hosts in the order in which they are tried.
    pub(crate) fn hosts(&self) -> &[Host] {
        self.hosts.hosts()
    }

    /// Returns each host that has failed so far, with the reason.
    pub(crate) fn failed_hosts(&self) -> Vec<FailedHost> {
        let in_handshake = match &self.stage {
            SearchStage::Handshake(server) => {
                Some((&server.host, "connected, but the server does not respond"))
            }
            _ => None,
        };
        let dialed = self.dials.iter().map(|dial| (&dial.host, dial.state));
        let looked_up = self.lookups.iter().map(|l| (&l.host, STILL_RESOLVING));
        let is_stalled =
            |dial: &&DialAttempt| dial.wait_until.is_none() && dial.state != STILL_CONNECTING;
        let stalled: Vec<_> =
            self.dials.iter().filter(is_stalled).map(|dial| (&dial.host, dial.state)).collect();
        let running = in_handshake.into_iter().chain(dialed).chain(looked_up);
        let mut tried = self.failures.list(running, &stalled);
        self.diagnosis.explain(&mut tried);
        tried
    }

    /// Returns [`failed_hosts`](Self::failed_hosts), or `None` if nothing has changed since the
    /// last call. The list is empty while there is a connection.
    pub(crate) fn failed_hosts_if_changed(&mut self) -> Option<Vec<FailedHost>> {
        if !std::mem::take(&mut self.has_changed_failures) {
            return None;
        }
        Some(if self.is_connected() { Vec::new() } else { self.failed_hosts() })
    }

    fn record_failure(&mut self, host: &Host, why: ConnectError) {
        self.has_changed_failures = true;
        // A connection can end after its host was removed from the list. That is no failure to
        // report.
        if !self.hosts.hosts().contains(host) {
            return;
        }
        let is_last = !self.has_pending_address(host);
        self.failures.note(host, why, is_last);
    }
}

/// How long an address may take to accept a connection.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const STILL_CONNECTING: &str = "still connecting";

/// The period over which the clients of a failed server turn to the other servers. With a thousand
/// clients, that is four per millisecond, and each client is connected again after an eighth of a
/// second on average.
const FAILOVER_JITTER: Duration = Duration::from_millis(250);

/// While there is a connection, the unresolved names are looked up at this interval. The first
/// lookup waits as long, so short-lived clients make no such lookup. Each failure doubles the
/// interval, up to [`MAX_RESOLVE_INTERVAL`].
const MIN_RESOLVE_INTERVAL: Duration = Duration::from_secs(10);
const MAX_RESOLVE_INTERVAL: Duration = Duration::from_hours(1);

/// How long an outage lasts before it is logged. Shorter outages are reported only through the
/// session states.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(10);

/// A connection that lasted this long counts as stable, and resets the backoff.
const MIN_STABLE_DURATION: Duration = Duration::from_secs(1);

/// After this many short connections in a row, a server that closes its connection is no longer
/// tried first.
const MAX_SHORT_CONNECTIONS: u32 = 3;

#[cfg(test)]
mod tests;
