//! The endless loops of the recipes' pages survive a long outage. Each test has the loop of one
//! page, in which a counter stands for the work.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::{ChildrenWatch, DataWatch, Election, Glob, Partitioner, Party};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, CreateMode, Result, Version};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
/// Much longer than the session timeout and the call timeout.
const OUTAGE: Duration = Duration::from_secs(300);

/// Runs `example` in a process that is cut off for a while, and demands that it works again
/// afterwards. `change` gives the example something to report.
fn survives_an_outage(example: fn(Client, &dyn Fn()) -> Result<()>, change: fn(&Client)) {
    zookeeper_sim::check(3, move |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let other = zk.client().unwrap();
        other.ensure_path("/app/workers").unwrap();
        let steps = Arc::new(AtomicU64::new(0));
        let counted = steps.clone();
        let process = sim.process("example", move || {
            let client = Client::connect(&zk.connect_string()).unwrap();
            let step = || _ = counted.fetch_add(1, Ordering::SeqCst);
            panic!("the loop has ended: {:?}", example(client, &step));
        });
        let works = |check| {
            let before = steps.load(Ordering::SeqCst);
            sim.eventually(check, MINUTE, || {
                change(&other);
                steps.load(Ordering::SeqCst) > before
            });
        };

        works("it works before the outage");
        process.partition(OUTAGE);
        thread::sleep(OUTAGE);
        works("it works after the outage");
    });
}

fn set_data(zk: &Client) {
    zk.set_data("/app/workers", "new", Version::Any).unwrap();
}

fn add_child(zk: &Client) {
    zk.create("/app/workers/child-", "", CreateMode::EphemeralSequential).unwrap();
}

fn lead_for_a_second(zk: &Client) {
    Election::new(zk, "/app/leader").unwrap().run(|_| thread::sleep(SECOND)).unwrap();
}

fn join_for_a_second(zk: &Client) {
    let _membership = Party::new(zk, "/app/workers").unwrap().join().unwrap();
    thread::sleep(SECOND);
}

#[test]
fn loop_of_a_partitioner_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let queues = ["orders", "returns", "letters"];
        let member = Partitioner::new(&zk, "/app/queues", "worker 7", queues)?.join()?;
        loop {
            let partition = member.acquire_timeout(Duration::MAX)?;
            while partition.state() == PartitionState::Acquired {
                partition.iter().for_each(|_| step());
                partition.wait_change(&PartitionState::Acquired, SECOND);
            }
        }
    }
    survives_an_outage(example, |_| {});
}

#[test]
fn loop_of_an_election_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let election = Election::new(&zk, "/app/leader")?.identifier("worker 7");
        loop {
            let leadership = election.campaign_timeout(Duration::MAX)?;
            while !leadership.should_stop() {
                step();
                thread::sleep(SECOND);
            }
        }
    }
    survives_an_outage(example, |_| {});
}

#[test]
fn loop_around_the_run_of_an_election_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let election = Election::new(&zk.with_timeout(None), "/app/leader")?;
        loop {
            election.run(|leadership| {
                while !leadership.should_stop() {
                    step();
                    thread::sleep(SECOND);
                }
            })?;
        }
    }
    survives_an_outage(example, |_| {});
}

#[test]
fn loop_of_an_observer_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let observer = Election::new(&zk, "/app/leader")?.observe();
        loop {
            observer.recv_timeout(Duration::MAX)?;
            step();
        }
    }
    survives_an_outage(example, lead_for_a_second);
}

#[test]
fn loop_of_a_member_cache_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let party = Party::new(&zk, "/app/workers")?.identifier("worker 7");
        let _membership = party.start()?;
        let events = party.start_cache()?.subscribe();
        loop {
            events.recv_timeout(Duration::MAX)?;
            step();
        }
    }
    survives_an_outage(example, join_for_a_second);
}

#[test]
fn loop_of_a_data_watch_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let watch = DataWatch::new(&zk, "/app/workers")?;
        loop {
            watch.recv_timeout(Duration::MAX)?;
            step();
        }
    }
    survives_an_outage(example, set_data);
}

#[test]
fn loop_of_a_children_watch_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let watch = ChildrenWatch::new(&zk, "/app/workers")?;
        loop {
            watch.recv_timeout(Duration::MAX)?;
            step();
        }
    }
    survives_an_outage(example, add_child);
}

#[test]
fn loop_of_a_glob_survives_an_outage() {
    fn example(zk: Client, step: &dyn Fn()) -> Result<()> {
        let glob = Glob::open(&zk, "/app/*")?;
        let mut zxid = 0;
        loop {
            zxid = glob.wait_timeout(zxid, Duration::MAX)?.zxid;
            step();
        }
    }
    survives_an_outage(example, set_data);
}
