//! The deadlines of calls, batches, walks and retries, and what the statistics say about time.

use std::sync::mpsc::channel;
use std::thread;
use std::time::Instant;

use zookeeper_blocking::{
    Applied, Code, CreateMode, Error, EventKind, OpResult, Result, RetryPolicy, Version, WatchMode,
    WhenDisconnected, WhenFull, op,
};

use super::{GRACE, SECOND, SESSION, builder, disconnect, ends_at, ends_by, proxied_server};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op as opcode;

fn creates(count: usize) -> impl Iterator<Item = op::Create<'static>> {
    (0..count).map(|n| op::Create::new(format!("/n{n:05}")))
}

#[test]
fn each_form_of_a_call_ends_at_its_deadline() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        let short = zk.with_timeout(SECOND);
        let set = || op::SetData::new("/", "");
        let calls: [(&str, &dyn Fn() -> Error); 5] = [
            ("call", &|| short.set_data("/", "", Version::Any).expect_err("no answer")),
            ("submit", &|| {
                let pending = short.submit(set()).expect("room");
                let pending = pending.wait_timeout(SECOND / 10).expect_err("given back");
                pending.wait().expect_err("no answer")
            }),
            ("submit_with", &|| {
                let (sender, receiver) = channel();
                short.submit_with(set(), move |result| _ = sender.send(result)).expect("room");
                receiver.recv().expect("at the deadline").expect_err("no answer")
            }),
            ("commit", &|| short.transaction().check("/", 0).commit().expect_err("no answer")),
            ("watch", &|| short.watch_children("/").expect_err("no answer")),
        ];
        let all_end_as = |applied| {
            for (form, call) in calls {
                let error = ends_at(SECOND, call);
                assert!(matches!(error, Error::Timeout { .. }), "{form}: {error:?}");
                assert_eq!(error.applied(), applied, "{form}: {error}");
            }
        };
        proxy.hold(Way::ToClient);
        all_end_as(Applied::Unknown);
        proxy.heal();
        disconnect(&zk, &proxy);
        all_end_as(Applied::No);
        proxy.accept();
        zk.exists("/").expect("goes on");
        assert_eq!(zk.watch_count(), 0);
    });
}

#[test]
fn wait_for_room_ends_at_the_deadline() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).max_in_flight(1).connect().expect("serves");
        proxy.hold(Way::ToClient);
        let _held = zk.submit(op::Sync::new("/")).expect("room");
        let full = ends_at(SECOND, || zk.with_timeout(SECOND).submit(op::Sync::new("/")));
        assert!(matches!(full, Err(Error::Timeout { sent: false, .. })), "{full:?}");
    });
}

#[test]
fn retries_end_by_the_deadline_of_the_call() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).when_disconnected(WhenDisconnected::Fail);
        let zk = zk.connect().expect("serves");
        disconnect(&zk, &proxy);
        let retrying = zk.with_retry(RetryPolicy::default().max_tries(u32::MAX));
        let error = ends_by(5 * SECOND, || retrying.with_timeout(5 * SECOND).exists("/"));
        assert!(error.is_err_and(|error| error.is_connection()));
        assert!(zk.stats().retries > 1);
    });
}

#[test]
fn update_gives_up_at_its_deadline() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves").with_timeout(5 * SECOND);
        let other = server.client().expect("serves");
        zk.create("/n", "", CreateMode::Persistent).expect("new");
        let interfere = |_: &[u8]| {
            // Without a pause, no virtual time might pass.
            thread::sleep(GRACE);
            other.set_data("/n", "", Version::Any).expect("there");
            Some(Vec::new())
        };
        // The other client's last write may begin just before the deadline.
        let error =
            ends_by(5 * SECOND + 2 * GRACE, || zk.update("/n", interfere)).expect_err("never");
        // The deadline may pass in the last attempt.
        let is_late = matches!(error, Error::Timeout { .. });
        assert!(error.code() == Some(Code::BadVersion) || is_late, "{error}");
    });
}

#[test]
fn a_batch_keeps_its_deadline_and_its_place_among_other_calls() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        // One session is answered in order: the read after the batch sees all of it.
        let created = zk.submit_all(creates(500)).expect("sound");
        let children = zk.get_children("/").expect("there");
        assert_eq!(children.iter().filter(|name| name.starts_with('n')).count(), 500);
        assert!(created.wait().iter().all(Result::is_ok));

        proxy.once(Way::ToServer, Pick::Op(opcode::SET_DATA), 1, Act::Hold);
        let sets = (0..10).map(|n| op::SetData::new(format!("/n{n:05}"), "x"));
        let short = zk.with_timeout(SECOND);
        let ended = ends_at(SECOND, || short.submit_all(sets).expect("sound").wait());
        assert!(ended.iter().all(|set| matches!(set, Err(Error::Timeout { .. }))), "{ended:?}");
        proxy.heal();
        zk.get_data("/n00000").expect("the answers that came late belong to nobody");
    });
}

#[test]
fn batch_ends_at_its_deadline_when_the_replies_stop_in_its_middle() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves").with_timeout(10 * SECOND);
        // The replies become available in groups of 256.
        proxy.before(Way::ToClient, Pick::Op(opcode::CREATE), 257, || thread::sleep(12 * SECOND));
        let results = ends_at(10 * SECOND, || zk.submit_all(creates(300)).expect("room").wait());
        let (early, late) = results.split_at(256);
        assert!(early.iter().all(Result::is_ok), "{early:?}");
        assert!(late.iter().all(|it| matches!(it, Err(Error::Timeout { .. }))), "{late:?}");
    });
}

#[test]
fn all_operations_of_a_bulk_write_share_one_deadline() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        proxy.before(Way::ToClient, Pick::Op(opcode::MULTI), 3, || thread::sleep(12 * SECOND));
        let limit = 10 * SECOND;
        let results = ends_at(limit, || zk.with_timeout(limit).write_many(creates(6_000)));
        assert!(results[..1_000].iter().all(Result::is_ok));
        let sent = |result: &Result<OpResult>| match result {
            Err(Error::Timeout { sent, at, .. }) => (*sent, at.op == "create"),
            other => panic!("{other:?}"),
        };
        assert_eq!(sent(&results[1_000]), (true, true));
        assert_eq!(sent(&results[5_999]), (false, true));
        assert_eq!(zk.exists("/n05999").expect("serves"), None);
    });
}

#[test]
fn silent_server_ends_a_walk_at_the_deadline_of_the_step() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        assert!(zk.write_many(creates(6_000)).iter().all(Result::is_ok));
        let limit = 10 * SECOND;
        let mut walk = zk.with_timeout(limit).walk("/").into_iter();
        walk.next().expect("the root").expect("there");
        // This time is the caller's.
        thread::sleep(2 * limit);
        walk.next().expect("a child").expect("there");
        proxy.hold(Way::ToClient);
        let error = loop {
            if let Err(error) = ends_by(limit, || walk.next()).expect("more nodes") {
                break error;
            }
        };
        assert!(matches!(error, Error::Timeout { .. }), "{error}");
        assert!(walk.next().is_none());
        proxy.heal();
    });
}

#[test]
fn protected_create_that_gives_up_leaves_no_node() {
    in_virtual_time(|sim| {
        let (server, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves").with_timeout(5 * SECOND);
        zk.ensure_path("/q").expect("made");
        let count = || server.children("/q").expect("there").len();
        for mode in [
            CreateMode::Persistent,
            CreateMode::PersistentSequential,
            CreateMode::Ephemeral,
            CreateMode::EphemeralSequential,
        ] {
            proxy.hold(Way::ToClient);
            let late = zk.create_protected(op::Create::new("/q/item-").mode(mode));
            assert!(matches!(late, Err(Error::Timeout { .. })), "{late:?}");
            assert_eq!(count(), 1, "{mode:?}");
            proxy.release(Way::ToClient);
            eventually("the node is deleted", SESSION, || count() == 0);
        }
    });
}

#[test]
fn callback_that_blocks_holds_up_nobody_but_later_callbacks() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        let id = zk.session_id();
        zk.create("/a", "", CreateMode::Ephemeral).expect("new");
        let (release, held) = channel::<()>();
        zk.call(op::Exists::new("/a").watch(move |_| _ = held.recv())).expect("serves");
        let watch = zk.add_watch("/a", WatchMode::Persistent).expect("there");
        let change = || {
            zk.set_data("/a", "", Version::Any).expect("others go on");
            let event = watch.recv_timeout(SECOND).expect("handles go on");
            assert_eq!(event.kind, EventKind::DataChanged);
        };
        change();
        let (done, completed) = channel();
        zk.submit_with(op::Exists::new("/a"), move |_| _ = done.send(())).expect("room");
        // Longer than the session lives without pings.
        thread::sleep(2 * SESSION);
        change();
        assert_eq!(completed.try_recv().ok(), None);
        drop(release);
        completed.recv_timeout(SECOND).expect("the callback runs");
        assert_eq!(zk.exists("/a").expect("serves").map(|stat| stat.ephemeral_owner), Some(id));
        assert_eq!(zk.session_id(), id);
    });
}

#[test]
fn latency_is_the_time_between_the_request_and_its_reply() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        let zk = builder(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, SECOND);
        let start = Instant::now();
        zk.get_acl("/").expect("serves");
        let took = start.elapsed();
        let latency = zk.stats().operations["get_acl"].latency.clone();
        // The IO thread reads its clock once a turn.
        assert!((SECOND - GRACE..took + GRACE).contains(&latency.sum()), "{latency:?}");
        let median = latency.quantile(0.5).expect("one request");
        assert!(median > latency.sum() && median <= 2 * latency.sum(), "{latency:?}");
    });
}

#[test]
fn request_without_a_server_counts_as_in_flight_until_its_deadline() {
    in_virtual_time(|sim| {
        let (_, proxy) = proxied_server(sim);
        proxy.refuse();
        let zk = builder(&proxy).max_in_flight(1).when_full(WhenFull::Fail).start().expect("legal");
        let first = zk.with_timeout(SECOND).submit(op::Sync::new("/")).expect("room");
        assert!(matches!(zk.sync("/"), Err(Error::Busy { .. })));
        assert_eq!(zk.stats().in_flight, 1);
        assert!(matches!(first.wait(), Err(Error::Timeout { sent: false, .. })));
        eventually("it is dropped", SESSION, || zk.stats().operations["sync"].unsent == 1);
        let stats = zk.stats();
        let sync = &stats.operations["sync"];
        assert_eq!([sync.ok, sync.refused, sync.failed, sync.unknown], [0; 4]);
        assert_eq!((stats.busy, stats.timeouts), (1, 1));
    });
}
