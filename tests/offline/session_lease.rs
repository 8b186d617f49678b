//! Everything that depends on a session counts as lost as soon as the session may have ended, even
//! if its timeout has not passed and no server can be reached.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Error, Loss, Session, Version};

use crate::fixtures::{hurried, yes};
use crate::support::scripted::{Request, Scripted};
use crate::support::wire::{Out, code, op};

/// A server that answers the first connection so, and no other one at all.
fn only_once(answer: fn(&Request) -> (i64, i32, Vec<u8>)) -> Scripted {
    Scripted::start(move |number, peer| {
        if number > 0 {
            return peer.hang();
        }
        peer.handshake();
        peer.serve(answer);
    })
}

fn session(server: &Scripted) -> Session {
    let builder = hurried(&server.connect_string()).close_timeout(Duration::from_millis(100));
    builder.connect().expect("connects").session().expect("connected")
}

#[test]
fn session_that_a_server_called_expired_is_lost_before_the_next_server_says_so() {
    let server = only_once(|request| match request.op {
        op::SET_DATA => (8, code::SESSION_EXPIRED, Vec::new()),
        _ => yes(request),
    });
    let session = session(&server);
    assert!(session.is_sure());
    let error = session.set_data("/a", "x", Version::Any).expect_err("expired");
    assert!(matches!(error, Error::SessionExpired { .. }), "{error}");
    assert_eq!((session.is_sure(), session.loss()), (false, Some(Loss::Expired)));
}

#[test]
fn transaction_refused_for_the_end_of_its_session_says_so() {
    // The header has no error: `FinalRequestProcessor` leaves it to the operations.
    let server = only_once(|request| match request.op {
        op::MULTI => {
            let refused = Out::new().i32(-1).bool(false).i32(code::SESSION_EXPIRED);
            let end = refused.i32(code::SESSION_EXPIRED).i32(-1).bool(true).i32(-1);
            (8, 0, end.0)
        }
        _ => yes(request),
    });
    let session = session(&server);
    let transaction = session.transaction().set_data("/a", "x", Version::Any);
    let error = transaction.commit().expect_err("expired");
    assert!(matches!(error, Error::SessionExpired { .. }) && error.is_lost(), "{error}");
    assert_eq!((session.is_sure(), session.loss()), (false, Some(Loss::Expired)));
}

#[test]
fn session_that_is_being_closed_is_lost_before_a_server_can_end_it() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    });
    let session = session(&server);
    let closing = session.clone();
    // The answer never comes: the other thread waits for it as long as it likes.
    let closer = thread::spawn(move || closing.close_timeout(Duration::MAX));
    server.wait_for(op::CLOSE_SESSION, 1);
    assert_eq!((session.is_sure(), session.loss()), (false, Some(Loss::Closed)));
    session.close_timeout(Duration::ZERO).expect_err("nobody answers");
    closer.join().expect("no panic").expect_err("nobody answered");
}

#[test]
fn only_replies_of_the_leader_extend_the_lease() {
    let server = only_once(|request| match request.op {
        op::DELETE => (7, code::NO_AUTH, Vec::new()),
        _ => yes(request),
    });
    let zk = hurried(&server.connect_string()).session_timeout(Duration::from_secs(600));
    let session = zk.connect().expect("connects").session().expect("connected");
    let before = session.deadline();
    session.get_data("/a").expect("answered");
    session.delete("/a", Version::Any).expect_err("a follower may refuse by itself");
    assert_eq!(session.deadline(), before);
    session.set_data("/a", "x", Version::Any).expect("answered");
    assert!(session.deadline() > before);
}

#[test]
fn reply_that_is_too_large_extends_the_lease() {
    let server = only_once(yes);
    let client = hurried(&server.connect_string()).max_reply(20).sync_heartbeats(false);
    let session = client.connect().expect("connects").session().expect("connected");
    let before = session.deadline();
    let error = session.get_data("/a").expect_err("too large");
    assert!(matches!(error, Error::TooLarge { .. }), "{error}");
    assert!(session.deadline() > before);
}
