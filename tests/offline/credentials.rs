//! Credentials are sent before every other request, or no request is sent at all.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{AuthFailed, Connected, Disconnected};
use zookeeper_blocking::{Acl, Client, CreateMode, Error, WhenDisconnected};

use crate::fixtures::{States, hurried, soon, yes, yes_server};
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::wait::eventually;
use crate::support::wire::{code, op};

#[test]
fn refused_credentials_fail_all_that_waits_and_close_is_quick() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.expect(op::GET_DATA);
        peer.expect(op::GET_DATA);
        let auth = peer.expect(op::AUTH);
        peer.reply_error(&auth, code::AUTH_FAILED);
        peer.hang();
    });
    let (builder, mut states) = States::of(hurried(&server.connect_string()));
    let client = builder.connect().expect("connects");
    let get = || zookeeper_blocking::op::GetData::new("/a");
    let pending = [client.submit(get()), client.submit(get())].map(|p| p.expect("queued"));
    let start = Instant::now();
    let refused = client.add_auth("digest", "a:b").expect_err("refused");
    assert!(matches!(refused, Error::AuthFailed { .. }), "{refused}");
    for pending in pending {
        let error = pending.wait().expect_err("the client is finished");
        assert!(matches!(error, Error::AuthFailed { sent: true, .. }), "{error}");
    }
    states.wait_for(AuthFailed);
    assert_eq!(client.state(), AuthFailed);
    let after = client.get_data("/a").expect_err("finished");
    assert!(matches!(after, Error::AuthFailed { sent: false, .. }), "{after}");
    let _ = client.close();
    assert!(start.elapsed() <= soon(), "{:?}", start.elapsed());
    assert_eq!(server.connections(), 1, "terminal");
}

#[test]
fn connect_with_refused_credentials_fails_at_once() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let auth = peer.expect(op::AUTH);
        peer.reply_error(&auth, code::AUTH_FAILED);
        peer.hang();
    });
    let start = Instant::now();
    let error = hurried(&server.connect_string()).auth("x", "y").connect().expect_err("refused");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error}");
    assert!(start.elapsed() <= soon(), "{:?}", start.elapsed());
}

#[test]
fn credentials_that_no_server_takes_do_not_lock_the_client_out() {
    const MOST: usize = 0xf_ffff;
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        while let Some(request) = peer.next() {
            // xid and operation count too.
            if request.body.len() + 8 > MOST {
                return;
            }
            let (zxid, err, body) = yes(&request);
            peer.reply_with(request.xid, zxid, err, &body);
        }
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let most = MOST - 8 - 4 - 4 - "x".len() - 4;
    client.add_auth("x", vec![0; most]).expect("as large as a request may be");
    let error = client.add_auth("x", vec![0; most + 1]).expect_err("larger");
    assert!(matches!(error, Error::Invalid { .. }), "{error}");
    client.get_data("/a").expect("on the same connection");
    assert_eq!(server.connections(), 1);
    let builder = hurried(&server.connect_string()).auth("x", vec![0; most + 1]);
    let error = builder.connect().expect_err("larger");
    assert!(matches!(error, Error::Invalid { .. }), "{error}");
}

#[test]
fn connected_is_announced_only_after_credentials_are_acknowledged() {
    let (release, released) = mpsc::channel::<()>();
    let released = std::sync::Mutex::new(released);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        let auth = peer.expect(op::AUTH);
        released.lock().expect("one connection").recv().expect("released");
        peer.reply(&auth, 0, &[]);
        peer.serve(yes);
    });
    let (builder, mut states) = States::of(hurried(&server.connect_string()).auth("x", "y"));
    let connecting = std::thread::spawn(move || builder.connect());
    server.wait_for(op::AUTH, 1);
    std::thread::sleep(Duration::from_millis(50));
    assert!(states.seen().is_empty() && !connecting.is_finished());
    release.send(()).expect("the script waits");
    let client = connecting.join().expect("no panic").expect("connects");
    states.wait_for(Connected);
    client.get_data("/a").expect("works");
}

#[test]
fn credentials_whose_call_timed_out_unsent_are_never_sent() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
    let client = builder.connect().expect("connects");
    proxy.refuse();
    proxy.cut();
    states.wait_for(Disconnected);
    for _ in 0..3 {
        let brief = client.with_timeout(Duration::from_millis(20));
        let error = brief.add_auth("digest", "ann:old").expect_err("nobody answers");
        assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error}");
    }
    let patient = client.clone();
    let added = std::thread::spawn(move || patient.add_auth("digest", "ann:new"));
    proxy.accept();
    added.join().expect("no panic").expect("acknowledged on the next connection");
    client.add_auth("digest", "ann:new").expect("again");
    states.wait_for(Connected);
    proxy.cut();
    states.wait_for(Disconnected);
    states.wait_for(Connected);
    let sent = server.received_of(op::AUTH);
    assert!(sent.iter().all(|auth| auth.body.ends_with(b"ann:new")), "{sent:?}");
    let last = server.connections() - 1;
    assert_eq!(sent.iter().filter(|auth| auth.connection == last).count(), 1, "one copy");
}

#[test]
fn credentials_that_were_sent_do_not_wait_for_the_next_connection_if_calls_do_not() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    });
    let proxy = Proxy::start(server.address());
    let builder = hurried(&proxy.connect_string()).when_disconnected(WhenDisconnected::Fail);
    let client = builder.call_timeout(None).connect().expect("connects");
    let adding = std::thread::spawn(move || client.add_auth("digest", "ann:x"));
    server.wait_for(op::AUTH, 1);
    proxy.refuse();
    proxy.cut();
    eventually("the call has ended", Duration::from_secs(1), || adding.is_finished());
    let lost = adding.join().expect("no panic").expect_err("no answer");
    assert!(matches!(lost, Error::ConnectionLoss { sent: true, .. }), "{lost}");
}

#[test]
fn callback_gets_the_verdict_on_its_credentials() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|request| match request.op {
            op::AUTH if request.body.ends_with(b"eve:x") => (0, code::AUTH_FAILED, vec![]),
            _ => yes(request),
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let (sender, verdicts) = mpsc::channel();
    let add = |credential: &str| {
        let sender = sender.clone();
        client.add_auth_with("digest", credential, move |verdict| drop(sender.send(verdict)))
    };
    add("ann:x").expect("queued");
    verdicts.recv().expect("once").expect("acknowledged");
    add("eve:x").expect("queued");
    let refused = verdicts.recv().expect("once").expect_err("refused");
    assert!(matches!(refused, Error::AuthFailed { .. }), "{refused}");
    let late = add("ann:x").expect_err("the client is finished");
    assert!(matches!(late, Error::AuthFailed { sent: false, .. }), "{late}");
    drop((client, sender));
    assert!(verdicts.recv().is_err(), "no callback is left");
}

#[test]
fn client_that_may_not_create_its_chroot_is_named_by_the_error() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|request| match request.op {
            op::CREATE => (7, code::NO_AUTH, Vec::new()),
            op::EXISTS => (7, code::NO_NODE, Vec::new()),
            _ => yes(request),
        });
    });
    let builder = hurried(&format!("{}/app", server.connect_string())).auth("digest", "bob:x");
    let client = builder.connect().expect("connects");
    let error = client.ensure_chroot(CreateMode::Persistent, &[Acl::open()]).expect_err("refused");
    assert!(error.to_string().contains("not authorized as digest:bob"), "{error}");
}

#[test]
fn password_in_a_connect_string_is_not_shown() {
    let shown = |hosts| format!("{:?}", Client::builder(hosts));
    assert!(!shown("bob:secret@h:2181/app").contains("secret"));
    assert!(shown("h:2181/app").contains("h:2181/app"));
}
