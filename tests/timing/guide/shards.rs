//! The program of `guide::tasks::shards`.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::PartitionState::Acquired;
use zookeeper_blocking::recipes::{Modeled, Partitioner, lock::Hold, value::Codec};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, Code, RecipeError, Result};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::eventually;

include!("programs/shards.rs");

fn await_owners(servers: &Ensemble, owners: [&str; 4]) {
    let owner = |shard| text_of(servers, &format!("/app/results/{shard}"));
    eventually(&format!("{owners:?}"), LIMIT, || [0, 1, 2, 3].map(owner) == owners);
}

#[test]
fn member_that_may_not_write_leaves_its_shards_to_the_others() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let writer = only_writer_of(servers, "/app/results/0");
        let stop_ann = start(servers.client().expect("serves"), "ann").expect("started");
        let stop_bob = start(writer, "bob").expect("started");
        await_owners(servers, ["bob"; 4]);
        assert_eq!(stop_ann().expect_err("refused").code(), Some(Code::NoAuth));
        stop_bob().expect("stopped");
    });
}

#[test]
fn member_gets_its_shards_back_after_a_partition() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let network = servers.proxy().expect("a port");
        let stop_ann = start(network.client().expect("serves"), "ann").expect("started");
        let stop_bob = start(servers.client().expect("serves"), "bob").expect("started");
        await_owners(servers, ["ann", "bob", "ann", "bob"]);
        network.partition();
        await_owners(servers, ["bob"; 4]);
        network.heal();
        await_owners(servers, ["ann", "bob", "ann", "bob"]);
        stop_ann().and(stop_bob()).expect("stopped");
    });
}

#[test]
fn member_can_be_stopped_while_it_waits_for_a_share() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        // Two members with one name get no shards.
        let members = [(); 2].map(|()| start(servers.client().expect("serves"), "ann"));
        thread::sleep(Duration::from_secs(5));
        for stop in members {
            stop.expect("started")().expect("stopped");
        }
    });
}
