//! Changes that compete for a value, and children that settle.

use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{AtomicValue, ChildrenWatch, Counter, Modeled};
use zookeeper_blocking::{Applied, Client, CreateMode, RecipeError, Result, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, assert_late, is_late, ms, patience, promptly};
use crate::in_virtual_time;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op;

#[test]
fn deadline_and_cancel_end_a_change_that_always_loses() {
    in_virtual_time(|sim| {
        let value = AtomicValue::new(&TestEnv::new(sim).client(), "/value").expect("legal");
        let lose = |_: &[u8]| value.set("theirs").ok().map(|_| b"ours".to_vec());
        let start = Instant::now();
        assert_late(value.update_timeout(LIMIT, lose));
        // It waits for the reply to a write that is under way.
        assert!((LIMIT..LIMIT + ms(300)).contains(&start.elapsed()), "{:?}", start.elapsed());
        thread::scope(|scope| {
            let updating = scope.spawn(|| value.update(lose));
            thread::sleep(LIMIT);
            value.cancel();
            let error =
                promptly("the cancel", || updating.join().expect("no panic")).expect_err("lost");
            assert_eq!(error.recipe(), Some(&RecipeError::Cancelled));
        });
    });
}

#[test]
fn threads_share_writes_and_get_their_own_numbers() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy().near();
        let client = env.through(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, ms(100));
        let counter = |client| Counter::<i64>::new(client, "/counter").expect("legal");
        let add = || (0..10).map(|_| counter(&client).add(1).expect("counted")).collect::<Vec<_>>();
        let mut changes: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> = (0..32).map(|_| scope.spawn(add)).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
        });
        changes.sort_by_key(|change| change.before);
        let numbers = changes.iter().map(|change| (change.before, change.after, change.lost));
        assert!(numbers.eq((0..320).map(|number| (number, number + 1, 0))), "{changes:?}");
        assert!(proxy.counts().to_server.ops[&op::SET_DATA] < 160, "{:?}", proxy.counts());
    });
}

/// Kazoo `test_patient_children_watch`.
#[test]
fn settled_children_are_those_that_did_not_change_for_a_while() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (client, writer) = (env.client(), env.client());
        writer.create("/node", "", CreateMode::Persistent).expect("new");
        let watch = ChildrenWatch::new(&client, "/node").expect("legal");
        let quiet = ms(800);
        let start = Instant::now();
        let arriving = thread::spawn(move || {
            for n in 0..8 {
                writer.create(&format!("/node/{n}"), "", CreateMode::Persistent).expect("new");
                thread::sleep(ms(40));
            }
            writer
        });
        let seen = watch.wait_settled(quiet, patience()).expect("settled").expect("there");
        assert_eq!(seen.names.len(), 8);
        assert!(start.elapsed() >= ms(40 * 7 + 800));
        let writer = arriving.join().expect("no panic");
        let late = watch.wait_settled(quiet, quiet * 2);
        assert!(is_late(&late), "{late:?}");
        writer.delete("/node/3", Version::Any).expect("there");
        let seen = watch.wait_settled(quiet, patience()).expect("settled").expect("there");
        assert_eq!(seen.names.len(), 7);
    });
}

#[test]
fn outage_is_no_quiet_time() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = env.client();
        writer.ensure_path("/workers/0").expect("new");
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(ms(30_000)).connect().expect("serves");
        let watch = ChildrenWatch::new(&client, "/workers").expect("legal");
        let waiting = thread::spawn(move || watch.wait_settled(ms(1_500), patience()));
        for worker in 1..20 {
            if worker == 3 {
                proxy.refuse();
                proxy.cut();
            }
            writer.ensure_path(&format!("/workers/{worker}")).expect("new");
            thread::sleep(ms(200));
        }
        proxy.accept();
        let seen = waiting.join().expect("no panic").expect("settled").expect("there");
        assert_eq!(seen.names.len(), 20);
    });
}

#[test]
fn quiet_time_of_zero_needs_no_confirmation() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = env.client();
        writer.ensure_path("/workers").expect("new");
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        // Each request of the watch finds a new worker.
        for nth in 1..=20 {
            let writer = writer.clone();
            proxy.before(Way::ToServer, Pick::AnyOp, nth, move || {
                writer.ensure_path(&format!("/workers/{nth}")).expect("new");
            });
        }
        let watch = ChildrenWatch::new(&client, "/workers").expect("legal");
        let seen = watch.wait_settled(ms(0), patience()).expect("settled").expect("there");
        proxy.disarm();
        assert_eq!(seen.names.len(), 1);
    });
}

/// An update takes a turn after it has lost. This one keeps it, so the second waits for 50 ms.
#[test]
fn updates_of_threads_take_turns() {
    in_virtual_time(|sim| {
        let value = AtomicValue::new(&TestEnv::new(sim).client(), "/value").expect("legal");
        value.set("0").expect("set");
        let second = || {
            let start = Instant::now();
            let change = |_: &[u8]| {
                assert!((ms(50)..PROMPTLY).contains(&start.elapsed()), "{:?}", start.elapsed());
                None
            };
            value.update(change).expect("read");
        };
        let first = |old: &[u8]| {
            if old == b"0" {
                value.set("1").expect("set");
                return Some(b"lost".to_vec());
            }
            thread::scope(|scope| drop(scope.spawn(second)));
            None
        };
        value.update(first).expect("read");
    });
}

/// Each way to add 1 to the digit at "/value".
const INCREMENTS: [fn(&Client) -> Result<()>; 4] = [
    |zk| Counter::<i64>::new(zk, "/value")?.add(1).map(drop),
    |zk| Counter::<i64>::new(zk, "/value")?.update(|old| Some(old + 1)).map(drop),
    |zk| AtomicValue::new(zk, "/value")?.update(|old| Some(vec![old[0] + 1])).map(drop),
    |zk| Modeled::new(zk, "/value", Codec::text())?.update(|old: u8| Some(old + 1)).map(drop),
];

/// The embedded server has no late writes, so another client applies the lost write.
#[test]
fn change_whose_lost_write_arrives_late_is_applied_once() {
    for increment in INCREMENTS {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let proxy = env.proxy();
            let zk = env.through(&proxy).connect().expect("serves");
            zk.create("/value", "0", CreateMode::Persistent).expect("new");
            let value = || env.zk.node("/value").and_then(|node| node.data).expect("there");

            proxy.drop_request(op::SET_DATA);
            increment(&zk).expect("a write that never arrives is repeated");
            assert_eq!(value(), b"1");

            proxy.drop_request(op::SET_DATA);
            proxy.delay(Way::ToClient, ms(400));
            let result = thread::scope(|scope| {
                let changing = scope.spawn(|| increment(&zk));
                proxy.wait_caught(2);
                let other = env.client();
                let arrive = move || _ = other.set_data("/value", "2", 1);
                proxy.before(Way::ToServer, Pick::Op(op::SET_DATA), 1, arrive);
                changing.join().expect("no panic")
            });
            assert_eq!(value(), b"2");
            assert_eq!(result.expect_err("nobody can tell").applied(), Applied::Unknown);
        });
    }
}
