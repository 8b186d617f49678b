//! Several hosts: the return to the first one, and hosts that are not one ensemble. Also what log
//! lines say about their client.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::lock::{Lock, LockGuard};
use zookeeper_blocking::{Client, CreateMode, EventKind, Version};

use crate::fixtures::clients::{doomed, expire, patience, through};
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};
use crate::support::proxy::Proxy;
use crate::support::server::{Chroot, Server, fresh_chroot};
use crate::support::wait::{eventually, scaled};

fn log_lines() -> impl Fn(&str) -> Vec<String> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let heard = lines.clone();
    log_to(move |line| heard.lock().unwrap().push(line.to_owned()));
    move |words| lines.lock().unwrap().iter().filter(|it| it.contains(words)).cloned().collect()
}

/// Returns a client that holds a lock at the second host, because the first refuses connections.
fn at_second_host(chroot: &Chroot) -> (Proxy, Proxy, Client, LockGuard) {
    let [near, far] = [(); 2].map(|()| Proxy::start(chroot.server().address()));
    near.refuse();
    let hosts = format!("{},{}{}", near.connect_string(), far.connect_string(), chroot.path());
    let zk = Client::builder(&hosts).prefer_first_hosts(Duration::ZERO).connect().unwrap();
    assert_eq!(zk.connected_host(), Some(far.connect_string()));
    let guard = Lock::new(&zk, "/lock").unwrap().acquire().unwrap();
    (near, far, zk, guard)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn client_returns_to_the_first_host_with_its_lock_and_its_watch() {
    let chroot = fresh_chroot();
    let (near, _far, zk, guard) = at_second_host(&chroot);
    let (session, (_, watch)) = (zk.session_id(), zk.watch_exists("/flag").unwrap());
    // Longer than the interval, so the first host has been asked in vain.
    thread::sleep(Duration::from_millis(1_600));
    assert_eq!(zk.stats().disconnects, 0);
    near.accept();
    // No write is lost in the move.
    eventually("it returns", patience(), || {
        guard.transaction().set_data("/lock", "", Version::Any).commit().unwrap();
        zk.connected_host() == Some(near.connect_string())
    });
    zk.create("/flag", "", CreateMode::Ephemeral).unwrap();
    assert_eq!(watch.recv_timeout(patience()).unwrap().kind, EventKind::Created);
    assert!(guard.is_held());
    let stats = zk.stats();
    assert_eq!((zk.session_id(), stats.disconnects, stats.health.last_failure), (session, 1, None));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn client_stops_returning_to_a_first_host_of_another_ensemble() {
    alone(test_name!("client_stops_returning_to_a_first_host_of_another_ensemble"), || {
        let lines = log_lines();
        let (foreign, own) = (Server::start(), Server::start());
        let ahead = Client::connect(&foreign.connect_string()).unwrap();
        (0..200).for_each(|_| _ = ahead.set_data("/", "", Version::Any).unwrap());
        let near = Proxy::start(foreign.address());
        near.refuse();
        let hosts = format!("{},{}", near.connect_string(), own.connect_string());
        let zk = Client::builder(&hosts).prefer_first_hosts(Duration::ZERO).connect().unwrap();
        zk.set_data("/", "", Version::Any).unwrap();
        near.accept();
        let has_warned = || !lines("not one ensemble").is_empty();
        eventually("it warns", scaled(Duration::from_secs(40)), has_warned);
        assert_eq!(zk.stats().expiries, 0);
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn two_standalone_servers_are_warned_of_and_two_addresses_of_one_are_not() {
    let name = test_name!("two_standalone_servers_are_warned_of_and_two_addresses_of_one_are_not");
    alone(name, || {
        let lines = log_lines();
        let (one, other) = (Server::start(), Server::start());
        let alias = Proxy::start(one.address());
        let connect = |name, second: String| {
            let hosts = format!("{},{second}", one.connect_string());
            let zk = Client::builder(&hosts).shuffle(false).name(name);
            let zk = zk.connect().unwrap();
            zk.set_data("/", "", Version::Any).unwrap();
            zk
        };
        let _right = connect("right", alias.connect_string());
        thread::sleep(Duration::from_secs(1));
        let wrong = connect("wrong", other.connect_string());
        let has_asked = || alias.counts().connections >= 3 && alias.open() == 0;
        eventually("the first has asked", scaled(Duration::from_secs(30)), has_asked);
        eventually("the second warns", patience(), || !lines("not one ensemble").is_empty());
        let expected = format!(
            "client wrong, session {:#x}: the hosts are not one ensemble: of {} and {}, each is a \
             standalone server. Clients see different data, and a lock can have two holders",
            wrong.session_id(),
            one.connect_string(),
            other.connect_string()
        );
        assert_eq!(lines("not one ensemble"), [expected]);
    });
}

#[test]
fn log_lines_name_the_client_and_the_session_that_they_are_about() {
    alone(test_name!("log_lines_name_the_client_and_the_session_that_they_are_about"), || {
        let chroot = fresh_chroot();
        let (proxy, lines) = (Proxy::start(chroot.server().address()), log_lines());
        let (zk, session) = doomed(|| through(&proxy, &chroot).name("orders"));
        zk.submit_with(zookeeper_blocking::op::Sync::new("/"), |_| panic!("as the test wants"))
            .unwrap();
        eventually("it has panicked", patience(), || !lines("panicked").is_empty());
        expire(&proxy, chroot.server(), &session);
        eventually("a new session", patience(), || zk.stats().connects == 2);
        zk.close_timeout(patience()).unwrap();
        let old = format!("client orders, session {:#x}: ", session.id());
        let new = format!("client orders, session {:#x}: ", zk.session_id());
        for line in [
            format!("{old}a completion panicked"),
            format!("{old}{}: connection lost", proxy.connect_string()),
            format!("{old}connecting to {}", proxy.address()),
            format!("{old}expired"),
            format!("client orders: connecting to {}", proxy.address()),
            format!("{new}connected"),
        ] {
            assert!(!lines(&line).is_empty(), "{line}: {:#?}", lines("orders"));
        }
    });
}
