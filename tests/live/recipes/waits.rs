//! All recipes wait at the same time for something that never happens. Closing the client ends each
//! wait.

use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{
    Barrier, Cache, ChildrenWatch, Configuration, DataWatch, DelayedLock, DoubleBarrier, Election,
    Glob, GroupMember, Lease, Lock, LockingQueue, MultiLease, MultiLock, Partitioner,
    PersistentNode, Queue, ReadLock, Semaphore, SharedCount, WriteLock,
};
use zookeeper_blocking::{Client, CreateMode, Error, Result, WhenDisconnected};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::wait::{eventually, scaled};

const LONG: Duration = Duration::from_secs(600);

/// Waits for ever. `None` if the wait has no error to end with.
type Wait = Box<dyn FnOnce() -> Option<Result<()>> + Send>;

/// What the other client has keeps the first one waiting.
type Begin = fn(&Client, &Client) -> Result<Wait>;

fn waits(wait: impl FnOnce() -> Result<()> + Send + 'static) -> Result<Wait> {
    Ok(Box::new(move || Some(wait())))
}

const WAITS: [(&str, Begin); 29] = [
    ("lock", |own, other| {
        let (held, lock) = (Lock::new(other, "/lock")?.acquire()?, Lock::new(own, "/lock")?);
        waits(move || lock.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("read lock", |own, other| {
        let (held, lock) = (WriteLock::new(other, "/rw")?.acquire()?, ReadLock::new(own, "/rw")?);
        waits(move || lock.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("write lock", |own, other| {
        let (held, lock) = (ReadLock::new(other, "/wr")?.acquire()?, WriteLock::new(own, "/wr")?);
        waits(move || lock.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("multi lock", |own, other| {
        let held = Lock::new(other, "/two")?.acquire()?;
        let locks = MultiLock::new().lock(Lock::new(own, "/one")?).lock(Lock::new(own, "/two")?);
        waits(move || locks.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("delayed lock", |own, other| {
        other.ensure_path("/delayed")?;
        other.create("/delayed/lock-delay", "1 100000000", CreateMode::Persistent)?;
        let lock = DelayedLock::new(Lock::new(own, "/delayed")?, LONG);
        waits(move || lock.acquire_timeout(Duration::MAX).map(drop))
    }),
    ("semaphore", |own, other| {
        let held = Semaphore::new(other, "/sem", 1)?.acquire()?;
        let semaphore = Semaphore::new(own, "/sem", 1)?;
        waits(move || semaphore.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("lease", |own, other| {
        let _ = Lease::new(other, "/lease", LONG)?.acquire()?;
        let lease = Lease::new(own, "/lease", LONG)?;
        waits(move || lease.acquire_timeout(Duration::MAX).map(drop))
    }),
    ("multi lease", |own, other| {
        let _ = MultiLease::new(other, "/leases", 1, LONG)?.acquire()?;
        let leases = MultiLease::new(own, "/leases", 1, LONG)?;
        waits(move || leases.acquire_timeout(Duration::MAX).map(drop))
    }),
    ("election", |own, other| {
        let leads = Election::new(other, "/office")?.campaign()?;
        let election = Election::new(own, "/office")?;
        waits(move || election.campaign_timeout(Duration::MAX).map(|_| drop(leads)))
    }),
    ("latch", |own, other| {
        let leads = Election::new(other, "/latch")?.campaign()?;
        let latch = Election::new(own, "/latch")?.latch(|_| {})?;
        waits(move || latch.wait_elected(Duration::MAX).map(|()| drop(leads)))
    }),
    ("observer", |own, _| {
        let observer = Election::new(own, "/nobody")?.observe();
        observer.recv()?;
        waits(move || observer.recv_timeout(Duration::MAX).map(drop))
    }),
    ("barrier", |own, other| {
        Barrier::new(other, "/barrier")?.create()?;
        let barrier = Barrier::new(own, "/barrier")?;
        waits(move || barrier.wait_timeout(Duration::MAX))
    }),
    ("double barrier", |own, _| {
        let barrier = DoubleBarrier::new(own, "/round", 2)?;
        waits(move || barrier.enter_timeout(Duration::MAX).map(drop))
    }),
    ("leaving a double barrier", |own, other| {
        let (first, second) =
            (DoubleBarrier::new(own, "/end", 2)?, DoubleBarrier::new(other, "/end", 2)?);
        let staying = thread::spawn(move || second.enter());
        let inside = first.enter()?;
        let staying = staying.join().expect("no panic")?;
        waits(move || inside.leave_timeout(Duration::MAX).map(|()| drop(staying)))
    }),
    ("group", |own, other| {
        let member = GroupMember::new(other, "/group", "me")?.join()?;
        let group = GroupMember::new(own, "/group", "me")?;
        waits(move || group.join_timeout(Duration::MAX).map(|_| drop(member)))
    }),
    ("partitioner", |own, other| {
        let held = Lock::new(other, "/set/locks/1")?.acquire()?;
        let member = Partitioner::new(own, "/set", "me", [1, 2])?.settle(ms(1)).join()?;
        waits(move || member.acquire_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("partition", |own, _| {
        let member = Partitioner::new(own, "/alone", "me", [1, 2])?.settle(ms(1)).join()?;
        let partition = member.acquire()?;
        Ok(Box::new(move || {
            partition.wait_change(&partition.state(), Duration::MAX);
            drop(member);
            None
        }))
    }),
    ("persistent node", |own, other| {
        let kept = PersistentNode::new(other, "/kept")?.keep()?;
        let node = PersistentNode::new(own, "/kept")?;
        waits(move || node.keep_timeout(Duration::MAX).map(|_| drop(kept)))
    }),
    ("presence", |own, _| {
        let kept = PersistentNode::new(own, "/present")?.keep()?;
        Ok(Box::new(move || {
            kept.wait_change(&kept.presence(), Duration::MAX);
            None
        }))
    }),
    ("queue", |own, _| {
        let queue = Queue::new(own, "/empty")?;
        waits(move || queue.take_timeout(Duration::MAX).map(drop))
    }),
    ("bounded queue", |own, other| {
        Queue::new(other, "/full")?.put("one")?;
        let queue = Queue::new(own, "/full")?.max_items(1);
        waits(move || queue.put_timeout("two", Duration::MAX).map(drop))
    }),
    ("locking queue", |own, other| {
        LockingQueue::new(other, "/jobs")?.put("one")?;
        let held = LockingQueue::new(other, "/jobs")?.get()?;
        let queue = LockingQueue::new(own, "/jobs")?;
        waits(move || queue.get_timeout(Duration::MAX).map(|_| drop(held)))
    }),
    ("data watch", |own, _| {
        let watch = DataWatch::new(own, "/missing")?;
        watch.recv()?;
        waits(move || watch.recv_timeout(Duration::MAX).map(drop))
    }),
    ("children that settle", |own, _| {
        let watch = ChildrenWatch::new(own, "/missing")?;
        waits(move || watch.wait_settled(LONG, Duration::MAX).map(drop))
    }),
    ("shared count", |own, _| {
        let count = SharedCount::new(own, "/count", 1)?;
        count.recv()?;
        waits(move || count.recv_timeout(Duration::MAX).map(drop))
    }),
    ("configuration", |own, other| {
        other.create("/limit", "1", CreateMode::Persistent)?;
        let limit = Configuration::<i32>::open(own, "/limit", from_text)?;
        Ok(Box::new(move || {
            limit.wait_change(&limit.get(), Duration::MAX);
            None
        }))
    }),
    ("cache", |own, _| {
        let cache = Cache::open(own, "/cached")?;
        let events = cache.subscribe();
        waits(move || events.recv_timeout(Duration::MAX).map(|_| drop(cache)))
    }),
    ("glob", |own, _| {
        let glob = Glob::open(own, "/*/none")?;
        waits(move || glob.wait_timeout(glob.zxid(), Duration::MAX).map(drop))
    }),
    ("revocation", |own, _| {
        let guard = Lock::new(own, "/revoked")?.acquire()?;
        let mut revocation = guard.revocation()?;
        waits(move || revocation.wait_requested(Duration::MAX).map(|_| drop(guard)))
    }),
];

#[test]
#[ignore = "takes long; use scripts/test"]
fn every_wait_ends_with_its_client() {
    for (is_away, in_flight) in [(false, 1_000), (true, 1_000), (false, 1), (true, 1)] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let builder = env.through(&proxy).max_in_flight(in_flight);
        let builder = builder.when_disconnected(WhenDisconnected::Fail).read_only(true);
        let (client, other) = (builder.connect().expect("serves"), env.client());
        let (sender, ended) = channel();
        for (name, begin) in WAITS {
            let wait = begin(&client, &other).unwrap_or_else(|error| panic!("{name}: {error}"));
            let sender = sender.clone();
            thread::spawn(move || sender.send((name, wait())));
        }
        // They are about to wait.
        thread::sleep(scaled(ms(200)));
        let early: Vec<_> = ended.try_iter().collect();
        assert!(early.is_empty(), "no wait: {early:?}");
        if is_away {
            proxy.refuse();
            proxy.cut();
            eventually("disconnected", patience(), || !client.state().is_connected());
        }
        let _ = client.close_timeout(scaled(ms(200)));
        let mut waiting: Vec<_> = WAITS.iter().map(|(name, _)| *name).collect();
        while !waiting.is_empty() {
            let Ok((name, result)) = ended.recv_timeout(patience()) else {
                panic!("away: {is_away}, in flight: {in_flight}: {waiting:?} wait for ever");
            };
            let is_told = match &result {
                Some(Err(error)) => error.is_lost() || matches!(error, Error::Closed { .. }),
                Some(Ok(())) => false,
                None => true,
            };
            assert!(is_told, "away: {is_away}, in flight: {in_flight}: {name}: {result:?}");
            waiting.retain(|other| *other != name);
        }
    }
}

#[test]
fn error_of_a_closed_client_names_the_call_and_not_one_of_its_requests() {
    let client = TestEnv::new().client();
    let (lock, queue) = (Lock::new(&client, "/lock"), Queue::new(&client, "/queue"));
    let (lock, queue) = (lock.expect("a path"), queue.expect("a path"));
    let guard = lock.acquire().expect("free");
    let (sender, ended) = channel();
    thread::spawn(move || sender.send(queue.take_timeout(Duration::MAX).map(drop)));
    eventually("it waits", patience(), || client.watch_count() > 0);
    client.close().expect("acknowledged");

    let node = guard.path().to_owned();
    let calls = [
        (ended.recv_timeout(patience()).expect("it ends"), "take /queue".to_owned()),
        (lock.acquire().map(drop), "acquire /lock".to_owned()),
        (guard.release(), format!("release {node}")),
    ];
    for (result, call) in calls {
        let error = result.expect_err("the client is closed").to_string();
        assert_eq!(error, format!("{call}: the client is closed"));
    }
}
