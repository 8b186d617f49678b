//! Protected nodes whose session has ended and that the servers have not deleted yet.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{CreateMode, Error, op as ops};

use crate::fixtures::{hurried, soon};
use crate::support::scripted::Scripted;
use crate::support::wire::{ConnectResponse, Out, Stat, code, op};

#[test]
fn dying_node_of_the_session_before_is_not_ours() {
    let first = Mutex::new(String::new());
    let server = Scripted::start(move |number, peer| match number {
        0 => {
            peer.handshake();
            let create = peer.expect(op::CREATE);
            *first.lock().expect("no panic") = create.path();
            peer.close();
        }
        1 => {
            peer.read_connect();
            peer.grant(&ConnectResponse::expired());
            peer.close();
        }
        _ => {
            peer.handshake();
            let first = first.lock().expect("no panic").clone();
            peer.serve(|request| match request.op {
                op::SYNC => (2, 0, Out::new().string("/q").0),
                op::GET_CHILDREN => {
                    let name = first.strip_prefix("/q/").expect("below it");
                    (2, 0, Out::new().strings(&["other", name]).0)
                }
                op::EXISTS => {
                    let stat = Stat { ephemeral_owner: 0x100, ..Stat::default() };
                    (2, 0, Out::new().stat(&stat).0)
                }
                op::CREATE => (3, 0, Out::new().string(&request.path()).0),
                _ => (3, 0, Vec::new()),
            });
        }
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let create = ops::Create::new("/q/me").mode(CreateMode::Ephemeral);
    let created = client.create_protected(create).expect("made");
    let creates: Vec<_> = server.received_of(op::CREATE).iter().map(|r| r.path()).collect();
    assert_eq!(creates.len(), 2, "{creates:?}");
    assert_ne!(creates[0], creates[1]);
    assert_eq!(created.path, creates[1]);
}

/// A session that began on a server without a quorum gets another id later; the node that it made
/// before goes with the first.
#[test]
fn node_of_another_session_is_no_place_in_the_line_of_a_lock() {
    let made = Mutex::new(Vec::new());
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        let mut made = made.lock().expect("no panic");
        peer.serve(|request| match request.op {
            op::CREATE2 => {
                let path = format!("{}{:010}", request.path(), made.len());
                made.push(path.clone());
                let ephemeral_owner = if made.len() == 1 { 0x999 } else { 0x100 };
                let stat = Stat { czxid: 5, ephemeral_owner, ..Stat::default() };
                (5, 0, Out::new().string(&path).stat(&stat).0)
            }
            op::GET_CHILDREN => {
                let last = made.last().and_then(|path| path.strip_prefix("/lock/"));
                (5, 0, Out::new().strings(&[last.unwrap_or("none")]).0)
            }
            op::SYNC => (5, 0, Out::new().string("/lock").0),
            _ => (5, 0, Vec::new()),
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let guard = Lock::new(&client, "/lock").expect("legal").acquire().expect("free");
    assert!(guard.path().ends_with("__lock__0000000001"), "{guard:?}");
}

/// The id of a session that began on a server without a quorum is not known before there is one.
#[test]
fn node_whose_reply_was_lost_is_found_by_a_session_that_began_without_a_quorum() {
    let (stage, made) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let server = Scripted::start(move |_, peer| {
        if peer.word().is_some() {
            peer.raw(b"ro");
            return peer.close();
        }
        let stage = stage.fetch_add(1, Ordering::SeqCst);
        if stage == 0 {
            let request = peer.read_connect();
            let response = ConnectResponse::new(0x55, request.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(true), ..response });
            let create = peer.expect(op::CREATE2);
            peer.reply_error(&create, code::NOT_READ_ONLY);
            return peer.close();
        }
        let request = peer.read_connect();
        peer.grant(&ConnectResponse::new(0x100, request.timeout_ms));
        let mut made: MutexGuard<'_, Vec<String>> = made.lock().expect("no panic");
        let stat = Stat { czxid: 5, ephemeral_owner: 0x100, ..Stat::default() };
        // The client may have repeated the create before it saw the end of the first connection.
        // Then it searches for that node before it sends the next create.
        while made.is_empty() {
            let request = peer.next().expect("a create");
            match request.op {
                op::SYNC => peer.reply(&request, 5, &Out::new().string("/").0),
                op::GET_CHILDREN => peer.reply(&request, 5, &Out::new().strings(&[]).0),
                other => {
                    assert_eq!(other, op::CREATE2);
                    made.push(format!("{}0000000000", request.path()));
                    return peer.close();
                }
            }
        }
        peer.serve(|request| match request.op {
            op::CREATE2 => {
                let path = format!("{}{:010}", request.path(), made.len());
                made.push(path.clone());
                (5, 0, Out::new().string(&path).stat(&stat).0)
            }
            op::GET_CHILDREN => {
                let names = made.iter().filter_map(|path| path.strip_prefix("/lock/"));
                (5, 0, Out::new().strings(&names.collect::<Vec<_>>()).0)
            }
            op::EXISTS => (5, 0, Out::new().stat(&stat).0),
            op::GET_DATA => (5, 0, Out::new().buffer(b"").stat(&stat).0),
            op::SYNC => (5, 0, Out::new().string("/lock").0),
            _ => (5, 0, Vec::new()),
        });
    });
    let client = hurried(&server.connect_string()).read_only(true).connect().expect("connects");
    let lock = Lock::new(&client, "/lock").expect("legal");
    let guard = lock.acquire_timeout(soon()).expect("it does not wait for its own node");
    assert!(guard.path().ends_with("__lock__0000000000"), "{guard:?}");
}

#[test]
fn node_that_outlives_its_session_is_cleaned_up_in_the_next_one() {
    let made = Mutex::new(String::new());
    let server = Scripted::start(move |number, peer| {
        let request = peer.read_connect();
        if request.session_id != 0 {
            peer.grant(&ConnectResponse::expired());
            return peer.close();
        }
        peer.grant(&ConnectResponse::new(0x100 + number as i64, request.timeout_ms));
        if number == 0 {
            let create = peer.expect(op::CREATE);
            *made.lock().expect("no panic") = create.path();
            return peer.close();
        }
        let path = made.lock().expect("no panic").clone();
        peer.serve(|request| match request.op {
            op::SYNC => (2, 0, Out::new().string("/q").0),
            op::GET_CHILDREN => {
                let name = path.strip_prefix("/q/").expect("below it");
                (2, 0, Out::new().strings(&[name]).0)
            }
            _ => (3, 0, Vec::new()),
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let session = client.session().expect("connected");
    let error = session.create_protected(ops::Create::new("/q/me")).expect_err("expired");
    assert!(matches!(error, Error::SessionExpired { .. }), "{error:?}");
    let deleted = server.wait_for(op::DELETE, 1);
    assert_eq!(deleted[0].path(), server.received_of(op::CREATE)[0].path());
}
