//! The steps of one round: which address is tried next, and when the round is over.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use crate::session::hosts::Host;
use crate::session::search::{
    DIAL_MAX, Dial, Lookup, Round, STILL_CONNECTING, Search, Stage, Step,
};

impl Round {
    pub(super) fn new(hosts: usize, begins: Instant) -> Self {
        Self {
            begins,
            addresses: VecDeque::new(),
            others: begins,
            left: hosts,
            overtaken: VecDeque::new(),
            next_dial: begins,
            is_first: false,
            is_slow: false,
        }
    }
}

impl Search {
    /// Returns the time at which the next address is tried or the next host has its turn.
    pub(super) fn start(&self) -> Option<Instant> {
        let Round { begins, addresses, others, left, overtaken, .. } = &self.round;
        let next = self.round.next_dial.max(*begins);
        if !addresses.is_empty() {
            Some(next)
        } else if *left > 0 || !overtaken.is_empty() {
            Some(next.max(*others))
        } else {
            None
        }
    }

    /// Takes the next step of the round. Returns `None` if it failed at once.
    pub(super) fn start_next(&mut self, now: Instant) -> Option<Step> {
        let round = &mut self.round;
        if let Some((host, address)) = round.addresses.pop_front() {
            return self.dial(host, address, now);
        }
        if round.left == 0 {
            let (host, address) = round.overtaken.pop_front()?;
            return self.dial(host, address, now);
        }
        round.left -= 1;
        let host = self.hosts.next();
        if let Ok(ip) = host.name.parse::<IpAddr>() {
            let address = SocketAddr::new(ip, host.port);
            return self.dial(host, address, now);
        }
        if self.lookups.iter().any(|lookup| lookup.host == host) {
            self.on_silent_lookup(&host, now);
            return None;
        }
        self.lookups.push(Lookup { host: host.clone(), awaited: Some(now + NAME_SERVER_SILENT) });
        self.round.next_dial = now + self.head_start();
        Some(Step::Resolve(host))
    }

    /// Resolves a name that has no known address, while there is a connection. If the name server
    /// and the connection fail together, no session is lost as long as another server can be
    /// reached.
    pub(super) fn resolve_ahead(&mut self, now: Instant) -> Option<Step> {
        // Any of them, because some may never be resolved.
        let host = self.rng.choice(self.unknown_names())?;
        self.lookups.push(Lookup { host: host.clone(), awaited: None });
        self.plan_ahead(now);
        Some(Step::Resolve(host))
    }

    /// Decides when to [resolve](Self::resolve_ahead) the next name.
    pub(super) fn plan_ahead(&mut self, now: Instant) {
        let is_needed =
            matches!(self.stage, Stage::Connected(_)) && !self.unknown_names().is_empty();
        self.resolve_at = is_needed.then(|| now + self.resolve_pause);
    }

    fn unknown_names(&self) -> Vec<Host> {
        let is_unknown = |host: &&Host| {
            host.name.parse::<IpAddr>().is_err()
                && !self.known.iter().any(|(known, _)| known == *host)
                && !self.lookups.iter().any(|lookup| lookup.host == **host)
        };
        self.hosts.hosts().iter().filter(is_unknown).cloned().collect()
    }

    /// Connects to the address, unless an attempt of an earlier round is still running there.
    ///
    /// If there is no other address, it may belong to a load balancer, and lead to another server
    /// now. A running attempt then prevents a new one only if the server has accepted it, or if it
    /// is being prepared. Even so, a second attempt starts once the first has used a quarter of the
    /// session's remaining time. The same applies to a preparation at any address: the preparations
    /// for all hosts may be waiting for requests that the KDC has lost.
    fn dial(&mut self, host: Host, address: SocketAddr, now: Instant) -> Option<Step> {
        if !self.may_use(&host, address, now) {
            return None;
        }
        let may_differ = self.count_addresses() == 1;
        let is_silent = |dial: &Dial| dial.awaited.is_none() && dial.give_up <= now + DIAL_MAX;
        let is_running = |dial: &&Dial| dial.address == address && !(may_differ && is_silent(dial));
        let is_late = |dial: &Dial| {
            let may_help = may_differ || dial.state != STILL_CONNECTING;
            let over = self.session_over.filter(|over| may_help && now < *over);
            over.is_some_and(|over| {
                now >= dial.since + over.saturating_duration_since(dial.since) / 4
            })
        };
        let mut running = self.dials.iter().filter(is_running);
        if running.next().is_some_and(|first| !is_late(first)) || running.next().is_some() {
            return None;
        }
        let id = self.next_id;
        self.next_id = self.next_id.wrapping_add(1).max(1);
        let awaited = Some(now + DIAL_AWAITED);
        let give_up = now + DIAL_MAX;
        self.dials.push(Dial {
            id,
            host: host.clone(),
            address,
            since: now,
            was_confirmed: self.is_confirmed(&host, address),
            awaited,
            give_up,
            state: STILL_CONNECTING,
        });
        self.round.next_dial = now + self.head_start();
        Some(Step::Dial { id, host, address })
    }

    /// Ends connection attempts that take too long, and the round's waits for attempts and lookups.
    pub(super) fn give_up_late(&mut self, now: Instant) {
        while let Some(at) = self.dials.iter().position(|dial| now >= dial.give_up) {
            let dial = self.dials.swap_remove(at);
            self.timed_out(&dial);
        }
        for dial in &mut self.dials {
            dial.awaited = dial.awaited.filter(|until| now < *until);
        }
        let is_late = |lookup: &&mut Lookup| lookup.awaited.is_some_and(|until| now >= until);
        while let Some(lookup) = self.lookups.iter_mut().find(is_late) {
            lookup.awaited = None;
            let host = lookup.host.clone();
            self.on_silent_lookup(&host, now);
        }
    }

    /// Records that an attempt has failed before its time limit.
    pub(super) fn failed_quickly(&mut self, host: Host, address: SocketAddr) {
        self.forget_quick(address);
        self.quick.push((host, address));
    }

    /// Records that a server has not replied to the handshake in time. Servers that were down or
    /// had no quorum are tried again first. They may have been counting down the session's timeout
    /// meanwhile, and what is left of it is too short for a second such wait.
    pub(super) fn was_too_slow(&mut self, address: SocketAddr) {
        self.round.is_slow = true;
        self.useless.get_or_insert(address);
        self.forget_quick(address);
        while let Some(server) = self.quick.pop() {
            self.round.addresses.retain(|other| *other != server);
            self.round.addresses.push_front(server);
        }
    }

    /// Forgets the quick failure of this address, and of those that no longer belong to a host.
    fn forget_quick(&mut self, address: SocketAddr) {
        self.quick.retain(|(host, other)| {
            let has_moved =
                self.known.iter().any(|(name, all)| name == host && !all.contains(other));
            *other != address && !has_moved && self.hosts.hosts().contains(host)
        });
    }

    /// Records that an attempt has ended without an answer.
    pub(super) fn timed_out(&mut self, dial: &Dial) {
        self.failures.note_silent(dial.address);
        let why = if dial.state == STILL_CONNECTING {
            "the connection attempt timed out"
        } else {
            dial.state
        };
        self.note(&dial.host, why.into());
    }

    fn on_silent_lookup(&mut self, host: &Host, now: Instant) {
        self.failures.note_silent_lookup(host);
        self.use_remembered(host, now);
    }

    pub(super) fn queue(&mut self, host: &Host, mut addresses: Vec<SocketAddr>, now: Instant) {
        addresses.sort_by_key(|address| Some(*address) == self.useless);
        if !addresses.is_empty() {
            self.round.addresses.extend(addresses.into_iter().map(|a| (host.clone(), a)));
            self.round.next_dial = now;
        }
    }

    /// Whether another address of the host is being tried in this round, or will be. Those that
    /// have timed out before do not count, since one of them may be running at any time.
    pub(super) fn is_tried(&self, host: &Host) -> bool {
        let Round { addresses, overtaken, left, is_first, .. } = &self.round;
        // In the first round, the address of the lost connection comes before its host's turn.
        let mut turns = self.hosts.clone();
        let left = if *is_first { *left } else { 0 };
        let counts = |other: &Host, address| other == host && !self.failures.was_silent(address);
        addresses.iter().chain(overtaken).any(|(other, address)| counts(other, *address))
            || self.count_addresses() > 1
                && self.dials.iter().any(|dial| counts(&dial.host, dial.address))
            || (0..left).any(|_| turns.next() == *host)
    }

    /// Whether the round has nothing to start and nothing to wait for. It does not wait for slow
    /// lookups, which can take half a minute, because the other hosts must have their turns.
    pub(super) fn is_round_over(&self) -> bool {
        let waits = self.dials.iter().any(|dial| dial.awaited.is_some())
            || self.lookups.iter().any(|lookup| lookup.awaited.is_some());
        if self.start().is_some() || waits {
            return false;
        }
        // Without any address, a round would consist of a pause only, and the first resolved
        // address would have to wait for its end.
        let has_no_address = |host: &Host| {
            self.lookups.iter().any(|lookup| lookup.host == *host)
                && !self.known.iter().any(|(known, _)| known == host)
        };
        !self.hosts.hosts().iter().all(has_no_address)
    }

    /// Starts a round. The pause is counted from `since`: it limits the rate of rounds, so the time
    /// of the last connection counts as part of it.
    pub(super) fn begin_round(&mut self, since: Instant, now: Instant) {
        self.slow_rounds = if self.round.is_slow { self.slow_rounds + 1 } else { 0 };
        let pause = self.backoff.next(self.hosts.len(), &mut self.rng);
        self.round = Round::new(self.hosts.len(), now.max(since + pause));
        self.failures.begin_round();
    }

    /// Whether nothing happens until the next round begins.
    pub(crate) fn is_pausing(&self, now: Instant) -> bool {
        matches!(self.stage, Stage::Dialing)
            && now < self.round.begins
            && self.dials.is_empty()
            && self.lookups.iter().all(|lookup| lookup.awaited.is_none())
    }

    /// Ends the pause. Returns false if that has happened too often recently.
    pub(crate) fn hurry(&mut self, now: Instant) -> bool {
        let hosts = u32::try_from(self.hosts.len()).unwrap_or(u32::MAX);
        let interval = HURRY_PER_HOST.saturating_mul(hosts);
        let until = self.hurried_until.max(now) + interval;
        if until > now + interval * HURRY_BURST {
            return false;
        }
        self.hurried_until = until;
        let round = &mut self.round;
        round.others = now + round.others.saturating_duration_since(round.begins);
        round.begins = now;
        round.next_dial = now;
        true
    }

    /// Returns the head start of each address. All addresses but one may be unreachable, and the
    /// last one's turn must come within a second.
    fn head_start(&self) -> Duration {
        (Duration::from_secs(1) / u32::try_from(self.count_addresses()).unwrap_or(u32::MAX).max(1))
            .clamp(Duration::from_millis(20), Duration::from_millis(250))
    }

    /// Returns the number of known addresses. A name that was not resolved yet counts as one.
    pub(super) fn count_addresses(&self) -> usize {
        let more = self.known.iter().map(|(_, addresses)| addresses.len().saturating_sub(1));
        self.hosts.len() + more.sum::<usize>()
    }
}

/// How many rounds in a row may begin early, and the time for each host after which one more may.
const HURRY_BURST: u32 = 10;
const HURRY_PER_HOST: Duration = Duration::from_millis(100);

/// How long a round waits for it.
const DIAL_AWAITED: Duration = Duration::from_secs(1);

/// After this time, the name server counts as silent: the last known addresses are tried, and the
/// round continues. It is not zero because a changed address may belong to another ensemble by now.
const NAME_SERVER_SILENT: Duration = Duration::from_millis(100);
