//! Delay queues and id queues whose items are locked while they are processed.
//!
//! Covers the behaviour of these tests: Curator `TestDistributedDelayQueue` and
//! `TestDistributedIdQueue`, with the `lockPath` that the tests of its plain queue have
//! (`TestDistributedQueue.testSafetyBasic`, `testSafetyWithCrash`): `testBasic`, `testSimple`,
//! `testSorting`, `testLateAddition`; `testOrdering`, `testRequeue`, `testDeletingWithLock`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zookeeper_blocking::recipes::{LockingQueue, queue::HeldItem, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Acl, Applied, Client, CreateMode, Error, RecipeError, Version};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{assert_ours, await_children, children, in_callback, we};
use crate::support::wait::eventually;
use crate::support::wire::op;

const HOUR: Duration = Duration::from_secs(3_600);

fn delays(client: &Client) -> LockingQueue {
    LockingQueue::with_lock_path(client, "/a/queue", "/a/locks", QueueKind::Delay).expect("legal")
}

fn ids(client: &Client) -> LockingQueue {
    LockingQueue::with_lock_path(client, "/a/queue", "/a/locks", QueueKind::Id).expect("legal")
}

fn text(held: &HeldItem) -> String {
    String::from_utf8(held.data().to_vec()).expect("text")
}

#[track_caller]
fn assert_late<T: std::fmt::Debug>(result: zookeeper_blocking::Result<T>) {
    assert!(is_late(&result), "{result:?}");
}

/// Curator `testLateAddition`; and an item that another holds is nobody's next.
#[test]
#[ignore = "takes long; use scripts/test"]
fn wait_goes_by_the_first_item_that_nobody_holds_and_asks_nothing_meanwhile() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let other = delays(&env.client());
    other.put(Item::new("held").delay(Duration::ZERO)).expect("put");
    other.put(Item::new("never").delay(HOUR)).expect("put");
    let held = other.get().expect("due");
    let own = delays(&client);
    let get = || {
        let own = own.clone();
        thread::spawn(move || {
            let held = own.get().expect("in time");
            let data = text(&held);
            held.consume().expect("held");
            data
        })
    };
    proxy.reset_counts();
    let waiting = get();
    eventually("it waits", patience(), || client.watch_count() == 2);
    // More than one look at the clock.
    thread::sleep(ms(1_300));
    assert!(!waiting.is_finished());
    assert_eq!(proxy.counts().to_server.requests(), 5, "a sync, both lists, and both with watches");
    other.put(Item::new("late").due(SystemTime::now())).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "late");
    let waiting = get();
    eventually("it waits", patience(), || client.watch_count() == 2);
    let now = SystemTime::now();
    let items = [("later", 400), ("sooner", 200)];
    other.put_many(items.map(|(item, delay)| Item::new(item).due(now + ms(delay)))).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "sooner");
    assert_eq!(get().join().expect("no panic"), "later");
    // A released item wakes a consumer that waits for a later one.
    let waiting = get();
    held.release().expect("held");
    assert_eq!(waiting.join().expect("no panic"), "held");
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

/// Curator `testSafetyWithCrash`.
#[test]
fn item_of_a_dead_consumer_returns_of_either_sort() {
    let env = TestEnv::new();
    for is_delay in [true, false] {
        let proxy = env.proxy();
        let (client, session) = doomed(|| env.through(&proxy));
        let get = move |client: &Client| match is_delay {
            true => delays(client).get().expect("returned"),
            false => ids(client).get().expect("returned"),
        };
        match is_delay {
            true => delays(&client).put(Item::new("precious").delay(Duration::ZERO)).expect("put"),
            false => ids(&client).put(Item::new("precious").id("id")).expect("put"),
        };
        let held = get(&client);
        let other = env.client();
        let waiting = {
            let other = other.clone();
            thread::spawn(move || get(&other))
        };
        eventually("it waits", patience(), || other.watch_count() == 2);
        assert!(!waiting.is_finished());
        expire(&proxy, env.chroot.server(), &session);
        let again = waiting.join().expect("no panic");
        assert_eq!(text(&again), "precious");
        let consumed = held.consume();
        assert!(matches!(consumed, Err(Error::SessionExpired { .. })), "{consumed:?}");
        again.consume().expect("held");
        await_children(&env, "/a/queue", 0);
    }
}

/// Curator `testOrdering`, `testDeletingWithLock`.
#[test]
fn items_with_ids_are_in_order_and_one_that_is_held_is_not_removed() {
    let env = TestEnv::new();
    let (client, other) = (env.client(), env.client());
    let queue = ids(&client);
    // The directory of the holds is not there yet.
    queue.put(Item::new("0").id("x")).expect("put");
    assert_eq!(queue.remove("x").expect("answered"), 1);
    assert_eq!(queue.remove("x").expect("answered"), 0);
    queue
        .put_many(
            [("1", "a"), ("2", "b"), ("3", "a"), ("4", "c/d")]
                .map(|(item, id)| Item::new(item).id(id)),
        )
        .expect("put");
    let held = queue.get().expect("there");
    assert_eq!(
        (text(&held), held.item().id.as_deref(), held.item().due),
        ("1".into(), Some("a"), None)
    );
    assert_eq!(ids(&other).remove("a").expect("answered"), 1, "not the one that is held");
    assert!(queue.contains("a").expect("answered"));
    assert_eq!(ids(&other).remove("a").expect("answered"), 0);
    let second = queue.get().expect("there");
    assert_eq!(text(&second), "2");
    held.transaction().check("/a/queue", Version::Any).commit().expect("held still");
    held.release().expect("held");
    assert_eq!(queue.remove("a").expect("answered"), 1);
    assert_eq!(queue.remove("c/d").expect("answered"), 1);
    second.consume().expect("held");
    assert_eq!(queue.count().expect("answered"), 0);
    await_children(&env, "/a/locks", 0);
    assert!(matches!(queue.remove(""), Err(Error::Invalid { .. })));
    assert!(matches!(queue.put(Item::new("x").id("")), Err(Error::Invalid { .. })));
}

/// Each item is either removed or consumed, and counted once.
#[test]
fn removers_and_holders_share_the_items() {
    const ITEMS: usize = 200;
    let env = TestEnv::new();
    let names = ["a", "b", "c", "d"];
    let all = (0..ITEMS).map(|number| (number.to_string(), names[number % names.len()]));
    ids(&env.client()).put_many(all.map(|(item, id)| Item::new(item).id(id))).expect("put");
    let (removed, consumed) = (AtomicUsize::new(0), AtomicUsize::new(0));
    thread::scope(|scope| {
        // The holders wait for a removal, so that they cannot consume everything before it.
        let has_removed = || removed.load(Ordering::SeqCst) > 0;
        for _ in 0..2 {
            let (own, consumed) = (ids(&env.client()), &consumed);
            scope.spawn(move || {
                eventually("a first removal", patience(), has_removed);
                while let Some(held) = own.try_get().expect("answered") {
                    held.consume().expect("nobody takes it from under us");
                    consumed.fetch_add(1, Ordering::SeqCst);
                }
            });
        }
        for id in names {
            let (own, removed) = (ids(&env.client()), &removed);
            scope.spawn(move || {
                removed.fetch_add(own.remove(id).expect("answered"), Ordering::SeqCst);
            });
        }
    });
    // Those that the removers saw held, and whose holders saw no more that was free.
    let left = ids(&env.client()).try_get_many(ITEMS).expect("answered");
    let (removed, consumed) = (removed.into_inner(), consumed.into_inner());
    figure("locking id queue: of 200 items removed, consumed", (removed, consumed));
    assert_eq!(removed + consumed + left.len(), ITEMS);
    assert_eq!(children(&env, "/a/queue").len(), left.len());
}

#[test]
fn lost_replies_to_a_removal_beside_holders_are_reported_and_it_is_not_done_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let own = ids(&env.through(&proxy).connect().expect("serves"));
    own.put_many([("0", "x"), ("1", "x"), ("2", "y")].map(|(item, id)| Item::new(item).id(id)))
        .expect("put");
    own.get().expect("there").release().expect("held");
    proxy.drop_request(op::MULTI);
    assert_eq!(own.remove("x").expect("not done, so done again"), 2);
    proxy.drop_reply_to(op::MULTI);
    assert_eq!(own.remove("y").expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(own.count().expect("answered"), 0);
    await_children(&env, "/a/locks", 0);
}

/// As Curator's `ErrorMode.REQUEUE` writes it in a delay queue.
#[test]
fn item_that_was_put_back_without_its_time_is_due_at_once() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = delays(&client);
    queue.put(Item::new("due").due(UNIX_EPOCH + Duration::from_millis(5))).expect("put");
    let packed = b"\0\x01\0\x01\x01\0\0\0\x04back\x02";
    client.create("/a/queue/queue-", packed, CreateMode::PersistentSequential).expect("new");
    let held = queue.get().expect("there");
    assert_eq!((text(&held), held.item().due), ("back".into(), Some(UNIX_EPOCH)));
    held.consume().expect("held");
    assert_eq!(text(&queue.get().expect("there")), "due");
}

#[test]
fn waits_for_holds_end_and_are_cancelled_work_in_callbacks_and_keep_the_acl() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = delays(&client);
    queue.put(Item::new("never").delay(HOUR)).expect("put");
    assert_late(queue.get_timeout(ms(50)));
    assert_late(delays(&env.client().with_timeout(ms(50))).get_many(3));
    let ended = cancelled(|| queue.cancel(), || queue.get());
    assert_recipe_error(ended, RecipeError::Cancelled);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    let callback = queue;
    in_callback(&client, move || {
        callback.put(Item::new("now").delay(Duration::ZERO)).expect("put");
        let held = callback.get().expect("due");
        assert_late(callback.get_timeout(ms(20)));
        held.consume().expect("held");
    });
    for legal in [
        LockingQueue::with_lock_path(&client, "/a", "locks", QueueKind::Delay).map(drop),
        LockingQueue::with_lock_path(&client, "/", "/locks", QueueKind::Id).map(drop),
    ] {
        assert!(matches!(legal, Err(Error::Invalid { .. })), "{legal:?}");
    }
    let ours = we(&env).with_chroot("/not/there").expect("legal");
    let ids = LockingQueue::with_lock_path(&ours, "/queue", "/holds/of/it", QueueKind::Id)
        .expect("legal");
    let ids = ids.acl([Acl::creator_all()]);
    ids.put(Item::new("x").id("removed")).expect("put");
    assert_eq!(ids.remove("removed").expect("answered"), 1);
    let name = ids.put(Item::new("x").id("id")).expect("put");
    let held = ids.get().expect("there");
    let item = format!("/not/there/queue/{name}");
    let hold = format!("/not/there/holds/of/it/{name}");
    assert_ours(&env, &["/not/there/queue", "/not/there/holds/of/it", &item, &hold]);
    held.consume().expect("held");
}

#[test]
fn holds_are_not_to_lie_among_the_items() {
    let client = TestEnv::new().client();
    let queue = LockingQueue::with_lock_path(&client, "/queue", "/queue", QueueKind::Id).map(drop);
    assert!(matches!(queue, Err(Error::Invalid { .. })), "{queue:?}");
}

#[test]
fn delayed_item_whose_handler_always_fails_does_not_hold_up_the_others() {
    let env = TestEnv::new();
    let queue = delays(&env.client());
    queue.put(Item::new("bad").due(SystemTime::now() - ms(2_000))).expect("put");
    queue.put(Item::new("good").due(SystemTime::now() - ms(1_000))).expect("put");
    let consumer = queue.consumer(|item| if item.data() == b"bad" { Err("bad") } else { Ok(()) });
    let consumer = consumer.start().expect("a thread");
    eventually("the good one is consumed", patience(), || queue.count().expect("answered") == 1);
    consumer.close().expect("ran");
    assert_eq!(queue.get().expect("still there").data(), b"bad");
}
