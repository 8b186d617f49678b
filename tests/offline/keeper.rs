//! A scripted server that differs from ZooKeeper where ClickHouse Keeper does, by Keeper's source.

use zookeeper_blocking::op::{GetChildren, MultiRead, ReadOutcome};
use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, Code, Error, WatchMode};

use crate::fixtures::{eventually_says, hurried, soon, yes};
use crate::support::scripted::{HANDSHAKE, Request, Scripted};
use crate::support::wire::{ConnectResponse, In, Out, Stat, code, op};

/// Each connection gets a new session, without the read-only byte. A request of 3.5 or later, other
/// than multi_read, ends the connection without a reply. All nodes but `/missing` exist.
fn keeper() -> Scripted {
    let server = Scripted::start(|number, peer| {
        let timeout_ms = peer.read_connect().timeout_ms;
        let session = ConnectResponse::new(1 + number as i64, timeout_ms);
        peer.grant(&ConnectResponse { read_only: None, ..session.clone() });
        let mut created = String::new();
        while let Some(request) = peer.next() {
            let (zxid, err, body) = match request.op {
                op::MULTI_READ => (7, 0, results(&request)),
                op::CREATE => {
                    created = request.path() + "0000000000";
                    (7, 0, Out::new().string(&created).0)
                }
                op::GET_CHILDREN if request.path() == "/lock" => {
                    (7, 0, Out::new().strings(&Vec::from_iter(created.strip_prefix("/lock/"))).0)
                }
                op::EXISTS => {
                    let own = Stat { ephemeral_owner: session.session_id, ..Stat::default() };
                    (7, 0, Out::new().stat(&own).0)
                }
                known if (1..=14).contains(&known) => answer(&request),
                _ => return peer.close(),
            };
            peer.reply_with(request.xid, zxid, err, &body);
        }
    });
    server.merging(0)
}

fn answer(request: &Request) -> (i64, i32, Vec<u8>) {
    if request.path() == "/missing" { (7, code::NO_NODE, Vec::new()) } else { yes(request) }
}

/// A failed read keeps its opcode, has the code in its header, and has no body.
fn results(request: &Request) -> Vec<u8> {
    let (mut reads, mut out) = (In(&request.body), Out::new());
    assert!(reads.0.len() > 9, "an empty multi_read can crash Keeper");
    while reads.0.len() > 9 {
        let op = reads.i32();
        reads.take(5);
        let body = Out::new().string(&reads.string()).bool(reads.bool()).0;
        let (_, err, body) = answer(&Request { op, body, ..request.clone() });
        out = out.i32(op).bool(false).i32(err).bytes(&body);
    }
    out.i32(-1).bool(true).i32(-1).0
}

fn client(server: &Scripted) -> Client {
    hurried(&server.connect_string()).connect().expect("connects")
}

#[test]
fn merged_read_of_a_missing_node_is_no_node() {
    let server = keeper();
    let zk = client(&server);
    let data = zk.get_many(["/a", "/missing", "/b"]).expect("answered");
    let codes: Vec<_> = data.iter().map(|read| read.as_ref().err().and_then(Error::code)).collect();
    assert_eq!(codes, [None, Some(Code::NoNode), None]);
    let lists = zk.submit_all(["/a", "/missing"].map(GetChildren::new)).expect("room");
    let lists: Vec<_> = lists.collect();
    assert!(lists[0].is_ok() && lists[1].as_ref().is_err_and(Error::is_no_node), "{lists:?}");
    let both = zk.call(MultiRead::new().get_data("/missing").get_children("/a")).expect("answered");
    assert!(matches!(both[..], [ReadOutcome::Refused(Code::NoNode), ReadOutcome::Children(_)]));
    assert_eq!((server.received_of(op::MULTI_READ).len(), server.connections()), (3, 1));
}

#[test]
fn lock_and_dropped_watch_do_not_cost_the_session() {
    let server = keeper();
    let zk = client(&server);
    drop(zk.watch_data("/a").expect("answered"));
    let guard = Lock::new(&zk, "/lock").expect("legal").acquire_timeout(soon()).expect("free");
    assert!(guard.is_held());
    assert_eq!(server.received_of(HANDSHAKE).len(), 1);
}

#[test]
fn request_that_cost_a_session_is_refused_from_then_on() {
    let server = keeper();
    let zk = client(&server);
    let errors: Vec<_> = (0..4)
        .map(|_| zk.add_watch("/a", WatchMode::Recursive).expect_err("unknown").code())
        .collect();
    assert_eq!(errors.last(), Some(&Some(Code::Unimplemented)), "{errors:?}");
    assert_eq!(server.received_of(op::ADD_WATCH).len(), 1);
}

#[test]
fn keeper_without_a_leader_is_named() {
    let server = Scripted::start(|_, peer| {
        let refusal = ConnectResponse::new(-1, peer.read_connect().timeout_ms);
        peer.grant(&ConnectResponse { protocol: 42, read_only: None, ..refusal });
    });
    let zk = hurried(&server.connect_string()).start().expect("starts");
    eventually_says(&zk, "Keeper has no leader");
}
