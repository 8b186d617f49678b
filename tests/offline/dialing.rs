//! The search for a server: which one is chosen.

use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::{Error, WatcherType, op as ops};

use crate::fixtures::{States, hurried, serve_yes, yes, yes_server};
use crate::support::ports::SilentPort;
use crate::support::scripted::Scripted;
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, op};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn hosts_that_refuse_or_do_not_answer_are_passed_over() {
    let silent = SilentPort::new();
    let server = yes_server();
    let free = crate::support::ports::free(1)[0];
    let hosts = format!("{},127.0.0.1:{free},{}", silent.address(), server.address());
    let client = hurried(&hosts).connect().expect("connects to the third");
    assert_eq!(client.connected_host(), Some(server.connect_string()));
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
