//! How long it takes to close or drop a client, and what is done within that time.

use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Closed, Disconnected, Expired};
use zookeeper_blocking::{Error, ExpiryPolicy, SessionCredentials, WatchMode, op as ops};

use super::{AT_ONCE, SECOND, assert_at_most, assert_ends_at, silent_host};
use crate::fixtures::{
    States, hurried, mute_server, soon, submit_reads, timed_close, yes, yes_server,
};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, op};

#[test]
fn started_client_closes_at_once_and_fails_what_waits() {
    in_virtual_time(|sim| {
        let silent = silent_host(sim);
        let client = hurried(&silent.to_string()).start().expect("starts");
        let waiting = client.submit(ops::GetData::new("/a")).expect("queued");
        let start = Instant::now();
        client.close().expect("there is no session to end");
        let error = waiting.wait().expect_err("closed");
        assert!(matches!(error, Error::Closed { sent: false, .. }), "{error}");
        assert_at_most(start.elapsed(), AT_ONCE);
        let error = client.wait_connected(soon()).expect_err("closed");
        assert!(matches!(error, Error::Closed { .. }), "{error}");
    });
}

#[test]
fn started_client_whose_session_is_gone_follows_its_policy() {
    in_virtual_time(|_| {
        for policy in [ExpiryPolicy::Renew, ExpiryPolicy::Close] {
            let server = Scripted::start(|_, peer| {
                let request = peer.read_connect();
                if request.session_id != 0 {
                    peer.grant(&ConnectResponse::expired());
                    return peer.hang();
                }
                peer.grant(&ConnectResponse::new(0x999, request.timeout_ms));
                peer.serve(yes);
            });
            let gone = SessionCredentials::new(0x777, [7; 16]);
            let builder = hurried(&server.connect_string()).attach(gone).expiry_policy(policy);
            let (builder, mut states) = States::of(builder);
            let client = builder.start().expect("starts");
            states.wait_for(Expired);
            if policy == ExpiryPolicy::Renew {
                client.wait_connected(soon()).expect("a new session");
                assert_eq!(client.session_id(), 0x999);
                drop(client);
                assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 1, "this one is its own");
            } else {
                states.wait_for(Closed);
            }
        }
    });
}

#[test]
fn close_sends_what_waits_for_another_server() {
    in_virtual_time(|sim| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let read = peer.expect(op::GET_DATA);
            thread::sleep(SECOND / 5);
            let (zxid, _, body) = yes(&read);
            peer.reply(&read, zxid, &body);
            peer.serve(yes);
        });
        let elsewhere = silent_host(sim);
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let read = submit_reads(&client, 1);
        server.wait_for(op::GET_DATA, 1);
        // The client leaves the server as soon as it has answered.
        client.set_hosts(&elsewhere.to_string()).expect("a list");
        let create = client.submit(ops::Create::new("/a")).expect("queued");
        let (result, took) = timed_close(&client);
        result.expect("acknowledged");
        assert_at_most(took, SECOND / 5 + AT_ONCE);
        assert_eq!(create.wait().expect("sent before the end").path, "/a");
        assert!(read.into_iter().all(|read| read.wait().is_ok()));
    });
}

#[test]
fn close_is_confirmed_though_the_list_of_servers_changes_meanwhile() {
    in_virtual_time(|sim| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let close = peer.expect(op::CLOSE_SESSION);
            // Longer than a client stays at a server that it leaves.
            thread::sleep(SECOND * 3 / 2);
            peer.reply(&close, 8, &[]);
            peer.hang();
        });
        let elsewhere = silent_host(sim);
        let client = hurried(&server.connect_string()).connect().expect("connects");
        thread::scope(|scope| {
            let closing = scope.spawn(|| client.close());
            server.wait_for(op::CLOSE_SESSION, 1);
            client.set_hosts(&elsewhere.to_string()).expect("a list");
            closing.join().expect("no panic").expect("acknowledged");
        });
    });
}

#[test]
fn close_with_a_mute_server_completes_every_waiter() {
    in_virtual_time(|_| {
        let server = mute_server();
        let client = hurried(&server.connect_string())
            .close_timeout(SECOND / 2)
            .connect()
            .expect("connects");
        let pending = submit_reads(&client, 100);
        let (sender, done) = channel();
        client
            .submit_with(ops::GetData::new("/a"), move |result| drop(sender.send(result)))
            .expect("queued");
        let waiting = thread::spawn({
            let client = client.clone();
            move || client.get_data("/b")
        });
        server.wait_for(op::GET_DATA, 102);
        let (result, took) = timed_close(&client);
        assert!(
            matches!(result, Err(Error::ConnectionLoss { .. })),
            "nobody acknowledged: {result:?}"
        );
        assert_ends_at(took, SECOND / 2);
        for pending in pending {
            let error = pending.wait().expect_err("never answered");
            assert!(matches!(error, Error::Closed { sent: true, .. }), "{error}");
        }
        let error = waiting.join().expect("no panic").expect_err("never answered");
        assert!(matches!(error, Error::Closed { .. }), "{error}");
        let error = done.recv().expect("exactly once").expect_err("never answered");
        assert!(matches!(error, Error::Closed { sent: true, .. }), "{error}");
    });
}

#[test]
fn close_while_disconnected_or_dialing_keeps_its_limit() {
    in_virtual_time(|sim| {
        let silent = silent_host(sim);
        for black_hole in [false, true] {
            let server = Scripted::start(|number, peer| {
                if number == 0 {
                    peer.handshake();
                    peer.expect(op::SYNC);
                }
                peer.close();
            });
            let (builder, mut states) =
                States::of(hurried(&server.connect_string()).close_timeout(SECOND));
            let client = builder.connect().expect("connects");
            if black_hole {
                client.set_hosts(&silent.to_string()).expect("a list");
            } else {
                client.sync("/").expect_err("cut");
            }
            states.wait_for(Disconnected);
            let pending = submit_reads(&client, 10);
            let (result, took) = timed_close(&client);
            assert!(matches!(result, Err(Error::ConnectionLoss { .. })), "{result:?}");
            assert_at_most(took, SECOND + SECOND / 10);
            for pending in pending {
                let error = pending.wait().expect_err("never sent");
                assert!(matches!(error, Error::Closed { sent: false, .. }), "{error}");
            }
        }
    });
}

#[test]
fn close_into_a_black_hole_keeps_its_limit() {
    in_virtual_time(|_| {
        let server = yes_server();
        let proxy = Proxy::start(server.address());
        let client = hurried(&proxy.connect_string()).connect().expect("connects");
        proxy.black_hole();
        let pending = submit_reads(&client, 10);
        let limit = SECOND / 2;
        let start = Instant::now();
        assert!(client.close_timeout(limit).is_err());
        let took = start.elapsed();
        assert_ends_at(took, limit);
        assert!(pending.into_iter().all(|pending| pending.wait().is_err()));
    });
}

#[test]
fn handles_may_be_dropped_in_any_order_by_any_thread() {
    in_virtual_time(|_| {
        let server = yes_server();
        // Every order of six things, cut to 60 by taking every twelfth.
        for seed in (0..720).step_by(12) {
            let client = hurried(&server.connect_string()).connect().expect("connects");
            let (sender, heard) = channel();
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
    });
}

#[test]
fn last_handle_dropped_in_a_callback_closes_the_session() {
    in_virtual_time(|_| {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let own = client.clone();
        client.submit_with(ops::GetData::new("/a"), move |_| drop(own)).expect("queued");
        drop(client);
        server.wait_for(op::CLOSE_SESSION, 1);
    });
}

#[test]
fn who_closes_last_may_have_less_time() {
    in_virtual_time(|_| {
        let server = mute_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let patient = client.clone();
        let closing = thread::spawn(move || patient.close_timeout(Duration::MAX));
        server.wait_for(op::CLOSE_SESSION, 1);
        let start = Instant::now();
        client.close_timeout(SECOND / 10).expect_err("nobody answers");
        closing.join().expect("no panic").expect_err("nobody answers");
        assert_ends_at(start.elapsed(), SECOND / 10);
    });
}

#[test]
fn session_of_a_client_that_closes_is_not_detached() {
    in_virtual_time(|_| {
        let server = mute_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let closer = client.clone();
        let closing = thread::spawn(move || closer.close_timeout(SECOND / 2));
        server.wait_for(op::CLOSE_SESSION, 1);
        let error = client.detach().expect_err("its end is on its way to the server");
        assert!(matches!(error, Error::Closed { sent: false, .. }), "{error:?}");
        closing.join().expect("no panic").expect_err("nobody answers");
    });
}

/// Servers before 3.7 confirm the close, but cannot pass it on to the others.
#[test]
fn read_only_server_cannot_confirm_the_end_of_a_session_that_the_others_know() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            let request = peer.read_connect();
            let grant = ConnectResponse::new(7, request.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(true), ..grant });
            peer.serve(yes);
        });
        let builder = hurried(&server.connect_string()).read_only(true).close_timeout(5 * SECOND);
        let session = SessionCredentials::new(7, vec![0; 16]);
        let client = builder.attach(session).connect().expect("connects");
        let error = client.close().expect_err("its nodes remain");
        assert!(matches!(error, Error::ConnectionLoss { .. }), "{error:?}");
    });
}
