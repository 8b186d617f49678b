//! Settings and callbacks that are dropped during an outage leave nothing behind.

use std::thread;

use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{ChildrenWatch, Configuration, DataWatch};
use zookeeper_blocking::{Client, CreateMode};

use super::env::{HOUR, LIMIT, TestEnv, patience};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::wait::eventually;

fn disconnect(client: &Client, proxy: &Proxy) {
    proxy.refuse();
    proxy.cut();
    eventually("the client is disconnected", LIMIT, || !client.state().is_connected());
}

fn setting(client: &Client) -> Configuration<u32> {
    Configuration::open_with_default(client, "/limit", 1, from_text).expect("it has a default")
}

/// Creates each kind of handle `count` times, and drops it.
fn drop_handles(client: &Client, count: usize) {
    let data = DataWatch::new(client, "/limit").expect("legal");
    let children = ChildrenWatch::new(client, "/limit").expect("legal");
    for _ in 0..count {
        drop(setting(client));
        drop(data.on_change(drop).expect("open"));
        drop(children.on_change(drop).expect("open"));
    }
}

#[test]
fn requests_of_dropped_handles_are_withdrawn_and_the_others_are_sent() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        client.create("/limit", "7", CreateMode::Persistent).expect("new");
        disconnect(&client, &proxy);
        let kept = setting(&client);
        let default = kept.get();
        drop_handles(&client, 50);
        thread::sleep(LIMIT);
        assert_eq!(client.in_flight(), 1);

        proxy.accept();
        assert_eq!(kept.wait_change(&default, patience()).as_deref(), Some(&7));
        thread::sleep(LIMIT);
        assert_eq!(client.watch_count(), 1);
    });
}

#[test]
fn client_without_a_server_does_not_grow_with_dropped_handles() {
    const COUNT: usize = 100;
    in_virtual_time(|sim| {
        let proxy = TestEnv::new(sim).proxy();
        proxy.refuse();
        let connect_string = proxy.connect_string();
        let process = sim.process("tenant", move || {
            let own = sim.current_process().expect("a process");
            let client = Client::builder(&connect_string).start().expect("starts");
            let size_after_round = || {
                drop_handles(&client, COUNT);
                thread::sleep(patience());
                own.heap_bytes()
            };
            let sizes = [(); 8].map(|()| size_after_round());
            // The queues keep the capacity that one round needs. A handle has about 900 bytes.
            let handles = 7 * 3 * COUNT;
            assert!(sizes[7] < sizes[0] + 200 * handles, "{sizes:?}");
        });
        sim.eventually("the tenant ends", HOUR, || process.has_ended());
    });
}
