//! Why the hosts have failed, and whether the client should keep waiting.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use crate::error::{ConnectError, FailedHost};
use crate::session::hosts::Host;
use crate::session::search::step::SearchStep;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct HostFailures {
    /// The last failure of each host since the last connection.
    last_failures: Vec<(Host, ConnectError)>,
    /// Why the latest lookup of a name has returned no address.
    lookup_errors: HashMap<Host, String>,
    /// The hosts that have yet to fail before [`SearchStep::EachFailed`] is due.
    untried_hosts: Vec<Host>,
    /// The addresses at which an attempt has timed out since the last [`reset`](Self::reset).
    timed_out_addresses: HashSet<SocketAddr>,
    /// The number of rounds in a row in which every failure was permanent.
    unrecoverable_rounds: u32,
    /// The kinds of failures in this round.
    round: RoundFailures,
}

/// A summary of the failures in one round.
#[derive(Debug, Default)]
struct RoundFailures {
    has_failure: bool,
    /// Whether any failure may be temporary.
    has_temporary: bool,
    /// Whether any failure had another cause than a refused login.
    has_non_refusal: bool,
    /// The hosts with a permanent failure.
    permanently_failed_hosts: HashSet<Host>,
}

impl HostFailures {
    pub(super) fn new(hosts: &[Host]) -> Self {
        let last_failures = Vec::new();
        let untried_hosts = hosts.to_vec();
        Self {
            last_failures,
            lookup_errors: HashMap::new(),
            untried_hosts,
            timed_out_addresses: HashSet::new(),
            unrecoverable_rounds: 0,
            round: RoundFailures::default(),
        }
    }

    /// Records a failure. `is_last` is true if the host has no other address to try in this round.
    pub(super) fn note(&mut self, host: &Host, why: ConnectError, is_last: bool) {
        if is_last {
            self.untried_hosts.retain(|untried| untried != host);
        }
        let RoundFailures { has_failure, has_temporary, has_non_refusal, permanently_failed_hosts } =
            &mut self.round;
        *has_failure = true;
        *has_temporary |= why.failure.is_transient();
        *has_non_refusal |= !why.failure.is_auth_refusal();
        if !why.failure.is_transient() {
            permanently_failed_hosts.insert(host.clone());
        } else if permanently_failed_hosts.contains(host) {
            // A refused connection at another address of the name must not hide a wrong password.
            return;
        }
        match self.last_failures.iter_mut().find(|(known, _)| known == host) {
            Some((_, last)) => *last = why,
            None => self.last_failures.push((host.clone(), why)),
        }
    }

    /// Records the result of a lookup. `failure` is `None` if the lookup has succeeded.
    pub(super) fn note_lookup(&mut self, host: &Host, failure: Option<String>) {
        match failure {
            Some(why) => self.lookup_errors.insert(host.clone(), why),
            None => self.lookup_errors.remove(host),
        };
    }

    /// Records that a lookup is slow. The error of an earlier lookup is kept, because it is more
    /// informative.
    pub(super) fn note_silent_lookup(&mut self, host: &Host) {
        self.lookup_errors.entry(host.clone()).or_insert_with(|| STILL_RESOLVING.into());
    }

    pub(super) fn note_timeout(&mut self, address: SocketAddr) {
        self.timed_out_addresses.insert(address);
    }

    pub(super) fn has_timed_out(&self, address: SocketAddr) -> bool {
        self.timed_out_addresses.contains(&address)
    }

    /// Whether each host has failed since the last [`reset`](Self::reset).
    pub(super) fn have_all_failed(&self) -> bool {
        self.untried_hosts.is_empty()
    }

    /// Counts all hosts as untried again.
    pub(super) fn reset(&mut self, hosts: &[Host]) {
        self.untried_hosts = hosts.to_vec();
        self.timed_out_addresses.clear();
    }

    /// Records that a server has accepted the client.
    pub(super) fn connected(&mut self) {
        self.last_failures.clear();
        self.lookup_errors.clear();
        self.unrecoverable_rounds = 0;
    }

    pub(super) fn replace(&mut self, hosts: &[Host]) {
        self.last_failures.retain(|(host, _)| hosts.contains(host));
        self.lookup_errors.retain(|host, _| hosts.contains(host));
        self.unrecoverable_rounds = 0;
        self.begin_round();
        self.reset(hosts);
    }

    pub(super) fn begin_round(&mut self) {
        self.round = RoundFailures::default();
    }

    /// Ends a round. If all failures were permanent, returns [`SearchStep::Unrecoverable`].
    /// `is_running` prevents that, because an attempt or a lookup that is still running may
    /// succeed.
    ///
    /// A name may stand for many servers although it has one address at a time. So names are tried
    /// in several rounds: one server that refuses the client says nothing about the other servers.
    pub(super) fn unrecoverable(&mut self, hosts: &[Host], is_running: bool) -> Option<SearchStep> {
        let RoundFailures { has_failure, has_temporary, has_non_refusal, .. } = self.round;
        let is_unrecoverable = has_failure && !has_temporary && !is_running;
        self.unrecoverable_rounds =
            if is_unrecoverable { self.unrecoverable_rounds + 1 } else { 0 };
        let is_name = |host: &Host| host.name.parse::<IpAddr>().is_err();
        let rounds = if hosts.iter().any(is_name) { MAX_ROUNDS_FOR_NAMES } else { 1 };
        if self.unrecoverable_rounds < rounds {
            return None;
        }
        Some(SearchStep::Unrecoverable { refused: !has_non_refusal })
    }

    /// Returns the hosts that have failed, and the hosts in `running` that have not failed yet,
    /// each with its reason.
    ///
    /// `stalled` are the hosts whose attempt is overdue before it has reached the server. What such
    /// an attempt waits for replaces a temporary failure, which is no longer the obstacle.
    pub(super) fn list<'a>(
        &self,
        running: impl Iterator<Item = (&'a Host, &'a str)>,
        stalled: &[(&Host, &str)],
    ) -> Vec<FailedHost> {
        let mut tried = self.last_failures.clone();
        for (host, ConnectError { failure, why }) in &mut tried {
            if let Some(&(_, state)) = stalled.iter().find(|(stalled, _)| *stalled == host) {
                *why =
                    if failure.is_transient() { state.into() } else { format!("{why}; {state}") };
            }
        }
        for (host, why) in running {
            if !tried.iter().any(|(known, _)| known == host) {
                tried.push((host.clone(), why.into()));
            }
        }
        let failed = |(host, ConnectError { failure, why }): (Host, _)| {
            let why = match self.lookup_errors.get(&host) {
                Some(lookup) if *lookup != why => format!("{lookup}; at its last address: {why}"),
                _ => why,
            };
            FailedHost { host: host.to_string(), failure, why }
        };
        tried.into_iter().map(failed).collect()
    }
}

/// How many rounds in a row must fail permanently before hosts with names count as unusable.
const MAX_ROUNDS_FOR_NAMES: u32 = 3;

pub(super) const STILL_RESOLVING: &str = "the host name is still being resolved";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ConnectFailure;

    fn hosts(name: &str) -> [Host; 1] {
        [Host { name: name.into(), port: 2181 }]
    }

    /// Returns after how many rounds of rejections the failure counts as unrecoverable.
    fn rounds_until_unrecoverable(failures: &mut HostFailures, hosts: &[Host]) -> Option<u32> {
        (1..10).find(|_| {
            failures.note(
                &hosts[0],
                ConnectError::new(ConnectFailure::Credentials, "rejected"),
                true,
            );
            let unrecoverable = failures.unrecoverable(hosts, false);
            failures.begin_round();
            unrecoverable.is_some()
        })
    }

    #[test]
    fn address_has_one_round_and_a_name_several_after_each_connection() {
        for (hosts, rounds) in [(hosts("10.0.0.1"), 1), (hosts("zk"), MAX_ROUNDS_FOR_NAMES)] {
            let mut failures = HostFailures::new(&hosts);
            assert_eq!(rounds_until_unrecoverable(&mut failures, &hosts), Some(rounds));
            failures.connected();
            assert_eq!(rounds_until_unrecoverable(&mut failures, &hosts), Some(rounds));
        }
    }

    #[test]
    fn refusal_is_not_hidden_by_a_dead_address_in_the_same_round() {
        let hosts = hosts("zk");
        let mut failures = HostFailures::new(&hosts);
        let why = |failures: &HostFailures| failures.list([].into_iter(), &[]).remove(0).why;
        failures.note(&hosts[0], ConnectError::new(ConnectFailure::Credentials, "rejected"), false);
        failures.note(&hosts[0], "down".into(), true);
        assert_eq!(why(&failures), "rejected");
        failures.begin_round();
        failures.note(&hosts[0], "down".into(), true);
        assert_eq!(why(&failures), "down");
    }

    #[test]
    fn stalled_attempt_replaces_a_temporary_failure_and_follows_a_permanent_one() {
        let hosts = hosts("zk");
        let mut failures = HostFailures::new(&hosts);
        for (failure, expected) in [
            (ConnectFailure::Unreachable, "no KDC"),
            (ConnectFailure::Credentials, "earlier; no KDC"),
        ] {
            failures.note(&hosts[0], ConnectError::new(failure, "earlier"), true);
            let tried = failures.list([].into_iter(), &[(&hosts[0], "no KDC")]);
            assert_eq!((tried[0].failure, &*tried[0].why), (failure, expected));
        }
    }

    #[test]
    fn silent_address_counts_again_when_the_hosts_are_expected_to_work() {
        let hosts = hosts("zk");
        let address = SocketAddr::new([10, 0, 0, 1].into(), 2181);
        let mut failures = HostFailures::new(&hosts);
        failures.note_timeout(address);
        failures.reset(&hosts);
        assert!(!failures.has_timed_out(address));
    }

    #[test]
    fn failures_of_the_old_hosts_do_not_count_for_the_new_ones() {
        let old = hosts("old");
        let new = hosts("new");
        let mut failures = HostFailures::new(&old);
        rounds_until_unrecoverable(&mut failures, &old);
        failures.note(&old[0], "refused".into(), true);
        failures.replace(&new);
        assert!(!failures.have_all_failed());
        assert_eq!(rounds_until_unrecoverable(&mut failures, &new), Some(MAX_ROUNDS_FOR_NAMES));
    }
}
