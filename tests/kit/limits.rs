//! Clients that misbehave, and what a server leaves behind.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};

use zookeeper_blocking::CreateMode;
use zookeeper_blocking::testing::{Ensemble, Lag, Operation, Server, Trigger};

use crate::fixtures::{LONG, until};
#[cfg(target_os = "linux")]
use crate::support::process::{alone, descriptors, threads};
use crate::support::raw::Raw;
use crate::support::wait::eventually;
use crate::support::wire::{ConnectRequest, In, Out, op};

/// Sends `bytes`, and returns all that comes before the connection ends.
fn answer_to(server: &Server, bytes: &[u8], then_end: bool) -> Vec<u8> {
    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.write_all(bytes).unwrap();
    if then_end {
        // Fails if the server has closed first.
        let _ = stream.shutdown(Shutdown::Write);
    }
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    answer
}

#[test]
fn bad_bytes_close_their_connection_only() {
    let server = Server::start().unwrap();
    let mut other = Raw::connect(server.address());
    for bytes in [&[0xff; 4][..], &[0x7f; 9], &[0, 0x10, 0, 0], &[0; 4], &[0, 0, 0, 1, 7]] {
        assert_eq!(answer_to(&server, bytes, false), b"", "{bytes:?}");
    }
    assert_eq!(answer_to(&server, &[0, 0, 0, 9, 1], true), b"");
    assert_eq!(answer_to(&server, b"ruok\n", true), b"imok");
    assert!(other.exists("/").is_ok());
}

#[test]
fn the_largest_request_passes_and_one_more_byte_closes() {
    for limit in [1_024, 0xfffff] {
        let server = Ensemble::builder().max_request(limit).start().unwrap();
        let mut raw = Raw::connect(server.members()[0].address());
        // The header, the path, the length of the data, and the version.
        let fits = limit - (8 + 5 + 4 + 4);
        let set = |len| Out::new().string("/").buffer(&vec![0; len]).i32(-1).0;
        assert_eq!(raw.call(op::SET_DATA, &set(fits)).unwrap().err, 0);
        assert!(raw.call(op::SET_DATA, &set(fits + 1)).is_err());
    }
}

#[test]
fn connections_over_the_limit_are_closed() {
    let server = Ensemble::builder().max_connections(2).start().unwrap();
    let member = &server.members()[0];
    let dial = || Raw::handshake(member.address(), &ConnectRequest::new());
    let (first, _second) = (dial().unwrap(), dial().unwrap());
    assert!(dial().is_err());
    drop(first);
    until(&server, || member.info().unwrap().connections == 1);
    dial().unwrap();
}

#[test]
fn connections_that_wait_in_a_partition_are_limited_too() {
    let server = Ensemble::builder().max_connections(2).start().unwrap();
    let proxy = server.proxy().unwrap();
    proxy.partition();
    let mut streams = [(); 5].map(|()| TcpStream::connect(proxy.addresses()[0]).unwrap());
    streams[4].set_read_timeout(Some(LONG)).unwrap();
    assert_eq!(streams[4].read(&mut [0]).unwrap(), 0);
}

#[test]
fn the_requests_of_a_slow_reader_wait_for_it() {
    const READS: i32 = 200;
    let server = Ensemble::builder().session_timeouts(LONG..=LONG).start().unwrap();
    let zk = server.client().unwrap();
    zk.create("/large", vec![7; 500_000], CreateMode::Persistent).unwrap();
    let mut slow = Raw::connect(server.members()[0].address());
    let read = |xid| Out::new().i32(xid).i32(op::GET_DATA).string("/large").bool(false).0;
    let mut requests: Vec<_> = (1..=READS).map(read).collect();
    requests.push(Out::new().i32(READS + 1).i32(op::DELETE).string("/large").i32(-1).0);
    slow.send_all(&requests.iter().map(Vec::as_slice).collect::<Vec<_>>()).unwrap();
    for xid in 1..=READS + 1 {
        assert_eq!(In(&slow.read().unwrap().unwrap()).i32(), xid);
        // 50 MB of replies are more than the sockets hold.
        if xid <= READS / 2 {
            assert!(zk.exists("/large").unwrap().is_some());
        }
    }
    assert!(server.node("/large").is_none());
}

#[test]
fn a_client_with_too_much_to_read_is_closed() {
    let server = Ensemble::builder().session_timeouts(10 * LONG..=10 * LONG).start().unwrap();
    let member = &server.members()[0];
    Raw::connect(member.address()).create("/large", &vec![7; 1_000_000], 0).unwrap();
    for (reads, stays) in [(60, true), (80, false)] {
        let mut deaf = Raw::connect(member.address());
        let id = deaf.session.session_id;
        // The reads wait behind the write, and are then answered all at once.
        member.lag(Lag::Held).unwrap();
        let path = format!("/{reads}");
        let write = Out::new().i32(1).i32(op::CREATE).string(&path).buffer(b"").open_acl().i32(0);
        let read = Out::new().i32(2).i32(op::GET_DATA).string("/large").bool(false);
        deaf.send_all(&[vec![&*write.0], vec![&*read.0; reads]].concat()).unwrap();
        until(&server, || server.node(&path).is_some());
        member.catch_up().unwrap();
        assert_eq!(server.sessions().iter().any(|s| s.id == id && s.member.is_some()), stays);
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long; use scripts/test"]
fn a_thousand_servers_leave_no_thread_or_descriptor() {
    alone("limits::a_thousand_servers_leave_no_thread_or_descriptor", || {
        let before = (threads(), descriptors());
        // Handles that outlive their ensemble keep nothing open.
        let mut handles = Vec::new();
        // In groups, so that 1,024 descriptors are enough.
        for _ in 0..20 {
            let start = |n: usize| {
                let ensemble = Ensemble::start(1 + n % 2 * 2).unwrap();
                let proxy = ensemble.proxy().unwrap();
                let mut raw = Raw::connect(proxy.addresses()[0]);
                if n.is_multiple_of(10) {
                    proxy.before(Trigger::new(Operation::Create, "/a"), || {}).unwrap();
                    proxy.before(Trigger::new(Operation::Delete, "/a"), || {}).unwrap().disarm();
                }
                raw.create("/a", b"", 0).unwrap();
                (ensemble, proxy, raw)
            };
            let group: Vec<_> = (0..50).map(start).collect();
            assert!(threads() >= before.0 + 50);
            handles.extend(group.iter().map(|(ensemble, ..)| ensemble.members()[0].clone()));
        }
        assert_eq!(descriptors(), before.1);
        // The system lists a thread for a moment after it was joined.
        eventually("all threads have ended", LONG, || threads() == before.0);
        assert_eq!(handles[999].stop().unwrap_err().kind(), ErrorKind::NotConnected);
    });
}
