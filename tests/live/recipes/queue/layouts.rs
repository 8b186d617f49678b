//! Queues in Curator's node layouts, used by this crate alone. `interop::curator_queues` uses the
//! real Curator.
//!
//! Covers the behaviour of these tests: Curator `TestSimpleDistributedQueue`:
//! `testPollWithTimeout`, `testOffer1`, `testOffer2`, `testTake1`, `testTake2`, `testRemova1`,
//! `testRemove2`, `testRemove3`; not its `testElement*`, because this crate's queues show no item
//! without taking it. `TestDistributedQueue`: `testSimple`, `testPutMulti`,
//! `testMultiPutterSingleGetter`, `testCustomExecutor`, `testNoDuplicateProcessing` (many
//! consumers; the last with holds too), `testSafetyBasic`; `testErrorMode`,
//! `testRetryAfterFailure_Curator56` and `testFlush` are in `consumers`; not `testPutListener`,
//! because `put` blocks here. `TestDistributedPriorityQueue`: `testSimple`, `testAdditions`,
//! `testSortingWhileTaking`; `testMinItemsBeforeRefresh` is in `consumers`.
//! `TestBoundedDistributedQueue` is in `bounds`.

use std::collections::HashSet;
use std::sync::Mutex;
use std::thread;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Client, CreateMode, Error, RecipeError};

use crate::fixtures::clients::is_late;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, ms};
use crate::fixtures::nodes::children;

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal").kind(QueueKind::CuratorPriority)
}

fn simple(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal").kind(QueueKind::Simple)
}

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::with_lock_path(client, "/a/queue", "/a/locks", QueueKind::CuratorPriority)
        .expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

fn take(queue: &Queue) -> String {
    text(&queue.take().expect("an item").data)
}

/// Curator `testOffer1` to `testRemove3`, `testPollWithTimeout`.
#[test]
fn simple_queue_gives_the_items_as_they_were_put() {
    let env = TestEnv::new();
    let (ours, other) = (simple(&env.client()), simple(&env.client()));
    assert!(ours.try_take().expect("answered").is_none());
    let late = ours.take_timeout(ms(30));
    assert!(is_late(&late), "{late:?}");
    assert_eq!(ours.put("Hello World").expect("put"), "qn-0000000000");
    assert_eq!(env.client().get_data("/a/queue/qn-0000000000").expect("there").0, b"Hello World");
    let item = other.take().expect("there");
    assert_eq!((text(&item.data), item.priority), ("Hello World".into(), None));
    ours.put_many((0..1_000).map(|n| n.to_string())).expect("put");
    assert_eq!([take(&other), take(&other)], ["0", "1"]);
    let rest = other.try_take_many(1_000).expect("answered");
    assert!(rest.iter().map(|item| text(&item.data)).eq((2..1_000).map(|n| n.to_string())));
    for refused in [
        ours.put(Item::new("x").priority(100)).map(drop),
        ours.put_many(["x"].map(|item| Item::new(item).priority(1))).map(drop),
    ] {
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    }
    assert_eq!(ours.count().expect("answered"), 0);
}

/// Each sort passes by what is not its own.
#[test]
fn items_of_several_layouts_in_one_place_do_not_meet() {
    let env = TestEnv::new();
    let client = env.client();
    let kazoo = Queue::new(&client, "/a/queue").expect("legal");
    kazoo.put("kazoo").expect("put");
    simple(&client).put("simple").expect("put");
    queue(&client).put("curator").expect("put");
    assert_eq!(take(&queue(&client)), "curator");
    assert_eq!(take(&simple(&client)), "simple");
    assert_eq!(take(&kazoo), "kazoo");
    assert_eq!(children(&env, "/a/queue"), <[String; 0]>::default());
}

/// Curator `testSimple`, `testAdditions`, `testSortingWhileTaking` of the queue with priorities.
#[test]
fn item_of_a_better_priority_is_served_before_those_that_came_earlier() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    for number in 0..5 {
        queue.put(Item::new(number.to_string()).priority(10)).expect("put");
    }
    assert_eq!(take(&queue), "0");
    assert_eq!(
        queue.put(Item::new("first").priority(1)).expect("put"),
        "queue-1000000010000000005"
    );
    queue.put(Item::new("before it").priority(-1)).expect("put");
    queue.put(Item::new("last").priority(i32::MAX)).expect("put");
    assert_eq!(queue.put("without").expect("put"), "queue-0000000008");
    queue.put_many(["after", "all"].map(|item| Item::new(item).priority(i32::MAX))).expect("put");
    let without = queue.take().expect("there");
    assert_eq!((text(&without.data), without.priority), ("without".into(), None));
    assert_eq!([take(&queue), take(&queue), take(&queue)], ["before it", "first", "1"]);
    let rest = queue.take_many(9).expect("there");
    let rest: Vec<_> = rest.iter().map(|item| text(&item.data)).collect();
    assert_eq!(rest, ["2", "3", "4", "last", "after", "all"]);
}

#[test]
fn node_that_cannot_be_read_is_named_and_stays() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/queue").expect("made");
    let bad = client.create("/a/queue/queue-", "not packed", CreateMode::PersistentSequential);
    let bad = bad.expect("new");
    let queue = queue(&client);
    queue.put("good").expect("put");
    for result in [queue.take().map(drop), queue.try_take_many(2).map(drop)] {
        let words = result.as_ref().expect_err("unreadable").to_string();
        assert!(words.contains(&bad), "{words}");
        assert_recipe_error(result, RecipeError::Unreadable);
    }
    assert_recipe_error(locking(&client).get(), RecipeError::Unreadable);
    assert_eq!(children(&env, "/a/locks").len(), 0);
    assert_eq!(queue.count().expect("answered"), 2, "nothing was taken");
    client.delete(&bad, zookeeper_blocking::Version::Any).expect("there");
    assert_eq!(take(&queue), "good");
}

#[test]
fn no_more_items_are_taken_than_asked_for_wherever_a_node_with_several_ends() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = queue(&client);
    queue.put("a").expect("put");
    // As Curator's putMulti writes two items.
    let two = b"\0\x01\0\x01\x01\0\0\0\x01b\x01\0\0\0\x01c\x02";
    client.create("/a/queue/queue-", two, CreateMode::PersistentSequential).expect("new");
    let take = |most| {
        let taken = queue.try_take_many(most).expect("answered");
        taken.iter().map(|item| text(&item.data)).collect::<Vec<_>>()
    };
    assert_eq!(take(2), ["a", "b"]);
    assert_eq!(take(2), ["c"]);
}

/// Curator lets nothing be put, too: a node without an item.
#[test]
fn node_without_items_is_removed_and_is_nobodys_item() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/queue").expect("made");
    let empty = || {
        let put =
            client.create("/a/queue/queue-", b"\0\x01\0\x01\x02", CreateMode::PersistentSequential);
        put.expect("new");
    };
    let queue = queue(&client);
    empty();
    assert!(queue.try_take().expect("answered").is_none());
    empty();
    queue.put("good").expect("put");
    assert_eq!(take(&queue), "good");
    assert_eq!(queue.count().expect("answered"), 0);
    empty();
    assert!(locking(&client).try_get().expect("answered").is_none());
    assert_eq!(queue.count().expect("answered"), 0);
    assert_eq!(children(&env, "/a/locks").len(), 0);
}

/// Curator `testMultiPutterSingleGetter`, `testCustomExecutor`, `testNoDuplicateProcessing`.
#[test]
#[ignore = "takes long; use scripts/test"]
fn each_item_is_had_once_by_many_consumers_with_holds_and_without() {
    const ITEMS: usize = 200;
    let env = TestEnv::new();
    for with_holds in [false, true] {
        thread::scope(|scope| {
            for who in 0..2 {
                let own = queue(&env.client());
                scope.spawn(move || {
                    for n in 0..ITEMS / 2 {
                        own.put(format!("{who} {n}")).expect("put");
                    }
                });
            }
        });
        let had = Mutex::new(Vec::new());
        thread::scope(|scope| {
            for _ in 0..4 {
                let (client, had) = (env.client(), &had);
                scope.spawn(move || {
                    let note = |data: &[u8]| had.lock().expect("no panic").push(text(data));
                    let (queue, locking) = (queue(&client), locking(&client));
                    while queue.count().expect("answered") > 0 {
                        if with_holds {
                            for held in locking.try_get_many(3).expect("answered") {
                                let data = held.data().to_vec();
                                held.consume().expect("held");
                                note(&data);
                            }
                        } else if let Some(item) = queue.try_take().expect("answered") {
                            note(&item.data);
                        }
                    }
                });
            }
        });
        let had = had.into_inner().expect("no panic");
        assert_eq!(had.len(), ITEMS, "with holds: {with_holds}");
        assert_eq!(had.iter().collect::<HashSet<_>>().len(), ITEMS, "with holds: {with_holds}");
        assert_eq!(children(&env, "/a/locks"), <[String; 0]>::default());
    }
}
