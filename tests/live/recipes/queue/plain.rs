//! Queues: order, and each item is taken exactly once.
//!
//! Covers the behaviour of these tests: Kazoo `test_queue.py`: all twelve (`test_queue_validation`,
//! `test_empty_queue`, `test_queue`, `test_priority`; of the locking queue `test_queue_empty`,
//! `test_queue_validation`, `test_queue`, `test_priority`, `test_release`, `test_consume`,
//! `test_holds_lock`, `test_concurrent_execution`). Different here: a consumer that gets twice gets
//! two items. Curator `TestSimpleDistributedQueue.testHangFromContainerLoss`,
//! `TestDistributedQueue.testSafetyWithCrash`; its other queues are in `layouts`, `delays`, `ids`
//! and `holds`, what cuts do to all of them in `faults`.

use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{
    Acl, Applied, Client, Code, CreateMode, Error, RecipeError, Transaction, Version,
};

use crate::fixtures::clients;
use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{
    assert_ours, await_children, await_watching, children, in_callback, we,
};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal")
}

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/a/queue").expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

fn take(queue: &Queue) -> String {
    text(&queue.take().expect("an item").data)
}

#[track_caller]
fn assert_late<T: std::fmt::Debug>(result: zookeeper_blocking::Result<T>) {
    assert!(is_late(&result), "{result:?}");
}

// ---- Queue ----

#[test]
fn items_come_by_priority_then_in_order_under_kazoos_names() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    assert!(queue.try_take().expect("answered").is_none());
    assert_eq!(queue.count().expect("answered"), 0);
    assert_eq!(queue.put("first").expect("put"), "entry-100-0000000000");
    queue.put("second").expect("put");
    assert_eq!(queue.put(Item::new("urgent").priority(7)).expect("put"), "entry-007-0000000002");
    queue.put(Item::new("late").priority(999)).expect("put");
    let names = queue.put_many(["third", "fourth"]).expect("put");
    assert_eq!(names, ["entry-100-0000000004", "entry-100-0000000005"]);
    assert!(matches!(queue.put(Item::new("x").priority(1000)), Err(Error::Invalid { .. })));
    assert_eq!(queue.put_many([""; 0]).expect("nothing to do"), Vec::<String>::new());
    // A child with a foreign name is not an item.
    env.client().create("/a/queue/junk", "", CreateMode::Persistent).expect("new");
    assert_eq!(queue.count().expect("answered"), 6);
    let first = queue.try_take().expect("answered").expect("there");
    assert_eq!((text(&first.data), first.priority), ("urgent".into(), Some(7)));
    assert_eq!([take(&queue), take(&queue)], ["first", "second"]);
    let rest = queue.try_take_many(10).expect("answered");
    let rest: Vec<_> = rest.iter().map(|item| text(&item.data)).collect();
    assert_eq!(rest, ["third", "fourth", "late"]);
    assert_eq!(children(&env, "/a/queue"), ["junk"]);
}

#[test]
fn take_waits_for_an_item_to_its_deadline_and_is_cancelled() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = queue(&client);
    assert_late(queue.take_timeout(scaled(ms(100))));
    eventually("no watch left", patience(), || client.watch_count() == 0);
    let ended = cancelled(|| queue.cancel(), || queue.take());
    assert_recipe_error(ended, RecipeError::Cancelled);
    let waiting = thread::spawn(move || take(&queue));
    thread::sleep(ms(30));
    self::queue(&env.client()).put("there").expect("put");
    assert_eq!(waiting.join().expect("no panic"), "there");
}

/// Curator `testHangFromContainerLoss`.
#[test]
fn consumer_goes_on_when_the_queue_was_removed_under_it() {
    let env = TestEnv::new();
    let client = env.client();
    let waiting = {
        let queue = queue(&client);
        thread::spawn(move || take(&queue))
    };
    let held = {
        let queue = LockingQueue::new(&client, "/b/queue").expect("legal");
        thread::spawn(move || text(queue.get().expect("an item").data()))
    };
    await_children(&env, "/a", 1);
    await_children(&env, "/b/queue", 2);
    let other = env.client();
    other.delete_recursive("/a").expect("there");
    other.delete_recursive("/b").expect("there");
    thread::sleep(ms(50));
    assert!(!waiting.is_finished() && !held.is_finished());
    queue(&other).put("there").expect("put");
    LockingQueue::new(&other, "/b/queue").expect("legal").put("too").expect("put");
    assert_eq!(waiting.join().expect("no panic"), "there");
    assert_eq!(held.join().expect("no panic"), "too");
}

#[test]
fn lost_replies_to_puts_and_takes_are_reported_and_nothing_is_done_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let queue = queue(&env.through(&proxy).connect().expect("serves"));
    queue.put("0").expect("put");
    proxy.drop_reply_to(op::CREATE);
    assert_eq!(queue.put("1").expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(queue.count().expect("answered"), 2, "put once");
    proxy.drop_request(op::MULTI);
    assert_eq!(take(&queue), "0", "not done, so done again");
    proxy.drop_reply_to(op::GET_DATA);
    proxy.drop_reply_to(op::GET_CHILDREN2);
    queue.put("2").expect("put");
    assert_eq!(take(&queue), "1");
    proxy.drop_reply_to(op::MULTI);
    assert_eq!(queue.take().expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(queue.count().expect("answered"), 0, "taken once");
}

#[test]
fn lost_reply_to_a_transaction_names_the_call_and_the_queue() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let queue = queue(&env.through(&proxy).connect().expect("serves")).kind(QueueKind::Id);
    queue.put_many(["a", "b", "c", "d"].map(|id| Item::new("").id(id))).expect("put");
    type Call = fn(&Queue) -> Result<(), Error>;
    let calls: [(&str, Call); 4] = [
        ("take", |queue| queue.take().map(drop)),
        ("try_take", |queue| queue.try_take().map(drop)),
        ("take_many", |queue| queue.take_many(1).map(drop)),
        ("remove", |queue| queue.remove("d").map(drop)),
    ];
    for (name, call) in calls {
        proxy.drop_reply_to(op::MULTI);
        let error = call(&queue).expect_err("nobody can tell");
        let message = format!("{name} /a/queue: connection lost after the request was sent");
        assert_eq!(error.to_string(), message);
        // Programs may match on these fields.
        assert_eq!(error.at().map(|at| (at.op, &*at.path)), Some(("commit", "")));
    }
}

#[test]
fn acl_is_on_every_node() {
    let env = TestEnv::new();
    let client = we(&env);
    queue(&client).acl([Acl::creator_all()]).put("x").expect("put");
    let locking = LockingQueue::new(&client, "/a/locking").expect("legal");
    let locking = locking.acl([Acl::creator_all()]);
    locking.put("x").expect("put");
    let held = locking.get().expect("there");
    let name = held.path().rsplit('/').next().expect("a name").to_owned();
    let paths = ["/a/queue", "/a/locking", "/a/locking/entries", "/a/locking/taken"];
    assert_ours(&env, &paths);
    assert_ours(&env, &["/a/queue/entry-100-0000000000", held.path()]);
    assert_ours(&env, &[&format!("/a/locking/taken/{name}")]);
    held.release().expect("held");
    assert_code(queue(&env.client()).take(), Code::NoAuth);
}

// ---- LockingQueue ----

/// Kazoo `test_queue`, `test_priority`, `test_consume`, `test_release`, `test_holds_lock`.
#[test]
fn item_is_held_until_it_is_consumed_or_released() {
    let env = TestEnv::new();
    let (client, other) = (env.client(), env.client());
    let queue = locking(&client);
    assert!(queue.try_get().expect("answered").is_none());
    queue.put("one").expect("put");
    queue.put_many(["two", "three"]).expect("put");
    queue.put(Item::new("urgent").priority(0)).expect("put");
    assert_eq!(queue.count().expect("answered"), 4);
    let urgent = queue.get().expect("there");
    assert_eq!((text(urgent.data()), urgent.item().priority), ("urgent".into(), Some(0)));
    assert!(urgent.is_held());
    assert_eq!(children(&env, "/a/queue/taken"), ["entry-000-0000000003"]);
    let mark = client.get_data("/a/queue/taken/entry-000-0000000003").expect("there");
    assert_eq!((mark.0.len(), mark.1.ephemeral_owner), (32, client.session_id()));
    let one = locking(&other).get().expect("there");
    assert_eq!(text(one.data()), "one");
    let fence = urgent.fence();
    urgent.release().expect("held");
    let urgent = locking(&other).get().expect("there again");
    assert_eq!(text(urgent.data()), "urgent");
    assert!(urgent.fence() > fence);
    urgent.consume().expect("held");
    drop(one);
    await_children(&env, "/a/queue/taken", 0);
    assert_eq!(queue.count().expect("answered"), 3);
    let rest: Vec<_> = (0..3).map(|_| queue.try_get().expect("answered").expect("free")).collect();
    assert!(queue.try_get().expect("answered").is_none());
    assert_late(queue.get_timeout(ms(30)));
    let rest: Vec<_> = rest
        .into_iter()
        .map(|held| {
            let data = text(held.data());
            held.consume().expect("held");
            data
        })
        .collect();
    assert_eq!(rest, ["one", "two", "three"]);
    assert_eq!(children(&env, "/a/queue/entries"), Vec::<String>::new());
}

/// Kazoo `test_concurrent_execution`: a consumer that loses the race for an item tries the next.
#[test]
fn consumers_of_one_client_and_of_many_share_the_items() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = locking(&client);
    queue.put_many((0..40).map(|n| n.to_string())).expect("put");
    let had = Mutex::new(Vec::new());
    let start = Instant::now();
    thread::scope(|scope| {
        for number in 0..6 {
            let had = &had;
            let queue = if number < 3 { queue.clone() } else { locking(&env.client()) };
            scope.spawn(move || {
                while let Some(held) = queue.try_get().expect("answered") {
                    had.lock().expect("no panic").push(text(held.data()));
                    thread::yield_now();
                    held.consume().expect("held by nobody else");
                }
            });
        }
    });
    figure("locking queue: 40 items by 6 consumers", start.elapsed());
    let mut had = had.into_inner().expect("no panic");
    // An item that all who looked saw held may be left by those who went: none is lost.
    while let Some(held) = queue.try_get().expect("answered") {
        had.push(text(held.data()));
        held.consume().expect("held");
    }
    had.sort_by_key(|item| item.parse::<u32>().expect("a number"));
    assert_eq!(had, (0..40).map(|n| n.to_string()).collect::<Vec<_>>());
    await_children(&env, "/a/queue/taken", 0);
}

/// Curator `testSafetyWithCrash`.
#[test]
fn item_of_a_dead_consumer_returns() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let queue = locking(&client);
    queue.put("precious").expect("put");
    let held = queue.get().expect("there");
    let waiter = env.client();
    let waiting = {
        let other = locking(&waiter);
        thread::spawn(move || other.get().expect("returned"))
    };
    await_watching(&waiter, 1);
    assert!(!waiting.is_finished());
    expire(&proxy, env.chroot.server(), &session);
    let again = waiting.join().expect("no panic");
    assert_eq!(text(again.data()), "precious");
    eventually("told", patience(), || !held.is_held());
    let consumed = held.consume();
    assert!(matches!(consumed, Err(Error::SessionExpired { .. })), "{consumed:?}");
    again.consume().expect("held");
    assert_eq!(queue.count().expect("answered"), 0);
}

#[test]
fn lost_hold_is_reported_and_consumes_nothing() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = locking(&client);
    queue.put("x").expect("put");
    let held = queue.get().expect("there");
    client.create("/result", "", CreateMode::Persistent).expect("new");
    let done = held.transaction().set_data("/result", "half", Version::Any).commit();
    done.expect("held");
    client.delete("/a/queue/taken/entry-100-0000000000", Version::Any).expect("there");
    assert!(held.transaction().set_data("/result", "late", Version::Any).commit().is_err());
    assert_recipe_error(held.consume(), RecipeError::NotHeld);
    let held = queue.get().expect("still there");
    let more = Transaction::new().set_data("/none", "", Version::Any);
    assert_code(held.consume_with(more), Code::NoNode);
    await_children(&env, "/a/queue/taken", 0);
    let held = queue.get().expect("still there");
    let more = Transaction::new().set_data("/result", "whole", Version::Any);
    held.consume_with(more).expect("held");
    assert_eq!(client.get_data("/result").expect("there").0, b"whole");
    assert_eq!(queue.count().expect("answered"), 0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lost_answers_hold_an_item_once_and_leave_no_hold_behind() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = locking(&client);
    queue.put_many(["a", "b"]).expect("put");
    // The directory of the holds is there: else what is lost is a refusal.
    queue.get().expect("there").release().expect("held");
    for code in [op::MULTI, op::GET_DATA, op::GET_CHILDREN2] {
        proxy.drop_reply_to(code);
        let held = queue.get().expect("there");
        assert_eq!(text(held.data()), "a", "{code}");
        assert_eq!(children(&env, "/a/queue/taken").len(), 1);
        proxy.drop_reply_to(op::MULTI);
        held.release().expect("held");
        await_children(&env, "/a/queue/taken", 0);
    }
    // Both ends of a consumption.
    for (lost, left) in [(false, 1), (true, 0)] {
        let held = queue.get().expect("there");
        if lost {
            proxy.drop_reply_to(op::MULTI)
        } else {
            proxy.drop_request(op::MULTI)
        }
        held.consume().expect("held, and known to be done");
        assert_eq!(queue.count().expect("answered"), left);
        assert_eq!(children(&env, "/a/queue/taken").len(), 0);
    }
}

#[test]
fn queues_work_in_callbacks() {
    let env = TestEnv::new();
    let client = env.client();
    let own = client.clone();
    in_callback(&client, move || {
        queue(&own).put("x").expect("put");
        assert_eq!(take(&queue(&own)), "x");
        assert_late(queue(&own).take_timeout(ms(20)));
        let locking = LockingQueue::new(&own, "/a/locking").expect("legal");
        locking.put("y").expect("put");
        locking.get().expect("there").consume().expect("held");
        assert_late(locking.get_timeout(ms(20)));
    });
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

/// The list of items must fit into a reply. Otherwise the call fails at once.
#[test]
fn too_many_items_are_reported_and_can_be_taken_with_a_larger_limit() {
    let env = TestEnv::new();
    let small = clients::builder(&env.chroot.connect_string()).max_reply(20_000);
    let small = queue(&small.connect().expect("serves"));
    let large = queue(&env.client());
    for _ in 0..2 {
        large.put_many(["x"; 500]).expect("put");
    }
    for result in [small.take().map(drop), small.try_take().map(drop), small.count().map(drop)] {
        assert!(matches!(result, Err(Error::TooLarge { .. })), "{result:?}");
    }
    assert_eq!(large.try_take_many(5_000).expect("answered").len(), 1_000);
}

#[test]
// The borrowed forms are what is tested.
#[allow(clippy::needless_borrows_for_generic_args)]
fn put_takes_borrowed_and_owned_bytes() {
    struct Job;

    impl From<Job> for Item {
        fn from(_: Job) -> Self {
            Self::new("x")
        }
    }

    fn generic(queue: &Queue, item: impl Into<Item>) -> zookeeper_blocking::Result<String> {
        queue.put(item)
    }

    let env = TestEnv::new();
    let (queue, locking) = (queue(&env.client()), LockingQueue::new(&env.client(), "/l"));
    let (bytes, text) = (b"x".to_vec(), "x".to_owned());
    let shared = std::sync::Arc::<[u8]>::from(&bytes[..]);
    let puts = [
        queue.put(&bytes),
        queue.put_timeout(&text, patience()),
        queue.try_put(shared).map(Option::unwrap),
        queue.put(&"x"),
        queue.put([120]),
        queue.put(&[120]),
        queue.put(vec![120]),
        queue.put(Job),
        generic(&queue, "x"),
    ];
    let count = puts.map(|put| put.expect("put")).len();
    let taken = queue.take_many(100).expect("there");
    assert_eq!(taken.iter().filter(|item| item.data == b"x").count(), count);
    let locking = locking.expect("legal");
    locking.put(&text).expect("put");
    assert_eq!(locking.get().expect("there").data(), b"x");
}
