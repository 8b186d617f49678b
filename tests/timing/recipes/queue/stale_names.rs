//! A consumer gets past names whose items are gone, in few round trips and without a backoff.

use std::sync::mpsc::channel;
use std::time::{Duration, Instant, SystemTime};

use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Client, op, path};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, is_late, ms};
use crate::in_virtual_time;
use crate::support::proxy::{Kind, Pick, Proxy, Seen, Way};
use crate::support::wire::op::{ADD_WATCH, GET_CHILDREN2, GET_DATA};

const ITEMS: &str = "/items";

/// Much longer than the delays that a seed adds.
const ROUND_TRIP: Duration = ms(1_000);

/// With that round trip, a backoff lasts at least this long.
const MIN_BACKOFF: Duration = ms(500);

const KINDS: [QueueKind; 5] = {
    use QueueKind::{CuratorPriority, Delay, Id, Priority, Simple};
    [Priority, CuratorPriority, Delay, Id, Simple]
};

/// A queue, and a consumer whose requests pass the proxy.
struct Setup {
    kind: QueueKind,
    is_locking: bool,
    plain: Queue,
    locking: LockingQueue,
    admin: Client,
    proxy: Proxy,
    env: TestEnv,
}

/// What some calls have cost.
#[derive(Debug, PartialEq)]
struct Cost {
    /// The round trips beyond the cost of a queue without stale names.
    extra_round_trips: usize,
    backoffs: usize,
    listings: usize,
}

/// The first read, the listing, and the round trip in which a connection measures its first
/// replies to many reads.
const ONE_LISTING: Cost = Cost { extra_round_trips: 3, backoffs: 0, listings: 1 };

fn plain(client: &Client, kind: QueueKind) -> Queue {
    Queue::new(client, ITEMS).expect("legal").kind(kind)
}

fn locking(client: &Client, kind: QueueKind) -> LockingQueue {
    LockingQueue::with_lock_path(client, ITEMS, "/holds", kind).expect("legal")
}

fn number(data: &[u8]) -> usize {
    String::from_utf8_lossy(data).trim().parse().expect("a number")
}

fn delete(client: &Client, paths: &[String], is_gone: impl Fn(usize) -> bool) {
    let gone = (0..paths.len()).filter(|number| is_gone(*number));
    let results = client.write_many(gone.map(|number| op::Delete::new(&*paths[number])));
    assert!(results.iter().all(Result::is_ok));
}

/// Returns a client whose replies take [`ROUND_TRIP`].
fn far(env: &TestEnv) -> (Proxy, Client) {
    let proxy = env.proxy();
    proxy.delay(Way::ToClient, ROUND_TRIP);
    let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
    (proxy, client.with_timeout(HOUR))
}

#[track_caller]
fn plain_and_locking(kind: QueueKind, test: impl Fn(&Setup) + Sync) {
    for is_locking in [false, true] {
        in_virtual_time(|sim| test(&Setup::new(sim, kind, is_locking)));
    }
}

impl Setup {
    fn new(sim: Sim, kind: QueueKind, is_locking: bool) -> Self {
        sim.set_time_limit(10 * HOUR);
        let env = TestEnv::new(sim);
        let (proxy, client) = far(&env);
        let plain = plain(&client, kind);
        let locking = locking(&client, kind);
        let admin = env.client().with_timeout(HOUR);
        Self { kind, is_locking, plain, locking, admin, proxy, env }
    }

    /// Returns an item that is ready at once, and has at least `len` bytes.
    fn item(&self, number: usize, len: usize) -> Item {
        let item = Item::new(format!("{number:len$}"));
        match self.kind {
            QueueKind::Delay => item.due(SystemTime::UNIX_EPOCH + HOUR),
            QueueKind::Id => item.id("job"),
            _ => item,
        }
    }

    /// Puts `count` items, and returns their paths.
    fn put(&self, count: usize, item: impl Fn(usize) -> Item) -> Vec<String> {
        let queue = plain(&self.admin, self.kind);
        let items = Vec::from_iter((0..count).map(item));
        let names = items.chunks(500).flat_map(|part| queue.put_many(part.to_vec()).expect("put"));
        names.map(|name| format!("{ITEMS}/{}", path::name(&name))).collect()
    }

    /// Removes up to `max` items, and returns their numbers.
    fn take(&self, max: usize) -> Vec<usize> {
        if !self.is_locking {
            let items = self.plain.take_many(max).expect("items");
            return items.iter().map(|item| number(&item.data)).collect();
        }
        let held = self.locking.get_many(max).expect("items");
        let numbers = held.iter().map(|held| number(held.data())).collect();
        // Items that are held for many round trips would add the requests of their watches.
        std::thread::scope(|threads| {
            held.into_iter().for_each(|held| _ = threads.spawn(|| held.consume().expect("held")));
        });
        numbers
    }

    /// Takes the `expected` items one by one.
    #[track_caller]
    fn take_each(&self, expected: impl IntoIterator<Item = usize>) -> Cost {
        self.proxy.reset_counts();
        let expected = Vec::from_iter(expected);
        for &number in &expected {
            assert_eq!(self.take(1), [number]);
        }
        let seen = self.proxy.seen();
        // The proxy sees a reply before it delays the reply.
        let is_backoff = |frames: &&[Seen]| frames[1].at - frames[0].at > ROUND_TRIP + MIN_BACKOFF;
        // The watch of a hold has the same opcode, and a longer path.
        let is_listing = |frame: &&Seen| {
            (frame.way, frame.kind) == (Way::ToServer, Kind::Op(GET_CHILDREN2)) && frame.bytes < 30
        };
        let counts = self.proxy.counts();
        // A locking queue also lists its holds, and needs a round trip for each `consume`.
        let lists_per_listing = if self.is_locking { 2 } else { 1 };
        let usual_round_trips = if self.is_locking { 3 } else { 2 };
        Cost {
            extra_round_trips: counts.round_trips - usual_round_trips * expected.len(),
            backoffs: seen.windows(2).filter(is_backoff).count(),
            listings: seen.iter().filter(is_listing).count() / lists_per_listing,
        }
    }
}

/// `remove` works from the back, so the consumer sees the queue shrink behind its first item.
#[test]
fn consumer_goes_on_after_the_first_thousands_of_jobs_are_cancelled() {
    plain_and_locking(QueueKind::Id, |it| {
        it.put(8_000, |n| it.item(n, 0).id(if n < 5_000 { "gone" } else { "kept" }));
        let (sender, jobs) = channel();
        let report = move |data: &[u8]| sender.send((number(data), Instant::now()));
        let _consumer = if it.is_locking {
            it.locking.consumer(move |job| report(job.data())).start()
        } else {
            it.plain.consumer(move |job| report(&job.data)).start()
        };
        let next_job = || jobs.recv_timeout(HOUR).expect("a job");
        let (_, mut last_time) = next_job();
        let (_proxy, operator) = far(&it.env);
        let removed = if it.is_locking {
            locking(&operator, it.kind).remove("gone")
        } else {
            plain(&operator, it.kind).remove("gone")
        };
        assert!(removed.expect("answered") > 4_900);
        for _ in 0..110 {
            let (number, time) = next_job();
            assert!(time - last_time < 12 * ROUND_TRIP, "{:?} for {number}", time - last_time);
            last_time = time;
        }
    });
}

/// Returns the cost of the item behind a run of `len` stale names, which began behind the front.
fn pass_run(it: &Setup, len: usize) -> Cost {
    let paths = it.put(len + 200, |n| it.item(n, 0));
    it.take_each([0]);
    delete(&it.admin, &paths, |n| (2..2 + len).contains(&n));
    it.take_each([1]);
    it.take_each([2 + len])
}

#[test]
fn reads_double_through_a_run() {
    plain_and_locking(QueueKind::Simple, |it| {
        let cost = pass_run(it, 900);
        assert!(cost.extra_round_trips <= 14 && cost.listings == 0, "{cost:?}");
    });
}

/// The later steps through the run take longer than a poll.
#[test]
fn polls_with_few_requests_in_flight_keep_their_progress_through_a_run() {
    const RUN: usize = 400;
    const IN_FLIGHT: usize = 4;
    const POLL_ROUND_TRIPS: usize = 25;
    plain_and_locking(QueueKind::Simple, |it| {
        let builder = it.env.through(&it.proxy).session_timeout(HOUR).max_in_flight(IN_FLIGHT);
        let client = builder.connect().expect("serves");
        let plain = plain(&client, it.kind);
        let locking = locking(&client, it.kind);
        let poll = || {
            let timeout = POLL_ROUND_TRIPS as u32 * ROUND_TRIP;
            if !it.is_locking {
                return plain.take_timeout(timeout).map(|item| number(&item.data));
            }
            let held = locking.get_timeout(timeout)?;
            let number = number(held.data());
            held.consume().map(|()| number)
        };
        let paths = it.put(RUN + 200, |n| it.item(n, 0));
        assert_eq!(poll().expect("an item"), 0);
        delete(&it.admin, &paths, |n| (2..2 + RUN).contains(&n));
        assert_eq!(poll().expect("an item"), 1);

        let max_polls = 2 * RUN / IN_FLIGHT / POLL_ROUND_TRIPS;
        let taken = (0..max_polls).map(|_| poll()).find(|result| !is_late(result));
        // A take whose delete meets the deadline can lose its item.
        assert!(taken.expect("a poll has passed the run").expect("an item") >= 2 + RUN);
    });
}

#[test]
fn very_many_stale_names_cost_one_listing() {
    for kind in KINDS {
        plain_and_locking(kind, |it| {
            let cost = pass_run(it, 1_002);
            assert_eq!(cost, ONE_LISTING);
        });
    }
}

#[test]
fn short_round_without_a_rival_causes_no_backoff() {
    for kind in KINDS {
        plain_and_locking(kind, |it| {
            let cost = pass_run(it, 1_000);
            assert!(cost.backoffs == 0 && cost.listings == 0, "{cost:?}");
        });
    }
}

#[test]
fn short_runs_between_large_items_cost_few_round_trips() {
    plain_and_locking(QueueKind::Id, |it| {
        let paths = it.put(1_200, |n| it.item(n, if n % 20 == 0 { 17_000 } else { 0 }));
        it.take_each([0]);
        delete(&it.admin, &paths, |n| (2..1_000).contains(&n) && n % 20 != 0);
        it.take_each([1]);
        let cost = it.take_each((1..=50).map(|run| 20 * run));
        assert!(cost.extra_round_trips <= 6 * 50 && cost.backoffs == 0, "{cost:?}");
    });
}

#[test]
fn job_of_a_dead_holder_does_not_hide_that_others_have_finished_thousands() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim, QueueKind::Priority, true);
        let paths = it.put(3_300, |n| it.item(n, 0));
        let holder = it.env.client();
        let _held = locking(&holder, it.kind).get().expect("there");
        let long_job = it.locking.get().expect("there");
        delete(&it.admin, &paths, |n| (2..3_002).contains(&n));
        holder.close().expect("closed");
        long_job.consume().expect("held");
        let cost = it.take_each([0].into_iter().chain(3_002..3_031));
        assert_eq!(cost, ONE_LISTING);
    });
}

/// The watch has no events for these items, so their names stay in the cache.
#[test]
fn items_that_are_deleted_just_before_the_watch_do_not_delay_the_next() {
    for (count, max_round_trips) in [(900, 18), (2_000, 8)] {
        plain_and_locking(QueueKind::Delay, |it| {
            // The first consumer of a queue would list it again anyway.
            it.put(1, |n| it.item(n, 0));
            it.take(1);
            let due = SystemTime::now() + 100 * ROUND_TRIP;
            let paths = it.put(count + 200, |n| it.item(n, 0).due(due));
            let admin = it.admin.clone();
            it.proxy.before(Way::ToServer, Pick::Op(ADD_WATCH), 1, move || {
                delete(&admin, &paths, |n| n < count);
            });
            assert_eq!(it.take(1), [count]);
            let delay = due.elapsed().expect("not early");
            assert!(delay < max_round_trips * ROUND_TRIP, "{delay:?}");
        });
    }
}

#[test]
fn batches_are_full_although_only_one_item_of_fifty_is_kept() {
    plain_and_locking(QueueKind::Simple, |it| {
        let paths = it.put(15_050, |n| it.item(n, 0));
        it.take_each([0]);
        delete(&it.admin, &paths, |n| n % 50 != 0);
        for first in [1, 101, 201] {
            assert_eq!(it.take(100), Vec::from_iter((first..first + 100).map(|n| 50 * n)));
        }
    });
}

/// Because of the second run, the number of stale names does not show where the first run ends.
#[test]
fn doubled_read_does_not_fetch_the_large_items_behind_a_run() {
    const LARGE: usize = 1_500;
    plain_and_locking(QueueKind::Simple, |it| {
        let large = 302..602;
        let paths = it.put(1_000, |n| it.item(n, if large.contains(&n) { LARGE } else { 0 }));
        it.take_each([0]);
        delete(&it.admin, &paths, |n| n > 1 && !large.contains(&n));
        it.take_each([1]);
        it.take_each([large.start]);
        // The consumer reads 16 items ahead, and each name costs a short reply.
        let received = it.proxy.counts().to_client.bytes;
        assert!(received < 40 * LARGE, "{received} bytes");
    });
}

/// Items that rivals have taken from the front are no run, even if other names are stale too.
#[test]
fn items_that_are_removed_far_back_do_not_raise_the_cost_of_calls_at_the_front() {
    for (batch, taken_by_rivals) in [(1, 19), (50, 70)] {
        plain_and_locking(QueueKind::Simple, |it| {
            let paths = it.put(1_000, |n| it.item(n, 0));
            let mut front = 0;
            let mut take_after_rivals = || {
                let first = front + taken_by_rivals;
                delete(&it.admin, &paths, |n| (front..first).contains(&n));
                front = first + batch;
                it.proxy.reset_counts();
                assert_eq!(it.take(batch), Vec::from_iter(first..front));
                let counts = it.proxy.counts();
                (counts.round_trips, counts.to_server.ops[&GET_DATA])
            };
            take_after_rivals();
            take_after_rivals();
            let usual = take_after_rivals();
            delete(&it.admin, &paths, |n| n >= 950);
            // This call learns that those names are behind the front.
            take_after_rivals();
            let (round_trips, reads) = take_after_rivals();
            assert!(round_trips == usual.0 && reads <= usual.1, "{round_trips} {reads} {usual:?}");
        });
    }
}
