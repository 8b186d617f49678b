//! A whole fleet races for one queue or counter. `16x80` is 16 sessions with a round trip of 80 ms,
//! and `1x10x32` is one session at 10 ms with 32 threads.

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{Counter, LockingQueue, Modeled, Queue};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_sim::Sim;

use super::figures::{Cell, figures, ms, record, vary};

const NODE: &str = "/work/entries";
const WARM_UP: Duration = Duration::from_secs(3);
/// Pauses repeat every 8 s, so the time is a multiple of that.
const TIME: Duration = Duration::from_secs(16);
/// Long enough for a starving call to time out.
const LONG_TIME: Duration = Duration::from_secs(48);

pub fn cells() -> Vec<Cell> {
    let equal = ["1x2", "1x20", "8x2", "8x20", "40x2", "40x20", "100x2", "100x20"];
    let mixed = ["4x2+4x20", "20x2+20x20", "50x2+50x20"];
    let mut cells = Vec::new();
    for call in ["take", "get", "put", "add"] {
        for fleet in equal.into_iter().chain(mixed) {
            for job in [10, 500] {
                let name = format!("race {call} {fleet} job={job}");
                cells.push(Cell::new(name, move |sim| measure(sim, call, fleet, ms(job), TIME)));
            }
        }
    }
    for call in ["take", "get", "put", "add", "update", "modeled"] {
        for fleet in ["4x2+1x150", "4x2+8x150", "1x10x16"] {
            let name = format!("race {call} {fleet} job=20");
            cells.push(Cell::new(name, move |sim| measure(sim, call, fleet, ms(20), LONG_TIME)));
        }
    }
    cells
}

/// Repeats `call` and a job in each thread, for ever.
fn work(sim: Sim, client: &Client, call: &str, threads: u64, job: Duration) {
    let queue = Queue::new(client, NODE).unwrap().max_items(1_000);
    let locking = LockingQueue::new(client, "/work").unwrap();
    let counter = Counter::<i64>::new(client, NODE).unwrap();
    let modeled = Modeled::<String>::new(client, NODE, Codec::text()).unwrap();
    let repeat = || loop {
        let result = record(|| match call {
            "take" => queue.take().map(|_| None),
            "get" => locking.get().map(Some),
            "put" => queue.put("job").map(|_| None),
            "add" => counter.add(1).map(|_| None),
            "update" => counter.update(|number| Some(number + 1)).map(|_| None),
            "modeled" => modeled.update(Some).map(|_| None),
            _ => panic!("there is no call {call}"),
        });
        sleep(vary(sim, job));
        match result.map(|held| held.map_or(Ok(()), |held| held.consume())) {
            Some(Ok(())) => figures().done += 1,
            Some(Err(_)) => figures().failed_calls += 1,
            None => {}
        }
    };
    thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(repeat)));
}

fn measure(sim: Sim, call: &'static str, fleet: &str, job: Duration, time: Duration) {
    let zk = sim.ensemble(Ensemble::builder().keep_history(false));
    let admin = zk.client().unwrap();
    admin.ensure_path(NODE).unwrap();
    for group in fleet.split('+') {
        let numbers = Vec::from_iter(group.split('x').map(|it| it.parse::<u64>().unwrap()));
        let delay = Duration::from_millis(numbers[1]) / 2;
        let threads = numbers.get(2).copied().unwrap_or(1);
        for number in 0..numbers[0] {
            sim.process(&format!("{group} {number}"), move || {
                let process = sim.current_process().unwrap();
                process.delay(Direction::ToServer, delay, WARM_UP + 2 * time);
                process.delay(Direction::ToClient, delay, WARM_UP + 2 * time);
                work(sim, &Client::connect(&zk.connect_string()).unwrap(), call, threads, job);
            });
        }
    }
    // Consumers always have a backlog, and producers always have room.
    let queue = Queue::new(&admin, NODE).unwrap();
    let supply = |time| {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let len = zk.node(NODE).unwrap().stat.num_children;
            match call {
                "take" | "get" if len < 400 => _ = queue.put_many(["job"; 400]).unwrap(),
                "put" if len > 400 => _ = queue.take_many(400).unwrap(),
                _ => sleep(Duration::from_millis(50)),
            }
        }
    };
    supply(WARM_UP);
    figures().done = 0;
    supply(time);
}
