//! What a handle remembers between two calls, after its nodes were replaced or restored.

use std::time::Duration;

use zookeeper_blocking::recipes::{Counter, Queue};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, Transaction, Version, op};
use zookeeper_sim::check;

/// Puts 150 numbers. A handle keeps the names from 100 items on.
fn fill(client: &Client) -> Queue {
    let queue = Queue::new(client, "/jobs").unwrap();
    queue.put_many((0..150).map(|number| number.to_string())).unwrap();
    queue
}

fn take(queue: &Queue) -> String {
    String::from_utf8(queue.take_timeout(Duration::from_secs(120)).unwrap().data).unwrap()
}

#[test]
fn take_gets_the_items_that_a_restore_has_brought_back() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let queue = fill(&zk.client().unwrap());
        assert_eq!(take(&queue), "0");
        let copy = zk.snapshot();
        assert_eq!([take(&queue), take(&queue)], ["1", "2"]);
        zk.restore(&copy).unwrap();
        assert_eq!(take(&queue), "1");
    });
}

#[test]
fn take_gets_the_first_item_of_a_queue_that_was_filled_again() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let (queue, other) = (fill(&zk.client().unwrap()), zk.client().unwrap());
        assert_eq!([take(&queue), take(&queue), take(&queue)], ["0", "1", "2"]);
        other.delete_recursive("/jobs").unwrap();
        assert_eq!(take(&fill(&other)), "0");
        assert_eq!(take(&queue), "1");
    });
}

#[test]
fn addition_reads_a_counter_that_has_the_same_version_after_a_restore() {
    check(1, |sim| {
        let zk = sim.ensemble(Ensemble::builder().keep_history(false));
        let proxy = zk.proxy().unwrap();
        let client = proxy.client().unwrap();
        let counter: Counter = Counter::new(&client, "/number").unwrap();
        counter.set(0).unwrap();
        let copy = zk.snapshot();
        counter.add(1).unwrap();

        proxy.partition();
        zk.restore(&copy).unwrap();
        zk.client().unwrap().set_data("/number", "500", Version::Any).unwrap();
        proxy.cut();
        proxy.heal();
        client.sync("/").or_else(|_| client.sync("/")).unwrap();
        assert_eq!(counter.add(1).unwrap().after, 501);
    });
}

#[test]
fn addition_reads_a_counter_that_was_created_again_with_the_same_version() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder().keep_history(false));
        let other = zk.client().unwrap();
        // A transaction reaches any version in no time.
        let create = |data: &'static str, version: i32| {
            let created = Transaction::new().op(op::Create::new("/number").data(data));
            (0..version).fold(created, |all, _| all.set_data("/number", data, Version::Any))
        };
        other.call(create("0", 10_000)).unwrap();
        let counter: Counter = Counter::new(&zk.client().unwrap(), "/number").unwrap();
        counter.add(1).unwrap();

        let delete = Transaction::new().delete("/number", 10_001);
        other.call(delete.and(create("500", 10_001))).unwrap();
        assert_eq!(counter.add(1).unwrap().after, 501);
    });
}
