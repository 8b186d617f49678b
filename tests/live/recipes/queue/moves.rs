//! Moving many items at once. `tests/cli/recipes/queue/moves.rs` has more cases, through zkctl.

use std::collections::BTreeSet;
use std::sync::mpsc::channel;

use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::{Client, Error, path};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

fn queues(client: &Client) -> [LockingQueue; 2] {
    ["/from", "/to"].map(|path| LockingQueue::new(client, path).expect("legal"))
}

/// Moves the items, and returns the old names of those that have moved.
fn move_items(client: &Client, names: &[String], max: usize) -> Vec<String> {
    let [from, to] = queues(client);
    let mut moved = Vec::new();
    from.move_items(names, max, &to, |it| moved.push(path::name(it).to_owned())).expect("moved");
    moved
}

fn contents(queue: &LockingQueue) -> Vec<Vec<u8>> {
    Vec::from_iter(queue.try_get_many(1_000).expect("answered").iter().map(|it| it.data().into()))
}

#[test]
fn items_move_in_order_in_few_transactions_and_held_or_missing_ones_are_skipped() {
    let env = TestEnv::new();
    let client = env.client();
    let [from, to] = queues(&client);
    let items = Vec::from_iter((0..700).map(|number| number.to_string().into_bytes()));
    let names = from.put_many(items.clone()).expect("put");
    from.get().expect("free").consume().expect("held");
    let _held = from.get().expect("free");
    assert_eq!(move_items(&client, &names, 3), names[2..5]);
    let mover = env.client();
    assert_eq!(move_items(&mover, &names[5..], usize::MAX), names[5..]);
    assert_eq!(mover.stats().operations["commit"].count(), 2);
    assert_eq!(contents(&to), items[2..]);
    assert_eq!(from.count().expect("answered"), 1);
}

#[test]
fn large_items_move_although_no_request_could_hold_two_of_them() {
    let env = TestEnv::new();
    let client = env.client();
    let [from, to] = queues(&client);
    let items = Vec::from_iter((0..3).map(|number| vec![number; 700_000]));
    let names = Vec::from_iter(items.iter().map(|item| from.put(item.clone()).expect("put")));
    assert_eq!(move_items(&client, &names, usize::MAX), names);
    assert!(contents(&to) == items);
}

#[test]
fn item_is_either_moved_or_consumed() {
    let env = TestEnv::new();
    let client = env.client();
    let [from, to] = queues(&client);
    let names = from.put_many((0..400).map(|number| number.to_string())).expect("put");
    let (report, reports) = channel();
    let handler = move |item: &HeldItem| report.send(item.data().to_vec());
    let pool = queues(&env.client())[0].consumer_pool(2, handler).start().expect("threads");
    let mut all = vec![reports.recv_timeout(patience()).expect("the pool runs")];
    let moved_count = move_items(&client, &names, usize::MAX).len();
    eventually("an empty queue", patience(), || from.count().expect("answered") == 0);
    pool.close().expect("idle");
    assert_eq!(to.count().expect("answered"), moved_count);
    all.extend(reports.try_iter().chain(contents(&to)));
    assert_eq!([all.len(), BTreeSet::from_iter(&all).len()], [400; 2]);
}

#[test]
fn each_item_moves_and_is_reported_once_if_a_request_or_its_reply_is_lost() {
    for way in [Way::ToServer, Way::ToClient] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let [from, to] = queues(&client);
        let names = from.put_many(["a", "b"]).expect("put");
        client.ensure_path("/from/taken").expect("created");
        proxy.once(way, Pick::Op(op::MULTI), 1, Act::LoseAndCut);
        assert_eq!(move_items(&client, &names, usize::MAX), names);
        proxy.wait_caught(1);
        assert_eq!(contents(&to), [b"a", b"b"]);
    }
}

#[test]
fn invalid_name_or_queue_moves_nothing() {
    let env = TestEnv::new();
    let [from, to] = queues(&env.client());
    let name = from.put("1").expect("put");
    let bounded = to.clone().max_items(9);
    for (other, queue) in [("taken", &to), (&name, &from), (&name, &bounded)] {
        let moved = from.move_items([&*name, other], usize::MAX, queue, |_| {});
        assert!(matches!(moved, Err(Error::Invalid { .. })), "{moved:?}");
    }
    assert_eq!(from.count().expect("answered"), 1);
}
