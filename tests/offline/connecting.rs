//! The first connection: what is left behind when it fails, and what its error says.

use std::hint::spin_loop;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Connecting};
use zookeeper_blocking::op::GetData;
use zookeeper_blocking::{Error, SessionCredentials, WhenDisconnected};

use crate::fixtures::{States, eventually_says, hurried, serve_yes, soon, yes, yes_server};
use crate::support::log_lines::log_to;
use crate::support::ports::{self, SilentPort};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::scripted::{HANDSHAKE, Scripted, reply};
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, code, op};

const SECOND: Duration = Duration::from_secs(1);

#[test]
#[cfg(target_os = "linux")]
fn failed_attach_leaves_the_session_to_its_owner() {
    const NAME: &str = test_name!("failed_attach_leaves_the_session_to_its_owner");
    process::alone(NAME, || {
        let (failed, has_failed) = channel::<()>();
        let has_failed = Mutex::new(has_failed);
        let server = Scripted::start(move |_, peer| {
            peer.read_connect();
            let _ = has_failed.lock().expect("no panic").recv();
            peer.grant(&ConnectResponse::new(0x777, 30_000));
            peer.serve(yes);
        });
        eventually("an attach fails after its handshake was sent", soon(), || {
            let session = SessionCredentials::new(0x777, [7; 16]);
            let builder = hurried(&server.connect_string()).attach(session);
            builder.connect_timeout(SECOND * 3 / 10).connect().expect_err("the server is slower");
            !server.received_of(HANDSHAKE).is_empty()
        });
        drop(failed);
        eventually("the client's threads have ended", SECOND * 5, || {
            !process::thread_names().iter().any(|name| name == "zk-io")
        });
        assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 0, "its owner may try again");
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn session_granted_as_its_attach_fails_is_left_to_its_owner() {
    let patience = Duration::from_millis(10);
    let grants_after = Arc::new(AtomicU64::new(9_500));
    let micros = grants_after.clone();
    let server = Scripted::start(move |_, peer| {
        let asked = Instant::now();
        peer.read_connect();
        while asked.elapsed() < Duration::from_micros(micros.load(Ordering::SeqCst)) {
            spin_loop();
        }
        peer.grant(&ConnectResponse::new(0x777, 30_000));
        peer.idle();
    });
    for _ in 0..150 {
        let session = SessionCredentials::new(0x777, [7; 16]);
        let builder = hurried(&server.connect_string()).connect_timeout(patience).attach(session);
        // So the grant and the end of the client's patience stay close to each other.
        match builder.connect() {
            Ok(client) => {
                client.detach().expect("a session");
                grants_after.fetch_add(20, Ordering::SeqCst);
            }
            Err(_) => _ = grants_after.fetch_sub(20, Ordering::SeqCst),
        }
    }
    assert_eq!(server.received_of(op::CLOSE_SESSION).len(), 0, "its owner may try again");
}

#[test]
fn read_only_server_without_local_sessions_is_named_as_such() {
    let server = Scripted::start(|_, peer| {
        peer.read_connect();
        // As 3.8.0 does: the header of a reply, -119.
        peer.frame(&reply(0, 0, -119, &[]));
        peer.close();
    });
    let builder = hurried(&server.connect_string()).read_only(true);
    eventually_says(&builder.start().expect("starts"), "localSessionsEnabled");
}

#[test]
fn started_client_serves_what_waited_for_its_first_server() {
    let listener = ports::listen();
    let port = ports::port_of(&listener);
    drop(listener);
    let at = format!("127.0.0.1:{port}");
    let (builder, mut states) = States::of(hurried(&at));
    let client = builder.start().expect("no server is needed for that");
    assert_eq!((client.state(), client.session_id()), (Connecting, 0));
    let early = client.submit(GetData::new("/a")).expect("queued");
    let watch = client.submit(GetData::new("/b")).expect("queued");
    let none_yet = client.session().expect_err("nobody made one");
    assert!(matches!(none_yet, Error::SessionExpired { .. }), "{none_yet}");
    eventually_says(&client, &at);
    let error = client.with_timeout(SECOND / 10).get_data("/a").expect_err("nobody is there");
    assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error}");

    let listener = TcpListener::bind(&at).expect("free a moment ago");
    let _server = Scripted::on(listener, |_, peer| serve_yes(peer));
    client.wait_connected(soon()).expect("it is there now");
    client.wait_connected(Duration::ZERO).expect("a look is enough");
    states.wait_for(Connected);
    assert_eq!(states.seen(), [Connected], "the first state is the one that it was started in");
    early.wait().expect("waited for the server");
    watch.wait().expect("waited for the server");
    assert_eq!(client.session().expect("a session").id(), 0x100);
}

#[test]
fn started_client_that_must_not_wait_refuses_calls_until_it_is_connected() {
    let silent = SilentPort::new();
    let builder = hurried(&silent.address().to_string());
    let client = builder.when_disconnected(WhenDisconnected::Fail).start().expect("starts");
    let error = client.get_data("/a").expect_err("not connected");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error}");
}

#[test]
fn started_client_with_wrong_credentials_ends() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let auth = peer.expect(op::AUTH);
        peer.reply_error(&auth, code::AUTH_FAILED);
        peer.hang();
    });
    let client = hurried(&server.connect_string()).auth("digest", "a:b").start().expect("starts");
    let error = client.wait_connected(soon()).expect_err("refused");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error}");
    let error = client.get_data("/a").expect_err("refused");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error}");
}

#[test]
fn pinned_handle_waits_for_its_own_session_only() {
    let server = Scripted::start(|number, peer| {
        let request = peer.read_connect();
        if request.session_id != 0 {
            peer.grant(&ConnectResponse::expired());
            return peer.hang();
        }
        peer.grant(&ConnectResponse::new(0x100 + number as i64, request.timeout_ms));
        if number == 0 {
            peer.expect(op::SYNC);
            return peer.close();
        }
        peer.serve(yes);
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let session = client.session().expect("a session");
    client.sync("/").expect_err("cut");
    let error = session.wait_connected(soon()).expect_err("no server knows it");
    assert!(matches!(error, Error::SessionExpired { .. }), "{error}");
    client.wait_connected(soon()).expect("the next session");
    assert_ne!(client.session_id(), session.id());
}

#[test]
fn connect_string_with_a_chroot_for_each_host_is_refused() {
    for hosts in ["host1:2181/app,host2:2181/app", "host1/app,host2/app"] {
        let error = hurried(hosts).connect().expect_err("one chroot, at the end");
        assert!(matches!(error, Error::Invalid { .. }), "{error}");
        assert!(error.to_string().contains("`host1:2181,host2:2181/app`"), "{error}");
    }
}

/// The server's end of stream can arrive with the event that reports the connection. The poll
/// reports only changes, and will not repeat it.
#[test]
fn server_that_half_closes_at_once_is_left_at_once() {
    const NAME: &str = test_name!("server_that_half_closes_at_once_is_left_at_once");
    process::alone(NAME, || {
        // Holds the IO thread up between the dial and the poll.
        log_to(|line| {
            if line.starts_with("connecting to") {
                std::thread::sleep(SECOND / 20);
            }
        });
        let rude = Scripted::start(|_, peer| {
            peer.half_close();
            peer.hang();
        });
        let client = hurried(&rude.connect_string()).start().expect("starts");
        // A client that misses the end says that the server does not respond.
        eventually_says(&client, "closed");
    });
}

#[test]
fn session_timeout_that_is_not_the_one_asked_for_is_logged_once() {
    const NAME: &str = test_name!("session_timeout_that_is_not_the_one_asked_for_is_logged_once");
    process::alone(NAME, || {
        static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());
        let lines = || LINES.lock().unwrap_or_else(PoisonError::into_inner);
        log_to(move |line| {
            if line.contains("requested timeout") {
                lines().push(line.to_owned());
            }
        });
        let server = Scripted::start(|number, peer| {
            let request = peer.read_connect();
            let id = if number == 0 { 0x100 } else { request.session_id };
            peer.grant(&ConnectResponse::new(id, 100_000));
            if number == 0 {
                peer.expect(op::SYNC);
                return peer.close();
            }
            peer.serve(yes);
        });
        let builder = hurried(&server.connect_string()).session_timeout(3600 * SECOND);
        let client = builder.connect().expect("connects");
        client.sync("/").expect_err("cut");
        client.get_data("/a").expect("connected again");
        assert_eq!(*lines(), ["session 0x100: requested timeout 3600s, granted 100s"]);
        drop(client);
        let server = yes_server();
        hurried(&server.connect_string()).connect().expect("connects");
        assert_eq!(lines().len(), 1, "{:?}", *lines());
    });
}
