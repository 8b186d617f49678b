//! Reads that are merged into one request, and servers that do not know it.

use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Code, Error, op as ops};

use crate::fixtures::{hurried, yes};
use crate::support::scripted::{Peer, Request, Scripted, reply};
use crate::support::wire::{In, Out, Stat, code, op};

/// Answers each read, merged or not, with its path as the data, and a merged one of `/none` with an
/// error.
fn merged(request: &Request) -> (i64, i32, Vec<u8>) {
    if request.op == op::GET_DATA {
        return (9, 0, Out::new().buffer(request.path().as_bytes()).stat(&Stat::default()).0);
    }
    if request.op != op::MULTI_READ {
        return yes(request);
    }
    let mut reads = In(&request.body);
    let mut out = Out::new();
    while reads.i32() != -1 {
        reads.take(5);
        let path = reads.string();
        reads.bool();
        out = if path == "/none" {
            out.i32(-1).bool(false).i32(code::NO_NODE).i32(code::NO_NODE)
        } else {
            let result = out.i32(op::GET_DATA).bool(false).i32(0);
            result.buffer(path.as_bytes()).stat(&Stat::default())
        };
    }
    (9, 0, out.i32(-1).bool(true).i32(-1).0)
}

#[test]
fn reads_that_are_queued_together_travel_together_and_each_gets_its_own_answer() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(merged);
    })
    .merging(0);
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let paths: Vec<String> = (0..1_000).map(|n| format!("/{n}")).chain(["/none".into()]).collect();
    let all = client.get_many(&paths).expect("sound");
    for (path, read) in paths.iter().zip(all) {
        match read {
            Ok((data, _)) => assert_eq!(data, path.as_bytes()),
            Err(error) => assert!(path == "/none" && error.code() == Some(Code::NoNode)),
        }
    }
    // Each of the four batches may end in a frame that is not full.
    let singles = server.received_of(op::GET_DATA).len();
    let requests = server.received_of(op::MULTI_READ).len() + singles;
    assert!(requests <= 1_001 / 7 + 4 && singles <= 4, "{requests} for 1,001 reads");
}

#[test]
fn request_has_no_more_reads_than_fit_at_the_size_that_the_servers_accept() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(merged);
    })
    .merging(0);
    let client =
        hurried(&server.connect_string()).max_request(10 << 20).connect().expect("connects");
    client.get_many((1_000..2_000).map(|n| format!("/{n}"))).expect("sound");
    let reads_of = |request: &Request| request.body.iter().filter(|byte| **byte == b'/').count();
    assert_eq!(server.received_of(op::MULTI_READ).iter().map(reads_of).max(), Some(3));
}

#[test]
fn server_before_3_6_is_asked_once_and_costs_no_call_and_no_session() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        match number {
            // Such a server answers what it does not know, and closes the connection.
            0 => peer.close(),
            1 => {
                let read = peer.expect(op::GET_DATA);
                let (zxid, err, body) = yes(&read);
                peer.raw(&Out::new().buffer(&reply(read.xid, zxid, err, &body)).0);
                peer.close();
            }
            _ => peer.serve(yes),
        }
    })
    .merging(code::UNIMPLEMENTED);
    let client = hurried(&server.connect_string()).connect().expect("on the second connection");
    assert_eq!(client.session_id(), 0x100, "the session of the first connection goes on");
    client.get_data("/a").expect("served");
    // These may still go to the connection that the server is closing.
    let reads: Vec<_> = client.get_many(["/a", "/b", "/c"]).expect("sound");
    let lost = |read: &Result<_, _>| matches!(read, Err(Error::ConnectionLoss { sent: true, .. }));
    assert!(reads.iter().all(Result::is_ok) || reads.iter().all(lost), "{reads:?}");
    client.get_data("/a").expect("served");
    assert_eq!(server.connections(), 3);
    assert!(server.received_of(op::MULTI_READ).is_empty(), "asked only with the first handshake");
}

#[test]
fn server_that_hangs_up_when_asked_is_asked_twice_and_then_served_with_single_reads() {
    let server = Scripted::start(|number, peer| {
        peer.handshake();
        if number < 2 {
            return peer.close();
        }
        peer.serve(yes);
    })
    .merging(None);
    let client = hurried(&server.connect_string()).connect().expect("on the third connection");
    assert!(client.get_many(["/a", "/b"]).expect("sound").iter().all(Result::is_ok));
    assert_eq!(server.connections(), 3);
}

#[test]
fn server_whose_merged_answers_cannot_be_read_is_asked_for_single_ones() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|request| match request.op {
            // A result of another kind than that of the read.
            op::MULTI_READ => (9, 0, Out::new().i32(12).bool(false).i32(0).i32(0).0),
            _ => yes(request),
        });
    })
    .merging(0);
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let read = || client.get_many(["/a", "/b", "/c"]).expect("sound");
    let lost = |read: &Result<_, _>| matches!(read, Err(Error::ConnectionLoss { sent: true, .. }));
    assert!(read().iter().all(lost));
    assert!(read().iter().all(Result::is_ok));
    assert_eq!(server.connections(), 2);
}

#[test]
fn merged_answer_that_is_cut_at_any_byte_is_lost_for_all_its_reads() {
    let len = {
        let body = Out::new().i32(1).buffer(b"").stat(&Stat::default()).0;
        4 + 16 + 3 * (9 + body.len() - 4 + 2) + 9
    };
    for cut in 0..=len {
        let server = Scripted::start(move |number, peer: &mut Peer| {
            peer.handshake();
            if number > 0 {
                return peer.serve(merged);
            }
            let request = peer.expect(op::MULTI_READ);
            let (zxid, err, body) = merged(&request);
            let bytes = Out::new().buffer(&reply(request.xid, zxid, err, &body)).0;
            assert_eq!(bytes.len(), len);
            peer.raw(&bytes[..cut]);
            peer.close();
        })
        .merging(0);
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let reads = client.get_many(["/a", "/b", "/c"]).expect("sound");
        for (read, path) in reads.into_iter().zip(["/a", "/b", "/c"]) {
            match read {
                Ok((data, _)) => assert!(cut == len && data == path.as_bytes(), "{cut}"),
                Err(Error::ConnectionLoss { sent: true, .. }) => assert!(cut < len, "{cut}"),
                Err(error) => panic!("{cut}: {error}"),
            }
        }
        let _ = client.close_timeout(Duration::ZERO);
    }
}

#[test]
fn deadline_of_one_read_concerns_no_other() {
    let (timed_out, has_timed_out) = channel::<()>();
    let has_timed_out = Mutex::new(has_timed_out);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        // The answers to the first requests come late, so that later reads wait for others.
        let first: Vec<_> = (0..8).map(|_| peer.expect(op::GET_DATA)).collect();
        let _ = has_timed_out.lock().expect("one connection").recv();
        for read in first {
            let (zxid, err, body) = yes(&read);
            peer.raw(&Out::new().buffer(&reply(read.xid, zxid, err, &body)).0);
        }
        peer.serve(merged);
    })
    .merging(0);
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let slow: Vec<_> = (1..=8)
        .map(|sent| {
            let pending = client.submit(ops::GetData::new("/a")).expect("room");
            // Each in a frame of its own.
            server.wait_for(op::GET_DATA, sent);
            pending
        })
        .collect();
    let hurried = client.with_timeout(Duration::from_millis(50));
    thread::scope(|scope| {
        let patient = scope.spawn(|| client.get_data("/b"));
        let late = hurried.get_data("/c");
        drop(timed_out);
        assert!(matches!(late, Err(Error::Timeout { .. })));
        assert_eq!(patient.join().expect("no panic").expect("answered").0, b"/b");
    });
    assert!(slow.into_iter().all(|pending| pending.wait().is_ok()));
}

#[test]
fn each_of_the_merged_reads_may_be_as_large_as_a_single_one() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|request| {
            if request.op != op::MULTI_READ {
                return yes(request);
            }
            let large = vec![7; 900_000];
            let read = |out: Out| {
                let head = out.i32(op::GET_DATA).bool(false).i32(0);
                head.buffer(&large).stat(&Stat::default())
            };
            (9, 0, read(read(Out::new())).i32(-1).bool(true).i32(-1).0)
        });
    })
    .merging(0);
    let builder = hurried(&server.connect_string()).max_reply(1_000_000);
    let client = builder.connect().expect("connects");
    for read in client.get_many(["/a", "/b"]).expect("sound") {
        assert_eq!(read.expect("within the limit").0.len(), 900_000);
    }
    assert_eq!(server.received_of(op::MULTI_READ).len(), 1);
}
