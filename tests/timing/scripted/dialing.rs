//! The search for a server: how soon, how often, and for how long.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::{Error, SessionCredentials, WatcherType, op as ops};

use super::{SECOND, assert_at_most, assert_ends_at, silent_host};
use crate::fixtures::{States, hurried, yes, yes_server};
use crate::in_virtual_time;
use crate::support::ports;
use crate::support::scripted::Scripted;
use crate::support::wire::op;

#[test]
fn connect_takes_its_timeout_and_no_more() {
    in_virtual_time(|sim| {
        let limit = 3 * SECOND;
        let silent = silent_host(sim);
        // A session that is made, but whose credentials are never acknowledged.
        let deaf = Scripted::start(|_, peer| {
            peer.handshake();
            peer.hang();
        });
        let nowhere = || hurried(&silent.to_string());
        let session = SessionCredentials::new(0x777, [7; 16]);
        let half_way = hurried(&deaf.connect_string()).auth("digest", "bob:secret");
        for builder in [nowhere(), nowhere().attach(session), half_way] {
            let start = Instant::now();
            builder.connect_timeout(limit).connect().expect_err("nobody answers");
            let took = start.elapsed();
            assert!(took >= limit, "{took:?}");
            // A session that was granted has 100 ms to end.
            assert_at_most(took, limit + SECOND / 5);
        }
    });
}

#[test]
fn two_black_holes_cost_a_second_at_most() {
    in_virtual_time(|sim| {
        let server = yes_server();
        let hosts = format!("{},{},{}", silent_host(sim), silent_host(sim), server.address());
        let start = Instant::now();
        let client = hurried(&hosts).connect().expect("connects to the third");
        let took = start.elapsed();
        assert_at_most(took, SECOND);
        assert_eq!(client.connected_host(), Some(server.connect_string()));
    });
}

#[test]
fn connect_gives_up_in_time_and_names_every_host() {
    in_virtual_time(|sim| {
        let silent = silent_host(sim);
        let free = ports::free(1)[0];
        let hosts = format!("{silent},127.0.0.1:{free}");
        let limit = 2 * SECOND;
        let start = Instant::now();
        let error = hurried(&hosts).connect_timeout(limit).connect().expect_err("nobody is there");
        let took = start.elapsed();
        assert_ends_at(took, limit);
        for host in [format!("127.0.0.1:{free}"), silent.to_string()] {
            assert!(error.to_string().contains(&host), "{error}");
        }
    });
}

#[test]
fn server_that_accepts_and_never_answers_is_left() {
    in_virtual_time(|_| {
        let hung = Scripted::start(|_, peer| peer.hang());
        let server = yes_server();
        let hosts = format!("{},{}", hung.address(), server.address());
        let start = Instant::now();
        let builder = hurried(&hosts).session_timeout(3 * SECOND);
        let client = builder.connect().expect("connects to the second");
        let took = start.elapsed();
        // A third of the session of 3 s, and a little.
        assert_at_most(took, SECOND * 3 / 2);
        assert_eq!(client.connected_host(), Some(server.connect_string()));
    });
}

/// The server of the session and the next three hang, and the client tries them in that order. What
/// is left of the session must do for them all.
#[test]
fn three_of_seven_servers_hang_and_no_session_is_lost() {
    in_virtual_time(|_| {
        let lose = |timeout: Duration| {
            let hanging = Arc::new(AtomicBool::new(false));
            let may_hang = || {
                let hanging = Arc::clone(&hanging);
                Scripted::start(move |_, peer| {
                    if hanging.load(Ordering::SeqCst) {
                        return peer.hang();
                    }
                    peer.handshake();
                    // The last answer that the client gets.
                    let request = peer.expect(op::GET_DATA);
                    hanging.store(true, Ordering::SeqCst);
                    peer.reply(&request, 7, &yes(&request).2);
                    peer.hang();
                })
            };
            let mut servers = vec![may_hang(), may_hang(), may_hang()];
            servers.extend((0..4).map(|_| yes_server()));
            let hosts: Vec<_> = servers.iter().map(Scripted::connect_string).collect();
            let (builder, mut states) =
                States::of(hurried(&hosts.join(",")).session_timeout(timeout));
            let client = builder.connect().expect("connects to the first");
            let id = client.session_id();
            client.get_data("/a").expect("the last answer");
            let answered = Instant::now();
            states.wait_for(Disconnected);
            let took = states.wait_for(Connected) - answered;
            assert_at_most(took, timeout);
            assert_eq!(
                (client.session_id(), client.connected_host()),
                (id, Some(hosts[3].clone()))
            );
        };
        lose(4 * SECOND);
        lose(10 * SECOND);
    });
}

#[test]
fn server_that_cut_the_connection_is_tried_again_first() {
    in_virtual_time(|_| {
        let cuts = Scripted::start(|_, peer| {
            peer.handshake();
            peer.expect(op::SYNC);
            peer.close();
        });
        let other = yes_server();
        let hosts = format!("{},{}", cuts.address(), other.address());
        let (builder, mut states) = States::of(hurried(&hosts));
        let client = builder.connect().expect("connects");
        // The third time, it is left.
        for _ in 0..2 {
            client.call(zookeeper_blocking::op::Sync::new("/")).expect_err("the connection is cut");
            states.wait_for(Disconnected);
            states.wait_for(Connected);
        }
        assert_eq!(client.connected_host(), Some(cuts.connect_string()));
        assert_eq!(other.connections(), 0);
    });
}

#[test]
fn list_that_changes_while_disconnected_is_used_at_once() {
    in_virtual_time(|sim| {
        // The old host refuses, or answers nothing at all.
        let silent = silent_host(sim);
        for black_hole in [false, true] {
            let old = Scripted::start(|number, peer| {
                if number == 0 {
                    peer.handshake();
                    peer.expect(op::SYNC);
                }
                peer.close();
            });
            let new = yes_server();
            let (builder, mut states) = States::of(hurried(&old.connect_string()));
            let client = builder.connect().expect("connects");
            if black_hole {
                client.set_hosts(&silent.to_string()).expect("a list");
            } else {
                client.sync("/").expect_err("cut");
            }
            states.wait_for(Disconnected);
            thread::sleep(SECOND / 2);
            let start = Instant::now();
            client.set_hosts(&new.connect_string()).expect("a list");
            let took = states.wait_for(Connected) - start;
            assert_at_most(took, SECOND * 3 / 4);
            assert_eq!(client.connected_host(), Some(new.connect_string()));
        }
    });
}

#[test]
fn client_that_moves_to_another_server_waits_for_its_answers() {
    in_virtual_time(|_| {
        let (release, released) = channel::<()>();
        let released = Mutex::new(released);
        let old = Scripted::start(move |_, peer| {
            peer.handshake();
            let set = peer.expect(op::SET_DATA);
            released.lock().expect("one connection").recv().expect("released");
            let (zxid, _, body) = yes(&set);
            peer.reply(&set, zxid, &body);
            peer.hang();
        });
        let new = yes_server();
        let client = hurried(&old.connect_string()).connect().expect("connects");
        let set = client.submit(ops::SetData::new("/a", "x")).expect("queued");
        old.wait_for(op::SET_DATA, 1);
        client.set_hosts(&new.connect_string()).expect("a list");
        let next = client.submit(ops::GetData::new("/a")).expect("queued");
        // Not before the client has taken the list.
        client.remove_watches_local("/a", WatcherType::Any).expect("none");
        release.send(()).expect("the script waits");
        set.wait().expect("answered before the client left");
        next.wait().expect("by the new server");
        assert_eq!(new.received_of(op::GET_DATA).len(), 1);
    });
}

#[test]
fn server_that_answers_nothing_but_pings_is_left() {
    in_virtual_time(|_| {
        for credentials in [None, Some("a:b")] {
            let mute = Scripted::start(|_, peer| {
                peer.handshake();
                peer.idle();
            });
            let (mute, server) = (mute.merging(None), yes_server());
            let hosts = format!("{},{}", mute.address(), server.address());
            let builder = hurried(&hosts).session_timeout(3 * SECOND);
            let builder = credentials.into_iter().fold(builder, |b, auth| b.auth("digest", auth));
            let start = Instant::now();
            let client = builder.connect().expect("connects to the second");
            // Two thirds of the session of 3 s, and a little.
            assert_at_most(start.elapsed(), 3 * SECOND);
            assert_eq!(client.connected_host(), Some(server.connect_string()));
        }
    });
}

#[test]
fn server_that_left_the_list_is_not_named_among_those_that_cannot_be_reached() {
    in_virtual_time(|_| {
        let old = yes_server();
        let new = format!("127.0.0.1:{}", ports::free(1)[0]);
        let (builder, mut states) = States::of(hurried(&old.connect_string()));
        let client = builder.connect().expect("connects");
        client.set_hosts(&new).expect("a list");
        states.wait_for(Disconnected);
        let error = client.wait_connected(SECOND / 2).expect_err("nobody is there");
        let error = error.to_string();
        assert!(error.contains(&new) && !error.contains(&old.connect_string()), "{error}");
    });
}

#[test]
fn server_that_hangs_has_its_share_of_the_attached_session_only() {
    in_virtual_time(|_| {
        let hung = Scripted::start(|_, peer| peer.hang());
        let server = yes_server();
        let hosts = format!("{},{}", hung.address(), server.address());
        let session = SessionCredentials::new(7, vec![0; 16]).with_timeout(4 * SECOND);
        let start = Instant::now();
        let _client = hurried(&hosts).attach(session).connect().expect("connects to the second");
        assert_at_most(start.elapsed(), 4 * SECOND);
    });
}

/// A name is resolved on a thread of its own, and the round must not lose its pause over that.
#[test]
fn server_that_closes_at_once_is_tried_with_pauses_by_address_and_by_name() {
    in_virtual_time(|_| {
        for name in ["127.0.0.1", "localhost"] {
            let server = Scripted::start(|_, peer| peer.close());
            let at = format!("{name}:{}", server.address().port());
            let error = hurried(&at).connect_timeout(4 * SECOND).connect().expect_err("never");
            assert!(matches!(error, Error::Connect { .. }), "{error}");
            let tries = server.connections();
            // At the pace of 20 in 10 s, and some for the first, shorter pauses.
            assert!((2..=12).contains(&tries), "{name}: {tries}");
        }
    });
}
#[test]
fn server_that_accepts_and_says_nothing_is_named() {
    in_virtual_time(|_| {
        let hung = Scripted::start(|_, peer| peer.hang());
        let builder = hurried(&hung.connect_string()).connect_timeout(SECOND / 2);
        let error = builder.connect().expect_err("no answer").to_string();
        assert!(
            error.contains(&hung.connect_string()) && error.contains("does not respond"),
            "{error}"
        );
    });
}
