//! The handshake: which replies are accepted, and what the client does with wrong ones.

use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Connecting, Disconnected, Expired};
use zookeeper_blocking::{Applied, Code, Error};

use crate::fixtures::{States, eventually_says, hurried, soon, yes, yes_server};
use crate::support::scripted::{HANDSHAKE, Scripted};
use crate::support::wait::scaled;
use crate::support::wire::{ConnectResponse, In, code, op};

const SECOND: Duration = Duration::from_secs(1);

/// Serves session 0x100, and closes the connection at the first `sync`. A client that returns with
/// that session gets the answer `then`. Any other client gets a new session.
fn session_lost_at_sync(then: impl Fn() -> ConnectResponse + Send + Sync + 'static) -> Scripted {
    Scripted::start(move |number, peer| {
        let request = peer.read_connect();
        if request.session_id == 0x100 {
            peer.grant(&then());
            return peer.hang();
        }
        peer.grant(&ConnectResponse::new(0x100 + number as i64, request.timeout_ms));
        while let Some(request) = peer.next() {
            if request.op == op::SYNC {
                return peer.close();
            }
            let (zxid, err, body) = yes(&request);
            peer.reply_with(request.xid, zxid, err, &body);
        }
    })
}

fn is_expired_and_renewed(server: &Scripted) {
    let (builder, mut states) = States::of(hurried(&server.connect_string()));
    let client = builder.connect().expect("connects");
    assert_eq!(client.session_id(), 0x100);
    let session = client.session().expect("a session");
    let (_, _, watch) = client.watch_data("/a").expect("yes");

    let lost = client.sync("/").expect_err("the connection is cut");
    assert_eq!(lost.applied(), Applied::Unknown, "{lost}");
    states.wait_for(Expired);
    states.wait_for(Connected);
    let expected = [Connected, Disconnected, Expired, Connecting, Connected];
    assert_eq!(states.seen(), expected);

    assert!(watch.recv().expect("a last word").is_end());
    assert_eq!(watch.recv(), None);
    assert!(!session.is_alive());
    assert_eq!(session.deadline(), None);
    let dead = session.get_data("/a").expect_err("its session is gone");
    assert!(matches!(dead, Error::SessionExpired { sent: false, .. }), "{dead}");
    assert_ne!(client.session_id(), 0x100);
    client.get_data("/a").expect("the client goes on");
    let greetings = server.received_of(HANDSHAKE);
    let mut last = In(&greetings.last().expect("some").body);
    assert_eq!((last.i32(), last.i64()), (0, 0), "the new session has seen nothing");
}

#[test]
fn another_session_on_reconnect_is_an_expiry() {
    is_expired_and_renewed(&session_lost_at_sync(|| ConnectResponse::new(0x999, 3_000)));
}

#[test]
fn timeout_zero_is_an_expiry() {
    is_expired_and_renewed(&session_lost_at_sync(ConnectResponse::expired));
}

#[test]
fn negative_timeout_is_an_expiry() {
    is_expired_and_renewed(&session_lost_at_sync(|| ConnectResponse::new(0x100, -5)));
}

#[test]
fn session_lost_before_it_was_announced_is_renewed_not_reported() {
    // Granted, but cut while the credentials were on their way; gone at the next greeting.
    let server = Scripted::start(|number, peer| {
        let request = peer.read_connect();
        match number {
            0 => {
                peer.grant(&ConnectResponse::new(0x100, request.timeout_ms));
                peer.expect(op::AUTH);
                peer.close();
            }
            1 => {
                assert_eq!(request.session_id, 0x100);
                peer.grant(&ConnectResponse::expired());
                peer.hang();
            }
            _ => {
                assert_eq!(request.session_id, 0);
                peer.grant(&ConnectResponse::new(0x102, request.timeout_ms));
                peer.serve(yes);
            }
        }
    });
    let client = hurried(&server.connect_string())
        .auth("digest", "a:b")
        .connect()
        .expect("nobody asked for that session by name");
    assert_eq!(client.session_id(), 0x102);
}

#[test]
fn session_moved_is_an_answer_and_a_reason_to_reconnect() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number > 0 {
            return peer.serve(yes);
        }
        let moved = peer.expect(op::SET_DATA);
        peer.reply_error(&moved, code::SESSION_MOVED);
        peer.hang();
    });
    let (builder, mut states) = States::of(hurried(&server.connect_string()));
    let client = builder.connect().expect("connects");
    let moved = client.set_data("/a", "y", 1).expect_err("-118");
    assert_eq!(moved.code(), Some(Code::SessionMoved));
    client.set_data("/a", "y", 1).expect("on the next connection");
    states.wait_for(Connected);
    assert_eq!(client.session_id(), 0x100, "the same session");
    assert_eq!(server.connections(), 2, "no loop");
}

/// The leader may count from a quarter of the timeout earlier than the client does.
#[test]
fn session_counts_as_lost_a_quarter_of_its_timeout_early() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    });
    let timeout = 400 * SECOND;
    let builder = hurried(&server.connect_string()).session_timeout(timeout);
    let before = Instant::now();
    let client = builder.connect().expect("connects");
    let greeted = Instant::now();
    let deadline = client.session().expect("connected").deadline().expect("just made");
    assert!(deadline >= before + timeout * 3 / 4, "{:?}", deadline - before);
    assert!(deadline <= greeted + timeout * 3 / 4, "{:?}", deadline - greeted);
}

#[test]
fn read_only_server_is_passed_over_unless_allowed() {
    let minority = Scripted::start(|_, peer| {
        let request = peer.read_connect();
        let response = ConnectResponse::new(0x55, request.timeout_ms);
        peer.grant(&ConnectResponse { read_only: Some(true), ..response });
        peer.hang();
    });
    let quorum = yes_server();
    let hosts = format!("{},{}", minority.address(), quorum.address());
    let client = hurried(&hosts).connect().expect("connects to the other");
    assert_eq!(client.connected_host(), Some(quorum.connect_string()));
    assert_eq!(client.state(), Connected);
}

#[test]
fn connect_response_of_any_length() {
    for (len, accepted) in [(35, false), (36, true), (37, true), (38, true), (1_000, true)] {
        let server = Scripted::start(move |_, peer| {
            let request = peer.read_connect();
            let mut body = ConnectResponse::new(0x100, request.timeout_ms).encode();
            assert_eq!(body.len(), 37);
            body.resize(len, 0);
            peer.grant_with(&body);
            peer.serve(yes);
        });
        let connect_timeout = if accepted { soon() } else { SECOND / 3 };
        let builder = hurried(&server.connect_string()).connect_timeout(connect_timeout);
        match builder.connect() {
            Ok(client) => {
                assert!(accepted, "{len} bytes");
                client.get_data("/a").expect("works");
                assert_eq!(client.session_id(), 0x100);
            }
            Err(error) => assert!(!accepted, "{len} bytes: {error}"),
        }
    }
}

#[test]
fn no_session_without_time_to_live() {
    for timeout in [0, -1, i32::MIN] {
        let server = Scripted::start(move |_, peer| {
            peer.read_connect();
            peer.grant(&ConnectResponse::new(0x100, timeout));
            peer.hang();
        });
        let builder = hurried(&server.connect_string()).connect_timeout(scaled(SECOND / 4));
        let error = builder.connect().expect_err("no session");
        assert!(matches!(error, Error::Connect { .. }), "{error}");
        let client = hurried(&server.connect_string()).start().expect("starts");
        eventually_says(&client, &server.connect_string());
    }
}

#[test]
fn huge_timeout_overflows_nothing() {
    let server = Scripted::start(|_, peer| {
        peer.read_connect();
        peer.grant(&ConnectResponse::new(0x100, i32::MAX));
        peer.serve(yes);
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    client.get_data("/a").expect("works");
    assert_eq!(client.session_timeout(), Duration::from_millis(i32::MAX as u64));
}
