//! Changes for which servers send no event, because the client may not read the node just then.

use std::time::Duration;

use zookeeper_blocking::recipes::cache::GlobChange;
use zookeeper_blocking::recipes::{Cache, Glob};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::support::proxy::{Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

fn private() -> [Acl; 1] {
    [Acl::world(Permissions::ADMIN | Permissions::WRITE)]
}

fn open(client: &Client, path: &str) {
    client.set_acl(path, [Acl::open()], Version::Any).expect("allowed");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn cache_and_glob_find_the_changes_without_an_event() {
    let env = TestEnv::new();
    let (writer, proxy) = (env.client(), env.proxy());
    proxy.forget_ops(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
    let with_one_shot_watches = env.through(&proxy).connect().expect("serves");
    for path in ["/app/deleted", "/app/written"] {
        writer.create_with_parents(op::Create::new(path).data("old")).expect("new");
    }
    let readers = [env.client(), with_one_shot_watches].map(|client| {
        let glob = Glob::open(&client, "/app/*").expect("read");
        (glob.zxid(), glob, Cache::open(&client, "/app").expect("read"))
    });
    for path in ["/app/deleted", "/app/written"] {
        writer.set_acl(path, private(), Version::Any).expect("allowed");
    }
    writer.call(op::Create::new("/app/created").data("new").acl(private())).expect("new");
    writer.delete("/app/deleted", Version::Any).expect("there");
    writer.set_data("/app/written", "new", Version::Any).expect("there");
    ["/app/created", "/app/written"].iter().for_each(|path| open(&writer, path));
    // A caller of the glob gets past the zxids of the hidden changes.
    writer.create("/app/later", "new", CreateMode::Persistent).expect("new");
    let time = Duration::from_secs(20) + patience();
    for (mut zxid, glob, cache) in readers {
        let mut missing = vec!["/app/created", "/app/deleted", "/app/later", "/app/written"];
        while !missing.is_empty() {
            let news = glob.wait_timeout(zxid, time).unwrap_or_else(|_| panic!("{missing:?}"));
            zxid = news.zxid;
            for change in news.changes {
                let (GlobChange::Created { path, .. }
                | GlobChange::Changed { path, .. }
                | GlobChange::Deleted { path, .. }) = change
                else {
                    continue;
                };
                missing.retain(|other| **other != *path);
            }
        }
        eventually("the cache is right", time, || {
            let is_new = |path| cache.get(path).is_some_and(|node| node.data == b"new");
            is_new("/app/created") && is_new("/app/written") && cache.get("/app/deleted").is_none()
        });
    }
}

#[test]
fn glob_reports_a_node_again_once_it_may_be_read() {
    let env = TestEnv::new();
    let (writer, proxy) = (env.client(), env.proxy());
    writer.ensure_path("/app/node").expect("made");
    let glob = Glob::open(&env.through(&proxy).connect().expect("serves"), "/app/*").expect("read");
    let zxid = glob.wait(0).expect("the node").zxid;
    writer.set_acl("/app/node", private(), Version::Any).expect("allowed");
    proxy.cut();
    let news = glob.wait_timeout(zxid, patience()).expect("it is left out");
    assert!(matches!(news.changes[..], [GlobChange::Deleted { .. }]), "{news:?}");
    open(&writer, "/app/node");
    let news = glob.wait_timeout(news.zxid, patience()).expect("it is back");
    assert!(matches!(news.changes[..], [GlobChange::Created { .. }]), "{news:?}");
    assert_eq!(glob.try_wait(news.zxid).expect("running"), None);
}

/// A node of more than 1 KiB is listed before its data is read, and a smaller one afterwards.
#[test]
fn cache_leaves_out_all_below_a_node_that_becomes_unreadable_during_a_comparison() {
    for (parent_len, child_len) in [(1_024, 1), (1_024, 1_025), (1_025, 1_025), (1_025, 1)] {
        let env = TestEnv::new();
        let writer = env.client();
        let proxy = env.proxy();
        let write = |path, data| writer.set_data(path, data, Version::Any).expect("there");
        writer.ensure_path("/app/parent/child/grandchild").expect("made");
        write("/app/parent", vec![1; parent_len]);
        write("/app/parent/child", vec![1; child_len]);
        // Without a budget, no later comparison corrects the result.
        let client = env.through(&proxy).reread_budget(0).merge_reads(false).connect();
        let cache = Cache::open(&client.expect("serves"), "/app").expect("read");

        proxy.refuse();
        proxy.cut();
        write("/app/parent", vec![2; parent_len]);
        let admin = writer.clone();
        // The first read is the root's.
        proxy.before(Way::ToServer, Pick::Op(ops::GET_DATA), 2, move || {
            admin.set_acl("/app/parent", private(), Version::Any).expect("allowed");
        });
        proxy.accept();
        proxy.wait_caught(1);
        cache.wait_fresh(patience()).expect("compared");
        for path in ["/app/parent", "/app/parent/child", "/app/parent/child/grandchild"] {
            assert!(cache.get(path).is_none(), "{path}, with {parent_len} and {child_len} bytes");
        }
    }
}
