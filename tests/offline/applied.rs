//! No call reports that it was not applied if it was, or still may be.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use zookeeper_blocking::{
    Applied, Code, Error, RetryPolicy, SessionState, Version, WhenDisconnected, op as ops,
};

use crate::fixtures::{States, hurried, serve_yes, yes};
#[cfg(unix)]
use crate::support::fork::check_in_child;
#[cfg(unix)]
use crate::support::process;
use crate::support::scripted::Scripted;
use crate::support::wire::{Out, code, op};

#[test]
fn delete_that_goes_on_in_the_background_may_happen() {
    let serves = Arc::new(AtomicBool::new(false));
    let is_serving = serves.clone();
    let server = Scripted::start(move |number, peer| {
        if number == 0 {
            peer.handshake();
        } else if is_serving.load(Ordering::SeqCst) {
            serve_yes(peer);
        }
    });
    let builder = hurried(&server.connect_string()).when_disconnected(WhenDisconnected::Fail);
    let (builder, mut states) = States::of(builder);
    let client = builder.connect().expect("connects");
    states.wait_for(SessionState::Disconnected);
    let error = client.delete_guaranteed("/a", Version::Any).expect_err("no connection");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    assert_eq!(error.applied(), Applied::Unknown);
    serves.store(true, Ordering::SeqCst);
    assert_eq!(server.wait_for(op::DELETE, 1)[0].path(), "/a");
}

#[test]
fn refusal_after_a_lost_answer_may_come_of_the_first_try() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number == 0 {
            // It deletes the node, and its answer is lost.
            peer.expect(op::DELETE);
            return;
        }
        peer.serve(|request| match request.op {
            op::DELETE => (8, code::NO_NODE, Vec::new()),
            _ => yes(request),
        });
    });
    let policy = RetryPolicy::default().idempotent();
    let client = hurried(&server.connect_string()).retry(policy).connect().expect("connects");
    let error = client.delete("/a", Version::Any).expect_err("refused");
    assert!(error.is_no_node(), "{error}");
    assert_eq!(error.applied(), Applied::Unknown);
    let error = client.delete("/a", Version::Any).expect_err("refused");
    assert_eq!(error.applied(), Applied::No, "one try, one answer");
}

#[test]
fn tree_that_was_deleted_in_part_was_not_left_alone() {
    const IN_ONE: usize = 400;
    let server = Scripted::start(|number, peer| {
        if number > 0 {
            return;
        }
        peer.handshake();
        let names: Vec<String> = (0..IN_ONE + 1).map(|n| n.to_string()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        while let Some(request) = peer.next() {
            if request.op == op::GET_CHILDREN {
                let names = if request.path() == "/a" { &*names } else { &[] };
                peer.reply(&request, 7, &Out::new().strings(names).0);
            } else {
                let delete = |out: Out, _| out.i32(op::DELETE).bool(false).i32(0);
                let deleted = (0..IN_ONE).fold(Out::new(), delete);
                return peer.reply(&request, 8, &deleted.i32(-1).bool(true).i32(-1).0);
            }
        }
    });
    let builder = hurried(&server.connect_string()).max_in_flight(1);
    let builder = builder.when_disconnected(WhenDisconnected::Fail);
    let error = builder.connect().expect("connects").delete_recursive("/a").expect_err("cut");
    assert_eq!(error.applied(), Applied::Unknown, "{error:?}");
}

#[test]
fn tree_of_which_parts_are_being_deleted_is_not_left_alone() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let names: Vec<String> = (0..1_000).map(|n| n.to_string()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut is_first = true;
        peer.serve(|request| match request.op {
            op::GET_CHILDREN if request.path() == "/a" => (7, 0, Out::new().strings(&names).0),
            op::GET_CHILDREN => (7, 0, Out::new().strings(&[]).0),
            // It is overloaded for a moment, and then deletes the other half.
            op::MULTI if std::mem::take(&mut is_first) => (7, code::THROTTLED_OP, Vec::new()),
            op::MULTI => {
                let delete = |out: Out, _| out.i32(op::DELETE).bool(false).i32(0);
                let deleted = (0..500).fold(Out::new(), delete);
                (8, 0, deleted.i32(-1).bool(true).i32(-1).0)
            }
            _ => yes(request),
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let error = client.delete_recursive("/a").expect_err("overloaded");
    assert_eq!(error.code(), Some(Code::ThrottledOp), "{error}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
}

#[test]
fn protected_node_that_may_not_be_looked_for_may_exist() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number == 0 {
            // It makes the node, and its answer is lost.
            peer.expect(op::CREATE);
            return;
        }
        peer.serve(|request| match request.op {
            op::GET_CHILDREN => (8, code::NO_AUTH, Vec::new()),
            _ => yes(request),
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let error = client.create_protected(ops::Create::new("/box/letter")).expect_err("refused");
    assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
}

/// A server on which `/a` can be created, but nothing below it.
fn forbids_below_a_new_parent() -> Scripted {
    Scripted::start(|_, peer| {
        peer.handshake();
        let mut has_parent = false;
        peer.serve(|request| match (request.op, &*request.path()) {
            (op::CREATE, "/a") => {
                has_parent = true;
                yes(request)
            }
            (op::CREATE, _) if has_parent => (7, code::NO_AUTH, Vec::new()),
            (op::CREATE | op::EXISTS, _) => (7, code::NO_NODE, Vec::new()),
            _ => yes(request),
        });
    })
}

#[test]
fn path_of_which_a_part_was_made_was_not_left_alone() {
    let server = forbids_below_a_new_parent();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let error = client.ensure_path("/a/b").expect_err("refused");
    assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
}

#[test]
#[cfg(unix)]
fn parent_may_do_what_its_child_waits_for() {
    process::alone(process::test_name!("parent_may_do_what_its_child_waits_for"), || {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            peer.expect(op::SET_DATA);
            peer.idle();
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let set = || client.submit(ops::SetData::new("/a", "x")).expect("queued");
        let pending = set();
        server.wait_for(op::SET_DATA, 1);
        check_in_child(|| {
            let error = pending.wait().expect_err("forked");
            [matches!(error, Error::Forked { .. }), error.applied() == Applied::Unknown]
        });
    });
}

#[test]
fn node_whose_parent_was_made_was_not_left_alone() {
    let server = forbids_below_a_new_parent();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let create = || client.create_with_parents(ops::Create::new("/a/b")).expect_err("refused");
    let error = create();
    assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
    assert_eq!(create().applied(), Applied::No, "the parent was there");
}

/// Its first write is done, and the answer is lost. Then somebody else deletes the node.
#[test]
fn update_that_was_written_and_then_refused_has_happened() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number == 0 {
            let read = peer.expect(op::GET_DATA);
            let (zxid, _, body) = yes(&read);
            peer.reply(&read, zxid, &body);
            peer.expect(op::SET_DATA);
            return;
        }
        let mut refusals = [code::BAD_VERSION, code::NO_NODE].into_iter();
        peer.serve(|request| match request.op {
            op::SET_DATA => (8, refusals.next().expect("two writes"), Vec::new()),
            _ => yes(request),
        });
    });
    let policy = RetryPolicy::default().idempotent();
    let client = hurried(&server.connect_string()).retry(policy).connect().expect("connects");
    let error = client.update("/a", |_| Some(b"new".to_vec())).expect_err("deleted");
    assert!(error.is_no_node(), "{error:?}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
}

#[test]
fn path_of_which_a_part_may_have_been_made_was_not_left_alone() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number == 0 {
            let child = peer.expect(op::CREATE);
            peer.reply_error(&child, code::NO_NODE);
            // It makes the parent, and its answer is lost.
            peer.expect(op::CREATE);
            return;
        }
        peer.serve(|request| match (request.op, &*request.path()) {
            (op::CREATE, "/a") => (7, code::NODE_EXISTS, Vec::new()),
            (op::CREATE, _) => (7, code::NO_AUTH, Vec::new()),
            (op::EXISTS, _) => (7, code::NO_NODE, Vec::new()),
            _ => yes(request),
        });
    });
    let policy = RetryPolicy::default().idempotent();
    let client = hurried(&server.connect_string()).retry(policy).connect().expect("connects");
    let error = client.ensure_path("/a/b").expect_err("refused");
    assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
}
