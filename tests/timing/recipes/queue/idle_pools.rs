//! The line in which the idle workers of a locking queue wait: what it saves, and what it must not harm.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_blocking::recipes::queue::{Consumer, QueueKind};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, Version, op};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, await_children, children, ms};
use super::workers::{HandlerResult, queues, secs};
use crate::in_virtual_time;
use crate::support::wait::eventually;

type Open = fn(&Client) -> LockingQueue;

/// How to open a queue in each layout, and the parent of its line.
const LAYOUTS: [(Open, &str); 2] = [(kazoo, "/jobs/idle"), (curator, "/held/__idle__")];

fn kazoo(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/jobs").expect("legal")
}

fn curator(client: &Client) -> LockingQueue {
    LockingQueue::with_lock_path(client, "/jobs", "/held", QueueKind::CuratorPriority)
        .expect("legal")
}

/// Workers with a session and a thread each. A job is the number of milliseconds that it takes.
struct Fleet {
    producer: LockingQueue,
    workers: Vec<(Consumer, Client)>,
    starts: Receiver<Instant>,
}

impl Fleet {
    /// Starts the workers, and lets them race for a few jobs.
    fn start(env: &TestEnv, open: Open, count: usize) -> Self {
        let (note_start, starts) = channel();
        let start = |_| {
            let (client, note_start) = (env.client(), note_start.clone());
            let consumer = open(&client).consumer(move |item| -> HandlerResult {
                note_start.send(Instant::now())?;
                item.wait_stop(ms(str::from_utf8(item.data())?.parse()?));
                Ok(())
            });
            (consumer.start().expect("a thread"), client)
        };
        let workers = (0..count).map(start).collect();
        let fleet = Self { producer: open(&env.client()), workers, starts };
        thread::sleep(secs(1));
        fleet.run_jobs(10, secs(1));
        fleet
    }

    /// Puts a short job after each `gap`. Returns the longest time until one has started.
    fn run_jobs(&self, count: usize, gap: Duration) -> Duration {
        let run = |_| {
            let put_at = Instant::now();
            self.producer.put("20").expect("put");
            let wait = self.starts.recv_timeout(HOUR).expect("the job starts") - put_at;
            thread::sleep(gap.saturating_sub(put_at.elapsed()));
            wait
        };
        (0..count).map(run).max().expect("a job")
    }

    fn operations(&self) -> u64 {
        let stats = self.workers.iter().map(|(_, client)| client.stats());
        stats.flat_map(|it| it.operations.into_values()).map(|it| it.ok + it.refused).sum()
    }
}

/// The counting gate of idle pools.
#[test]
#[ignore = "takes long; use scripts/test"]
fn hundred_idle_workers_send_at_most_40_operations_per_job() {
    in_virtual_time(|sim| {
        let fleet = Fleet::start(&large_env(sim), kazoo, 100);
        let before = fleet.operations();
        fleet.run_jobs(60, ms(100));
        let per_job = (fleet.operations() - before) / 60;
        assert!(per_job <= 40, "{per_job}");
    });
}

fn large_env(sim: Sim) -> TestEnv {
    let builder = Ensemble::builder().keep_history(false);
    TestEnv { zk: sim.ensemble(builder.max_connections(200)) }
}

#[test]
fn idle_workers_wait_in_a_line_and_leave_it_when_they_stop() {
    for (open, line) in LAYOUTS {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let mut fleet = Fleet::start(&env, open, 8);
            await_children(&env, line, 8);
            for name in children(&env, line) {
                let (id, number) = name.split_once("__idle__").expect("the infix");
                assert_eq!((id.len(), number.len()), (32, 10));
            }
            let (consumer, _open_session) = fleet.workers.remove(0);
            consumer.close().expect("stops");
            await_children(&env, line, 7);
        });
    }
}

#[test]
fn lone_worker_creates_no_line() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let _fleet = Fleet::start(&env, kazoo, 1);
        assert_eq!(children(&env, "/jobs"), ["entries", "taken"]);
    });
}

#[test]
fn burst_wakes_a_worker_for_each_job() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let fleet = Fleet::start(&env, kazoo, 12);
        fleet.producer.put_many(["3600000"; 10]).expect("put");
        await_children(&env, "/jobs/taken", 10);
        await_children(&env, "/jobs/idle", 2);
    });
}

/// Makes `count` workers that never act the first in line.
fn add_frozen_workers(env: &TestEnv, count: usize) -> Client {
    let client = env.client();
    client.ensure_path("/jobs/idle").expect("allowed");
    for number in 0..count {
        let create = op::Create::new(format!("/jobs/idle/{number:032x}__idle__"));
        client.call(create.mode(CreateMode::EphemeralSequential)).expect("allowed");
    }
    client
}

#[test]
fn frozen_workers_delay_a_job_by_at_most_two_seconds() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let frozen = add_frozen_workers(&env, 50);
        let fleet = Fleet::start(&env, kazoo, 1);
        // The worker loses the next item, and joins the line.
        frozen.create("/jobs/taken/entry-100-0000000010", "", CreateMode::Ephemeral).expect("new");
        fleet.producer.put("held").expect("put");
        await_children(&env, "/jobs/idle", 51);
        thread::sleep(secs(5));
        let wait = fleet.run_jobs(5, secs(5));
        assert!((secs(2)..secs(3)).contains(&wait), "{wait:?}");
    });
}

#[test]
fn get_behind_frozen_workers_does_not_time_out_beside_a_free_item() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let rival = add_frozen_workers(&env, 50);
        let queue = kazoo(&env.client());
        let getter = thread::spawn(move || queue.get_timeout(secs(10)));
        thread::sleep(secs(1));
        // The rival wins an item, so the call joins the line.
        let won = rival.transaction().create("/jobs/entries/entry-100-0000000000", "");
        rival.ensure_path("/jobs/taken").expect("allowed");
        won.create("/jobs/taken/entry-100-0000000000", "").commit().expect("allowed");
        await_children(&env, "/jobs/idle", 51);
        thread::sleep(ms(7_400));
        kazoo(&rival).put("free").expect("put");
        assert_eq!(getter.join().expect("no panic").expect("in time").data(), b"free");
    });
}

#[test]
fn workers_that_may_not_join_the_line_race_for_each_job() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let admin = env.client();
        for path in ["/jobs/entries", "/jobs/taken"] {
            admin.ensure_path(path).expect("allowed");
        }
        admin.set_acl("/jobs", [Acl::world(Permissions::READ)], Version::Any).expect("allowed");
        let fleet = Fleet::start(&env, kazoo, 5);
        assert!(fleet.run_jobs(5, secs(1)) < secs(1));
        assert_eq!(children(&env, "/jobs"), ["entries", "taken"]);
    });
}

#[test]
fn worker_leaves_the_line_while_it_runs_a_deferred_job() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (note_retry, retries) = channel();
        let start = |_| {
            let (note_retry, mut has_deferred) = (note_retry.clone(), false);
            let consumer = kazoo(&env.client()).consumer(move |item| -> HandlerResult {
                if item.data() == b"later" && !has_deferred {
                    has_deferred = true;
                    item.defer(secs(20));
                } else if item.data() == b"later" {
                    note_retry.send(())?;
                    item.wait_stop(HOUR);
                }
                Ok(())
            });
            consumer.start().expect("a thread")
        };
        let _workers = Vec::from_iter((0..3).map(start));
        let rival = env.client();
        let [jobs, _] = queues(&rival);
        jobs.put("later").expect("put");
        // A worker joins the line once it has seen a job go to another one. The test holds these.
        let mut held = Vec::new();
        eventually("all workers are in line", HOUR, || {
            let item = format!("entry-100-{:010}", held.len() + 1);
            let hold = format!("/jobs/taken/{item}");
            thread::sleep(secs(1));
            held.push(rival.create(&hold, "", CreateMode::Ephemeral).expect("new"));
            jobs.put("held").expect("put");
            children(&env, "/jobs/idle").len() == 3
        });
        retries.recv_timeout(HOUR).expect("the job runs again");
        await_children(&env, "/jobs/idle", 2);
    });
}

#[test]
fn workers_without_admin_open_no_node_of_the_line() {
    for (open, line) in LAYOUTS {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let user = |name: &str| {
                let client = env.client();
                client.add_auth("digest", format!("{name}:secret")).expect("accepted");
                client
            };
            let names = ["ann", "bob", "eve"];
            let of_worker = |name| Acl::digest(name, "secret", "cdrw".parse().expect("legal"));
            let acl = [&names.map(of_worker)[..], &[Acl::creator_all()]].concat();
            let ops = user("ops");
            for path in ["/jobs", "/held"] {
                ops.call(op::Create::new(path).acl(acl.clone())).expect("new");
            }
            let start = |name| open(&user(name)).consumer(|_| HandlerResult::Ok(())).start();
            let _workers = names.map(|name| start(name).expect("a thread"));
            for _ in 0..10 {
                thread::sleep(secs(1));
                open(&ops).put("job").expect("put");
            }
            thread::sleep(secs(5));
            assert_eq!(open(&ops).count().expect("answered"), 0);
            // In Curator's layout, nobody here can create the parent of the line.
            assert_eq!(children(&env, line).is_empty(), line != "/jobs/idle");
            for (path, node) in env.zk.tree() {
                let is_queues = path.starts_with("/jobs") || path.starts_with("/held");
                assert!(!is_queues || !node.acl.contains(&Acl::open()), "{path}");
            }
        });
    }
}

#[test]
fn worker_reads_an_unchanged_acl_once_and_notices_a_change() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let [producer, worker] = [env.client(), env.client()];
        let jobs = kazoo(&worker);
        let hold_acl = || {
            thread::sleep(secs(5));
            let name = kazoo(&producer).put("job").expect("put");
            let item = jobs.get().expect("free");
            let acl = env.zk.node(&format!("/jobs/taken/{name}")).expect("held").acl;
            item.consume().expect("held");
            acl
        };
        assert_eq!([hold_acl(), hold_acl(), hold_acl()], [(); 3].map(|()| [Acl::open()]));
        assert_eq!(worker.stats().operations["get_acl"].ok, 1);
        let by_address = [Acl::ip("0.0.0.0/0", Permissions::ALL)];
        producer.set_acl("/jobs/taken", by_address.clone(), Version::Any).expect("open");
        assert_eq!(hold_acl(), by_address);
    });
}
