//! What a waiting watch reads while its node does not change.

use zookeeper_blocking::recipes::{ChildrenWatch, DataWatch};
use zookeeper_blocking::{Acl, Code, CreateMode, Permissions, Version};

use super::env::{PROMPTLY, TestEnv, assert_late, ms, patience};
use crate::in_virtual_time;

#[test]
fn large_node_is_read_again_only_if_its_stat_differs() {
    const SIZE: usize = 20_000;
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let writer = env.client();
        writer.create("/a", [0; SIZE], CreateMode::Persistent).expect("new");
        writer.ensure_path(&format!("/a/{}", "n".repeat(SIZE))).expect("new");
        let client = env.through(&proxy).connect().expect("serves");
        let data = DataWatch::new(&client, "/a").expect("legal");
        let children = ChildrenWatch::new(&client, "/a").expect("legal");
        data.recv().expect("read");
        children.recv().expect("read");

        proxy.reset_counts();
        assert_late(data.recv_timeout(ms(50_000)));
        assert_late(children.recv_timeout(ms(50_000)));
        data.try_recv().expect("answered");
        let received = proxy.counts().to_client.bytes;
        assert!(received < SIZE, "{received} bytes");
        assert!(data.is_fresh() && children.is_fresh());

        let next = |limit| data.recv_timeout(limit).map(|node| node.expect("exists").data[0]);
        writer.set_data("/a", [1; SIZE], Version::Any).expect("written");
        assert_eq!(next(PROMPTLY).expect("the watch is still set"), 1);

        let set_acl = |entry| writer.set_acl("/a", [entry], Version::Any).expect("allowed");
        let hidden = Acl::world(Permissions::WRITE | Permissions::ADMIN);
        set_acl(hidden.clone());
        writer.set_data("/a", [2; SIZE], Version::Any).expect("written");
        set_acl(Acl::open());
        assert_eq!(next(patience()).expect("found without an event"), 2);
        set_acl(hidden);
        assert_eq!(next(patience()).expect_err("hidden").code(), Some(Code::NoAuth));
    });
}
