//! The promises of the recipes that `nemesis.rs` does not cover, under the same faults, all at
//! once: queues, counters, membership, watches and caches, read-write locks and double barriers.
//!
//! Four clients use three servers, each through its own proxies. Each round has one fault.
//! Connections are cut or delayed, or lose replies; or they are dead or refused for longer than the
//! session timeout. Or a server, which may be the leader, is killed (-9) and restarted, or paused
//! (SIGSTOP).
//!
//! `ZK_TEST_ROUNDS` says how many rounds (30 by default, in each of two tests: about 20 s). Further
//! rounds follow until each workload has reached its goals.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::{CreateMode, RetryPolicy};

use crate::ensemble::counters::Counters;
use crate::ensemble::fault_injection::{Lines, Upsets, rounds, torment};
use crate::ensemble::locks_and_barriers::{Readers, Rounds};
use crate::ensemble::members::Members;
use crate::ensemble::queues::Queues;
use crate::ensemble::watches::Watches;
use crate::ensemble::workload::{CLIENTS, Goal, Workload, unless_interrupted, until_done};
use crate::fixtures::clients;
use crate::fixtures::clients::{catch_up, patience};
use crate::fixtures::faults::{await_connected, figure};
use crate::fixtures::locks::ms;
use crate::fixtures::queues::{DELAY, ID, LOCKING, PLAIN, PRIORITY};
use crate::fixtures::replay::committed;
use crate::support::server::Ensemble;
use crate::support::wait::{OverWhenDropped, eventually, scaled};

#[test]
#[ignore = "takes long; use scripts/test"]
fn recipes_keep_their_promises_while_servers_are_killed() {
    recipes_keep_their_promises();
}

/// The same once more, side by side with the first: a round mostly waits.
#[test]
#[ignore = "takes long; use scripts/test"]
fn recipes_keep_their_promises_in_another_ensemble() {
    recipes_keep_their_promises();
}

fn recipes_keep_their_promises() {
    let started = Instant::now();
    let ensemble = Ensemble::start(3);
    let witness = clients::connect(&ensemble.connect_string()).expect("serves");
    witness.create("/play", b"", CreateMode::Persistent).expect("new");
    // On a busy machine, the servers may hold an election without any fault.
    let witness = witness.with_retry(RetryPolicy::default().idempotent());
    let lines: Vec<_> = (0..CLIENTS).map(|_| Lines::new(&ensemble)).collect();
    let connect = |lines: &Lines| {
        let builder = clients::builder(&lines.connect_string()).session_timeout(ms(1_000));
        builder
            .call_timeout(scaled(ms(3_000)))
            .connect_timeout(3 * patience())
            .connect()
            .expect("serves")
    };
    let clients: Vec<_> = lines.iter().map(connect).collect();
    let mut workloads: Vec<Box<dyn Workload>> = Vec::new();
    for sort in [PLAIN, PRIORITY, DELAY, ID, LOCKING] {
        workloads.push(Box::new(Queues::new(sort, &clients)));
    }
    workloads.push(Box::new(Counters::new(&clients, &witness)));
    workloads.push(Box::new(Readers::new(&clients, &witness)));
    workloads.push(Box::new(Rounds::new(&clients, &witness)));
    workloads.push(Box::new(Members::new(&clients)));
    workloads.push(Box::new(Watches::new(&clients, &witness)));
    let (over, begun, rounds) = (AtomicBool::new(false), AtomicUsize::new(0), rounds(30));
    let turns = AtomicUsize::new(0);
    thread::scope(|scope| {
        let ended = OverWhenDropped(&over);
        for workload in &workloads {
            for who in 0..CLIENTS {
                let (over, turns) = (&over, &turns);
                scope.spawn(move || {
                    while !over.load(Ordering::SeqCst) {
                        workload.turn(who);
                        turns.fetch_add(1, Ordering::SeqCst);
                        thread::sleep(ms(fastrand::u64(..40)));
                    }
                });
            }
        }
        let is_over = || {
            let extra_round = begun.fetch_add(1, Ordering::SeqCst).checked_sub(rounds);
            extra_round.is_some_and(|extra_round| reaches_goals(&workloads, extra_round))
        };
        let faults = torment(&ensemble, &lines, &Upsets::default(), is_over);
        figure("ensemble: faults", faults);
        drop(ended);
    });
    figure("ensemble: rounds, time, turns", (rounds, started.elapsed(), turns));
    clients.iter().for_each(await_connected);
    until_done(|| catch_up(&witness));
    for workload in &workloads {
        workload.settle(&witness);
    }
    for client in &clients {
        unless_interrupted(client.close_timeout(patience()));
    }
    // A session that could not be closed expires.
    eventually("no ephemeral node is left", patience(), || {
        let mut nodes = witness.walk("/play").into_iter();
        nodes.all(|node| node.is_ok_and(|(_, _, stat)| stat.ephemeral_owner == 0))
    });
    witness.sync("/").expect("answered");
    let log = committed(ensemble.nodes());
    figure("ensemble: transactions", log.len());
    for workload in &workloads {
        workload.judge(&log);
    }
}

/// Waits for the goals of all workloads before a further round, and returns whether they are reached.
///
/// Each round waits a second longer than the one before, so that a slow machine also gets work done
/// between two faults.
fn reaches_goals(workloads: &[Box<dyn Workload>], extra_round: usize) -> bool {
    /// Five threads cause faults, so these rounds take more than five minutes.
    const MAX_EXTRA_ROUNDS: usize = 60;
    let end = Instant::now() + Duration::from_secs(extra_round as u64);
    loop {
        let goals: Vec<_> = workloads.iter().flat_map(|workload| workload.goals()).collect();
        let missing: Vec<_> = goals.iter().filter_map(Goal::missing).collect();
        if missing.is_empty() {
            return true;
        }
        assert!(extra_round < MAX_EXTRA_ROUNDS, "the workloads make no progress: {missing:?}");
        if Instant::now() >= end {
            figure("ensemble: one more round for", missing);
            return false;
        }
        thread::sleep(ms(100));
    }
}
