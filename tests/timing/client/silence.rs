//! Servers and connections that are silent. The client notices in time, and no call and no close
//! exceeds its timeout.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::{
    Acl, Client, CreateMode, Error, Result, SessionState, Version, WatchMode, WatcherType, op,
};

use super::{
    GRACE, SECOND, SESSION, await_state, builder, builder_at, disconnect, ends_at, ends_by,
    proxied_server,
};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;

/// How long a connection may be silent: two thirds of the session timeout.
const SILENCE: Duration = Duration::from_secs(20);

/// Causes `fault` just after a reply. The client must give the connection up after [`SILENCE`].
#[track_caller]
fn assert_noticed(client: &Client, fault: impl FnOnce()) {
    let states = client.subscribe().expect("open");
    let start = Instant::now();
    client.sync("/").expect("serves");
    fault();
    let noticed = await_state(&states, SessionState::Disconnected) - start;
    assert!((SILENCE..SILENCE + SECOND).contains(&noticed), "{noticed:?}");
}

#[test]
fn half_open_connection_of_an_idle_client_is_noticed_in_time_to_save_the_session() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        let id = client.session_id();
        assert_noticed(&client, || proxy.black_hole());
        proxy.heal();
        client.sync("/").expect("back");
        assert_eq!(client.session_id(), id);
    });
}

#[test]
fn silence_in_either_direction_is_noticed_as_soon_by_a_busy_client() {
    let faults: [fn(&Proxy); 3] =
        [Proxy::black_hole, |proxy| proxy.lose(Way::ToClient), |proxy| proxy.lose(Way::ToServer)];
    in_virtual_time(|sim| {
        for fault in faults {
            let (_, proxy) = proxied_server(sim);
            let client = builder(&proxy).connect().expect("serves");
            let short = client.with_timeout(SECOND / 2);
            let write = || short.set_data("/", "", Version::Any);
            thread::scope(|scope| {
                assert_noticed(&client, || {
                    fault(&proxy);
                    scope.spawn(|| {
                        while client.state().is_connected() {
                            ends_by(SECOND / 2, write).expect_err("no reply");
                        }
                    });
                });
            });
        }
    });
}

#[test]
fn half_open_connection_with_a_full_send_buffer_is_noticed_as_soon() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let client = builder(&proxy).call_timeout(None).connect().expect("serves");
        let mut pending = Vec::new();
        assert_noticed(&client, || {
            proxy.hold_both();
            // More than the buffers of the sockets and the proxy take.
            let submit = |_| client.submit(op::SetData::new("/", vec![0; 100_000])).expect("room");
            pending.extend((0..30).map(submit));
        });
        // Those that were not sent are not lost: they wait for the next connection.
        proxy.cut();
        proxy.heal();
        let mut done = 0;
        let mut lost = 0;
        for pending in pending {
            match pending.wait() {
                Ok(_) => done += 1,
                Err(Error::ConnectionLoss { sent: true, .. }) => lost += 1,
                Err(error) => panic!("{error}"),
            }
        }
        assert!(done > 0 && lost > 0, "{done} done, {lost} lost");
    });
}

#[test]
fn deadline_of_the_session_passes_before_the_server_gives_it_up() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        for round in 0..12 {
            let client = builder(&proxy).session_timeout(4 * SECOND).connect().expect("serves");
            let session = client.session().expect("connected");
            session.create("/lease", "", CreateMode::Ephemeral).expect("the last one is gone");
            let is_held = || session.deadline().is_some_and(|deadline| Instant::now() < deadline);
            let has_node = || server.children("/").expect("the root").contains(&"lease".into());
            // Anywhere between two heartbeats.
            thread::sleep(round * SECOND / 7);
            assert!(is_held());
            if round % 2 == 0 {
                proxy.black_hole();
            } else {
                // What the client sends still arrives, and keeps the session alive for longer.
                proxy.lose(Way::ToClient);
            }
            eventually("the deadline passes", SESSION, || !is_held());
            assert!(has_node(), "round {round}: the server gave the session up first");
            // One direction is enough for a handshake to keep the session alive for ever.
            proxy.black_hole();
            eventually("the session expires on the server", SESSION, || !has_node());
            proxy.heal();
        }
    });
}

#[test]
fn idle_session_always_has_its_deadline_ahead() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        let session = client.session().expect("connected");
        let end = Instant::now() + 3 * SESSION;
        while Instant::now() < end {
            assert!(session.deadline().is_some_and(|deadline| Instant::now() < deadline));
            thread::sleep(GRACE);
        }
    });
}

type Call = fn(&Client) -> Result<()>;

/// One of each kind of call.
const CALLS: [(&str, Call); 14] = [
    ("create", |c| c.create("/n", b"", CreateMode::Ephemeral).map(drop)),
    ("delete", |c| c.delete("/n", Version::Any)),
    ("exists", |c| c.exists("/n").map(drop)),
    ("get_data", |c| c.get_data("/n").map(drop)),
    ("set_data", |c| c.set_data("/n", b"", Version::Any).map(drop)),
    ("get_children", |c| c.get_children("/n").map(drop)),
    ("get_acl", |c| c.get_acl("/n").map(drop)),
    ("set_acl", |c| c.set_acl("/n", vec![Acl::open()], Version::Any).map(drop)),
    ("sync", |c| c.sync("/n")),
    ("transaction", |c| c.transaction().check("/n", 0).commit().map(drop)),
    ("watch_data", |c| c.watch_data("/n").map(drop)),
    ("add_watch", |c| c.add_watch("/n", WatchMode::Recursive).map(drop)),
    ("remove_watches", |c| c.remove_watches("/n", WatcherType::Any)),
    ("add_auth", |c| c.add_auth("digest", "user:password")),
];

/// Makes all calls at once. Each must fail by its deadline, for lack of a connection.
fn all_fail_in_time(client: &Client, when: &str) {
    let client = &client.with_timeout(5 * SECOND);
    thread::scope(|scope| {
        for (name, call) in CALLS {
            scope.spawn(move || {
                let error = ends_by(5 * SECOND, || call(client)).expect_err("nobody answers");
                assert!(error.is_connection(), "{name}, {when}: {error}");
            });
        }
    });
}

#[test]
fn every_call_keeps_its_deadline_in_every_state_of_fault() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        let client = builder(&proxy).connect().expect("serves");
        proxy.hold_both();
        // Before the loss is noticed, in the handshake, and between two attempts.
        for _ in 0..7 {
            all_fail_in_time(&client, "the server does not answer");
        }
        proxy.refuse();
        proxy.cut();
        all_fail_in_time(&client, "connections are refused");
        proxy.black_hole();
        proxy.accept();
        all_fail_in_time(&client, "connections lead nowhere");
        server.members()[0].stop().expect("it runs");
        proxy.heal();
        all_fail_in_time(&client, "the server has stopped");
    });
}

/// Closes the client from three threads, beside threads that wait for calls.
fn close_amid_calls(client: &Client) {
    let is_closed = |error| matches!(error, Error::Closed { .. } | Error::ConnectionLoss { .. });
    let limit = 2 * SECOND;
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| assert!(client.exists("/").is_err_and(is_closed)));
        }
        let pipelined: Vec<_> =
            (0..100).map(|_| client.submit(op::Exists::new("/")).expect("room")).collect();
        for _ in 0..3 {
            scope.spawn(|| {
                let error = ends_by(limit, || client.close_timeout(limit)).expect_err("no server");
                let is_expected =
                    matches!(error, Error::ConnectionLoss { .. } | Error::Timeout { .. });
                assert!(is_expected, "{error:?}");
            });
        }
        for pending in pipelined {
            assert!(pending.wait().is_err_and(is_closed));
        }
    });
    assert!(matches!(client.exists("/"), Err(Error::Closed { .. })));
    assert_eq!(client.state(), SessionState::Closed);
}

#[test]
fn close_keeps_its_limit_against_servers_that_are_silent_refuse_or_lead_nowhere() {
    let faults: [fn(&Client, &Proxy); 3] = [
        |_, proxy| proxy.hold_both(),
        disconnect,
        |client, proxy| assert_noticed(client, || proxy.black_hole()),
    ];
    in_virtual_time(|sim| {
        for fault in faults {
            let (_, proxy) = proxied_server(sim);
            let client = builder(&proxy).connect().expect("serves");
            fault(&client, &proxy);
            close_amid_calls(&client);
        }
    });
}

#[test]
fn close_with_a_healthy_server_ends_the_session_at_once() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        let client = builder(&proxy).close_timeout(SESSION).connect().expect("serves");
        client.create("/own", b"", CreateMode::Ephemeral).expect("an empty server");
        ends_by(SECOND / 2, || client.close()).expect("acknowledged");
        assert!(server.node("/own").is_none());
        client.close().expect("again, as often as you like");
    });
}

#[test]
fn connect_to_a_silent_server_ends_at_its_limit() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        proxy.hold_both();
        let attempt = builder(&proxy).connect_timeout(4 * SECOND);
        let error = ends_at(4 * SECOND, || attempt.connect()).expect_err("silent");
        assert!(matches!(error, Error::Connect { .. }), "{error}");
    });
}

#[test]
fn client_that_gets_events_leaves_a_server_that_does_not_hear_it() {
    use zookeeper_blocking::recipes::Lock;
    use zookeeper_blocking::testing::Direction;
    use zookeeper_blocking::{WatchMode, op};

    for (events, holds_lock) in [(1, false), (1, true), (400, true)] {
        in_virtual_time(|sim| {
            let server = sim.ensemble(super::servers());
            let proxies = [(); 2].map(|()| server.proxy().unwrap());
            let hosts = proxies.each_ref().map(|proxy| proxy.connect_string()).join(",");
            let zk = builder_at(&hosts).connect().unwrap();
            let writer = server.client().unwrap();
            let busy = format!("/{}", "a".repeat(200));
            writer.ensure_path(&busy).unwrap();
            let _watch = zk.add_watch(&busy, WatchMode::Recursive).unwrap();
            let lock = Lock::new(&zk, "/lock").unwrap();
            let guard = if holds_lock { Some(lock.acquire().unwrap()) } else { None };
            let session = zk.session_id();

            proxies[0].hold(Direction::ToServer);
            for _ in 0..20 {
                let writes = writer.write_many((0..events).map(|_| op::SetData::new(&*busy, "")));
                assert!(writes.iter().all(Result::is_ok));
                thread::sleep(2 * SECOND);
            }
            assert!(server.sessions().iter().any(|it| it.id == session));
            assert!(guard.iter().all(|guard| guard.is_held()));
        });
    }
}
