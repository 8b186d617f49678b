//! Each wait ends at its deadline, and at once when it is cancelled or its client is closed.

use std::mem::forget;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::discovery::{Discovery, ServiceInstance};
use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{
    AtomicValue, Barrier, ChildrenWatch, DataWatch, DelayedLock, DoubleBarrier, Election, Glob,
    Lease, Lock, LockingQueue, MultiLock, Partitioner, PersistentNode, Queue, ReadLock, Semaphore,
    WriteLock,
};
use zookeeper_blocking::{Client, CreateMode, Error, RecipeError, Result};

use super::env::{
    HOUR, LIMIT, TestEnv, assert_late, at_its_deadline, lock, ms, patience, promptly,
};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};

/// A call that waits for something that does not come.
struct Wait {
    run: Box<dyn Fn(Duration) -> Result<()> + Send + Sync>,
    cancel: Box<dyn Fn()>,
}

/// Prepares a wait of the first client. What the second one has keeps it waiting.
type Prepare = fn(&Client, &Client) -> Result<Wait>;

fn wait<R: Clone + Send + Sync + 'static, T: 'static>(
    recipe: R,
    run: fn(&R, Duration) -> Result<T>,
    cancel: fn(&R),
) -> Result<Wait> {
    let own = recipe.clone();
    Ok(Wait {
        run: Box::new(move |timeout| run(&own, timeout).map(drop)),
        cancel: Box::new(move || cancel(&recipe)),
    })
}

const WAITS: [(&str, Prepare); 22] = [
    ("lock", |own, other| {
        forget(lock(other).acquire()?);
        wait(lock(own), Lock::acquire_timeout, Lock::cancel)
    }),
    ("read lock", |own, other| {
        forget(WriteLock::new(other, "/rw")?.acquire()?);
        wait(ReadLock::new(own, "/rw")?, ReadLock::acquire_timeout, ReadLock::cancel)
    }),
    ("write lock", |own, other| {
        forget(ReadLock::new(other, "/wr")?.acquire()?);
        wait(WriteLock::new(own, "/wr")?, WriteLock::acquire_timeout, WriteLock::cancel)
    }),
    ("multi-lock", |own, other| {
        forget(Lock::new(other, "/two")?.acquire()?);
        let both = MultiLock::new().lock(Lock::new(own, "/one")?).lock(Lock::new(own, "/two")?);
        wait(both, MultiLock::acquire_timeout, MultiLock::cancel)
    }),
    ("delayed lock", |own, other| {
        other.ensure_path("/delayed")?;
        other.create("/delayed/lock-delay", "1 100000000", CreateMode::Persistent)?;
        let lock = DelayedLock::new(Lock::new(own, "/delayed")?, HOUR);
        wait(lock, DelayedLock::acquire_timeout, DelayedLock::cancel)
    }),
    ("semaphore", |own, other| {
        forget(Semaphore::new(other, "/sem", 1)?.acquire()?);
        wait(Semaphore::new(own, "/sem", 1)?, Semaphore::acquire_timeout, Semaphore::cancel)
    }),
    ("lease", |own, other| {
        forget(Lease::new(other, "/lease", HOUR)?.identifier("other").acquire()?);
        wait(Lease::new(own, "/lease", HOUR)?, Lease::acquire_timeout, Lease::cancel)
    }),
    ("election", |own, other| {
        forget(Election::new(other, "/office")?.campaign()?);
        wait(Election::new(own, "/office")?, Election::campaign_timeout, Election::cancel)
    }),
    ("observer", |own, _| {
        let election = Election::new(own, "/nobody")?;
        let observer = election.observe();
        observer.recv()?;
        wait(Arc::new((election, observer)), |it, time| it.1.recv_timeout(time), |it| it.0.cancel())
    }),
    ("barrier", |own, other| {
        Barrier::new(other, "/barrier")?.create()?;
        wait(Barrier::new(own, "/barrier")?, Barrier::wait_timeout, Barrier::cancel)
    }),
    ("double barrier", |own, _| {
        let barrier = DoubleBarrier::new(own, "/round", 2)?;
        wait(barrier, DoubleBarrier::enter_timeout, DoubleBarrier::cancel)
    }),
    ("partitioner", |own, other| {
        forget(Lock::new(other, "/set/locks/1")?.acquire()?);
        let member = Partitioner::new(own, "/set", "me", [1, 2])?.settle(ms(1)).join()?;
        wait(Arc::new(member), |it, time| it.acquire_timeout(time), |it| it.cancel())
    }),
    ("persistent node", |own, other| {
        forget(PersistentNode::new(other, "/kept")?.keep()?);
        let node = PersistentNode::new(own, "/kept")?;
        wait(node, PersistentNode::keep_timeout, PersistentNode::cancel)
    }),
    ("service", |own, other| {
        fn mail() -> ServiceInstance {
            ServiceInstance::new("mail").id("1")
        }
        forget(Discovery::new(other, "/services")?.register(&mail())?);
        let services = Discovery::new(own, "/services")?;
        wait(services, |it, time| it.register_timeout(&mail(), time), Discovery::cancel)
    }),
    ("queue", |own, _| wait(Queue::new(own, "/empty")?, Queue::take_timeout, Queue::cancel)),
    ("delay queue", |own, _| {
        let queue = Queue::new(own, "/later")?.kind(QueueKind::Delay);
        queue.put(Item::new("never").delay(HOUR))?;
        wait(queue, Queue::take_timeout, Queue::cancel)
    }),
    ("bounded queue", |own, other| {
        Queue::new(other, "/full")?.put("one")?;
        let queue = Queue::new(own, "/full")?.max_items(1);
        wait(queue, |it, time| it.put_timeout("two", time), Queue::cancel)
    }),
    ("locking queue", |own, _| {
        wait(LockingQueue::new(own, "/jobs")?, LockingQueue::get_timeout, LockingQueue::cancel)
    }),
    ("data watch", |own, _| {
        let watch = DataWatch::new(own, "/missing")?;
        watch.recv()?;
        wait(watch, DataWatch::recv_timeout, DataWatch::cancel)
    }),
    ("children that settle", |own, _| {
        let watch = ChildrenWatch::new(own, "/missing")?;
        wait(watch, |it, time| it.wait_settled(HOUR, time), ChildrenWatch::cancel)
    }),
    ("glob", |own, _| {
        let glob = Glob::open(own, "/none/*")?;
        wait(glob, |it, time| it.wait_timeout(it.zxid(), time), Glob::cancel)
    }),
    ("update that waits for its lock", |own, other| {
        forget(Lock::new(other, "/turn")?.acquire()?);
        let value = AtomicValue::new(own, "/value")?.promote_to_lock("/turn", 1)?;
        let rival = AtomicValue::new(other, "/value")?;
        let update = |(value, rival): &(AtomicValue, AtomicValue), time| {
            value.update_timeout(time, |_| rival.set("theirs").ok().map(|_| b"ours".to_vec()))
        };
        wait((value, rival), update, |it| it.0.cancel())
    }),
];

/// Calls `check` with each wait, its client, and the client's proxy.
fn each_wait(check: impl Fn(&str, Wait, &Client, &Proxy) + Sync) {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.client();
        for (name, prepare) in WAITS {
            let proxy = env.proxy();
            let own = env.through(&proxy).connect().expect("serves");
            let wait = prepare(&own, &other).unwrap_or_else(|error| panic!("{name}: {error}"));
            check(name, wait, &own, &proxy);
        }
    });
}

/// Lets `run` wait, calls `end`, and returns the error with which the wait ends at once.
#[track_caller]
fn ended_by(
    name: &str,
    run: &(dyn Fn(Duration) -> Result<()> + Sync),
    end: impl FnOnce(),
) -> Error {
    thread::scope(|scope| {
        let waiting = scope.spawn(|| run(patience()));
        thread::sleep(LIMIT);
        assert!(!waiting.is_finished(), "{name} does not wait");
        promptly(name, || {
            end();
            waiting.join().expect("no panic").expect_err(name)
        })
    })
}

#[test]
fn wait_ends_at_its_deadline() {
    each_wait(|name, wait, _, _| drop(at_its_deadline(name, wait.run)));
}

#[test]
fn wait_ends_at_its_deadline_if_no_request_arrives() {
    each_wait(|name, wait, _, proxy| {
        proxy.hold(Way::ToServer);
        at_its_deadline(name, wait.run);
        proxy.heal();
    });
}

#[test]
fn wait_ends_at_its_deadline_behind_another_thread() {
    each_wait(|name, Wait { run, cancel }, _, _| {
        // Two threads are enough for a double barrier.
        if name != "double barrier" {
            thread::scope(|scope| {
                scope.spawn(|| run(patience()).expect_err(name));
                thread::sleep(LIMIT);
                at_its_deadline(name, &run);
                cancel();
            });
        }
    });
}

#[test]
fn cancel_ends_a_wait_at_once() {
    each_wait(|name, wait, _, _| {
        let error = ended_by(name, &wait.run, wait.cancel);
        assert_eq!(error.recipe(), Some(&RecipeError::Cancelled), "{name}: {error}");
    });
}

#[test]
fn cancel_ends_a_wait_at_once_without_a_connection() {
    each_wait(|name, wait, _, proxy| {
        proxy.refuse();
        proxy.cut();
        let error = ended_by(name, &wait.run, wait.cancel);
        assert_eq!(error.recipe(), Some(&RecipeError::Cancelled), "{name}: {error}");
    });
}

#[test]
fn close_of_the_client_ends_a_wait_at_once() {
    each_wait(|name, wait, client, _| {
        let error = ended_by(name, &wait.run, || client.close().expect("acknowledged"));
        assert!(error.is_lost() || matches!(error, Error::Closed { .. }), "{name}: {error}");
    });
}

#[test]
fn wait_for_a_latch_ends_at_its_deadline() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let _held = env.lock().acquire().expect("free");
        let latch = Election::new(&env.client(), "/lock").expect("legal").latch(|_| {});
        let latch = latch.expect("a thread");
        at_its_deadline("the wait", |limit| latch.wait_elected(limit));
    });
}

/// What each waits for does not come: first a server says so all the while, then none is there.
#[test]
fn waiting_for_other_clients_and_for_a_server_end_with_different_errors() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.client();
        let _held = Lock::new(&other, "/lock").expect("legal").acquire().expect("free");
        let _taken = Semaphore::new(&other, "/sem", 1).expect("legal").acquire().expect("free");
        let _lead = Election::new(&other, "/office").expect("legal").campaign().expect("free");
        let lease = |client: &Client, name| {
            Lease::new(client, "/lease", Duration::from_secs(3_600))
                .expect("legal")
                .identifier(name)
        };
        let _leased = lease(&other, "other").acquire().expect("free");
        Barrier::new(&other, "/barrier").expect("legal").create().expect("closed");

        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        let watch = DataWatch::new(&client, "/lock").expect("legal");
        watch.recv().expect("there");
        let short = LIMIT;
        let errors = || -> [(&'static str, Error); 8] {
            let lock = Lock::new(&client, "/lock").expect("legal");
            let semaphore = Semaphore::new(&client, "/sem", 1).expect("legal");
            let queue = Queue::new(&client, "/queue").expect("legal");
            let barrier = Barrier::new(&client, "/barrier").expect("legal");
            let double = DoubleBarrier::new(&client, "/round", 2).expect("legal");
            let election = Election::new(&client, "/office").expect("legal");
            [
                ("the lock", lock.acquire_timeout(short).expect_err("held")),
                ("a lease", semaphore.acquire_timeout(short).expect_err("taken")),
                ("leadership", election.campaign_timeout(short).expect_err("led")),
                ("the lease", lease(&client, "own").acquire_timeout(short).expect_err("leased")),
                ("an item", queue.take_timeout(short).expect_err("empty")),
                ("the barrier to open", barrier.wait_timeout(short).expect_err("closed")),
                ("enough members", double.enter_timeout(short).expect_err("alone")),
                ("a change", watch.recv_timeout(short).expect_err("nothing new")),
            ]
        };
        for (wanted, error) in errors() {
            assert!(
                error.to_string().ends_with(&format!("timed out waiting for {wanted}")),
                "{error}"
            );
            assert!(!error.is_connection(), "{error:?}");
        }
        proxy.refuse();
        proxy.cut();
        for (wanted, error) in errors() {
            assert!(error.is_connection(), "{wanted}: {error:?}");
        }
        // Lost while it waits.
        proxy.accept();
        client.sync("/").or_else(|_| client.sync("/")).expect("connected again");
        let waiting = Lock::new(&client, "/lock").expect("legal");
        let waiting = thread::spawn(move || waiting.acquire_timeout(LIMIT));
        env.await_nodes(2);
        proxy.refuse();
        proxy.cut();
        let error = waiting.join().expect("no panic").expect_err("held");
        assert!(error.is_connection(), "{error:?}");
    });
}

#[test]
fn wait_below_a_round_trip_gets_what_is_free_and_does_not_wait_for_others() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, ms(60));
        let short = ms(20);
        let lock = Lock::new(&zk, "/lock").expect("legal");
        let _guard = lock.acquire_timeout(short).expect("free");
        let _leader =
            Election::new(&zk, "/leader").unwrap().campaign_timeout(short).expect("alone");
        let _lease =
            Semaphore::new(&zk, "/leases", 1).unwrap().acquire_timeout(short).expect("free");
        Barrier::new(&zk, "/gate").unwrap().wait_timeout(short).expect("open");
        let (queue, jobs) =
            (Queue::new(&zk, "/queue").unwrap(), LockingQueue::new(&zk, "/jobs").unwrap());
        queue.put("item").and_then(|_| queue.take_timeout(short)).expect("there");
        let _job = jobs.put("job").and_then(|_| jobs.get_timeout(short)).expect("there");

        let since = Instant::now();
        assert_late(lock.acquire_timeout(short));
        assert_late(queue.take_timeout(short));
        assert!(since.elapsed() < ms(600), "{:?}", since.elapsed());
        proxy.hold_both();
        let since = Instant::now();
        assert_late(lock.acquire_timeout(short));
        assert!(since.elapsed() < ms(1_100), "{:?}", since.elapsed());
    });
}
