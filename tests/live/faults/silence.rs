//! Servers and connections that are silent. The client notices in time, and no call and no close
//! exceeds its timeout. `tests/offline/deadlines.rs` tests that pings keep an idle session alive.

use std::io::ErrorKind;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::{
    Acl, Client, CreateMode, Error, Result, SessionCredentials, SessionState, Version, WatchMode,
    WatcherType, op,
};

use crate::fixtures::faults::{await_state, builder, connect, figure, ms};
use crate::support::ports;
use crate::support::process::{self, alone, test_name};
use crate::support::proxy::Proxy;
use crate::support::server::{Server, fresh_chroot};
use crate::support::time_limits::{in_time, measure_stalls};
use crate::support::wait::eventually;

/// T, and 2/3 of it with less than the other third for a busy machine.
const TIMEOUT: Duration = ms(1_500);
const NOTICED: Duration = ms(1_000 + 450);

#[test]
fn half_open_connection_of_an_idle_client_is_noticed_within_two_thirds_of_the_timeout() {
    measure_stalls();
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let client = connect(&proxy.connect_string(), TIMEOUT);
    let (id, states) = (client.session_id(), client.subscribe().expect("open"));
    let start = Instant::now();
    proxy.black_hole();
    let noticed = await_state(&states, SessionState::Disconnected) - start;
    in_time(noticed, NOTICED);
    proxy.heal();
    let back = await_state(&states, SessionState::Connected) - start;
    figure("idle, T 1.5 s, noticed after", noticed);
    figure("idle, T 1.5 s, back after", back);
    assert_eq!(client.session_id(), id, "the session was saved");
}

#[test]
fn half_open_connection_with_a_full_send_buffer_is_noticed_as_soon() {
    measure_stalls();
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let client = connect(&proxy.connect_string(), TIMEOUT * 2);
    client.create("/a", b"", CreateMode::Persistent).expect("an empty server");
    let states = client.subscribe().expect("open");
    let start = Instant::now();
    proxy.hold_both();
    // More than the 4 MB that the sockets' buffers take; but so little more that a server on a slow
    // disk, which answers a batch only when it has logged all of it, does so within 2/3 of the
    // timeout afterwards.
    let pending: Vec<_> = (0..60)
        .map(|_| client.submit(op::SetData::new("/a", vec![0; 100_000])).expect("room"))
        .collect();
    let noticed = await_state(&states, SessionState::Disconnected) - start;
    figure("send buffer full, T 3 s, noticed after", noticed);
    in_time(noticed, NOTICED * 2);
    // Those that were not sent are not lost: they wait for the next connection.
    proxy.cut();
    proxy.heal();
    let (mut done, mut lost) = (0, 0);
    for pending in pending {
        match pending.wait() {
            Ok(_) => done += 1,
            Err(Error::ConnectionLoss { sent: true, .. }) => lost += 1,
            Err(error) => panic!("{error}"),
        }
    }
    assert!(done > 0 && lost > 0, "{done} done, {lost} lost");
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

/// All calls at once, each with 200 ms; all must fail by then, and none for another reason.
fn all_fail_in_time(client: &Client, when: &str) {
    let client = client.with_timeout(ms(200));
    thread::scope(|scope| {
        for (name, call) in CALLS {
            let client = &client;
            scope.spawn(move || {
                let start = Instant::now();
                let error = call(client).expect_err("nobody answers");
                let took = start.elapsed();
                assert!(error.is_connection(), "{name}, {when}: {error}");
                // 100 ms is the promise; the rest is for a machine busy with other tests.
                eprintln!("{name}, {when}: {took:?}");
                in_time(took, ms(200 + 100 + 200));
            });
        }
    });
}

#[test]
fn every_call_keeps_its_deadline_in_every_state_of_fault() {
    measure_stalls();
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let client = connect(&proxy.connect_string(), TIMEOUT);
    server.pause();
    all_fail_in_time(&client, "the server is paused");
    eventually("the loss is noticed", ms(5_000), || !client.state().is_connected());
    all_fail_in_time(&client, "the server takes connections and does not answer");
    server.resume();
    proxy.refuse();
    proxy.cut();
    all_fail_in_time(&client, "connections are refused");
    proxy.black_hole();
    proxy.accept();
    all_fail_in_time(&client, "connections lead nowhere");
    server.kill();
    all_fail_in_time(&client, "the server is dead");
}

/// Closes with a limit, beside threads that wait for calls, and returns how long it took.
fn close_amid_calls(client: &Client, limit: Duration) -> Duration {
    let waiters: Vec<_> = (0..4)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || client.exists("/"))
        })
        .collect();
    let pipelined: Vec<_> =
        (0..100).map(|_| client.submit(op::Exists::new("/")).expect("room")).collect();
    let start = Instant::now();
    let closers: Vec<_> = (0..3)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || client.close_timeout(limit))
        })
        .collect();
    for closer in closers {
        let result = closer.join().expect("does not panic");
        // On a busy machine the client's threads may still be at it when the limit is reached.
        let failed = matches!(result, Err(Error::ConnectionLoss { .. } | Error::Timeout { .. }));
        assert!(failed, "{result:?}");
    }
    let took = start.elapsed();
    for waiter in waiters {
        let error = waiter.join().expect("does not panic").expect_err("closed");
        assert!(matches!(error, Error::Closed { .. } | Error::ConnectionLoss { .. }), "{error}");
    }
    for pending in pipelined {
        let error = pending.wait().expect_err("closed");
        assert!(matches!(error, Error::Closed { .. } | Error::ConnectionLoss { .. }), "{error}");
    }
    assert!(matches!(client.exists("/"), Err(Error::Closed { .. })));
    assert_eq!(client.state(), SessionState::Closed);
    took
}

#[test]
fn close_keeps_its_limit_against_servers_that_are_silent_refuse_or_lead_nowhere() {
    measure_stalls();
    let server = Server::start();
    let limit = ms(500);
    let check = |when: &str, client: &Client| {
        let took = close_amid_calls(client, limit);
        figure(&format!("close with a limit of 0.5 s, {when}"), took);
        in_time(took, limit + ms(300));
    };
    let direct = connect(&server.connect_string(), TIMEOUT);
    let (refused, nowhere) = (Proxy::start(server.address()), Proxy::start(server.address()));
    let (second, third) =
        (connect(&refused.connect_string(), TIMEOUT), connect(&nowhere.connect_string(), TIMEOUT));
    server.pause();
    check("the server is paused", &direct);
    server.resume();
    refused.refuse();
    refused.cut();
    eventually("the loss is noticed", ms(5_000), || !second.state().is_connected());
    check("connections are refused", &second);
    nowhere.black_hole();
    eventually("the loss is noticed", ms(5_000), || !third.state().is_connected());
    check("connections lead nowhere", &third);

    // And a healthy server: the session ends there too, at once.
    let healthy = connect(&server.connect_string(), TIMEOUT);
    healthy.create("/own", b"", CreateMode::Ephemeral).expect("an empty server");
    let start = Instant::now();
    healthy.close().expect("acknowledged");
    figure("close, healthy server", start.elapsed());
    in_time(start.elapsed(), ms(1_000));
    assert!(server.raw().exists("/own").is_err());
    healthy.close().expect("again, as often as you like");
}

#[test]
fn connect_that_finds_no_server_ends_at_its_limit_and_leaves_nothing() {
    const NAME: &str =
        test_name!("connect_that_finds_no_server_ends_at_its_limit_and_leaves_nothing");
    alone(NAME, || {
        measure_stalls();
        let server = Server::start();
        server.pause();
        let attempt = builder(&server.connect_string(), TIMEOUT).connect_timeout(ms(400));
        let start = Instant::now();
        let error = attempt.connect().expect_err("paused");
        let took = start.elapsed();
        assert!(matches!(error, Error::Connect { .. }), "{error}");
        in_time(took, ms(400 + 300));
        eventually("its threads end", ms(20_000), || {
            !process::thread_names().iter().any(|name| name.starts_with("zk-"))
        });
        server.resume();
    });
}

#[test]
fn thousand_cycles_half_of_them_failing_leave_no_thread_descriptor_or_connection() {
    let name = thread::current().name().expect("a test has one").to_owned();
    alone(&name, || {
        let server = Server::start();
        let at = server.connect_string();
        let nobody = ports::free(1)[0];
        let alive = || {
            let text = server.four_letter("mntr").expect("whitelisted");
            let line = text.lines().find_map(|l| l.strip_prefix("zk_num_alive_connections"));
            let count = line.and_then(|count| count.trim().parse::<usize>().ok());
            count.expect("a count")
        };
        let cycle = |number: usize| match number % 4 {
            // Closed.
            0 => connect(&at, ms(5_000)).close().expect("acknowledged"),
            // Only dropped.
            1 => drop(connect(&at, ms(5_000))),
            // The server says no.
            2 => {
                let unknown = SessionCredentials::new(77, vec![1; 16]);
                let error = builder(&at, ms(5_000)).attach(unknown).connect();
                assert!(matches!(error, Err(Error::SessionExpired { .. })));
            }
            // There is no server.
            _ => {
                let at = format!("127.0.0.1:{nobody}");
                let error = builder(&at, ms(5_000)).connect_timeout(ms(2)).connect();
                assert!(matches!(error, Err(Error::Connect { .. })));
            }
        };
        // What is made once and kept: caches of the allocator, the shared standard streams.
        for number in 0..8 {
            cycle(number);
        }
        let before = (process::threads(), process::descriptors(), alive());
        let start = Instant::now();
        for number in 0..1_000 {
            cycle(number);
        }
        figure("1,000 cycles", start.elapsed());
        eventually("all is as before", ms(5_000), || {
            (process::threads(), process::descriptors(), alive()) == before
        });
        let refused = std::net::TcpStream::connect(("127.0.0.1", nobody));
        let kind = refused.expect_err("nobody is there").kind();
        assert_eq!(kind, ErrorKind::ConnectionRefused);
    });
}
