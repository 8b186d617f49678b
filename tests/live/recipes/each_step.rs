//! Every recipe, with every fault at each of its requests: lost, answered late, refused
//! temporarily, overtaken by another client. A new recipe gets a test here first.

use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{
    AtomicValue, Barrier, Cache, ChildrenWatch, Configuration, Counter, DataWatch, DelayedLock,
    Discovery, DoubleBarrier, Election, GroupMember, Lease, Lock, LockingQueue, Modeled,
    MultiLease, MultiLock, NameStyle, Partitioner, Party, PersistentNode, Queue, ReadLock,
    ReentrantLock, Semaphore, ShallowParty, Shards, SharedCount, WriteLock,
    discovery::ServiceInstance, queue::Item, queue::QueueKind, value::Codec,
};
use zookeeper_blocking::{Client, Result};

use crate::fixtures::steps::{GOES_ON, ONCE, TAKES, at_every_step, at_every_step_after};
use crate::support::world::value;

const LONG: Duration = Duration::from_secs(60);

// ---- locks ----

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock() {
    at_every_step(|zk| Lock::new(zk, "/r")?.identifier(value()).acquire()?.release(), GOES_ON);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock_of_curators_names() {
    at_every_step(
        |zk| Lock::new(zk, "/r")?.name_style(NameStyle::Curator).acquire()?.release(),
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock_that_is_tried() {
    at_every_step(
        |zk| {
            let guard = Lock::new(zk, "/r")?.try_acquire()?;
            let is_held = guard.is_some();
            guard.map_or(Ok(()), |guard| guard.release())?;
            Ok(is_held)
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock_that_is_dropped() {
    at_every_step(|zk| Lock::new(zk, "/r")?.acquire().map(drop), GOES_ON);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn read_lock() {
    at_every_step(|zk| ReadLock::new(zk, "/r")?.identifier(value()).acquire()?.release(), GOES_ON);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn write_lock_that_becomes_a_read_lock() {
    at_every_step(
        |zk| {
            let lock = WriteLock::new(zk, "/r")?;
            lock.downgrade(lock.acquire()?)?.release()
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn multi_lock() {
    at_every_step(
        |zk| {
            let (one, two) = (Lock::new(zk, "/r/one")?, Lock::new(zk, "/r/two")?);
            MultiLock::new().lock(one).lock(two).acquire()?.release()
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn reentrant_lock() {
    at_every_step(|zk| ReentrantLock::new(Lock::new(zk, "/r")?).acquire()?.release(), GOES_ON);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn delayed_lock() {
    at_every_step(
        |zk| DelayedLock::new(Lock::new(zk, "/r")?, Duration::from_millis(1)).acquire()?.release(),
        GOES_ON.may_leave("lock-delay"),
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn semaphore() {
    at_every_step(
        |zk| Semaphore::new(zk, "/r", 2)?.acquire()?.release(),
        GOES_ON.may_leave("/r = \"2\""),
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn semaphore_of_curators_layout() {
    at_every_step(
        |zk| Semaphore::new(zk, "/r", 2)?.name_style(NameStyle::Curator).acquire()?.release(),
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn semaphore_that_is_tried() {
    at_every_step(
        |zk| {
            let guard = Semaphore::new(zk, "/r", 2)?.try_acquire()?;
            let is_held = guard.is_some();
            guard.map_or(Ok(()), |guard| guard.release())?;
            Ok(is_held)
        },
        GOES_ON.may_leave("/r = \"2\""),
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lease() {
    at_every_step(
        |zk| {
            let held = Lease::new(zk, "/r", LONG)?.identifier("me").acquire()?;
            held.renew()?.map_or(Ok(()), |held| held.release())
        },
        TAKES.may_leave("lease_holder"),
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn multi_lease() {
    at_every_step(
        |zk| {
            let held = MultiLease::new(zk, "/r", 2, LONG)?.identifier("me").try_acquire()?;
            let is_held = held.is_some();
            held.map_or(Ok(()), |held| held.release())?;
            Ok(is_held)
        },
        TAKES.may_leave("lease_holder"),
    );
}

// ---- elections and groups ----

#[test]
#[ignore = "takes long; use scripts/test"]
fn election() {
    at_every_step(
        |zk| {
            let leadership = Election::new(zk, "/r")?.campaign()?;
            leadership.proclaim(value())?;
            leadership.resign()
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn party() {
    at_every_step(
        |zk| {
            let party = Party::new(zk, "/r")?.identifier(value());
            let member = party.join()?;
            let counts = (party.count()?, party.members()?.len());
            member.leave()?;
            Ok(counts)
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn shallow_party() {
    at_every_step(
        |zk| {
            let party = ShallowParty::new(zk, "/r", "me")?;
            let member = party.join()?;
            let members = party.members()?;
            member.leave()?;
            Ok(members)
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn group_member() {
    at_every_step(
        |zk| {
            let group = GroupMember::new(zk, "/r", "me")?.data(value());
            let member = group.join()?;
            let members = group.members()?.into_iter();
            member.leave()?;
            Ok(members.map(|member| (member.node, member.data)).collect::<Vec<_>>())
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn partitioner() {
    at_every_step(
        |zk| {
            let items = ["a", "b"].map(str::to_owned).to_vec();
            let all = Partitioner::new(zk, "/r", "me", items)?.settle(Duration::from_millis(1));
            let member = all.join()?;
            let own = member.acquire()?;
            let count = own.len();
            own.release()?;
            member.leave()?;
            Ok(count)
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn shards() {
    at_every_step(
        |zk| {
            let (started, starts) = channel();
            let shards = Shards::new(zk, "/r", "me")?.items(["a"]).settle(Duration::ZERO);
            let member = shards.join(move |item, hold| {
                let sent = started.send(item.to_owned());
                hold.wait_stop(Duration::MAX);
                sent
            })?;
            let item = starts.recv_timeout(LONG).ok();
            member.close()?;
            Ok(item)
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn persistent_node() {
    at_every_step(|zk| PersistentNode::new(zk, "/r/n")?.data(value()).keep()?.close(), GOES_ON);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn discovery() {
    at_every_step(
        |zk| {
            let discovery = Discovery::new(zk, "/r")?;
            let registration = discovery.register(&ServiceInstance::new("mail").id("one"))?;
            let count = discovery.instances("mail")?.len();
            registration.unregister()?;
            Ok(count)
        },
        GOES_ON,
    );
}

// ---- values ----

#[test]
#[ignore = "takes long; use scripts/test"]
fn counter() {
    at_every_step(|zk| Ok(Counter::<i64>::new(zk, "/r")?.add(1)?.after), ONCE);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn atomic_value() {
    at_every_step(
        |zk| Ok(AtomicValue::new(zk, "/r")?.update(|old| Some([old, b"x"].concat()))?.after),
        ONCE,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn atomic_value_that_is_set() {
    at_every_step(|zk| AtomicValue::new(zk, "/r")?.set(value()), ONCE);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn shared_count() {
    at_every_step_after(
        |zk| SharedCount::new(zk, "/r", 5)?.get().map(drop),
        |zk| {
            let count = SharedCount::new(zk, "/r", 5)?;
            let before = count.get()?;
            count.set(before.value + 1)
        },
        ONCE,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn configuration() {
    at_every_step_after(
        |zk| stored(zk, "7"),
        |zk| {
            let configuration = Configuration::<i32>::open(zk, "/r", from_text)?;
            // Its second read is queued, and the drop would withdraw it unless it has been sent.
            AtomicValue::new(zk, "/r")?.get()?;
            Ok(*configuration.get())
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn modeled() {
    at_every_step(|zk| number(zk)?.put(&7), ONCE);
    at_every_step_after(|zk| number(zk)?.put(&7), |zk| Ok(number(zk)?.get()?.0), GOES_ON);
}

fn number(zk: &Client) -> Result<Modeled<i32>> {
    Modeled::new(zk, "/r", Codec::text())
}

fn stored(zk: &Client, text: &str) -> Result<()> {
    AtomicValue::new(zk, "/r")?.set(text)
}

// ---- watches and caches ----

#[test]
#[ignore = "takes long; use scripts/test"]
fn data_watch() {
    at_every_step_after(
        |zk| stored(zk, value()),
        |zk| Ok(DataWatch::new(zk, "/r")?.recv()?.map(|node| node.data)),
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn children_watch() {
    at_every_step_after(
        |zk| zk.ensure_path("/r/a"),
        |zk| Ok(ChildrenWatch::new(zk, "/r")?.recv()?.map(|node| node.names)),
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn cache() {
    at_every_step_after(
        |zk| zk.ensure_path("/r/a"),
        |zk| Ok(Cache::open(zk, "/r")?.len()),
        GOES_ON,
    );
}

// ---- barriers ----

#[test]
#[ignore = "takes long; use scripts/test"]
fn barrier() {
    at_every_step(
        |zk| {
            let barrier = Barrier::new(zk, "/r")?;
            barrier.create()?;
            barrier.remove()?;
            barrier.wait()
        },
        GOES_ON,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn double_barrier() {
    at_every_step(|zk| DoubleBarrier::new(zk, "/r", 1)?.enter()?.leave(), GOES_ON);
}

// ---- queues ----

/// An empty queue takes whatever another client left there.
fn full(zk: &Client) -> Result<()> {
    Queue::new(zk, "/r")?.put(value()).map(drop)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn queue_put() {
    at_every_step(|zk| Queue::new(zk, "/r")?.put(value()).map(drop), ONCE);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn bounded_queue_put() {
    at_every_step(|zk| Queue::new(zk, "/r")?.max_items(5).put(value()).map(drop), ONCE);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn queue_take_many() {
    at_every_step_after(
        |zk| Queue::new(zk, "/r")?.put_many(["1", "2", "3"]).map(drop),
        |zk| {
            let items = Queue::new(zk, "/r")?.take_many(2)?;
            Ok(items.into_iter().map(|item| item.data).collect::<Vec<_>>())
        },
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn queue_take() {
    at_every_step_after(full, |zk| Ok(Queue::new(zk, "/r")?.take()?.data), TAKES);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn delay_queue_take() {
    at_every_step_after(
        |zk| {
            Queue::new(zk, "/r")?
                .kind(QueueKind::Delay)
                .put(Item::new("x").delay(Duration::ZERO))
                .map(drop)
        },
        |zk| Ok(Queue::new(zk, "/r")?.kind(QueueKind::Delay).take()?.data),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn id_queue_take() {
    at_every_step_after(
        |zk| Queue::new(zk, "/r")?.kind(QueueKind::Id).put(Item::new("x").id("id")).map(drop),
        |zk| Ok(Queue::new(zk, "/r")?.kind(QueueKind::Id).take()?.data),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn id_queue_remove() {
    at_every_step_after(
        |zk| Queue::new(zk, "/r")?.kind(QueueKind::Id).put(Item::new("x").id("id")).map(drop),
        |zk| Queue::new(zk, "/r")?.kind(QueueKind::Id).remove("id"),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_consume() {
    at_every_step_after(
        |zk| LockingQueue::new(zk, "/r")?.put(value()).map(drop),
        |zk| LockingQueue::new(zk, "/r")?.get()?.consume(),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_release() {
    at_every_step_after(
        |zk| LockingQueue::new(zk, "/r")?.put(value()).map(drop),
        |zk| LockingQueue::new(zk, "/r")?.get()?.release(),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_of_large_items() {
    let put = |zk: &Client| LockingQueue::new(zk, "/r")?.put("x".repeat(70_000)).map(drop);
    at_every_step_after(put, |zk| LockingQueue::new(zk, "/r")?.get()?.consume(), TAKES);
    at_every_step_after(put, |zk| LockingQueue::new(zk, "/r")?.get()?.release(), TAKES);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_requeue() {
    at_every_step_after(
        |zk| LockingQueue::new(zk, "/r")?.put(value()).map(drop),
        |zk| LockingQueue::new(zk, "/r")?.get()?.requeue(),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_requeue_to() {
    at_every_step_after(
        |zk| LockingQueue::new(zk, "/r")?.put(value()).map(drop),
        |zk| LockingQueue::new(zk, "/r")?.get()?.requeue_to(&LockingQueue::new(zk, "/dead")?),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_queue_consume_with_counters() {
    at_every_step_after(
        |zk| {
            Counter::<i64>::new(zk, "/old")?.set(5)?;
            LockingQueue::new(zk, "/r")?.put(value()).map(drop)
        },
        |zk| {
            let item = LockingQueue::new(zk, "/r")?.get()?;
            item.add_to_counter(&Counter::<i64>::new(zk, "/old")?, 1)?;
            item.add_to_counter(&Counter::<i64>::new(zk, "/new/count")?, 1)?;
            item.consume()
        },
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_delay_queue() {
    at_every_step_after(
        |zk| {
            LockingQueue::with_lock_path(zk, "/r", "/l", QueueKind::Delay)?
                .put(Item::new("x").delay(Duration::ZERO))
                .map(drop)
        },
        |zk| LockingQueue::with_lock_path(zk, "/r", "/l", QueueKind::Delay)?.get()?.consume(),
        TAKES,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn locking_id_queue() {
    at_every_step_after(
        |zk| {
            LockingQueue::with_lock_path(zk, "/r", "/l", QueueKind::Id)?
                .put(Item::new("x").id("id"))
                .map(drop)
        },
        |zk| LockingQueue::with_lock_path(zk, "/r", "/l", QueueKind::Id)?.get()?.consume(),
        TAKES,
    );
}
