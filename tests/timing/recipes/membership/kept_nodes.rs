//! Which node the end of a kept node's handle deletes, and when.

use std::thread::{self, sleep};

use zookeeper_blocking::recipes::{Election, PersistentNode};
use zookeeper_blocking::testing::{Direction, Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Applied, Client, CreateMode, Permissions};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, assert_late, ms, patience};
use crate::in_virtual_time;

fn node(zk: &Client, path: &str, is_persistent: bool) -> PersistentNode {
    let node = PersistentNode::new(zk, path).expect("legal");
    if is_persistent { node.persistent() } else { node }
}

#[test]
fn drops_take_effect_in_their_order() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        network.delay(Direction::ToClient, ms(100));
        let (zk, other) = (network.client().expect("serves"), env.client());
        let leadership = Election::new(&zk, "/leader").unwrap().campaign().expect("alone");
        let parent = node(&zk, "/parent", true).keep().expect("free");
        let child = node(&zk, "/parent/child", false).keep().expect("free");
        let next = thread::spawn(move || {
            let _leadership = Election::new(&other, "/leader")?.campaign_timeout(HOUR)?;
            other.exists("/parent")
        });
        sleep(PROMPTLY);
        drop((child, parent, leadership));
        assert_eq!(next.join().expect("no panic").expect("elected"), None);
    });
}

#[test]
fn only_the_last_handle_deletes_the_node() {
    for (is_persistent, drops_older) in [(false, false), (false, true), (true, false), (true, true)]
    {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let node = node(&env.client(), "/node", is_persistent);
            let czxid = || env.zk.node("/node").map(|it| it.stat.czxid);
            let mut handles = vec![node.keep().expect("free")];
            let first = czxid();
            handles.push(node.keep().expect("ours"));
            handles.remove(usize::from(!drops_older)).close().expect("nothing to do");
            sleep(PROMPTLY);
            assert_eq!(czxid(), first);

            // The last handle has not taken the node over yet.
            drop((handles, node.start().expect("starts")));
            sleep(PROMPTLY);
            assert_eq!(czxid(), None);
        });
    }
}

#[test]
fn newest_data_of_two_handles_survives_an_expiry() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let _handles =
            ["old", "new"].map(|data| node(&zk, "/node", false).data(data).keep().unwrap());
        env.zk.expire(zk.session_id()).expect("the session lives");
        sleep(patience());
        assert_eq!(zk.get_data("/node").expect("created again").0, b"new");
    });
}

#[test]
fn failed_keep_deletes_its_own_node_and_spares_that_of_another_client() {
    for (fault, has_rival) in [(Fault::LoseReply, false), (Fault::LoseRequest, true)] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let network = env.zk.proxy().expect("a port");
            let node = node(&network.client().expect("serves"), "/node", true).data("own");
            let armed = network.once(Trigger::new(Operation::Create, "/node"), fault);
            network.delay(Direction::ToClient, ms(300));
            let keep = thread::spawn(move || (node.keep_timeout(LIMIT), node));
            armed.wait(patience()).expect("the create is sent");
            network.partition();
            if has_rival {
                env.client().create("/node", "other", CreateMode::Persistent).expect("free");
            }
            let (kept, _node) = keep.join().expect("no panic");
            assert_late(kept);
            network.heal();
            sleep(patience());
            assert_eq!(env.zk.node("/node").is_some(), has_rival);
        });
    }
}

#[test]
fn replaced_handle_with_another_acl_leaves_a_node_with_that_acl() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let acl = [Acl::world(Permissions::READ | Permissions::WRITE)];
        let old = node(&zk, "/node", false).keep().expect("free");
        let _new = node(&zk, "/node", false).acl(acl.clone()).keep().expect("ours");
        drop(old);
        sleep(PROMPTLY);
        assert_eq!(zk.get_acl("/node").expect("there").0, acl);
    });
}

#[test]
fn failed_replacement_says_that_it_may_have_written() {
    in_virtual_time(|sim| {
        let network = TestEnv::new(sim).zk.proxy().expect("a port");
        let node = node(&network.client().expect("serves"), "/node", false);
        let _old = node.keep().expect("free");
        network.delay(Direction::ToClient, ms(200));
        let error = node.data("new").keep_timeout(ms(500)).expect_err("too slow");
        assert_eq!(error.applied(), Applied::Unknown);
    });
}
