//! The periods of kept nodes, partitioners and barriers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{
    Cache, DoubleBarrier, Partitioner, PersistentNode, ShallowParty,
};
use zookeeper_blocking::testing::{Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Permissions, Version};

use super::env::{LIMIT, TestEnv, await_children, await_watching, is_late, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::Way;
use crate::support::wait::eventually;
use crate::support::wire::op;

/// Curator `TestPersistentTtlNode.testBasic`, `testForcedDeleteOfTouchNode`.
#[test]
fn node_with_a_time_to_live_is_touched_and_expires_when_nobody_touches_it() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let kept = PersistentNode::new(&client, "/a/node")
            .expect("legal")
            .ttl(ms(3_000))
            .keep()
            .expect("made");
        let start = Instant::now();
        while start.elapsed() < ms(7_500) {
            // As long as this is there, so is the node.
            assert!(client.exists("/a/node/touch").expect("answered").is_some());
            thread::sleep(ms(20));
        }
        client.delete("/a/node/touch", Version::Any).expect("there");
        eventually("touched again", patience(), || {
            client.exists("/a/node/touch").expect("answered").is_some()
        });
        kept.close().expect("stopped");
        assert!(client.exists("/a/node").expect("answered").is_some());
        await_children(&env, "/a", 0);
    });
}

#[test]
fn ttl_node_is_renewed_while_others_are_refused_wait_for_a_name_or_read_a_large_tree() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let node = |client: &Client, path| PersistentNode::new(client, path).expect("legal");
        let (proxy, other) = (env.proxy(), env.client());
        other.ensure_path("/large").expect("created");
        let nodes = (0..1_000).map(|n| zookeeper_blocking::op::Create::new(format!("/large/{n}")));
        assert!(other.submit_all(nodes).expect("room").all(|created| created.is_ok()));
        other.create("/taken", "", CreateMode::Ephemeral).expect("new");
        other
            .call(
                zookeeper_blocking::op::Create::new("/closed").acl([Acl::world(Permissions::READ)]),
            )
            .expect("new");

        // With two places, the tree takes 500 round trips of at least 50 ms.
        let client = env.through(&proxy).max_in_flight(2).connect().expect("serves");
        let renewed = node(&client, "/ttl").ttl(LIMIT).keep().expect("made");
        let (taken, refused) =
            (node(&client, "/taken").start(), node(&client, "/closed/a").start());
        let (taken, refused) = (taken.expect("open"), refused.expect("open"));
        eventually("both have tried", patience(), || {
            taken.is_fresh() && refused.failure().is_some()
        });
        proxy.delay(Way::ToClient, ms(50));
        let large = Cache::start(&client, "/large").expect("open");
        eventually("the tree is being read", patience(), || large.len() > 1);
        let touch = || other.exists("/ttl/touch").expect("answered").map(|stat| stat.mzxid);
        for _ in 0..2 {
            let before = touch();
            eventually("the node is renewed", patience(), || touch() > before);
        }
        assert!(large.len() < 1_001, "the node was renewed only after the tree");
        assert!(!taken.is_present() && !refused.is_present());
        drop(renewed);
    });
}

#[test]
fn party_that_does_not_settle_is_waited_for() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let settle = LIMIT;
        let member = Partitioner::new(&client, "/set", "m", [1, 2])
            .expect("legal")
            .settle(settle)
            .join()
            .expect("joined");
        let stop = AtomicBool::new(false);
        let before_last_change = thread::scope(|scope| {
            let changes = scope.spawn(|| {
                let restless = ShallowParty::new(&client, "/set/party", "z").expect("legal");
                let mut last = Instant::now();
                while !stop.load(Ordering::SeqCst) {
                    last = Instant::now();
                    restless.join().expect("joined").leave().expect("was there");
                    thread::sleep(ms(300));
                }
                last
            });
            let timed_out = member.acquire_timeout(settle * 2);
            stop.store(true, Ordering::SeqCst);
            assert!(is_late(&timed_out), "{timed_out:?}");
            changes.join().expect("no panic")
        });
        let partition = member.acquire().expect("free");
        // The time counts from the last change that the member saw, which may be an earlier one.
        assert!(before_last_change.elapsed() >= settle / 2);
        assert_eq!(partition.len(), 2);
    });
}

#[test]
fn partitioner_that_restarts_under_its_name_stops_no_other_share_for_long() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let join = |name| Partitioner::new(&env.client(), "/set", name, 0..6)?.join();
        let [ann, bob] = ["ann", "bob"].map(|name| join(name).expect("joined"));
        // This share is never released, as after a crash.
        let _dead_share = ann.acquire().expect("free");
        let _restarted = join("ann").expect("joined");
        let share = bob.acquire_timeout(LIMIT).expect("the same share as before");
        assert!(share.items().eq(&[1, 3, 5]));
    });
}

/// Each look lists all members.
#[test]
fn member_that_waits_long_looks_seldom() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let barrier = DoubleBarrier::new(&client, "/round", 2).expect("legal");
        let waiting = {
            let barrier = barrier.clone();
            thread::spawn(move || barrier.enter_timeout(patience()))
        };
        await_watching(&client, 2);
        proxy.reset_counts();
        thread::sleep(ms(7_000));
        let looks = proxy.counts().to_server.ops.get(&op::GET_CHILDREN).copied();
        barrier.cancel();
        let _ = waiting.join();
        assert!(looks <= Some(2), "{looks:?} in 7 s");
    });
}

#[test]
fn release_of_a_lost_share_succeeds_but_a_refused_release_fails() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let client = network.client().expect("serves").with_timeout(10 * patience());
        let shards = Partitioner::new(&client, "/shards", "ann", 0..3).expect("legal");
        let member = shards.settle(ms(0)).join().expect("joined");

        let share = member.acquire().expect("alone");
        env.zk.expire(client.session_id()).expect("the session lives");
        share.release().expect("an expiry");

        let share = member.acquire().expect("alone");
        let nodes = Vec::from_iter(share.iter().map(|(_, hold)| hold.path().to_owned()));
        env.client().delete(&nodes[0], Version::Any).expect("there");
        share.release().expect("a deleted node");
        assert!(nodes.iter().all(|node| env.zk.node(node).is_none()));

        let share = member.acquire().expect("alone");
        network.partition();
        share.release().expect("a silence");
        network.heal();

        let share = member.acquire().expect("alone");
        network.once(Trigger::new(Operation::Delete, "/shards/*"), Fault::Refuse(Code::NoAuth));
        assert_eq!(share.release().expect_err("refused").code(), Some(Code::NoAuth));

        let share = member.acquire().expect("alone");
        client.close().expect("closed");
        assert!(share.release().expect_err("closed").is_terminal());
    });
}
