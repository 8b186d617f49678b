//! Callers make progress beside busy rivals and failing items. The simulation's scenario `load`
//! checks the same at random.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::queue::{ConsumerError, Item};
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{Counter, LockingQueue, Modeled, Queue};
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Permissions, Result, Version};
use zookeeper_sim::Sim;

use super::env::{HOUR, LIMIT, TestEnv, assert_late, children, lock, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::Way;

/// Calls `near` in a loop, while a process that is 100 ms further away in each direction runs
/// `far`.
fn beside_near_rival(
    sim: Sim,
    env: &TestEnv,
    near: impl Fn() + Sync,
    far: impl Fn(&Client) + Send + Sync + 'static,
) {
    let connect_string = env.zk.connect_string();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(SeqCst) {
                near();
                thread::sleep(ms(20));
            }
        });
        let process = sim.process("far", move || {
            let own = sim.current_process().expect("a process");
            own.delay(Direction::ToServer, ms(100), Duration::MAX);
            own.delay(Direction::ToClient, ms(100), Duration::MAX);
            far(&Client::connect(&connect_string).expect("serves"));
        });
        sim.eventually("the far caller ends", patience(), || process.has_ended());
        is_over.store(true, SeqCst);
    });
}

/// Each call that races, on the node "/work/entries" or on the holds beside it.
const RACING_CALLS: [fn(&Client) -> Result<()>; 4] = [
    |zk| Counter::<i64>::new(zk, "/work/entries")?.add(1).map(drop),
    |zk| Counter::<i64>::new(zk, "/work/entries")?.update(|it| Some(it + 1)).map(drop),
    |zk| Queue::new(zk, "/work/entries")?.take().map(drop),
    |zk| LockingQueue::new(zk, "/work")?.get()?.consume(),
];

#[test]
fn far_caller_gets_its_turn_if_all_hold_a_lock() {
    for call in RACING_CALLS {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let near = env.client();
            Queue::new(&near, "/work/entries")
                .and_then(|it| it.put_many(["job"; 500]))
                .expect("put");
            let in_turn = move |zk: &Client| {
                let _guard = lock(zk).acquire().expect("first come, first served");
                call(zk).expect("it has no rival");
            };
            beside_near_rival(
                sim,
                &env,
                || in_turn(&near),
                move |far| (0..3).for_each(|_| in_turn(far)),
            );
        });
    }
}

/// A node that is created again could get the ACL that such a write carries.
#[test]
fn call_that_loses_until_its_deadline_writes_no_acl() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        zk.ensure_path("/count").expect("created");
        let counter = Counter::<i64>::new(&zk, "/count").expect("legal");
        let lose = |_| zk.set_data("/count", "1", Version::Any).ok().map(|_| 2);
        assert_late(counter.update_timeout(ms(10_000), lose));
        assert_eq!(counter.get().expect("read"), 1);
        assert_eq!(env.zk.node("/count").expect("there").stat.aversion, 0);
    });
}

#[test]
fn slow_failing_items_hold_up_neither_a_good_item_nor_a_retry() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = LockingQueue::new(&env.client(), "/queue").expect("legal");
        let bad_items = (0..15).map(|number| Item::new(format!("bad {number}")).priority(1));
        queue.put_many(bad_items).expect("put");
        queue.put(Item::new("good at its third attempt").priority(9)).expect("put");
        let (sender, handled) = channel();
        let mut attempts = 0;
        let consumer = queue.consumer(move |item| {
            if item.data().starts_with(b"bad") {
                thread::sleep(ms(30_000));
                return Err("always");
            }
            attempts += 1;
            if attempts < 3 { Err("twice") } else { sender.send(()).map_err(|_| "ended") }
        });
        let _consumer = consumer.on_error(|_| {}).start().expect("a thread");
        handled.recv_timeout(HOUR).expect("it is retried");
    });
}

#[test]
fn short_backoff_of_identical_items_ends_in_time() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = LockingQueue::new(&env.client(), "/queue").expect("legal");
        queue.put_many(["tick"; 1_000]).expect("put");
        let (sender, calls) = channel();
        let mut count = 0;
        let consumer = queue.consumer(move |_| {
            count += 1;
            let _ = sender.send(());
            if count <= 2 { Err("twice") } else { Ok(()) }
        });
        let _consumer = consumer.on_error(|_| {}).start().expect("a thread");
        for _ in 0..5 {
            calls.recv_timeout(LIMIT).expect("the handler is called");
        }
    });
}

#[test]
fn try_take_drains_a_queue_although_release_0_1_3_has_left_a_line() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        client.ensure_path("/queue__takers__").expect("created");
        client.create("/queue__takers__/turn", "", CreateMode::EphemeralSequential).expect("new");
        let queue = Queue::new(&client, "/queue").expect("legal");
        queue.put_many(["job"; 40]).expect("put");
        assert_eq!(std::iter::from_fn(|| queue.try_take().expect("no error")).count(), 40);
    });
}

#[test]
fn line_of_release_0_1_3_is_no_value() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let near = Counter::<i64>::new(&client, "/a/count").expect("legal");
        near.add(1).expect("added");
        client.ensure_path("/a/count__writers__").expect("created");
        let parent = Modeled::<String>::new(&client, "/a", Codec::text()).expect("legal");
        assert_eq!(parent.children().expect("listed"), ["count"]);
        assert_eq!(parent.values().expect("read").len(), 1);
    });
}

#[test]
fn each_adder_learns_that_it_may_not_write() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.delay(Way::ToClient, ms(100));
        let client = env.through(&proxy).call_timeout(ms(1_500)).connect().expect("serves");
        let counter = Counter::<i64>::new(&client, "/count").expect("legal");
        counter.add(1).expect("added");
        client.set_acl("/count", [Acl::world(Permissions::READ)], Version::Any).expect("open");
        let start = Instant::now();
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    while start.elapsed() < LIMIT {
                        let error = counter.add(1).expect_err("refused");
                        assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
                    }
                });
            }
        });
    });
}

#[test]
fn consumer_goes_past_failing_and_unreadable_items_and_keeps_them() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let queue = LockingQueue::new(&env.client(), "/queue").expect("legal");
        queue.put_many(vec![Item::new("bad").priority(1); 5]).expect("put");
        let hidden = queue.clone().acl([Acl::world(Permissions::WRITE)]);
        let unreadable = hidden.put(Item::new("hidden").priority(0)).expect("put");
        let (handled, good_items) = channel();
        let (reported, queue_errors) = channel();
        let consumer = queue.consumer(move |item| match item.data() {
            b"good" => handled.send(()).map_err(|_| "the test has ended"),
            _ => Err("on purpose"),
        });
        let consumer = consumer.on_error(move |error| {
            if matches!(error, ConsumerError::Queue { .. }) {
                let _ = reported.send(error.to_string());
            }
        });
        let consumer = consumer.start().expect("a thread");

        // By then, each backoff is much longer than the limit below.
        thread::sleep(patience());
        queue.put(Item::new("good").priority(9)).expect("put");
        good_items.recv_timeout(ms(5_000)).expect("it is not held up");
        let error = queue_errors.try_recv().expect("reported");
        assert!(error.contains(&unreadable), "{error}");
        consumer.close().expect("ends");
        assert_eq!(children(&env, "/queue/entries").len(), 6);
    });
}
