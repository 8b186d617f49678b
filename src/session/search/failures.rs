//! Why the hosts have failed, and whether the client should keep waiting.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use crate::error::{FailedHost, Reason};
use crate::session::hosts::Host;
use crate::session::search::step::Step;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Failures {
    /// The last failure of each host since the last connection.
    last: Vec<(Host, Reason)>,
    /// Why the latest lookup of a name has returned no address.
    lookups: HashMap<Host, String>,
    /// The hosts that may still be found to work before [`Step::EachFailed`].
    untried: Vec<Host>,
    /// The addresses at which an attempt has timed out since the hosts were last expected to work.
    silent: HashSet<SocketAddr>,
    /// The number of rounds in a row in which every failure was permanent.
    unrecoverable_rounds: u32,
    /// The kinds of failures in this round.
    kinds: Kinds,
}

/// What the failures of a round have in common.
#[derive(Debug, Default)]
struct Kinds {
    any: bool,
    /// Whether one of them may be temporary.
    may_pass: bool,
    /// Whether one of them is anything other than a refusal of the client's identity.
    others: bool,
    /// The hosts with a permanent failure.
    permanent: HashSet<Host>,
}

impl Failures {
    pub(super) fn new(hosts: &[Host]) -> Self {
        let last = Vec::new();
        let untried = hosts.to_vec();
        Self {
            last,
            lookups: HashMap::new(),
            untried,
            silent: HashSet::new(),
            unrecoverable_rounds: 0,
            kinds: Kinds::default(),
        }
    }

    /// Records a failure. `is_last` is whether the host has no other address to try in this round.
    pub(super) fn note(&mut self, host: &Host, why: Reason, is_last: bool) {
        if is_last {
            self.untried.retain(|untried| untried != host);
        }
        let Kinds { any, may_pass, others, permanent } = &mut self.kinds;
        *any = true;
        *may_pass |= why.failure.may_pass();
        *others |= !why.failure.is_refusal();
        if !why.failure.may_pass() {
            permanent.insert(host.clone());
        } else if permanent.contains(host) {
            // A refused connection at another address of the name must not hide a wrong password.
            return;
        }
        match self.last.iter_mut().find(|(known, _)| known == host) {
            Some((_, last)) => *last = why,
            None => self.last.push((host.clone(), why)),
        }
    }

    /// Records why a lookup has failed, or that it has succeeded.
    pub(super) fn note_lookup(&mut self, host: &Host, failure: Option<String>) {
        match failure {
            Some(why) => self.lookups.insert(host.clone(), why),
            None => self.lookups.remove(host),
        };
    }

    /// Records that a lookup takes long. The error of the one before it says more.
    pub(super) fn note_silent_lookup(&mut self, host: &Host) {
        self.lookups.entry(host.clone()).or_insert_with(|| STILL_RESOLVING.into());
    }

    pub(super) fn note_silent(&mut self, address: SocketAddr) {
        self.silent.insert(address);
    }

    pub(super) fn was_silent(&self, address: SocketAddr) -> bool {
        self.silent.contains(&address)
    }

    /// Whether each host has failed since it was last [expected](Self::expect) to work.
    pub(super) fn are_complete(&self) -> bool {
        self.untried.is_empty()
    }

    /// Expects the hosts to work until they fail again.
    pub(super) fn expect(&mut self, hosts: &[Host]) {
        self.untried = hosts.to_vec();
        self.silent.clear();
    }

    /// Records that a server has accepted the client.
    pub(super) fn connected(&mut self) {
        self.last.clear();
        self.lookups.clear();
        self.unrecoverable_rounds = 0;
    }

    pub(super) fn replace(&mut self, hosts: &[Host]) {
        self.last.retain(|(host, _)| hosts.contains(host));
        self.lookups.retain(|host, _| hosts.contains(host));
        self.unrecoverable_rounds = 0;
        self.begin_round();
        self.expect(hosts);
    }

    pub(super) fn begin_round(&mut self) {
        self.kinds = Kinds::default();
    }

    /// Returns [`Step::Unrecoverable`] if waiting cannot help after this round. An attempt that is
    /// still running may succeed.
    ///
    /// A name may stand for many servers although it has one address at a time. So names are tried
    /// in several rounds: one server that refuses the client says nothing about the others.
    pub(super) fn unrecoverable(&mut self, hosts: &[Host], is_running: bool) -> Option<Step> {
        let Kinds { any, may_pass, others, .. } = self.kinds;
        let is_unrecoverable = any && !may_pass && !is_running;
        self.unrecoverable_rounds =
            if is_unrecoverable { self.unrecoverable_rounds + 1 } else { 0 };
        let is_name = |host: &Host| host.name.parse::<IpAddr>().is_err();
        let rounds = if hosts.iter().any(is_name) { ROUNDS_BY_NAME } else { 1 };
        (self.unrecoverable_rounds >= rounds).then_some(Step::Unrecoverable { refused: !others })
    }

    /// Returns each host that has failed, and those of `running` that have not, with the reason.
    pub(super) fn list<'a>(
        &self,
        running: impl Iterator<Item = (&'a Host, &'a str)>,
    ) -> Vec<FailedHost> {
        let mut tried = self.last.clone();
        for (host, why) in running {
            if !tried.iter().any(|(known, _)| known == host) {
                tried.push((host.clone(), why.into()));
            }
        }
        let failed = |(host, Reason { failure, why }): (Host, _)| {
            let why = match self.lookups.get(&host) {
                Some(lookup) if *lookup != why => format!("{lookup}; at its last address: {why}"),
                _ => why,
            };
            FailedHost { host: host.to_string(), failure, why }
        };
        tried.into_iter().map(failed).collect()
    }
}

/// How many rounds in a row must fail permanently before hosts with names count as unusable.
const ROUNDS_BY_NAME: u32 = 3;

pub(super) const STILL_RESOLVING: &str = "the host name is still being resolved";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ConnectFailure;

    fn hosts(name: &str) -> [Host; 1] {
        [Host { name: name.into(), port: 2181 }]
    }

    /// Returns after how many rounds of rejections the failure counts as unrecoverable.
    fn rounds_until_unrecoverable(failures: &mut Failures, hosts: &[Host]) -> Option<u32> {
        (1..10).find(|_| {
            failures.note(&hosts[0], Reason::new(ConnectFailure::Credentials, "rejected"), true);
            let unrecoverable = failures.unrecoverable(hosts, false);
            failures.begin_round();
            unrecoverable.is_some()
        })
    }

    #[test]
    fn address_has_one_round_and_a_name_several_after_each_connection() {
        for (hosts, rounds) in [(hosts("10.0.0.1"), 1), (hosts("zk"), ROUNDS_BY_NAME)] {
            let mut failures = Failures::new(&hosts);
            assert_eq!(rounds_until_unrecoverable(&mut failures, &hosts), Some(rounds));
            failures.connected();
            assert_eq!(rounds_until_unrecoverable(&mut failures, &hosts), Some(rounds));
        }
    }

    #[test]
    fn refusal_is_not_hidden_by_a_dead_address_in_the_same_round() {
        let hosts = hosts("zk");
        let mut failures = Failures::new(&hosts);
        let why = |failures: &Failures| failures.list([].into_iter()).remove(0).why;
        failures.note(&hosts[0], Reason::new(ConnectFailure::Credentials, "rejected"), false);
        failures.note(&hosts[0], "down".into(), true);
        assert_eq!(why(&failures), "rejected");
        failures.begin_round();
        failures.note(&hosts[0], "down".into(), true);
        assert_eq!(why(&failures), "down");
    }

    #[test]
    fn silent_address_counts_again_when_the_hosts_are_expected_to_work() {
        let hosts = hosts("zk");
        let address = SocketAddr::new([10, 0, 0, 1].into(), 2181);
        let mut failures = Failures::new(&hosts);
        failures.note_silent(address);
        failures.expect(&hosts);
        assert!(!failures.was_silent(address));
    }

    #[test]
    fn failures_of_the_old_hosts_do_not_count_for_the_new_ones() {
        let old = hosts("old");
        let new = hosts("new");
        let mut failures = Failures::new(&old);
        rounds_until_unrecoverable(&mut failures, &old);
        failures.note(&old[0], "refused".into(), true);
        failures.replace(&new);
        assert!(!failures.are_complete());
        assert_eq!(rounds_until_unrecoverable(&mut failures, &new), Some(ROUNDS_BY_NAME));
    }
}
