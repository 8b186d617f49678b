//! Work that arrives at its own rate: bursts, `try_` calls, failing items, and full queues.

use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{Counter, Lock, LockingQueue, Queue, Semaphore};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Acl, Client, Permissions, Result};
use zookeeper_sim::Sim;

use super::figures::{Cell, figures, ms, record, sleep_until, vary};

const QUEUE: &str = "/jobs";
const ITEMS: &str = "/jobs/entries";

pub fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for is_locking in [false, true] {
        for rtt in [0, 100] {
            let name = format!("burst locking={is_locking} rtt={rtt}");
            cells.push(Cell::new(name, move |sim| burst(sim, is_locking, ms(rtt))));
        }
    }
    for call in ["semaphore", "lock", "take", "add"] {
        for timeout in [1, 2, 30] {
            let name = format!("try {call} timeout={timeout}");
            cells.push(Cell::new(name, move |sim| tries(sim, call, ms(1_000 * timeout))));
        }
    }
    for count in [0, 3, 20] {
        let name = format!("failing items={count}");
        cells.push(Cell::new(name, move |sim| failing_items(sim, count)));
    }
    cells.push(Cell::new("failing for an hour".into(), long_failure));
    for (job, timeout) in [(3_010, 30), (5_130, 10)] {
        for is_admin in [true, false] {
            let name = format!("full beside try_put job={job} timeout={timeout} admin={is_admin}");
            cells.push(Cell::new(name, move |sim| {
                put_beside_tries(sim, ms(job), ms(1_000 * timeout), is_admin)
            }));
        }
    }
    for (producers, places, job, work) in [
        (1, 1, 500, 0),
        (1, 10, 500, 0),
        (1, 10, 5_000, 0),
        (4, 10, 500, 0),
        (4, 10, 5_000, 0),
        (4, 10, 5_000, 2_000),
        (8, 10, 2_000, 4_000),
    ] {
        for is_admin in [true, false] {
            let name = format!(
                "full producers={producers} places={places} job={job} work={work} admin={is_admin}"
            );
            let case = FullQueue { producers, places, job: ms(job), work: ms(work), is_admin };
            cells.push(Cell::new(name, move |sim| case.measure(sim, vary, |_| ms(2))));
        }
    }
    for is_admin in [true, false] {
        // A longer job would outlast the put's timeout, so these jobs do not vary.
        let name = format!("full just within the timeout admin={is_admin}");
        let case = FullQueue { producers: 1, places: 10, job: ms(29_900), work: ms(0), is_admin };
        cells.push(Cell::new(name, move |sim| case.measure(sim, |_, job| job, |_| ms(2))));
    }
    cells.push(two_zones(30, 500));
    cells
}

/// A full queue, in which a third of the producers are 0.3 ms away, and the others 2 ms.
pub fn two_zones(producers: usize, job: u64) -> Cell {
    let case = FullQueue { producers, places: 10, job: ms(job), work: ms(0), is_admin: true };
    let round_trip = |number| Duration::from_micros(if number % 3 == 0 { 300 } else { 2_000 });
    let name = format!("full in two zones producers={producers} job={job}");
    Cell::new(name, move |sim| case.measure(sim, vary, round_trip))
}

/// Starts a server, and returns a function that connects a client with a given round trip.
pub fn start(sim: Sim) -> impl Fn(Duration) -> Client {
    sim.set_time_limit(ms(10_000_000));
    let zk = sim.ensemble(Ensemble::builder().keep_history(false));
    move |round_trip| {
        let proxy = Box::leak(Box::new(zk.proxy().unwrap()));
        proxy.delay(Direction::ToServer, round_trip / 2);
        proxy.delay(Direction::ToClient, round_trip / 2);
        proxy.client().unwrap()
    }
}

fn acl(is_admin: bool) -> [Acl; 1] {
    let usual = Permissions::CREATE | Permissions::DELETE | Permissions::READ | Permissions::WRITE;
    [Acl::world(if is_admin { Permissions::ALL } else { usual })]
}

fn do_job(time: Duration) -> Result<()> {
    sleep(time);
    figures().done += 1;
    Ok(())
}

/// Eight near workers are 80 % busy, and a ninth has `round_trip`. 300 more jobs come at once.
fn burst(sim: Sim, is_locking: bool, round_trip: Duration) {
    const RATE: u32 = 65;
    let connect = start(sim);
    let job = move || do_job(ms(sim.random(50..=150)));
    let clients = [Duration::ZERO; 8].into_iter().chain([round_trip]).map(&connect);
    let _workers = Vec::from_iter(clients.map(|client| {
        if is_locking {
            LockingQueue::new(&client, QUEUE).unwrap().consumer(move |_| job()).start().unwrap()
        } else {
            Queue::new(&client, ITEMS).unwrap().consumer(move |_| job()).start().unwrap()
        }
    }));
    let queue = Queue::new(&connect(Duration::ZERO), ITEMS).unwrap();
    let started = Instant::now();
    for number in 0..50 * RATE {
        sleep_until(started + ms(1_000) * number / RATE);
        record(|| queue.put_many(vec!["job"; if number == 5 * RATE { 301 } else { 1 }]));
    }
    let backlog = queue.count().unwrap();
    figures().backlog = backlog as u64;
}

/// Four clients at 10 ms make 50 `try_` calls a second together, each on a new thread.
fn tries(sim: Sim, call: &str, timeout: Duration) {
    const CALLS: usize = 500;
    let connect = start(sim);
    let clients = [(); 4].map(|()| connect(ms(10)).with_timeout(timeout));
    Queue::new(&clients[0], ITEMS).unwrap().put_many(["job"; CALLS]).unwrap();
    fn work_with<T>(granted: Option<T>) -> Result<()> {
        granted.map_or(Ok(()), |_kept| do_job(ms(50)))
    }
    let attempt = |client| match call {
        "semaphore" => work_with(Semaphore::new(client, "/node", 100)?.try_acquire()?),
        "lock" => work_with(Lock::new(client, "/node")?.try_acquire()?),
        "take" => work_with(Queue::new(client, ITEMS)?.try_take()?),
        _ => work_with(Counter::<i64>::new(client, "/node")?.try_add(1)?),
    };
    thread::scope(|scope| {
        for client in clients.iter().cycle().take(CALLS) {
            scope.spawn(move || record(|| attempt(client)));
            sleep(ms(20));
        }
    });
}

/// A good job fails for 5 s, in a quiet queue whose other jobs have failed for five minutes.
fn failing_items(sim: Sim, count: usize) {
    measure_recovery(sim, ms(305_000), |queue| {
        queue.put_many((0..count).map(|number| number.to_string())).unwrap();
        sleep(ms(300_000));
        queue.put("good").unwrap();
    });
}

/// A good job fails for an hour. Just before it works again, three jobs come that always fail.
fn long_failure(sim: Sim) {
    measure_recovery(sim, ms(3_600_000), |queue| {
        queue.put("good").unwrap();
        sleep(ms(3_590_000));
        queue.put_many(["1", "2", "3"]).unwrap();
    });
}

/// Records how long the job "good" waits once it can succeed, `failing_time` from now.
fn measure_recovery(sim: Sim, failing_time: Duration, produce: impl FnOnce(&LockingQueue)) {
    let queue = LockingQueue::new(&start(sim)(Duration::ZERO), QUEUE).unwrap();
    let recovery = Instant::now() + failing_time;
    let (report, done) = mpsc::channel();
    let consumer = queue.consumer(move |item| {
        sleep(ms(10));
        if item.data() != b"good" || Instant::now() < recovery {
            return Err("on purpose");
        }
        report.send(()).map_err(|_| "the cell has ended")
    });
    let _consumer = consumer.on_error(|_| {}).start().unwrap();
    produce(&queue);
    sleep_until(recovery);
    record(|| done.recv_timeout(ms(3_600_000)));
}

/// One producer waits for room 20 times, while another calls `try_put` five times a second.
fn put_beside_tries(sim: Sim, job: Duration, timeout: Duration, is_admin: bool) {
    let connect = start(sim);
    let open =
        || LockingQueue::new(&connect(ms(2)), QUEUE).unwrap().acl(acl(is_admin)).max_items(10);
    let producer = open();
    producer.put_many(["job"; 10]).unwrap();
    let _worker = open().consumer(move |_| do_job(vary(sim, job))).start().unwrap();
    let rival = open();
    thread::spawn(move || {
        while rival.try_put("job").is_ok() {
            sleep(ms(200));
        }
    });
    for _ in 0..20 {
        record(|| producer.put_timeout("job", timeout));
    }
    // A slower producer leaves more time for the worker.
    figures().done = 0;
}

/// Producers wait for the room that one worker makes, for the time of 120 jobs.
#[derive(Clone, Copy)]
struct FullQueue {
    producers: usize,
    places: usize,
    job: Duration,
    /// The average time for which a producer works before each put.
    work: Duration,
    is_admin: bool,
}

impl FullQueue {
    fn measure(
        self,
        sim: Sim,
        job_time: fn(Sim, Duration) -> Duration,
        round_trip: fn(usize) -> Duration,
    ) {
        let Self { producers, places, job, work, is_admin } = self;
        let connect = start(sim);
        let open = |round_trip| {
            let queue = LockingQueue::new(&connect(round_trip), QUEUE).unwrap();
            queue.acl(acl(is_admin)).max_items(places)
        };
        open(ms(2)).put_many(vec!["job"; places]).unwrap();
        let _worker = open(ms(2)).consumer(move |_| do_job(job_time(sim, job))).start().unwrap();
        let end = Instant::now() + 120 * job;
        // The last puts count too, because they may be the starving ones.
        let done_in_time = thread::scope(|scope| {
            for number in 0..producers {
                let queue = open(round_trip(number));
                scope.spawn(move || {
                    while Instant::now() < end {
                        sleep(ms(sim.random(0..=2 * work.as_millis() as u64)));
                        record(|| queue.put("job"));
                    }
                });
            }
            sleep_until(end);
            figures().done
        });
        figures().done = done_in_time;
    }
}
