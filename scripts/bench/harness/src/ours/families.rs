//! A job for each family of recipes, at any size. The table of growth runs them.

pub mod kept;
pub mod queues;
pub mod waiting;

use std::time::Duration;

use super::trial::{Cost, Trial};
use crate::{Job, NoSuchCall, Result, cue};

/// Runs a job of the given size.
pub type Work = fn(&Trial, usize) -> Result<Cost>;

/// A row of the table of growth.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    pub name: &'static str,
    /// What the job does, at size N.
    pub job: &'static str,
    pub usual: usize,
    pub growth: Growth,
    pub work: Work,
}

/// How a job itself grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    Constant,
    Linear,
    /// Linear, but each of N contenders must look at up to N nodes, so the bytes grow with the square.
    Listing,
    /// Each of N steps returns up to N names.
    Quadratic,
}

impl Growth {
    /// Returns the factors at ten times the size: of time, memory and requests, and of bytes.
    pub fn factors(self) -> (f64, f64) {
        match self {
            Self::Constant => (1.0, 1.0),
            Self::Linear => (10.0, 10.0),
            Self::Listing => (10.0, 100.0),
            Self::Quadratic => (100.0, 100.0),
        }
    }
}

#[rustfmt::skip]
pub fn all() -> Vec<Family> {
    use Growth::{Constant, Linear, Listing, Quadratic};
    let family = |name, job, usual, growth, work: Work| Family { name, job, usual, growth, work };
    vec![
        family("lock-sessions", "`Lock`: N sessions wait, and get it in turn", 10, Listing, waiting::lock_sessions),
        family("lock-threads", "`Lock`: the same, N threads of one client", 50, Linear, waiting::lock_threads),
        family("read-write", "`ReadLock`, `WriteLock`: N sessions, each fifth writes", 10, Listing, waiting::read_write),
        family("semaphore-sessions", "`Semaphore`: N sessions wait for 3 leases", 10, Listing, waiting::semaphore_sessions),
        family("semaphore-threads", "`Semaphore`: the same, N threads of one client", 20, Linear, waiting::semaphore_threads),
        family("semaphore-leases", "`Semaphore`: one client acquires N leases, one by one", 20, Listing, waiting::semaphore_leases),
        family("election", "`Election`: N sessions lead in turn", 10, Listing, waiting::election),
        family("lease", "`MultiLease`: one client acquires all N, one by one", 4, Listing, waiting::lease),
        family("barrier", "`Barrier`: N sessions wait, and pass", 10, Linear, waiting::barrier),
        family("double-barrier", "`DoubleBarrier`: N sessions enter and leave", 10, Listing, waiting::double_barrier),
        family("counter-threads", "`Counter`: N threads of one client add 10 times", 8, Linear, waiting::counter_threads),
        family("counter-sessions", "`Counter`: N sessions add 10 times", 4, Linear, waiting::counter_sessions),
        family("atomic-value", "`AtomicValue`: N threads of one client update it 10 times", 8, Linear, waiting::atomic_value),
        family("queue", "`Queue`: take all of N items", 200, Linear, |t, n| queues::drain(t, n, false, 1)),
        family("locking-queue", "`LockingQueue`: get and consume all of N items", 200, Linear, |t, n| queues::drain(t, n, true, 1)),
        family("consumer", "`Consumer` of a `Queue`: N items", 200, Linear, |t, n| queues::consumer(t, n, false)),
        family("locking-consumer", "`Consumer` of a `LockingQueue`: N items", 200, Linear, |t, n| queues::consumer(t, n, true)),
        family("party", "`Party`: N members join, are listed, and leave", 100, Linear, kept::party),
        family("partitioner-items", "`Partitioner`: 3 members share N items", 100, Linear, |t, n| kept::partitioner(t, 3, n)),
        family("partitioner-members", "`Partitioner`: N sessions share 2 N items", 5, Listing, |t, n| kept::partitioner(t, n, 2 * n)),
        family("persistent-node", "`PersistentNode`: N are kept, deleted by others, and return", 100, Linear, kept::persistent_nodes),
        family("discovery", "`Discovery`: N instances register, and a cache reads them", 100, Linear, kept::discovery),
        family("pick", "`Picker::pick`: 10,000 times, among N instances", 100, Constant, kept::pick),
        family("configuration", "`Configuration`: N are opened, and each changes", 100, Linear, kept::configurations),
        family("data-watch", "`DataWatch`: N callbacks, and each node changes", 100, Linear, kept::data_watches),
        family("children-watch", "`ChildrenWatch`: N children come one by one, each is awaited", 50, Quadratic, kept::children_watch),
        family("cache", "`Cache`: reads N nodes, and each changes", 1000, Linear, kept::cache),
        family("caches", "`Cache`: N of one node, and each node changes", 100, Linear, kept::caches),
        family("glob", "`Glob`: reports N nodes, and then a change of each", 500, Linear, kept::glob),
    ]
}

/// Runs the job `growth-NAME` at size `n`, and prints its figures.
pub fn run(job: &Job) -> Result<()> {
    let name = job.work.strip_prefix("growth-");
    let family = all().into_iter().find(|family| Some(family.name) == name).ok_or(NoSuchCall)?;
    let run = |n| Trial::run(&job.address, Duration::ZERO, |trial| (family.work)(trial, n));
    // The first use of the code must not count for the smaller size.
    run(3)?;
    let Cost { time, heap, traffic, .. } = run(job.n)?;
    let (ms, bytes) = (time.as_secs_f64() * 1e3, traffic.sent + traffic.received);
    cue::say(&format!("ms {ms:.3} heap {heap} requests {} bytes {bytes}", traffic.requests))
}

/// Makes `n` of something.
fn many<T>(n: usize, make: impl FnMut(usize) -> Result<T>) -> Result<Vec<T>> {
    (0..n).map(make).collect()
}
