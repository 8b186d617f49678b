//! The search for a server: which one, how soon and how often.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::{Error, SessionCredentials, WatcherType, op as ops};

use crate::fixtures::{States, hurried, serve_yes, soon, yes, yes_server};
use crate::support::ports::SilentPort;
use crate::support::process;
use crate::support::process::test_name;
use crate::support::scripted::Scripted;
use crate::support::time_limits::{in_time, measure_stalls};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{ConnectResponse, op};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn two_black_holes_cost_a_second_at_most() {
    measure_stalls();
    let (first, second, server) = (SilentPort::new(), SilentPort::new(), yes_server());
    let hosts = format!("{},{},{}", first.address(), second.address(), server.address());
    let start = Instant::now();
    let client = hurried(&hosts).connect().expect("connects to the third");
    let took = start.elapsed();
    in_time(took, scaled(SECOND));
    assert_eq!(client.connected_host(), Some(server.connect_string()));
}

#[test]
fn connect_gives_up_in_time_and_names_every_host() {
    let silent = SilentPort::new();
    let free = crate::support::ports::free(1)[0];
    let hosts = format!("{},127.0.0.1:{free}", silent.address());
    let limit = scaled(SECOND / 2);
    let start = Instant::now();
    let error = hurried(&hosts).connect_timeout(limit).connect().expect_err("nobody is there");
    let took = start.elapsed();
    assert!(took >= limit && took <= limit + soon(), "{took:?}");
    for host in [format!("127.0.0.1:{free}"), silent.address().to_string()] {
        assert!(error.to_string().contains(&host), "{error}");
    }
}

#[test]
fn server_that_accepts_and_never_answers_is_left() {
    measure_stalls();
    let silent = Scripted::start(|_, peer| peer.hang());
    let server = yes_server();
    let hosts = format!("{},{}", silent.address(), server.address());
    let start = Instant::now();
    let builder = hurried(&hosts).session_timeout(scaled(3 * SECOND));
    let client = builder.connect().expect("connects to the second");
    let took = start.elapsed();
    // A third of the session of 3 s, and a little.
    in_time(took, scaled(SECOND * 3 / 2));
    assert_eq!(client.connected_host(), Some(server.connect_string()));
}

/// The server of the session and the next three hang, and the client tries them in that order. What
/// is left of the session must do for them all.
#[test]
fn three_of_seven_servers_hang_and_no_session_is_lost() {
    measure_stalls();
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
        let (builder, mut states) = States::of(hurried(&hosts.join(",")).session_timeout(timeout));
        let client = builder.connect().expect("connects to the first");
        let id = client.session_id();
        client.get_data("/a").expect("the last answer");
        let answered = Instant::now();
        states.wait_for(Disconnected);
        let took = states.wait_for(Connected) - answered;
        in_time(took, timeout);
        assert_eq!((client.session_id(), client.connected_host()), (id, Some(hosts[3].clone())));
    };
    thread::scope(|scope| {
        let both = [4, 10].map(|seconds| scope.spawn(move || lose(seconds * SECOND)));
        for one in both {
            one.join().expect("the session is kept");
        }
    });
}

#[test]
fn server_that_closes_at_once_is_tried_with_pauses() {
    process::alone(test_name!("server_that_closes_at_once_is_tried_with_pauses"), || {
        closes_at_once_and_is_tried_with_pauses("127.0.0.1");
    });
}

/// A name is resolved on a thread of its own, and the round must not lose its pause over that.
#[test]
fn server_given_by_name_that_closes_at_once_is_tried_with_pauses() {
    const NAME: &str = test_name!("server_given_by_name_that_closes_at_once_is_tried_with_pauses");
    process::alone(NAME, || closes_at_once_and_is_tried_with_pauses("localhost"));
}

fn closes_at_once_and_is_tried_with_pauses(name: &str) {
    let server = Scripted::start(|_, peer| peer.close());
    let limit = Duration::from_secs(4);
    let at = format!("{name}:{}", server.address().port());
    let error = hurried(&at).connect_timeout(limit).connect().expect_err("never");
    assert!(matches!(error, Error::Connect { .. }), "{error}");
    let tries = server.connections();
    // At the pace of 20 in 10 s, and some for the first, shorter pauses.
    assert!((2..=12).contains(&tries), "{tries}");
}

#[test]
fn server_that_cut_the_connection_is_tried_again_first() {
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
        client.sync("/").expect_err("the connection is cut");
        states.wait_for(Disconnected);
        states.wait_for(Connected);
    }
    assert_eq!(client.connected_host(), Some(cuts.connect_string()));
    assert_eq!(other.connections(), 0);
}

#[test]
fn client_moves_when_its_server_leaves_the_list() {
    let (old, new) = (yes_server(), yes_server());
    let (builder, mut states) = States::of(hurried(&old.connect_string()));
    let client = builder.connect().expect("connects");
    let id = client.session_id();
    client.set_hosts(&new.connect_string()).expect("a list");
    states.wait_for(Disconnected);
    states.wait_for(Connected);
    assert_eq!(client.connected_host(), Some(new.connect_string()));
    assert_eq!(client.session_id(), id, "the session goes along");
    client.get_data("/a").expect("works");
}

#[test]
fn empty_and_wrong_lists_are_refused_and_change_nothing() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    for wrong in ["", ",", "a:b:c", ":2181", "host:0x1"] {
        let error = client.set_hosts(wrong).expect_err(wrong);
        assert!(matches!(error, Error::Invalid { .. }), "{error}");
    }
    client.get_data("/a").expect("works");
    assert_eq!(server.connections(), 1);
}

#[test]
fn list_that_changes_while_disconnected_is_used_at_once() {
    measure_stalls();
    // The old host refuses, or answers nothing at all.
    let silent = SilentPort::new();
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
            client.set_hosts(&silent.address().to_string()).expect("a list");
        } else {
            client.sync("/").expect_err("cut");
        }
        states.wait_for(Disconnected);
        thread::sleep(scaled(SECOND / 2));
        let start = Instant::now();
        client.set_hosts(&new.connect_string()).expect("a list");
        let took = states.wait_for(Connected) - start;
        in_time(took, scaled(SECOND * 3 / 4));
        assert_eq!(client.connected_host(), Some(new.connect_string()));
    }
}

#[test]
fn new_list_that_keeps_the_server_may_keep_the_connection() {
    let (one, two) = (yes_server(), yes_server());
    let client = hurried(&one.connect_string()).connect().expect("connects");
    // As many servers as before: by the rule the client stays.
    client.set_hosts(&one.connect_string()).expect("a list");
    client.get_data("/a").expect("works");
    assert_eq!(one.connections(), 1);
    // Twice as many: it stays or goes, by chance; it works either way.
    client.set_hosts(&format!("{},{}", one.address(), two.address())).expect("a list");
    eventually("the client works", SECOND * 5, || client.get_data("/a").is_ok());
}

#[test]
fn dialed_name_that_resolves_to_nothing_does_not_hide_the_next_host() {
    let server = yes_server();
    let hosts = format!("no-such-host.invalid:2181,{}", server.address());
    let client = hurried(&hosts).connect().expect("connects to the second");
    client.get_data("/a").expect("works");
}

#[test]
fn client_does_not_move_to_a_server_that_left_the_list_meanwhile() {
    let stays = Scripted::start(|_, peer| {
        if peer.word().is_some() {
            peer.raw(b"ro");
            return peer.close();
        }
        let request = peer.read_connect();
        let grant = ConnectResponse::new(0x77, request.timeout_ms);
        peer.grant(&ConnectResponse { read_only: Some(true), ..grant });
        peer.serve(yes);
    });
    // Says that it takes writes, when it is not wanted any more.
    let (asked, is_asked) = channel();
    let (changed, is_changed) = channel::<()>();
    let ends = Mutex::new((asked, is_changed));
    let leaves = Scripted::start(move |_, peer| {
        if peer.word().is_none() {
            return serve_yes(peer);
        }
        let ends = ends.lock().expect("no panic");
        let _ = ends.0.send(());
        let _ = ends.1.recv();
        peer.raw(b"rw");
        peer.close();
    });
    let both = format!("{},{}", stays.connect_string(), leaves.connect_string());
    let client = hurried(&both).read_only(true).connect().expect("connects");
    is_asked.recv().expect("asked");
    client.set_hosts(&stays.connect_string()).expect("taken");
    client.get_data("/a").expect("so the list was changed");
    drop(changed);
    // It goes on to ask the servers of the new list, so it has received the answer.
    let asked = stays.connections();
    eventually("asked again", SECOND, || stays.connections() > asked);
    assert_eq!(client.connected_host(), Some(stays.connect_string()));
    assert_eq!(leaves.received().len(), 0);
}

#[test]
fn client_that_moves_to_another_server_waits_for_its_answers() {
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
}

#[test]
fn server_that_left_the_list_is_not_tried_again_though_it_cuts_the_connection() {
    let (cut, is_cut) = channel::<()>();
    let is_cut = Mutex::new(is_cut);
    let old = Scripted::start(move |number, peer| {
        if number > 0 {
            return serve_yes(peer);
        }
        peer.handshake();
        peer.expect(op::SET_DATA);
        is_cut.lock().expect("one connection").recv().expect("cut");
    });
    let new = yes_server();
    let client = hurried(&old.connect_string()).connect().expect("connects");
    let set = client.submit(ops::SetData::new("/a", "x")).expect("queued");
    old.wait_for(op::SET_DATA, 1);
    client.set_hosts(&new.connect_string()).expect("a list");
    // Not before the client has taken the list. It waits for the answer before it leaves.
    client.remove_watches_local("/a", WatcherType::Any).expect("none");
    cut.send(()).expect("the script waits");
    set.wait().expect_err("not answered");
    client.get_data("/a").expect("served");
    assert_eq!(client.connected_host(), Some(new.connect_string()));
    assert_eq!(old.connections(), 1);
}

#[test]
fn server_that_answers_nothing_but_pings_is_left() {
    measure_stalls();
    for credentials in [None, Some("a:b")] {
        let mute = Scripted::start(|_, peer| {
            peer.handshake();
            peer.idle();
        });
        let (mute, server) = (mute.merging(None), yes_server());
        let hosts = format!("{},{}", mute.address(), server.address());
        let builder = hurried(&hosts).session_timeout(scaled(3 * SECOND));
        let builder = credentials.into_iter().fold(builder, |b, auth| b.auth("digest", auth));
        let start = Instant::now();
        let client = builder.connect().expect("connects to the second");
        // Two thirds of the session of 3 s, and a little.
        in_time(start.elapsed(), scaled(3 * SECOND));
        assert_eq!(client.connected_host(), Some(server.connect_string()));
    }
}

#[test]
fn server_that_left_the_list_is_not_named_among_those_that_cannot_be_reached() {
    let old = yes_server();
    let new = format!("127.0.0.1:{}", crate::support::ports::free(1)[0]);
    let (builder, mut states) = States::of(hurried(&old.connect_string()));
    let client = builder.connect().expect("connects");
    client.set_hosts(&new).expect("a list");
    states.wait_for(Disconnected);
    let error = client.wait_connected(scaled(SECOND / 2)).expect_err("nobody is there");
    let error = error.to_string();
    assert!(error.contains(&new) && !error.contains(&old.connect_string()), "{error}");
}

#[test]
fn server_that_hangs_has_its_share_of_the_attached_session_only() {
    measure_stalls();
    let silent = Scripted::start(|_, peer| peer.hang());
    let server = yes_server();
    let hosts = format!("{},{}", silent.address(), server.address());
    let session = SessionCredentials::new(7, vec![0; 16]).with_timeout(4 * SECOND);
    let start = Instant::now();
    let _client = hurried(&hosts).attach(session).connect().expect("connects to the second");
    in_time(start.elapsed(), 4 * SECOND);
}
