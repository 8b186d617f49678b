//! How clients end, on purpose or not. Nothing of them is left behind.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::Closed;
use zookeeper_blocking::{Error, SessionCredentials, Transaction, op as ops};

use crate::fixtures::{hurried, mute_server, soon, submit_reads, timed_close, yes, yes_server};
use crate::support::ports::SilentPort;
use crate::support::process;
use crate::support::process::test_name;
use crate::support::scripted::Scripted;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{ConnectResponse, op};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn close_sends_what_was_submitted_before() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let pending = submit_reads(&client, 1_000);
    let (result, took) = timed_close(&client);
    result.expect("acknowledged");
    assert!(took <= soon(), "{took:?}");
    assert!(pending.into_iter().all(|pending| pending.wait().is_ok()));
    assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 1);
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
#[cfg(target_os = "linux")]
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
            let client = hurried(&server.connect_string()).connect().expect("connects");
            let (result, took) = timed_close(&client);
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
    let (result, took) = timed_close(&client);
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
fn close_twice_and_from_many_threads_at_once() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let threads: Vec<_> = (0..8)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || timed_close(&client))
        })
        .collect();
    for thread in threads {
        let (result, took) = thread.join().expect("no panic");
        result.expect("the same answer for all");
        assert!(took <= soon(), "{took:?}");
    }
    let (again, took) = timed_close(&client);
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
fn close_with_a_full_queue_wakes_those_who_wait_for_room() {
    let server = mute_server();
    let client = hurried(&server.connect_string())
        .max_in_flight(5)
        .close_timeout(scaled(SECOND / 2))
        .connect()
        .expect("connects");
    let _full = submit_reads(&client, 5);
    let waiting: Vec<_> = (0..4)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || client.get_data("/a"))
        })
        .collect();
    thread::sleep(Duration::from_millis(50));
    let (_, took) = timed_close(&client);
    assert!(took <= soon(), "{took:?}");
    let start = Instant::now();
    for waiting in waiting {
        let error = waiting.join().expect("no panic").expect_err("no room, and then closed");
        assert!(matches!(error, Error::Closed { .. }), "{error}");
    }
    assert!(start.elapsed() <= soon(), "{:?}", start.elapsed());
}

#[test]
#[cfg(target_os = "linux")]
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
            now.0 < before.0
                && now.1 < before.1
                && !process::thread_names().iter().any(|name| name.starts_with("zk-"))
        });
    });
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
#[ignore = "takes long; use scripts/test"]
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
    let client = builder.connect().expect("connects");
    let pending = submit_reads(&client, 10);
    client.close().expect("acknowledged");
    assert!(pending.into_iter().all(|pending| pending.wait().is_ok()));
}

#[test]
#[ignore = "takes long; use scripts/test"]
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
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let closer = client.clone();
    let closing = thread::spawn(move || closer.close());
    server.wait_for(op::CLOSE_SESSION, 1);
    let error = client.add_auth("digest", "a:b").expect_err("it is too late");
    assert!(matches!(error, Error::Closed { sent: false, .. }), "{error:?}");
    client.close_timeout(Duration::ZERO).expect_err("nobody answers");
    closing.join().expect("no panic").expect_err("nobody answers");
}
