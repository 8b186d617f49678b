//! Worker services with pools, dead letters and a counter, which are stopped, deployed again and
//! killed. Some jobs always fail, some are deferred, and some crash their process. In half of the
//! runs the jobs arrive one by one, so that the workers are idle and wait in their line.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::recipes::{Counter, LockingQueue};
use zookeeper_blocking::{CancellationToken, Client, Transaction};
use zookeeper_sim::{Fault, Process, Sim};

use super::{count, pace};
use crate::world::{Shared, World, millis, secs};

#[derive(Clone, Copy)]
struct Fleet {
    world: World,
    max_deliveries: u32,
    /// The longest time of one job.
    pace: Duration,
    /// The processes that have met a crashing job, and are not killed yet.
    crashed: Shared<Vec<Process>>,
}

pub fn run(sim: Sim) {
    let world = World::new(sim);
    let (duration, pace) = pace(sim);
    let max_deliveries = sim.random(1..=5) as u32;
    let fleet = Fleet { world, max_deliveries, pace: pace / 4, crashed: Shared::default() };
    let kinds = ["good", "good", "good", "good", "good", "flaky", "flaky", "bad", "busy"];
    let names = (0..sim.random(5..=25)).map(|number| format!("{}-{number}", sim.choose(&kinds)));
    let mut jobs = BTreeSet::from_iter(names);
    if sim.chance(0.3) {
        jobs.insert("crash".to_owned());
    }
    // Release 3.4 closes the connection at the first request that it does not know.
    let producer = world.zk.client().unwrap();
    for path in ["/app/done", "/app/put", "/app/jobs/entries"] {
        while producer.ensure_path(path).is_err() {}
    }
    let queue = LockingQueue::new(&producer, "/app/jobs").unwrap();
    let is_idle = sim.chance(0.5);
    let trickle = if is_idle {
        let (jobs, gap) = (jobs.clone(), duration / jobs.len() as u32);
        Some(thread::spawn(move || put_one_by_one(&producer, &queue, &jobs, gap)))
    } else {
        queue.put_many(jobs.iter().cloned()).unwrap();
        None
    };

    world.processes(sim.random(if is_idle { 3..=7 } else { 2..=3 }), move |_| {
        loop {
            fleet.serve();
        }
    });
    thread::spawn(move || fleet.restart_crashed());
    world.chaos(duration, Fault::USUAL, "/app", &[]);
    sim.sometimes("workers wait in the line", count(world, "/app/jobs/idle") > 1);
    trickle.into_iter().for_each(|producer| producer.join().unwrap());
    sim.eventually("each job ends", secs(900), || {
        let left = [count(world, "/app/jobs/entries"), count(world, "/app/jobs/taken")];
        if left == [0, 0] { Ok(()) } else { Err(format!("{left:?} items and holds")) }
    });
    fleet.judge(&jobs);
}

/// Puts each job exactly once: a repeated transaction fails at the job's node in `/app/put`.
fn put_one_by_one(zk: &Client, queue: &LockingQueue, jobs: &BTreeSet<String>, gap: Duration) {
    for job in jobs {
        let put = || {
            let marked = zk.transaction().create(format!("/app/put/{job}"), "");
            marked.op(queue.put_op(job.clone())?).commit()
        };
        while put().is_err_and(|error| !error.is_node_exists()) {
            thread::sleep(millis(100));
        }
        thread::sleep(gap);
    }
}

impl Fleet {
    /// Runs one deployment of the service. After the healing, it is not stopped any more.
    fn serve(self) {
        let world = self.world;
        let stop = CancellationToken::new();
        let zk = world.client().with_cancellation(&stop);
        let counter = Counter::new(&zk, "/app/count").unwrap();
        let token = stop.clone();
        let handler = move |item: &HeldItem| self.handle(item, &token, &counter);
        let pool = LockingQueue::new(&zk, "/app/jobs")
            .unwrap()
            .consumer_pool(world.choose(&[1, 2, 4]), handler)
            .dead_letter_queue(&LockingQueue::new(&zk, "/app/dead").unwrap(), self.max_deliveries)
            .start()
            .unwrap();
        thread::sleep(world.duration(self.pace / 4..=self.pace * 8));
        while world.is_healed() {
            thread::sleep(secs(3_600));
        }
        if world.chance(0.7) {
            stop.cancel();
        }
        // Both can fail in an outage.
        let _ = pool.close();
        let _ = zk.close();
    }

    /// Returns `Ok` when it breaks off, as the first handler that comes to mind does.
    fn handle(
        self,
        item: &HeldItem,
        stop: &CancellationToken,
        counter: &Counter,
    ) -> Result<(), &'static str> {
        let world = self.world;
        let job = String::from_utf8_lossy(item.data());
        if job == "crash" {
            self.crashed.lock().extend(world.current_process());
            thread::sleep(secs(3_600));
        }
        let time = world.duration(Duration::ZERO..=self.pace);
        let breaks_off =
            if world.chance(0.5) { item.wait_stop(time) } else { stop.wait_cancelled(time) };
        world.sometimes("a handler breaks off", breaks_off);
        if breaks_off {
            return Ok(());
        }
        if job.starts_with("bad") || job.starts_with("flaky") && world.chance(0.5) {
            return Err("the job has failed");
        }
        item.add_to_consume(Transaction::new().create(format!("/app/done/{job}"), ""));
        item.add_to_counter(counter, 1).unwrap();
        if job.starts_with("busy") && world.chance(0.7) {
            world.sometimes("a job is deferred", true);
            item.defer(world.duration(Duration::ZERO..=self.pace * 2));
        }
        Ok(())
    }

    fn restart_crashed(self) {
        loop {
            thread::sleep(millis(100));
            let crashed = std::mem::take(&mut *self.crashed.lock());
            crashed.into_iter().for_each(Process::restart);
        }
    }

    fn judge(self, jobs: &BTreeSet<String>) {
        let World { sim, zk, .. } = self.world;
        let text = |path: &str| {
            String::from_utf8(zk.node(path).and_then(|node| node.data).unwrap_or_default()).unwrap()
        };
        let done = zk.children("/app/done").unwrap();
        let dead = zk.children("/app/dead/entries").unwrap_or_default();
        let dead = dead.iter().map(|name| text(&format!("/app/dead/entries/{name}")));
        let mut ended = Vec::from_iter(done.iter().cloned().chain(dead));
        ended.sort();
        sim.sometimes("a crashing job becomes a dead letter", jobs.contains("crash"));
        ensure!(
            sim,
            "each job ends once, as done or as a dead letter",
            ended.iter().eq(jobs),
            "of {jobs:?}, these have ended: {ended:?}"
        );
        let count = text("/app/count").parse().unwrap_or(0);
        ensure!(sim, "the count is exact", count == done.len(), "{count} for {done:?}");
    }
}
