//! Caches agree with the server after every fault.
//!
//! Covers the behaviour of these tests: Kazoo `test_cache.py` (`test_start`, `test_start_closed`,
//! `test_close`, `test_delete_operation`, `test_children_operation`, `test_subtree_operation`,
//! `test_get_data*`, `test_get_children*`, `test_session_reconnected`, `test_root_recreated`);
//! Curator `TestCuratorCache`, `TestCuratorCacheConsistency`, `TestPathChildrenCacheInCluster`
//! (`testMissedDelete`), on a smaller scale.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{Cache, DataWatch, Glob, cache::CacheEvent, cache::CacheEvents};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Error, RecipeError, Version, op as ops};

use crate::fixtures::clients;
use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, ms};
use crate::fixtures::nodes::{in_callback, we};
use crate::support::forge::{AUTO, Forge};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::proxy::{Pick, Way};
use crate::support::server::Place;
use crate::support::wait::{OverWhenDropped, eventually, scaled};
use crate::support::wire::op;

/// What the server has below a path: data by path.
fn on_server(client: &Client, root: &str) -> BTreeMap<String, Vec<u8>> {
    let paths = client.subtree(root).expect("answered");
    let reads = client.get_many(&paths).expect("answered");
    paths.into_iter().zip(reads).filter_map(|(p, r)| r.ok().map(|(data, _)| (p, data))).collect()
}

fn in_cache(cache: &Cache) -> BTreeMap<String, Vec<u8>> {
    let nodes = cache.snapshot();
    nodes.into_iter().map(|(path, node)| (path.to_string(), node.data.clone())).collect()
}

#[track_caller]
pub(crate) fn await_same(cache: &Cache, client: &Client) {
    client.sync("/").expect("answered");
    let start = Instant::now();
    while in_cache(cache) != on_server(client, cache.path()) {
        let (ours, theirs) = (in_cache(cache), on_server(client, cache.path()));
        assert!(start.elapsed() < patience(), "{ours:?}\nis not\n{theirs:?}");
        thread::sleep(ms(2));
    }
}

#[track_caller]
pub(crate) fn next(events: &CacheEvents) -> (char, String) {
    match events.recv_timeout(patience()).expect("an event") {
        CacheEvent::Created { path, .. } => ('+', path.to_string()),
        CacheEvent::Changed { path, before, node } => {
            assert!(before.stat.mzxid < node.stat.mzxid);
            ('=', path.to_string())
        }
        CacheEvent::Deleted { path, .. } => ('-', path.to_string()),
        other => panic!("{other:?}"),
    }
}

/// Checks that the events of each node are consistent and in the order of its transactions. Returns
/// their number.
#[track_caller]
pub(crate) fn assert_in_order(events: &CacheEvents) -> usize {
    let (mut last, mut count) = (HashMap::new(), 0);
    for event in events.try_iter() {
        count += 1;
        let (path, is_there, zxid) = match event {
            CacheEvent::Created { path, node } | CacheEvent::Changed { path, node, .. } => {
                (path, true, node.stat.mzxid)
            }
            CacheEvent::Deleted { path, before } => (path, false, before.stat.mzxid),
            other => panic!("{other:?}"),
        };
        let (was_there, before) = last.insert(path, (is_there, zxid)).unwrap_or_default();
        assert!(if is_there { zxid > before } else { was_there && zxid == before });
    }
    count
}

#[test]
fn tree_is_read_and_followed_without_asking_for_what_is_known() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    writer.ensure_path("/tree/a/b").expect("made");
    writer.create("/tree/c", "sea", CreateMode::Persistent).expect("new");
    writer.create("/treeless", "", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/tree").expect("read");
    let events = cache.subscribe();
    assert!(cache.is_fresh());
    assert_eq!(events.try_recv().expect("it lives"), None);
    proxy.reset_counts();
    assert_eq!(cache.len(), 4);
    assert_eq!(cache.get("/tree/c").expect("there").data, b"sea");
    assert_eq!(cache.children("/tree").expect("there"), ["a", "c"]);
    assert_eq!((cache.get("/treeless"), cache.children("/tree/x")), (None, None));
    assert_eq!(proxy.counts().to_server.requests(), 0);
    writer.set_data("/tree/c", "sky", Version::Any).expect("there");
    assert_eq!(next(&events), ('=', "/tree/c".into()));
    assert_eq!(cache.get("/tree/c").expect("there").data, b"sky");
    writer.create("/tree/a/b/d", "", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/tree/a/b/d".into()));
    assert_eq!(proxy.counts().to_server.requests(), 2, "one a change");
    writer.delete_recursive("/tree/a").expect("there");
    for path in ["/tree/a/b/d", "/tree/a/b", "/tree/a"] {
        assert_eq!(next(&events), ('-', path.into()), "deepest first");
    }
    writer.delete_recursive("/tree").expect("there");
    assert_eq!([next(&events).0, next(&events).0], ['-', '-']);
    assert!(cache.is_empty());
    writer.create("/tree", "again", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/tree".into()));
    await_same(&cache, &writer);
    drop(cache);
    assert_recipe_error(events.recv(), RecipeError::Cancelled);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

/// What was missed is found, and only that is read.
#[test]
#[ignore = "takes long; use scripts/test"]
fn snapshot_and_the_events_after_it_are_one_view() {
    let env = TestEnv::new();
    let writer = env.client();
    writer.ensure_path("/view").expect("made");
    let cache = Cache::open(&env.client(), "/view").expect("read");
    // Somebody changes the tree all the while: whatever falls between the two calls would show.
    let has_enough = Arc::new(AtomicBool::new(false));
    let is_over = Arc::clone(&has_enough);
    let writing = thread::spawn(move || {
        let create = || writer.create("/view/", "", CreateMode::PersistentSequential).expect("new");
        (0..200).for_each(|_| drop(create()));
        eventually("a snapshot among the writes", patience(), || is_over.load(Ordering::SeqCst));
        (0..200).for_each(|_| drop(create()));
        writer
    });
    let mut views = Vec::new();
    while !writing.is_finished() {
        let (nodes, events) = cache.subscribe_with_snapshot();
        has_enough.fetch_or(nodes.len() > 1, Ordering::SeqCst);
        views.push((nodes.into_iter().map(|(path, _)| path).collect::<Vec<_>>(), events));
        // From now on, each of them is notified of every node. With thousands, the cache would fall
        // behind.
        thread::sleep(ms(5));
    }
    await_same(&cache, &writing.join().expect("no panic"));
    for (mut paths, events) in views {
        paths.extend(events.try_iter().map(|event| match event {
            CacheEvent::Created { path, .. } => path,
            other => panic!("{other:?}"),
        }));
        assert_eq!(paths.len(), 401);
        paths.sort();
        paths.dedup();
        assert_eq!(paths.len(), 401);
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn reconnect_reads_large_data_only_if_it_changed() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    for n in 0..300 {
        let data = vec![7; if n < 250 { 100 } else { 10_000 }];
        let create = zookeeper_blocking::op::Create::new(format!("/t/n{n}")).data(data);
        writer.create_with_parents(create).expect("new");
    }
    writer.create("/t/n11/only", "", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/t").expect("read");
    let events = cache.subscribe();
    proxy.refuse();
    proxy.cut();
    writer.set_data("/t/n7", "new", Version::Any).expect("there");
    writer.delete("/t/n8", Version::Any).expect("there");
    writer.create("/t/n9/child", "", CreateMode::Persistent).expect("new");
    writer.delete("/t/n11/only", Version::Any).expect("there");
    let again = writer.transaction().delete("/t/n10", Version::Any).create("/t/n10", "other");
    again.commit().expect("committed");
    proxy.reset_counts();
    proxy.accept();
    let mut heard: Vec<_> = (0..5).map(|_| next(&events)).collect();
    heard.sort();
    let expected = [
        ('+', "/t/n10"),
        ('+', "/t/n9/child"),
        ('-', "/t/n11/only"),
        ('-', "/t/n8"),
        ('=', "/t/n7"),
    ];
    assert_eq!(heard, expected.map(|(what, path)| (what, path.to_owned())));
    cache.wait_fresh(patience()).expect("read");
    let counts = proxy.counts();
    let sent = &counts.to_server;
    figure("requests after a reconnect, for 302 nodes", sent);
    assert_eq!(
        sent.ops.get(&op::GET_CHILDREN2),
        Some(&51),
        "one for each node with much data or many children"
    );
    await_same(&cache, &writer);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn cache_is_not_fresh_before_it_has_read_what_it_missed() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    writer.create("/missed", "", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/missed").expect("read");
    for round in 0..20 {
        proxy.refuse();
        proxy.cut();
        eventually("the client is cut off", patience(), || !client.state().is_connected());
        let data = round.to_string();
        writer.set_data("/missed", &*data, Version::Any).expect("there");
        proxy.accept();
        client.wait_connected(patience()).expect("back");
        cache.wait_fresh(patience()).expect("read again");
        assert_eq!(cache.get("/missed").expect("there").data, data.as_bytes());
    }
}

/// What changes while the tree is read for the first time is in it, too.
#[test]
#[ignore = "takes long; use scripts/test"]
fn tree_that_changes_while_it_is_read_is_read_as_it_is() {
    let env = TestEnv::new();
    let writer = env.client();
    writer.create("/t", "", CreateMode::Persistent).expect("new");
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _over = OverWhenDropped(&over);
        let busy = scope.spawn(|| {
            for step in 0.. {
                let path = format!("/t/{}", fastrand::u8(..6));
                let _ = match fastrand::u8(..4) {
                    0 => writer.create(&path, step.to_string(), CreateMode::Persistent).map(drop),
                    1 => writer.delete_recursive(&path).map(drop),
                    2 => writer.create(&format!("{path}/x"), "", CreateMode::Persistent).map(drop),
                    _ => writer.set_data(&path, step.to_string(), Version::Any).map(drop),
                };
                if over.load(Ordering::Relaxed) {
                    return step;
                }
            }
            0
        });
        let client = env.client();
        let caches: Vec<_> = (0..30).map(|_| Cache::open(&client, "/t").expect("read")).collect();
        over.store(true, Ordering::Relaxed);
        figure("changes while 30 caches were read", busy.join().expect("no panic"));
        for cache in &caches {
            await_same(cache, &writer);
        }
    });
}

/// Versions wrap around, and the cache still follows the node.
#[test]
#[ignore = "needs Apache's server, for a forged log; use scripts/test"]
fn node_whose_version_wraps_is_followed() {
    let log = Forge::new().create("/t", b"", AUTO).create("/t/n", b"", AUTO);
    let server = Place::start_with_log(log.set_data("/t/n", b"0", i32::MAX - 2).finish());
    let client = clients::connect(&server.connect_string()).expect("serves");
    let cache = Cache::open(&client, "/t").expect("read");
    let watch = DataWatch::new(&client, "/t/n").expect("legal");
    let events = cache.subscribe();
    let mut versions = Vec::new();
    for step in 0..6 {
        let wanted = i32::to_string(&step).into_bytes();
        if step > 0 {
            let stat = client.set_data("/t/n", &wanted, Version::Any).expect("there");
            versions.push(stat.version);
            assert_eq!(next(&events), ('=', "/t/n".to_owned()), "version {}", stat.version);
        }
        let seen = watch.recv_timeout(patience()).expect("something new").expect("there");
        assert_eq!(seen.data, wanted);
        eventually("cached", patience(), || {
            cache.get("/t/n").is_some_and(|node| node.data == wanted)
        });
    }
    let wrapped = [i32::MAX - 1, i32::MAX, i32::MIN, i32::MIN + 1, i32::MIN + 2];
    assert_eq!(versions, wrapped, "it did wrap");
}

#[test]
fn cache_goes_on_in_the_next_session_and_ends_with_the_client() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let writer = env.client();
    let cache = Cache::open(&client, "/t").expect("there is none");
    let events = cache.subscribe();
    assert!(cache.is_empty());
    writer.create("/t", "1", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/t".into()));
    expire(&proxy, env.chroot.server(), &session);
    writer.set_data("/t", "2", Version::Any).expect("there");
    assert_eq!(next(&events), ('=', "/t".into()));
    cache.wait_fresh(patience()).expect("read");
    assert_ne!(client.session_id(), session.id());
    client.close().expect("acknowledged");
    let last = events.recv_timeout(patience());
    assert!(matches!(last, Err(Error::Closed { .. })), "{last:?}");
    assert_eq!(cache.get("/t").expect("remembered").data, b"2");
    assert!(!cache.is_fresh());
    let ended = cache.wait_fresh(patience());
    assert!(matches!(ended, Err(Error::Closed { .. })), "{ended:?}");
}

#[test]
#[cfg(target_os = "linux")]
fn caches_work_in_callbacks_and_their_threads_end() {
    process::alone(test_name!("caches_work_in_callbacks_and_their_threads_end"), || {
        let env = TestEnv::new();
        let client = env.client();
        client.ensure_path("/t/a").expect("made");
        let own = client.clone();
        in_callback(&client, move || {
            let cache = Cache::open(&own, "/t").expect("read");
            assert_eq!(cache.len(), 2);
            own.set_data("/t/a", "x", Version::Any).expect("there");
            let start = Instant::now();
            while cache.get("/t/a").expect("there").data != b"x" {
                assert!(start.elapsed() < patience());
            }
        });
        let caches = || process::thread_names().iter().filter(|name| *name == "zk-recipes").count();
        eventually("no thread left", patience(), || caches() == 0);
        let proxy = env.proxy();
        let through = env.through(&proxy).connect().expect("serves");
        proxy.hold_both();
        let late = Cache::open(&through.with_timeout(scaled(ms(100))), "/t");
        assert!(matches!(late, Err(Error::Timeout { .. })), "{late:?}");
        eventually("no thread left", patience(), || caches() == 0);
        proxy.heal();
    });
}

/// Any client that may create a node below can choose its ACL.
#[test]
#[ignore = "takes long; use scripts/test"]
fn node_that_may_not_be_read_ends_no_cache_and_comes_once_it_may() {
    for forgotten in [&[][..], &[op::ADD_WATCH, op::SET_WATCHES2]] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        proxy.forget_ops(forgotten);
        let (client, writer, we) =
            (env.through(&proxy).connect().expect("serves"), env.client(), we(&env));
        writer.create("/config", "", CreateMode::Persistent).expect("new");
        writer.create("/config/colour", "red", CreateMode::Persistent).expect("new");
        let secret = ops::Create::new("/config/secret").data("x").acl([Acl::creator_all()]);
        we.call(secret).expect("anybody may");
        we.create("/config/secret/inner", "y", CreateMode::Persistent).expect("ours");
        let cache = Cache::open(&client, "/config").expect("read");
        assert_eq!(in_cache(&cache).keys().collect::<Vec<_>>(), ["/config", "/config/colour"]);
        // Everything is looked at again then.
        proxy.cut();
        writer.set_data("/config/colour", "green", Version::Any).expect("there");
        eventually("the cache goes on", patience(), || {
            cache.get("/config/colour").is_some_and(|node| node.data == b"green")
        });
        we.call(ops::SetAcl::new("/config/secret", [Acl::open()])).expect("ours");
        await_same(&cache, &writer);
        assert_eq!(cache.len(), 4);
        we.call(ops::Create::new("/ours").acl([Acl::creator_all()])).expect("anybody may");
        let refused = Cache::open(&client, "/ours").expect_err("nothing is left without the root");
        assert_eq!(refused.code(), Some(Code::NoAuth), "{refused}");
    }
}

/// If the node itself is readable, the servers report its changes.
#[test]
fn what_is_below_a_node_that_may_not_be_read_is_left_out_whatever_happens_to_it() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, we) = (env.through(&proxy).connect().expect("serves"), we(&env));
    we.ensure_path("/config/secret").expect("made");
    we.create("/config/secret/inner", "x", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/config").expect("read");
    assert_eq!(cache.len(), 3);
    we.set_acl("/config/secret", [Acl::creator_all()], Version::Any).expect("open");
    // No event reports a change of the ACL. After a reconnect, the cache checks every node.
    proxy.cut();
    eventually("left out", patience(), || cache.len() == 1);
    we.set_data("/config/secret/inner", "y", Version::Any).expect("there");
    we.create("/config/last", "", CreateMode::Persistent).expect("new");
    eventually("read", patience(), || cache.get("/config/last").is_some());
    assert_eq!(cache.len(), 2);
}

/// A server announces a change before it answers the write that made it.
#[test]
#[ignore = "takes long; use scripts/test"]
fn fresh_cache_shows_what_this_client_has_written() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/a", "", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/a").expect("read");
    for n in 0..200 {
        client.set_data("/a", n.to_string(), Version::Any).expect("there");
        cache.wait_fresh(patience()).expect("soon");
        assert_eq!(cache.get("/a").expect("there").data, n.to_string().into_bytes());
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn tree_that_changes_during_every_round_trip_can_be_opened() {
    let env = TestEnv::new();
    let (proxy, writer) = (env.proxy(), env.client());
    let far = env.through(&proxy).connect().expect("serves").with_timeout(3 * patience());
    writer.ensure_path("/tree/busy").expect("created");
    proxy.delay(Way::ToServer, ms(200));
    thread::scope(|scope| {
        let cache = scope.spawn(|| Cache::open(&far, "/tree"));
        let glob = scope.spawn(|| Glob::open(&far, "/tree/*"));
        while !(cache.is_finished() && glob.is_finished()) {
            writer.set_data("/tree/busy", "", Version::Any).expect("set");
            thread::sleep(ms(5));
        }
        assert_eq!(cache.join().expect("no panic").expect("opened").len(), 2);
        assert!(glob.join().expect("no panic").expect("opened").zxid() > 0);
    });
}

#[test]
fn dropped_cache_ends_though_its_tree_changes_during_every_round_trip() {
    let env = TestEnv::new();
    let (proxy, writer) = (env.proxy(), env.client());
    let client = env.through(&proxy).connect().expect("serves");
    writer.ensure_path("/busy").expect("created");
    let mut cache = Some(Cache::open(&client, "/busy").expect("opened"));
    for _ in 0..20 {
        let (writer, cache) = (writer.clone(), cache.take());
        proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 1, move || {
            writer.set_data("/busy", "", Version::Any).expect("set");
            drop(cache);
        });
    }
    writer.set_data("/busy", "", Version::Any).expect("set");
    proxy.wait_caught(1);
    eventually("it has ended", patience(), || client.watch_count() == 0);
    proxy.disarm();
    assert_eq!(proxy.caught().len(), 1, "it went on reading");
}

#[test]
fn node_that_was_left_out_is_tried_again_although_more_are_left_out() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    // So a node is reported while it is open, and read when it is private.
    proxy.delay(Way::ToServer, ms(50));
    let client = env.through(&proxy).connect().expect("serves");
    let we = we(&env);
    let hide = |path: &str| {
        we.create(path, "", CreateMode::Persistent).expect("new");
        we.set_acl(path, [Acl::creator_all()], Version::Any).expect("allowed");
    };
    client.ensure_path("/a").expect("created");
    hide("/a/first");
    let cache = Cache::open(&client, "/a").expect("read");
    we.set_acl("/a/first", [Acl::open()], Version::Any).expect("allowed");
    let mut count = 0;
    eventually("tried again", patience(), || {
        count += 1;
        hide(&format!("/a/{count}"));
        thread::sleep(ms(100));
        cache.get("/a/first").is_some()
    });
}
