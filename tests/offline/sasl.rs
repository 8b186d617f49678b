//! SASL with a server that is slow, or does not know the password.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Error, Sasl, SessionCredentials};

use crate::fixtures::{hurried, soon};
use crate::support::scripted::{HANDSHAKE, Peer, Scripted};
use crate::support::wait::scaled;
use crate::support::wire::{In, Out, op};

const CHALLENGE: &[u8] = b"realm=\"zk-sasl-md5\",nonce=\"abc\",charset=utf-8,algorithm=md5-sess";

/// Reads a token, and sends another one.
fn exchange(peer: &mut Peer, answer: &[u8]) -> Vec<u8> {
    let request = peer.expect(op::SASL);
    peer.reply(&request, 0, &Out::new().buffer(answer).0);
    In(&request.body).buffer().expect("no null token").to_vec()
}

#[test]
fn only_the_exchange_is_sent_until_it_is_through() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let first = peer.expect(op::SASL);
        assert_eq!(In(&first.body).buffer(), Some(&[][..]), "an empty token, no null one");
        // Half the session timeout: a ping would be due after an eighth.
        thread::sleep(scaled(Duration::from_secs(1)));
        peer.reply(&first, 0, &Out::new().buffer(CHALLENGE).0);
        peer.expect(op::SASL);
        peer.hang();
    });
    let timeout = scaled(Duration::from_secs(2));
    let client = hurried(&server.connect_string())
        .session_timeout(timeout)
        .auth("digest", "a:b")
        .sasl(Sasl::digest("bob", "secret"))
        .start()
        .expect("starts");
    let get = client.submit(zookeeper_blocking::op::GetData::new("/a")).expect("queued");
    server.wait_for(op::SASL, 2);
    let first = server.received().into_iter().filter(|request| request.connection == 0);
    let ops: Vec<i32> = first.map(|request| request.op).collect();
    assert_eq!(ops, [HANDSHAKE, op::SASL, op::SASL]);
    drop((client, get));
}

#[test]
fn server_that_cannot_prove_that_it_knows_the_password_is_refused() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        exchange(peer, CHALLENGE);
        let answer = exchange(peer, b"rspauth=00000000000000000000000000000000");
        assert!(!String::from_utf8_lossy(&answer).contains("secret"));
        peer.hang();
    });
    let start = std::time::Instant::now();
    let builder = hurried(&server.connect_string()).sasl(Sasl::digest("bob", "secret"));
    let error = builder.connect().expect_err("refused");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error:?}");
    assert!(error.to_string().contains("did not prove that it knows the password"), "{error}");
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
}

#[test]
fn servers_that_refuse_good_credentials_are_passed_over() {
    let refuses = || {
        Scripted::start(|_, peer| {
            peer.handshake();
            exchange(peer, CHALLENGE);
            let second = peer.expect(op::SASL);
            peer.reply_error(&second, -115);
            peer.close();
        })
    };
    let accepts = Scripted::start(|_, peer| {
        peer.handshake();
        peer.expect(op::SASL);
        peer.hang();
    });
    let (one, two) = (refuses(), refuses());
    let hosts =
        format!("{},{},{}", one.connect_string(), two.connect_string(), accepts.connect_string());
    let client = hurried(&hosts).sasl(Sasl::digest("bob", "secret")).start().expect("starts");
    accepts.wait_for(op::SASL, 1);
    drop(client);

    let hosts = format!("{},{}", one.connect_string(), two.connect_string());
    let builder = hurried(&hosts).sasl(Sasl::digest("bob", "secret"));
    let error = builder.connect().expect_err("all of them refuse");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error:?}");
    let words = error.to_string();
    assert!(words.matches("`bob`").count() == 2 && !words.contains("secret"), "{words}");
}

#[test]
fn attach_that_cannot_log_in_names_the_rejection_and_not_an_expiry() {
    let refuses = Scripted::start(|_, peer| {
        peer.handshake();
        exchange(peer, CHALLENGE);
        let second = peer.expect(op::SASL);
        peer.reply_error(&second, -115);
        peer.close();
    });
    let builder = hurried(&format!("{},127.0.0.1:1", refuses.connect_string()))
        .session_timeout(scaled(Duration::from_secs(1)))
        .attach(SessionCredentials::new(7, [9; 16]));
    let error = builder.sasl(Sasl::digest("bob", "secret")).connect().expect_err("refused");
    assert!(matches!(error, Error::Connect { .. }), "{error}");
    assert!(error.to_string().contains("rejected the user `bob`"), "{error}");
}
