//! Delivery counts, and moves to another queue. `tests/timing/recipes/queue/dead_letters.rs` tests when a
//! consumer moves an item.

use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_blocking::recipes::queue::{ConsumerError, Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Error};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, assert_code};

fn queues(client: &Client) -> [LockingQueue; 2] {
    ["/jobs", "/dead"].map(|path| LockingQueue::new(client, path).expect("legal"))
}

fn of_kind(client: &Client, path: &str, kind: QueueKind) -> LockingQueue {
    LockingQueue::with_lock_path(client, path, &format!("{path}-held"), kind).expect("legal")
}

#[test]
fn each_hold_counts_and_a_requeue_resets_the_count() {
    let env = TestEnv::new();
    let [jobs, _] = queues(&env.client());
    jobs.put("1").expect("put");
    for count in 1..=3 {
        let item = jobs.get().expect("free");
        assert_eq!(item.delivery_count(), Some(count));
        item.release().expect("held");
    }
    jobs.get().expect("free").requeue().expect("held");
    let item = jobs.get().expect("free");
    assert_eq!(item.delivery_count(), Some(1));
    jobs.put(vec![0; 70_000]).expect("put");
    assert_eq!(jobs.get().expect("free").delivery_count(), None);
}

#[test]
fn moved_item_keeps_its_priority_time_or_id() {
    let env = TestEnv::new();
    let client = env.client();
    let cases = [
        (QueueKind::Priority, Item::new("1").priority(7)),
        (QueueKind::CuratorPriority, Item::new("1").priority(-7)),
        (QueueKind::Delay, Item::new("1").delay(Duration::ZERO)),
        (QueueKind::Id, Item::new("1").id("order/17")),
        (QueueKind::Simple, Item::new("1")),
    ];
    for (kind, item) in cases {
        let [from, to] =
            ["from", "to"].map(|it| of_kind(&client, &format!("/{kind:?}/{it}"), kind));
        from.put(item).expect("put");
        let held = from.get().expect("free");
        let item = held.item().clone();
        held.requeue_to(&to).expect("moved");
        let moved = to.get().expect("free");
        let Item { data, priority, due, id, .. } = moved.item();
        assert_eq!((data, priority, due, id), (&item.data, &item.priority, &item.due, &item.id));
        assert_eq!(moved.delivery_count(), Some(1));
        assert_eq!(from.count().expect("answered"), 0);
    }
}

#[test]
fn items_that_share_a_node_have_no_count_even_after_the_others_are_gone() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/jobs").expect("created");
    // Curator's `putMulti` of "a", "b" and "c".
    let node = b"\0\x01\0\x01\x01\0\0\0\x01a\x01\0\0\0\x01b\x01\0\0\0\x01c\x02";
    let jobs = of_kind(&client, "/jobs", QueueKind::CuratorPriority);
    let plain = Queue::new(&client, "/jobs").expect("legal").kind(QueueKind::CuratorPriority);
    for is_taken in [false, true] {
        client.create("/jobs/queue-", node, CreateMode::PersistentSequential).expect("created");
        for job in [b"a", b"b"] {
            if is_taken {
                assert_eq!(plain.take().expect("there").data, job);
            } else {
                let item = jobs.get().expect("free");
                assert_eq!((item.data(), item.delivery_count()), (&job[..], None));
                item.consume().expect("held");
            }
        }
        let last = jobs.get().expect("free");
        assert_eq!((last.data(), last.delivery_count()), (&b"c"[..], None));
        last.requeue().expect("held");
        let requeued = jobs.get().expect("free");
        assert_eq!(requeued.delivery_count(), Some(1));
        requeued.consume().expect("held");
    }
}

#[test]
fn unfit_queue_is_refused_and_the_item_stays() {
    let env = TestEnv::new();
    let client = env.client();
    let [jobs, dead] = queues(&client);
    jobs.put("1").expect("put");
    let start = |dead: &LockingQueue, max_deliveries| {
        jobs.consumer(|_| Err("no")).dead_letter_queue(dead, max_deliveries).start()
    };
    let [_, in_other_chroot] = queues(&client.with_chroot("/other").expect("legal"));
    let delayed = of_kind(&client, "/delayed", QueueKind::Delay);
    for unfit in [in_other_chroot, delayed, dead.clone().max_items(9)] {
        assert!(matches!(start(&unfit, 3), Err(Error::Invalid { .. })), "{unfit:?}");
        let moved = jobs.get().expect("it has returned").requeue_to(&unfit);
        assert!(matches!(moved, Err(Error::Invalid { .. })), "{unfit:?}");
    }
    assert!(matches!(start(&jobs, 3), Err(Error::Invalid { .. })));
    assert!(matches!(start(&dead, 0), Err(Error::Invalid { .. })));
    assert_eq!(jobs.get().expect("it has returned").data(), b"1");
}

#[test]
fn dead_letter_stays_private() {
    let env = TestEnv::new();
    let client = env.client();
    client.add_auth("digest", "ann:a long enough secret").expect("accepted");
    let [jobs, dead] = queues(&client);
    jobs.clone().acl([Acl::creator_all()]).put("secret").expect("put");
    let (report, reports) = channel();
    let consumer =
        jobs.consumer(|_| Err("no")).dead_letter_queue(&dead, 2).on_error(move |error| {
            report.send(matches!(error, ConsumerError::DeadLetter { .. })).expect("the test reads");
        });
    let _consumer = consumer.start().expect("a thread");
    let are_moves = [(); 3].map(|()| reports.recv_timeout(patience()).expect("reported"));
    assert_eq!(are_moves, [false, false, true]);
    let letter = dead.get().expect("moved");
    assert_eq!(letter.data(), b"secret");
    assert_code(env.client().get_data(letter.path()), Code::NoAuth);
}
