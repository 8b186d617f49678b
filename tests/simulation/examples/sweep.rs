//! Prints the rate of a whole fleet that races for one queue or counter, in virtual time. It uses
//! only calls that commit e2ce83c5 has, so that releases can be compared.
//!
//! ```sh
//! cargo run --profile sim --package zookeeper-blocking-simulation --example sweep
//! cargo run --profile sim --package zookeeper-blocking-simulation --example sweep -- add 4x2+16x80 0 60
//! ```
//!
//! The arguments of one cell are the call (`take`, `get`, `put` or `add`), the fleet, a job's
//! milliseconds, and the seconds to measure. `16x80` is 16 sessions with a round trip of 80 ms, and
//! `1x10x32` is one session at 10 ms with 32 threads.

use std::env;
use std::error::Error;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{Counter, LockingQueue, Queue};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_sim::{Runner, Sim};

const NODE: &str = "/work/entries";
const WARM_UP: Duration = Duration::from_secs(3);

static DONE: AtomicU64 = AtomicU64::new(0);
static FAILED: AtomicU64 = AtomicU64::new(0);
static LONGEST_MS: AtomicU64 = AtomicU64::new(0);

/// Repeats `call` and a job in each thread, for ever.
fn work(client: &Client, call: &str, threads: u64, job: Duration) {
    let queue = Queue::new(client, NODE).unwrap().max_items(1_000);
    let locking = LockingQueue::new(client, "/work").unwrap();
    let counter = Counter::<i64>::new(client, NODE).unwrap();
    let repeat = || loop {
        let started = Instant::now();
        let result = match call {
            "take" => queue.take().map(|_| None),
            "get" => locking.get().map(Some),
            "put" => queue.put("job").map(|_| None),
            "add" => counter.add(1).map(|_| None),
            _ => panic!("there is no call {call}"),
        };
        LONGEST_MS.fetch_max(started.elapsed().as_millis() as u64, SeqCst);
        sleep(job);
        match result.and_then(|held| held.map_or(Ok(()), |held| held.consume())) {
            Ok(()) => DONE.fetch_add(1, SeqCst),
            Err(_) => FAILED.fetch_add(1, SeqCst),
        };
    };
    thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(repeat)));
}

fn measure(sim: Sim, call: &'static str, fleet: &str, job: Duration, time: Duration) -> String {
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
                work(&Client::connect(&zk.connect_string()).unwrap(), call, threads, job);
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
    // A refused write takes a zxid too.
    let zxid = || admin.exists("/").map(|_| admin.last_zxid()).unwrap();
    supply(WARM_UP);
    DONE.store(0, SeqCst);
    let first_zxid = zxid();
    supply(time);
    let done = DONE.load(SeqCst) as f64;
    let rate = done / time.as_secs_f64();
    let writes = (zxid() - first_zxid) as f64 / done;
    format!(
        "{rate:.1} a second, {writes:.1} writes each, longest {LONGEST_MS:?} ms, {FAILED:?} failed"
    )
}

fn run_cell(call: &'static str, fleet: &str, job: u64, seconds: u64) -> Result<(), Box<dyn Error>> {
    let scenario = |sim: Sim| {
        let time = Duration::from_secs(seconds);
        sim.sometimes(&measure(sim, call, fleet, Duration::from_millis(job), time), true);
    };
    // This seed adds the least latency.
    let report = Runner::new(0..1).replay_one_in(0).run(&[("sweep", &scenario)])?;
    if let Some(failure) = report.failures.first() {
        return Err(failure.to_string().into());
    }
    for (_, figures) in report.reached.keys() {
        println!("{call} {fleet} {job}: {figures}");
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    if let [call, fleet, job, seconds] = Vec::from_iter(env::args().skip(1)).leak() {
        return run_cell(call, fleet, job.parse()?, seconds.parse()?);
    }
    let equal = ["1x2", "1x20", "8x2", "8x20", "40x2", "40x20", "100x2", "100x20"];
    let mixed = ["4x2+4x20", "20x2+20x20", "50x2+50x20"];
    for call in ["take", "get", "put", "add"] {
        for fleet in equal.into_iter().chain(mixed) {
            for job in ["10", "500"] {
                // Pauses repeat every 8 s, so the time is a multiple of that.
                if !Command::new(env::current_exe()?)
                    .args([call, fleet, job, "16"])
                    .status()?
                    .success()
                {
                    return Err("a cell has failed".into());
                }
            }
        }
    }
    Ok(())
}
