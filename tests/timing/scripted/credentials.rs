//! Credentials and logins that are slow, late, or never answered.

use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::Disconnected;
use zookeeper_blocking::{
    Acl, Client, Error, Sasl, SessionCredentials, WhenDisconnected, WhenFull, op as ops,
};

use super::{SECOND, assert_ends_at};
use crate::fixtures::{States, hurried, yes};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::scripted::{DIGEST_CHALLENGE, HANDSHAKE, Scripted};
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, In, Out, op};

#[test]
fn order_on_reconnect_is_greeting_credentials_watches_requests() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            while let Some(request) = peer.next() {
                if request.op == op::SYNC && request.connection == 0 {
                    return peer.close();
                }
                let (zxid, err, body) = yes(&request);
                peer.reply_with(request.xid, zxid, err, &body);
            }
        });
        let proxy = Proxy::start(server.address());
        let client = hurried(&proxy.connect_string())
            .auth("digest", "a:b")
            .auth("digest", "c:d")
            .connect()
            .expect("connects");
        let (_, _, _watch) = client.watch_data("/a").expect("yes");
        proxy.refuse();
        client.sync("/").expect_err("cut");
        let waiting = client.submit(ops::GetChildren::new("/a")).expect("waits for a connection");
        proxy.accept();
        waiting.wait().expect("sent on the next one");
        let second: Vec<i32> =
            server.received().iter().filter(|r| r.connection == 1).map(|r| r.op).collect();
        assert!(!second.contains(&op::PING), "none was due yet");
        // The server is asked whether it knows merged reads before it is sent some.
        let expected = [HANDSHAKE, op::AUTH, op::AUTH, op::MULTI_READ, op::SET_WATCHES];
        assert_eq!(second[..5], expected, "{second:?}");
        assert_eq!(second.len(), 6, "{second:?}");
    });
}

#[test]
fn credentials_with_a_callback_time_out_one_by_one_and_free_their_places() {
    in_virtual_time(|_| {
        // Nobody listens there.
        let builder = hurried("127.0.0.1:1").when_disconnected(WhenDisconnected::Wait);
        let builder = builder.call_timeout(None).max_in_flight(2).when_full(WhenFull::Fail);
        let client = builder.start().expect("starts");
        let (heard, outcomes) = channel();
        let add = |client: &Client, name| {
            let heard = heard.clone();
            client.add_auth_with("digest", name, move |added| drop(heard.send((name, added))))
        };
        add(&client.with_timeout(2 * SECOND), "brief").expect("waits");
        add(&client, "patient").expect("waits");
        assert!(matches!(add(&client, "third"), Err(Error::Busy { .. })));
        let (name, error) = outcomes.recv_timeout(Duration::from_secs(20)).expect("its time is up");
        assert_eq!(name, "brief");
        assert!(matches!(error, Err(Error::Timeout { sent: false, .. })), "{error:?}");
        eventually("one place is free", Duration::from_secs(20), || add(&client, "next").is_ok());
        assert!(matches!(add(&client, "third"), Err(Error::Busy { .. })), "and only one");
        assert!(outcomes.try_recv().is_err(), "the others wait");
    });
}

#[test]
fn credentials_that_come_during_the_handshake_are_sent_on_its_connection() {
    in_virtual_time(|_| {
        let (release, released) = channel::<()>();
        let released = Mutex::new(released);
        let server = Scripted::start(move |_, peer| {
            let request = peer.read_connect();
            released.lock().expect("one connection").recv().expect("released");
            peer.grant(&ConnectResponse::new(7, request.timeout_ms));
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).start().expect("starts");
        server.wait_for(HANDSHAKE, 1);
        let added = thread::spawn(move || client.add_auth("digest", "ann:a"));
        // Long enough for the IO thread to take the credentials, whose caller only waits.
        thread::sleep(Duration::from_millis(100));
        release.send(()).expect("the script waits");
        added.join().expect("no panic").expect("acknowledged");
        assert_eq!(server.connections(), 1);
    });
}

#[test]
fn credentials_that_come_during_the_handshake_are_sent_before_later_requests() {
    in_virtual_time(|_| {
        let (release, released) = channel::<()>();
        let released = Mutex::new(released);
        let server = Scripted::start(move |_, peer| {
            let request = peer.read_connect();
            released.lock().expect("one connection").recv().expect("released");
            peer.grant(&ConnectResponse::new(7, request.timeout_ms));
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).start().expect("starts");
        server.wait_for(HANDSHAKE, 1);
        client.add_auth_with("digest", "ann:a", drop).expect("queued");
        let create = ops::Create::new("/a").acl([Acl::creator_all()]);
        let created = client.submit(create).expect("queued");
        // Long enough for the IO thread to take both.
        thread::sleep(Duration::from_millis(100));
        release.send(()).expect("the script waits");
        created.wait().expect("created");
        let sent: Vec<i32> = server.received().iter().map(|request| request.op).collect();
        assert_eq!(sent, [HANDSHAKE, op::AUTH, op::CREATE], "the ACL names who creates the node");
    });
}

#[test]
fn callback_for_credentials_is_called_at_its_deadline_whether_they_were_sent_or_not() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            peer.hang();
        });
        let proxy = Proxy::start(server.address());
        let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
        let client = builder.connect().expect("connects");
        let brief = client.with_timeout(2 * SECOND);
        let (sender, verdicts) = channel();
        for is_sent in [true, false] {
            let sender = sender.clone();
            let done = move |verdict| drop(sender.send(verdict));
            let start = Instant::now();
            brief.add_auth_with("digest", "ann:x", done).expect("queued");
            let late = verdicts.recv().expect("once").expect_err("no answer");
            assert_ends_at(start.elapsed(), 2 * SECOND);
            assert!(matches!(late, Error::Timeout { sent, .. } if sent == is_sent), "{late}");
            if is_sent {
                proxy.refuse();
                proxy.cut();
                states.wait_for(Disconnected);
            }
        }
    });
}

#[test]
fn only_the_exchange_is_sent_until_it_is_through() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let first = peer.expect(op::SASL);
            assert_eq!(In(&first.body).buffer(), Some(&[][..]), "an empty token, no null one");
            // Half the session timeout: a ping would be due after an eighth.
            thread::sleep(Duration::from_secs(1));
            peer.reply(&first, 0, &Out::new().buffer(DIGEST_CHALLENGE).0);
            peer.expect(op::SASL);
            peer.hang();
        });
        let timeout = Duration::from_secs(2);
        let client = hurried(&server.connect_string())
            .session_timeout(timeout)
            .auth("digest", "a:b")
            .sasl(Sasl::digest("bob", "secret"))
            .start()
            .expect("starts");
        let get = client.submit(ops::GetData::new("/a")).expect("queued");
        server.wait_for(op::SASL, 2);
        let first = server.received().into_iter().filter(|request| request.connection == 0);
        let ops: Vec<i32> = first.map(|request| request.op).collect();
        assert_eq!(ops, [HANDSHAKE, op::SASL, op::SASL]);
        drop((client, get));
    });
}

#[test]
fn attach_that_cannot_log_in_names_the_rejection_and_not_an_expiry() {
    in_virtual_time(|_| {
        let refuses = Scripted::start(|_, peer| {
            peer.handshake();
            peer.exchange_tokens(DIGEST_CHALLENGE);
            let second = peer.expect(op::SASL);
            peer.reply_error(&second, -115);
            peer.close();
        });
        let builder = hurried(&format!("{},127.0.0.1:1", refuses.connect_string()))
            .session_timeout(Duration::from_secs(1))
            .attach(SessionCredentials::new(7, [9; 16]));
        let error = builder.sasl(Sasl::digest("bob", "secret")).connect().expect_err("refused");
        assert!(matches!(error, Error::Connect { .. }), "{error}");
        assert!(error.to_string().contains("rejected the user `bob`"), "{error}");
    });
}
