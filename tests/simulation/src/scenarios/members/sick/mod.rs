//! One process of a fleet stays sick, while the others and the servers are healthy. Checks that the
//! fleet loses no more than the recipe's page states, and that its traffic stays bounded.
//!
//! A quarter of the seeds begin with random faults, during which only the safety is checked.

mod latch;
mod partitioner;
mod shards;

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::{Client, Session};
use zookeeper_sim::{Fault, Process, Sim};

use super::require;
use crate::world::{Shared, World, millis, secs};

/// A name, and the function that runs a fleet of that recipe.
type Recipe = (&'static str, fn(Fleet));

const RECIPES: &[Recipe] =
    &[("shards", shards::run), ("latch", latch::run), ("partitioner", partitioner::run)];

/// The name of the sick process, and the start of each of its members' names.
const SICK: &str = "sick";

/// A session expires up to one tick late, and no world has a longer tick.
const TICK: Duration = secs(2);

/// Enough for the round trips of a handoff, of which each takes up to 40 ms.
const HANDOFF: Duration = secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sickness {
    Fails,
    Panics,
    Returns,
    Crashes(CrashLoop),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CrashLoop {
    up: Duration,
    down: Duration,
    has_new_names: bool,
}

/// Work on an item that has not ended.
#[derive(Clone)]
struct Run {
    process: Process,
    start: u32,
    item: String,
    path: String,
    /// It reports the same loss as the hold does.
    session: Session,
}

#[derive(Default)]
struct Log {
    runs: Vec<Run>,
    fences: BTreeMap<String, i64>,
    /// The client of each start of each process.
    clients: Vec<(Process, Client)>,
    /// How often a process has started, or has joined or acquired again of its own accord.
    changes: u64,
    /// Since when each subject of [`Fleet::check_wait`] has waited.
    waits: BTreeMap<String, Duration>,
}

#[derive(Clone, Copy)]
struct Fleet {
    world: World,
    sickness: Sickness,
    healthy_count: u64,
    log: Shared<Log>,
}

/// Dropping it ends a [`Run`].
struct Working(Fleet, String);

/// What a fleet may send for each member, besides its heartbeats.
struct Budget {
    requests_per_minute: u64,
    requests_per_change: u64,
}

pub fn run(sim: Sim) {
    let world = World::new(sim);
    let sickness = random_sickness(world);
    let fleet = Fleet { world, sickness, healthy_count: sim.random(1..=3), log: Shared::default() };
    let (recipe, run) = sim.choose(RECIPES);
    println!("{recipe}: {sickness:?}, beside {} healthy members", fleet.healthy_count);
    run(fleet);
}

fn random_sickness(world: World) -> Sickness {
    if world.chance(0.4) {
        return world.choose(&[Sickness::Fails, Sickness::Panics, Sickness::Returns]);
    }
    let eighths = if world.chance(0.7) { world.random(3..=6) } else { world.random(7..=16) };
    let period = world.session_timeout * eighths as u32 / 8;
    // The process stays up long enough to join.
    let up = millis(world.random(1_500..=period.as_millis() as u64));
    Sickness::Crashes(CrashLoop { up, down: period - up, has_new_names: world.chance(0.4) })
}

impl Fleet {
    /// Starts the processes, each of which calls `main` with its client and its member's name.
    /// Returns the sick process.
    fn start(self, main: impl Fn(&Client, &str) + Send + Sync + 'static) -> Process {
        let world = self.world;
        let main = &*Box::leak(Box::new(move || {
            let (client, process) = (world.client(), world.current_process().unwrap());
            self.log.lock().clients.push((process, client.clone()));
            self.note_change();
            match self.crash_loop() {
                Some(it) if it.has_new_names && self.is_sick() => {
                    main(&client, &format!("{SICK}-{}", process.starts()));
                }
                _ => main(&client, &process.to_string()),
            }
        }));
        let sick = world.process(SICK, main);
        world.nap(secs(2));
        world.processes(self.healthy_count, move |_| main());
        sick
    }

    /// Calls `check` four times a second while the process is sick, and then kills that process.
    /// `check` gets the time since its first call.
    fn observe(self, sick: Process, budget: Budget, mut check: impl FnMut(Duration)) {
        let world = self.world;
        let is_over = Shared::new(false);
        thread::sleep(secs(10));
        thread::scope(|scope| {
            scope.spawn(move || self.crash_until(sick, is_over));
            if world.chance(0.25) {
                world.chaos(secs(15), Fault::USUAL, "/app", &[]);
                thread::sleep(2 * self.expiry() + secs(20));
            }
            let (began, before) = (world.now(), self.traffic());
            while world.now() - began < 3 * self.expiry() + secs(15) {
                world.atomically(|| check(world.now() - began));
                thread::sleep(millis(250));
            }
            self.check_traffic(before, world.now() - began, budget);
            *is_over.lock() = true;
        });
        sick.kill();
    }

    fn crash_until(self, sick: Process, is_over: Shared<bool>) {
        let Some(CrashLoop { up, down, .. }) = self.crash_loop() else { return };
        while !*is_over.lock() {
            sick.kill();
            thread::sleep(down);
            sick.restart();
            thread::sleep(up);
        }
    }

    fn crash_loop(self) -> Option<CrashLoop> {
        if let Sickness::Crashes(crash_loop) = self.sickness { Some(crash_loop) } else { None }
    }

    /// Returns how long the nodes of a crashed process can stay.
    fn expiry(self) -> Duration {
        self.world.session_timeout + TICK
    }

    fn is_sick(self) -> bool {
        self.world.current_process().unwrap().to_string() == SICK
    }

    /// Whether the calling process can do its work for as long as it lives.
    fn can_work(self) -> bool {
        !self.is_sick() || self.crash_loop().is_some()
    }

    fn note_change(self) {
        self.log.lock().changes += 1;
    }

    /// Works on `item` until the hold says to stop, or ends as the sickness demands.
    fn work(self, item: &str, hold: &Hold) -> Result<(), &'static str> {
        let working = self.begin(item, hold);
        if self.can_work() {
            hold.wait_stop(Duration::MAX);
            return Ok(());
        }
        drop(working);
        // Retries without a backoff would exceed the budget of requests.
        let _ = hold.session().exists("/app");
        match self.sickness {
            Sickness::Fails => Err("the disk is full"),
            Sickness::Panics => resume_unwind(Box::new("a bug")),
            _ => Ok(()),
        }
    }

    /// Checks a new run against the other runs for its item, and records it.
    fn begin(self, item: &str, hold: &Hold) -> Working {
        let Self { world, log, .. } = self;
        let process = world.current_process().unwrap();
        let (path, session) = (hold.path().to_owned(), hold.session().clone());
        world.atomically(|| {
            // A process that was paused may begin to work after it has lost its node.
            if session.is_sure() {
                let other = self.runs().into_iter().find(|run| run.item == item).map(|it| it.path);
                ensure!(world, "an item has one owner", other.is_none(), "{path} beside {other:?}");
                let before = log.lock().fences.insert(item.into(), hold.fence());
                let grows = before <= Some(hold.fence());
                ensure!(world, "an item's fences grow", grows, "{hold:?} after {before:x?}");
            }
            let start = process.starts();
            log.lock().runs.push(Run { process, start, item: item.into(), path, session });
        });
        Working(self, hold.path().to_owned())
    }

    /// Returns the runs whose processes are alive, and are sure of their sessions.
    fn runs(self) -> Vec<Run> {
        let mut runs = self.log.lock().runs.clone();
        runs.retain(|run| !run.process.is_killed() && run.process.starts() == run.start);
        runs.retain(|run| run.process.inspect(|| run.session.is_sure()));
        runs
    }

    fn is_at_work(self, item: &str) -> bool {
        self.runs().iter().any(|run| run.item == item)
    }

    /// Fails the seed once `subject` has waited without a break for longer than `limit`.
    fn check_wait(self, subject: &str, is_waiting: bool, limit: Duration) {
        let Self { world, log, .. } = self;
        if !is_waiting {
            log.lock().waits.remove(subject);
            return;
        }
        let now = world.now();
        let waited = now - *log.lock().waits.entry(subject.into()).or_insert(now);
        let is_in_time = waited <= limit;
        ensure!(world, "work starts in the stated time", is_in_time, "{subject} waits {waited:?}");
    }

    /// Checks that all items run within `limit`, now that the sick process is gone.
    fn check_recovery(self, item_count: usize, limit: Duration) {
        self.world.eventually("all work runs once the sick process is gone", limit, || {
            let running = self.runs().len();
            require(running == item_count, || format!("{running} of {item_count} items run"))
        });
    }

    /// Returns the fleet's changes, requests and bytes so far.
    fn traffic(self) -> [u64; 3] {
        let clients = self.log.lock().clients.clone();
        let mut requests = 0;
        let mut bytes = 0;
        for (process, client) in clients {
            let stats = process.inspect(|| client.stats());
            let counts = stats.operations.values().map(|it| it.ok + it.refused + it.failed);
            requests += counts.sum::<u64>();
            bytes += stats.bytes_sent + stats.bytes_received;
        }
        [self.log.lock().changes, requests, bytes]
    }

    fn check_traffic(self, before: [u64; 3], time: Duration, budget: Budget) {
        let world = self.world;
        let after = self.traffic();
        let [changes, requests, bytes] = [0, 1, 2].map(|at| after[at] - before[at]);
        let members = self.healthy_count + 1;
        let periodic = budget.requests_per_minute * time.as_secs() / 60;
        let max_requests = members * (periodic + budget.requests_per_change * (changes + 1));
        let heartbeats = members * 8 * time.as_secs() / world.session_timeout.as_secs();
        let max_bytes = 300 * max_requests + 100 * heartbeats;
        ensure!(
            world,
            "the fleet's traffic is bounded",
            requests <= max_requests && bytes <= max_bytes,
            "{requests} of {max_requests} requests, and {bytes} of {max_bytes} bytes"
        );
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        self.0.log.lock().runs.retain(|run| run.path != self.1);
    }
}
