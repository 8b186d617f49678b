//! Waits and timers on the real clock. The group `timing` checks when they end.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::op as ops;

use crate::fixtures::{hurried, yes, yes_server};
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn waits_on_a_pending_keep_their_own_time() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let get = peer.expect(op::GET_DATA);
        peer.expect(op::SYNC);
        let (zxid, err, body) = yes(&get);
        peer.reply_with(get.xid, zxid, err, &body);
        peer.hang();
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let pending = client.submit(ops::GetData::new("/a")).expect("queued");
    let start = Instant::now();
    let pending = pending.wait_timeout(scaled(SECOND / 10)).expect_err("not there yet");
    assert!(start.elapsed() >= scaled(SECOND / 10));
    let pending = pending.try_wait().expect_err("not there yet");
    let _go = client.submit(ops::Sync::new("/")).expect("queued");
    assert_eq!(pending.wait().expect("there").0, b"x");
}

#[test]
fn many_threads_at_a_small_bound_all_get_through() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).max_in_flight(2).connect().expect("connects");
    let threads: Vec<_> = (0..8)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || (0..100).all(|_| client.get_data("/a").is_ok()))
        })
        .collect();
    assert!(threads.into_iter().all(|thread| thread.join().expect("no panic")));
}

#[test]
fn idle_client_sends_pings() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let builder = hurried(&proxy.connect_string()).session_timeout(scaled(SECOND));
    let _client = builder.connect().expect("connects");
    eventually("pings", SECOND, || {
        // Each connection may begin with a ping, which keeps nothing alive.
        proxy.counts().to_server.pings >= server.connections() + 3
    });
}

#[test]
fn requests_without_pause_do_not_starve_answers() {
    let server = yes_server();
    let client =
        hurried(&server.connect_string()).max_in_flight(10_000).connect().expect("connects");
    for _ in 0..20 {
        let pending: Vec<_> =
            (0..500).map(|_| client.submit(ops::GetData::new("/a")).expect("queued")).collect();
        for pending in pending {
            pending.wait().expect("answered");
        }
    }

    assert_eq!(server.connections(), 1);
}
