//! An orderly stop loses no job, and does not count as a delivery.

use std::collections::BTreeSet;
use std::sync::mpsc::channel;
use std::{process, thread};

use zookeeper_blocking::recipes::queue::{Consumer, HeldItem, Item, QueueKind};
use zookeeper_blocking::recipes::{Lock, LockingQueue, Queue};
use zookeeper_blocking::testing::{Operation, Trigger};
use zookeeper_blocking::{CancellationToken, Client};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, await_children, children, items, ms, patience, promptly};
use super::workers::{HandlerResult, JobLog, Pool, queues, secs, supervise, with_jobs};
use crate::in_virtual_time;
use crate::support::wait::eventually;

#[derive(Clone, Copy, Debug)]
enum Layout {
    Plain(QueueKind),
    Kazoo,
    Curator(QueueKind),
}

/// One combination of the features of a worker service.
#[derive(Clone, Copy, Debug)]
struct Service {
    layout: Layout,
    has_token: bool,
    has_dead_letters: bool,
    batch: usize,
    threads: usize,
}

impl Service {
    const JOB_COUNT: usize = 14;

    /// Starts and stops the service until its queue is empty.
    fn deploy(self, sim: Sim, client: &Client) {
        let log = JobLog::default();
        let jobs = (0..Self::JOB_COUNT).map(|number| match self.layout {
            Layout::Plain(QueueKind::Id) | Layout::Curator(QueueKind::Id) => {
                Item::new(number.to_string()).id("id")
            }
            _ => Item::new(number.to_string()),
        });
        let count = || match self.layout {
            Layout::Plain(kind) => Queue::new(client, "/jobs")?.kind(kind).count(),
            _ => self.locking(client, "/jobs").count(),
        };
        match self.layout {
            Layout::Plain(kind) => Queue::new(client, "/jobs").unwrap().kind(kind).put_many(jobs),
            _ => self.locking(client, "/jobs").put_many(jobs),
        }
        .expect("put");
        let mut longest_run = ms(200);
        while count().expect("answered") > 0 {
            let stop = CancellationToken::new();
            let pool = self.start(&client.with_cancellation(&stop), &log);
            thread::sleep(sim.duration(ms(1)..=longest_run));
            if self.has_token {
                stop.cancel();
            }
            pool.close().expect("the handlers end");
            longest_run += ms(300);
        }
        let done = log.jobs();
        let counts = [done.len(), BTreeSet::from_iter(&done).len()];
        assert_eq!(counts, [Self::JOB_COUNT; 2], "{self:?}: {done:?}");
    }

    fn locking(self, client: &Client, path: &str) -> LockingQueue {
        match self.layout {
            Layout::Curator(kind) => {
                LockingQueue::with_lock_path(client, path, &format!("{path}-held"), kind)
            }
            _ => LockingQueue::new(client, path),
        }
        .expect("legal")
    }

    fn start(self, client: &Client, log: &JobLog) -> Consumer {
        let zk = client.clone();
        let log = log.clone();
        // A cancelled token ends even the wait for a free lock.
        let work = move |job: &[u8]| -> HandlerResult {
            thread::sleep(ms(100));
            let _guard = Lock::new(&zk, &format!("/locks/{}", str::from_utf8(job)?))?.acquire()?;
            log.record(job)
        };
        if let Layout::Plain(kind) = self.layout {
            let jobs = Queue::new(client, "/jobs").expect("legal").kind(kind);
            let pool = jobs.consumer_pool(self.threads, move |item| work(&item.data));
            return pool.batch(self.batch).start().expect("threads");
        }
        let handler =
            move |item: &HeldItem| if item.wait_stop(ms(50)) { Ok(()) } else { work(item.data()) };
        let mut pool = self.locking(client, "/jobs").consumer_pool(self.threads, handler);
        if self.has_dead_letters {
            pool = pool.dead_letter_queue(&self.locking(client, "/dead"), 1);
        }
        pool.batch(self.batch).start().expect("threads")
    }
}

/// A job that became a dead letter would be missing from the finished jobs.
#[test]
#[ignore = "takes long; use scripts/test"]
fn each_job_is_done_once_with_any_combination_of_features() {
    use QueueKind::{CuratorPriority, Delay, Id, Priority, Simple};
    let kinds = [Priority, CuratorPriority, Delay, Id, Simple];
    let layouts = kinds.map(Layout::Plain).into_iter().chain(kinds.map(Layout::Curator));
    for layout in layouts.chain([Layout::Kazoo]) {
        in_virtual_time(|sim| {
            sim.set_time_limit(HOUR);
            let client = TestEnv::new(sim).client();
            for features in 0..16 {
                let service = Service {
                    layout,
                    has_token: features & 1 != 0,
                    has_dead_letters: features & 2 != 0,
                    batch: if features & 4 != 0 { 3 } else { 1 },
                    threads: if features & 8 != 0 { 3 } else { 1 },
                };
                if !(service.has_dead_letters && matches!(layout, Layout::Plain(_))) {
                    service.deploy(sim, &client.with_chroot(&format!("/{features}")).unwrap());
                }
            }
        });
    }
}

#[test]
fn stopped_job_keeps_its_place_and_its_count() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("long", 1), ("next", 1)]);
        let client = env.client();
        queues(&client)[0].get().expect("free").release().expect("held");
        for _ in 0..4 {
            let (begin, begun) = channel();
            let pool = Pool { batch: 2, ..Pool::new(1, 3) }.start(&client, move |item| {
                begin.send((item.data().to_vec(), item.delivery_count()))?;
                item.wait_stop(HOUR);
                Ok(())
            });
            assert_eq!(begun.recv_timeout(patience()), Ok((b"long".to_vec(), Some(2))));
            pool.close().expect("ended");
            await_children(&env, "/jobs/taken", 0);
        }
    });
}

/// A service manager signals the handler's child process too, so the job fails around the stop.
#[test]
fn failure_just_before_or_during_a_stop_does_not_count() {
    for fails_first in [false, true] {
        in_virtual_time(|sim| {
            let env = with_jobs(sim, &[("long", 1)]);
            let client = env.client();
            for _ in 0..4 {
                let (begin, begun) = channel();
                let pool = Pool::new(1, 2).start(&client, move |_| {
                    begin.send(())?;
                    thread::sleep(secs(1));
                    Err("the child process was killed".into())
                });
                begun.recv_timeout(patience()).expect("the job is still there");
                thread::sleep(ms(if fails_first { 1_040 } else { 500 }));
                pool.close().expect("ended");
                await_children(&env, "/jobs/taken", 0);
            }
            assert_eq!(items(&env, "/jobs"), ["long"]);
        });
    }
}

#[test]
fn stop_during_the_request_for_a_job_is_prompt_and_does_not_count() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 1)]);
        env.client().ensure_path("/jobs/taken").expect("created");
        let network = env.zk.proxy().expect("a port");
        let stop = CancellationToken::new();
        let client = network.client().expect("serves").with_cancellation(&stop);
        let token = stop.clone();
        let hold = Trigger::new(Operation::Transaction, "/jobs/taken/*");
        let delayed = network.before(hold, move || {
            token.cancel();
            thread::sleep(secs(3));
        });
        let _delayed = delayed.expect("armed");
        let pool = Pool::new(2, 1).start(&client, |_| Ok(()));
        assert!(stop.wait_cancelled(patience()));
        promptly("the close", || pool.close()).expect("ended");
        client.close_timeout(patience()).expect("closed");
        assert_eq!(queues(&env.client())[0].get().expect("free").delivery_count(), Some(1));
    });
}

/// The job takes a minute, and never asks whether it should stop. Its first six processes end after
/// ten seconds. Returns how often the job began, and the dead letters.
fn after_short_lived_processes(sim: Sim, closes_pool: bool) -> (usize, Vec<String>) {
    let env = with_jobs(sim, &[("long", 1)]);
    let zk = env.zk;
    let log = JobLog::default();
    let begun = log.clone();
    supervise(sim, &env, 1, move || {
        let earlier = begun.count("long");
        let log = begun.clone();
        let client = zk.client().expect("serves");
        let pool = Pool::new(2, 3).start(&client, move |item| {
            log.record(item.data())?;
            thread::sleep(secs(60));
            Ok(())
        });
        while begun.count("long") == earlier {
            thread::sleep(ms(100));
        }
        thread::sleep(if earlier < 6 { secs(10) } else { HOUR });
        if closes_pool {
            pool.close_timeout(ms(500)).expect_err("the handler is running");
        }
        process::exit(0)
    });
    (log.count("long"), items(&env, "/dead"))
}

#[test]
fn handler_that_outlasts_the_stop_makes_no_dead_letter() {
    in_virtual_time(|sim| assert_eq!(after_short_lived_processes(sim, true), (7, vec![])));
}

#[test]
fn process_that_exits_without_a_stop_counts_a_delivery() {
    in_virtual_time(|sim| {
        assert_eq!(after_short_lived_processes(sim, false), (3, vec!["long".to_owned()]));
    });
}

#[test]
fn handler_that_outlasts_the_close_keeps_its_job_and_finishes_it() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("long", 1)]);
        let log = JobLog::default();
        let start = || {
            let log = log.clone();
            let client = env.client();
            let pool = Pool::new(1, 1).start(&client, move |item| {
                log.record(item.data())?;
                thread::sleep(secs(20));
                Ok(())
            });
            (client, pool)
        };
        let (_client, pool) = start();
        eventually("the job begins", patience(), || log.count("long") == 1);
        let _other = start();
        pool.close_timeout(ms(500)).expect_err("the handler is running");
        thread::sleep(patience());
        assert_eq!(log.count("long"), 1);
        assert!(children(&env, "/jobs/entries").is_empty() && items(&env, "/dead").is_empty());
    });
}
