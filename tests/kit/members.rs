//! Members that lag, stop, are isolated or elected.

use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Fault, Lag, Member, Operation, Role, Server, Trigger};
use zookeeper_blocking::{Client, Code, CreateMode, SessionState, op};

use crate::fixtures::{LONG, connect, create, until};
use crate::support::raw::Raw;
use crate::support::wire::{self, Out};

fn client_of(member: &Member) -> Client {
    connect(&member.connect_string())
}

fn role(member: &Member) -> Role {
    member.info().unwrap().role
}

#[test]
fn a_lagging_member_shows_old_data_until_it_advances() {
    let ensemble = Ensemble::start(3).unwrap();
    let (slow, other) = (&ensemble.members()[0], &ensemble.members()[1]);
    let (reader, writer) = (client_of(slow), client_of(other));
    let (_, watch) = reader.watch_exists("/b").unwrap();
    slow.lag(Lag::Held).unwrap();
    create(&writer, "/a");
    create(&writer, "/b");
    let seen = || ["/a", "/b"].map(|path| reader.exists(path).unwrap().is_some());
    assert_eq!(seen(), [false, false]);
    slow.advance(1).unwrap();
    assert_eq!(seen(), [true, false]);
    assert!(watch.try_recv().is_err() && slow.info().unwrap().lagging);
    slow.catch_up().unwrap();
    assert_eq!(seen(), [true, true]);
    assert_eq!(&*watch.recv_timeout(LONG).unwrap().path, "/b");
}

#[test]
fn more_requests_than_a_lagging_member_takes_wait_in_the_socket() {
    let ensemble = Ensemble::start(3).unwrap();
    let slow = &ensemble.members()[0];
    let zk = Client::builder(&slow.connect_string()).session_timeout(LONG).max_in_flight(5_000);
    let zk = zk.connect().unwrap();
    slow.lag(Lag::Held).unwrap();
    let submit = |n| zk.submit(op::Create::new(format!("/{n}"))).unwrap();
    let pending: Vec<_> = (0..3_000).map(submit).collect();
    until(&ensemble, || ensemble.node("/0").is_some());
    slow.catch_up().unwrap();
    for reply in pending {
        reply.wait().unwrap();
    }
}

#[test]
fn a_stopped_server_refuses_connections_and_keeps_its_port_and_its_sessions() {
    let server = Server::start().unwrap();
    let zk = connect(&server.connect_string());
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    server.stop().unwrap();
    until(&server, || zk.state() == SessionState::Disconnected);
    assert_eq!(TcpListener::bind(server.address()).unwrap_err().kind(), ErrorKind::AddrInUse);
    assert_eq!(
        TcpStream::connect(server.address()).unwrap_err().kind(),
        ErrorKind::ConnectionRefused
    );
    server.restart().unwrap();
    assert_eq!(zk.get_ephemerals("/").unwrap(), ["/mine"]);

    let mut raw = Raw::connect(server.address());
    server.restart().unwrap();
    assert!(raw.read().unwrap().is_none());
}

#[test]
fn a_proxy_refuses_for_a_stopped_member_except_in_a_partition() {
    let ensemble = Ensemble::start(3).unwrap();
    let early = ensemble.proxy().unwrap();
    ensemble.members()[0].stop().unwrap();
    let late = ensemble.proxy().unwrap();
    let failure = |address| TcpStream::connect(address).err().map(|error| error.kind());
    for proxy in [&early, &late] {
        assert_eq!(failure(proxy.addresses()[0]), Some(ErrorKind::ConnectionRefused));
        assert_eq!(failure(proxy.addresses()[1]), None);
        proxy.partition();
        assert_eq!(failure(proxy.addresses()[0]), None);
        proxy.heal();
        assert_eq!(failure(proxy.addresses()[0]), Some(ErrorKind::ConnectionRefused));
    }
    ensemble.members()[0].restart().unwrap();
    Raw::connect(late.addresses()[0]).create("/a", b"", 0).unwrap();
}

#[test]
fn a_write_that_hung_is_applied_after_its_client_has_gone() {
    let ensemble = Ensemble::builder().members(3).sync_limit(1_000);
    let ensemble = ensemble.session_timeouts(LONG..=LONG).start().unwrap();
    let isolated = &ensemble.members()[0];
    let mut raw = Raw::connect(isolated.address());
    isolated.isolate().unwrap();
    let header = Out::new().i32(1).i32(wire::op::CREATE);
    raw.send(&header.string("/late").buffer(b"").open_acl().i32(0).0).unwrap();
    drop(raw);
    until(&ensemble, || isolated.info().unwrap().connections == 0);
    assert!(ensemble.node("/late").is_none());
    isolated.rejoin().unwrap();
    assert!(ensemble.node("/late").is_some());
}

#[test]
fn a_stopped_leader_is_replaced_while_there_is_a_quorum() {
    let ensemble = Ensemble::start(3).unwrap();
    let zk = connect(&ensemble.connect_string());
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    let first = ensemble.leader().unwrap();
    assert_eq!(first.id(), 3);
    first.stop().unwrap();
    let second = ensemble.leader().unwrap();
    assert_eq!((role(first), role(second)), (Role::Stopped, Role::Leader));
    second.stop().unwrap();
    assert!(ensemble.leader().is_none());
    assert!(ensemble.sweep().is_err());
    first.restart().unwrap();
    until(&ensemble, || zk.get_ephemerals("/").is_ok_and(|paths| paths == ["/mine"]));
}

#[test]
fn an_election_raises_the_epoch() {
    let ensemble = Ensemble::start(3).unwrap();
    let epoch = |path| {
        create(&ensemble.client().unwrap(), path);
        ensemble.node(path).unwrap().stat.czxid >> 32
    };
    let before = epoch("/a");
    ensemble.members()[0].elect().unwrap();
    assert_eq!(ensemble.leader().unwrap().id(), 1);
    assert_eq!(epoch("/b"), before + 1);
}

#[test]
fn an_isolated_member_serves_a_session_that_the_leader_has_expired() {
    let ensemble = Ensemble::builder().members(3).sync_limit(1_000).start().unwrap();
    let isolated = &ensemble.members()[0];
    let zk = client_of(isolated);
    let session = zk.session_id();
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    isolated.isolate().unwrap();
    ensemble.expire(session).unwrap();
    assert!(ensemble.node("/mine").is_none());
    assert!(zk.exists("/mine").unwrap().is_some());
    isolated.rejoin().unwrap();
    until(&ensemble, || zk.session_id() != session);
}

#[test]
fn an_isolated_member_turns_read_only_after_the_sync_limit() {
    let ensemble = Ensemble::builder().members(3).read_only(true).tick(Duration::from_millis(5));
    let ensemble = ensemble.session_timeouts(LONG..=LONG).start().unwrap();
    let isolated = &ensemble.members()[0];
    isolated.isolate().unwrap();
    until(&ensemble, || role(isolated) == Role::ReadOnly);
    let zk = Client::builder(&isolated.connect_string()).read_only(true).connect().unwrap();
    assert_eq!(zk.state(), SessionState::ReadOnly);
    assert!(zk.exists("/").unwrap().is_some());
}

#[test]
fn a_proxy_has_a_port_for_each_member() {
    let ensemble = Ensemble::start(3).unwrap();
    let proxy = ensemble.proxy().unwrap();
    for (member, address) in ensemble.members().iter().zip(proxy.addresses()) {
        let zk = connect(&address.to_string());
        let session = ensemble.sessions().into_iter().find(|s| s.id == zk.session_id());
        assert_eq!(session.unwrap().member, Some(member.id()));
        proxy.once(Trigger::new(Operation::Exists, "/"), Fault::Refuse(Code::NoAuth));
        assert_eq!(zk.exists("/").unwrap_err().code(), Some(Code::NoAuth));
    }
}

#[test]
fn reply_is_not_lost_until_there_is_one() {
    let ensemble = Ensemble::start(3).unwrap();
    let proxy = ensemble.proxy().unwrap();
    let is_follower = |member: &Member| member.info().unwrap().role == Role::Follower;
    let number = ensemble.members().iter().position(is_follower).unwrap();
    let (member, zk) =
        (&ensemble.members()[number], connect(&proxy.addresses()[number].to_string()));
    let armed = proxy.once(Trigger::new(Operation::Create, "/a"), Fault::LoseReply);
    member.lag(Lag::Held).unwrap();
    let pending = zk.submit(op::Create::new("/a")).unwrap();
    ensemble.wait_until(LONG, || ensemble.node("/a").is_some()).unwrap();
    assert!(!armed.has_happened());
    member.catch_up().unwrap();
    armed.wait(LONG).unwrap();
    assert!(pending.wait().is_err());
}
