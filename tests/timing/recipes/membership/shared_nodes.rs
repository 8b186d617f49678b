//! Two handles of one client that keep the same ephemeral node, and are dropped together.

use std::thread::sleep;

use zookeeper_blocking::recipes::PersistentNode;
use zookeeper_blocking::{Acl, Permissions};

use super::env::{HOUR, PROMPTLY, TestEnv, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::{Kind, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

/// A second delete would hit the node of a client that has taken the name after the first.
#[test]
fn node_is_deleted_once_whenever_its_handles_are_dropped() {
    in_virtual_time(|sim| {
        sim.set_time_limit(HOUR);
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let round_trip = ms(400);
        proxy.delay(Way::ToClient, round_trip);
        let node = PersistentNode::new(&zk, "/name").expect("legal");
        for half_trips in 1..12 {
            let deletes = || {
                let seen = proxy.seen().into_iter();
                seen.filter(|it| it.way == Way::ToServer && it.kind == Kind::Op(op::DELETE)).count()
            };
            let before = deletes();
            let handles = ["a", "b"].map(|data| node.clone().data(data).start().expect("started"));
            sleep(half_trips * round_trip / 2);
            drop(handles);
            sleep(10 * round_trip);
            assert!(env.zk.node("/name").is_none(), "after {half_trips} half round trips");
            assert_eq!(deletes() - before, 1, "after {half_trips} half round trips");
        }
    });
}

#[test]
fn handle_that_backs_off_since_an_earlier_session_leaves_no_node() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        // The second handle cannot write its data, and backs off for longer and longer.
        let read_only = [Acl::world(Permissions::READ)];
        let node = PersistentNode::new(&zk, "/name").expect("legal").acl(read_only);
        let handles = [node.keep().expect("free"), node.data("b").start().expect("started")];
        sleep(patience());
        env.zk.expire(zk.session_id()).expect("the session lives");
        eventually("the node is back", patience(), || handles[0].presence().made == 2);
        drop(handles);
        sleep(PROMPTLY);
        assert!(env.zk.node("/name").is_none());
    });
}
