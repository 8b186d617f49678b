//! Caches, watches and waits after the servers' data has gone back.

use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::cache::{CacheEvent, GlobChange};
use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Configuration, DataWatch, Discovery, Glob, LockingQueue, Queue,
    SharedCount,
};
use zookeeper_blocking::{Client, Version, op};

use crate::fixtures::clients::{builder, connect, patience};
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::await_watching;
use crate::fixtures::restore::Backup;
use crate::support::proxy::Proxy;
use crate::support::server::{Ensemble, Node, Options, Server};
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

fn put(client: &Client, path: &str, data: &str) {
    if client.set_data(path, data, Version::Any).is_err() {
        client.create_with_parents(op::Create::new(path).data(data)).expect("new");
    }
}

/// A client behind a proxy. For an `old` server, caches use one-shot watches.
fn behind_proxy(server: &Node, is_old: bool) -> (Proxy, Client) {
    let proxy = Proxy::start(server.address());
    if is_old {
        proxy.forget_ops(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
    }
    let client = builder(&proxy.connect_string()).connect().expect("serves");
    (proxy, client)
}

fn text(data: &[u8]) -> String {
    String::from_utf8_lossy(data).into_owned()
}

/// What a program knows that applies each change which a `Glob` reports.
struct View {
    glob: Glob,
    zxid: i64,
    nodes: BTreeMap<String, String>,
}

impl View {
    fn open(client: &Client, pattern: &str) -> Self {
        let glob = Glob::open(client, pattern).expect("read");
        Self { glob, zxid: 0, nodes: BTreeMap::new() }
    }

    #[track_caller]
    fn await_nodes(&mut self, wanted: &[(&str, &str)]) {
        let wanted = wanted.iter().map(|(path, data)| ((*path).to_owned(), (*data).to_owned()));
        let wanted: BTreeMap<_, _> = wanted.collect();
        while self.nodes != wanted {
            let news = self.glob.wait_timeout(self.zxid, patience());
            let news = news.unwrap_or_else(|error| panic!("{:?}: {error}", self.nodes));
            self.zxid = news.zxid;
            for change in news.changes {
                match change {
                    GlobChange::Created { path, node } | GlobChange::Changed { path, node } => {
                        self.nodes.insert(path.to_string(), text(&node.data));
                    }
                    GlobChange::Deleted { path, .. } => drop(self.nodes.remove(&*path)),
                    _ if news.zxid == 0 => self.nodes.clear(),
                    _ => {}
                }
            }
        }
    }
}

/// Runs `restore` while the client cannot connect, and waits until it has.
fn unseen(proxies: &[(&Proxy, &Client)], restore: impl FnOnce()) {
    for (proxy, _) in proxies {
        proxy.refuse();
        proxy.cut();
    }
    restore();
    for (proxy, client) in proxies {
        proxy.accept();
        eventually("it is connected", 2 * patience(), || client.sync("/").is_ok());
    }
}

#[test]
#[ignore = "needs Apache's server, for a new epoch on one member; use scripts/test"]
fn watches_and_values_follow_a_restore_that_keeps_the_session() {
    // The session outlasts the restart of the server, also on a busy machine.
    let ensemble = Ensemble::with(1, &Options::new().config("tickTime=6000"));
    let server = &ensemble.nodes()[0];
    let proxy = Proxy::start(server.address());
    let client = builder(&proxy.connect_string()).session_timeout(Duration::from_secs(120));
    let client = client.connect().expect("serves");
    let count = SharedCount::new(&client, "/count", 0).expect("legal");
    count.set(1).expect("written");
    put(&client, "/node", "copied");
    let backup = Backup::of(server);
    count.set(2).expect("written");
    put(&client, "/node", "lost");
    put(&client, "/node/child", "");
    let data = DataWatch::new(&client, "/node").expect("legal");
    let children = ChildrenWatch::new(&client, "/node").expect("legal");
    let setting = Configuration::<String>::open(&client, "/node", from_text).expect("read");
    let (sender, lists) = channel();
    let _listening = children.on_change(move |list| drop(sender.send(list))).expect("running");
    let next_list =
        || lists.recv_timeout(patience()).expect("called").expect("read").expect("there");
    assert_eq!(next_list().names, ["child"]);
    assert_eq!(children.recv().expect("read").expect("there").names, ["child"]);
    assert_eq!(data.recv().expect("read").expect("there").data, b"lost");
    assert_eq!(count.recv().expect("read"), 2);
    let (session, lost) = (client.session_id(), setting.get());
    let waiting = thread::spawn(move || data.recv_timeout(4 * patience()));

    unseen(&[(&proxy, &client)], || backup.restore(server));
    assert_eq!(client.session_id(), session);
    assert_eq!(count.try_recv().expect("read"), Some(1));
    assert!(children.recv_timeout(patience()).expect("read").expect("there").names.is_empty());
    assert!(next_list().names.is_empty());
    assert_eq!(*setting.wait_change(&lost, patience()).expect("the old value"), "copied");
    assert_eq!(waiting.join().expect("no panic").expect("read").expect("there").data, b"copied");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn consumers_get_the_items_that_a_restore_brings_back() {
    let ensemble = Ensemble::start(1);
    let server = &ensemble.nodes()[0];
    let (proxy, client) = behind_proxy(server, false);
    let plain = Queue::new(&client, "/plain").expect("legal");
    let locking = LockingQueue::new(&client, "/locking").expect("legal");
    plain.put("job").expect("put");
    locking.put("job").expect("put");
    client.ensure_path("/locking/taken").expect("made");
    let backup = Backup::of(server);
    plain.take().expect("there");
    locking.get().expect("there").consume().expect("held");
    let long = 4 * patience();
    let waits = [
        thread::spawn(move || plain.take_timeout(long).map(|item| item.data)),
        thread::spawn(move || locking.get_timeout(long).map(|held| held.data().to_owned())),
    ];
    await_watching(&client, 2);
    unseen(&[(&proxy, &client)], || backup.restore(server));
    for wait in waits {
        assert_eq!(wait.join().expect("no panic").expect("an item"), b"job");
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn caches_follow_a_restore_that_keeps_the_session() {
    let ensemble = Ensemble::start(1);
    let server = &ensemble.nodes()[0];
    let [(new_proxy, new), (old_proxy, old)] = [false, true].map(|it| behind_proxy(server, it));
    put(&new, "/app/set", "copied");
    put(&new, "/app/deleted", "copied");
    let backup = Backup::of(server);
    put(&new, "/app/set", "lost");
    put(&new, "/app/created", "lost");
    new.delete("/app/deleted", Version::Any).expect("there");
    let mut readers = [&new, &old].map(|client| {
        let mut view = View::open(client, "/app/*");
        view.await_nodes(&[("/app/set", "lost"), ("/app/created", "lost")]);
        (view, Cache::open(client, "/app").expect("read"))
    });
    unseen(&[(&new_proxy, &new), (&old_proxy, &old)], || backup.restore(server));
    for (view, cache) in &mut readers {
        cache.wait_fresh(patience()).expect("read");
        assert_eq!(cache.children("/app").expect("there"), ["deleted", "set"]);
        assert_eq!(cache.get("/app/set").expect("there").data, b"copied");
        view.await_nodes(&[("/app/set", "copied"), ("/app/deleted", "copied")]);
    }
}

#[test]
fn other_data_under_the_same_zxids_is_a_change() {
    let server = Server::start();
    let set_up = |value: &str| {
        let client = connect(&server.connect_string()).expect("serves");
        put(&client, "/app/small", value);
        put(&client, "/app/large", &value.repeat(1_000));
        let instance = ServiceInstance::new("mail").id("1").address(value);
        let discovery = Discovery::new(&client, "/services").expect("legal");
        let registered = discovery.register(&instance).expect("new");
        (client.exists("/app/large").expect("read").expect("there").mzxid, registered)
    };
    let (zxid, registered) = set_up("old");
    let (proxy, client) = behind_proxy(&server, false);
    let cache = Cache::open(&client, "/app").expect("read");
    let services = Discovery::new(&client, "/services").expect("legal").open_cache("mail");
    let (events, services) = (cache.subscribe(), services.expect("read"));
    let watch = DataWatch::new(&client, "/app/small").expect("legal");
    watch.recv().expect("read");
    let setting = Configuration::<String>::open(&client, "/app/small", from_text).expect("read");
    let old = setting.get();
    let mut view = View::open(&client, "/app/small");
    view.await_nodes(&[("/app/small", "old")]);
    assert_eq!(services.instances()[0].address, "old");
    drop(registered);

    let mut again = None;
    unseen(&[(&proxy, &client)], || {
        Backup::default().restore(&server);
        again = Some(set_up("new"));
        // A server accepts no client that has seen more transactions.
        let writer = connect(&server.connect_string()).expect("serves");
        (0..20).for_each(|_| put(&writer, "/other", ""));
    });
    assert_eq!(again.as_ref().map(|again| again.0), Some(zxid));
    cache.wait_fresh(patience()).expect("read");
    assert!(cache.get("/app/large").expect("there").data.starts_with(b"new"));
    let is_small =
        |event| matches!(event, CacheEvent::Created { path, .. } if &*path == "/app/small");
    assert!(events.try_iter().any(is_small));
    assert_eq!(watch.recv_timeout(patience()).expect("a change").expect("there").data, b"new");
    assert_eq!(*setting.wait_change(&old, patience()).expect("a change"), "new");
    view.await_nodes(&[("/app/small", "new")]);
    services.cache().wait_fresh(patience()).expect("read");
    assert_eq!(services.instances()[0].address, "new");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn glob_begins_again_when_the_zxids_have_gone_back() {
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let client = builder(&proxy.connect_string()).session_timeout(Duration::from_secs(2));
    let client = client.connect().expect("serves");
    // A stall may end that short session, so other clients write.
    let writer = connect(&server.connect_string()).expect("serves");
    (0..50).for_each(|_| put(&writer, "/app/lost", "lost"));
    drop(writer);
    let mut view = View::open(&client, "/app/*");
    view.await_nodes(&[("/app/lost", "lost")]);
    let before = view.zxid;
    unseen(&[(&proxy, &client)], || Backup::default().restore(&server));
    eventually("its zxid falls", patience(), || view.glob.zxid() < before);
    let writer = connect(&server.connect_string()).expect("serves");
    put(&writer, "/app/early", "new");
    // The server passes the caller's zxid before the caller asks.
    (0..100).for_each(|_| put(&writer, "/app/late", "new"));
    view.await_nodes(&[("/app/early", "new"), ("/app/late", "new")]);
}

#[test]
fn glob_reports_a_saved_zxid_that_the_servers_have_not_reached() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    put(&writer, "/app/node", "");
    let glob = Glob::open(&client, "/app/*").expect("read");
    let saved = glob.zxid() + (1 << 40);
    let tried = glob.try_wait(saved).expect("running").expect("news");
    assert_eq!(tried.zxid, 0);
    assert_eq!(tried.changes, [GlobChange::Unclear { path: "/app".into() }]);
    assert_eq!(glob.wait_timeout(saved, patience()).expect("news"), tried);
    // A zxid that only this client has not seen yet is none of these.
    put(&writer, "/elsewhere", "");
    assert_eq!(glob.try_wait(writer.last_zxid()).expect("running"), None);
}
