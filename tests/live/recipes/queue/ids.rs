//! Queues with ids: an item is either removed or taken, never both.
//!
//! Covers the behaviour of Curator's `TestDistributedIdQueue.testOrdering`. Its
//! `testDeletingWithLock` and `testRequeuingWithLock` need a queue with ids and a `lockPath`, where
//! a held item is not removed. In this queue, such an item is already taken.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use zookeeper_blocking::recipes::{Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Acl, Applied, Client, CreateMode, Error, RecipeError};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{assert_ours, in_callback, we};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal").kind(QueueKind::Id)
}

fn take(queue: &Queue) -> (String, String) {
    let item = queue.take().expect("an item");
    (String::from_utf8(item.data).expect("text"), item.id.expect("has one"))
}

/// Curator `testOrdering`.
#[test]
fn items_come_in_order_of_putting_whatever_their_ids() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    assert_eq!(queue.put(Item::new("0").id("zebra")).expect("put"), "queue-|zebra|0000000000");
    let more =
        [("1", "aardvark"), ("2", "queue-"), ("3", "0000000009"), ("4", "a/b|c"), ("5", ".")];
    queue.put_many(more.map(|(item, id)| Item::new(item).id(id))).expect("put");
    queue.put(Item::new("6").id("zebra")).expect("put");
    assert_eq!(queue.count().expect("answered"), 7);
    let expect = |number: &str, id: &str| (number.to_owned(), id.to_owned());
    assert_eq!(take(&queue), expect("0", "zebra"));
    assert_eq!(take(&queue), expect("1", "aardvark"));
    let rest = queue.try_take_many(9).expect("answered");
    let ids: Vec<_> = rest.iter().map(|item| item.id.as_deref().expect("has one")).collect();
    assert_eq!(ids, ["queue-", "0000000009", "a/b|c", ".", "zebra"]);
    assert!(queue.try_take().expect("answered").is_none());
}

#[test]
fn items_are_removed_though_another_takes_one_of_them_just_then() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let (ours, theirs) = (queue(&client), queue(&other));
    ours.put_many([("0", "id"), ("1", "id"), ("2", "id")].map(|(item, id)| Item::new(item).id(id)))
        .expect("put");
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        assert_eq!(theirs.take().expect("an item").data, b"0");
    });
    assert_eq!(ours.remove("id").expect("answered"), 2);
    assert_eq!(ours.count().expect("answered"), 0);
}

#[test]
fn what_is_removed_by_its_id_is_counted_and_not_taken() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    assert_eq!(queue.remove("x").expect("answered"), 0, "there is no queue yet");
    queue
        .put_many(
            [("0", "x"), ("1", "y"), ("2", "x"), ("3", "xx")]
                .map(|(item, id)| Item::new(item).id(id)),
        )
        .expect("put");
    assert!(queue.contains("x").expect("answered"));
    assert_eq!(queue.remove("x").expect("answered"), 2);
    assert_eq!(queue.remove("x").expect("answered"), 0);
    assert!(!queue.contains("x").expect("answered"));
    assert_eq!((take(&queue).0, take(&queue).0), ("1".into(), "3".into()));
    assert_eq!(queue.remove("y").expect("answered"), 0, "taken before");
    // More than go into one transaction.
    for _ in 0..3 {
        queue.put_many([("", "many"); 500].map(|(item, id)| Item::new(item).id(id))).expect("put");
    }
    queue.put(Item::new("left").id("one")).expect("put");
    assert_eq!(queue.remove("many").expect("answered"), 1_500);
    assert_eq!(take(&queue).0, "left");
}

#[test]
fn ids_that_no_node_can_have_are_refused_and_those_with_separators_are_found() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    let refused = [
        queue.put(Item::new("x").id("")),
        queue.put(Item::new("x").id("\0")),
        queue.put(Item::new("x").id("\u{7f}")),
    ];
    for refused in refused {
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    }
    assert!(matches!(queue.remove(""), Err(Error::Invalid { .. })));
    assert!(matches!(queue.contains(""), Err(Error::Invalid { .. })));
    let some = queue.put_many([("x", "good"), ("y", "")].map(|(item, id)| Item::new(item).id(id)));
    assert!(matches!(some, Err(Error::Invalid { .. })), "{some:?}");
    assert_eq!(queue.count().expect("answered"), 0, "all or none");
    queue.put(Item::new("x").id("gr\u{fc}n")).expect("put");
    assert_eq!(queue.remove("gr\u{fc}n").expect("answered"), 1);
}

#[test]
fn ids_with_the_same_node_name_stay_apart_and_curators_item_matches_each() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = queue(&client);
    let ids = ["ann/tax_2026", "ann_tax/2026", "ann|tax|2026", "ann_tax_2026"];
    queue.put_many(ids.map(|id| Item::new("x").id(id))).expect("put");
    assert!(!queue.contains("ann/tax/2026").expect("answered"));
    for id in ids {
        assert!(queue.contains(id).expect("answered"), "{id}");
        assert_eq!(queue.remove(id).expect("answered"), 1, "{id}");
        assert!(!queue.contains(id).expect("answered"), "{id}");
    }
    let of_curator = b"\0\x01\0\x01\x01\0\0\0\x01y\x02";
    for id in ids {
        let name = "/a/queue/queue-|ann_tax_2026|";
        client.create(name, of_curator, CreateMode::PersistentSequential).expect("created");
        assert_eq!(queue.remove(id).expect("answered"), 1, "{id}");
    }
}

/// Each of the items is either removed or taken, and counted once.
#[test]
fn removers_and_consumers_share_the_items() {
    const ITEMS: usize = 200;
    let env = TestEnv::new();
    let client = env.client();
    let ids = ["a", "b", "c", "d"];
    let all = (0..ITEMS).map(|number| (number.to_string(), ids[number % ids.len()]));
    queue(&client).put_many(all.map(|(item, id)| Item::new(item).id(id))).expect("put");
    let (removed, taken) = (AtomicUsize::new(0), AtomicUsize::new(0));
    thread::scope(|scope| {
        for _ in 0..2 {
            let (own, taken) = (queue(&env.client()), &taken);
            scope.spawn(move || {
                while let Some(_item) = own.try_take().expect("answered") {
                    taken.fetch_add(1, Ordering::SeqCst);
                }
            });
            for id in ids {
                let (own, removed) = (queue(&env.client()), &removed);
                scope.spawn(move || {
                    removed.fetch_add(own.remove(id).expect("answered"), Ordering::SeqCst);
                });
            }
        }
    });
    let (removed, taken) = (removed.into_inner(), taken.into_inner());
    figure("id queue: of 200 items removed, taken", (removed, taken));
    assert_eq!(removed + taken, ITEMS);
    assert_eq!(queue(&client).count().expect("answered"), 0);
}

#[test]
fn lost_replies_to_a_removal_are_reported_and_it_is_not_done_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let own = queue(&env.through(&proxy).connect().expect("serves"));
    own.put_many(
        [("0", "x"), ("1", "x"), ("2", "y"), ("3", "y")].map(|(item, id)| Item::new(item).id(id)),
    )
    .expect("put");
    proxy.drop_request(op::MULTI);
    assert_eq!(own.remove("x").expect("not done, so done again"), 2);
    proxy.drop_reply_to(op::MULTI);
    assert_eq!(own.remove("y").expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(own.count().expect("answered"), 0);
    proxy.drop_reply_to(op::CREATE);
    assert_eq!(
        own.put(Item::new("4").id("z")).expect_err("nobody can tell").applied(),
        Applied::Unknown
    );
    proxy.drop_reply_to(op::GET_CHILDREN2);
    assert_eq!(own.remove("z").expect("answered"), 1, "put once");
}

#[test]
fn id_queues_wait_are_cancelled_work_in_callbacks_and_keep_the_acl() {
    let env = TestEnv::new();
    let client = env.client();
    let own = queue(&client);
    let late = own.take_timeout(ms(30));
    assert!(is_late(&late), "{late:?}");
    let ended = cancelled(|| own.cancel(), || own.take_many(3));
    assert_recipe_error(ended, RecipeError::Cancelled);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    let waiting = {
        let own = own.clone();
        thread::spawn(move || take(&own).1)
    };
    thread::sleep(ms(30));
    queue(&env.client()).put(Item::new("x").id("there")).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "there");
    let callback = own.clone();
    in_callback(&client, move || {
        callback.put(Item::new("x").id("id")).expect("put");
        assert_eq!(callback.remove("id").expect("answered"), 1);
    });
    own.put_many([("x", "id"); 3].map(|(item, id)| Item::new(item).id(id))).expect("put");
    assert_eq!(own.remove("id").expect("answered"), 3);
    let ours = Queue::new(&we(&env), "/b/queue")
        .expect("legal")
        .kind(QueueKind::Id)
        .acl([Acl::creator_all()]);
    let name = ours.put(Item::new("x").id("id")).expect("put");
    assert_ours(&env, &["/b", "/b/queue", &format!("/b/queue/{name}")]);
}
