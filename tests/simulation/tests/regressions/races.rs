//! What a whole fleet gets while some of its callers keep losing a race.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{Counter, Lock, Queue};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, RecipeError, Version};
use zookeeper_sim::{Sim, check};

use crate::contention::distant_client;

const MS: Duration = Duration::from_millis(1);
const NODE: &str = "/work/entries";

/// Opens a handle, and returns a function that makes one call and says whether it has succeeded.
type Open = fn(&Client) -> Box<dyn Fn() -> bool>;

const ADD: Open = |client| {
    let counter: Counter = Counter::new(client, NODE).unwrap();
    Box::new(move || counter.add(1).is_ok())
};
const TAKE: Open = |client| {
    let queue = Queue::new(client, NODE).unwrap();
    Box::new(move || queue.take().is_ok())
};
const PUT: Open = |client| {
    let queue = Queue::new(client, NODE).unwrap().max_items(3);
    Box::new(move || queue.put("job").is_ok())
};

#[derive(Default)]
struct Calls {
    done: AtomicU32,
    failed: AtomicU32,
}

impl Calls {
    /// Starts sessions that repeat a call until the seed ends.
    fn start(zk: &Ensemble, open: Open, sessions: u32, round_trip: u32, job: u32) -> &'static Self {
        let calls: &Self = Box::leak(Box::default());
        for _ in 0..sessions {
            let client = distant_client(zk, round_trip * MS);
            thread::spawn(move || {
                let call = open(&client);
                loop {
                    if call() { &calls.done } else { &calls.failed }.fetch_add(1, SeqCst);
                    sleep(job * MS);
                }
            });
        }
        calls
    }

    fn rate_during(&self, seconds: u32) -> f64 {
        let before = self.done.load(SeqCst);
        sleep(seconds * 1_000 * MS);
        f64::from(self.done.load(SeqCst) - before) / f64::from(seconds)
    }

    #[track_caller]
    fn assert_served(&self, least: u32) {
        let Self { done, failed } = self;
        assert!(done.load(SeqCst) >= least && failed.load(SeqCst) == 0, "{done:?}, {failed:?}");
    }
}

fn server(sim: Sim) -> (&'static Ensemble, Client) {
    let zk = sim.ensemble(Ensemble::builder().keep_history(false));
    let client = zk.client().unwrap();
    client.ensure_path(NODE).unwrap();
    (zk, client)
}

#[test]
fn far_callers_that_cannot_win_cost_the_others_little() {
    check(1, |sim| {
        let (zk, _) = server(sim);
        let foreign: Open = |client| {
            let client = client.clone();
            Box::new(move || client.set_data(NODE, "1", Version::Any).is_ok())
        };
        Calls::start(zk, foreign, 1, 10, 100);
        let near = Calls::start(zk, ADD, 1, 10, 50);
        let alone = near.rate_during(10);
        Calls::start(zk, ADD, 2, 150, 50);
        let together = near.rate_during(20);
        assert!(together > 0.7 * alone, "{alone} a second, then {together}");
    });
}

#[test]
fn producers_of_a_full_queue_are_served_and_keep_its_consumer_busy() {
    check(1, |sim| {
        let (zk, _) = server(sim);
        let near = Calls::start(zk, PUT, 5, 2, 0);
        let rate = Calls::start(zk, TAKE, 1, 2, 500).rate_during(90);
        assert!(rate > 1.9, "{rate}");
        near.assert_served(100);
    });
}

/// The remedy that the page on races advises.
#[test]
fn far_callers_with_a_lock_are_served_in_a_busy_fleet_and_after_an_outage() {
    check(2, |sim| {
        let (zk, _) = server(sim);
        let in_turn: Open = |client| {
            let lock = Lock::new(client, "/turn").unwrap();
            let add = ADD(client);
            Box::new(move || lock.acquire().is_ok_and(|_guard| add()))
        };
        let near = Calls::start(zk, in_turn, 8, 10, 0);
        let far = Calls::start(zk, in_turn, 4, 150, 0);
        far.rate_during(30);
        near.assert_served(24);
        far.assert_served(12);
        zk.members()[0].stop().unwrap();
        sleep(5_000 * MS);
        zk.members()[0].restart().unwrap();
        assert!(far.rate_during(30) > 0.4);
    });
}

#[test]
fn threads_of_one_handle_put_without_racing_and_find_the_room() {
    check(2, |sim| {
        let client = distant_client(server(sim).0, 60 * MS);
        let queue = Queue::new(&client, NODE).unwrap().max_items(1_000);
        let put = || (0..10).for_each(|_| assert!(queue.try_put("job").unwrap().is_some()));
        thread::scope(|scope| (0..32).for_each(|_| _ = scope.spawn(put)));
        let refused = client.stats().operations["commit"].refused;
        assert!(refused < 64, "{refused}");
    });
}

#[test]
fn try_put_that_always_loses_names_its_rivals() {
    check(1, |sim| {
        let (zk, admin) = server(sim);
        thread::spawn(move || {
            while admin.set_data(NODE, "", Version::Any).is_ok() {
                sleep(50 * MS);
            }
        });
        let queue = Queue::new(&distant_client(zk, 200 * MS), NODE).unwrap().max_items(9);
        let error = queue.try_put("job").unwrap_err();
        assert!(matches!(error.recipe(), Some(RecipeError::TimedOut { .. })), "{error}");
        assert!(error.to_string().contains("other writers"), "{error}");
    });
}

#[test]
fn loser_names_its_rivals_while_its_read_waits_behind_a_bulk_read() {
    check(3, |sim| {
        let (zk, admin) = server(sim);
        let client = distant_client(zk, 400 * MS);
        let _guard = Lock::new(&client, "/lock").unwrap().acquire().unwrap();
        let lose = |_| {
            admin.set_data(NODE, "1", Version::Any).unwrap();
            let client = client.clone();
            // These reads follow the write, and fill a holder's window for four round trips.
            thread::spawn(move || {
                sleep(200 * MS);
                client.get_many((0..3_000).map(|number| format!("/{number}")))
            });
            Some(2)
        };
        let counter: Counter = Counter::new(&client, NODE).unwrap();
        let error = counter.update_timeout(2_000 * MS, lose).unwrap_err();
        assert!(error.to_string().contains("other writers"), "{error}");
    });
}

#[test]
fn threads_with_slow_updates_are_all_served() {
    check(1, |sim| {
        let counter: Counter = Counter::new(&distant_client(server(sim).0, 10 * MS), NODE).unwrap();
        let slowly = |number| {
            sleep(1_000 * MS);
            Some(number + 1)
        };
        let update = || (0..10).for_each(|_| _ = counter.update(slowly).unwrap());
        thread::scope(|scope| (0..8).for_each(|_| _ = scope.spawn(update)));
        assert_eq!(counter.get().unwrap(), 80);
    });
}

#[test]
fn equal_producers_share_the_rare_room_of_a_full_queue() {
    for (sessions, threads) in [(1, 12), (12, 1)] {
        check(1, move |sim| {
            let (zk, _) = server(sim);
            Calls::start(zk, TAKE, 1, 2, 1_000);
            let open = |_| Queue::new(&distant_client(zk, 10 * MS), NODE).unwrap().max_items(3);
            let queues = Vec::from_iter((0..sessions).map(open));
            thread::scope(|scope| {
                for queue in queues.iter().cycle().take(sessions * threads) {
                    scope.spawn(|| (0..15).for_each(|_| _ = queue.put("job").unwrap()));
                }
            });
        });
    }
}
