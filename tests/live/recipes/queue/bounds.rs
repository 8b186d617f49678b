//! Bounded queues: `put` waits while the queue is full, and never exceeds the bound.
//!
//! Covers the behaviour of these tests: Curator `TestBoundedDistributedQueue`: `testSimple`,
//! `testMulti`. Different here: the bound is kept exactly, which the transaction log shows.

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Acl, Applied, Client, CreateMode, Error, Permissions, RecipeError};

use crate::fixtures::clients;
use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{assert_ours, await_children, children, in_callback, we};
use crate::support::proxy::{Pick, Way};
use crate::support::server::Server;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

fn queue(client: &Client, most: usize) -> Queue {
    Queue::new(client, "/a/queue").expect("legal").max_items(most)
}

#[track_caller]
fn assert_late<T: std::fmt::Debug>(result: zookeeper_blocking::Result<T>) {
    assert!(is_late(&result), "{result:?}");
}

/// Curator `testSimple`.
#[test]
fn put_waits_while_the_queue_is_full_until_an_item_is_taken() {
    let env = TestEnv::new();
    let client = env.client();
    let ours = queue(&client, 2);
    ours.put("0").expect("room");
    assert!(ours.try_put("1").expect("answered").is_some());
    assert_eq!(ours.try_put("x").expect("answered"), None);
    assert_late(ours.put_timeout("x", scaled(ms(80))));
    eventually("no watch left", patience(), || client.watch_count() == 0);
    let waiting = {
        let own = ours.clone();
        thread::spawn(move || own.put("2").expect("room in time"))
    };
    eventually("it waits", patience(), || client.watch_count() == 1);
    assert!(!waiting.is_finished());
    let other = queue(&env.client(), 1_000);
    assert_eq!(other.take().expect("there").data, b"0");
    assert_eq!(waiting.join().expect("no panic"), "entry-100-0000000002");
    assert_eq!(ours.count().expect("answered"), 2);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    // Another bound, or none, is another's business.
    other.put("3").expect("room");
    Queue::new(&client, "/a/queue").expect("legal").put("4").expect("no bound");
    assert_eq!(ours.try_put("x").expect("answered"), None);
    assert_eq!(ours.take_many(9).expect("there").len(), 4);
    assert!(ours.try_put("5").expect("answered").is_some());
}

#[test]
fn wait_for_room_is_cancelled_outlives_the_session_and_the_queue_itself() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let ours = queue(&client, 1);
    ours.put("0").expect("room");
    let ended = cancelled(|| ours.cancel(), || ours.put("x"));
    assert_recipe_error(ended, RecipeError::Cancelled);
    let put = |item: &'static str| {
        let own = ours.clone();
        thread::spawn(move || own.put(item).expect("room in time"))
    };
    let waiting = put("1");
    eventually("it waits", patience(), || client.watch_count() == 1);
    expire(&proxy, env.chroot.server(), &session);
    eventually("it waits in the next session", patience(), || {
        client.session_id() != session.id() && client.watch_count() == 1
    });
    assert!(!waiting.is_finished());
    queue(&env.client(), 1).take().expect("there");
    waiting.join().expect("no panic");
    let waiting = put("2");
    eventually("it waits", patience(), || client.watch_count() == 1);
    env.client().delete_recursive("/a").expect("there");
    waiting.join().expect("no panic");
    assert_eq!(ours.take().expect("there").data, b"2");
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn several_items_are_put_when_there_is_room_for_all_and_more_than_that_never() {
    let env = TestEnv::new();
    let ours = queue(&env.client(), 3);
    assert!(matches!(ours.put_many(["x"; 4]), Err(Error::Invalid { .. })));
    assert!(matches!(queue(&env.client(), 0).put("x"), Err(Error::Invalid { .. })));
    assert_eq!(ours.put_many(["0", "1"]).expect("room").len(), 2);
    assert_eq!(ours.try_put_many(["x"; 2]).expect("answered"), None);
    let hurried = queue(&env.client().with_timeout(ms(50)), 3);
    assert_late(hurried.put_many(["x"; 2]));
    assert!(ours.try_put(Item::new("2").priority(7)).expect("answered").is_some());
    assert_late(ours.put_timeout(Item::new("x").priority(7), ms(50)));
    assert_eq!(ours.put_many([""; 0]).expect("nothing to do"), Vec::<String>::new());
    let waiting = {
        let own = ours.clone();
        thread::spawn(move || own.put_many(["3", "4"]).expect("room in time"))
    };
    ours.take().expect("there");
    thread::sleep(ms(50));
    assert!(!waiting.is_finished(), "room for one only");
    ours.take().expect("there");
    waiting.join().expect("no panic");
    assert_eq!(ours.count().expect("answered"), 3);
}

#[test]
fn put_that_another_was_faster_than_keeps_the_bound() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    client.ensure_path("/a/queue").expect("missing");
    let (ours, theirs) = (queue(&client, 2), queue(&other, 2));
    // After the look, which found room.
    proxy.before(Way::ToServer, Pick::AnyOp, 3, move || {
        theirs.put_many(["0", "1"]).expect("room");
    });
    assert_eq!(ours.try_put("2").expect("answered"), None);
    assert_eq!(ours.count().expect("answered"), 2);
}

/// Children with foreign names are not items, and the node's data belongs to other clients.
#[test]
fn foreign_children_do_not_count_and_the_data_of_the_node_stay() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/queue").expect("made");
    client.set_data("/a/queue", "10.0.0.7", zookeeper_blocking::Version::Any).expect("there");
    for name in ["junk", "queue-0000000001", "lock"] {
        client.create(&format!("/a/queue/{name}"), "", CreateMode::Persistent).expect("new");
    }
    let ours = queue(&client, 2);
    for _ in 0..2 {
        ours.put("x").expect("room");
        eventually("no watch left", patience(), || client.watch_count() == 0);
    }
    assert_eq!(ours.try_put("x").expect("answered"), None);
    assert_late(ours.put_timeout("x", ms(50)));
    ours.take().expect("there");
    assert!(ours.try_put("x").expect("answered").is_some());
    assert_eq!(client.get_data("/a/queue").expect("there").0, b"10.0.0.7");
}

/// Each sort of queue, full with two.
#[test]
fn all_sorts_of_queues_have_a_bound() {
    let env = TestEnv::new();
    let client = env.client();
    let soon = Duration::ZERO;
    let due = std::time::SystemTime::now();
    let curator = Queue::new(&client, "/curator").expect("legal").kind(QueueKind::CuratorPriority);
    let simple = Queue::new(&client, "/simple").expect("legal").kind(QueueKind::Simple);
    for queue in [curator.max_items(2), simple.max_items(2)] {
        queue.put_many(["0", "1"]).expect("room");
        assert_eq!(queue.try_put("x").expect("answered"), None);
    }
    let delay = Queue::new(&client, "/delay").expect("legal").kind(QueueKind::Delay).max_items(2);
    assert_eq!(
        delay.put_many(["0"].map(|item| Item::new(item).delay(soon))).expect("room").len(),
        1
    );
    assert!(delay.try_put(Item::new("1").delay(soon)).expect("answered").is_some());
    assert_eq!(delay.try_put(Item::new("x").delay(soon)).expect("answered"), None);
    assert_eq!(delay.try_put(Item::new("x").due(due)).expect("answered"), None);
    assert_eq!(
        delay.try_put_many(["x"].map(|item| Item::new(item).delay(soon))).expect("answered"),
        None
    );
    assert_late(delay.put_timeout(Item::new("x").delay(soon), ms(30)));
    assert_late(delay.put_timeout(Item::new("x").due(due), ms(30)));
    delay.take().expect("due");
    delay.put_timeout(Item::new("2").due(due), patience()).expect("room");
    let ids = Queue::new(&client, "/ids").expect("legal").kind(QueueKind::Id).max_items(2);
    ids.put(Item::new("0").id("a")).expect("room");
    assert!(ids.try_put(Item::new("1").id("b")).expect("answered").is_some());
    assert_eq!(ids.try_put(Item::new("x").id("c")).expect("answered"), None);
    assert_eq!(
        ids.try_put_many([("x", "c")].map(|(item, id)| Item::new(item).id(id))).expect("answered"),
        None
    );
    assert_late(ids.put_timeout(Item::new("x").id("c"), ms(30)));
    // An item that is removed makes room as well.
    let waiting = {
        let own = ids.clone();
        thread::spawn(move || own.put(Item::new("2").id("c")).expect("room in time"))
    };
    eventually("it waits", patience(), || client.watch_count() == 1);
    assert_eq!(ids.remove("b").expect("answered"), 1);
    waiting.join().expect("no panic");
    for (locking, items) in [
        (LockingQueue::new(&client, "/locking").expect("legal"), "/locking/entries"),
        (
            LockingQueue::with_lock_path(&client, "/held", "/locks", QueueKind::CuratorPriority)
                .expect("legal"),
            "/held",
        ),
    ] {
        let locking = locking.max_items(2);
        locking.put_many(["0", "1"]).expect("room");
        let held = locking.get().expect("there");
        assert_eq!(locking.try_put("x").expect("answered"), None, "held items count");
        assert_late(locking.put_timeout("x", ms(30)));
        held.consume().expect("held");
        locking.put("2").expect("room");
        await_children(&env, items, 2);
    }
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

/// Curator `testMulti`. Judged by the log of the server: how many there were at each zxid.
#[test]
#[ignore = "takes long; use scripts/test"]
fn queue_is_never_larger_than_its_bound_with_many_who_put_and_take() {
    const MOST: usize = 5;
    const PUTTERS: usize = 6;
    const EACH: usize = 40;
    const FULL: usize = 10;
    let server = Server::start();
    let connect = || clients::connect(&server.connect_string()).expect("serves");
    let had = Mutex::new(Vec::new());
    let left = AtomicUsize::new(PUTTERS * EACH);
    let start = Instant::now();
    thread::scope(|scope| {
        for who in 0..PUTTERS {
            let own = queue(&connect().with_timeout(patience() * 6), MOST);
            scope.spawn(move || {
                for n in 0..EACH / 2 {
                    own.put(format!("{who} {n}")).expect("room in time");
                    let items = [Item::new(format!("{who} {n} again")).priority(5)];
                    own.put_many(items).expect("room in time");
                }
            });
        }
        // The queue is full at least so often, however fast the others take.
        let first = queue(&connect(), MOST);
        for _ in 0..FULL {
            eventually("the queue is full", patience(), || {
                first.count().expect("answered") >= MOST
            });
            had.lock().expect("no panic").push(first.take().expect("there").data);
            left.fetch_sub(1, Ordering::SeqCst);
        }
        for _ in 0..2 {
            let (own, had, left) = (queue(&connect(), MOST), &had, &left);
            scope.spawn(move || {
                while left.load(Ordering::SeqCst) > 0 {
                    for item in own.try_take_many(2).expect("answered") {
                        had.lock().expect("no panic").push(item.data);
                        left.fetch_sub(1, Ordering::SeqCst);
                    }
                }
            });
        }
    });
    figure("bounded queue: 240 items by 6 through 5 places", start.elapsed());
    let had = had.into_inner().expect("no panic");
    assert_eq!(had.iter().collect::<HashSet<_>>().len(), PUTTERS * EACH);
    let (mut now, mut largest, mut full) = (0_usize, 0, 0);
    for txn in server.transactions() {
        for change in txn.changes.iter().filter(|c| c.path.starts_with("/a/queue/entry-")) {
            match change.op {
                op::CREATE => now += 1,
                op::DELETE => now -= 1,
                other => panic!("{other}"),
            }
        }
        largest = largest.max(now);
        full += usize::from(now == MOST);
    }
    assert_eq!(now, 0);
    assert!(full >= FULL, "the log shows it full {full} times");
    assert_eq!(largest, MOST);
}

#[test]
fn lost_replies_to_a_bounded_put_are_reported_and_nothing_is_put_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let ours = queue(&env.through(&proxy).connect().expect("serves"), 9);
    ours.put("0").expect("room");
    proxy.drop_reply_to(op::MULTI);
    assert_eq!(ours.put("1").expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(ours.count().expect("answered"), 2, "put once");
    proxy.drop_reply_to(op::GET_DATA);
    ours.put("2").expect("room");
    assert_eq!(ours.count().expect("answered"), 3);
}

/// Each item that is taken wakes those who wait for room, once.
#[test]
fn those_who_wait_for_room_ask_only_when_something_changed() {
    const WAITING: usize = 4;
    let env = TestEnv::new();
    let proxy = env.proxy();
    // Equal reads that are merged would count as one.
    let client = env.through(&proxy).merge_reads(false).connect().expect("serves");
    let ours = queue(&client, 1);
    ours.put("x").expect("room");
    proxy.reset_counts();
    let waiting: Vec<_> = (0..WAITING)
        .map(|_| {
            // Clones of one handle would wait behind each other, with one watch.
            let own = queue(&client, 1);
            thread::spawn(move || own.put("y").expect("room in time"))
        })
        .collect();
    eventually("all wait", patience(), || client.watch_count() == WAITING);
    thread::sleep(ms(200));
    assert_eq!(
        proxy.counts().to_server.requests(),
        4 * WAITING,
        "the ACL, a sync, a look and a list each"
    );
    let other = Queue::new(&env.client(), "/a/queue").expect("legal");
    for _ in 0..=WAITING {
        other.take().expect("one of them");
    }
    for waiting in waiting {
        waiting.join().expect("no panic");
    }
    assert_eq!(other.count().expect("answered"), 0);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn bounded_queues_work_in_callbacks_and_keep_the_acl() {
    let env = TestEnv::new();
    let client = env.client();
    let own = queue(&client, 1);
    in_callback(&client, move || {
        own.put("x").expect("room");
        assert_late(own.put_timeout("y", ms(20)));
        own.take().expect("there");
        own.put("y").expect("room");
    });
    let ours = Queue::new(&we(&env), "/b/queue").expect("legal").max_items(3);
    let name = ours.acl([Acl::creator_all()]).put("x").expect("room");
    assert_ours(&env, &["/b", "/b/queue", &format!("/b/queue/{name}")]);
    // A client that may create items, but not write their parent, gets an error.
    let others = Permissions::READ | Permissions::CREATE;
    let create = zookeeper_blocking::op::Create::new("/c").acl([Acl::world(others)]);
    client.call(create).expect("new");
    let ours = Queue::new(&client, "/c").expect("legal");
    ours.put("x").expect("put");
    assert_code(ours.max_items(3).put("x"), zookeeper_blocking::Code::NoAuth);
    assert_eq!(children(&env, "/c").len(), 1);
}
