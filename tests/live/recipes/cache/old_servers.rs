//! Servers before 3.6, which have no persistent watches. The recipes keep their promises with
//! one-shot watches.
//!
//! The server is a real one, and the proxy hides the newer operations: they are answered as by an
//! old server, which then closes the connection. See Curator's `UnsupportedAddWatcherTest`.

use std::collections::BTreeMap;
use std::thread;

use zookeeper_blocking::recipes::{Cache, Discovery, Lock, Party, discovery::ServiceInstance};
use zookeeper_blocking::{
    Client, Code, CreateMode, EventKind, SessionCredentials, Version, WatchMode, op,
};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code};
use crate::fixtures::nodes::in_callback;
use crate::recipes::cache::caches::{await_same, next};
use crate::support::proxy::Proxy;
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

/// A client of an old server, and what the test needs to end its session.
struct Old {
    env: TestEnv,
    proxy: Proxy,
    client: Client,
    session: SessionCredentials,
}

impl Old {
    fn new() -> Self {
        let env = TestEnv::new();
        let proxy = env.proxy();
        proxy.forget_ops(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
        let (client, session) = doomed(|| env.through(&proxy));
        Self { env, proxy, client, session }
    }

    /// One before 3.5.
    fn older() -> Self {
        let old = Self::new();
        let newer = [ops::ADD_WATCH, ops::SET_WATCHES2, ops::CREATE2, ops::REMOVE_WATCHES];
        old.proxy.forget_ops(&newer);
        old
    }

    fn asked(&self) -> BTreeMap<i32, usize> {
        self.proxy.counts().to_server.ops
    }
}

#[test]
fn lasting_watch_is_refused_and_the_client_is_usable_after() {
    let old = Old::new();
    assert_code(old.client.add_watch("/a", WatchMode::Recursive), Code::Unimplemented);
    // What is sent before the end of the connection is known is lost with it.
    eventually("the next connection", patience(), || old.client.exists("/a").is_ok());
    old.client.create("/a", "", CreateMode::Persistent).expect("usable");
    assert_eq!(old.client.session_id(), old.session.id());
    assert_eq!(old.client.watch_count(), 0);
}

#[test]
fn dropped_watches_cost_one_connection_in_all() {
    let old = Old::older();
    old.client.create("/a", "", CreateMode::Persistent).expect("new");
    let (_, _, kept) = old.client.watch_data("/a").expect("there");
    drop(old.client.watch_children("/a").expect("there"));
    eventually("the next connection", patience(), || old.proxy.counts().connections == 3);
    eventually("serves again", patience(), || old.client.exists("/a").is_ok());
    for _ in 0..5 {
        drop(old.client.watch_children("/a").expect("connected"));
    }
    old.client.set_data("/a", "x", Version::Any).expect("connected");
    let event = kept.recv_timeout(patience()).expect("it was kept over the cut");
    assert_eq!(event.kind, EventKind::DataChanged);
    // What is left of the dropped ones there is nobody's.
    old.client.create("/a/b", "", CreateMode::Persistent).expect("connected");
    assert_eq!((old.proxy.counts().connections, old.asked()[&ops::REMOVE_WATCHES]), (3, 1));
    assert_eq!(old.client.watch_count(), 0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn recipes_work_on_servers_whose_create_returns_no_stat() {
    let old = Old::older();
    let lock = Lock::new(&old.client, "/lock").expect("a path");
    let first = lock.acquire().expect("free");
    let next = thread::scope(|scope| {
        let next = scope.spawn(|| lock.acquire().expect("granted"));
        eventually("it waits", patience(), || lock.contenders().is_ok_and(|all| all.len() == 2));
        let (stat, fence) = (old.client.exists(first.path()), first.fence());
        assert_eq!(stat.expect("asked").map(|stat| stat.czxid), Some(fence));
        first.release().expect("held");
        next.join().expect("no panic")
    });
    next.release().expect("held");
    let party = Party::new(&old.client, "/party").expect("a path").identifier("me");
    let member = party.join().expect("joined");
    assert_eq!(party.members().expect("read").len(), 1);
    member.leave().expect("a member");
    // The first create is refused as unknown, and no later one uses that operation.
    assert_eq!(old.asked()[&ops::CREATE2], 1, "{:?}", old.asked());
    // Calls that are refused at the same time in the next session continue too.
    expire(&old.proxy, old.env.chroot.server(), &old.session);
    eventually("a new session", patience(), || old.client.exists("/").is_ok());
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| lock.acquire().expect("granted").release().expect("held"));
        }
    });
    let left = ["/lock", "/party"].map(|path| old.client.get_children(path).expect("there"));
    assert_eq!(left, [Vec::<String>::new(), Vec::new()]);
}

#[test]
fn cache_follows_by_one_shot_watches() {
    let old = Old::new();
    let writer = old.env.client();
    writer.ensure_path("/tree/a/b").expect("made");
    writer.create("/tree/c", "sea", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&old.client, "/tree").expect("read");
    let events = cache.subscribe();
    assert!(cache.is_fresh());
    assert_eq!(cache.len(), 4);
    assert_eq!(old.client.watch_count(), 8, "two a node");
    let asked = old.asked();
    figure("old server: requests to fill a cache of 4 nodes", &asked);
    // The first may meet the end of the connection that was refused.
    for op in [ops::GET_DATA, ops::GET_CHILDREN2] {
        assert!((4..=5).contains(&asked[&op]), "{asked:?}");
    }
    old.proxy.reset_counts();
    writer.set_data("/tree/c", "sky", Version::Any).expect("there");
    assert_eq!(next(&events), ('=', "/tree/c".into()));
    cache.wait_fresh(patience()).expect("read");
    assert_eq!(old.proxy.counts().to_server.requests(), 1, "the read");
    old.proxy.reset_counts();
    writer.create("/tree/a/b/d", "", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/tree/a/b/d".into()));
    cache.wait_fresh(patience()).expect("read");
    let asked = old.asked();
    assert_eq!((asked[&ops::GET_DATA], asked[&ops::GET_CHILDREN2]), (1, 2), "it and its parent");
    writer.delete_recursive("/tree/a").expect("there");
    let mut gone: Vec<_> = (0..3).map(|_| next(&events)).collect();
    gone.sort();
    assert_eq!(gone, ["/tree/a", "/tree/a/b", "/tree/a/b/d"].map(|path| ('-', path.into())));
    writer.delete_recursive("/tree").expect("there");
    assert_eq!([next(&events).0, next(&events).0], ['-', '-']);
    assert!(cache.is_empty());
    eventually("only the root is waited for", patience(), || old.client.watch_count() == 1);
    writer.create("/tree", "again", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/tree".into()));
    writer.create("/tree/x", "", CreateMode::Persistent).expect("new");
    assert_eq!(next(&events), ('+', "/tree/x".into()));
    await_same(&cache, &writer);
    drop(cache);
    eventually("no watch left", patience(), || old.client.watch_count() == 0);
}

#[test]
fn second_cache_of_a_session_does_not_ask_for_the_watch_again() {
    let old = Old::new();
    let first = Cache::open(&old.client, "/").expect("read");
    let connections = old.proxy.counts().connections;
    let second = Cache::open(&old.client, "/").expect("read");
    old.client.create("/a", "", CreateMode::Persistent).expect("new");
    await_same(&first, &old.client);
    await_same(&second, &old.client);
    assert_eq!(old.asked()[&ops::ADD_WATCH], 1);
    assert_eq!(old.proxy.counts().connections, connections);
    // What one of them holds is not taken from the other.
    drop(first);
    old.client.set_data("/a", "x", Version::Any).expect("there");
    old.client.create("/b", "", CreateMode::Persistent).expect("new");
    await_same(&second, &old.client);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn missed_changes_are_reported_after_a_reconnect_and_nothing_else_is_read() {
    let old = Old::new();
    let writer = old.env.client();
    for n in 0..300 {
        writer.create_with_parents(op::Create::new(format!("/t/n{n}"))).expect("new");
    }
    let cache = Cache::open(&old.client, "/t").expect("read");
    let events = cache.subscribe();
    old.proxy.refuse();
    old.proxy.cut();
    writer.set_data("/t/n7", "new", Version::Any).expect("there");
    writer.delete("/t/n8", Version::Any).expect("there");
    writer.create("/t/n9/child", "", CreateMode::Persistent).expect("new");
    let again = writer.transaction().delete("/t/n10", Version::Any).create("/t/n10", "other");
    again.commit().expect("committed");
    old.proxy.reset_counts();
    old.proxy.accept();
    let mut heard: Vec<_> = (0..4).map(|_| next(&events)).collect();
    heard.sort();
    let expected = [('+', "/t/n10"), ('+', "/t/n9/child"), ('-', "/t/n8"), ('=', "/t/n7")];
    assert_eq!(heard, expected.map(|(what, path)| (what, path.to_owned())));
    cache.wait_fresh(patience()).expect("read");
    let asked = old.asked();
    figure("old server: requests of 301 nodes after a reconnect", &asked);
    assert!(asked[&ops::GET_DATA] < 10, "{asked:?}");
    await_same(&cache, &writer);
}

#[test]
fn server_that_turns_old_under_a_cache_is_followed_too() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let cache = Cache::open(&client, "/").expect("read");
    assert_eq!(client.watch_count(), 1);
    proxy.forget_ops(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
    proxy.cut();
    let writer = env.client();
    writer.create("/a", "", CreateMode::Persistent).expect("new");
    await_same(&cache, &writer);
    cache.wait_fresh(patience()).expect("read");
    assert_eq!(client.watch_count(), 4);
    writer.set_data("/a", "x", Version::Any).expect("there");
    await_same(&cache, &writer);
}

#[test]
fn service_cache_and_callbacks_work_with_old_servers() {
    let old = Old::new();
    let services = Discovery::new(&old.client, "/services").expect("a legal path");
    let own = old.client.clone();
    let instances = in_callback(&old.client, move || {
        let services = Discovery::new(&own, "/services").expect("a legal path");
        services.open_cache("web").expect("read")
    });
    let me = ServiceInstance::new("web");
    let registration = services.register(&me).expect("made");
    eventually("found", patience(), || instances.instances().len() == 1);
    drop(registration);
    eventually("gone", patience(), || instances.instances().is_empty());
}
