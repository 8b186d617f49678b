//! How clients end, on purpose or not. Nothing of them is left behind.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Closed, Disconnected};
use zookeeper_blocking::{
    Client, Error, Pending, SessionCredentials, Transaction, WatchMode, op as ops,
};

use crate::fixtures::{States, hurried, soon, yes, yes_server};
use crate::support::ports::SilentPort;
use crate::support::process;
use crate::support::process::test_name;
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::time_limits::{in_time, measure_stalls};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{ConnectResponse, op};

const SECOND: Duration = Duration::from_secs(1);

/// A server that grants sessions and answers nothing, not even the end.
fn mute_server() -> Scripted {
    Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    })
}

fn submit(client: &Client, count: usize) -> Vec<Pending<(Vec<u8>, zookeeper_blocking::Stat)>> {
    (0..count).map(|_| client.submit(ops::GetData::new("/a")).expect("queued")).collect()
}

/// Closes, and returns how long it took.
fn close(client: &Client) -> (Result<(), Error>, Duration) {
    let start = Instant::now();
    let result = client.close();
    (result, start.elapsed())
}

#[test]
fn close_sends_what_was_submitted_before() {
    let server = yes_server();
    let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
    let client = builder.connect().expect("connects");
    let pending = submit(&client, 1_000);
    let (result, took) = close(&client);
    result.expect("acknowledged");
    assert!(took <= soon(), "{took:?}");
    assert!(pending.into_iter().all(|pending| pending.wait().is_ok()));
    assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 1);
}

#[test]
fn close_sends_what_waits_for_another_server() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let read = peer.expect(op::GET_DATA);
        peer.delay(SECOND / 5);
        let (zxid, _, body) = yes(&read);
        peer.reply(&read, zxid, &body);
        peer.serve(yes);
    });
    let elsewhere = SilentPort::new();
    let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
    let client = builder.connect().expect("connects");
    let read = submit(&client, 1);
    server.wait_for(op::GET_DATA, 1);
    // The client leaves the server as soon as it has answered.
    client.set_hosts(&elsewhere.address().to_string()).expect("a list");
    let create = client.submit(ops::Create::new("/a")).expect("queued");
    let (result, took) = close(&client);
    result.expect("acknowledged");
    assert!(took <= soon(), "{took:?}");
    assert_eq!(create.wait().expect("sent before the end").path, "/a");
    assert!(read.into_iter().all(|read| read.wait().is_ok()));
}

#[test]
fn close_is_confirmed_though_the_list_of_servers_changes_meanwhile() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let close = peer.expect(op::CLOSE_SESSION);
        // Longer than a client stays at a server that it leaves.
        peer.delay(SECOND * 3 / 2);
        peer.reply(&close, 8, &[]);
        peer.hang();
    });
    let elsewhere = SilentPort::new();
    let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
    let client = builder.connect().expect("connects");
    thread::scope(|scope| {
        let closing = scope.spawn(|| client.close());
        server.wait_for(op::CLOSE_SESSION, 1);
        client.set_hosts(&elsewhere.address().to_string()).expect("a list");
        closing.join().expect("no panic").expect("acknowledged");
    });
}

#[test]
fn closed_client_refuses_requests_that_ask_no_server_too() {
    // Nobody listens there.
    let client = hurried("127.0.0.1:1").start().expect("starts");
    client.close().expect("no session");
    let (sender, done) = mpsc::channel();
    let submitted = client.submit_with(Transaction::new(), move |result| drop(sender.send(result)));
    assert!(matches!(submitted, Err(Error::Closed { .. })), "{submitted:?}");
    done.recv().expect_err("it is dropped without a call");
    assert!(matches!(client.call(ops::MultiRead::new()), Err(Error::Closed { .. })));
}

#[test]
fn close_returns_when_the_server_only_hangs_up() {
    process::alone(test_name!("close_returns_when_the_server_only_hangs_up"), || {
        // On one CPU the server hangs up while the IO thread lets others run before it sleeps: so
        // it is the look after that which finds the end, and not the poll.
        process::stay_on_one_cpu();
        for _ in 0..20 {
            let server = Scripted::start(|_, peer| {
                peer.handshake();
                peer.expect(op::CLOSE_SESSION);
                peer.close();
            });
            let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
            let client = builder.connect().expect("connects");
            let (result, took) = close(&client);
            assert!(matches!(result, Err(Error::ConnectionLoss { .. })), "{result:?}");
            assert!(took <= soon(), "{took:?}");
        }
    });
}

#[test]
fn close_is_an_error_if_the_server_refuses_to_end_the_session() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let close = peer.expect(op::CLOSE_SESSION);
        // The session moved to another server.
        peer.reply_error(&close, -118);
        peer.hang();
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let (result, took) = close(&client);
    assert!(matches!(result, Err(Error::ConnectionLoss { .. })), "{result:?}");
    assert!(took <= soon(), "{took:?}");
}

#[test]
fn detach_takes_any_close_timeout() {
    let server = yes_server();
    let builder = hurried(&server.connect_string()).close_timeout(Duration::MAX);
    builder.connect().expect("connects").detach().expect("a session");
}

#[test]
fn close_with_a_mute_server_completes_every_waiter() {
    measure_stalls();
    let server = mute_server();
    let client = hurried(&server.connect_string())
        .close_timeout(scaled(SECOND / 2))
        .connect()
        .expect("connects");
    let pending = submit(&client, 100);
    let (sender, done) = mpsc::channel();
    client
        .submit_with(ops::GetData::new("/a"), move |result| drop(sender.send(result)))
        .expect("queued");
    let waiting = thread::spawn({
        let client = client.clone();
        move || client.get_data("/b")
    });
    server.wait_for(op::GET_DATA, 102);
    let (result, took) = close(&client);
    assert!(matches!(result, Err(Error::ConnectionLoss { .. })), "nobody acknowledged: {result:?}");
    in_time(took, soon());
    for pending in pending {
        let error = pending.wait().expect_err("never answered");
        assert!(matches!(error, Error::Closed { sent: true, .. }), "{error}");
    }
    let error = waiting.join().expect("no panic").expect_err("never answered");
    assert!(matches!(error, Error::Closed { .. }), "{error}");
    let error = done.recv().expect("exactly once").expect_err("never answered");
    assert!(matches!(error, Error::Closed { sent: true, .. }), "{error}");
}

#[test]
fn close_twice_and_from_many_threads_at_once() {
    let server = yes_server();
    let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
    let client = builder.connect().expect("connects");
    let threads: Vec<_> = (0..8)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || close(&client))
        })
        .collect();
    for thread in threads {
        let (result, took) = thread.join().expect("no panic");
        result.expect("the same answer for all");
        assert!(took <= soon(), "{took:?}");
    }
    let (again, took) = close(&client);
    again.expect("once closed, closed");
    assert!(took <= soon(), "{took:?}");
    assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 1);
    assert_eq!(client.state(), Closed);
    assert!(matches!(client.get_data("/a"), Err(Error::Closed { sent: false, .. })));
    assert!(matches!(client.add_auth("a", "b"), Err(Error::Closed { .. })));
    assert!(matches!(client.set_hosts("h:1"), Err(Error::Closed { .. })));
    assert!(client.subscribe().is_err() && client.session().is_err());
}

#[test]
fn close_while_disconnected_or_dialing_keeps_its_limit() {
    measure_stalls();
    let silent = SilentPort::new();
    for black_hole in [false, true] {
        let server = Scripted::start(|number, peer| {
            if number == 0 {
                peer.handshake();
                peer.expect(op::SYNC);
            }
            peer.close();
        });
        let (builder, mut states) =
            States::of(hurried(&server.connect_string()).close_timeout(scaled(SECOND)));
        let client = builder.connect().expect("connects");
        if black_hole {
            client.set_hosts(&silent.address().to_string()).expect("a list");
        } else {
            client.sync("/").expect_err("cut");
        }
        states.wait_for(Disconnected);
        let pending = submit(&client, 10);
        let (result, took) = close(&client);
        assert!(matches!(result, Err(Error::ConnectionLoss { .. })), "{result:?}");
        in_time(took, scaled(SECOND) + soon());
        for pending in pending {
            let error = pending.wait().expect_err("never sent");
            assert!(matches!(error, Error::Closed { sent: false, .. }), "{error}");
        }
    }
}

#[test]
fn close_into_a_black_hole_keeps_its_limit() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let client = hurried(&proxy.connect_string()).connect().expect("connects");
    proxy.black_hole();
    let pending = submit(&client, 10);
    let limit = scaled(SECOND / 2);
    let start = Instant::now();
    assert!(client.close_timeout(limit).is_err());
    let took = start.elapsed();
    assert!(took <= limit + soon(), "{took:?}");
    assert!(pending.into_iter().all(|pending| pending.wait().is_err()));
}

#[test]
fn close_with_a_full_queue_wakes_those_who_wait_for_room() {
    let server = mute_server();
    let client = hurried(&server.connect_string())
        .max_in_flight(5)
        .close_timeout(scaled(SECOND / 2))
        .connect()
        .expect("connects");
    let _full = submit(&client, 5);
    let waiting: Vec<_> = (0..4)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || client.get_data("/a"))
        })
        .collect();
    thread::sleep(Duration::from_millis(50));
    let (_, took) = close(&client);
    assert!(took <= soon(), "{took:?}");
    let start = Instant::now();
    for waiting in waiting {
        let error = waiting.join().expect("no panic").expect_err("no room, and then closed");
        assert!(matches!(error, Error::Closed { .. }), "{error}");
    }
    assert!(start.elapsed() <= soon(), "{:?}", start.elapsed());
}

#[test]
fn failed_connect_leaves_no_thread_and_no_descriptor() {
    process::alone(test_name!("failed_connect_leaves_no_thread_and_no_descriptor"), || {
        let silent = SilentPort::new();
        let mute = Scripted::start(|_, peer| peer.hang());
        let hosts = format!("{},{}", silent.address(), mute.address());
        let before = (process::threads(), process::descriptors());
        for _ in 0..5 {
            let limit = Duration::from_millis(100);
            let error = hurried(&hosts).connect_timeout(limit).connect().expect_err("nobody");
            assert!(matches!(error, Error::Connect { .. }), "{error}");
        }
        drop(mute);
        eventually("nothing is left", 5 * SECOND, || {
            let now = (process::threads(), process::descriptors());
            // The server is gone too: its acceptor, its listener.
            now.0 < before.0 && now.1 < before.1
        });
        let names = process::thread_names();
        assert!(!names.iter().any(|name| name.starts_with("zk-")), "{names:?}");
    });
}

#[test]
fn handles_may_be_dropped_in_any_order_by_any_thread() {
    let server = yes_server();
    // Every order of six things, cut to 60 by taking every twelfth.
    for seed in (0..720).step_by(12) {
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let (sender, heard) = mpsc::channel();
        let things: Vec<Box<dyn Send>> = vec![
            Box::new(client.clone()),
            Box::new(client.watch_data("/a").expect("yes").2),
            Box::new(client.add_watch("/b", WatchMode::Recursive).expect("yes")),
            Box::new(client.submit(ops::GetData::new("/c")).expect("queued")),
            Box::new(client.add_listener(move |state| {
                let _ = sender.send(state);
            })),
            Box::new((client.session().expect("a session"), client.downgrade())),
        ];
        let weak = client.downgrade();
        let mut things: Vec<_> = things.into_iter().map(Some).collect();
        drop(client);
        let mut code = seed;
        let mut threads = Vec::new();
        for left in (1..=things.len()).rev() {
            let at = code % left;
            code /= left;
            let thing = things.remove(at);
            // Three threads, and now and then one waits for another.
            threads.push(thread::spawn(move || drop(thing)));
            if threads.len() == 3 {
                threads.drain(..).for_each(|thread| thread.join().expect("no panic"));
            }
        }
        threads.into_iter().for_each(|thread| thread.join().expect("no panic"));
        assert!(weak.upgrade().is_none(), "{seed}");
        drop(heard);
    }
    eventually("every session was closed", 5 * SECOND, || {
        server.received_of(op::CLOSE_SESSION).len() == 60
    });
}

#[test]
fn last_handle_dropped_in_a_callback_closes_the_session() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let own = client.clone();
    client.submit_with(ops::GetData::new("/a"), move |_| drop(own)).expect("queued");
    drop(client);
    server.wait_for(op::CLOSE_SESSION, 1);
}

#[test]
fn detach_without_a_session_is_an_error_and_the_client_goes_on() {
    let (silent, server) = (SilentPort::new(), yes_server());
    let client = hurried(&silent.address().to_string()).start().expect("starts");
    let error = client.detach().expect_err("there is nothing to go on with");
    assert!(matches!(error, Error::SessionExpired { sent: false, .. }), "{error}");
    client.set_hosts(&server.connect_string()).expect("taken");
    client.get_data("/a").expect("it goes on");
    let nobody = SessionCredentials::new(0, [0; 16]);
    for session in [nobody, SessionCredentials::new(7, [0; 16]).with_timeout(Duration::ZERO)] {
        let refused = hurried(&server.connect_string()).attach(session).connect();
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    }
}

#[test]
fn who_closes_last_may_have_less_time() {
    let server = mute_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let patient = client.clone();
    let closing = thread::spawn(move || patient.close_timeout(Duration::MAX));
    server.wait_for(op::CLOSE_SESSION, 1);
    let start = Instant::now();
    client.close_timeout(SECOND / 10).expect_err("nobody answers");
    closing.join().expect("no panic").expect_err("nobody answers");
    assert!(start.elapsed() <= soon(), "{:?}", start.elapsed());
}

#[test]
fn session_of_a_client_that_closes_is_not_detached() {
    let server = mute_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let closer = client.clone();
    let closing = thread::spawn(move || closer.close_timeout(SECOND / 2));
    server.wait_for(op::CLOSE_SESSION, 1);
    let error = client.detach().expect_err("its end is on its way to the server");
    assert!(matches!(error, Error::Closed { sent: false, .. }), "{error:?}");
    closing.join().expect("no panic").expect_err("nobody answers");
}

#[test]
fn session_is_detached_once_and_not_closed_after_that() {
    const ROUNDS: usize = 200;
    let server = yes_server();
    let mut detached = 0;
    for _ in 0..ROUNDS {
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let start = Barrier::new(3);
        let results = thread::scope(|scope| {
            scope.spawn(|| {
                start.wait();
                // It is an error if the session is detached before.
                drop(client.close());
            });
            let detach = || {
                start.wait();
                client.detach()
            };
            [scope.spawn(detach), scope.spawn(detach)].map(|it| it.join().expect("no panic"))
        });
        let is_closed = |error: &Error| matches!(error, Error::Closed { .. });
        assert!(results.iter().all(|it| it.as_ref().err().is_none_or(is_closed)), "{results:?}");
        let owners = results.iter().filter(|it| it.is_ok()).count();
        assert!(owners <= 1, "{owners} clients would continue it");
        detached += owners;
    }
    assert_eq!(server.received_of(op::CLOSE_SESSION).len(), ROUNDS - detached);
}

#[test]
fn close_waits_for_the_answers_of_a_read_only_server_too() {
    let server = Scripted::start(|_, peer| {
        let request = peer.read_connect();
        let grant = ConnectResponse::new(7, request.timeout_ms);
        peer.grant(&ConnectResponse { read_only: Some(true), ..grant });
        peer.serve(|request| {
            thread::sleep(SECOND / 100);
            yes(request)
        });
    });
    let builder = hurried(&server.connect_string()).read_only(true);
    let client = builder.close_timeout(scaled(20 * SECOND)).connect().expect("connects");
    let pending = submit(&client, 10);
    client.close().expect("acknowledged");
    assert!(pending.into_iter().all(|pending| pending.wait().is_ok()));
}

#[test]
fn callback_of_an_empty_transaction_is_called_though_the_client_closes_at_that_moment() {
    for round in 0..500 {
        let client = hurried("127.0.0.1:1").start().expect("starts");
        let called = Arc::new(AtomicUsize::new(0));
        let submitter = thread::spawn({
            let (client, called) = (client.clone(), called.clone());
            move || {
                let submit = |_| {
                    let called = called.clone();
                    let done = move |_| _ = called.fetch_add(1, Ordering::SeqCst);
                    client.submit_with(Transaction::new(), done).is_ok()
                };
                (0..).take_while(|n| submit(*n)).count()
            }
        });
        thread::sleep(Duration::from_micros(round));
        client.close().expect("no session");
        let submitted = submitter.join().expect("no panic");
        assert_eq!(called.load(Ordering::SeqCst), submitted, "round {round}");
    }
}

/// After a panic in `main`, the process ends as soon as the drop returns.
#[test]
fn drop_during_a_panic_waits_for_the_end_of_the_session() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    });
    let limit = Duration::from_millis(200);
    let client =
        hurried(&server.connect_string()).close_timeout(limit).connect().expect("connects");
    let start = Instant::now();
    let fails = thread::spawn(move || {
        let _client = client;
        std::panic::resume_unwind(Box::new(()));
    });
    assert!(fails.join().is_err());
    assert!(start.elapsed() >= limit, "{:?}", start.elapsed());
}

#[test]
fn client_that_closes_refuses_credentials() {
    let server = mute_server();
    let builder = hurried(&server.connect_string()).close_timeout(scaled(20 * SECOND));
    let client = builder.call_timeout(soon()).connect().expect("connects");
    let closer = client.clone();
    let closing = thread::spawn(move || closer.close());
    server.wait_for(op::CLOSE_SESSION, 1);
    let error = client.add_auth("digest", "a:b").expect_err("it is too late");
    assert!(matches!(error, Error::Closed { sent: false, .. }), "{error:?}");
    client.close_timeout(Duration::ZERO).expect_err("nobody answers");
    closing.join().expect("no panic").expect_err("nobody answers");
}

/// Servers before 3.7 confirm the close, but cannot pass it on to the others.
#[test]
fn read_only_server_cannot_confirm_the_end_of_a_session_that_the_others_know() {
    let server = Scripted::start(|_, peer| {
        let request = peer.read_connect();
        let grant = ConnectResponse::new(7, request.timeout_ms);
        peer.grant(&ConnectResponse { read_only: Some(true), ..grant });
        peer.serve(yes);
    });
    let builder = hurried(&server.connect_string()).read_only(true).close_timeout(soon());
    let session = SessionCredentials::new(7, vec![0; 16]);
    let client = builder.attach(session).connect().expect("connects");
    let error = client.close().expect_err("its nodes remain");
    assert!(matches!(error, Error::ConnectionLoss { .. }), "{error:?}");
}
