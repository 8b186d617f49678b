//! Planned moves of a session that only its own server knows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

use zookeeper_blocking::{Client, ExpiryPolicy};

use super::SECOND;
use crate::fixtures::{hurried, serve_yes, yes};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::scripted::{HANDSHAKE, Scripted};
use crate::support::wait::eventually;
use crate::support::wire::ConnectResponse;

/// Starts a follower. It grants new sessions, and continues a session while `knows_session` is set.
fn follower(knows_session: bool) -> (Scripted, Arc<AtomicBool>) {
    let knows_session = Arc::new(AtomicBool::new(knows_session));
    let knows = knows_session.clone();
    let server = Scripted::start(move |number, peer| {
        if peer.word().is_some() {
            return peer.raw(b"Zxid: 0x100000007\nMode: follower\n");
        }
        if knows.load(SeqCst) {
            return serve_yes(peer);
        }
        let request = peer.read_connect();
        if request.session_id != 0 {
            peer.grant(&ConnectResponse::expired());
            return peer.hang();
        }
        peer.grant(&ConnectResponse::new(0x900 + number as i64, request.timeout_ms));
        peer.serve(yes);
    });
    (server, knows_session)
}

/// Returns a client that has begun its session at `own`, because `first` refused connections.
fn at_second_host(first: &Proxy, own: &str, policy: ExpiryPolicy) -> Client {
    first.refuse();
    let builder = hurried(&format!("{},{own}", first.connect_string())).expiry_policy(policy);
    let builder = builder.session_timeout(30 * SECOND).prefer_first_hosts(SECOND);
    builder.connect().expect("connects")
}

#[test]
fn local_session_survives_its_moves_and_arrives_once_it_is_global() {
    in_virtual_time(|_| {
        let (first, is_global) = follower(false);
        let (own, _) = follower(true);
        let gate = Proxy::start(first.address());
        let zk = at_second_host(&gate, &own.connect_string(), ExpiryPolicy::Close);
        let session = zk.session().expect("connected");
        let (_, watch) = zk.watch_exists("/a").expect("answered");
        gate.accept();
        thread::sleep(300 * SECOND);
        assert_eq!(session.loss(), None);
        assert!(watch.try_recv().is_err(), "the watch has not ended");
        // The interval doubles, and an ensemble check follows each move.
        let moves = first.received_of(HANDSHAKE).len();
        assert!((5..=9).contains(&moves), "{moves}");

        is_global.store(true, SeqCst);
        let has_arrived = || zk.connected_host() == Some(gate.connect_string());
        eventually("it arrives", 200 * SECOND, has_arrived);
        assert_eq!(session.loss(), None);
    });
}

#[test]
fn local_session_survives_a_move_to_added_hosts() {
    in_virtual_time(|_| {
        let (own, _) = follower(true);
        let added = [(); 3].map(|()| follower(false).0);
        let zk = hurried(&own.connect_string()).connect().expect("connects");
        let session = zk.session().expect("connected");
        let all: Vec<_> = added.iter().chain([&own]).map(Scripted::connect_string).collect();
        // The client decides at random whether it moves.
        while zk.stats().disconnects == 0 {
            zk.set_hosts(&own.connect_string()).expect("hosts");
            zk.set_hosts(&all.join(",")).expect("hosts");
            thread::sleep(5 * SECOND);
        }
        assert_eq!(zk.connected_host(), Some(own.connect_string()));
        assert_eq!(session.loss(), None);
    });
}

#[test]
fn expiry_during_a_move_is_reported_by_the_previous_server() {
    in_virtual_time(|_| {
        let (first, _) = follower(false);
        let (own, is_valid) = follower(true);
        let gate = Proxy::start(first.address());
        let zk = at_second_host(&gate, &own.connect_string(), ExpiryPolicy::Renew);
        is_valid.store(false, SeqCst);
        gate.accept();
        eventually("it expires", 5 * SECOND, || zk.stats().expiries == 1);
    });
}

#[test]
fn any_server_ends_the_session_if_the_previous_server_is_gone_for_the_timeout() {
    in_virtual_time(|_| {
        let (first, _) = follower(false);
        let (own, _) = follower(true);
        let [gate, own_gate] = [&first, &own].map(|server| Proxy::start(server.address()));
        let zk = at_second_host(&gate, &own_gate.connect_string(), ExpiryPolicy::Renew);
        own_gate.refuse();
        gate.accept();
        thread::sleep(30 * SECOND);
        assert_eq!(zk.stats().expiries, 0);
        eventually("it has a new session", 15 * SECOND, || zk.health().is_ready());
        assert_eq!(zk.stats().expiries, 1);
    });
}

#[test]
fn any_server_ends_the_session_if_the_previous_server_is_no_longer_listed() {
    in_virtual_time(|_| {
        let (own, _) = follower(true);
        let (other, _) = follower(false);
        let zk = hurried(&own.connect_string()).connect().expect("connects");
        zk.set_hosts(&other.connect_string()).expect("hosts");
        eventually("it expires", 5 * SECOND, || zk.stats().expiries == 1);
    });
}
