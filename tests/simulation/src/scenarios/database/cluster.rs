//! Three nodes and a router, while a client writes, and an operator requests switchovers and
//! maintenance. `regressions/demotions.rs` runs this file too, with other ways to demote.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{CancellationToken, Client, CreateMode, Version};
use zookeeper_sim::{Fault, Process, Sim};

use super::database::Database;
use super::state::{MAINTENANCE, SWITCHOVER};
use super::{router, supervisor, wire};

pub const ONE_PRIMARY: &str = "at most one node accepts writes";

const NODES: [&str; 3] = ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"];
const ROUTER: &str = "127.0.0.1:7000";
const PASSWORD: &str = "a long enough secret";
const SECOND: Duration = Duration::from_secs(1);
const CHAOS_TIME: Duration = Duration::from_secs(90);
/// Enough for an election of the servers, an expiry, and a call that times out.
const RECOVERY_TIME: Duration = Duration::from_secs(120);

pub fn run(sim: Sim, faults: &[Fault]) {
    let zk = sim.ensemble(Ensemble::builder().members(3));
    let nodes = NODES.map(|address| Node::start(sim, zk, address));
    sim.process("router", move || {
        router::run(&zk.connect_string(), &TcpListener::bind(ROUTER).unwrap()).unwrap();
    });
    let primaries =
        move || nodes.iter().filter(|it| it.accepts_writes()).map(|it| it.address).collect();
    let first_primary = Mutex::new(None);
    sim.always(ONE_PRIMARY, move || {
        let primaries: Vec<_> = primaries();
        if let [primary] = primaries[..] {
            let first = *first_primary.lock().unwrap().get_or_insert(primary);
            sim.sometimes("another node becomes the primary", primary != first);
        }
        if primaries.len() > 1 { Err(format!("{primaries:?} do")) } else { Ok(()) }
    });

    let mut client = Writer::default();
    // In the other seeds, the faults also hit the very first election.
    if sim.chance(0.8) {
        sim.eventually("the cluster starts", RECOVERY_TIME, || client.write(ROUTER));
    }
    let operator = Client::builder(&zk.connect_string()).auth("digest", format!("db:{PASSWORD}"));
    let operator = operator.start().unwrap();
    let end = sim.now() + CHAOS_TIME;
    thread::scope(|threads| {
        threads.spawn(|| operate(sim, &operator, end));
        if sim.chance(0.25) {
            threads.spawn(|| leave_a_stale_node_alone(sim, nodes));
        }
        threads.spawn(|| {
            while sim.now() < end {
                // A client that bypasses the router stands for a router that is out of date.
                let _ = client.write(if sim.chance(0.7) { ROUTER } else { sim.choose(&NODES) });
                sleep(sim.duration(SECOND / 10..=4 * SECOND));
            }
        });
        sim.chaos(CHAOS_TIME, faults);
    });

    // This also holds during maintenance, because the node that the state names is running.
    sim.eventually("writes succeed again", RECOVERY_TIME, || client.write(ROUTER));
    for address in NODES {
        sim.eventually("no acknowledged write is lost", RECOVERY_TIME, || client.check(address));
    }
}

#[derive(Clone, Copy)]
struct Node {
    address: &'static str,
    process: Process,
    /// The database of the process's latest start, and the number of that start.
    database: &'static Mutex<Option<(u32, Arc<Database>)>>,
}

impl Node {
    fn start(sim: Sim, zk: &'static Ensemble, address: &'static str) -> Self {
        let latest = &*Box::leak(Box::new(Mutex::new(None)));
        let process = sim.process(address, move || {
            let listener = TcpListener::bind(address).unwrap();
            let database = Database::start(listener, sim.temp_dir().join(address)).unwrap();
            let start = sim.current_process().unwrap().starts();
            *latest.lock().unwrap() = Some((start, database.clone()));
            let stop = CancellationToken::new();
            supervisor::run(&zk.connect_string(), PASSWORD, &database, &stop).unwrap();
        });
        Self { address, process, database: latest }
    }

    /// A paused process counts too, because it would accept a write if it continued now.
    fn accepts_writes(&self) -> bool {
        let Some((start, database)) = self.database.lock().unwrap().clone() else { return false };
        let is_alive = || !self.process.is_killed() && self.process.starts() == start;
        is_alive() && self.process.inspect(|| database.accepts_writes()) && is_alive()
    }
}

#[derive(Default)]
struct Writer {
    attempts: u32,
    acknowledged: BTreeSet<String>,
}

impl Writer {
    fn write(&mut self, address: &str) -> Result<(), String> {
        self.attempts += 1;
        let word = self.attempts.to_string();
        wire::ask(address, &format!("append {word}"), 5 * SECOND)?;
        self.acknowledged.insert(word);
        Ok(())
    }

    /// Fails unless this node has all acknowledged words.
    fn check(&self, address: &str) -> Result<(), String> {
        let words = wire::ask(address, "list", 5 * SECOND)?.split(' ').map(Into::into).collect();
        let lost = Vec::from_iter(self.acknowledged.difference(&words));
        if lost.is_empty() { Ok(()) } else { Err(format!("{address} lacks {lost:?}")) }
    }
}

/// One node misses writes, and then is the only one that runs. Random faults seldom do that.
fn leave_a_stale_node_alone(sim: Sim, nodes: [Node; 3]) {
    sleep(sim.duration(5 * SECOND..=40 * SECOND));
    let stale = sim.choose(&nodes).process;
    if !sim.fault("StaleNode", stale) {
        return;
    }
    let run_only = |should_run: &dyn Fn(Process) -> bool| {
        for Node { process, .. } in nodes {
            if should_run(process) && process.is_killed() {
                process.restart();
            } else if !should_run(process) && !process.is_killed() {
                process.kill();
            }
        }
    };
    sim.atomically(|| run_only(&|it| it != stale));
    sleep(10 * SECOND);
    sim.atomically(|| run_only(&|it| it == stale));
    sleep(35 * SECOND);
    sim.atomically(|| run_only(&|_| true));
}

/// Its calls may fail, like those of a person who does not look at the result.
fn operate(sim: Sim, zk: &Client, end: Duration) {
    let longest_pause = sim.choose(&[5 * SECOND, 30 * SECOND, CHAOS_TIME]);
    loop {
        sleep(sim.duration(SECOND..=longest_pause).min(end.saturating_sub(sim.now())));
        if sim.now() >= end {
            return;
        }
        let create = |path, data| zk.create(path, data, CreateMode::Persistent).is_ok();
        let target = sim.choose(&NODES);
        match sim.random(0..=5) {
            0 if sim.fault("Maintenance", "begins") => _ = create(MAINTENANCE, ""),
            1 | 2 => _ = zk.delete(MAINTENANCE, Version::Any),
            3.. if sim.fault("Switchover", target) => _ = create(SWITCHOVER, target),
            _ => {}
        }
    }
}
