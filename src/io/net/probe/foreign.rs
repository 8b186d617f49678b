//! Proof that the hosts of a connect string are not one ensemble.
//!
//! Two addresses may lead to the same server, a server may restart with other data or in another
//! mode, and a leader that was replaced does not notice that at once. None of that may cause a
//! warning. So all servers are sampled in turn, several times. A server counts only if its role
//! stays the same and its counters (zxid and received packets) never fall. Two such servers are not
//! one ensemble if:
//!
//! * one is standalone, and the other is a member of a quorum; or
//! * both are standalone, or both lead the same epoch, and they are not the same server. The
//!   counters of one server only grow. So two addresses are different servers if the counters fall
//!   from one address to the other in each round.
//!
//! Two ensembles in different epochs look like a change of the leader, and are not reported.

use std::net::SocketAddr;
use std::time::Instant;

use super::srvr::{PROBE_REPLY_TIMEOUT, ServerRole, ServerStatus};
use crate::io::net::four_letter::{self, srvr_field};
use crate::security::Security;
use crate::session::hosts::Host;
use crate::session::probing::ProbeResult;

/// One reply to `srvr`.
#[derive(Clone, Copy, Debug)]
struct Sample {
    role: ServerRole,
    zxid: i64,
    /// The number of packets that the server has received.
    packets_received: u64,
}

pub(super) fn check_ensemble(hosts: &[Host], security: &Security) -> ProbeResult {
    let mut servers: Vec<(&Host, SocketAddr, Vec<Sample>)> = Vec::new();
    for host in hosts {
        let addresses = four_letter::addresses_of(host).unwrap_or_default();
        servers.extend(addresses.into_iter().map(|address| (host, address, Vec::new())));
    }
    for _ in 0..SAMPLE_ROUNDS {
        servers.retain_mut(|(host, address, samples)| {
            let deadline = Instant::now() + PROBE_REPLY_TIMEOUT;
            let answer = four_letter::query_at(*address, host, "srvr", deadline, security);
            let sample = answer.ok().as_deref().and_then(Sample::parse);
            samples.extend(sample);
            sample.is_some()
        });
    }
    for (at, (first, _, of_first)) in servers.iter().enumerate() {
        for (second, _, of_second) in servers.iter().skip(at + 1) {
            if let Some(proof) = find_proof(of_first, of_second) {
                return ProbeResult::NotOneEnsemble(format!("of {first} and {second}, {proof}"));
            }
        }
    }
    ProbeResult::Inconclusive
}

/// Returns the proof that two servers are not in one ensemble, or `None` if their samples prove
/// nothing. In each round, `first` was sampled before `second`.
fn find_proof(first: &[Sample], second: &[Sample]) -> Option<&'static str> {
    let one = first_if_stable(first)?;
    let other = first_if_stable(second)?;
    let falls = |from: &[Sample], to: &[Sample]| from.iter().zip(to).all(|(a, b)| a.exceeds(b));
    let are_different = falls(first, second) || falls(second, first.get(1..)?);
    match (one.role, other.role) {
        (ServerRole::Standalone, ServerRole::Standalone) if are_different => {
            Some("each is a standalone server")
        }
        (ServerRole::Standalone, ServerRole::Standalone) => None,
        (ServerRole::Standalone, _) | (_, ServerRole::Standalone) => {
            Some("one is a standalone server, and the other belongs to a quorum")
        }
        // The zxids of ClickHouse Keeper have no epoch.
        (ServerRole::Leader, ServerRole::Leader)
            if are_different && one.epoch() == other.epoch() && one.epoch() > 0 =>
        {
            Some("each is a leader")
        }
        _ => None,
    }
}

/// Returns the first sample, or `None` if the later samples show a restart, a new epoch or a new
/// role.
fn first_if_stable(samples: &[Sample]) -> Option<&Sample> {
    let continues =
        |a: &Sample, b: &Sample| a.role == b.role && a.epoch() == b.epoch() && !a.exceeds(b);
    if samples.is_sorted_by(continues) { samples.first() } else { None }
}

impl Sample {
    fn parse(srvr: &str) -> Option<Self> {
        let ServerStatus::Serving(role, zxid) = ServerStatus::parse(srvr) else { return None };
        Some(Self { role, zxid, packets_received: srvr_field(srvr, "Received")?.parse().ok()? })
    }

    /// Whether this sample's zxid or packet count is higher than in `later`. If so, the two samples
    /// cannot come from one server.
    fn exceeds(&self, later: &Self) -> bool {
        self.zxid > later.zxid || self.packets_received > later.packets_received
    }

    fn epoch(&self) -> i64 {
        self.zxid >> 32
    }
}

/// How many times each server is sampled.
const SAMPLE_ROUNDS: usize = 3;

#[cfg(test)]
mod tests {
    use super::ServerRole::{Leader, Learner, Standalone};
    use super::*;

    const EPOCH: i64 = 1 << 32;

    fn server(role: ServerRole, zxids: [i64; SAMPLE_ROUNDS]) -> [Sample; SAMPLE_ROUNDS] {
        zxids.map(|zxid| Sample { role, zxid, packets_received: 0 })
    }

    #[test]
    fn standalone_server_beside_another_and_two_leaders_of_one_epoch_are_proof() {
        let counting = |from: u64| {
            [0, 1, 2].map(|n| Sample { role: Standalone, zxid: 5, packets_received: from + n })
        };
        for (one, other) in [
            (server(Standalone, [1, 2, 3]), server(Standalone, [7, 8, 9])),
            (counting(10), counting(20)),
            (server(Standalone, [1; 3]), server(Learner, [EPOCH; 3])),
            (server(Leader, [EPOCH + 1; 3]), server(Leader, [EPOCH + 2; 3])),
        ] {
            assert!(
                find_proof(&one, &other).is_some() && find_proof(&other, &one).is_some(),
                "{one:?} {other:?}"
            );
        }
    }

    #[test]
    fn what_one_ensemble_can_answer_is_no_proof() {
        let mut joins = server(Learner, [EPOCH; 3]);
        joins[0] = Sample { role: Standalone, zxid: 4, packets_received: 0 };
        for (what, one, other) in [
            ("two addresses", server(Standalone, [1, 3, 5]), server(Standalone, [2, 4, 6])),
            ("an idle server", server(Leader, [EPOCH; 3]), server(Leader, [EPOCH; 3])),
            ("an early restore", server(Standalone, [9, 1, 1]), server(Standalone, [1, 1, 1])),
            ("a late restore", server(Standalone, [9, 9, 9]), server(Standalone, [9, 9, 1])),
            ("a server that joins a quorum", joins, server(Learner, [EPOCH; 3])),
            ("a replaced leader", server(Leader, [EPOCH + 9; 3]), server(Leader, [2 * EPOCH; 3])),
            ("ClickHouse Keeper", server(Leader, [5; 3]), server(Leader, [9; 3])),
            ("a follower that lags", server(Leader, [EPOCH + 9; 3]), server(Learner, [EPOCH; 3])),
        ] {
            assert_eq!(find_proof(&one, &other), None, "{what}");
        }
    }
}
