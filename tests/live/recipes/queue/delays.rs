//! Delay queues: no item before its time, the earliest first, and no polling.
//!
//! Covers the behaviour of these tests: Curator `TestDistributedDelayQueue`: all four
//! (`testLateAddition`, `testBasic`, `testSimple`, `testSorting`).

use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zookeeper_blocking::recipes::{Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Acl, Applied, Client, CreateMode, Error, RecipeError};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::locks::{TestEnv, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{assert_ours, await_children, children, in_callback, we};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

const HOUR: Duration = Duration::from_secs(3_600);

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal").kind(QueueKind::Delay)
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

fn take(queue: &Queue) -> String {
    text(&queue.take().expect("an item").data)
}

/// So many milliseconds after 1970: long ago.
fn past(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

/// Curator `testSorting`, `testSimple`.
#[test]
fn items_come_by_time_then_in_order_of_putting() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    // Times whose hex digits are fewer, or sort otherwise as text.
    let times = [9, 1, 0xffff_ffff, 16, 0x1_0000_0000, 2, 16, 9, 1 << 40, 0xa];
    for (number, time) in times.into_iter().enumerate() {
        let name = queue.put(Item::new(format!("{time} {number}")).due(past(time))).expect("put");
        assert_eq!(name, format!("queue-|{time:08X}|{number:010}"));
    }
    queue.put(Item::new("never").delay(HOUR)).expect("put");
    env.client()
        .create("/a/queue/queue-|junk|0000000001", "", CreateMode::Persistent)
        .expect("new");
    assert_eq!(queue.first_due().expect("answered"), Some(past(1)));
    assert_eq!(queue.count().expect("answered"), times.len() + 1);
    let mut wanted: Vec<_> = times.into_iter().enumerate().map(|(n, time)| (time, n)).collect();
    wanted.sort_unstable();
    let first = queue.take().expect("there");
    assert_eq!((text(&first.data), first.due), ("1 1".into(), Some(past(1))));
    let rest = queue.try_take_many(100).expect("answered");
    let rest: Vec<_> = rest.iter().map(|item| text(&item.data)).collect();
    let wanted: Vec<_> = wanted[1..].iter().map(|(time, n)| format!("{time} {n}")).collect();
    assert_eq!(rest, wanted);
    assert_eq!(queue.count().expect("answered"), 1);
}

/// Curator `testLateAddition`.
#[test]
fn wait_for_a_far_item_ends_with_an_earlier_one_and_asks_nothing_meanwhile() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let other = queue(&env.client());
    // The first take from a queue costs a write more.
    other.put("first").expect("put");
    take(&other);
    other.put(Item::new("never").delay(HOUR)).expect("put");
    let own = queue(&client);
    proxy.reset_counts();
    let waiting = thread::spawn(move || take(&own));
    let asked = || proxy.counts().to_client.ops.get(&op::GET_CHILDREN2).copied().unwrap_or(0);
    eventually("it waits", patience(), || asked() == 2);
    // More than one look at the clock.
    thread::sleep(ms(1_300));
    assert!(!waiting.is_finished());
    assert_eq!(proxy.counts().to_server.requests(), 3, "a sync, a list, and one with a watch");
    other.put(Item::new("late").due(SystemTime::now())).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "late");
    eventually("the watch is gone", patience(), || client.watch_count() == 0);
    assert_eq!(proxy.counts().to_server.requests(), 6, "list, read, delete, and nothing else");
    // Not the earliest: the wait goes on.
    let own = queue(&client);
    let waiting = thread::spawn(move || take(&own));
    eventually("it waits", patience(), || client.watch_count() == 1);
    other.put(Item::new("soon").delay(HOUR / 2)).expect("put");
    other.put(Item::new("sooner").delay(scaled(ms(200)))).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "sooner");
}

#[test]
fn take_waits_to_its_deadline_and_is_cancelled_whatever_is_to_come() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = queue(&client);
    queue.put(Item::new("never").delay(HOUR)).expect("put");
    let late = queue.take_timeout(ms(50));
    assert!(is_late(&late), "{late:?}");
    let late = self::queue(&client.with_timeout(ms(50))).take_many(3);
    assert!(is_late(&late), "{late:?}");
    let ended = cancelled(|| queue.cancel(), || queue.take());
    assert_recipe_error(ended, RecipeError::Cancelled);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    let callback = queue.clone();
    in_callback(&client, move || {
        callback.put(Item::new("now").delay(Duration::ZERO)).expect("put");
        assert_eq!(take(&callback), "now");
        callback.take_timeout(ms(20)).expect_err("none is due");
    });
    assert_eq!(queue.take_many(0).expect("nothing to do"), []);
}

#[test]
fn times_that_no_node_can_have_are_refused() {
    let env = TestEnv::new();
    let queue = queue(&env.client());
    for refused in [
        queue.put(Item::new("x").due(UNIX_EPOCH)),
        queue.put(Item::new("x").due(UNIX_EPOCH - HOUR)),
        queue.put(Item::new("x").delay(Duration::MAX)),
    ] {
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    }
    assert_eq!(
        queue.put_many([""; 0].map(|item| Item::new(item).delay(HOUR))).expect("nothing to do"),
        Vec::<String>::new()
    );
    assert_eq!(queue.count().expect("answered"), 0);
    assert_eq!(queue.first_due().expect("answered"), None);
    assert!(Queue::new(&env.client(), "/").is_err());
}

/// All wait for the same item: one has it, the others go on waiting.
#[test]
fn one_of_many_waiters_has_the_item_that_becomes_due() {
    let env = TestEnv::new();
    let clients: Vec<_> = (0..4).map(|_| env.client()).collect();
    let waiting: Vec<_> = clients
        .iter()
        .map(|client| {
            let own = queue(client);
            thread::spawn(move || take(&own))
        })
        .collect();
    await_children(&env, "/a", 1);
    let other = queue(&env.client());
    for number in 0..waiting.len() {
        other.put(Item::new(number.to_string()).delay(scaled(ms(100)))).expect("put");
        let done = || waiting.iter().filter(|waiter| waiter.is_finished()).count();
        eventually("another is served", patience(), || done() == number + 1);
    }
    let mut had: Vec<_> = waiting.into_iter().map(|w| w.join().expect("no panic")).collect();
    had.sort();
    assert_eq!(had, ["0", "1", "2", "3"]);
    for client in clients {
        eventually("no watch left", patience(), || client.watch_count() == 0);
    }
}

#[test]
fn waiter_goes_on_when_the_queue_was_removed_under_it() {
    let env = TestEnv::new();
    let own = queue(&env.client());
    own.put(Item::new("gone").delay(HOUR)).expect("put");
    let waiting = thread::spawn(move || take(&own));
    thread::sleep(ms(30));
    let other = env.client();
    other.delete_recursive("/a").expect("there");
    eventually("made again", patience(), || children(&env, "/a") == ["queue"]);
    queue(&other).put(Item::new("there").delay(ms(20))).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "there");
}

#[test]
fn lost_replies_are_reported_and_nothing_is_done_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let queue = queue(&env.through(&proxy).connect().expect("serves"));
    queue.put(Item::new("0").delay(Duration::ZERO)).expect("put");
    proxy.drop_reply_to(op::CREATE);
    let error = queue.put(Item::new("1").delay(Duration::ZERO)).expect_err("nobody can tell");
    assert_eq!(error.applied(), Applied::Unknown);
    assert_eq!(queue.count().expect("answered"), 2, "put once");
    proxy.drop_request(op::MULTI);
    assert_eq!(take(&queue), "0", "not done, so done again");
    proxy.drop_reply_to(op::MULTI);
    assert_eq!(queue.take().expect_err("nobody can tell").applied(), Applied::Unknown);
    assert_eq!(queue.count().expect("answered"), 0, "taken once");
    // Cut while it waits for an item's time.
    let own = queue.clone();
    queue.put(Item::new("never").delay(HOUR)).expect("put");
    let waiting = thread::spawn(move || take(&own));
    for _ in 0..4 {
        thread::sleep(ms(50));
        proxy.cut();
    }
    self::queue(&env.client()).put(Item::new("2").delay(ms(100))).expect("put");
    assert_eq!(waiting.join().expect("no panic"), "2");
}

#[test]
fn delay_queues_keep_the_acl() {
    let env = TestEnv::new();
    let ours = Queue::new(&we(&env), "/b/queue")
        .expect("legal")
        .kind(QueueKind::Delay)
        .acl([Acl::creator_all()]);
    let name = ours.put(Item::new("x").delay(Duration::ZERO)).expect("put");
    assert_ours(&env, &["/b", "/b/queue", &format!("/b/queue/{name}")]);
}
