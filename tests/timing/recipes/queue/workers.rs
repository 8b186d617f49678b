//! What the tests of worker pools share.

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{iter, thread};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_blocking::recipes::queue::{Consumer, HeldItem};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, children, ms};

pub(super) type HandlerResult = Result<(), Box<dyn Error + Send + Sync>>;

pub(super) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(super) fn defer(item: &HeldItem, delay: Duration) -> HandlerResult {
    item.defer(delay);
    Ok(())
}

pub(super) fn queues(client: &Client) -> [LockingQueue; 2] {
    ["/jobs", "/dead"].map(|path| LockingQueue::new(client, path).expect("legal"))
}

/// Returns a server whose queue `/jobs` has each of these jobs as often as its number says.
pub(super) fn with_jobs(sim: Sim, jobs: &[(&str, usize)]) -> TestEnv {
    sim.set_time_limit(100 * HOUR);
    let env = TestEnv::new(sim);
    let jobs = jobs.iter().flat_map(|&(job, count)| iter::repeat_n(job, count));
    queues(&env.client())[0].put_many(jobs).expect("put");
    env
}

/// The options of a pool on `/jobs`, whose dead letters go to `/dead`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pool {
    pub(super) threads: usize,
    pub(super) batch: usize,
    pub(super) max_deliveries: u32,
}

impl Pool {
    pub(super) const fn new(threads: usize, max_deliveries: u32) -> Self {
        Self { threads, batch: 1, max_deliveries }
    }

    pub(super) fn start(
        self,
        client: &Client,
        handler: impl Fn(&HeldItem) -> HandlerResult + Send + Sync + 'static,
    ) -> Consumer {
        let [jobs, dead] = queues(client);
        let pool = jobs.consumer_pool(self.threads, handler).batch(self.batch);
        pool.dead_letter_queue(&dead, self.max_deliveries)
            .on_error(|_| {})
            .start()
            .expect("threads")
    }
}

/// The jobs that handlers have recorded, in their order.
#[derive(Clone, Default)]
pub(super) struct JobLog(Arc<Mutex<Vec<String>>>);

impl JobLog {
    pub(super) fn record(&self, job: &[u8]) -> HandlerResult {
        self.0.lock().unwrap().push(String::from_utf8(job.to_vec())?);
        Ok(())
    }

    pub(super) fn count(&self, job: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|it| *it == job).count()
    }

    pub(super) fn jobs(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

/// Runs `main` in several processes until `/jobs` is empty, and restarts each process that exits.
pub(super) fn supervise(
    sim: Sim,
    env: &TestEnv,
    process_count: usize,
    main: impl Fn() + Clone + Send + Sync + 'static,
) {
    let start = |number| sim.process(&format!("worker {number}"), main.clone());
    let workers = Vec::from_iter((0..process_count).map(start));
    sim.eventually("the queue is empty", HOUR, || {
        workers.iter().filter(|it| it.has_exited()).for_each(|it| it.restart());
        thread::sleep(ms(500));
        children(env, "/jobs/entries").is_empty()
    });
}
