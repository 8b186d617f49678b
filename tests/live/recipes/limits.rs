//! Sizes and numbers that exceed what servers accept or programs can have.
//!
//! A list of children above the reply limit fails at once, without retries, and leaves nothing
//! behind. With a larger limit, it succeeds.
//!
//! Covers the behaviour of these tests: Curator `TestCuratorCache.testGreaterThan64kZNodes`.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{
    Cache, Discovery, DoubleBarrier, Election, Lock, LockingQueue, MultiLease, Partitioner, Party,
    PersistentNode, Queue, Semaphore, queue::Item, queue::QueueKind,
};
use zookeeper_blocking::{Client, CreateMode, Error, Result, Version, op};

use crate::fixtures::clients;
use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::{await_children, children};
use crate::support::wait::{eventually, scaled};

#[track_caller]
fn assert_too_large(result: Result<()>) {
    assert!(matches!(result, Err(Error::TooLarge { .. })), "{result:?}");
}

/// So many children that are none of the recipe's.
fn fill(client: &Client, path: &str, count: usize) {
    client.ensure_path(path).expect("made");
    let create = |number| op::Create::new(format!("{path}/junk {number:05}"));
    let made = client.submit_all((0..count).map(create)).expect("room").wait();
    assert!(made.iter().all(Result::is_ok));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn too_many_children_of_a_recipe_are_reported_and_no_contender_is_left() {
    const JUNK: usize = 1_500;
    let env = TestEnv::new();
    let large = env.client();
    let small = clients::builder(&env.chroot.connect_string()).max_reply(20_000);
    let small = small.connect().expect("serves");
    for path in ["/lock", "/sem", "/office", "/party", "/services/mail"] {
        fill(&large, path, JUNK);
    }
    let lock = Lock::new(&small, "/lock").expect("legal");
    assert_too_large(lock.acquire().map(drop));
    assert_too_large(lock.try_acquire().map(drop));
    assert_too_large(lock.contenders().map(drop));
    let semaphore = Semaphore::new(&small, "/sem", 1).expect("legal");
    assert_too_large(semaphore.acquire().map(drop));
    let election = Election::new(&small, "/office").expect("legal");
    assert_too_large(election.campaign().map(drop));
    assert_too_large(Party::new(&small, "/party").expect("legal").members().map(drop));
    let discovery = Discovery::new(&small, "/services").expect("legal");
    assert_too_large(discovery.instances("mail").map(drop));
    let cache = Cache::open(&small.with_timeout(scaled(ms(500))), "/lock").map(drop);
    assert!(matches!(cache, Err(Error::TooLarge { .. } | Error::Timeout { .. })), "{cache:?}");
    // Nobody is left behind, and with a larger limit all goes on.
    for path in ["/lock", "/sem", "/office"] {
        await_children(&env, path, JUNK);
    }
    await_children(&env, "/sem-__lock__", 0);
    let held = Lock::new(&large, "/lock").expect("legal").acquire().expect("free");
    held.release().expect("held");
    assert_eq!(Cache::open(&large, "/lock").expect("read").len(), 1 + JUNK);
    eventually("no watch is left", patience(), || small.watch_count() == 0);
    small.get_data("/lock").expect("the client goes on");
}

/// 1.7 MB of names: more than Kazoo or Java take by default; and more than 16 bits count.
#[test]
#[ignore = "takes long; use scripts/test"]
fn sixty_six_thousand_items_are_cached_taken_in_order_and_removed() {
    const ITEMS: usize = 66_000;
    let env = TestEnv::new();
    // More in one call than usual, on a machine that may be busy.
    let client = env.client().with_timeout(scaled(Duration::from_secs(120)));
    let queue = Queue::new(&client, "/queue").expect("legal");
    let start = Instant::now();
    for first in (0..ITEMS).step_by(1_000) {
        queue.put_many((first..first + 1_000).map(|number| number.to_string())).expect("put");
    }
    let put = start.elapsed();
    assert_eq!(queue.count().expect("answered"), ITEMS);
    let start = Instant::now();
    let cache = Cache::open(&client, "/queue").expect("read");
    assert_eq!(cache.len(), 1 + ITEMS);
    let cached = start.elapsed();
    drop(cache);
    let start = Instant::now();
    for number in 0..20 {
        let item = queue.try_take().expect("answered").expect("one");
        assert_eq!(String::from_utf8_lossy(&item.data), number.to_string());
    }
    let taken = start.elapsed() / 20;
    let many = queue.try_take_many(500).expect("answered");
    assert_eq!((many.len(), many[0].data.as_slice()), (500, b"20".as_slice()));
    let start = Instant::now();
    client.delete_recursive("/queue").expect("removed");
    assert_eq!(children(&env, "/"), Vec::<String>::new());
    let figures = (put, cached, taken, start.elapsed());
    figure("66,000 items: put by 1,000, cached, one of them taken, all removed", figures);
    client.create("/queue", "", CreateMode::Persistent).expect("gone");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn node_whose_new_data_are_refused_is_kept_with_those_it_had() {
    let env = TestEnv::new();
    let client = env.client();
    let node = PersistentNode::new(&client, "/a/node").expect("legal").data("here");
    let kept = node.keep().expect("made");
    let refused = kept.set_data(vec![0; 3_000_000]);
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    assert!(kept.is_present());
    client.delete("/a/node", Version::Any).expect("there");
    eventually("made again", patience(), || client.exists("/a/node").expect("answered").is_some());
    assert_eq!(client.get_data("/a/node").expect("there").0, b"here");
    kept.set_data("there").expect("written");
    let _ = kept.set_data(vec![0; 3_000_000]);
    drop(kept);
    await_children(&env, "/a", 0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn node_with_an_impossible_time_to_live_is_not_made() {
    let env = TestEnv::new();
    for ttl in [Duration::ZERO, Duration::MAX] {
        let node = PersistentNode::new(&env.client(), "/a/node").expect("legal").ttl(ttl);
        let result = node.keep().map(drop);
        assert!(matches!(result, Err(Error::Invalid { .. })), "{result:?}");
        assert_eq!(children(&env, "/a"), Vec::<String>::new());
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn many_items_with_long_paths_are_taken_and_removed() {
    let env = TestEnv::new();
    let client = env.client();
    let path = format!("/{}", "x".repeat(1_100));
    let queue = Queue::new(&client, &path).expect("legal").kind(QueueKind::Id);
    let holds = format!("/{}", "y".repeat(1_100));
    let locking = LockingQueue::with_lock_path(&client, &path, &holds, QueueKind::Id);
    let locking = locking.expect("legal");
    for _ in 0..10 {
        queue.put_many((0..200).map(|_| Item::new("x").id("a"))).expect("put");
    }
    let taken = queue.take_many(1_000).expect("there are many").len();
    assert!((100..=1_000).contains(&taken), "{taken}");
    assert_eq!(locking.remove("a").expect("nobody holds them"), 2_000 - taken);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn double_barrier_of_many_members_with_long_paths_opens() {
    const OTHERS: usize = 950;
    let env = TestEnv::new();
    let client = env.client();
    let path = format!("/{}", "x".repeat(1_100));
    client.ensure_path(&path).expect("made");
    let create = |number| op::Create::new(format!("{path}/{number:032x}"));
    let made = client.submit_all((0..OTHERS).map(create)).expect("room").wait();
    assert!(made.iter().all(Result::is_ok));
    let barrier = DoubleBarrier::new(&client, &path, 1 + OTHERS).expect("legal");
    drop(barrier.enter().expect("all are there"));
}

/// No machine has the memory for this many.
#[test]
#[ignore = "takes long; use scripts/test"]
fn leases_cost_nothing_before_they_are_asked_for() {
    let env = TestEnv::new();
    let client = env.client();
    let leases = MultiLease::new(&client, "/leases", u32::MAX, Duration::from_secs(60));
    drop(leases.expect("legal"));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn items_that_would_have_one_lock_are_refused() {
    /// Two numbers that look alike.
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
    struct Shown(u32);

    impl std::fmt::Display for Shown {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "{}", self.0 / 10)
        }
    }

    let client = TestEnv::new().client();
    let items = |items: &[u32]| {
        let items = items.iter().copied().map(Shown);
        Partitioner::new(&client, "/items", "me", items).map(drop)
    };
    items(&[10, 20, 10]).expect("two, one of them twice");
    assert!(matches!(items(&[10, 11]), Err(Error::Invalid { .. })));
}
