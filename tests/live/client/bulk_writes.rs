//! Many writes in few requests. Each operation ends as it would if it were sent alone, and in the
//! order of the operations.

use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_blocking::{
    Applied, Client, Code, CreateMode, Error, OpResult, Result, SessionState, TransactionOp,
    Version, WhenFull, op,
};

use crate::fixtures::clients::{await_state, builder, client, doomed, expire, patience, through};
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;
use crate::support::wire::op as opcode;
use crate::support::world;

fn path(n: usize) -> String {
    format!("/n{n:05}")
}

fn creates(count: usize) -> impl Iterator<Item = op::Create<'static>> {
    (0..count).map(|n| op::Create::new(path(n)).data(n.to_string()))
}

/// What became of an operation, without what differs from one tree to the next.
fn outcome(result: &Result<OpResult>) -> String {
    match result {
        Ok(OpResult::Created(created)) => format!("created {}", created.path),
        Ok(OpResult::DataSet(stat)) => format!("set, version {}", stat.version),
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn refused_operations_are_named_wherever_they_are_and_the_others_are_applied() {
    let (first, middle, last) = (vec![0], vec![499, 500, 731], vec![1_999]);
    for there in
        [vec![], first, middle, last, (0..2_000).step_by(3).collect(), (0..2_000).collect()]
    {
        let chroot = fresh_chroot();
        let proxy = Proxy::start(chroot.server().address());
        let zk = through(&proxy, &chroot).connect().expect("serves");
        for result in zk.write_many(there.iter().map(|n| op::Create::new(path(*n)))) {
            result.expect("new");
        }
        proxy.reset_counts();
        let results = zk.write_many(creates(2_000));
        assert_eq!(results.len(), 2_000);
        for (n, result) in results.into_iter().enumerate() {
            match result {
                Ok(OpResult::Created(created)) => assert_eq!(created.path, path(n)),
                Ok(other) => panic!("{other:?}"),
                Err(error) => {
                    assert!(there.contains(&n), "{error}");
                    assert_eq!(error.to_string(), format!("create {}: node exists", path(n)));
                }
            }
        }
        let sent = proxy.counts().to_server;
        let requests = sent.ops[&opcode::MULTI];
        assert_eq!(sent.requests(), requests);
        assert!(requests <= 2_100.min(4 + 10 * there.len()), "{requests} for {}", there.len());
        assert!(sent.bytes < 2_000 * 500, "{} bytes for {} refusals", sent.bytes, there.len());
        assert_eq!(zk.get_children("/").expect("there").len(), 2_000);
    }
}

/// Operations on few nodes, many of which depend on each other and are refused.
fn any_ops(count: usize, rng: &mut fastrand::Rng) -> Vec<TransactionOp<'static>> {
    let mut op = |_| {
        // Some nodes are written often, and most are not related to each other.
        let tops = if rng.bool() { 3 } else { 60 };
        let top = format!("/t{}", rng.usize(..tops));
        let path = match rng.usize(..4) {
            0 => top.clone(),
            1 => format!("{top}/a"),
            2 => format!("{top}/a/b"),
            _ => format!("{top}/c{}", rng.usize(..20)),
        };
        match rng.usize(..10) {
            0 | 1 => op::Delete::new(path).into(),
            2 => op::SetData::new(path, "set").into(),
            3 => op::SetData::new(path, "versioned").version(rng.i32(..3)).into(),
            4 => op::Create::new(format!("{top}/n-")).mode(CreateMode::PersistentSequential).into(),
            5 => op::Create::new(path).mode(CreateMode::Ephemeral).into(),
            _ => op::Create::new(path).into(),
        }
    };
    (0..count).map(&mut op).collect()
}

/// The data and the versions of all nodes.
fn contents(zk: &Client) -> BTreeMap<String, (Vec<u8>, i32, i32)> {
    let nodes = zk.subtree("/").expect("listed");
    let read = zk.get_many(&nodes).expect("sound").into_iter().map(|read| {
        let (data, stat) = read.expect("there");
        (data, stat.version, stat.cversion)
    });
    nodes.iter().cloned().zip(read).collect()
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn results_and_nodes_are_those_of_the_same_operations_one_by_one() {
    let mut dice = world::dice();
    for round in 0..6 {
        let seed = dice.u64(..);
        let ops = any_ops(1 + round * 700, &mut fastrand::Rng::with_seed(seed));
        let (alone, together) = (client(&fresh_chroot()), client(&fresh_chroot()));
        let one_by_one: Vec<_> = ops
            .iter()
            .map(|op| alone.transaction().op(op.clone()).submit().expect("room"))
            .collect();
        let one_by_one = one_by_one.into_iter().map(|pending| match pending.wait() {
            Ok(mut results) => Ok(results.remove(0)),
            Err(Error::Transaction { code, at, .. }) => Err(format!("{at}: {code}")),
            Err(error) => panic!("{error}"),
        });
        let results = together.write_many(ops);
        for (n, (alone, together)) in one_by_one.zip(&results).enumerate() {
            let told = outcome(together);
            match alone {
                Ok(alone) => assert_eq!(told, outcome(&Ok(alone)), "{n}, seed {seed}"),
                Err(alone) => assert!(told.starts_with(&alone), "{told}, {alone}, seed {seed}"),
            }
        }
        assert_eq!(contents(&together), contents(&alone), "seed {seed}");
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn numbers_follow_the_order_though_others_are_refused() {
    let zk = client(&fresh_chroot());
    let mode = CreateMode::PersistentSequential;
    let ops = (0..3_000).map(|n| match n % 700 {
        // Its parent does not exist.
        13 => op::Create::new("/none/x"),
        _ => op::Create::new("/").data(n.to_string()).mode(mode),
    });
    let numbers = zk.write_many(ops).into_iter().flatten().map(|result| {
        let created = result.created().expect("a create").path.clone();
        created[1..].parse::<usize>().expect("a number")
    });
    assert!(numbers.eq(0..2_995));
}

#[test]
fn invalid_and_too_large_operations_fail_alone() {
    let zk = client(&fresh_chroot());
    let large = vec![b'x'; 1_100_000];
    let fits = vec![b'x'; 1_000_000];
    let results = zk.write_many([
        TransactionOp::from(op::Create::new("/a")),
        op::Create::new("/b//c").into(),
        op::Create::new("/large").data(&large).into(),
        op::SetData::new("/a", &fits).into(),
        op::SetData::new("/a", "x").version(-1).into(),
        op::Delete::new("/").into(),
        op::Create::new("/d").mode(CreateMode::Container).into(),
        op::Create::new("/e").ttl(Duration::from_secs(60)).into(),
        op::Delete::new("/a").version(1).into(),
    ]);
    let told: Vec<_> = results.iter().map(outcome).collect();
    assert_eq!(told[0], "created /a");
    assert!(told[1].starts_with("create /b//c: "), "{told:?}");
    assert!(told[2].starts_with("create /large: the request has 1100"), "{told:?}");
    assert_eq!(told[3], "set, version 1");
    assert!(told[4].starts_with("set_data /a: version -1"), "{told:?}");
    assert_eq!(told[5], "delete /: the root cannot be deleted");
    assert_eq!(told[6..], ["created /d", "created /e", "Deleted"]);
    assert!(zk.write_many(creates(0)).is_empty());
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn replies_are_no_larger_than_the_client_accepts() {
    let zk = builder(&fresh_chroot().connect_string()).max_reply(4_000).connect().expect("serves");
    let sets = (0..1_000).map(|n| op::SetData::new(path(n), "x"));
    let deletes = (0..1_000).map(|n| op::Delete::new(path(n)));
    for results in [zk.write_many(creates(1_000)), zk.write_many(sets), zk.write_many(deletes)] {
        let refused: Vec<_> = results.into_iter().filter_map(Result::err).take(1).collect();
        assert!(refused.is_empty(), "{refused:?}");
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn cuts_in_the_middle_agree_with_the_results() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (zk, direct) = (through(&proxy, &chroot).connect().expect("serves"), client(&chroot));
    let (mut applied, mut lost) = (0, 0);
    for round in 0..8 {
        let multi = Pick::Op(opcode::MULTI);
        match round % 4 {
            0 => proxy.once(Way::ToClient, multi, 3, Act::LoseAndCut),
            1 => proxy.once(Way::ToServer, multi, 3, Act::LoseAndCut),
            2 => proxy.once(Way::ToClient, multi, 4, Act::Tear(30)),
            _ => proxy.once(Way::ToServer, multi, 5, Act::Tear(30)),
        }
        // One is refused on the way.
        let node = |n: usize| format!("/{round}-{}", if n == 2_900 { 7 } else { n });
        let results = zk.write_many((0..6_000).map(|n| op::Create::new(node(n))));
        assert_eq!(results.len(), 6_000);
        let exist = direct.submit_all((0..6_000).map(|n| op::Exists::new(node(n)))).expect("sound");
        let mut unknown = 0;
        for (n, (result, exists)) in results.into_iter().zip(exist).enumerate() {
            let exists = exists.expect("serves").is_some();
            match result {
                Ok(_) => assert!(exists, "{n} in round {round}"),
                Err(Error::ConnectionLoss { sent: true, at, .. }) => {
                    assert_eq!((at.op, &*at.path), ("create", &*node(n)));
                    unknown += 1;
                    *(if exists { &mut applied } else { &mut lost }) += 1;
                }
                Err(error) => {
                    assert_eq!((n, error.code()), (2_900, Some(Code::NodeExists)), "{error}");
                }
            }
        }
        assert!((1..=4_500).contains(&unknown), "{unknown}: the rest is sent later");
    }
    assert!(applied > 0 && lost > 0, "{applied} {lost}");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn operations_of_an_expired_session_do_not_continue_in_the_next() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (zk, session) = doomed(|| through(&proxy, &chroot));
    let states = zk.subscribe().expect("not closed");
    let pinned = zk.session().expect("connected");
    // `Act::Hold` could also catch the second reply, if the proxy has not passed it on yet.
    let ((reach, reached), (resume, resumed)) = (channel(), channel::<()>());
    proxy.before(Way::ToClient, Pick::Op(opcode::MULTI), 3, move || {
        reach.send(()).expect("the test waits");
        let _ = resumed.recv();
    });
    let answered = || zk.stats().operations["commit"].ok;
    let earlier = answered();
    let results = std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            pinned.write_many(creates(20_000).map(|create| create.mode(CreateMode::Ephemeral)))
        });
        reached.recv_timeout(patience()).expect("a third reply");
        eventually("the client has two replies", patience(), || answered() == earlier + 2);
        expire(&proxy, chroot.server(), &session);
        drop(resume);
        writing.join().expect("no panic")
    });
    await_state(&states, SessionState::Expired);
    await_state(&states, SessionState::Connected);
    let done = results.iter().filter(|result| result.is_ok()).count();
    assert_eq!(done, 1_000);
    for result in &results[done..] {
        let told = matches!(
            result,
            Err(Error::ConnectionLoss { sent: true, .. } | Error::SessionExpired { .. })
        );
        assert!(told, "{result:?}");
    }
    assert!(matches!(results[19_999], Err(Error::SessionExpired { sent: false, .. })));
    assert_eq!(zk.get_children("/").expect("serves"), [""; 0]);
}

#[test]
fn temporary_refusal_of_a_request_is_reported_for_each_of_its_operations() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let zk = through(&proxy, &chroot).connect().expect("serves");
    let refusal = Act::Refuse(Code::ThrottledOp.raw());
    proxy.once(Way::ToServer, Pick::Op(opcode::MULTI), 2, refusal);
    let results = zk.write_many(creates(1_500));
    for (n, result) in results.into_iter().enumerate() {
        match result {
            Ok(_) => assert!(!(500..1_000).contains(&n)),
            Err(error) => {
                assert!((500..1_000).contains(&n) && error.is_transient(), "{error}");
                assert!(error.to_string().starts_with(&format!("create {}: ", path(n))), "{error}");
            }
        }
    }
    let _ = zk.delete(&path(0), Version::Any);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn pipeline_applies_nothing_after_operations_that_were_never_sent() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let limited = through(&proxy, &chroot).max_in_flight(1).when_full(WhenFull::Fail);
    let client = limited.connect().expect("serves");
    proxy.hold(Way::ToClient);
    let mut blocking = Some(client.submit(op::Exists::new("/")).expect("room"));
    // The client has room again when the call gets to its last operation.
    let ready = std::iter::once_with(|| {
        proxy.release(Way::ToClient);
        blocking.take().expect("once").wait().expect("answered");
        op::Create::new("/ready")
    });
    let results = client.pipeline().write_many(creates(1_000).chain(ready));
    assert_eq!(results.len(), 1_001);
    assert!(results.iter().all(|result| matches!(result, Err(Error::Busy { .. }))));

    let large = op::Create::new("/large").data(vec![0; 2 << 20]);
    for unsendable in [large, op::Create::new("no path")] {
        let ops = [op::Create::new("/part"), unsendable, op::Create::new("/ready")];
        let results = client.pipeline().write_many(ops);
        let [Ok(_), Err(Error::Invalid { .. }), Err(last)] = &results[..] else {
            panic!("{results:?}");
        };
        assert_eq!(last.applied(), Applied::No);
        client.delete("/part", Version::Any).expect("created");
    }
    assert_eq!(client.get_children("/").expect("read"), [""; 0]);
}
