//! One process of a worker service stays sick, while the others and the servers are healthy. Checks
//! that each job waits no longer than `guide::failure` states, and that the traffic stays bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::{Client, Transaction};
use zookeeper_sim::{Process, Sim};

use super::count;
use crate::world::{Shared, World, millis, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sickness {
    Fails,
    Panics,
    Defers(Duration),
    /// The process is killed this long after each start, and its handlers hang until then.
    Crashes(Duration),
}

#[derive(Clone, Copy)]
struct Fleet {
    world: World,
    sickness: Sickness,
    threads: usize,
    max_deliveries: Option<u32>,
    log: Shared<Log>,
}

#[derive(Default)]
struct Log {
    jobs: BTreeMap<String, Job>,
    sick_calls: u64,
    /// The client of each start of each process.
    clients: Vec<(Process, Client)>,
}

#[derive(Default)]
struct Job {
    put_at: Duration,
    /// The fencing tokens of the holds under which the sick process has called its handler.
    sick_holds: BTreeSet<i64>,
}

/// Enough for a healthy process to work off the backlog over the slowest network.
const BACKLOG_TIME: Duration = secs(15);

pub fn run(sim: Sim) {
    let world = World::new(sim);
    let sickness = sim.choose(&[
        Sickness::Fails,
        Sickness::Panics,
        Sickness::Defers(sim.choose(&[secs(1), secs(3), secs(10)])),
        Sickness::Crashes(sim.choose(&[secs(3), secs(8)])),
    ]);
    let threads = sim.choose(&[1, 4]);
    let max_deliveries = sim.choose(&[None, Some(5), Some(10)]);
    println!("{sickness:?}, {threads} threads, a limit of {max_deliveries:?}");
    let fleet = Fleet { world, sickness, threads, max_deliveries, log: Shared::default() };
    // Release 3.4 closes the connection at the first request that it does not know.
    let producer = world.zk.client().unwrap();
    while producer.ensure_path("/app/done").is_err() {}
    let queue = LockingQueue::new(&producer, "/app/jobs").unwrap();
    let put = |number| {
        let job = format!("job-{number}");
        let record = Job { put_at: world.now(), ..Job::default() };
        fleet.log.lock().jobs.insert(job.clone(), record);
        queue.put(job).unwrap();
    };

    let backlog = sim.random(0..=10);
    (0..backlog).for_each(put);
    let began = world.now();
    let sick = world.process("sick", move || fleet.serve(move |item| fleet.handle_sick(item)));
    if let Sickness::Crashes(up) = sickness {
        thread::spawn(move || {
            loop {
                thread::sleep(up);
                sick.restart();
            }
        });
    }
    world.nap(secs(2));
    world.processes(sim.random(1..=2), move |_| fleet.serve(move |item| fleet.handle(item)));
    for number in backlog..backlog + 5 {
        world.nap(secs(5));
        put(number);
    }
    sim.eventually("each job ends", secs(1_500), || match count(world, "/app/jobs/entries") {
        0 => Ok(()),
        left => Err(format!("{left} items")),
    });
    fleet.check_outcomes();
    fleet.check_traffic(world.now() - began);
}

impl Fleet {
    fn serve(
        self,
        handler: impl Fn(&HeldItem) -> Result<(), &'static str> + Send + Sync + 'static,
    ) {
        let zk = self.world.client();
        let process = self.world.current_process().unwrap();
        self.log.lock().clients.push((process, zk.clone()));
        let [jobs, dead] = ["/app/jobs", "/app/dead"].map(|it| LockingQueue::new(&zk, it).unwrap());
        let mut pool = jobs.consumer_pool(self.threads, handler);
        if let Some(max_deliveries) = self.max_deliveries {
            pool = pool.dead_letter_queue(&dead, max_deliveries);
        }
        let _pool = pool.on_error(|_| {}).start().unwrap();
        loop {
            thread::sleep(secs(3_600));
        }
    }

    fn handle_sick(self, item: &HeldItem) -> Result<(), &'static str> {
        let mut log = self.log.lock();
        log.sick_calls += 1;
        log.jobs.get_mut(&name(item)).unwrap().sick_holds.insert(item.fence());
        drop(log);
        self.world.sometimes("the sick process gets a job", true);
        match self.sickness {
            Sickness::Fails => return Err("the database is down"),
            Sickness::Panics => resume_unwind(Box::new("a bug")),
            Sickness::Defers(delay) => item.defer(delay),
            Sickness::Crashes(_) => thread::sleep(secs(3_600)),
        }
        Ok(())
    }

    fn handle(self, item: &HeldItem) -> Result<(), &'static str> {
        let world = self.world;
        let job = name(item);
        let (put_at, sick_holds) = {
            let record = &self.log.lock().jobs[&job];
            (record.put_at, record.sick_holds.len() as u32)
        };
        // A process can also crash before its handler gets the job.
        let sick_holds = sick_holds.max(item.delivery_count().unwrap_or(1) - 1);
        let waited = world.now() - put_at;
        ensure!(
            world,
            "a job starts in the stated time",
            waited <= BACKLOG_TIME + sick_holds * self.time_per_hold(),
            "{job} has waited {waited:?}, with {sick_holds} holds of the sick process"
        );
        world.nap(millis(100));
        item.add_to_consume(Transaction::new().create(format!("/app/done/{job}"), ""));
        Ok(())
    }

    /// Returns how long the sick process can keep a job from the others with one hold.
    fn time_per_hold(self) -> Duration {
        match self.sickness {
            Sickness::Fails | Sickness::Panics if self.max_deliveries.is_none() => secs(1),
            Sickness::Fails | Sickness::Panics => secs(30),
            Sickness::Defers(delay) => secs(30) + delay,
            // A session expires up to one tick late.
            Sickness::Crashes(up) => up + self.world.session_timeout + secs(2),
        }
    }

    fn check_outcomes(self) {
        let World { sim, zk, .. } = self.world;
        let done = zk.children("/app/done").unwrap().len();
        let dead = count(self.world, "/app/dead/entries");
        let all = self.log.lock().jobs.len();
        ensure!(sim, "each job ends once", done + dead == all, "{done} and {dead} of {all}");
        let max_dead = match self.sickness {
            Sickness::Defers(_) => 0,
            // Once each thread has failed twice, the process leaves its retries to the others.
            Sickness::Fails | Sickness::Panics => 2 * self.threads,
            // A crash looks like the job's own fault.
            Sickness::Crashes(_) => all,
        };
        ensure!(sim, "a sick process makes few dead letters", dead <= max_dead, "{dead} of {all}");
    }

    fn check_traffic(self, time: Duration) {
        let world = self.world;
        let (job_count, sick_calls, clients) = {
            let log = self.log.lock();
            (log.jobs.len() as u64, log.sick_calls, log.clients.clone())
        };
        let calls_per_job = match self.sickness {
            Sickness::Defers(delay) => 2 + time.div_duration_f64(delay) as u64,
            _ => 10 + time.as_secs() / 10,
        };
        let is_paced = sick_calls <= job_count * calls_per_job;
        ensure!(
            world,
            "the sick process does not spin",
            is_paced,
            "{sick_calls} calls in {time:?}"
        );

        let mut requests = 0;
        let mut bytes = 0;
        for (process, client) in &clients {
            let stats = process.inspect(|| client.stats());
            requests += stats.operations.values().map(|it| it.ok + it.refused).sum::<u64>();
            bytes += stats.bytes_sent + stats.bytes_received;
        }
        let budget = 60 * (job_count + sick_calls + clients.len() as u64) + 3 * time.as_secs();
        ensure!(
            world,
            "the fleet's traffic is bounded",
            requests <= budget && bytes <= 300 * budget,
            "{requests} requests and {bytes} bytes in {time:?}, with a budget of {budget} requests"
        );
    }
}

fn name(item: &HeldItem) -> String {
    String::from_utf8_lossy(item.data()).into_owned()
}
