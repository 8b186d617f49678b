//! Faults of single requests: `Proxy::once` and `Proxy::before`.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use zookeeper_blocking::testing::{Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Applied, Code, CreateMode, Error, Version, WatchMode, WatcherType};

use crate::fixtures::{LONG, create, panic_of, proxied};
use crate::support::raw::Raw;
use crate::support::wire::{In, Out, op};

const REFUSE: Fault = Fault::Refuse(Code::NoAuth);

#[test]
fn a_lost_request_is_not_applied_and_a_lost_reply_is() {
    for (fault, is_applied) in [(Fault::LoseRequest, false), (Fault::LoseReply, true)] {
        let (server, proxy, zk) = proxied();
        let session = zk.session_id();
        let armed = proxy.once(Trigger::new(Operation::Create, "/a"), fault);
        create(&zk, "/ab");
        assert!(!armed.has_happened());

        let error = zk.create("/a", "", CreateMode::Persistent).unwrap_err();
        assert!(matches!(error, Error::ConnectionLoss { .. }), "{error}");
        assert_eq!(error.applied(), Applied::Unknown);
        armed.wait(LONG).unwrap();
        assert_eq!(server.node("/a").is_some(), is_applied);
        assert_eq!(zk.exists("/a").unwrap().is_some(), is_applied);
        assert_eq!(zk.session_id(), session);
    }
}

#[test]
fn each_operation_is_selected_by_its_own_trigger_only() {
    let (server, proxy, zk) = proxied();
    create(&zk, "/a");
    let calls: [(Operation, &dyn Fn() -> Option<Error>); 13] = [
        (Operation::Create, &|| zk.create("/a", "", CreateMode::Container).err()),
        (Operation::Delete, &|| zk.delete("/a", 7).err()),
        (Operation::Exists, &|| zk.exists("/a").err()),
        (Operation::GetData, &|| zk.get_data("/a").err()),
        (Operation::SetData, &|| zk.set_data("/a", "new", Version::Any).err()),
        (Operation::GetChildren, &|| zk.get_children_with_stat("/a").err()),
        (Operation::GetAcl, &|| zk.get_acl("/a").err()),
        (Operation::SetAcl, &|| zk.set_acl("/a", [Acl::open()], Version::Any).err()),
        (Operation::Transaction, &|| zk.transaction().delete("/a", 0).commit().err()),
        (Operation::Check, &|| zk.transaction().check("/a", 0).commit().err()),
        (Operation::Sync, &|| zk.sync("/a").err()),
        (Operation::AddWatch, &|| zk.add_watch("/a", WatchMode::Persistent).err()),
        (Operation::RemoveWatches, &|| zk.remove_watches("/a", WatcherType::Any).err()),
    ];
    // The last is armed first, so that a trigger that selects too much takes an earlier call.
    let arm = |(operation, _): &(Operation, _)| proxy.once(Trigger::new(*operation, "/a"), REFUSE);
    let mut armed: Vec<_> = calls.iter().rev().map(arm).collect();
    let before = server.node("/a");
    for (operation, call) in calls {
        assert_eq!(call().and_then(|error| error.code()), Some(Code::NoAuth), "{operation:?}");
        assert!(armed.pop().unwrap().has_happened(), "{operation:?}");
    }
    assert_eq!(server.node("/a"), before);

    proxy.once(Trigger::new(Operation::CloseSession, ""), Fault::LoseRequest);
    zk.close_timeout(LONG).unwrap_err();
}

#[test]
fn a_refusal_comes_in_its_turn() {
    let (server, proxy, zk) = proxied();
    proxy.once(Trigger::new(Operation::Any, "/n*").skip(2), REFUSE);
    let creates = (0..5).map(|n| zookeeper_blocking::op::Create::new(format!("/n{n}")));
    let pending: Vec<_> = creates.map(|create| zk.submit(create).unwrap()).collect();
    let codes = pending.into_iter().map(|reply| reply.wait().err().and_then(|error| error.code()));
    assert_eq!(codes.collect::<Vec<_>>(), [None, None, Some(Code::NoAuth), None, None]);
    assert_eq!(server.children("/").unwrap(), ["n0", "n1", "n3", "n4", "zookeeper"]);
}

#[test]
fn a_transaction_fails_at_the_selected_operation() {
    let (server, proxy, zk) = proxied();
    let commit = || zk.transaction().create("/a", "").create("/b", "").create("/c", "").commit();
    proxy.once(Trigger::new(Operation::Create, "/b"), REFUSE);
    let error = commit().unwrap_err();
    assert!(matches!(error, Error::Transaction { index: 1, code: Code::NoAuth, .. }), "{error:?}");
    assert!(server.node("/a").is_none());

    proxy.once(Trigger::new(Operation::Create, "/c"), Fault::LoseReply);
    assert_eq!(commit().unwrap_err().applied(), Applied::Unknown);
    assert!(server.node("/a").is_some());
}

#[test]
fn merged_reads_count_and_fail_one_by_one() {
    let (_server, proxy, zk) = proxied();
    for path in ["/a", "/b", "/c"] {
        zk.create(path, path, CreateMode::Persistent).unwrap();
    }
    proxy.once(Trigger::new(Operation::GetData, "*").skip(1), REFUSE);
    proxy.once(Trigger::new(Operation::GetChildren, "/c"), Fault::Refuse(Code::BadArguments));
    // The client merges by timing, so this request is written by hand.
    let (data, children) = (op::GET_DATA, op::GET_CHILDREN);
    let reads = [(data, "/a"), (data, "/b"), (data, "/none"), (children, "/c"), (children, "/a")];
    let request = reads.iter().fold(Out::new(), |out, (op, path)| {
        out.i32(*op).bool(false).i32(-1).string(path).bool(false)
    });
    let request = request.i32(-1).bool(true).i32(-1);
    let reply = Raw::connect(proxy.addresses()[0]).call(op::MULTI_READ, &request.0).unwrap();

    let mut results = In(&reply.body);
    let header = |results: &mut In<'_>| (results.i32(), results.bool(), results.i32());
    assert_eq!(header(&mut results), (data, false, 0));
    assert_eq!(results.string(), "/a");
    results.stat();
    for code in [Code::NoAuth, Code::NoNode, Code::BadArguments].map(Code::raw) {
        assert_eq!((header(&mut results), results.i32()), ((-1, false, code), code));
    }
    assert_eq!((header(&mut results), results.strings()), ((children, false, 0), vec![]));
    assert_eq!(header(&mut results), (-1, true, -1));

    proxy.once(Trigger::new(Operation::GetData, "/b"), REFUSE);
    let read = zk.get_many(["/a", "/b", "/c"]).unwrap();
    let codes: Vec<_> = read.iter().map(|read| read.as_ref().err().and_then(Error::code)).collect();
    assert_eq!(codes, [None, Some(Code::NoAuth), None]);
}

#[test]
fn the_clients_own_requests_are_not_selected() {
    let (_server, proxy, _zk) = proxied();
    let armed = proxy.once(Trigger::new(Operation::Any, "*"), REFUSE);
    // It probes its new connection. The `sync` is the same as a heartbeat.
    let zk = proxy.client().unwrap();
    zk.sync("/zookeeper").unwrap();
    assert!(!armed.has_happened());
    assert_eq!(zk.sync("/").unwrap_err().code(), Some(Code::NoAuth));
}

#[test]
fn other_ports_are_not_affected() {
    let (server, proxy, _zk) = proxied();
    let armed = proxy.once(Trigger::new(Operation::Any, "*"), REFUSE);
    create(&server.client().unwrap(), "/a");
    let other = server.proxy().unwrap();
    create(&other.client().unwrap(), "/b");
    assert_eq!(armed.wait(Duration::ZERO).unwrap_err().kind(), ErrorKind::TimedOut);
    assert!(armed.disarm());
    assert!(!armed.disarm());
}

#[test]
fn an_action_runs_before_its_request_and_may_use_the_server() {
    let (server, proxy, zk) = proxied();
    let server = Arc::new(server);
    create(&zk, "/a");
    let inside = Arc::clone(&server);
    let action = move || {
        assert_eq!(inside.node("/a").unwrap().stat.version, 0);
        inside.client().unwrap().set_data("/a", "rival", 0).unwrap();
    };
    let armed = proxy.before(Trigger::new(Operation::SetData, "/a"), action).unwrap();
    assert_eq!(zk.set_data("/a", "mine", 0).unwrap_err().code(), Some(Code::BadVersion));
    assert!(armed.has_happened());
    assert_eq!(zk.get_data("/a").unwrap().0, b"rival");
}

#[test]
fn a_fault_that_never_happened_fails_the_test() {
    let (_server, proxy, zk) = proxied();
    proxy.once(Trigger::new(Operation::Delete, "/a"), Fault::LoseReply);
    proxy.before(Trigger::new(Operation::Create, "/b/*"), || unreachable!()).unwrap();
    drop(zk);
    assert_eq!(
        panic_of(|| drop(proxy)),
        r#"armed, and never happened: LoseReply at Delete of "/a"; an action at Create of "/b/*""#
    );
}

#[test]
fn an_action_that_panics_fails_the_test_and_lets_its_request_pass() {
    let (_server, proxy, zk) = proxied();
    proxy.before(Trigger::new(Operation::Create, "/a"), || panic!("in the action")).unwrap();
    create(&zk, "/a");
    drop(zk);
    assert_eq!(panic_of(|| drop(proxy)), "an action of the proxy has panicked");
}

#[test]
fn a_test_that_has_failed_does_not_panic_again() {
    let message = panic_of(|| {
        let (_server, proxy, _zk) = proxied();
        proxy.once(Trigger::new(Operation::Delete, "/a"), Fault::LoseReply);
        panic!("the first failure");
    });
    assert_eq!(message, "the first failure");
}
