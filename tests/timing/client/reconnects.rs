//! How soon the client finds a server, and how it spreads its attempts.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::Lag;
use zookeeper_blocking::{Acl, Applied, CreateMode, RetryPolicy, SessionState, Version};

use super::{
    SECOND, SESSION, await_state, builder, builder_at, disconnect, ends_by, proxied_server, servers,
};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::wait::eventually;

/// The longest pause between two attempts, and the time for a handshake.
const FOUND: Duration = Duration::from_millis(1_500);

/// Less than any pause that would be a fault, and enough for a handshake and a call.
const AT_ONCE: Duration = Duration::from_millis(600);

#[test]
fn client_whose_connection_is_cut_is_back_at_once() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        for _ in 0..5 {
            // Long enough connected that the next search starts without a pause.
            thread::sleep(2 * SECOND);
            proxy.cut();
            ends_by(AT_ONCE, || while client.exists("/").is_err() {});
        }
    });
}

#[test]
fn expiry_is_reported_as_soon_as_a_server_is_back_whatever_the_back_off() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        let states = client.subscribe().expect("open");
        disconnect(&client, &proxy);
        server.expire(client.session_id()).expect("open");
        // Until the pauses between attempts are at their longest.
        thread::sleep(SESSION / 2);
        proxy.accept();
        ends_by(FOUND, || await_state(&states, SessionState::Expired));
        await_state(&states, SessionState::Connected);
    });
}

#[test]
fn session_on_a_wiped_server_is_given_up_soon_after_its_timeout() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        let states = client.subscribe().expect("open");
        for _ in 0..20 {
            client.set_data("/", "", Version::Any).expect("serves");
        }
        proxy.retarget(sim.ensemble(servers()).members()[0].address());
        let start = Instant::now();
        client.sync("/").expect("serves");
        proxy.cut();
        let took = await_state(&states, SessionState::Expired) - start;
        assert!((SESSION..SESSION + 8 * SECOND).contains(&took), "{took:?}");
        await_state(&states, SessionState::Connected);
    });
}

#[test]
fn read_only_client_can_write_soon_after_the_quorum_is_back() {
    in_virtual_time(|sim| {
        let ensemble = sim.ensemble(servers().members(3).read_only(true));
        let members = ensemble.members();
        members[0].stop().expect("it runs");
        members[1].stop().expect("it runs");
        let client = builder_at(&ensemble.connect_string()).read_only(true);
        let client = client.connect().expect("serves reads");
        assert_eq!(client.state(), SessionState::ReadOnly);
        let states = client.subscribe().expect("open");
        thread::sleep(SESSION);
        members[0].restart().expect("starts");
        ends_by(Duration::from_millis(2_500), || await_state(&states, SessionState::Connected));
    });
}

#[test]
fn read_only_client_ensures_an_existing_path_immediately_but_not_a_missing_one() {
    for policy in [RetryPolicy::none(), RetryPolicy::default().max_tries(1_000)] {
        in_virtual_time(|sim| {
            let ensemble = sim.ensemble(servers().members(3).read_only(true));
            ensemble.client().expect("serves").ensure_path("/app/settings").expect("created");
            thread::sleep(SECOND);
            ensemble.members()[..2].iter().for_each(|it| it.stop().expect("it runs"));
            thread::sleep(SESSION);
            let hosts = format!("{}/app", ensemble.members()[2].connect_string());
            let client = builder_at(&hosts).read_only(true).start().expect("legal");
            let client = client.with_retry(policy.clone());
            let open = [Acl::open()];
            ends_by(2 * SECOND, || {
                client.ensure_path("/settings").expect("it exists");
                client.ensure_path_with("/settings", CreateMode::Container, &open).expect("too");
                client.ensure_chroot(CreateMode::Persistent, &open).expect("so does the chroot");
            });
            let error = client.ensure_path("/other").expect_err("it is missing");
            assert!(error.is_transient() && error.applied() == Applied::No, "{error}");
        });
    }
}

#[test]
fn server_that_accepts_and_never_answers_is_passed_by_within_a_third_of_the_timeout() {
    in_virtual_time(|sim| {
        let (server, silent) = proxied_server(sim);
        silent.hold_both();
        let hosts = format!("{},{}", silent.connect_string(), server.connect_string());
        let attempt = builder_at(&hosts).session_timeout(9 * SECOND);
        let client = ends_by(3 * SECOND + AT_ONCE, || attempt.connect()).expect("serves");
        assert_eq!(client.connected_host(), Some(server.connect_string()));
    });
}

#[test]
fn client_comes_back_if_the_first_host_answers_srvr_but_no_handshake() {
    in_virtual_time(|sim| {
        let (server, near) = proxied_server(sim);
        near.refuse();
        let hosts = format!("{},{}", near.connect_string(), server.connect_string());
        let zk = builder_at(&hosts).prefer_first_hosts(Duration::ZERO).connect().expect("serves");
        let guard = Lock::new(&zk, "/lock").expect("legal").acquire().expect("free");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        near.retarget(listener.local_addr().expect("bound"));
        near.accept();
        let (mut asked, _) = listener.accept().expect("the client asks");
        asked.read_exact(&mut [0; 4]).expect("a word");
        asked.write_all(b"Zxid: 0x7fffffffffffffff\nMode: follower\n").expect("it waits");
        drop(asked);
        let _silent = listener.accept().expect("the client moves");
        eventually("it is back", SESSION, || zk.stats().connects == 2 && zk.health().is_ready());
        assert_eq!(zk.connected_host(), Some(server.connect_string()));
        assert!(guard.is_held());
    });
}

#[test]
fn fifty_clients_come_back_from_a_restart_in_time_and_not_all_at_once() {
    const CLIENTS: usize = 50;
    in_virtual_time(|sim| {
        let server = sim.ensemble(servers());
        let (sender, connects) = channel();
        let connect = |_| {
            let sender = sender.clone();
            let builder = builder_at(&server.connect_string()).on_state(move |state| {
                if state == SessionState::Connected {
                    let _ = sender.send(Instant::now());
                }
            });
            builder.connect().expect("serves")
        };
        let clients: Vec<_> = (0..CLIENTS).map(connect).collect();
        let next_connects = || -> Vec<Instant> {
            (0..CLIENTS).map(|_| connects.recv_timeout(SESSION).expect("connects")).collect()
        };
        next_connects();
        server.members()[0].stop().expect("it runs");
        // Down for longer than the first attempts take, so that all are in their back-off.
        thread::sleep(3 * SECOND);
        server.members()[0].restart().expect("starts");
        let mut times = ends_by(8 * SECOND, next_connects);
        times.sort();
        assert!(clients.iter().all(|client| client.stats().expiries == 0));
        for half in times.windows(CLIENTS / 2 + 1) {
            let spread = half[CLIENTS / 2] - half[0];
            assert!(spread > Duration::from_millis(50), "half of them came within {spread:?}");
        }
    });
}

#[test]
fn server_that_lacks_the_transaction_of_an_event_is_named_as_behind() {
    in_virtual_time(|sim| {
        let ensemble = sim.ensemble(servers().members(3));
        let leader = ensemble.leader().expect("elected");
        let lagging = ensemble.members().iter().find(|it| it.id() != leader.id()).expect("three");
        let writer = builder_at(&leader.connect_string()).connect().expect("serves");
        writer.ensure_path("/node").expect("new");
        let proxy = Proxy::start(leader.address());
        let client = builder(&proxy).connect().expect("serves");
        let (_, _, watch) = client.watch_data("/node").expect("exists");
        let replied = client.last_zxid();
        lagging.lag(Lag::UntilNeeded).expect("runs");
        let written = writer.set_data("/node", "new", Version::Any).expect("exists").mzxid;
        assert_eq!(watch.recv().expect("an event").zxid, Some(written));

        proxy.retarget(lagging.address());
        proxy.cut();
        thread::sleep(10 * SECOND);
        let error = client.wait_connected(SECOND).expect_err("the server lags").to_string();
        let cause = format!("it has zxid {replied:#x}, and this client has seen {written:#x}");
        assert!(error.contains(&format!("the server is behind: {cause}")), "{error}");

        lagging.catch_up().expect("runs");
        client.wait_connected(SESSION).expect("the server has caught up");
        assert_eq!(client.get_data("/node").expect("exists").0, b"new");
    });
}
