//! Errors name their causes.

use std::time::Duration;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{CreateMode, Error, WhenDisconnected, op};

use crate::fixtures::{eventually_says, hurried, yes_server};
use crate::support::ports;
use crate::support::scripted::Scripted;
use crate::support::wire::{self, code};

const MOMENT: Duration = Duration::from_millis(50);

#[track_caller]
fn assert_says(error: &Error, words: &str) {
    assert!(error.to_string().contains(words), "{error}");
}

#[test]
fn port_of_another_protocol_is_named() {
    for (answer, words) in [
        ("HTTP/1.1 400 Bad Request\r\n\r\n", "an HTTP port"),
        ("SSH-2.0-OpenSSH_9.2p1\r\n", "an SSH port"),
        ("220 mail.example.com ESMTP\r\n", "\"220 mail.example"),
    ] {
        let server = Scripted::start(move |_, peer| {
            peer.read_connect();
            peer.raw(answer.as_bytes());
            peer.hang();
        });
        eventually_says(&hurried(&server.connect_string()).start().expect("starts"), words);
    }
}

#[test]
fn port_that_closes_without_a_word_may_be_no_client_port() {
    let server = Scripted::start(|_, peer| {
        if peer.word().is_none() {
            peer.read_connect();
        }
        peer.close();
    });
    let client = hurried(&server.connect_string()).start().expect("starts");
    eventually_says(&client, "not be a ZooKeeper client port");
    eventually_says(&client, "maxClientCnxns");
}

#[test]
fn reset_before_any_answer_may_be_the_limit_of_connections() {
    let server = Scripted::start(|_, peer| peer.reset());
    let builder = || hurried(&server.connect_string());
    assert_says(&builder().four_letter_word("srvr").expect_err("reset"), "maxClientCnxns");
    eventually_says(&builder().start().expect("starts"), "maxClientCnxns");
}

#[test]
fn limit_of_connections_is_named_even_if_srvr_explains_nothing() {
    for resets in [false, true] {
        let server = Scripted::start(move |_, peer| match peer.word() {
            Some(_) => {
                peer.raw(b"Zxid: 0x1\nMode: standalone\n");
                peer.close();
            }
            None if resets => peer.reset(),
            None => {
                peer.read_connect();
                peer.close();
            }
        });
        let client = hurried(&server.connect_string()).start().expect("starts");
        eventually_says(&client, "maxClientCnxns");
    }
}

#[cfg(feature = "tls")]
#[test]
#[ignore = "needs openssl; use scripts/test"]
fn reset_in_the_tls_handshake_may_be_a_plain_port() {
    let server = Scripted::start(|_, peer| {
        peer.await_unread();
        peer.reset();
    });
    let tls = crate::tls::tls();
    let client = hurried(&server.connect_string()).tls(tls).start().expect("starts");
    eventually_says(&client, "this may not be a TLS port");
    eventually_says(&client, "maxClientCnxns");
}

#[test]
fn calls_without_a_connection_say_why_there_is_none() {
    let nobody = format!("127.0.0.1:{}", ports::free(1)[0]);
    let why = format!("not connected: {nobody} (Connection refused");
    for when in [WhenDisconnected::Wait, WhenDisconnected::Fail] {
        let client = hurried(&nobody).when_disconnected(when).start().expect("starts");
        eventually_says(&client, "refused");
        let client = client.with_timeout(MOMENT);
        let lock = Lock::new(&client, "/lock").expect("a valid path");
        let errors = [
            client.get_data("/").expect_err("no server"),
            client.submit(op::GetData::new("/")).expect("queued").wait().expect_err("no server"),
            client.get_many(["/a", "/b"]).and_then(|mut all| all.remove(1)).expect_err("no server"),
            client.add_auth("digest", "a:b").expect_err("no server"),
            lock.acquire_timeout(MOMENT).expect_err("no server"),
        ];
        for error in errors {
            assert_says(&error, &why);
            assert!(error.is_connection() && error.at().is_some(), "{error:?}");
        }
    }
}

#[test]
fn refused_scheme_is_named_but_no_credentials() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let auth = peer.expect(wire::op::AUTH);
        peer.reply_error(&auth, code::AUTH_FAILED);
        peer.hang();
    });
    let builder = || hurried(&server.connect_string());
    for (scheme, credential, words) in [
        ("Digest", "bob:secret", "the scheme `Digest`"),
        ("sasl", "bob:secret", "`ClientBuilder::sasl`"),
        ("bob:secret", "digest", "the scheme"),
    ] {
        let first = builder().auth(scheme, credential).connect().expect_err("refused");
        let later = builder().connect().expect("connects").add_auth(scheme, credential);
        for error in [first, later.expect_err("refused")] {
            assert_says(&error, words);
            assert!(matches!(error, Error::AuthFailed { .. }), "{error}");
            assert!(!format!("{error} {error:?}").contains("secret"), "{error}");
        }
    }
}

#[test]
fn request_above_the_limit_names_the_option() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).max_request(1_000).connect().expect("connects");
    let error = client.set_data("/a", [0; 2_000], 0).expect_err("too large");
    assert_says(&error, "`max_request` is 1000");
}

#[test]
fn forbidden_character_is_named_and_the_path_escaped() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    for (path, shown, name) in [
        ("/a\n", r"/a\n", "U+000A"),
        ("/é\u{99}", r"/é\u{99}", "U+0099"),
        ("/\u{1f37a}", r"/\u{1f37a}", "U+1F37A"),
    ] {
        let error = client.create(path, "", CreateMode::Persistent).expect_err("forbidden");
        assert_says(&error, &format!("create {shown}: "));
        assert_says(&error, name);
        assert_eq!(&*error.at().expect("a call").path, path);
        let error = hurried(&format!("{}{path}x", server.address())).start().expect_err("the same");
        assert_says(&error, shown);
        assert_says(&error, name);
    }
}

#[test]
fn missing_node_names_the_chroot() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|_| (1, code::NO_NODE, Vec::new()));
    });
    let client = hurried(&format!("{}/kafka", server.address())).connect().expect("connects");
    let error = client.get_children("/brokers/ids").expect_err("no node");
    assert_eq!(error.to_string(), "get_children /brokers/ids: no node (below /kafka)");
}
