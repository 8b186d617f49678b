//! The program of `guide::tasks::shards`.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::ShardMember;
use zookeeper_blocking::recipes::{Modeled, Shards, lock::Hold, value::Codec};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Acl, Client, Permissions, Result, Version};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::eventually;

include!("programs/shards.rs");

fn create_tenants(zk: &Client) {
    (0..4).for_each(|tenant| zk.ensure_path(&format!("/app/tenants/{tenant}")).expect("new"));
}

fn await_results(servers: &Ensemble, owners: [&str; 4]) {
    let owner = |tenant| text_of(servers, &format!("/app/results/{tenant}"));
    eventually(&format!("{owners:?}"), LIMIT, || [0, 1, 2, 3].map(owner) == owners);
}

#[test]
fn bad_tenant_stops_no_other_and_recovers() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let operator = only_writer_of(servers, "/app/results/2");
        create_tenants(&operator);
        let [_ann, bob] = ["ann", "bob"].map(|name| join(&servers.client()?, name));
        thread::sleep(Duration::from_secs(60));
        for tenant in [0, 1, 3] {
            operator.set_data(&format!("/app/results/{tenant}"), "", Version::Any).expect("open");
        }
        await_results(servers, ["bob", "bob", "", "ann"]);

        bob.and_then(ShardMember::close).expect("left");
        await_results(servers, ["ann", "ann", "", "ann"]);
        operator.set_acl("/app/results/2", [Acl::world(Permissions::ALL)], 1).expect("its own");
        await_results(servers, ["ann"; 4]);
    });
}

#[test]
fn member_gets_its_tenants_back_after_a_partition() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let network = servers.proxy().expect("a port");
        let _ann = join(&servers.client().expect("serves"), "ann").expect("joined");
        let _bob = join(&network.client().expect("serves"), "bob").expect("joined");
        create_tenants(&servers.client().expect("serves"));
        await_results(servers, ["bob", "bob", "bob", "ann"]);
        network.partition();
        await_results(servers, ["ann"; 4]);
        network.heal();
        await_results(servers, ["bob", "bob", "bob", "ann"]);
    });
}
