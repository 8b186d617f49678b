//! The program of `guide::tasks::leader`.

use std::thread::sleep;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::{Member, Membership};
use zookeeper_blocking::recipes::{Election, Latch, Party, lock::Hold};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Trigger};
use zookeeper_blocking::{Client, Code, Error, Result};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::{eventually, eventually_some};

include!("programs/leader.rs");

#[test]
fn leader_that_may_not_write_the_plan_reports_that_and_lets_another_lead() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let writer = only_writer_of(servers, "/app/plan");
        let zk = servers.client().expect("serves");
        let (_member, latch) = take_part(&zk, "ann").expect("started");
        let failure = eventually_some("it steps down", LIMIT, || latch.failure());
        assert!(failure.to_string().contains("/app/plan"), "{failure}");
        sleep(Duration::from_secs(60));
        let writes = zk.stats().operations["commit"].count();
        assert!(writes <= 7, "{writes} refused writes in a minute");

        let _bob = take_part(&writer, "bob").expect("started");
        eventually("bob leads", LIMIT, || text_of(servers, "/app/plan") == "bob leads ann and bob");
    });
}

#[test]
fn leader_repeats_a_lost_write_in_the_same_term() {
    for fault in [Fault::LoseRequest, Fault::LoseReply] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder());
            let network = servers.proxy().expect("a port");
            let (_member, latch) =
                take_part(&network.client().expect("serves"), "ann").expect("started");
            eventually("ann leads", LIMIT, || text_of(servers, "/app/plan") == "ann leads ann");
            let term = latch.fence().expect("it leads");

            let lost = network.once(Trigger::new(Operation::Transaction, "/app/plan"), fault);
            let _bob = take_part(&servers.client().expect("serves"), "bob").expect("started");
            lost.wait(LIMIT).expect("it writes");
            sleep(Duration::from_secs(5));
            assert_eq!(text_of(servers, "/app/plan"), "ann leads ann and bob");
            assert_eq!(latch.fence(), Some(term));
        });
    }
}
