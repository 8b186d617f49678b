//! Items come at their time, and a consumer pauses after failures.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zookeeper_blocking::recipes::queue::{Consumer, ErrorMode, HeldItem, Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Client, Permissions, Version};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, children, ms, patience};
use crate::in_virtual_time;
use crate::support::wait::eventually;

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/a/queue").expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

#[track_caller]
fn next(items: &Receiver<String>) -> String {
    items.recv_timeout(patience()).expect("an item")
}

/// Starts a consumer that reports each item, fails, and puts the item back.
fn failing(queue: &LockingQueue) -> (Consumer, Receiver<String>) {
    let (sender, items) = channel();
    let consumer = queue.consumer(move |item| {
        // The test may have stopped receiving.
        let _ = sender.send(text(item.data()));
        Err("on purpose")
    });
    let consumer = consumer.error_mode(ErrorMode::Requeue).on_error(|_| {});
    (consumer.start().expect("a thread"), items)
}

#[test]
fn item_that_cannot_be_taken_out_is_not_worked_on_without_a_pause() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let queue = locking(&client);
        queue.put("item").expect("put");
        let no_delete = Permissions::READ | Permissions::WRITE | Permissions::CREATE;
        let entries = "/a/queue/entries";
        client.set_acl(entries, [Acl::world(no_delete)], Version::Any).expect("open");
        let (sender, receiver) = channel();
        let consumer = queue.consumer(move |_| sender.send(())).on_error(|_| {}).start();
        let consumer = consumer.expect("a thread");
        receiver.recv_timeout(patience()).expect("worked on");
        thread::sleep(patience());
        // The pauses grow from 100 ms. Without them it is hundreds.
        let times = receiver.try_iter().count();
        assert!((2..=20).contains(&times), "{times} times more");
        drop(consumer);
    });
}

#[test]
fn consumer_pauses_when_all_that_is_left_has_failed_before() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = locking(&env.client());
        queue.put_many(["bad one", "bad two"]).expect("put");
        let (consumer, items) = failing(&queue);
        next(&items);
        thread::sleep(patience());
        // The pauses grow from 100 ms. Without them it is hundreds.
        let times = items.try_iter().count();
        assert!((2..=40).contains(&times), "{times} times more");
        drop(consumer);
    });
}

#[test]
fn consumers_that_give_each_other_a_bad_item_pause_too() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (one, other) = (locking(&env.client()), locking(&env.client()));
        let (first, seen) = failing(&one);
        let (second, also_seen) = failing(&other);
        one.put("bad").expect("put");
        thread::sleep(patience());
        // The pauses of each grow from 100 ms. Without them it is hundreds.
        let times = seen.try_iter().count() + also_seen.try_iter().count();
        assert!((2..=40).contains(&times), "{times} times");
        drop((first, second));
    });
}

#[test]
fn consumer_pauses_although_the_numbers_have_started_again() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let queue = locking(&client);
        let entries = "/a/queue/entries";
        let delete_all = || {
            let names = children(&env, entries).into_iter();
            names.fold(client.transaction(), |all, name| {
                all.delete(format!("{entries}/{name}"), Version::Any)
            })
        };
        queue.put_many(["old"; 500]).expect("put");
        delete_all().commit().expect("deleted");
        queue.put("bad").expect("put");
        let (_consumer, items) = failing(&queue);
        assert_eq!([next(&items), next(&items)], ["bad", "bad"]);
        eventually("deleted", patience(), || {
            delete_all().delete(entries, Version::Any).commit().is_ok()
        });
        queue.put("bad too").expect("put");
        while next(&items) != "bad too" {}
        thread::sleep(patience());
        let calls = items.try_iter().count();
        assert!((2..=20).contains(&calls), "{calls} calls");
    });
}

#[test]
fn consumer_that_pauses_does_not_run_once_the_client_is_closed() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        locking(&client).put("bad").expect("put");
        let (consumer, items) = failing(&locking(&client));
        // Then it pauses for 3.2 s.
        (0..7).for_each(|_| drop(next(&items)));
        thread::sleep(PROMPTLY);
        client.close().expect("closed");
        assert!(!consumer.is_running());
    });
}

/// Curator `testBasic`.
#[test]
fn no_item_comes_before_its_time() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = Queue::new(&env.client(), "/a/queue").expect("legal").kind(QueueKind::Delay);
        let delay = ms(3_000);
        let before = SystemTime::now();
        queue.put_many(["a", "b"].map(|item| Item::new(item).delay(delay))).expect("put");
        let early = (queue.try_take(), queue.try_take_many(5));
        assert_eq!((early.0.expect("answered"), early.1.expect("answered")), (None, vec![]));
        let some = queue.take_many(5).expect("in time");
        assert_eq!(some.iter().map(|item| text(&item.data)).collect::<Vec<_>>(), ["a", "b"]);
        let now = SystemTime::now();
        assert!((before + delay..before + delay + PROMPTLY).contains(&now), "{before:?}, {now:?}");
        let due = some[0].due.expect("has one");
        assert!(due >= before + delay && due <= now);
        // To a millisecond.
        for number in 0..40 {
            let due = SystemTime::now()
                + Duration::from_micros(PROMPTLY.as_micros() as u64 + 500 * number + 1);
            queue.put(Item::new("x").due(due)).expect("put");
            queue.take().expect("in time");
            assert!(SystemTime::now() >= due, "early");
        }
    });
}

/// Curator `testBasic`, `testSorting`.
#[test]
fn no_item_is_held_before_its_time_and_the_earliest_is_first() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let queue = LockingQueue::with_lock_path(&client, "/a/queue", "/a/locks", QueueKind::Delay)
            .expect("legal");
        let text = |held: &HeldItem| text(held.data());
        let past = |ms| UNIX_EPOCH + Duration::from_millis(ms);
        queue.put(Item::new("second").due(past(16))).expect("put");
        queue.put(Item::new("never").delay(HOUR)).expect("put");
        queue.put(Item::new("first").due(past(9))).expect("put");
        let due = SystemTime::now() + LIMIT;
        queue.put(Item::new("soon").due(due)).expect("put");
        let some = queue.try_get_many(9).expect("answered");
        assert_eq!(some.iter().map(text).collect::<Vec<_>>(), ["first", "second"]);
        assert_eq!(
            (some[0].item().due, some[0].item().id.as_deref(), some[0].item().priority),
            (Some(past(9)), None, None)
        );
        assert!(queue.try_get().expect("answered").is_none());
        let soon = queue.get().expect("in time");
        assert!(SystemTime::now() >= due, "before its time");
        assert_eq!(text(&soon), "soon");
        // What comes back is in its old place.
        for held in some {
            held.release().expect("held");
        }
        assert_eq!(text(&queue.get().expect("there")), "first");
        soon.consume().expect("held");
        assert_eq!(queue.count().expect("answered"), 3);
        assert_eq!(queue.first_due().expect("answered"), Some(past(9)));
    });
}

#[test]
fn item_that_is_due_while_the_session_ends_is_taken_in_the_next() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let (client, session) = env.doomed(&proxy);
        let queue = Queue::new(&client, "/queue").expect("legal").kind(QueueKind::Delay);
        let delay = LIMIT;
        queue.put(Item::new("item").delay(delay)).expect("put");
        let taking = thread::spawn(move || queue.take());
        eventually("it waits", patience(), || client.watch_count() == 1);
        proxy.refuse();
        proxy.cut();
        // It is due then, and cannot be read.
        thread::sleep(delay + PROMPTLY);
        env.expire(&proxy, session);
        assert_eq!(taking.join().expect("no panic").expect("an item").data, b"item");
    });
}

/// Places that are 8 s apart cause the longest pause after a wait for room.
#[test]
fn put_with_a_short_timeout_gets_the_room_that_comes_in_time() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy().near();
        let client = env.through(&proxy).connect().expect("serves");
        let jobs = Queue::new(&client, "/jobs").expect("legal").max_items(1);
        let consumer = Queue::new(&env.client(), "/jobs").expect("legal");
        jobs.put("job").expect("room");
        for timeout in [patience(), ms(600)] {
            thread::sleep(ms(8_000));
            let put = thread::scope(|scope| {
                let put = scope.spawn(|| jobs.put_timeout("job", timeout));
                thread::sleep(ms(300));
                consumer.take().expect("one item");
                put.join().expect("no panic")
            });
            put.expect("there is room");
        }
    });
}
