//! A holder that only polls its guard notices the deletion of its node, and a brief hold has no watch.

use std::fmt::Debug;
use std::ops::Deref;
use std::sync::mpsc::channel;
use std::thread::sleep;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::lock::{Hold, MultiLockGuard};
use zookeeper_blocking::recipes::membership::{Partition, PartitionState};
use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::recipes::{
    DelayedLock, DoubleBarrier, Election, Lock, LockingQueue, MultiLock, Partitioner, ReadLock,
    ReentrantLock, Semaphore, WriteLock,
};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, Loss, Result, Version, WatchMode};

use super::env::{HOUR, PROMPTLY, TestEnv, children, lock, ms, patience, promptly};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Tally, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

#[derive(Clone, Copy, Debug)]
enum Poll {
    Deadline,
    IsHeld,
    Lost,
    ShouldStop,
}

/// The guards have the same polls, but share no trait.
trait Guard: Debug {
    fn nodes(&self) -> Vec<String>;

    fn says_stop(&self, poll: Poll) -> bool;
}

impl Guard for Hold {
    fn nodes(&self) -> Vec<String> {
        vec![self.path().to_owned()]
    }

    fn says_stop(&self, poll: Poll) -> bool {
        match poll {
            Poll::Deadline => self.deadline().is_none(),
            Poll::IsHeld => !self.is_held(),
            Poll::Lost => self.lost() == Some(Loss::NodeDeleted),
            Poll::ShouldStop => self.should_stop(),
        }
    }
}

impl Guard for MultiLockGuard {
    fn nodes(&self) -> Vec<String> {
        self.holds().iter().flat_map(Guard::nodes).collect()
    }

    fn says_stop(&self, poll: Poll) -> bool {
        match poll {
            Poll::Deadline => self.deadline().is_none(),
            Poll::IsHeld | Poll::ShouldStop => !self.is_held(),
            Poll::Lost => self.lost() == Some(Loss::NodeDeleted),
        }
    }
}

impl Guard for Partition<u8> {
    fn nodes(&self) -> Vec<String> {
        self.iter().flat_map(|(_, hold)| hold.nodes()).collect()
    }

    fn says_stop(&self, poll: Poll) -> bool {
        match poll {
            Poll::Deadline => self.deadline().is_none(),
            Poll::IsHeld => !self.is_held(),
            Poll::Lost => self.lost() == Some(Loss::NodeDeleted),
            Poll::ShouldStop => self.state() == PartitionState::Failure,
        }
    }
}

impl Guard for HeldItem {
    fn nodes(&self) -> Vec<String> {
        vec![self.path().replace("/entries/", "/taken/")]
    }

    fn says_stop(&self, poll: Poll) -> bool {
        match poll {
            Poll::Deadline => self.deadline().is_none(),
            Poll::IsHeld => !self.is_held(),
            Poll::Lost => self.lost() == Some(Loss::NodeDeleted),
            Poll::ShouldStop => self.should_stop(),
        }
    }
}

type Work<'a> = &'a mut dyn FnMut(&dyn Guard);

/// Acquires a guard at the path, runs the work with it, and drops it.
type Cycle = fn(&Client, &str, Work<'_>) -> Result<()>;

fn with_hold(guard: impl Deref<Target = Hold>, work: Work<'_>) -> Result<()> {
    with_guard(&*guard, work)
}

fn with_guard(guard: &dyn Guard, work: Work<'_>) -> Result<()> {
    work(guard);
    Ok(())
}

/// Each recipe, with the requests of a cycle without a poll, once its parents exist.
const RECIPES: [(&str, usize, Cycle); 14] = [
    ("/lock", 3, |zk, path, work| with_hold(Lock::new(zk, path)?.acquire()?, work)),
    ("/read", 3, |zk, path, work| with_hold(ReadLock::new(zk, path)?.acquire()?, work)),
    ("/write", 3, |zk, path, work| with_hold(WriteLock::new(zk, path)?.acquire()?, work)),
    ("/downgraded", 4, |zk, path, work| {
        let lock = WriteLock::new(zk, path)?;
        with_hold(lock.downgrade(lock.acquire()?)?, work)
    }),
    ("/reentrant", 3, |zk, path, work| {
        let lock = ReentrantLock::new(Lock::new(zk, path)?);
        let _outer = lock.acquire()?;
        with_hold(lock.acquire()?, work)
    }),
    ("/delayed", 4, |zk, path, work| {
        with_hold(DelayedLock::new(Lock::new(zk, path)?, ms(100)).acquire()?, work)
    }),
    ("/semaphore", 7, |zk, path, work| with_hold(Semaphore::new(zk, path, 2)?.acquire()?, work)),
    ("/barrier", 7, |zk, path, work| with_hold(DoubleBarrier::new(zk, path, 1)?.enter()?, work)),
    ("/campaign", 3, |zk, path, work| with_hold(Election::new(zk, path)?.campaign()?, work)),
    ("/run", 3, |zk, path, work| Election::new(zk, path)?.run(|leader| work(&**leader))),
    ("/multi", 6, |zk, path, work| {
        let [a, b] = ["a", "b"].map(|name| Lock::new(zk, &format!("{path}/{name}")));
        with_guard(&MultiLock::new().lock(a?).lock(b?).acquire()?, work)
    }),
    ("/partition", 12, |zk, path, work| {
        let member = Partitioner::new(zk, path, "one", [1, 2])?.join()?;
        with_guard(&member.acquire()?, work)
    }),
    ("/tried-partition", 14, |zk, path, work| {
        let member = Partitioner::new(zk, path, "one", [1, 2])?.settle(Duration::ZERO).join()?;
        with_guard(&member.try_acquire()?.expect("alone"), work)
    }),
    ("/queue", 9, |zk, path, work| {
        let queue = LockingQueue::new(zk, path)?;
        queue.put("job")?;
        let item = queue.get()?;
        work(&item);
        item.consume().or_else(|error| if error.is_lost() { Ok(()) } else { Err(error) })
    }),
];

/// A client whose first heartbeat comes after 10 s.
fn quiet_client(env: &TestEnv, proxy: &Proxy) -> Client {
    env.through(proxy).session_timeout(HOUR).connect().expect("serves")
}

/// Returns what the client sends for `work`, also in the background.
fn sent_for(proxy: &Proxy, work: impl FnOnce()) -> Tally {
    sleep(PROMPTLY);
    proxy.reset_counts();
    work();
    sleep(PROMPTLY);
    proxy.counts().to_server
}

#[test]
fn each_poll_of_each_guard_notices_a_deletion_before_or_after_the_first_poll() {
    for poll in [Poll::Deadline, Poll::IsHeld, Poll::Lost, Poll::ShouldStop] {
        for is_polled_first in [true, false] {
            in_virtual_time(|sim| {
                let env = TestEnv::new(sim);
                let [client, operator] = [env.client(), env.client()];
                for (path, _, cycle) in RECIPES {
                    let mut work = |guard: &dyn Guard| {
                        if is_polled_first {
                            assert!(!guard.says_stop(poll), "{path}, {poll:?}");
                            sleep(PROMPTLY);
                        }
                        let node = guard.nodes().pop().expect("it has one");
                        operator.delete(&node, Version::Any).expect("there");
                        if !is_polled_first {
                            guard.says_stop(poll);
                        }
                        sleep(PROMPTLY);
                        assert!(guard.says_stop(poll), "{path}, {poll:?}");
                    };
                    cycle(&client, path, &mut work).expect("free");
                }
            });
        }
    }
}

#[test]
fn first_poll_long_after_a_deletion_reports_it() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let [client, operator] = [env.client(), env.client()];
        for (path, _, cycle) in RECIPES {
            let mut work = |guard: &dyn Guard| {
                let node = guard.nodes().pop().expect("it has one");
                operator.delete(&node, Version::Any).expect("there");
                sleep(3 * PROMPTLY);
                assert!(guard.says_stop(Poll::Lost), "{path}");
            };
            cycle(&client, path, &mut work).expect("free");
        }
        let reentrant = ReentrantLock::new(lock(&client));
        let outer = reentrant.acquire().expect("free");
        operator.delete(outer.path(), Version::Any).expect("there");
        sleep(3 * PROMPTLY);
        assert!(reentrant.acquire().expect_err("the lock is broken").is_lost());
    });
}

#[test]
fn multi_lock_notices_a_lock_that_is_broken_while_it_waits() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let (client, other) = (quiet_client(&env, &proxy), env.client());
        let at = |zk, path| Lock::new(zk, path).expect("legal");
        let second = at(&other, "/b").acquire().expect("free");
        let both = MultiLock::new().lock(at(&client, "/a")).lock(at(&client, "/b"));
        let waiter = std::thread::spawn(move || both.acquire_timeout(HOUR));
        sleep(PROMPTLY);
        other.delete(&format!("/a/{}", children(&env, "/a")[0]), Version::Any).expect("there");
        let first = at(&other, "/a").acquire().expect("broken");
        drop(second);
        sleep(PROMPTLY);
        assert!(!waiter.is_finished());
        drop(first);
        assert!(waiter.join().expect("no panic").expect("both are free").is_held());
    });
}

#[test]
fn many_guards_set_their_watches_a_few_at_a_time() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        let acquire = |n| Lock::new(&client, &format!("/lock-{n}"))?.acquire();
        let guards = (0..100).map(acquire).collect::<Result<Vec<_>>>().expect("free");
        proxy.delay(Way::ToClient, ms(100));
        let mut most = 0;
        while client.watch_count() < guards.len() {
            most = most.max(client.in_flight());
            sleep(ms(50));
        }
        assert_eq!(most, 8);
    });
}

#[test]
fn first_poll_after_a_reconnect_reports_an_earlier_deletion() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = quiet_client(&env, &proxy);
        let operator = env.client();
        for (path, _, cycle) in RECIPES {
            let mut work = |guard: &dyn Guard| {
                let node = guard.nodes().pop().expect("it has one");
                operator.delete(&node, Version::Any).expect("there");
                proxy.cut();
                sleep(5 * PROMPTLY);
                assert!(guard.says_stop(Poll::Lost), "{path}");
            };
            cycle(&client, path, &mut work).expect("free");
        }
    });
}

#[test]
fn guard_that_is_only_printed_costs_no_further_request() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let costs = RECIPES.map(|(path, _, cycle)| {
            let client = quiet_client(&env, &proxy);
            let mut print = |guard: &dyn Guard| {
                assert!(!format!("{guard:?}").is_empty());
                sleep(PROMPTLY);
            };
            cycle(&client, path, &mut print).expect("free");
            (path, sent_for(&proxy, || cycle(&client, path, &mut print).expect("free")).requests())
        });
        assert_eq!(costs, RECIPES.map(|(path, requests, _)| (path, requests)));
    });
}

#[test]
fn consumer_watches_a_hold_only_if_its_handler_polls() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = LockingQueue::new(&env.client(), "/queue").expect("legal");
        queue.put_many(["idle", "polls"]).expect("put");
        let (sender, watched) = channel();
        let servers = env.zk;
        let handle = move |item: &HeldItem| {
            assert!(item.data() == b"idle" || item.is_held());
            sleep(PROMPTLY);
            sender.send(servers.watches().iter().any(|watch| item.nodes().contains(&watch.path)))
        };
        let _consumer = queue.consumer(handle).start().expect("a thread");
        assert_eq!([(); 2].map(|()| watched.recv_timeout(patience())), [Ok(false), Ok(true)]);
    });
}

#[test]
fn polls_add_one_request_for_each_node_and_leave_no_watch_to_remove() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        for (path, _, cycle) in RECIPES {
            let client = quiet_client(&env, &proxy);
            let idle = || cycle(&client, path, &mut |_| sleep(PROMPTLY)).expect("free");
            idle();
            let mut expected = sent_for(&proxy, idle).ops;
            let mut poll = |guard: &dyn Guard| {
                *expected.entry(op::GET_CHILDREN2).or_default() += guard.nodes().len();
                for _ in 0..10 {
                    assert!(!guard.says_stop(Poll::IsHeld));
                    sleep(PROMPTLY / 10);
                }
            };
            let sent = sent_for(&proxy, || cycle(&client, path, &mut poll).expect("free"));
            assert_eq!(sent.ops, expected, "{path}");
            assert_eq!((client.watch_count(), env.zk.watches().len()), (0, 0), "{path}");
        }
    });
}

#[test]
fn guard_that_is_dropped_before_its_watch_is_set_leaves_no_watch() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = quiet_client(&env, &proxy);
        let guard = lock(&client).acquire().expect("free");
        proxy.delay(Way::ToClient, PROMPTLY / 2);
        let sent = sent_for(&proxy, move || assert!(guard.is_held()));
        assert_eq!(sent.ops, [(op::DELETE, 1), (op::GET_CHILDREN2, 1)].into());
        assert_eq!((client.watch_count(), env.zk.watches().len()), (0, 0));
    });
}

#[test]
fn persistent_watch_on_the_node_of_a_polled_guard_is_removed_from_the_server() {
    for mode in [WatchMode::Persistent, WatchMode::Recursive] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let client = env.client();
            let guard = lock(&client).acquire().expect("free");
            let watch = client.add_watch(guard.path(), mode).expect("set");
            assert!(guard.is_held());
            sleep(PROMPTLY);
            drop(watch);
            drop(guard);
            sleep(PROMPTLY);
            assert_eq!(env.zk.watches(), []);
        });
    }
}

#[test]
fn polled_guard_sets_its_watch_again_every_20_s_and_removes_none() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = quiet_client(&env, &proxy);
        let guard = lock(&client).acquire().expect("free");
        let sent = sent_for(&proxy, || {
            let end = Instant::now() + ms(50_000);
            while Instant::now() < end {
                assert!(guard.is_held());
                sleep(ms(100));
            }
            guard.release().expect("held");
        });
        assert_eq!(sent.ops, [(op::DELETE, 1), (op::GET_CHILDREN2, 3)].into());
    });
}

#[test]
fn first_poll_waits_neither_for_a_server_nor_for_room_in_flight() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).max_in_flight(2);
        let client = client.connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        proxy.hold_both();
        let read = || client.submit(zookeeper_blocking::op::Exists::new("/")).expect("room");
        let _pending = [read(), read()];
        assert!(promptly("the first poll", || guard.is_held()));
        proxy.heal();
    });
}

#[test]
fn polled_guard_reports_an_expiry_by_the_test_server_as_such() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder().members(3));
        for member in servers.members() {
            let client = Client::connect(&member.connect_string()).expect("serves");
            let guard = lock(&client).acquire().expect("free");
            assert!(guard.is_held());
            sleep(PROMPTLY);
            servers.expire(client.session_id()).expect("the session lives");
            let mut loss = None;
            eventually("the guard is lost", patience(), || {
                loss = guard.lost();
                loss.is_some()
            });
            assert_eq!(loss, Some(Loss::Expired));
        }
    });
}
