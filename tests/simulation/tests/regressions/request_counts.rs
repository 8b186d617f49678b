//! The requests and bytes of a take, an addition and a hand-over. The recipes measure time to
//! choose their requests, so these counts need virtual time.

use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{Counter, Lock, LockingQueue, Queue};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Client, Transaction, Version, op};
use zookeeper_sim::check;

use Takers::{OneSession, OneSessionWithRefills, TwoSessionsInTurn};

const SECOND: Duration = Duration::from_secs(1);

/// The traffic of some clients.
#[derive(Debug)]
struct Traffic {
    /// Each merged read counts, and heartbeats do not.
    requests: u64,
    /// It varies a little, with heartbeats and with the reads that are merged.
    bytes_received: u64,
}

impl Traffic {
    /// Returns the traffic of `clients` while `work` runs.
    fn during(clients: &[Client], work: impl FnOnce()) -> Self {
        let before = Self::so_far(clients);
        work();
        let after = Self::so_far(clients);
        Self {
            requests: after.requests - before.requests,
            bytes_received: after.bytes_received - before.bytes_received,
        }
    }

    fn so_far(clients: &[Client]) -> Self {
        let stats = Vec::from_iter(clients.iter().map(Client::stats));
        let operations = stats.iter().flat_map(|stats| stats.operations.values());
        Self {
            requests: operations.map(|counts| counts.ok + counts.refused + counts.failed).sum(),
            bytes_received: stats.iter().map(|stats| stats.bytes_received).sum(),
        }
    }
}

fn sessions(zk: &Ensemble, count: u64) -> Vec<Client> {
    (0..count).map(|_| zk.client().unwrap()).collect()
}

/// A handle of either kind of queue.
enum Jobs {
    Plain(Queue),
    Locking(LockingQueue),
}

impl Jobs {
    fn plain(client: &Client) -> Self {
        Self::Plain(Queue::new(client, "/jobs").unwrap())
    }

    fn locking(client: &Client) -> Self {
        Self::Locking(LockingQueue::new(client, "/jobs").unwrap())
    }

    fn put(&self, count: u64) {
        let items = (0..count).map(|_| "job");
        match self {
            Self::Plain(queue) => queue.put_many(items).unwrap(),
            Self::Locking(queue) => queue.put_many(items).unwrap(),
        };
    }

    fn take(&self) {
        match self {
            Self::Plain(queue) => drop(queue.take().unwrap()),
            Self::Locking(queue) => queue.get().unwrap().consume().unwrap(),
        }
    }
}

/// How the items of a queue are taken.
#[derive(Clone, Copy, Debug)]
enum Takers {
    OneSession,
    TwoSessionsInTurn,
    /// Another session puts an item before each take.
    OneSessionWithRefills,
}

const TAKES: u64 = 60;

/// Checks the requests of [`TAKES`] takes, and the bytes that each receives. The first take of a
/// handle lists the queue, and so does its first take after a put. These are not counted.
#[track_caller]
fn assert_takes(
    open: fn(&Client) -> Jobs,
    takers: Takers,
    backlog: u64,
    requests: u64,
    max_bytes: u64,
) {
    check(2, move |sim| {
        let zk = sim.ensemble(Ensemble::builder().keep_history(false));
        let producer = open(&zk.client().unwrap());
        producer.put(backlog);
        let clients = sessions(zk, if matches!(takers, TwoSessionsInTurn) { 2 } else { 1 });
        let queues = Vec::from_iter(clients.iter().map(open));
        queues.iter().for_each(Jobs::take);
        if matches!(takers, OneSessionWithRefills) {
            producer.put(1);
            queues.iter().for_each(Jobs::take);
        }
        let traffic = Traffic::during(&clients, || {
            for (queue, _) in queues.iter().cycle().zip(0..TAKES) {
                if matches!(takers, OneSessionWithRefills) {
                    producer.put(1);
                }
                queue.take();
            }
        });
        assert_eq!(traffic.requests, requests, "{takers:?}, {backlog} items");
        assert!(
            traffic.bytes_received / TAKES <= max_bytes,
            "{takers:?}, {backlog} items: {traffic:?}"
        );
    });
}

#[test]
fn take_from_a_short_queue_needs_four_requests_or_six_with_a_hold() {
    assert_takes(Jobs::plain, OneSession, 70, 4 * TAKES, 1_300);
    assert_takes(Jobs::locking, OneSession, 70, 6 * TAKES, 2_100);
}

#[test]
fn take_from_a_long_queue_costs_the_same_with_any_backlog() {
    for backlog in [200, 1_000] {
        assert_takes(Jobs::plain, OneSession, backlog, 4 * TAKES, 300);
        assert_takes(Jobs::plain, OneSessionWithRefills, backlog, 4 * TAKES, 430);
        assert_takes(Jobs::plain, TwoSessionsInTurn, backlog, 426, 520);
    }
}

#[test]
fn hold_in_a_long_queue_costs_the_same_with_any_backlog() {
    for backlog in [200, 1_000] {
        assert_takes(Jobs::locking, OneSession, backlog, 7 * TAKES, 1_200);
        assert_takes(Jobs::locking, OneSessionWithRefills, backlog, 7 * TAKES, 1_400);
        assert_takes(Jobs::locking, TwoSessionsInTurn, backlog, 638, 1_400);
    }
}

#[test]
fn only_writer_of_a_counter_needs_a_read_and_a_write_for_each_addition() {
    check(2, |sim| {
        let zk = sim.ensemble(Ensemble::builder().keep_history(false));
        let clients = sessions(zk, 1);
        let counter: Counter = Counter::new(&clients[0], "/value").unwrap();
        counter.initialize(0).unwrap();
        // The count does not depend on the version of the node.
        for _ in 0..10 {
            let set = |all: Transaction<'static>, _| all.set_data("/value", "0", Version::Any);
            clients[0].call((0..1_000).fold(Transaction::new(), set)).unwrap();
        }
        counter.add(1).unwrap();
        let traffic =
            Traffic::during(&clients, || (0..50).for_each(|_| _ = counter.add(1).unwrap()));
        assert_eq!(traffic.requests, 2 * 50);
    });
}

#[test]
fn additions_of_threads_share_their_requests() {
    for threads in [8, 64] {
        check(2, move |sim| {
            let proxy = sim.ensemble(Ensemble::builder()).proxy().unwrap();
            let clients = [proxy.client().unwrap()];
            let counter: Counter = Counter::new(&clients[0], "/value").unwrap();
            counter.initialize(0).unwrap();
            // Every thread runs while a reply is on its way.
            proxy.delay(Direction::ToClient, SECOND / 2);
            let add = || (0..10).for_each(|_| _ = counter.add(1).unwrap());
            let traffic = Traffic::during(&clients, || {
                thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(add)));
            });
            assert_eq!(counter.get().unwrap(), threads * 10);
            // At worst the threads alternate in two groups, each with a read and a write.
            assert!(traffic.requests <= 2 * 2 * 10, "{traffic:?}");
        });
    }
}

#[test]
fn free_lock_needs_three_requests() {
    check(2, |sim| {
        let clients = sessions(sim.ensemble(Ensemble::builder()), 1);
        let lock = Lock::new(&clients[0], "/lock").unwrap();
        let pass = || lock.acquire().unwrap().release().unwrap();
        pass();
        let traffic = Traffic::during(&clients, || (0..20).for_each(|_| pass()));
        // The create, the listing and the delete.
        assert_eq!(traffic.requests, 3 * 20);
    });
}

/// Queues `threads` contenders of each client behind a holder. Returns their traffic from its
/// release until each of them has held the lock.
fn hand_overs(zk: &Ensemble, clients: &[Client], threads: u64) -> Traffic {
    let holder = zk.client().unwrap();
    let guard = Lock::new(&holder, "/lock").unwrap().acquire().unwrap();
    thread::scope(|scope| {
        let mut contenders = Vec::new();
        for client in clients {
            for _ in 0..threads {
                let lock = Lock::new(client, "/lock").unwrap();
                contenders.push(scope.spawn(move || lock.acquire().unwrap().release().unwrap()));
            }
        }
        sleep(5 * SECOND);
        assert_eq!(zk.children("/lock").unwrap().len(), contenders.len() + 1);
        Traffic::during(clients, || {
            guard.release().unwrap();
            contenders.into_iter().for_each(|contender| contender.join().unwrap());
        })
    })
}

#[test]
fn hand_over_between_sessions_needs_four_requests() {
    for count in [8, 32] {
        check(2, move |sim| {
            let zk = sim.ensemble(Ensemble::builder());
            let traffic = hand_overs(zk, &sessions(zk, count), 1);
            // Two watches, the listing and the delete. The first waiter has sent three of them
            // before, and a waiter that is late for its predecessor needs no further listing.
            assert_eq!(traffic.requests, 4 * count - 3);
        });
    }
}

#[test]
fn hand_over_between_threads_needs_about_one_request() {
    for threads in [32, 128] {
        check(2, move |sim| {
            let zk = sim.ensemble(Ensemble::builder());
            let traffic = hand_overs(zk, &sessions(zk, 1), threads);
            // The release. The seed may stall a holder so long that the next thread watches and lists.
            assert!(traffic.requests <= threads + threads / 4, "{traffic:?}");
        });
    }
}

#[test]
fn requests_that_are_queued_together_share_one_write() {
    check(2, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        sim.process("caller", move || {
            let client = zk.client().unwrap();
            sleep(2 * SECOND);
            let submit = |_| client.submit(op::SetData::new("/", "x")).unwrap();
            let pending = sim.atomically(|| Vec::from_iter((0..1_000).map(submit)));
            pending.into_iter().for_each(|call| _ = call.wait().unwrap());
            // The close must not be counted.
            sleep(60 * SECOND);
        });
        sleep(SECOND);
        assert!(sim.wait_for_messages(2, 30 * SECOND).is_none(), "a second write");
        assert_eq!(zk.node("/").unwrap().stat.version, 1_000);
    });
}
