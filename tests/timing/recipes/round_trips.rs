//! The round trips of each recipe. The proxy counts requests that are sent before the next reply as
//! one round trip, so the count depends on the speed of the client.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::Acl;
use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{
    Cache, Counter, Lease, LockingQueue, NameStyle, Queue, ReadLock, Semaphore,
};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, ms, patience, wait_for};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

/// Returns the round trips of `work`.
fn trips<T>(proxy: &Proxy, work: impl FnOnce() -> T) -> usize {
    proxy.reset_counts();
    let result = work();
    let trips = proxy.counts().round_trips;
    drop(result);
    trips
}

/// A client behind a proxy whose replies take a while.
fn far(env: &TestEnv) -> (Proxy, Client) {
    let proxy = env.proxy();
    proxy.delay(Way::ToClient, PROMPTLY);
    let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
    (proxy, client)
}

/// Returns the round trips of `work`, which releases a lock in the background. That one is not
/// counted.
fn trips_before_release<T>(proxy: &Proxy, work: impl FnOnce() -> T) -> usize {
    thread::sleep(LIMIT);
    trips(proxy, || {
        let result = work();
        let is_released = || proxy.counts().to_server.ops.contains_key(&op::DELETE);
        eventually("the lock is released", patience(), is_released);
        result
    }) - 1
}

#[test]
fn read_lock_beside_another_costs_one_round_trip() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let read = || ReadLock::new(&client, "/lock").expect("legal").acquire().expect("shared");
        let _first = read();
        assert_eq!(trips(&proxy, read), 1);
    });
}

#[test]
fn semaphore_costs_three_round_trips_and_its_release_one() {
    for style in [NameStyle::Kazoo, NameStyle::Curator] {
        in_virtual_time(|sim| {
            let (proxy, client) = far(&TestEnv::new(sim));
            let semaphore = Semaphore::new(&client, "/sem", 2).expect("legal").name_style(style);
            let first = semaphore.acquire().expect("free");
            thread::sleep(LIMIT);
            assert_eq!(trips(&proxy, || first.release().expect("held")), 1);
            assert_eq!(trips_before_release(&proxy, || semaphore.acquire().expect("free")), 3);
        });
    }
}

#[test]
fn lease_costs_three_round_trips() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let lease = Lease::new(&client, "/lease", HOUR).expect("legal");
        let take = || lease.try_acquire().expect("answered").expect("ours");
        // A guard that is kept would read its record in the background, which confuses the count.
        drop(take());
        assert_eq!(trips_before_release(&proxy, take), 3);
    });
}

#[test]
fn addition_costs_two_round_trips() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let counter: Counter = Counter::new(&client, "/counter").expect("legal");
        counter.add(1).expect("counted");
        assert_eq!(trips(&proxy, || counter.add(1).expect("counted")), 2);
        assert_eq!(proxy.counts().to_server.requests(), 2);
    });
}

#[test]
fn queues_cost_few_round_trips_however_many_items() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let plain = Queue::new(&client, "/plain").expect("legal");
        // The first bulk read of a connection measures the replies, which costs a round trip.
        let read = || client.get_many(["/"; 100]).expect("answered");
        assert_eq!([trips(&proxy, read), trips(&proxy, read)], [2, 1]);
        let delays = Queue::new(&client, "/delays").expect("legal").kind(QueueKind::Delay);
        for (queue, item) in [(plain, Item::new("x")), (delays, Item::new("x").delay(ms(0)))] {
            queue.put(item.clone()).expect("put");
            queue.take().expect("there");
            assert_eq!(trips(&proxy, || queue.put(item.clone()).expect("put")), 2, "with the ACL");
            let named = queue.clone().acl([Acl::open()]);
            assert_eq!(trips(&proxy, || named.put_many(vec![item; 100]).expect("put")), 1);
            assert_eq!(trips(&proxy, || queue.take().expect("there")), 3);
            let all = || assert_eq!(queue.try_take_many(100).expect("answered").len(), 100);
            assert_eq!(trips(&proxy, all), 2, "the handle has their names");
        }
    });
}

#[test]
fn locking_queue_costs_few_round_trips_however_many_items() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let queue = LockingQueue::new(&client, "/few").expect("legal");
        queue.put_many(["1", "2"]).expect("put");
        queue.get().expect("there").consume().expect("held");
        assert_eq!(trips(&proxy, || queue.put("3").expect("put")), 2, "with the ACL");
        let mut held = None;
        assert_eq!(trips(&proxy, || held = queue.get().ok()), 3);
        assert_eq!(trips(&proxy, || held.expect("there").consume().expect("held")), 1);

        let queue = LockingQueue::new(&client, "/many").expect("legal");
        queue.put_many(["x"; 91]).expect("put");
        let first = queue.get().expect("there");
        // Otherwise a heartbeat would set its watch in the middle of the count.
        assert!(first.is_held() && client.exists("/").is_ok());
        let mut held = Vec::new();
        // A client that holds an item measures the replies first, which costs a round trip.
        assert_eq!(trips(&proxy, || held = queue.try_get_many(100).expect("answered")), 3 + 1);
        assert_eq!(held.len(), 90);
        assert_eq!(proxy.counts().to_server.requests(), 3 + 2 * 90, "a sync and two lists first");
    });
}

#[test]
fn take_from_a_backlog_costs_two_round_trips_and_three_with_a_hold() {
    for count in [200, 2_000] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let (proxy, client) = far(&env);
            let plain = Queue::new(&client, "/plain").expect("legal");
            let locking = LockingQueue::new(&client, "/locking").expect("legal");
            plain.put_many(vec!["x"; count]).expect("put");
            locking.put_many(vec!["x"; count]).expect("put");
            let take = || drop(plain.take().expect("there"));
            let get = || locking.get().expect("there").consume().expect("held");
            for (next, expected) in [(&take as &dyn Fn(), 2), (&get, 3)] {
                next();
                next();
                assert_eq!(trips(&proxy, next), expected);
            }
        });
    }
}

#[test]
fn query_of_a_backlog_costs_one_or_two_round_trips_and_two_more_for_the_watch() {
    type Query = fn(&Queue);
    let queries: [(QueueKind, Query, [usize; 5]); 3] = [
        (QueueKind::Id, |it| _ = it.count().expect("answered"), [1, 1, 1, 4, 1]),
        (QueueKind::Id, |it| _ = it.contains("id").expect("answered"), [1, 2, 2, 1, 2]),
        (QueueKind::Delay, |it| _ = it.first_due().expect("answered"), [1, 2, 2, 4, 2]),
    ];
    for (kind, query, expected) in queries {
        in_virtual_time(move |sim| {
            let env = TestEnv::new(sim);
            let (proxy, client) = far(&env);
            let [own, other] =
                [client, env.client()].map(|zk| Queue::new(&zk, "/q").expect("legal").kind(kind));
            let item = Item::new("x");
            let item = if kind == QueueKind::Id { item.id("id") } else { item };
            other.put_many(vec![item.clone(); 1_000]).expect("put");
            assert_eq!(trips(&proxy, || query(&own)), 1);
            // Between two queries, the other client takes and puts so many items.
            let costs = [(0, 0), (8, 0), (500, 0), (0, 1), (8, 1)].map(|(takes, puts)| {
                other.take_many(takes).expect("there");
                other.put_many(vec![item.clone(); puts]).expect("put");
                trips(&proxy, || query(&own))
            });
            assert_eq!(costs, expected, "{kind:?}");
        });
    }
}

#[test]
fn removal_of_three_items_costs_two_round_trips() {
    in_virtual_time(|sim| {
        let (proxy, client) = far(&TestEnv::new(sim));
        let items = || vec![Item::new("x").id("id"); 3];
        let plain = Queue::new(&client, "/plain").expect("legal").kind(QueueKind::Id);
        let locking = LockingQueue::with_lock_path(&client, "/held", "/locks", QueueKind::Id);
        let locking = locking.expect("legal");
        // The first removal from a queue costs more.
        let removals = [(); 2].map(|()| {
            plain.put_many(items()).expect("put");
            locking.put_many(items()).expect("put");
            [
                trips(&proxy, || assert_eq!(plain.remove("id").expect("answered"), 3)),
                trips(&proxy, || assert_eq!(locking.remove("id").expect("answered"), 3)),
            ]
        });
        assert_eq!(removals[1], [2, 2]);
    });
}

#[test]
fn lock_costs_one_round_trip_and_its_release_one() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy().near();
        let lock = env.lock_through(&proxy);
        lock.acquire().expect("free").release().expect("held");
        proxy.far();
        proxy.reset_counts();
        let guard = lock.acquire().expect("free");
        let acquired = proxy.counts();
        guard.release().expect("held");
        let released = proxy.counts();
        assert_eq!((acquired.round_trips, released.round_trips), (1, 2), "{released:?}");
        assert_eq!((acquired.to_server.requests(), released.to_server.requests()), (2, 3));
        // Contended: one more, for the watches and the listing; none after the wake-up.
        let other = env.lock().acquire().expect("free");
        proxy.reset_counts();
        let waiting = wait_for(&lock);
        eventually("the watch is set", Duration::from_secs(10), || {
            proxy.counts().to_client.ops.contains_key(&op::GET_DATA)
        });
        other.release().expect("held");
        let guard = waiting.join().expect("no panic");
        assert_eq!(proxy.counts().round_trips, 2, "{:?}", proxy.counts());
        drop(guard);
    });
}

#[test]
fn bounded_put_costs_two_round_trips_and_one_without_a_check_where_there_is_ample_room() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = |client, most| {
            Queue::new(client, "/a/queue").expect("legal").acl([Acl::open()]).max_items(most)
        };
        let proxy = env.proxy().near();
        let client = env.through(&proxy).connect().expect("serves");
        queue(&client, 9).put("first").expect("room");
        proxy.far();
        for (most, version) in [(9, 2), (5_000, 2)] {
            proxy.reset_counts();
            queue(&client, most).put("x").expect("room");
            let counts = proxy.counts();
            assert_eq!((counts.round_trips, counts.to_server.requests()), (2, 3));
            // In ample room the node is not written.
            assert_eq!(client.get_data("/a/queue").expect("there").1.version, version);
        }
    });
}

#[test]
fn cache_merges_its_reads_after_a_reconnect() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (proxy, client) = far(&env);
        Queue::new(&client, "/tree").expect("legal").put_many(["x"; 250]).expect("put");
        let cache = Cache::open(&client, "/tree").expect("read");
        proxy.reset_counts();
        proxy.cut();
        eventually("it notices", patience(), || !cache.is_fresh());
        cache.wait_fresh(patience()).expect("read");
        let sent = proxy.counts().to_server;
        assert!(sent.frames < 250 / 7 + 15, "{sent:?}");
    });
}
