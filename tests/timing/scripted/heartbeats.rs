//! Heartbeats keep a session alive, and a silent server is left.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::{Applied, Error, Version, WatchMode, WatchedEvent, op as ops};

use super::{SECOND, assert_at_most};
use crate::fixtures::{States, hurried, say_yes, serve_yes, yes, yes_server};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::scripted::{Scripted, notification, reply};
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, Out, Stat, code, event, op};

#[test]
fn bulk_answers_do_not_starve_pings() {
    in_virtual_time(|_| {
        let body = Out::new().buffer(&vec![7; 90 << 10]).stat(&Stat::default());
        let body = Arc::new(body.0);
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            while let Some(request) = peer.next() {
                if request.op != op::GET_DATA {
                    let (zxid, err, body) = yes(&request);
                    peer.reply_with(request.xid, zxid, err, &body);
                    continue;
                }
                // A slow line, always full.
                let bytes = Out(reply(request.xid, 7, 0, &body)).framed();
                for piece in bytes.chunks(64 << 10) {
                    peer.raw(piece);
                    thread::sleep(SECOND / 4);
                }
            }
        });
        let timeout = 4 * SECOND;
        // The server reads no ping before it has answered what came first: the proxy sees them sent.
        let proxy = Proxy::start(server.address());
        let (builder, mut states) =
            States::of(hurried(&proxy.connect_string()).session_timeout(timeout));
        let client = builder.connect().expect("connects");
        let start = Instant::now();
        let pending: Vec<_> =
            (0..25).map(|_| client.submit(ops::GetData::new("/a")).expect("queued")).collect();
        for pending in pending {
            assert_eq!(pending.wait().expect("in the end").0.len(), 90 << 10);
        }
        assert_eq!(states.seen(), [Connected], "never lost");
        let took = start.elapsed();
        assert!(took > timeout, "{took:?}: too fast to show anything");
        // The server counts the time since the client's last request, while its replies to pings are
        // stuck.
        let pings = proxy.counts().to_server.pings;
        let least = (took.as_secs_f64() / timeout.as_secs_f64() * 2.0) as usize;
        assert!(pings >= least, "{pings} pings in {took:?}, not {least}");
    });
}

#[test]
fn silent_server_is_left_after_two_thirds_of_the_session_busy_or_idle() {
    in_virtual_time(|_| {
        for busy in [false, true] {
            let server = Scripted::start(|number, peer| match number {
                0 => {
                    peer.handshake();
                    peer.hang();
                }
                _ => serve_yes(peer),
            });
            let timeout = 6 * SECOND;
            let (builder, mut states) =
                States::of(hurried(&server.connect_string()).session_timeout(timeout));
            // The server's last reply comes between these two instants.
            let before = Instant::now();
            let client = builder.connect().expect("connects");
            let start = Instant::now();
            let talks = Arc::new(AtomicBool::new(busy));
            let talker = busy.then(|| {
                let (client, talks) = (client.clone(), talks.clone());
                thread::spawn(move || {
                    while talks.load(Ordering::Relaxed) {
                        let _ = client.submit(ops::GetData::new("/a"));
                        thread::sleep(Duration::from_millis(25));
                    }
                })
            });
            let left = states.wait_for(Disconnected);
            let due = timeout * 2 / 3;
            assert!(left - before >= due, "busy {busy}: {:?}", left - before);
            assert_at_most(left - start, due + SECOND / 10);
            states.wait_for(Connected);
            talks.store(false, Ordering::Relaxed);
            if let Some(talker) = talker {
                talker.join().expect("no panic");
            }
            client.get_data("/a").expect("on the next connection");
        }
    });
}

#[test]
fn client_blocked_in_a_write_leaves_a_silent_server() {
    in_virtual_time(|_| {
        let server = yes_server();
        let proxy = Proxy::start(server.address());
        let (builder, mut states) =
            States::of(hurried(&proxy.connect_string()).session_timeout(3 * SECOND));
        let client = builder.connect().expect("connects");
        proxy.hold(Way::ToServer);
        let big = vec![0; 1 << 16];
        let pending: Vec<_> = (0..40)
            .map(|_| client.submit(ops::SetData::new("/a", big.clone())).expect("queued"))
            .collect();
        let start = Instant::now();
        let took = states.wait_for(Disconnected) - start;
        // Two thirds of the session timeout.
        assert_at_most(took, 2 * SECOND + SECOND / 10);
        proxy.heal();
        proxy.cut();
        for pending in pending {
            // Those that were not sent go out on the next connection.
            if let Err(error) = pending.wait() {
                assert_eq!(error.applied(), Applied::Unknown, "{error}");
            }
        }
        eventually("the client works", 5 * SECOND, || client.get_data("/a").is_ok());
    });
}

#[test]
fn granted_timeout_rules_not_the_one_asked_for() {
    in_virtual_time(|_| {
        let granted = 8_000;
        let server = Scripted::start(move |_, peer| {
            peer.read_connect();
            peer.grant(&ConnectResponse::new(0x100, granted));
            peer.idle();
        });
        let client = hurried(&server.connect_string())
            .session_timeout(Duration::from_secs(1_000))
            .connect()
            .expect("connects");
        let granted = Duration::from_millis(granted as u64);
        assert_eq!(client.session_timeout(), granted);
        for pair in server.wait_for(op::PING, 11).windows(2) {
            let gap = pair[1].at - pair[0].at;
            assert!(gap.abs_diff(granted / 8) < SECOND / 10, "{gap:?}");
        }
        let session = client.session().expect("a session");
        assert!(session.deadline().expect("alive") <= Instant::now() + granted);
    });
}

#[test]
fn client_that_keeps_reading_still_sends_heartbeats() {
    in_virtual_time(|_| {
        // ClickHouse Keeper does not count reads as signs of life.
        let server = yes_server();
        let zk = hurried(&server.connect_string()).session_timeout(Duration::from_secs(4));
        let zk = zk.connect().expect("connects");
        for _ in 0..100 {
            zk.get_data("/a").expect("answered");
            thread::sleep(Duration::from_millis(20));
        }
        assert!(server.received_of(op::PING).len() >= 2);
    });
}

#[test]
fn heartbeat_is_a_sync_only_while_a_session_handle_exists() {
    in_virtual_time(|_| {
        let server = yes_server();
        let zk = hurried(&server.connect_string()).session_timeout(Duration::from_secs(3));
        let zk = zk.connect().expect("connects");
        server.wait_for(op::PING, 2);
        assert!(server.received_of(op::SYNC).is_empty());
        let session = zk.session().expect("connected");
        server.wait_for(op::SYNC, 2);
        let pings = server.received_of(op::PING).len();
        drop(session);
        server.wait_for(op::PING, pings + 1);
    });
}

#[test]
fn flood_on_a_slow_callback_loses_nothing_and_starves_no_ping() {
    in_virtual_time(|_| {
        const EVENTS: usize = 50_000;
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let add = peer.expect(op::ADD_WATCH);
            say_yes(peer, &add);
            let mut burst = Vec::new();
            for n in 0..EVENTS {
                burst.extend(Out(notification(event::CREATED, &format!("/f/{n}"))).framed());
            }
            peer.raw(&burst);
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string())
            .session_timeout(12 * SECOND)
            .connect()
            .expect("connects");
        let (release, gate) = channel::<()>();
        let heard = Arc::new(Mutex::new(Vec::with_capacity(EVENTS)));
        let for_callback = heard.clone();
        let callback = move |event: WatchedEvent| {
            if for_callback.lock().expect("one thread").is_empty() {
                gate.recv().expect("released");
            }
            for_callback.lock().expect("one thread").push(event.path);
        };
        client.add_watch_with("/f", WatchMode::Recursive, callback).expect("yes");
        // The callback blocks for longer than the session lives without pings.
        server.wait_for(op::PING, 10);
        client.get_data("/a").expect("other threads are served");
        assert_eq!(server.connections(), 1, "the session lives on");
        assert!(heard.lock().expect("one thread").is_empty());
        release.send(()).expect("the callback waits");
        eventually("all events are heard", 5 * SECOND, || {
            heard.lock().expect("one thread").len() == EVENTS
        });
        let heard = heard.lock().expect("one thread");
        assert!(heard.iter().enumerate().all(|(n, path)| **path == format!("/f/{n}")), "in order");
    });
}

#[test]
fn garbled_length_does_not_swallow_the_connection() {
    in_virtual_time(|_| {
        // A megabyte is announced, and then come pongs: bytes, but never a frame.
        let server = Scripted::start(|number, peer| {
            if number > 0 {
                return serve_yes(peer);
            }
            peer.handshake();
            let request = peer.expect(op::GET_DATA);
            peer.raw(&Out::new().i32(1 << 20).i32(request.xid).0);
            peer.idle();
        });
        let timeout = 4 * SECOND;
        let (builder, mut states) =
            States::of(hurried(&server.connect_string()).session_timeout(timeout));
        let client = builder.connect().expect("connects");
        let start = Instant::now();
        let lost = client.get_data("/a").expect_err("no answer");
        assert!(matches!(lost, Error::ConnectionLoss { sent: true, .. }), "{lost}");
        assert_at_most(start.elapsed(), timeout * 2 + SECOND / 10);
        states.wait_for(Disconnected);
        states.wait_for(Connected);
        client.get_data("/a").expect("on the next connection");
    });
}

#[test]
fn flipped_bits_kill_nothing() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            // The server has its own troubles with flipped requests: it closes.
            peer.serve(|request| match request.op {
                op::GET_DATA if request.body.len() == 7 => yes(request),
                _ => (7, code::UNIMPLEMENTED, Vec::new()),
            });
        });
        let proxy = Proxy::start(server.address());
        let client = hurried(&proxy.connect_string())
            .session_timeout(3 * SECOND)
            .connect()
            .expect("connects");
        let quick = client.with_timeout(SECOND);
        let (mut good, mut bad) = (0, 0);
        for place in 0..93 {
            // Length, header, code, length of the data, data, stat.
            let byte = place * 13 % 93;
            proxy.once(Way::ToClient, Pick::AnyOp, 1, Act::Flip(byte, 1 << (place % 8)));
            match quick.get_data("/a") {
                Ok(_) => good += 1,
                Err(error) => {
                    assert!(!error.is_terminal(), "{error}");
                    bad += 1;
                }
            }
            proxy.heal();
            eventually("all is well again", SECOND * 5, || client.get_data("/a").is_ok());
        }
        assert!(good > 0 && bad > 0, "{good} good, {bad} bad");
        client.close().expect("in good order");
    });
}

#[test]
fn answers_that_came_while_the_process_was_stopped_are_read() {
    in_virtual_time(|sim| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let set = peer.expect(op::SET_DATA);
            thread::sleep(SECOND);
            say_yes(peer, &set);
            peer.serve(yes);
        });
        let at = server.connect_string();
        let caller = sim.process("caller", move || {
            let client = hurried(&at).session_timeout(6 * SECOND).connect().expect("connects");
            client.set_data("/a", "x", Version::Any).expect("answered in the meantime");
        });
        server.wait_for(op::SET_DATA, 1);
        // After two thirds of the session timeout, a silent server counts as dead.
        caller.pause(5 * SECOND);
        sim.eventually("the call has ended", 10 * SECOND, || caller.has_ended());
    });
}

#[test]
fn only_requests_that_the_server_received_are_lost_with_the_connection() {
    in_virtual_time(|_| {
        // More than the sockets hold.
        const PARTS: usize = 300;
        let (read, may_read) = channel::<()>();
        let may_read = Mutex::new(may_read);
        let server = Scripted::start(move |number, peer| {
            if number > 0 {
                return serve_yes(peer);
            }
            peer.read_connect();
            peer.grant(&ConnectResponse::new(7, 6_000));
            // The client finds the server silent, and leaves it.
            may_read.lock().expect("one connection").recv().expect("the test goes on");
            peer.hang();
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let part = |n| ops::SetData::new(format!("/parts/{n}"), vec![7; 4096]);
        let mut parts: Vec<_> =
            (0..PARTS).map(|n| client.submit(part(n)).expect("queued")).collect();
        let error = parts.remove(0).wait().expect_err("not answered");
        assert!(matches!(error, Error::ConnectionLoss { sent: true, .. }), "{error:?}");
        read.send(()).expect("the script waits");
        let errors = parts.into_iter().filter_map(|part| part.wait().err());
        let lost = 1 + errors.filter(|error| error.applied() == Applied::Unknown).count();
        // All others are sent on the next connection.
        let received = server.wait_for(op::SET_DATA, PARTS);
        assert_eq!(received.len(), PARTS);
        assert_eq!(received.iter().filter(|request| request.connection == 0).count(), lost);
    });
}
