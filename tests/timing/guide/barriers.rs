//! The batch in rounds of `guide::tasks::barriers`.

use std::sync::Mutex;
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{Counter, DataWatch};
use zookeeper_blocking::testing::{Ensemble, Proxy};
use zookeeper_blocking::{Client, Code, Error, Result};

use crate::in_virtual_time;

include!("programs/barriers.rs");

const SECOND: Duration = Duration::from_secs(1);

/// Runs the batch, and checks that no worker begins a round early. The first worker is the fastest,
/// and is behind a proxy. `fault` hits it before the others have started, while it works in round 1,
/// or while it waits there.
fn survives(fault: fn(&Ensemble, &Proxy, &Client)) {
    for fault_at in [3 * SECOND, 13 * SECOND, 16 * SECOND] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder());
            let network = servers.proxy().expect("a port");
            let clients = [network.client(), servers.client(), servers.client()];
            let clients = clients.map(|client| client.expect("serves"));
            let finished = &Mutex::new(Vec::new());
            let count = || finished.lock().expect("no panic").len();
            thread::scope(|threads| {
                for ((zk, name), seconds) in clients.iter().zip(WORKERS).zip([2, 6, 7]) {
                    let work = move |round| {
                        assert!(count() >= WORKERS.len() * round as usize, "{name} is early");
                        sleep(seconds * SECOND);
                        finished.lock().expect("no panic").push(round);
                    };
                    threads.spawn(move || {
                        sleep((seconds - 2) * SECOND);
                        run_batch(zk, name, work).expect("finished");
                    });
                }
                sleep(fault_at);
                fault(servers, &network, &clients[0]);
            });
            assert_eq!(
                *finished.lock().expect("no panic"),
                [0, 1, 2, 3].map(|it| [it; 3]).concat()
            );
        });
    }
}

#[test]
fn batch_survives_an_expiry() {
    survives(|servers, _, zk| servers.expire(zk.session_id()).expect("the session lives"));
}

#[test]
fn batch_survives_a_partition_that_the_session_outlasts() {
    survives(|_, network, _| {
        network.partition();
        sleep(7 * SECOND);
        network.heal();
    });
}

#[test]
fn batch_survives_a_partition_that_outlasts_the_session() {
    survives(|_, network, _| {
        network.partition();
        sleep(90 * SECOND);
        network.heal();
    });
}

#[test]
fn batch_fails_if_a_worker_may_not_write_its_counter() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        super::only_writer_of(servers, "/batch/ann");
        let ended = run_batch(&servers.client().expect("serves"), WORKERS[0], drop);
        assert_eq!(ended.expect_err("refused").code(), Some(Code::NoAuth));
    });
}

#[test]
fn worker_that_is_started_again_continues_with_its_first_unfinished_round() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let client = || servers.client().expect("serves");
        thread::scope(|threads| {
            for name in &WORKERS[1..] {
                threads.spawn(|| run_batch(&client(), name, drop).expect("finished"));
            }
            let dying = client();
            let die_in_round_2 = |round| {
                if round == 2 {
                    dying.detach().expect("connected");
                }
            };
            run_batch(&dying, WORKERS[0], die_in_round_2).expect_err("its client has ended");

            let rounds = Mutex::new(Vec::new());
            let record = |round| {
                rounds.lock().expect("no panic").push(round);
            };
            run_batch(&client(), WORKERS[0], record).expect("finished");
            assert_eq!(*rounds.lock().expect("no panic"), [2, 3]);
        });
    });
}
