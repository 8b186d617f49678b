//! The late search for the node of a create that was lost with its connection.
//!
//! The embedded server never applies such a create after the client has moved on. So the proxy
//! drops the create, and another client later creates the node in its place.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Lock, lock::LockGuard};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, CreateMode, SessionState, Version, op as ops, path};
use zookeeper_sim::Sim;

use super::{SECOND, await_state, builder, ends_by, proxied_server};
use crate::in_virtual_time;
use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wire::op;

#[test]
fn late_search_deletes_the_late_node_and_spares_the_holder() {
    for has_parent in [true, false] {
        in_virtual_time(|sim| {
            let fixture = Fixture::start(sim);
            if has_parent {
                fixture.zk.ensure_path("/lock").expect("serves");
            }
            let guard = fixture.acquire_after_lost_create();
            fixture.create_late(guard.path());
            thread::sleep(19 * SECOND);
            assert_eq!(fixture.nodes().len(), 2);
            thread::sleep(22 * SECOND);
            assert_eq!(fixture.nodes(), [guard.path()]);
            guard.release().expect("still held");
        });
    }
}

#[test]
fn late_search_outlasts_a_second_reconnect_and_a_missing_parent() {
    for deletes_parent in [false, true] {
        in_virtual_time(|sim| {
            let fixture = Fixture::start(sim);
            let guard = fixture.acquire_after_lost_create();
            let node = guard.path().to_owned();
            guard.release().expect("held");
            if deletes_parent {
                fixture.zk.delete("/lock", Version::Any).expect("empty");
            }
            fixture.proxy.reset_counts();
            fixture.proxy.cut();
            thread::sleep(5 * SECOND);
            assert_eq!(fixture.searches(), 1, "a reconnect ends the delay");

            fixture.create_late(&node);
            thread::sleep(37 * SECOND);
            assert_eq!(fixture.nodes(), [""; 0]);
        });
    }
}

#[test]
fn late_search_ends() {
    in_virtual_time(|sim| {
        let fixture = Fixture::start(sim);
        fixture.acquire_after_lost_create().release().expect("held");
        fixture.proxy.reset_counts();
        for _ in 0..3 {
            thread::sleep(100 * SECOND);
            fixture.proxy.cut();
        }
        assert_eq!(fixture.searches(), 1);
    });
}

#[test]
fn no_late_search_follows_if_the_first_search_has_found_the_node() {
    in_virtual_time(|sim| {
        let fixture = Fixture::start(sim);
        fixture.zk.ensure_path("/lock").expect("serves");
        fixture.proxy.drop_reply_to(op::CREATE2);
        fixture.acquire().release().expect("held");
        fixture.proxy.reset_counts();
        thread::sleep(100 * SECOND);
        assert_eq!(fixture.searches(), 0);
    });
}

#[test]
fn late_search_follows_a_call_that_has_given_up() {
    in_virtual_time(|sim| {
        let fixture = Fixture::start(sim);
        fixture.zk.ensure_path("/lock").expect("serves");
        // The create is applied, which reveals its name.
        fixture.proxy.refuse();
        fixture.proxy.drop_reply_to(op::CREATE2);
        let lock = Lock::new(&fixture.zk, "/lock").expect("legal");
        lock.acquire_timeout(SECOND).expect_err("cut off");
        let node = fixture.nodes().remove(0);
        fixture.other.delete(&node, Version::Any).expect("exists");
        let states = fixture.zk.subscribe().expect("open");
        fixture.proxy.accept();
        await_state(&states, SessionState::Connected);
        thread::sleep(5 * SECOND);

        fixture.create_late(&node);
        thread::sleep(36 * SECOND);
        assert_eq!(fixture.nodes(), [""; 0]);
    });
}

#[test]
fn late_search_of_a_protected_create_spares_the_nodes_that_are_named_after_its_result() {
    in_virtual_time(|sim| {
        let fixture = Fixture::start(sim);
        fixture.zk.ensure_path("/lock").expect("serves");
        // The create is applied, which reveals its name, and undone before the first search.
        fixture.proxy.drop_reply_to(op::CREATE);
        let (sender, lost_nodes) = std::sync::mpsc::channel();
        let other = fixture.other.clone();
        fixture.proxy.before(Way::ToServer, Pick::Handshake, 1, move || {
            let node = path::join("/lock", &other.get_children("/lock").expect("exists")[0]);
            other.delete(&node, Version::Any).expect("exists");
            sender.send(node).expect("the test waits");
        });
        let create = ops::Create::new("/lock/n-").mode(CreateMode::PersistentSequential);
        let created = fixture.zk.create_protected(create).expect("serves").path;
        let sibling = format!("{created}-result");
        fixture.zk.ensure_path(&sibling).expect("serves");

        fixture.create_late(&lost_nodes.recv().expect("the first create"));
        thread::sleep(41 * SECOND);
        assert_eq!(fixture.nodes(), [created, sibling]);
    });
}

#[test]
fn late_search_delays_neither_close_nor_detach() {
    in_virtual_time(|sim| {
        let round_trip = Duration::from_millis(200);
        let fixture = Fixture::start(sim);
        fixture.acquire_after_lost_create().release().expect("held");
        ends_by(round_trip, || fixture.zk.close()).expect("confirmed");

        let fixture = Fixture::start(sim);
        fixture.acquire_after_lost_create().release().expect("held");
        ends_by(Duration::ZERO, || fixture.zk.detach()).expect("open");
    });
}

struct Fixture {
    /// The client behind the proxy.
    zk: Client,
    other: Client,
    proxy: Proxy,
    server: &'static Ensemble,
}

impl Fixture {
    fn start(sim: Sim) -> Self {
        let (server, proxy) = proxied_server(sim);
        let zk = builder(&proxy).close_timeout(3_600 * SECOND).connect().expect("serves");
        Self { zk, other: server.client().expect("serves"), proxy, server }
    }

    fn acquire(&self) -> LockGuard {
        Lock::new(&self.zk, "/lock").expect("legal").acquire().expect("free")
    }

    fn acquire_after_lost_create(&self) -> LockGuard {
        self.proxy.drop_request(op::CREATE2);
        self.acquire()
    }

    /// Creates a node with the unique name of `node`, and a later sequence number.
    fn create_late(&self, node: &str) {
        let unique_name = &node[..node.len() - 10];
        self.other.ensure_path(&format!("{unique_name}0000000099")).expect("serves");
    }

    fn nodes(&self) -> Vec<String> {
        self.server.tree().into_keys().filter(|path| path.starts_with("/lock/")).collect()
    }

    fn searches(&self) -> usize {
        self.proxy.counts().to_server.ops.get(&op::GET_CHILDREN).copied().unwrap_or(0)
    }
}
