//! The events and errors that a user's test can create without a server.

use zookeeper_blocking::testing::Server;
use zookeeper_blocking::{Code, CreateMode, Error, EventKind, SessionState, WatchedEvent};

#[test]
fn constructed_event_equals_a_real_event_except_for_its_ids() {
    let server = Server::start().unwrap();
    let zk = server.client().unwrap();
    let (_, watch) = zk.watch_exists("/a").unwrap();
    zk.create("/a", "", CreateMode::Persistent).unwrap();
    let real = watch.recv().unwrap();

    let mut event = WatchedEvent::new(EventKind::Created, "/a", SessionState::Connected);
    assert_eq!((event.zxid, event.id), (None, 0));
    event.zxid = real.zxid;
    event.id = real.id;
    assert_eq!(event, real);
}

#[test]
fn constructed_error_has_the_message_and_the_hint_of_a_real_refusal() {
    let server = Server::start().unwrap();
    let real = server.client().unwrap().create("/a/b", "", CreateMode::Persistent).unwrap_err();

    let error = Error::refused(Code::NoNode, "create", "/a/b");
    assert!(error.is_no_node());
    assert_eq!(error.to_string(), real.to_string());
    assert_eq!(format!("{error:?}"), format!("{real:?}"));
}

#[test]
fn constructed_expiry_is_a_loss_and_constructed_auth_failure_is_terminal() {
    assert!(Error::refused(Code::SessionExpired, "delete", "/a").is_lost());
    assert!(Error::refused(Code::AuthFailed, "delete", "/a").is_terminal());
}
