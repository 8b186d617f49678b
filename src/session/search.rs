//! The search for a server, without socket, clock or thread.
//!
//! ```text
//! begin, lost ─▶ ┌─────────┐ ─▶ Resolve(host)   ─▶ resolved
//!  established ─▶ │ Search  │ ─▶ Dial(address)   ─▶ refused, connected
//!      replace ─▶ └─────────┘ ─▶ Probe(question) ─▶ verdict
//! ```
//!
//! Each round gives every host one turn. The turns follow each other after a short head start, or
//! at once if a host fails, and all connection attempts continue until one succeeds. A host that
//! drops all packets therefore costs only its head start, not its timeout. Between two rounds there
//! is a pause, which grows. Only a caller can [shorten](Search::hurry) it. The steps of a round are
//! in `search/round.rs`.
//!
//! **Names** are resolved anew for each turn, since addresses change. If the name server does not
//! respond or fails, the last known addresses are used, so that its outage costs no session;
//! `search/remembered.rs` has the limits of that. The names that were not needed so far are
//! resolved while there is a connection.
//!
//! **After a lost connection**, the client tries the same address again at once. If only the
//! connection was lost, it is back within milliseconds. If that server is down, all its clients
//! look for another one, so each waits for a random part of [`SPREAD`] before it tries the other
//! servers.

mod diagnosis;
mod failures;
mod handshake;
mod lookup;
mod remembered;
mod round;
mod step;
mod verdicts;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use fastrand::Rng;

pub(crate) use self::step::Step;
use crate::error::{FailedHost, Reason};
use crate::session::hosts::{Host, HostList, ReconnectDelay};
use crate::session::probing::{Probing, Question};
use crate::session::search::diagnosis::Diagnosis;
use crate::session::search::failures::{Failures, STILL_RESOLVING};

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The server or the network closed it.
    Cut,
    /// The server did not reply in time, or its reply could not be decoded.
    Useless,
    /// The client closed it to move to another server.
    Left,
    /// The client tries the same server again, and does something differently.
    Again,
}

/// What the client has to do after the other servers have answered a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Leave the read-only server. This host accepts writes, and is tried next.
    MoveTo(Host),
    /// Leave a server that works. This host comes earlier in the list, and is tried next.
    ReturnTo(Host),
    /// Warn that the hosts are not one ensemble, with this proof.
    Warn(String),
    /// Give up the session: the ensemble has lost the data that the client has seen.
    GiveUpSession,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Search {
    hosts: HostList,
    rng: Rng,
    backoff: ReconnectDelay,
    /// The time at which the [early](Self::hurry) rounds so far no longer count.
    hurried_until: Instant,
    stage: Stage,
    round: Round,
    dials: Vec<Dial>,
    lookups: Vec<Lookup>,
    /// The addresses of each name when it was last resolved.
    known: Vec<(Host, Vec<SocketAddr>)>,
    /// The addresses that the latest lookups of this search have returned.
    confirmed: Vec<(Host, SocketAddr)>,
    /// When to resolve a name that has no known address, while there is a connection.
    resolve_at: Option<Instant>,
    /// The time between two of them.
    resolve_pause: Duration,
    /// The server to try first after the current connection.
    preferred: Option<(Host, SocketAddr)>,
    /// Whether the current server is left although it works, so that it is tried second.
    is_fallback: bool,
    /// The server of the last connection, if it stopped responding properly, or else the first
    /// server that was too slow. Among the addresses of its name it is tried last: waiting for it
    /// again may outlast the lease.
    useless: Option<SocketAddr>,
    /// The time at which the session of the last connection expires, unless a server accepts it
    /// before. `None` without a session.
    session_over: Option<Instant>,
    /// Whether a server with a quorum has accepted the current session.
    has_session: bool,
    /// The timeout of that session.
    session_timeout: Duration,
    /// The time since which each verdict was [`Verdict::LeaderBehind`].
    leader_behind_since: Option<Instant>,
    probing: Probing,
    diagnosis: Diagnosis,
    next_id: usize,
    /// The time at which the search started, and the time of the next report.
    searching_since: Instant,
    report_at: Instant,
    failures: Failures,
    /// Whether [`tried`](Self::tried) may return something new.
    has_news: bool,
    /// The number of rounds up to now in which a server was too slow for the handshake.
    slow_rounds: u32,
    /// The number of connections in a row that lasted only a moment.
    short_connections: u32,
    /// The addresses that have failed without a timeout, since a server was last too slow.
    quick: Vec<(Host, SocketAddr)>,
}

#[derive(Debug)]
enum Stage {
    /// Before [`Search::begin`].
    Idle,
    Dialing,
    /// A server has accepted the connection, but not yet the session.
    Handshake(Server),
    Connected(Server),
}

/// The server of the current connection.
#[derive(Debug)]
struct Server {
    host: Host,
    address: SocketAddr,
    since: Instant,
    /// Whether the address was confirmed when it was dialed.
    was_confirmed: bool,
    /// The time by which it has to reply to the handshake.
    answer_by: Instant,
}

#[derive(Debug)]
struct Round {
    /// The end of the pause before this round. No attempt starts earlier.
    begins: Instant,
    /// Addresses to try before the next host has its turn.
    addresses: VecDeque<(Host, SocketAddr)>,
    /// The time from which the others may have their turns.
    others: Instant,
    /// The number of hosts that have not had their turn.
    left: usize,
    /// Addresses that were being tried when another server accepted the connection. They are tried
    /// again after all others.
    overtaken: VecDeque<(Host, SocketAddr)>,
    /// The time at which the next attempt may start even if the last one is still running.
    next_dial: Instant,
    /// Whether this is the first round since the client started or lost its connection.
    is_first: bool,
    /// Whether a server accepted a connection and did not reply to the handshake in time.
    is_slow: bool,
}

#[derive(Debug)]
struct Dial {
    id: usize,
    host: Host,
    address: SocketAddr,
    since: Instant,
    /// Whether the address was confirmed when the attempt started.
    was_confirmed: bool,
    /// The round waits for this attempt until then; `None` once it no longer waits.
    awaited: Option<Instant>,
    give_up: Instant,
    /// What the attempt is waiting for, as text for an error message.
    state: &'static str,
}

#[derive(Debug)]
struct Lookup {
    host: Host,
    /// The round waits for this lookup until then; `None` once the name server counts as silent.
    awaited: Option<Instant>,
}

impl Search {
    /// Creates a search. `first_id` is the id of the first connection attempt; later ones have
    /// larger ids.
    pub(crate) fn new(hosts: HostList, first_id: usize, rng: Rng, now: Instant) -> Self {
        Self {
            failures: Failures::new(hosts.hosts()),
            has_news: false,
            hosts,
            rng,
            backoff: ReconnectDelay::new(),
            hurried_until: now,
            stage: Stage::Idle,
            round: Round::new(0, now),
            dials: Vec::new(),
            lookups: Vec::new(),
            known: Vec::new(),
            confirmed: Vec::new(),
            resolve_at: None,
            resolve_pause: RESOLVE_AHEAD,
            preferred: None,
            is_fallback: false,
            useless: None,
            session_over: None,
            has_session: false,
            session_timeout: Duration::ZERO,
            leader_behind_since: None,
            probing: Probing::new(now),
            diagnosis: Diagnosis::default(),
            next_id: first_id,
            searching_since: now,
            report_at: now + REPORT_AFTER,
            slow_rounds: 0,
            short_connections: 0,
            quick: Vec::new(),
        }
    }

    /// Starts the client's first search.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.stage = Stage::Dialing;
        self.begin_round(now, now);
        self.round.is_first = true;
    }

    /// Returns the next thing to do, if anything is due. Call this until it returns `None`, after
    /// each event and at the [`deadline`](Self::deadline).
    pub(crate) fn next(&mut self, now: Instant) -> Option<Step> {
        if let Some(question) = self.probing.due(now) {
            return Some(Step::Probe(question));
        }
        if let Some(hosts) = self.diagnosis.due(now) {
            return Some(Step::Diagnose(hosts));
        }
        if !matches!(self.stage, Stage::Dialing) {
            return if self.resolve_at? <= now { self.resolve_ahead(now) } else { None };
        }
        if now >= self.report_at {
            // The interval doubles each time, since a client may wait for its servers for days.
            let searching = now.saturating_duration_since(self.searching_since);
            self.report_at = now + searching.max(REPORT_AFTER);
            return Some(Step::Report(searching));
        }
        self.give_up_late(now);
        if self.failures.are_complete() && !self.hosts.hosts().is_empty() {
            self.failures.expect(self.hosts.hosts());
            return Some(Step::EachFailed);
        }
        loop {
            if self.is_round_over() {
                let is_running = !self.dials.is_empty() || !self.lookups.is_empty();
                let unrecoverable = self.failures.unrecoverable(self.hosts.hosts(), is_running);
                // A pause must not add to the time for which a server that hangs keeps the others
                // waiting.
                let has_waited = self.round.is_slow && !self.quick.is_empty();
                self.begin_round(if has_waited { self.round.begins } else { now }, now);
                if unrecoverable.is_some() {
                    return unrecoverable;
                }
            }
            if self.start().is_none_or(|at| now < at) {
                return None;
            }
            self.has_news = true;
            if let Some(step) = self.start_next(now) {
                return Some(step);
            }
        }
    }

    /// Returns the time at which [`next`](Self::next) must be called if nothing happens before.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let question = self.probing.deadline().into_iter().chain(self.diagnosis.deadline()).min();
        if !matches!(self.stage, Stage::Dialing) {
            return question.into_iter().chain(self.resolve_at).min();
        }
        let dials = self.dials.iter().map(|dial| dial.awaited.unwrap_or(dial.give_up));
        let lookups = self.lookups.iter().filter_map(|lookup| lookup.awaited);
        let start = if self.is_round_over() { Some(self.round.begins) } else { self.start() };
        dials.chain(lookups).chain(start).chain(question).chain([self.report_at]).min()
    }

    /// Records a failed connection attempt.
    pub(crate) fn refused(&mut self, id: usize, why: impl Into<Reason>, now: Instant) {
        if let Some(at) = self.dials.iter().position(|dial| dial.id == id) {
            let Dial { host, address, .. } = self.dials.swap_remove(at);
            self.note(&host, why.into());
            self.failed_quickly(host, address);
            self.round.next_dial = now;
        }
    }

    /// Extends the time limit of an attempt: preparing a connection may take longer than opening
    /// it.
    pub(crate) fn extend(&mut self, id: usize, until: Instant) {
        if let Some(dial) = self.dials.iter_mut().find(|dial| dial.id == id) {
            dial.give_up = until;
        }
    }

    /// Records what an attempt is waiting for, for [`tried`](Self::tried).
    pub(crate) fn describe(&mut self, id: usize, state: &'static str) {
        if let Some(dial) = self.dials.iter_mut().find(|dial| dial.id == id) {
            dial.state = state;
        }
    }

    /// Records a successful connection attempt. The handshake follows, and the other attempts end.
    /// Only those with an [extended](Self::extend) time limit continue until the session is
    /// accepted. They may take seconds, and a server without a quorum would end them in each round.
    pub(crate) fn connected(&mut self, id: usize, now: Instant) -> Option<Host> {
        let at = self.dials.iter().position(|dial| dial.id == id)?;
        let Dial { host, address, was_confirmed, .. } = self.dials.swap_remove(at);
        if let Stage::Handshake(_) = self.stage {
            // It was overtaken, so it is tried again.
            return None;
        }
        if !was_confirmed && !self.may_use(&host, address, now) {
            return None;
        }
        for _ in 0..self.dials.len() {
            let slower = self.dials.remove(0);
            // It would never reach its time limit if a server without a quorum ended it in each
            // round.
            if slower.awaited.is_none() {
                self.timed_out(&slower);
            }
            let server = (slower.host.clone(), slower.address);
            if !self.round.overtaken.contains(&server) {
                self.round.overtaken.push_back(server);
            }
            if slower.give_up > now + DIAL_MAX {
                self.dials.push(slower);
            }
        }
        let server =
            Server { host: host.clone(), address, since: now, was_confirmed, answer_by: now };
        self.stage = Stage::Handshake(server);
        self.has_news = true;
        Some(host)
    }

    pub(crate) fn is_connected(&self) -> bool {
        matches!(self.stage, Stage::Connected(_))
    }

    /// Whether a connection attempt is still running.
    pub(crate) fn is_dialing(&self, id: usize) -> bool {
        self.dials.iter().any(|dial| dial.id == id)
    }

    /// Records that the server has accepted the session and all credentials. If the server is
    /// read-only, the client keeps looking for another one.
    pub(crate) fn established(&mut self, read_only: bool, now: Instant) {
        match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Handshake(server) => {
                self.hosts.connected(&server.host);
                self.dials.clear();
                self.stage = Stage::Connected(server);
            }
            stage => self.stage = stage,
        }
        self.plan_ahead(now);
        self.has_session |= !read_only;
        self.failures.connected();
        self.has_news = true;
        self.diagnosis.clear();
        self.slow_rounds = 0;
        self.quick.clear();
        self.probing.stop();
        if read_only {
            self.probing.schedule(Question::Writable, now);
        }
    }

    /// Records that the connection has ended. If it was established, a new search starts. If it
    /// failed during the handshake, the next host of the round has its turn.
    pub(crate) fn lost(
        &mut self,
        cause: Cause,
        why: impl Into<Reason>,
        timeout: Duration,
        now: Instant,
    ) {
        let why = why.into();
        self.resolve_at = None;
        match std::mem::replace(&mut self.stage, Stage::Dialing) {
            Stage::Connected(Server { host, address, since, .. }) => {
                self.note(&host, why);
                self.probing.stop();
                self.session_over = Some(now + timeout);
                self.session_timeout = timeout;
                self.leader_behind_since = None;
                // The lookups may be days old, except that of the search for a better server.
                self.confirmed = self.preferred.iter().cloned().collect();
                self.searching_since = now;
                self.report_at = now + REPORT_AFTER;
                // After a connection that lasted only a moment, there is no reason to hurry.
                if now.saturating_duration_since(since) >= GOOD_AFTER {
                    self.backoff.reset();
                    self.short_connections = 0;
                } else {
                    self.short_connections = self.short_connections.saturating_add(1);
                }
                let keeps_cutting =
                    cause == Cause::Cut && self.short_connections >= MAX_SHORT_CONNECTIONS;
                let cause = if keeps_cutting { Cause::Useless } else { cause };
                self.useless = (cause == Cause::Useless).then_some(address);
                self.begin_round(since, now);
                self.failures.expect(self.hosts.hosts());
                self.round.is_first = true;
                let is_fallback =
                    std::mem::take(&mut self.is_fallback) && self.hosts.hosts().contains(&host);
                let fallback = is_fallback.then(|| (host.clone(), address));
                if matches!(cause, Cause::Cut | Cause::Again) {
                    self.round.addresses.push_back((host, address));
                    self.round.others = self.round.begins + SPREAD.mul_f64(self.rng.f64());
                }
                self.round.addresses.extend(self.preferred.take().into_iter().chain(fallback));
            }
            Stage::Handshake(Server { host, address, .. })
                if cause == Cause::Again && self.hosts.hosts().contains(&host) =>
            {
                self.round.addresses.push_front((host, address));
                self.round.next_dial = now;
            }
            Stage::Handshake(Server { host, address, answer_by, .. }) => {
                self.note(&host, why);
                if cause == Cause::Cut {
                    self.diagnosis.closed_by(&host, now);
                }
                if now >= answer_by {
                    self.was_too_slow(address);
                } else {
                    self.failed_quickly(host, address);
                }
                if let Some(over) = self.session_over {
                    self.probing.schedule(Question::Behind, over.max(now));
                }
                self.round.next_dial = now;
            }
            stage @ (Stage::Idle | Stage::Dialing) => self.stage = stage,
        }
    }

    /// Records that the session has expired, so that there is nothing left to save.
    pub(crate) fn session_expired(&mut self) {
        self.failures.expect(self.hosts.hosts());
        self.session_over = None;
        self.has_session = false;
        self.diagnosis.clear();
        self.probing.stop();
    }

    /// Replaces the hosts. Returns whether the current connection has to be closed, following the
    /// rule that spreads the clients evenly over the new list.
    pub(crate) fn replace(&mut self, hosts: Vec<Host>, now: Instant) -> bool {
        let stays = |host: &Host| hosts.contains(host);
        self.known.retain(|(host, _)| stays(host));
        self.confirmed.retain(|(host, _)| stays(host));
        self.dials.retain(|dial| stays(&dial.host));
        self.lookups.retain(|lookup| stays(&lookup.host));
        self.preferred = self.preferred.take().filter(|(host, _)| stays(host));
        self.probing.invalidate();
        self.diagnosis.retain(stays);
        if !self.hosts.hosts().iter().all(stays) {
            self.leader_behind_since = None;
        }
        let current = match &self.stage {
            Stage::Handshake(server) | Stage::Connected(server) => Some(server.host.clone()),
            Stage::Idle | Stage::Dialing => None,
        };
        // The pause belonged to the old list, and a removed host must not delay the new ones.
        let old = std::mem::replace(&mut self.round, Round::new(hosts.len(), now));
        self.round.addresses = old.addresses.into_iter().filter(|(host, _)| stays(host)).collect();
        self.round.is_first = old.is_first;
        // For a client that is already moving, the rule looks at its next server instead of this
        // one.
        let is_removed = current.as_ref().is_some_and(|host| !stays(host));
        let moves = self.hosts.replace(hosts, current.as_ref()) && current.is_some();
        self.failures.replace(self.hosts.hosts());
        // A program may set its list every few seconds, which must not postpone the lookups.
        let planned = self.resolve_at;
        self.plan_ahead(now);
        self.resolve_at = self.resolve_at.map(|at| planned.unwrap_or(at));
        moves || is_removed
    }

    /// Returns the hosts in the order in which they are tried.
    pub(crate) fn hosts(&self) -> &[Host] {
        self.hosts.hosts()
    }

    /// Returns each host that has failed so far, with the reason.
    pub(crate) fn tried(&self) -> Vec<FailedHost> {
        let in_handshake = match &self.stage {
            Stage::Handshake(server) => {
                Some((&server.host, "connected, but the server does not respond"))
            }
            _ => None,
        };
        let dialed = self.dials.iter().map(|dial| (&dial.host, dial.state));
        let looked_up = self.lookups.iter().map(|l| (&l.host, STILL_RESOLVING));
        let mut tried = self.failures.list(in_handshake.into_iter().chain(dialed).chain(looked_up));
        self.diagnosis.explain(&mut tried);
        tried
    }

    /// Returns [`tried`](Self::tried) if it may have changed since the last call. The list is empty
    /// while there is a connection.
    pub(crate) fn tried_if_changed(&mut self) -> Option<Vec<FailedHost>> {
        let tried = |search: &Self| if search.is_connected() { Vec::new() } else { search.tried() };
        std::mem::take(&mut self.has_news).then(|| tried(self))
    }

    fn note(&mut self, host: &Host, why: Reason) {
        self.has_news = true;
        // The connection to a host that was removed from the list ends afterwards.
        if !self.hosts.hosts().contains(host) {
            return;
        }
        let is_last = !self.is_tried(host);
        self.failures.note(host, why, is_last);
    }
}

/// How long an address may take to accept a connection.
pub(crate) const DIAL_MAX: Duration = Duration::from_secs(5);

pub(crate) const STILL_CONNECTING: &str = "still connecting";

/// The period over which the clients of a failed server turn to the others. With a thousand
/// clients, that is four per millisecond, and each one is connected again after an eighth of a
/// second on average.
const SPREAD: Duration = Duration::from_millis(250);

/// How long a connection lasts before the first of the other names is resolved, and the time
/// between two of them. Many clients are done sooner. Each failure doubles it, up to
/// [`MAX_RESOLVE_PAUSE`].
const RESOLVE_AHEAD: Duration = Duration::from_secs(10);
const MAX_RESOLVE_PAUSE: Duration = Duration::from_secs(3600);

/// Shorter outages are reported only through the session states.
const REPORT_AFTER: Duration = Duration::from_secs(10);

/// A connection that lasted this long ends the series of failures before it.
const GOOD_AFTER: Duration = Duration::from_secs(1);

/// After this many short connections in a row, a server that cuts one is no longer tried first.
const MAX_SHORT_CONNECTIONS: u32 = 3;

#[cfg(test)]
mod tests;
