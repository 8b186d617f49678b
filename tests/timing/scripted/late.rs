//! What a call reports and leaves behind when its deadline passes at a certain step.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::PersistentNode;
use zookeeper_blocking::{Applied, Code, Error, RetryPolicy, Version, WhenFull, op as ops};

use super::SECOND;
use crate::fixtures::{hurried, say_yes, yes};
use crate::in_virtual_time;
use crate::support::scripted::{Scripted, notification, reply};
use crate::support::wait::{eventually, eventually_some};
use crate::support::wire::{ConnectResponse, Out, Stat, code, event, op};

#[test]
fn path_of_which_a_part_was_made_by_the_deadline_was_not_left_alone() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let child = peer.expect(op::CREATE);
            peer.reply_error(&child, code::NO_NODE);
            let parent = peer.expect(op::CREATE);
            // Until the read waits for the only place.
            thread::sleep(Duration::from_millis(300));
            let (zxid, _, body) = yes(&parent);
            peer.reply(&parent, zxid, &body);
            peer.hang();
        });
        let client =
            hurried(&server.connect_string()).max_in_flight(1).connect().expect("connects");
        let hasty = client.with_timeout(Duration::from_secs(2));
        thread::scope(|scope| {
            let read = scope.spawn(|| {
                server.wait_for(op::CREATE, 2);
                client.submit(ops::GetData::new("/x")).expect("after the parent")
            });
            let error = hasty.ensure_path("/a/b").expect_err("the read has the place");
            assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error:?}");
            assert_eq!(error.applied(), Applied::Unknown, "{error}");
            drop(read.join().expect("no panic"));
        });
    });
}

/// The second transaction finds no place until its deadline, and the first one is not answered.
#[test]
fn tree_that_was_deleted_in_part_before_another_part_was_refused_was_not_left_alone() {
    in_virtual_time(|_| {
        const CHILDREN: usize = 600;
        let (listed, is_listed) = channel();
        let listed = Mutex::new(listed);
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let names: Vec<String> = (0..CHILDREN).map(|n| n.to_string()).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            for _ in 0..CHILDREN {
                let list = peer.expect(op::GET_CHILDREN);
                let names = if list.path() == "/a" { &*names } else { &[] };
                peer.reply(&list, 7, &Out::new().strings(names).0);
            }
            let last = peer.expect(op::GET_CHILDREN);
            listed.lock().expect("no panic").send(()).expect("the test waits");
            // Another caller takes one of the two places.
            peer.expect(op::GET_DATA);
            peer.reply(&last, 7, &Out::new().strings(&[]).0);
            peer.expect(op::MULTI);
            peer.idle();
        });
        let builder = hurried(&server.connect_string()).max_in_flight(2).when_full(WhenFull::Fail);
        let client = builder.connect().expect("connects");
        thread::scope(|scope| {
            let deleting = scope.spawn(|| client.delete_recursive("/a"));
            is_listed.recv().expect("listed");
            let read =
                eventually_some("a place", SECOND, || client.submit(ops::GetData::new("/x")).ok());
            let error = deleting.join().expect("no panic").expect_err("no place");
            assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error:?}");
            assert_eq!(error.applied(), Applied::Unknown, "{error}");
            drop(read);
        });
    });
}

#[test]
fn call_that_may_have_happened_in_an_earlier_try_says_so() {
    in_virtual_time(|_| {
        // The first try is lost on its way back, the second finds no server.
        let server = Scripted::start(|number, peer| {
            if number == 0 {
                peer.handshake();
                peer.expect(op::SET_DATA);
            }
            peer.close();
        });
        let policy = RetryPolicy::default().idempotent();
        let builder = hurried(&server.connect_string()).call_timeout(2 * SECOND).retry(policy);
        let client = builder.connect().expect("connects");
        let error = client.set_data("/a", "x", Version::Any).expect_err("lost");
        assert_eq!(error.applied(), Applied::Unknown, "{error}");
        assert_eq!(server.received_of(op::SET_DATA).len(), 1);
    });
}

#[test]
fn protected_create_that_may_have_happened_says_so_when_it_gives_up() {
    in_virtual_time(|_| {
        // The create arrives; after that there is no server who could say what became of it.
        let server = Scripted::start(|number, peer| {
            if number == 0 {
                peer.handshake();
                peer.expect(op::CREATE);
            }
            peer.close();
        });
        let builder = hurried(&server.connect_string()).call_timeout(Duration::from_secs(1));
        let client = builder.connect().expect("connects");
        let error = client.create_protected(ops::Create::new("/q/me")).expect_err("nobody answers");
        assert_eq!(error.applied(), Applied::Unknown, "{error}");
    });
}

/// A session that began on a server without a quorum has no id yet, as the owner of a persistent
/// node has none.
#[test]
fn persistent_node_of_another_client_stays_though_its_name_was_given_up_without_a_quorum() {
    in_virtual_time(|_| {
        let has_quorum = Arc::new(AtomicBool::new(false));
        let is_back = has_quorum.clone();
        let server = Scripted::start(move |_, peer| {
            let is_read_only = !has_quorum.load(Ordering::SeqCst);
            if peer.word().is_some() {
                peer.raw(if is_read_only { b"ro" } else { b"rw" });
                return peer.close();
            }
            let request = peer.read_connect();
            let response = ConnectResponse::new(0x100, request.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(is_read_only), ..response });
            let theirs = Stat { czxid: 5, ..Stat::default() };
            while let Some(request) = peer.next() {
                if is_read_only && has_quorum.load(Ordering::SeqCst) {
                    return peer.close();
                }
                match request.op {
                    op::CREATE | op::SYNC if is_read_only => {
                        peer.reply_error(&request, code::NOT_READ_ONLY);
                    }
                    op::SYNC => peer.reply(&request, 5, &Out::new().string("/node").0),
                    op::GET_DATA => {
                        peer.reply(&request, 5, &Out::new().buffer(b"theirs").stat(&theirs).0);
                    }
                    op::EXISTS => peer.reply(&request, 5, &Out::new().stat(&theirs).0),
                    _ => peer.reply(&request, 5, &[]),
                }
            }
        });
        let client = hurried(&server.connect_string()).read_only(true).connect().expect("connects");
        let node = PersistentNode::new(&client, "/node").expect("legal");
        node.keep_timeout(2 * SECOND).expect_err("no quorum");
        is_back.store(true, Ordering::SeqCst);
        // It looks whether the node is its own.
        server.wait_for(op::EXISTS, 1);
        client.call(ops::Sync::new("/")).expect("answered");
        let deleted = server.received_of(op::DELETE);
        assert!(deleted.is_empty(), "{deleted:?}");
    });
}

#[test]
fn a_watch_of_a_completion_that_timed_out_is_taken_back() {
    in_virtual_time(|_| {
        let (release, released) = channel::<()>();
        let released = Mutex::new(released);
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let exists = peer.expect(op::EXISTS);
            released.lock().expect("one connection").recv().expect("released");
            let (zxid, err, body) = yes(&exists);
            peer.reply_with(exists.xid, zxid, err, &body);
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let (sender, receiver) = channel();
        let watched = ops::Exists::new("/a").watch(|_| panic!("its caller was told of no watch"));
        client
            .with_timeout(SECOND)
            .submit_with(watched, move |result| drop(sender.send(result)))
            .expect("room");
        let error = receiver.recv().expect("told once").expect_err("too late");
        assert!(matches!(error, Error::Timeout { sent: true, .. }), "{error}");
        release.send(()).expect("the script waits");
        // Answered behind it, so the late answer came.
        client.sync("/").expect("yes");
        eventually("the watch is gone", 5 * SECOND, || client.watch_count() == 0);
        server.wait_for(op::REMOVE_WATCHES, 1);
    });
}

#[test]
fn watch_whose_call_timed_out_is_taken_back() {
    in_virtual_time(|_| {
        let (release, gate) = channel::<()>();
        let gate = Mutex::new(gate);
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let watch = peer.expect(op::GET_DATA);
            gate.lock().expect("one connection").recv().expect("released");
            say_yes(peer, &watch);
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");

        let quick = client.with_timeout(SECOND);
        let error = quick.watch_data("/a").expect_err("no answer in time");
        assert!(matches!(error, Error::Timeout { sent: true, .. }), "{error}");
        release.send(()).expect("the script waits");
        server.wait_for(op::REMOVE_WATCHES, 1);
        eventually("nothing is left", SECOND, || client.watch_count() == 0);
        assert_ne!(error.code(), Some(Code::Ok));
    });
}

#[test]
fn callback_of_a_read_that_timed_out_is_never_run() {
    in_virtual_time(|_| {
        // The answer comes late, and the event with it.
        let (sender, timed_out) = channel::<()>();
        let timed_out = Mutex::new(timed_out);
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let request = peer.expect(op::GET_DATA);
            let _ = timed_out.lock().expect("no panic").recv();
            let (zxid, err, body) = yes(&request);
            let answer = reply(request.xid, zxid, err, &body);
            let event = notification(event::DATA_CHANGED, "/a");
            peer.raw(&Out::new().buffer(&answer).buffer(&event).0);
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let (run, ran) = channel();
        let read = ops::GetData::new("/a").watch(move |event| drop(run.send(event)));
        client.with_timeout(2 * SECOND).call(read).expect_err("no answer in time");
        drop(sender);
        assert!(ran.recv().is_err(), "it is dropped, unrun");
    });
}
