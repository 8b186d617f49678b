//! Prints the table "Many sessions" of scripts/bench/README.md: the load on a server from a fleet of
//! 100 and of 1,000 sessions that all use one recipe.
//!
//! ```sh
//! cargo run --profile sim --package zookeeper-blocking-simulation --example fleet
//! ```

use std::any::Any;
use std::env;
use std::error::Error;
use std::process::Command;
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{Configuration, GroupMember, Lock, LockingQueue};
use zookeeper_blocking::testing::{Ensemble, Proxy};
use zookeeper_blocking::{Client, Version, four_letter_word};
use zookeeper_sim::{Runner, Sim};

const SECOND: Duration = Duration::from_secs(1);
const PATH: &str = "/app";

/// What each process of a fleet does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Recipe {
    SessionOnly,
    LockWaiter,
    Member,
    MemberWithCache,
    Configuration,
    Consumer,
}

/// The requests that the server has received, and the bytes in both directions.
#[derive(Clone, Copy)]
struct Load {
    requests: u64,
    bytes: u64,
}

struct Fleet {
    zk: &'static Ensemble,
    proxy: Proxy,
    admin: Client,
    recipe: Recipe,
    session_timeout: Duration,
    clients: Vec<Client>,
    handles: Vec<Box<dyn Any>>,
}

impl Fleet {
    fn start(sim: Sim, recipe: Recipe, size: usize, session_timeout: Duration) -> Self {
        let zk = sim.ensemble(Ensemble::builder().tick(session_timeout / 5).keep_history(false));
        let builder = Client::builder(&zk.connect_string()).session_timeout(session_timeout);
        let admin = builder.connect().unwrap();
        admin.ensure_path(PATH).unwrap();
        admin.set_data(PATH, vec![b'x'; 1_000], Version::Any).unwrap();
        let proxy = zk.proxy().unwrap();
        let clients = Vec::new();
        let handles = Vec::new();
        let mut fleet = Self { zk, proxy, admin, recipe, session_timeout, clients, handles };
        fleet.add(size);
        fleet
    }

    fn add(&mut self, count: usize) {
        let first = self.clients.len();
        for number in first..first + count {
            let builder = Client::builder(&self.proxy.connect_string());
            let client = builder.session_timeout(self.session_timeout).connect().unwrap();
            self.handles.push(self.recipe.start(&client, number));
            self.clients.push(client);
        }
        // After all have joined, which costs the simulation much less.
        for client in
            self.clients[first..].iter().filter(|_| self.recipe == Recipe::MemberWithCache)
        {
            self.handles.push(Box::new(group(client, 0).open_cache().unwrap()));
        }
        sleep(SECOND);
    }

    /// Returns the load during `event`, without the request that asks the server for its count.
    fn load_of(&mut self, event: impl FnOnce(&mut Self)) -> Load {
        let before = self.total_load();
        event(self);
        let after = self.total_load();
        Load { requests: after.requests - before.requests - 1, bytes: after.bytes - before.bytes }
    }

    fn total_load(&self) -> Load {
        let status = four_letter_word(&self.zk.connect_string(), "srvr", SECOND).unwrap();
        let received = status.lines().find_map(|line| line.strip_prefix("Received: "));
        let stats = self.clients.iter().map(Client::stats);
        Load {
            requests: received.unwrap().parse().unwrap(),
            bytes: stats.map(|stats| stats.bytes_sent + stats.bytes_received).sum(),
        }
    }

    /// Makes the change that the fleet waits for.
    fn change(&self) {
        let admin = &self.admin;
        match self.recipe {
            Recipe::SessionOnly => {}
            Recipe::LockWaiter => {
                let names = self.zk.children(PATH).unwrap();
                let holder = names.iter().find(|name| name.ends_with("0000000000")).unwrap();
                admin.delete(&format!("{PATH}/{holder}"), Version::Any).unwrap();
            }
            Recipe::Member | Recipe::MemberWithCache => {
                admin.set_data(&format!("{PATH}/host-0"), "10.0.0.7:81", Version::Any).unwrap();
            }
            Recipe::Configuration => {
                _ = admin.set_data(PATH, vec![b'y'; 1_000], Version::Any).unwrap()
            }
            Recipe::Consumer => _ = LockingQueue::new(admin, PATH).unwrap().put("job").unwrap(),
        }
    }
}

impl Recipe {
    fn start(self, client: &Client, number: usize) -> Box<dyn Any> {
        match self {
            Self::SessionOnly => Box::new(()),
            Self::LockWaiter => {
                let lock = Lock::new(client, PATH).unwrap();
                Box::new(thread::spawn(move || lock.acquire_timeout(Duration::MAX)))
            }
            Self::Member | Self::MemberWithCache => Box::new(group(client, number).join().unwrap()),
            Self::Configuration => {
                Box::new(Configuration::<String>::open(client, PATH, from_text).unwrap())
            }
            Self::Consumer => {
                let queue = LockingQueue::new(client, PATH).unwrap();
                Box::new(queue.consumer(|_| Ok::<_, std::io::Error>(())).start().unwrap())
            }
        }
    }
}

fn group(client: &Client, number: usize) -> GroupMember {
    GroupMember::new(client, PATH, &format!("host-{number}")).unwrap().data("10.0.0.7:80")
}

/// Returns the load per second with the default session timeout, while another program writes.
fn idle_load(sim: Sim, recipe: Recipe, size: usize) -> String {
    let mut fleet = Fleet::start(sim, recipe, size, 20 * SECOND);
    // The first interval of a waiter differs from the later ones.
    sleep(25 * SECOND);
    let load = fleet.load_of(|fleet| {
        for _ in 0..4 {
            fleet.admin.set_data("/", "", Version::Any).unwrap();
            sleep(10 * SECOND);
        }
    });
    std::mem::forget(fleet);
    cell(Load { requests: load.requests / 40, bytes: load.bytes / 40 })
}

/// Returns the loads of three events. The session timeout is so long that no heartbeat is sent, and
/// all events end before the first periodic read.
fn event_loads(sim: Sim, recipe: Recipe, size: usize) -> String {
    let mut fleet = Fleet::start(sim, recipe, size, 600 * SECOND);
    let join = fleet.load_of(|fleet| fleet.add(1));
    let change = fleet.load_of(|fleet| {
        fleet.change();
        sleep(2 * SECOND);
    });
    let reconnect = fleet.load_of(|fleet| {
        fleet.proxy.cut();
        sleep(10 * SECOND);
    });
    assert!(fleet.clients.iter().all(|client| client.stats().connects == 2));
    assert!(sim.now() < 20 * SECOND);
    std::mem::forget(fleet);
    [join, change, reconnect].map(cell).join(" | ")
}

fn cell(Load { requests, bytes }: Load) -> String {
    format!("{requests}, {:.1} kB", bytes as f64 / 1e3)
}

/// Runs `measure` in the simulator, and returns its text. The simulator starts this program again
/// to run the seed, so a process can make only one such run.
fn simulate(measure: impl Fn(Sim) -> String + Sync) -> Result<String, Box<dyn Error>> {
    // Of a seed that passes, the report has only the names of its `sometimes` checks.
    let scenario = |sim: Sim| sim.sometimes(&measure(sim), true);
    let report = Runner::new(0..1).replay_one_in(0).run(&[("fleet", &scenario)])?;
    if let Some(failure) = report.failures.first() {
        return Err(failure.to_string().into());
    }
    Ok(report.reached.into_keys().map(|(_, text)| text).collect())
}

/// The environment variable that selects one run: the row's number, and `idle` or `events`.
const RUN: &str = "ZK_FLEET_RUN";

fn run_in_child(row: usize, part: &str) -> Result<String, Box<dyn Error>> {
    let output = Command::new(env::current_exe()?).env(RUN, format!("{row} {part}")).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn main() -> Result<(), Box<dyn Error>> {
    use Recipe::{Configuration, Consumer, LockWaiter, Member, MemberWithCache, SessionOnly};
    let recipes = [SessionOnly, LockWaiter, Member, MemberWithCache, Configuration, Consumer];
    let rows = Vec::from_iter(recipes.into_iter().flat_map(|it| [(it, 100), (it, 1_000)]));
    if let Some((row, part)) = env::var(RUN).unwrap_or_default().split_once(' ') {
        let (recipe, size) = rows[row.parse::<usize>()?];
        let measure = if part == "idle" { idle_load } else { event_loads };
        print!("{}", simulate(|sim| measure(sim, recipe, size))?);
        return Ok(());
    }
    println!("| recipe | sessions | idle, per second | one joins | one change | all reconnect |");
    for (row, (recipe, size)) in rows.into_iter().enumerate() {
        let idle = run_in_child(row, "idle")?;
        let events = run_in_child(row, "events")?;
        println!("| {recipe:?} | {size} | {idle} | {events} |");
    }
    Ok(())
}
