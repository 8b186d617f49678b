//! Servers with `WatchManagerOptimized`, which has no persistent watches.

use zookeeper_blocking::recipes::cache::GlobChange;
use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::{Cache, Discovery, Glob};
use zookeeper_blocking::{Client, Version, op};

use crate::fixtures::clients::{builder, connect, patience};
use crate::support::proxy::Proxy;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

fn optimized() -> Options {
    let manager = "org.apache.zookeeper.server.watch.WatchManagerOptimized";
    Options::new().flag(&format!("-Dzookeeper.watchManagerName={manager}"))
}

/// Opens the three recipes, calls `then`, and checks that they follow the changes after it.
fn follow(server: &Server, proxy: &Proxy, then: impl FnOnce()) {
    let client = builder(&proxy.connect_string()).connect().expect("serves");
    let discovery = |client: &Client| Discovery::new(client, "/services").expect("legal");
    let cache = Cache::open(&client, "/app").expect("read");
    let glob = Glob::open(&client, "/app/*").expect("read");
    let services = discovery(&client).open_cache("mail").expect("read");
    then();
    let writer = connect(&server.connect_string()).expect("serves");
    let mut zxid = 0;
    for data in ["first", "second"] {
        if writer.set_data("/app/node", data, Version::Any).is_err() {
            writer.create_with_parents(op::Create::new("/app/node").data(data)).expect("new");
        }
        eventually("the cache follows", patience(), || {
            cache.get("/app/node").is_some_and(|node| node.data == data.as_bytes())
        });
        let news = glob.wait_timeout(zxid, patience()).expect("the glob follows");
        let [GlobChange::Created { node, .. } | GlobChange::Changed { node, .. }] = &*news.changes
        else {
            panic!("{news:?}");
        };
        assert_eq!(node.data, data.as_bytes());
        zxid = news.zxid;
        let instance = discovery(&writer).register(&ServiceInstance::new("mail")).expect("new");
        eventually("it is listed", patience(), || services.instances().len() == 1);
        instance.unregister().expect("there");
        eventually("it is gone", patience(), || services.instances().is_empty());
        proxy.cut();
    }
}

#[test]
#[ignore = "needs Apache's server, for its settings; use scripts/test"]
fn cache_glob_and_service_cache_work_without_persistent_watches() {
    let server = Server::with(&optimized());
    follow(&server, &Proxy::start(server.address()), || {});
}

#[test]
#[ignore = "needs Apache's server, for its settings; use scripts/test"]
fn caches_continue_when_their_server_loses_its_persistent_watches() {
    let server = Server::start();
    follow(&server, &Proxy::start(server.address()), || {
        server.config("watchManagerName=org.apache.zookeeper.server.watch.WatchManagerOptimized");
        server.restart();
    });
}
