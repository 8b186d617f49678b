//! A call through a guard goes on when the guard is lost, because its session may survive. With the
//! default settings, a guard is lost after at most 15 s of an outage.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::mpsc::channel;
use std::sync::{Arc, Barrier};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::election::Leadership;
use zookeeper_blocking::recipes::queue::{ErrorMode, HeldItem};
use zookeeper_blocking::recipes::{Counter, Election, LockingQueue};
use zookeeper_blocking::testing::{Ensemble, Proxy};
use zookeeper_blocking::{Client, CreateMode, Loss, Result, Version};
use zookeeper_sim::Sim;

use super::env::{HOUR, lock, patience};
use crate::in_virtual_time;
use crate::support::wait::eventually;

const SECOND: Duration = Duration::from_secs(1);

/// A failure that costs the client its guards, but not its session.
#[derive(Clone, Copy, Debug)]
enum Outage {
    /// All servers stop for this many seconds.
    Stop(u32),
    /// The client's server is the leader and freezes. The others replace it after 30 s.
    SlowElection,
}

const OUTAGES: [Outage; 3] = [Outage::Stop(17), Outage::Stop(26), Outage::SlowElection];

struct World {
    servers: &'static Ensemble,
    route: Proxy,
    zk: Client,
}

impl World {
    fn new(sim: Sim) -> Self {
        let servers = sim.ensemble(Ensemble::builder().members(3).sync_limit(15));
        let [first, second, third] = servers.members() else { unreachable!() };
        first.elect().expect("it runs");
        let route = servers.proxy().expect("a port");
        let hosts = format!("{},{},{}", route.addresses()[0], second.address(), third.address());
        let zk = Client::builder(&hosts).shuffle(false).connect().expect("serves");
        Self { servers, route, zk }
    }

    /// Runs `work` as soon as the client has left its server, so that no write loses its reply.
    fn during<T>(&self, outage: Outage, work: impl FnOnce() -> T) -> T {
        // The first heartbeat sets the guards' watches.
        sleep(5 * SECOND);
        let members = self.servers.members();
        let session = self.zk.session().expect("connected");
        let result = thread::scope(|threads| {
            match outage {
                Outage::Stop(seconds) => {
                    members.iter().for_each(|it| it.stop().expect("it runs"));
                    threads.spawn(move || {
                        sleep(seconds * SECOND);
                        members.iter().for_each(|it| it.restart().expect("it is stopped"));
                    });
                }
                Outage::SlowElection => {
                    self.route.partition();
                    members[0].isolate().expect("it runs");
                }
            }
            eventually("the outage", patience(), || !self.zk.state().is_connected());
            work()
        });
        sleep(patience());
        assert_eq!((session.loss(), self.zk.session_id()), (Some(Loss::Silence), session.id()));
        result
    }

    fn children(&self, path: &str) -> usize {
        self.zk.get_children(path).expect("there").len()
    }
}

#[test]
fn calls_through_a_guard_succeed_after_an_outage_that_has_cost_the_guard() {
    let calls: [fn(&Leadership) -> Result<()>; 4] = [
        |it| it.transaction().create("/plan", "").commit().map(drop),
        |it| it.proclaim("me"),
        |it| Counter::<i64>::new(it.session(), "/count")?.add(1).map(drop),
        |it| it.sequencer().check(it.session()).map(|is_valid| assert!(is_valid)),
    ];
    for outage in OUTAGES {
        in_virtual_time(|sim| {
            let world = World::new(sim);
            let guard = lock(&world.zk).acquire().expect("free");
            let election = Election::new(&world.zk, "/leader").expect("legal");
            let leadership = &election.campaign().expect("alone");
            world.during(outage, || {
                thread::scope(|threads| {
                    for call in calls {
                        threads.spawn(move || call(leadership).expect("the session survives"));
                    }
                    guard.transaction().create("/done", "").commit().expect("its node exists");
                });
                assert!(!guard.is_held() && !leadership.is_held());
            });
        });
    }
}

/// Eight threads each finish a job during the outage, and write its result with `store`.
#[track_caller]
fn assert_each_job_runs_once(
    outage: Outage,
    mode: ErrorMode,
    max_deliveries: Option<u32>,
    store: fn(&HeldItem) -> Result<()>,
) {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let [jobs, dead] = ["/jobs", "/dead"].map(|it| LockingQueue::new(&world.zk, it).unwrap());
        world.zk.ensure_path("/results").expect("created");
        jobs.put_many((0..8).map(|job| job.to_string())).expect("put");
        let runs = Arc::new(AtomicU32::new(0));
        let outage_begins = Arc::new(Barrier::new(9));
        let handler = {
            let runs = runs.clone();
            let outage_begins = outage_begins.clone();
            move |item: &HeldItem| {
                if runs.fetch_add(1, SeqCst) < 8 {
                    outage_begins.wait();
                }
                store(item)
            }
        };
        let mut pool = jobs.consumer_pool(8, handler).error_mode(mode);
        if let Some(max_deliveries) = max_deliveries {
            pool = pool.dead_letter_queue(&dead, max_deliveries);
        }
        let _pool = pool.start().expect("threads");
        eventually("the jobs begin", patience(), || runs.load(SeqCst) == 8);
        world.during(outage, || outage_begins.wait());
        assert_eq!((runs.load(SeqCst), world.children("/results")), (8, 8), "{outage:?}");
        assert_eq!([jobs, dead].map(|queue| queue.count().expect("served")), [0, 0]);
    });
}

fn store(item: &HeldItem) -> Result<()> {
    let path = format!("/results/{}", String::from_utf8_lossy(item.data()));
    item.transaction().create(path, "").commit().map(drop)
}

#[test]
fn job_that_commits_through_its_item_runs_once() {
    for outage in OUTAGES {
        assert_each_job_runs_once(outage, ErrorMode::Requeue, Some(3), store);
    }
}

#[test]
fn job_that_commits_on_another_thread_is_neither_lost_nor_a_dead_letter() {
    let store_on_a_thread = |item: &HeldItem| {
        thread::scope(|threads| threads.spawn(|| store(item)).join().expect("no panic"))
    };
    assert_each_job_runs_once(Outage::Stop(17), ErrorMode::Requeue, Some(1), store_on_a_thread);
    assert_each_job_runs_once(Outage::Stop(17), ErrorMode::Delete, None, store_on_a_thread);
}

#[test]
fn leader_deletes_its_address_at_the_loss_so_that_the_next_term_can_publish_one() {
    let deletes: [fn(&Client) -> Result<()>; 2] = [
        |zk| zk.delete("/address", Version::Any),
        |zk| zk.delete_guaranteed("/address", Version::Any),
    ];
    for delete in deletes {
        in_virtual_time(|sim| {
            let world = World::new(sim);
            let (report, terms) = channel();
            let election = Election::new(&world.zk, "/leader").expect("legal");
            let _latch = election.latch(move |leadership| {
                let Some(leadership) = leadership else { return };
                let created = leadership.session().create("/address", "", CreateMode::Ephemeral);
                report.send(created.is_ok()).expect("the test reads");
                leadership.wait_stop(HOUR);
                let _ = delete(leadership.session());
            });
            assert_eq!(terms.recv(), Ok(true));
            world.during(Outage::Stop(17), || {});
            assert_eq!(Vec::from_iter(terms.try_iter()), [true]);
        });
    }
}
