//! What a whole fleet gets while some of its callers keep losing a race.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{Counter, Lock, LockingQueue, Queue};
use zookeeper_blocking::testing::{Ensemble, Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Permissions, RecipeError, Version};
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
const UPDATE: Open = |client| {
    let counter: Counter = Counter::new(client, NODE).unwrap();
    Box::new(move || counter.update(|number| Some(number + 1)).is_ok())
};
const TAKE: Open = |client| {
    let queue = Queue::new(client, NODE).unwrap();
    Box::new(move || queue.take().is_ok())
};
const GET: Open = |client| {
    let queue = LockingQueue::new(client, "/work").unwrap();
    Box::new(move || queue.get().and_then(|held| held.consume()).is_ok())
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
fn far_callers_are_served_and_cost_the_fleet_about_a_quarter() {
    for open in [ADD, TAKE, GET] {
        check(1, move |sim| {
            let (zk, admin) = server(sim);
            Queue::new(&admin, NODE).unwrap().put_many(["job"; 1_500]).unwrap();
            let near = Calls::start(zk, open, 2, 10, 50);
            let alone = near.rate_during(5);
            let far = Calls::start(zk, open, 6, 150, 50);
            let together = near.rate_during(40);
            assert!(together > 0.7 * alone, "{alone} a second, then {together}");
            far.assert_served(6);
        });
    }
}

#[test]
fn sixteen_far_writers_are_served_within_the_default_timeout() {
    for open in [ADD, UPDATE] {
        check(1, move |sim| {
            let (zk, _) = server(sim);
            Calls::start(zk, open, 2, 10, 50);
            let far = Calls::start(zk, open, 16, 130, 10);
            far.rate_during(120);
            far.assert_served(64);
        });
    }
}

#[test]
fn caller_whose_attempt_takes_over_a_second_is_served() {
    for (open, round_trip) in [(ADD, 600), (GET, 300)] {
        check(1, move |sim| {
            let (zk, admin) = server(sim);
            Queue::new(&admin, NODE).unwrap().put_many(["job"; 2_000]).unwrap();
            Calls::start(zk, open, 2, 10, 50);
            let far = Calls::start(zk, open, 1, round_trip, 10);
            far.rate_during(40);
            far.assert_served(3);
        });
    }
}

#[test]
fn far_try_take_without_a_deadline_does_not_wait_for_the_end_of_the_backlog() {
    check(1, |sim| {
        let (zk, admin) = server(sim);
        let queue = Queue::new(&admin, NODE).unwrap();
        queue.put_many(["job"; 3_000]).unwrap();
        Calls::start(zk, TAKE, 1, 0, 20);
        let client = distant_client(zk, 150 * MS).with_timeout(Duration::MAX);
        assert!(Queue::new(&client, NODE).unwrap().try_take().unwrap().is_some());
    });
}

#[test]
fn far_taker_that_starves_backs_off_between_two_pauses() {
    check(1, |sim| {
        let (zk, admin) = server(sim);
        Queue::new(&admin, NODE).unwrap().put_many(["job"; 5_000]).unwrap();
        // A new handle never pauses.
        let never_pauses: Open = |client| {
            let client = client.clone();
            Box::new(move || Queue::new(&client, NODE).unwrap().take().is_ok())
        };
        Calls::start(zk, never_pauses, 1, 0, 20);
        let client = distant_client(zk, 150 * MS);
        let queue = Queue::new(&client, NODE).unwrap();
        thread::spawn(move || queue.take_timeout(600_000 * MS));
        let requests = || client.stats().operations["get_data"].ok;
        let reads_in_two_seconds = || {
            let before = requests();
            sleep(2_000 * MS);
            requests() - before
        };
        let mut between_pauses = 0;
        let mut around_pause = 0;
        // The backoffs are random, so one interval proves nothing.
        for request in 1..=8 {
            sim.eventually("a pause request", 20_000 * MS, || {
                zk.node(NODE).unwrap().stat.aversion == request
            });
            around_pause += reads_in_two_seconds();
            sleep(1_000 * MS);
            between_pauses += reads_in_two_seconds();
        }
        assert!(3 * between_pauses < 2 * around_pause, "{between_pauses}, {around_pause}");
    });
}

#[test]
fn far_callers_that_cannot_win_cost_no_more_than_that() {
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
fn producers_of_a_full_queue_are_served_and_do_not_pause_its_consumer() {
    check(1, |sim| {
        let (zk, _) = server(sim);
        let near = Calls::start(zk, PUT, 5, 2, 0);
        let far = Calls::start(zk, PUT, 1, 100, 0);
        let rate = Calls::start(zk, TAKE, 1, 2, 500).rate_during(90);
        assert!(rate > 1.9, "{rate}");
        near.assert_served(100);
        far.assert_served(3);
    });
}

#[test]
fn far_producer_is_served_beside_many_threads_with_a_short_timeout() {
    check(2, |sim| {
        let (zk, _) = server(sim);
        Calls::start(zk, TAKE, 1, 0, 40);
        let impatient = distant_client(zk, 4 * MS).with_timeout(1_000 * MS);
        let queue = Queue::new(&impatient, NODE).unwrap().max_items(3);
        for queue in vec![queue; 20] {
            thread::spawn(move || while !queue.put("job").is_err_and(|it| it.is_terminal()) {});
        }
        let far = Calls::start(zk, PUT, 1, 150, 0);
        far.rate_during(40);
        far.assert_served(3);
    });
}

#[test]
fn new_put_that_pauses_does_not_hold_up_the_older_puts_of_its_handle() {
    check(2, |sim| {
        let (zk, _) = server(sim);
        Calls::start(zk, TAKE, 1, 0, 40);
        let open = |time| Queue::new(&distant_client(zk, time), NODE).unwrap().max_items(100);
        let near = open(2 * MS);
        near.put_many(["job"; 100]).unwrap();
        thread::spawn(move || while near.put("job").is_ok() {});
        let queue = open(60 * MS);
        let end = sim.now() + 60_000 * MS;
        let put = || {
            while sim.now() < end {
                queue.put("job").unwrap();
            }
        };
        thread::scope(|scope| (0..24).for_each(|_| _ = scope.spawn(put)));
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
fn pause_request_does_not_undo_a_concurrent_change_of_the_acl() {
    check(1, |sim| {
        let (zk, admin) = server(sim);
        let acl = || [Acl::open(), Acl::digest("new", "example", Permissions::READ)];
        let proxy = zk.proxy().unwrap();
        let operator = admin.clone();
        let is_changed: &AtomicBool = Box::leak(Box::default());
        let change = move || {
            operator.set_acl(NODE, acl(), Version::Any).unwrap();
            is_changed.store(true, SeqCst);
        };
        proxy.before(Trigger::new(Operation::SetAcl, NODE), change).unwrap();
        let counter: Counter = Counter::new(&proxy.client().unwrap(), NODE).unwrap();
        let lose = |_| admin.set_data(NODE, "1", Version::Any).ok().map(|_| 2);
        counter.update_timeout(16_000 * MS, lose).unwrap_err();
        let (found, stat) = admin.get_acl(NODE).unwrap();
        assert!(is_changed.load(SeqCst) && stat.aversion == 2, "{stat:?}");
        assert_eq!(found, acl());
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
