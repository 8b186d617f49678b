//! How a recipe, its guards and the client affect each other when one of them is cancelled, closed
//! or dropped.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{
    Configuration, DataWatch, DelayedLock, DoubleBarrier, Election, GroupMember, Lease, Lock,
    LockingQueue, MultiLock, Party, PersistentNode, Queue, Semaphore, queue::HeldItem, queue::Item,
    queue::QueueKind,
};
use zookeeper_blocking::{Applied, Client, CreateMode, Error, RecipeError, Result, Version};

use crate::fixtures::clients::{builder, patience};
use crate::fixtures::locks::{TestEnv, cancelled, ms};
use crate::fixtures::nodes::children;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::{code, op};

/// Does `work` while there is no connection, and cancels meanwhile.
fn cancelled_without_connection<T: Send + 'static>(
    prepare: impl FnOnce(&Client) -> (T, Box<dyn Fn()>),
    work: impl FnOnce(T) -> Result<()> + Send + 'static,
) {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let (held, cancel) = prepare(&client);
    proxy.refuse();
    proxy.cut();
    eventually("disconnected", patience(), || !client.state().is_connected());
    let working = thread::spawn(move || work(held));
    // A call that has not begun yet is not cancelled in any case.
    for _ in 0..20 {
        thread::sleep(ms(10));
        cancel();
    }
    proxy.accept();
    working.join().expect("no panic").expect("a cancel is none of what is held");
}

#[test]
fn cancel_is_none_of_an_item_that_is_held() {
    cancelled_without_connection(
        |client| {
            let queue = LockingQueue::new(client, "/queue").expect("legal");
            queue.put("item").expect("put");
            (queue.get().expect("an item"), Box::new(move || queue.cancel()))
        },
        |item| item.consume(),
    );
}

#[test]
fn cancel_is_none_of_a_lease_that_is_held() {
    cancelled_without_connection(
        |client| {
            let lease = Lease::new(client, "/lease", Duration::from_secs(600));
            let lease = lease.expect("legal");
            (lease.acquire().expect("free"), Box::new(move || lease.cancel()))
        },
        |lease| lease.release(),
    );
}

#[test]
fn cancel_is_none_of_a_member_that_joined() {
    cancelled_without_connection(
        |client| {
            let party = Party::new(client, "/party").expect("legal");
            (party.join().expect("joined"), Box::new(move || party.cancel()))
        },
        |member| member.leave(),
    );
}

/// The only request that may be in flight waits for a connection, and the next one for the first.
#[test]
fn cancel_and_close_end_a_wait_for_a_place_among_the_requests_in_flight() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).max_in_flight(1).connect().expect("serves");
    let queue = LockingQueue::new(&client, "/queue").expect("legal");
    let consumer = queue.consumer(|_| Ok::<_, Error>(())).on_error(|_| {}).start();
    let consumer = consumer.expect("a thread");
    eventually("it waits", patience(), || client.watch_count() == 1);
    proxy.refuse();
    proxy.cut();
    eventually("disconnected", patience(), || !client.state().is_connected());
    let lock = Lock::new(&client, "/lock").expect("legal");
    let result = cancelled(|| lock.cancel(), || lock.acquire_timeout(patience()));
    let is_cancelled =
        matches!(&result, Err(error) if error.recipe() == Some(&RecipeError::Cancelled));
    assert!(is_cancelled, "{result:?}");
    consumer.close_timeout(patience()).expect("it works on nothing");
    proxy.accept();
}

#[test]
fn wait_for_a_member_ends_with_the_client() {
    let env = TestEnv::new();
    let client = env.client();
    let member = Party::new(&client, "/party").expect("legal").join().expect("joined");
    client.close().expect("acknowledged");
    let (sender, receiver) = channel();
    thread::spawn(move || {
        let mut known = member.presence();
        while let Some(presence) = member.wait_change(&known, Duration::MAX) {
            known = presence;
        }
        let _ = sender.send(known.czxid);
    });
    assert_eq!(receiver.recv_timeout(patience()), Ok(None), "it waits for what cannot come");
}

#[test]
fn configuration_is_fresh_though_its_maker_has_dropped_the_client() {
    let env = TestEnv::new();
    let writer = env.client();
    writer.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::open(&env.client(), "/limit", |bytes| Ok(bytes.to_vec()));
    let limit = limit.expect("read");
    writer.set_data("/limit", "2", Version::Any).expect("there");
    let new = limit.wait_change(&limit.get(), patience());
    // It may have been there before the wait.
    assert_eq!(*new.unwrap_or_else(|| limit.get()), b"2");
}

#[test]
fn callback_is_notified_that_the_last_handle_of_the_client_was_dropped() {
    let env = TestEnv::new();
    let client = env.client();
    let (sender, receiver) = channel();
    let following = DataWatch::new(&client, "/node").expect("legal").on_change(move |seen| {
        let _ = sender.send(seen.map(|node| node.is_some()));
    });
    let _following = following.expect("open");
    assert!(matches!(receiver.recv_timeout(patience()), Ok(Ok(false))));
    drop(client);
    let last = receiver.recv_timeout(patience()).expect("told");
    assert!(matches!(last, Err(Error::Closed { .. })), "{last:?}");
}

/// Ends the client while `work`, which runs in a recipe's thread, waits for the test.
fn ends_beside(work: impl FnOnce(&Client, Receiver<()>)) {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/node", "", CreateMode::Ephemeral).expect("new");
    let (_go_on, going_on) = channel();
    work(&client, going_on);
    drop(client);
    let is_there = || children(&env, "/").iter().any(|name| name == "node");
    eventually("the session has ended", patience(), || !is_there());
}

/// A program that ends after that leaves nothing until its session times out.
#[test]
fn session_ends_with_the_last_handle_whatever_the_thread_of_a_consumer_does() {
    ends_beside(|client, going_on| {
        let (sender, receiver) = channel();
        client.ensure_path("/queue").expect("open");
        client.create("/queue/queue-0000000000", "junk", CreateMode::Persistent).expect("new");
        let queue = Queue::new(client, "/queue").expect("legal").kind(QueueKind::CuratorPriority);
        let consumer = queue.consumer(|_| Ok::<_, Error>(())).on_error(move |_| {
            let _ = sender.send(());
            let _ = going_on.recv();
        });
        let consumer = consumer.start().expect("a thread");
        receiver.recv_timeout(patience()).expect("it cannot be read");
        drop((consumer, queue));
    });
}

#[test]
fn release_of_several_says_that_some_were_released() {
    let env = TestEnv::new();
    let (client, other) = (env.client(), env.client());
    let locks = ["/a", "/b"].map(|path| Lock::new(&client, path).expect("legal"));
    let all = locks.into_iter().fold(MultiLock::new(), MultiLock::lock);
    let guard = all.acquire().expect("free");
    other.delete(guard.holds()[0].path(), Version::Any).expect("there");
    let error = guard.release().expect_err("one was lost");
    assert_eq!(error.applied(), Applied::Unknown, "{error:?}");
}

#[test]
fn removal_that_stops_halfway_says_so() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = Queue::new(&client, "/queue").expect("legal").kind(QueueKind::Id);
    queue.put_many((0..400).map(|_| Item::new("x").id("a"))).expect("put");
    proxy.once(Way::ToServer, Pick::Op(op::MULTI), 2, Act::Refuse(code::NO_AUTH));
    let error = queue.remove("a").expect_err("refused");
    assert!(queue.count().expect("answered") < 400);
    assert_eq!(error.applied(), Applied::Unknown, "{error:?}");
}

/// Otherwise it would be held for as long as other clients keep the session, and none of them knows
/// of it.
#[test]
fn what_was_dropped_before_a_detach_does_not_remain_in_the_session() {
    let env = TestEnv::new();
    type Hold = fn(&Client) -> Result<Box<dyn Send>>;
    let all: [(&str, Hold); 7] = [
        ("lock", |zk| Ok(Box::new(Lock::new(zk, "/lock")?.acquire()?))),
        ("delayed lock", |zk| {
            Ok(Box::new(DelayedLock::new(Lock::new(zk, "/delayed")?, ms(1)).acquire()?))
        }),
        ("semaphore", |zk| Ok(Box::new(Semaphore::new(zk, "/sem", 1)?.acquire()?))),
        ("member", |zk| Ok(Box::new(GroupMember::new(zk, "/group", "h7")?.join()?))),
        ("kept node", |zk| Ok(Box::new(PersistentNode::new(zk, "/kept")?.keep()?))),
        ("held item", |zk| {
            let queue = LockingQueue::new(zk, "/queue")?;
            queue.put("x")?;
            Ok(Box::new(queue.get()?))
        }),
        ("double barrier", |zk| Ok(Box::new(DoubleBarrier::new(zk, "/round", 1)?.enter()?))),
    ];
    let mut left = Vec::new();
    for (name, hold) in all {
        let client = env.client();
        drop(hold(&client).expect("alone"));
        let session = client.detach().expect("open");
        let next = builder(&env.chroot.connect_string()).attach(session).connect();
        let next = next.expect("the session lives");
        next.sync("/").expect("connected");
        let nodes = next.get_ephemerals("/").expect("answered");
        if !nodes.is_empty() {
            left.push((name, nodes));
        }
    }
    assert!(left.is_empty(), "{left:#?}");
}

/// A thread that waits takes a moment to notice that it was cancelled, and then it has to delete
/// its node.
#[test]
fn what_was_cancelled_before_a_detach_does_not_remain_in_the_session() {
    let env = TestEnv::new();
    let guard = Lock::new(&env.client(), "/wanted").and_then(|lock| lock.acquire()).expect("free");
    // Begins something that has a node, and returns what ends it.
    type Begin = fn(&Client) -> Result<Box<dyn FnOnce()>>;
    let all: [(&str, Begin); 4] = [
        ("wait for a lock", |zk| {
            let lock = Lock::new(zk, "/wanted")?;
            let waiting = lock.clone();
            thread::spawn(move || waiting.acquire().map(drop));
            Ok(Box::new(move || lock.cancel()))
        }),
        ("latch that waits", |zk| {
            let latch = Election::new(zk, "/wanted")?.latch(|_| {})?;
            Ok(Box::new(move || drop(latch)))
        }),
        ("latch that leads", |zk| {
            let latch = Election::new(zk, "/leader")?.latch(|_| {})?;
            latch.wait_elected(patience())?;
            Ok(Box::new(move || drop(latch)))
        }),
        ("consumer", |zk| {
            let queue = LockingQueue::new(zk, "/consumed")?;
            queue.put("x")?;
            let (begun, begins) = channel();
            let work = move |_: &HeldItem| {
                let _ = begun.send(());
                thread::sleep(ms(100));
                Ok::<_, Error>(())
            };
            let consumer = queue.consumer(work).start()?;
            begins.recv_timeout(patience()).expect("an item");
            Ok(Box::new(move || drop(consumer)))
        }),
    ];
    let mut left = Vec::new();
    for (name, begin) in all {
        let client = env.client();
        let end = begin(&client).expect(name);
        eventually(name, patience(), || {
            client.get_ephemerals("/").is_ok_and(|nodes| !nodes.is_empty())
        });
        end();
        let session = client.detach().expect("open");
        let next = builder(&env.chroot.connect_string()).attach(session).connect();
        let next = next.expect("the session lives");
        next.sync("/").expect("connected");
        let nodes = next.get_ephemerals("/").expect("answered");
        if !nodes.is_empty() {
            left.push((name, nodes));
        }
    }
    assert!(left.is_empty(), "{left:#?}");
    guard.release().expect("held");
}
