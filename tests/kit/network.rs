//! The lasting faults of a proxy, and `cut`.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Applied, Client, CreateMode, op};

use crate::fixtures::{LONG, connect, create, proxied, until};
use crate::support::raw::Raw;
use crate::support::wire::{self, ConnectRequest, Out};

/// Returns when the server has read what was written to its sockets before.
fn settle(server: &Ensemble) {
    connect(&server.connect_string()).sync("/").unwrap();
}

fn send_create(raw: &mut Raw, path: &str) {
    let header = Out::new().i32(1).i32(wire::op::CREATE);
    raw.send(&header.string(path).buffer(b"").open_acl().i32(0).0).unwrap();
}

#[track_caller]
fn assert_silent(raw: &mut Raw) {
    raw.set_limit(Duration::from_millis(20));
    let kind = raw.read().expect_err("neither a frame nor the end").kind();
    assert!(matches!(kind, ErrorKind::WouldBlock | ErrorKind::TimedOut), "{kind}");
    raw.set_limit(LONG);
}

#[test]
fn a_partition_lets_the_session_run_out() {
    let server = Ensemble::builder().tick(Duration::from_millis(10));
    let server = server.session_timeouts(Duration::from_millis(20)..=LONG).start().unwrap();
    let proxy = server.proxy().unwrap();
    let timeout = Duration::from_millis(500);
    let zk = Client::builder(&proxy.connect_string()).session_timeout(timeout).connect().unwrap();
    // On a stalled machine, a session may run out before the partition.
    let mut session = None;
    until(&server, || {
        session = zk.session().ok();
        session.is_some()
    });
    let session = session.unwrap();

    proxy.partition();
    until(&server, || server.sessions().is_empty());
    assert!(session.wait_lost(LONG).is_some());
    proxy.heal();
    until(&server, || zk.exists("/").is_ok());
    assert_ne!(zk.session_id(), session.id());
}

#[test]
fn a_partition_is_silent_and_loses_nothing_of_a_connection_that_outlasts_it() {
    let (server, proxy, _zk) = proxied();
    let [mut lasting, mut expired] = [(); 2].map(|()| Raw::connect(proxy.addresses()[0]));
    proxy.partition();
    send_create(&mut lasting, "/a");
    server.expire(expired.session.session_id).unwrap();
    settle(&server);
    assert!(server.node("/a").is_none());
    assert_silent(&mut lasting);
    assert_silent(&mut expired);

    proxy.heal();
    assert!(lasting.read().unwrap().is_some());
    assert!(server.node("/a").is_some());
    assert!(expired.read().unwrap().is_none());
}

#[test]
fn what_a_client_gives_up_is_lost_in_a_partition_but_not_in_a_hold() {
    for is_partition in [true, false] {
        let (server, proxy, _zk) = proxied();
        let mut raw = Raw::connect(proxy.addresses()[0]);
        let id = raw.session.session_id;
        let is_connected = || server.sessions().iter().any(|s| s.id == id && s.member.is_some());
        if is_partition {
            proxy.partition()
        } else {
            proxy.hold(Direction::ToServer)
        }
        send_create(&mut raw, "/a");
        drop(raw);
        settle(&server);
        assert!(is_connected(), "the server has not seen the end");
        proxy.heal();
        until(&server, || !is_connected());
        assert_eq!(server.node("/a").is_none(), is_partition);
    }
}

#[test]
fn a_new_connection_waits_for_the_end_of_the_partition() {
    let (server, proxy, _zk) = proxied();
    proxy.partition();
    let address = proxy.addresses()[0];
    let dial = std::thread::spawn(move || Raw::handshake(address, &ConnectRequest::new()));
    settle(&server);
    assert!(!dial.is_finished());
    proxy.heal();
    assert_ne!(dial.join().unwrap().unwrap().session.session_id, 0);
}

#[test]
fn held_replies_come_after_the_heal() {
    let (server, proxy, zk) = proxied();
    let mut raw = Raw::connect(proxy.addresses()[0]);
    proxy.hold(Direction::ToClient);
    send_create(&mut raw, "/raw");
    let pending = zk.submit(op::Create::new("/a")).unwrap();
    until(&server, || server.node("/a").is_some() && server.node("/raw").is_some());
    assert_silent(&mut raw);
    proxy.heal();
    assert_eq!(pending.wait().unwrap().path, "/a");
    assert!(raw.read().unwrap().is_some());
}

#[test]
fn delays_of_both_directions_add_up_and_end_with_the_heal() {
    let (server, proxy, zk) = proxied();
    let delay = Duration::from_millis(30);
    proxy.delay(Direction::ToServer, delay);
    proxy.delay(Direction::ToClient, delay);
    let start = Instant::now();
    create(&zk, "/a");
    assert!(start.elapsed() >= 2 * delay);

    proxy.delay(Direction::ToClient, Duration::MAX);
    let pending = zk.submit(op::Create::new("/b")).unwrap();
    until(&server, || server.node("/b").is_some());
    proxy.heal();
    pending.wait().unwrap();
}

#[test]
fn a_cut_drops_what_was_held_and_keeps_the_session() {
    let (server, proxy, zk) = proxied();
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    let mut direct = Raw::connect(server.address());
    proxy.hold(Direction::ToClient);
    let pending = zk.submit(op::Create::new("/a")).unwrap();
    until(&server, || server.node("/a").is_some());
    proxy.cut();
    proxy.heal();
    assert_eq!(pending.wait().unwrap_err().applied(), Applied::Unknown);
    assert_eq!(zk.get_ephemerals("/").unwrap(), ["/mine"]);
    assert!(direct.exists("/a").is_ok());
}
