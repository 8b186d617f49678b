//! A recipe takes a reply only after the client has reconnected, and the servers were restored in
//! between. The reply must not count as fresh.

use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::watch::NodeData;
use zookeeper_blocking::recipes::{Cache, DataWatch, Election};
use zookeeper_blocking::testing::{Direction, Ensemble, Proxy, Release};
use zookeeper_blocking::{Client, Result, Version};
use zookeeper_sim::{Sim, check};

const SECOND: Duration = Duration::from_secs(1);

/// Its name makes it a candidate of an election.
const NODE: &str = "/parent/0123456789abcdef0123456789abcdef__lock__0000000000";

/// Servers on which `NODE` contains "undone", and a backup in which it contains "restored".
struct Restorable {
    zk: &'static Ensemble,
    backup: Vec<u8>,
    proxy: Proxy,
    client: Client,
}

impl Restorable {
    fn start(sim: Sim) -> Self {
        let zk = sim.ensemble(Ensemble::builder().release(Release::V3_4));
        let proxy = zk.proxy().unwrap();
        let client = proxy.client().unwrap();
        // The client learns here that the servers have no persistent watches, which costs a
        // reconnect.
        drop(Cache::open(&client, "/other").unwrap());
        sleep(10 * SECOND);
        client.ensure_path(NODE).unwrap();
        client.set_data(NODE, "restored", Version::Any).unwrap();
        let backup = zk.snapshot();
        client.set_data(NODE, "undone", Version::Any).unwrap();
        Self { zk, backup, proxy, client }
    }

    fn restore(&self) {
        self.zk.restore(&self.backup).unwrap();
        // The servers accept the client only if they have passed its zxid.
        self.zk.client().unwrap().ensure_path("/later/writes").unwrap();
    }
}

/// Holds back the replies to `read`, from its request number `first_held` on, until the servers are
/// restored. `read` has to return the restored data. In some seeds, one of its many threads gets
/// no CPU until the client has reconnected.
fn check_read_across_a_restore(first_held: u32, read: fn(&Client) -> Vec<u8>) {
    check(60, |sim| {
        let servers = Restorable::start(sim);
        servers.proxy.delay(Direction::ToServer, SECOND);
        let clients = [(); 50].map(|()| servers.client.clone());
        let readers = clients.map(|client| thread::spawn(move || read(&client)));
        sleep(first_held * SECOND + SECOND / 2);
        servers.proxy.hold(Direction::ToClient);
        sleep(SECOND);
        servers.restore();
        servers.proxy.heal();
        for reader in readers {
            assert_eq!(String::from_utf8(reader.join().unwrap()).unwrap(), "restored");
        }
    });
}

#[test]
fn cache_compares_again() {
    check_read_across_a_restore(0, |client| {
        let cache = Cache::open(client, NODE).unwrap();
        sleep(5 * SECOND);
        cache.wait_fresh(60 * SECOND).unwrap();
        cache.get(NODE).unwrap().data.clone()
    });
}

#[test]
fn data_watch_reads_again() {
    check_read_across_a_restore(0, |client| {
        let watch = DataWatch::new(client, NODE).unwrap();
        let first = watch.recv().unwrap();
        sleep(5 * SECOND);
        let latest = if watch.is_fresh() { first } else { watch.recv().unwrap() };
        latest.unwrap().data
    });
}

#[test]
fn observer_reads_again() {
    check_read_across_a_restore(1, |client| {
        let observer = Election::new(client, "/parent").unwrap().observe();
        let first = observer.recv().unwrap();
        sleep(5 * SECOND);
        let latest = if observer.is_fresh() { first } else { observer.recv().unwrap() };
        latest.unwrap().identifier
    });
}

#[test]
fn callback_is_not_fresh_while_the_event_thread_is_two_connections_behind() {
    check(3, |sim| {
        let servers = Restorable::start(sim);
        let _slow = servers.client.add_listener(|_| sleep(5 * SECOND));
        servers.proxy.partition();
        servers.proxy.cut();
        sleep(SECOND);
        let data = Arc::new(Mutex::new(Vec::new()));
        let shown = data.clone();
        let callback = move |node: Result<Option<NodeData>>| {
            *shown.lock().unwrap() = node.unwrap().unwrap().data;
        };
        let subscription =
            DataWatch::new(&servers.client, NODE).unwrap().on_change(callback).unwrap();
        servers.proxy.heal();
        sleep(2 * SECOND);
        servers.restore();
        sim.eventually("the callback is fresh", 60 * SECOND, || subscription.is_fresh());
        assert_eq!(*data.lock().unwrap(), b"restored");
    });
}
