//! Consumers: threads that process the items of queues.
//!
//! Covers the behaviour of these tests: Curator `TestDistributedQueue`: `testErrorMode`,
//! `testRetryAfterFailure_Curator56`, `testSafetyBasic`, `testFlush` (nothing is left to be
//! flushed), `testNoDuplicateProcessing`; `TestDistributedPriorityQueue.testMinItemsBeforeRefresh`
//! (a batch is worked on in its order); `TestDistributedIdQueue.testRequeue`.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::{
    LockingQueue, Queue, queue::Consumer, queue::ConsumerError, queue::ErrorMode, queue::HeldItem,
    queue::Item, queue::QueueKind,
};
use zookeeper_blocking::{Applied, Client, CreateMode, Error, RecipeError, Transaction, Version};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::{await_children, await_watching, children};
#[cfg(target_os = "linux")]
use crate::support::process::spawn_until_blocked;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

type Refusal = Box<dyn std::error::Error + Send + Sync>;

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/a/queue").expect("legal")
}

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/a/queue").expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

#[track_caller]
fn next(heard: &Receiver<String>) -> String {
    heard.recv_timeout(patience()).expect("in time")
}

/// A handler that reports each item to the test. It fails for items that begin with "bad", and
/// panics for those that begin with "panic".
fn send_data_to(
    sender: Sender<String>,
) -> impl FnMut(&[u8]) -> Result<(), Refusal> + Send + 'static {
    move |data| {
        let data = text(data);
        sender.send(data.clone())?;
        assert!(!data.starts_with("panic"), "on purpose");
        if data.starts_with("bad") { Err(data.into()) } else { Ok(()) }
    }
}

/// Hears of the handler's failures by the name of the node, of others by what they are.
fn listener(sender: Sender<String>) -> impl FnMut(&ConsumerError) + Send + 'static {
    move |error| {
        let words = match error {
            ConsumerError::Handler { node, source, .. } => {
                format!("{}: {source}", node.rsplit('/').next().expect("a name"))
            }
            other => other.to_string(),
        };
        // The test may have stopped receiving.
        let _ = sender.send(words);
    }
}

fn start(queue: &LockingQueue, mode: ErrorMode) -> (Consumer, Receiver<String>, Receiver<String>) {
    let (sender, heard) = channel();
    let (complain, complaints) = channel();
    let mut work = send_data_to(sender);
    let consumer = queue.consumer(move |item| work(item.data()));
    let consumer = consumer.error_mode(mode).on_error(listener(complain));
    (consumer.start().expect("a thread"), heard, complaints)
}

#[test]
fn items_are_worked_on_in_order_and_taken_out_then() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = locking(&client);
    queue.put_many(["1", "2"]).expect("put");
    queue.put(Item::new("0").priority(1)).expect("put");
    let (consumer, heard, complaints) = start(&queue, ErrorMode::Requeue);
    assert_eq!([next(&heard), next(&heard), next(&heard)], ["0", "1", "2"]);
    await_children(&env, "/a/queue/entries", 0);
    // It waits for more, and asks nothing meanwhile.
    eventually("it waits", patience(), || client.watch_count() == 1);
    // A cancel of the queue's is none of its business.
    queue.cancel();
    locking(&env.client()).put("3").expect("put");
    assert_eq!(next(&heard), "3");
    await_children(&env, "/a/queue/entries", 0);
    assert!(consumer.is_running());
    assert_eq!(consumer.path(), "/a/queue");
    consumer.close().expect("done");
    eventually("no watch left", patience(), || client.watch_count() == 0);
    queue.put("4").expect("put");
    assert!(heard.recv_timeout(ms(100)).is_err(), "closed");
    assert!(complaints.try_recv().is_err());
    await_children(&env, "/a/queue/taken", 0);
}

/// Curator `testErrorMode`, `testRetryAfterFailure_Curator56`.
#[test]
fn item_that_the_handler_fails_with_goes_to_the_end_or_out() {
    let env = TestEnv::new();
    let queue = locking(&env.client());
    queue.put_many(["bad", "panic", "good"].map(|item| Item::new(item).priority(7))).expect("put");
    queue.put(Item::new("last").priority(8)).expect("put");
    // A client that holds the last item keeps the consumer from reaching the same items again.
    let blocker = LockingQueue::new(&env.client(), "/a/queue").expect("legal");
    let (go, gone) = channel::<()>();
    let (sender, heard) = channel();
    let (complain, complaints) = channel();
    let mut work = send_data_to(sender);
    let consumer = queue.consumer(move |item: &HeldItem| {
        let done = work(item.data());
        gone.recv().expect("the test lives");
        done
    });
    let consumer = consumer.on_error(listener(complain)).start().expect("a thread");
    assert_eq!(next(&heard), "bad");
    go.send(()).expect("waits");
    // A handler that panics reports the item before it would wait.
    assert_eq!(next(&heard), "panic");
    assert_eq!(next(&complaints), "entry-007-0000000000: bad");
    assert_eq!(next(&complaints), "entry-007-0000000001: the handler panicked");
    assert_eq!(next(&heard), "good");
    eventually("put to the end, of its priority", patience(), || {
        children(&env, "/a/queue/entries")
            == [
                "entry-007-0000000002",
                "entry-007-0000000004",
                "entry-007-0000000005",
                "entry-008-0000000003",
            ]
    });
    go.send(()).expect("waits");
    assert_eq!(next(&heard), "bad", "again");
    let late = consumer.close_timeout(ms(50));
    assert!(is_late(&late), "{late:?}");
    go.send(()).expect("waits");
    eventually("nothing is begun any more", patience(), || {
        children(&env, "/a/queue/taken").is_empty()
            && children(&env, "/a/queue/entries").contains(&"entry-007-0000000006".into())
    });
    assert_eq!(blocker.count().expect("answered"), 3);
    let (consumer, heard, complaints) = start(&queue, ErrorMode::Delete);
    assert_eq!([next(&heard), next(&heard), next(&heard)], ["panic", "bad", "last"]);
    await_children(&env, "/a/queue/entries", 0);
    consumer.close().expect("done");
    assert_eq!(complaints.try_iter().count(), 2);
}

/// And what is begun is done.
#[test]
#[cfg(target_os = "linux")]
fn close_waits_for_the_item_in_work_and_lets_the_others_go() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = locking(&client);
    queue.put_many(["1", "2", "3"]).expect("put");
    let (sender, heard) = channel();
    let (go, gone) = channel::<()>();
    let consumer = queue.consumer(move |item: &HeldItem| {
        sender.send(text(item.data()))?;
        gone.recv()?;
        Ok::<_, Refusal>(())
    });
    let consumer = consumer.batch(3).start().expect("a thread");
    assert_eq!(next(&heard), "1");
    assert_eq!(children(&env, "/a/queue/taken").len(), 3, "a batch");
    let closing = spawn_until_blocked(move || consumer.close_timeout(patience()));
    thread::sleep(ms(50));
    assert!(!closing.is_finished());
    go.send(()).expect("waits");
    closing.join().expect("no panic").expect("done");
    await_children(&env, "/a/queue/taken", 0);
    assert_eq!(children(&env, "/a/queue/entries").len(), 2);
    assert!(heard.try_recv().is_err());
    // Closed within its own handler it does not wait for itself.
    let own: Arc<Mutex<Option<Consumer>>> = Arc::default();
    let (sender, heard) = channel();
    let handle = own.clone();
    let consumer = queue.consumer(move |item: &HeldItem| {
        let consumer = loop {
            if let Some(consumer) = handle.lock().expect("no panic").take() {
                break consumer;
            }
        };
        sender.send((text(item.data()), consumer.close()))?;
        Ok::<_, Refusal>(())
    });
    *own.lock().expect("no panic") = Some(consumer.start().expect("a thread"));
    let (item, closed) = heard.recv_timeout(patience()).expect("in time");
    assert_eq!(item, "2");
    closed.expect("does not wait");
    await_children(&env, "/a/queue/entries", 1);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    // A drop closes the consumer without a result.
    let (consumer, heard, _complaints) = start(&queue, ErrorMode::Delete);
    assert_eq!(next(&heard), "3");
    drop(consumer);
    await_children(&env, "/a/queue/entries", 0);
    queue.put("4").expect("put");
    eventually("no watch left", patience(), || client.watch_count() == 0);
    assert!(heard.recv_timeout(ms(50)).is_err());
}

#[test]
fn consumer_continues_in_the_next_session_and_reports_an_item_that_it_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let queue = locking(&client);
    let (sender, heard) = channel();
    let (go, gone) = channel::<()>();
    let (complain, complaints) = channel();
    let consumer = queue.consumer(move |item: &HeldItem| {
        sender.send(text(item.data()))?;
        gone.recv()?;
        Ok::<_, Refusal>(())
    });
    let consumer = consumer.on_error(listener(complain)).start().expect("a thread");
    let other = locking(&env.client());
    other.put("1").expect("put");
    assert_eq!(next(&heard), "1");
    expire(&proxy, env.chroot.server(), &session);
    eventually("in the next session", patience(), || client.session_id() != session.id());
    go.send(()).expect("waits");
    let complaint = next(&complaints);
    assert!(
        complaint.contains("session expired") && complaint.contains("/a/queue/entries/"),
        "{complaint}"
    );
    assert_eq!(next(&heard), "1", "again");
    go.send(()).expect("waits");
    await_children(&env, "/a/queue/entries", 0);
    // And while it only waits.
    eventually("it waits", patience(), || client.watch_count() == 1);
    let again = client.session_id();
    proxy.cut();
    other.put("2").expect("put");
    assert_eq!(next(&heard), "2");
    go.send(()).expect("waits");
    await_children(&env, "/a/queue/entries", 0);
    assert_eq!(client.session_id(), again);
    consumer.close().expect("done");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lost_answers_do_not_have_an_item_worked_on_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = locking(&client);
    // The directory of the holds is there: else what is lost is a refusal.
    queue.put("0").expect("put");
    queue.get().expect("there").consume().expect("held");
    for lost in [op::GET_DATA, op::GET_CHILDREN2, op::MULTI] {
        // A new handle has no cached names, so it lists the items.
        let (consumer, heard, complaints) = start(&locking(&client), ErrorMode::Requeue);
        eventually("it waits", patience(), || client.watch_count() == 1);
        let caught = proxy.caught().len();
        proxy.drop_reply_to(lost);
        locking(&env.client()).put_many(["1", "2"]).expect("put");
        assert_eq!([next(&heard), next(&heard)], ["1", "2"]);
        proxy.wait_caught(caught + 1);
        await_children(&env, "/a/queue/entries", 0);
        consumer.close().expect("done");
        assert!(heard.try_recv().is_err() && complaints.try_recv().is_err());
    }
    // The answer to the transaction that takes the item out.
    let (sender, heard) = channel();
    let consumer = queue.consumer(move |item: &HeldItem| {
        proxy.drop_reply_to(op::MULTI);
        sender.send(text(item.data()))
    });
    let consumer = consumer.start().expect("a thread");
    locking(&env.client()).put("3").expect("put");
    assert_eq!(next(&heard), "3");
    await_children(&env, "/a/queue/entries", 0);
    consumer.close().expect("done");
    assert!(heard.try_recv().is_err());
}

#[test]
fn consumer_of_a_queue_without_holds_works_on_each_item_once_at_most() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = queue(&client);
    queue.put_many(["1", "bad", "panic", "2"]).expect("put");
    let (sender, heard) = channel();
    let (complain, complaints) = channel();
    let mut work = send_data_to(sender);
    let consumer = queue.consumer(move |item| work(&item.data));
    let consumer = consumer.on_error(listener(complain)).start().expect("a thread");
    let all: Vec<_> = (0..4).map(|_| next(&heard)).collect();
    assert_eq!(all, ["1", "bad", "panic", "2"]);
    assert_eq!(next(&complaints), "entry-100-0000000001: bad");
    assert_eq!(next(&complaints), "entry-100-0000000002: the handler panicked");
    assert_eq!(queue.count().expect("answered"), 0);
    consumer.close().expect("done");
    eventually("no watch left", patience(), || client.watch_count() == 0);
    // What was taken out together is worked on, all of it: else it would be lost.
    queue.put_many(["a", "b", "c", "d"]).expect("put");
    let (sender, heard) = channel();
    let (go, gone) = channel::<()>();
    let consumer = queue.consumer(move |item| {
        gone.recv()?;
        sender.send(text(&item.data))?;
        Ok::<_, Refusal>(())
    });
    let consumer = consumer.batch(3).start().expect("a thread");
    await_children(&env, "/a/queue", 1);
    // The request to stop comes first, or the consumer could take the next batch.
    let closed = consumer.close_timeout(Duration::ZERO);
    assert!(is_late(&closed), "{closed:?}");
    for wanted in ["a", "b", "c"] {
        go.send(()).expect("waits");
        assert_eq!(next(&heard), wanted);
    }
    assert_eq!(heard.recv_timeout(patience()), Err(RecvTimeoutError::Disconnected));
    assert_eq!(queue.count().expect("answered"), 1);
}

#[test]
fn consumers_of_all_sorts_of_queues_have_their_items() {
    let env = TestEnv::new();
    let client = env.client();
    let (sender, heard) = channel();
    let due = SystemTime::now() + scaled(ms(200));
    let delay = Queue::new(&client, "/delay").expect("legal").kind(QueueKind::Delay);
    let items = sender.clone();
    let first = delay.consumer(move |item| {
        assert!(item.due <= Some(SystemTime::now()), "before its time");
        items.send(text(&item.data))
    });
    let first = first.start().expect("a thread");
    delay.put(Item::new("delay").due(due)).expect("put");
    assert_eq!(next(&heard), "delay");
    let ids = Queue::new(&client, "/ids").expect("legal").kind(QueueKind::Id);
    let items = sender.clone();
    let second = ids
        .consumer(move |item| items.send(item.id.clone().expect("has one")))
        .start()
        .expect("a thread");
    ids.put(Item::new("x").id("an id")).expect("put");
    assert_eq!(next(&heard), "an id");
    let delay =
        LockingQueue::with_lock_path(&client, "/held/delay", "/locks/delay", QueueKind::Delay)
            .expect("legal");
    let items = sender.clone();
    let third = delay.consumer(move |item| {
        assert!(item.item().due <= Some(SystemTime::now()), "before its time");
        items.send(text(item.data()))
    });
    let third = third.start().expect("a thread");
    delay.put(Item::new("held delay").delay(scaled(ms(200)))).expect("put");
    assert_eq!(next(&heard), "held delay");
    // Curator `testRequeue`: the id stays.
    let ids = LockingQueue::with_lock_path(&client, "/held/ids", "/locks/ids", QueueKind::Id)
        .expect("legal");
    let mut count = 0;
    let fourth = ids.consumer(move |item| {
        sender.send(item.item().id.clone().expect("has one"))?;
        count += 1;
        if count == 1 { Err(Refusal::from("the first time")) } else { Ok(()) }
    });
    let fourth = fourth.on_error(|_| {}).start().expect("a thread");
    ids.put(Item::new("x").id("a/b")).expect("put");
    assert_eq!([next(&heard), next(&heard)], ["a/b", "a/b"]);
    for path in ["/delay", "/ids", "/held/delay", "/held/ids"] {
        await_children(&env, path, 0);
    }
    for consumer in [first, second, third, fourth] {
        consumer.close().expect("done");
    }
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn item_that_cannot_be_taken_is_reported_and_tried_again_until_the_client_is_closed() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/queue").expect("made");
    let bad = client.create("/a/queue/queue-", "not packed", CreateMode::PersistentSequential);
    let bad = bad.expect("new");
    let queue =
        LockingQueue::with_lock_path(&client, "/a/queue", "/a/locks", QueueKind::CuratorPriority)
            .expect("legal");
    queue.put("good").expect("put");
    let (consumer, heard, complaints) = start(&queue, ErrorMode::Requeue);
    for _ in 0..2 {
        let complaint = next(&complaints);
        assert!(complaint.contains(&bad), "{complaint}");
    }
    client.delete(&bad, Version::Any).expect("there");
    assert_eq!(next(&heard), "good");
    await_children(&env, "/a/queue", 0);
    // A close ends the pause after an error.
    client.create("/a/queue/queue-", "not packed", CreateMode::PersistentSequential).expect("new");
    while complaints.try_recv().is_ok() {}
    next(&complaints);
    consumer.close_timeout(patience()).expect("ended");
    let (consumer, _heard, complaints) = start(&locking(&client), ErrorMode::Requeue);
    client.close().expect("answered");
    eventually("it ends with the client", patience(), || !consumer.is_running());
    assert!(next(&complaints).contains("closed"));
    let closed = consumer.close();
    assert!(matches!(closed, Err(Error::Closed { .. })), "{closed:?}");
}

/// Curator `testNoDuplicateProcessing`.
#[test]
#[ignore = "takes long; use scripts/test"]
fn consumers_share_the_items_of_a_queue() {
    const ITEMS: usize = 120;
    let env = TestEnv::new();
    let (sender, heard) = channel();
    let consumers: Vec<_> = (0..4)
        .map(|number| {
            let sender = sender.clone();
            let queue = locking(&env.client());
            let consumer = queue.consumer(move |item| sender.send((number, text(item.data()))));
            consumer.batch(1 + number).start().expect("a thread")
        })
        .collect();
    let queue = locking(&env.client());
    for first in (0..ITEMS).step_by(20) {
        queue.put_many((first..first + 20).map(|n| n.to_string())).expect("put");
    }
    let mut had: Vec<_> =
        (0..ITEMS).map(|_| heard.recv_timeout(patience()).expect("in time")).collect();
    await_children(&env, "/a/queue/entries", 0);
    for consumer in consumers {
        consumer.close().expect("done");
    }
    assert!(heard.try_recv().is_err(), "none twice");
    let shares: Vec<_> =
        (0..4).map(|number| had.iter().filter(|(who, _)| *who == number).count()).collect();
    figure("consumers: of 120 items each of 4 had", shares);
    had.sort_by_key(|(_, item)| item.parse::<usize>().expect("a number"));
    assert!(had.iter().map(|(_, item)| item.clone()).eq((0..ITEMS).map(|n| n.to_string())));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn consumer_costs_four_round_trips_an_item_that_is_held_and_none_while_it_waits() {
    let env = TestEnv::without_heartbeats();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = locking(&client);
    queue.put("0").expect("put");
    let (consumer, heard, _complaints) = start(&queue, ErrorMode::Requeue);
    assert_eq!(next(&heard), "0");
    await_children(&env, "/a/queue/entries", 0);
    eventually("it waits", patience(), || client.watch_count() == 1);
    proxy.reset_counts();
    thread::sleep(ms(300));
    assert_eq!(proxy.counts().to_server.requests(), 0);
    locking(&env.client()).put_many(["x"; 20]).expect("put");
    for _ in 0..20 {
        next(&heard);
    }
    await_children(&env, "/a/queue/entries", 0);
    eventually("it waits", patience(), || client.watch_count() == 1);
    let requests = proxy.counts().to_server.requests();
    figure("consumer: requests for 20 items", requests);
    // A sync, two lists, a read, a hold, a consumption; and about the wait two lists, twice, and a
    // watch that is taken back.
    assert!(requests <= 20 * 6 + 10, "{requests}");
    consumer.close().expect("done");
}

/// An item is processed twice only if the consumer reported that it would come again.
// ---- an item that is put to the end ----

#[test]
fn item_is_put_to_the_end_once_whatever_answers_are_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = locking(&client);
    queue.put(Item::new("x").priority(7)).expect("put");
    queue.get().expect("there").requeue().expect("held");
    assert_eq!(children(&env, "/a/queue/entries"), ["entry-007-0000000001"]);
    for lost in [true, false] {
        let held = queue.get().expect("there");
        if lost {
            proxy.drop_reply_to(op::MULTI)
        } else {
            proxy.drop_request(op::MULTI)
        }
        held.requeue().expect("held, and known to be done");
        assert_eq!(children(&env, "/a/queue/entries").len(), 1);
        assert_eq!(children(&env, "/a/queue/taken").len(), 0);
    }
    assert_eq!(children(&env, "/a/queue/entries"), ["entry-007-0000000003"]);
    let held = queue.get().expect("there");
    assert_eq!((text(held.data()), held.item().priority), ("x".into(), Some(7)));
    client.delete("/a/queue/taken/entry-007-0000000003", Version::Any).expect("there");
    let late = held.requeue();
    assert!(matches!(late, Err(Error::Recipe { why: RecipeError::NotHeld, .. })), "{late:?}");
    assert_eq!(children(&env, "/a/queue/entries"), ["entry-007-0000000003"]);
    // Nor is what is said of a transaction with more another.
    let more = Transaction::new().delete("/none", Version::Any);
    let refused = queue.get().expect("there").consume_with(more).expect_err("none");
    assert_eq!(refused.applied(), Applied::No);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn item_is_put_to_the_end_of_each_sort_of_queue_under_a_name_of_its_own() {
    let env = TestEnv::new();
    let client = env.client();
    let plain =
        LockingQueue::with_lock_path(&client, "/a/queue", "/a/locks", QueueKind::CuratorPriority)
            .expect("legal");
    for (priority, name) in [
        (None, "queue-0000000001"),
        (Some(-1), "queue-0FFFFFFFF0000000003"),
        (Some(i32::MIN), "queue-0800000000000000005"),
    ] {
        let mut item = Item::new("x");
        item.priority = priority;
        plain.put(item).expect("put");
        plain.get().expect("there").requeue().expect("held");
        assert_eq!(children(&env, "/a/queue"), [name]);
        plain.get().expect("there").consume().expect("held");
    }
    // One of several that Curator put into one node: the rest stays where it is.
    let packed = b"\0\x01\0\x01\x01\0\0\0\x01a\x01\0\0\0\x01b\x02";
    client.create("/a/queue/queue-", packed, CreateMode::PersistentSequential).expect("new");
    plain.get().expect("there").requeue().expect("held");
    assert_eq!(children(&env, "/a/queue"), ["queue-0000000006", "queue-0000000007"]);
    let next = || {
        let held = plain.get().expect("there");
        let data = text(held.data());
        held.consume().expect("held");
        data
    };
    assert_eq!([next(), next()], ["b", "a"]);
    let curator = Queue::new(&client, "/a/queue").expect("legal").kind(QueueKind::CuratorPriority);
    assert_eq!(curator.count().expect("answered"), 0);
    let delay =
        LockingQueue::with_lock_path(&client, "/delay", "/locks", QueueKind::Delay).expect("legal");
    delay.put(Item::new("x").due(SystemTime::UNIX_EPOCH + Duration::from_millis(9))).expect("put");
    delay.get().expect("due").requeue().expect("held");
    assert_eq!(children(&env, "/delay"), ["queue-|00000009|0000000001"]);
    let ids =
        LockingQueue::with_lock_path(&client, "/ids", "/locks", QueueKind::Id).expect("legal");
    ids.put(Item::new("x").id("a/b")).expect("put");
    ids.get().expect("there").requeue().expect("held");
    assert_eq!(children(&env, "/ids"), ["queue-|a_b|0000000001"]);
}

#[test]
fn item_that_may_be_lost_is_reported_although_the_consumer_is_closed() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = Queue::new(&env.client(), "/a/queue").expect("legal");
    let (sender, receiver) = channel();
    let consumer = Queue::new(&client, "/a/queue").expect("legal").consumer(|_| Ok::<_, Error>(()));
    let consumer = consumer.on_error(move |error| {
        let _ = sender.send(matches!(error, ConsumerError::Queue { source, .. } if source.applied() == Applied::Unknown));
    });
    let consumer = consumer.start().expect("a thread");
    await_watching(&client, 1);
    // It takes the item out, and the answer does not come before the close.
    proxy.once(Way::ToClient, Pick::Op(op::MULTI), 1, Act::Hold);
    queue.put("item").expect("put");
    proxy.wait_caught(1);
    let closing = thread::spawn(move || consumer.close());
    thread::sleep(ms(100));
    proxy.cut();
    proxy.release(Way::ToClient);
    closing.join().expect("no panic").expect("closed");
    assert_eq!(queue.count().expect("answered"), 0);
    assert_eq!(receiver.try_recv(), Ok(true));
}
