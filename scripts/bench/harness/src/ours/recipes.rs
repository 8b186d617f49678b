//! The rates of this crate's recipes, and what a thousand of them keep.

use std::any::Any;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::{Cache, Counter, Discovery, Lock, LockingQueue, Party, Queue};

use super::{connect, same};
use crate::checks::{self, Exclusion};
use crate::measure::{measure_after, warm_up};
use crate::wire::{COUNTER, LOCK, MANY, SERVICE, queue};
use crate::{Job, Result, cue};

/// Either kind of queue, with numbered items.
#[derive(Debug)]
pub(super) enum Numbers {
    Plain(Queue),
    Locking(LockingQueue),
}

impl Numbers {
    pub(super) fn new(zk: &Client, path: &str, locking: bool) -> Result<Self> {
        Ok(match locking {
            false => Self::Plain(Queue::new(zk, path)?),
            true => Self::Locking(LockingQueue::new(zk, path)?),
        })
    }

    /// Removes the next item, and returns its number.
    pub(super) fn take(&self) -> Result<u64> {
        match self {
            Self::Plain(queue) => number(&queue.take()?.data),
            Self::Locking(queue) => {
                let held = queue.get()?;
                let number = number(held.data());
                held.consume()?;
                number
            }
        }
    }
}

pub(super) fn number(data: &[u8]) -> Result<u64> {
    Ok(str::from_utf8(data)?.parse()?)
}

/// `n` sessions take from a queue that another process keeps filled. The first take of each comes
/// before the warm-up, and that of the first session is timed.
pub(super) fn take(job: &Job) -> Result<String> {
    let path = queue(&job.work, job.size);
    let (mut takers, mut first) = (vec![], None);
    for _ in 0..job.n {
        let queue = Numbers::new(&connect(job)?, &path, job.work == "hold")?;
        let start = Instant::now();
        let got = vec![queue.take()?];
        first.get_or_insert(start.elapsed());
        takers.push((queue, got));
    }
    let (figures, got) = each(job, takers, |queue| queue.take().map(Some))?;
    let first = first.unwrap_or_default().as_secs_f64() * 1e3;
    Ok(format!("{figures} first_ms {first:.2}\n{got}"))
}

/// The workers of a pool begin together, and need a few items to spread out.
const POOL_WARM_UP: Duration = Duration::from_secs(2);

/// `n` sessions each hold an item of a locking queue for a fixed time, and then consume it.
pub(super) fn pool(job: &Job) -> Result<String> {
    let path = queue(&job.work, job.size);
    let open = || connect(job).and_then(|zk| Ok(LockingQueue::new(&zk, &path)?));
    let workers = thread::scope(|scope| {
        let opening: Vec<_> = (0..job.n).map(|_| scope.spawn(open)).collect();
        let opened = opening.into_iter().map(|it| it.join().map_err(|_| "a worker panicked")?);
        opened.map(|queue| Ok((queue?, vec![]))).collect::<Result<_>>()
    })?;
    let (figures, got) = each(job, workers, |queue| {
        let held = queue.get()?;
        let number = number(held.data());
        thread::sleep(job.item_time().unwrap_or_default());
        held.consume()?;
        number.map(Some)
    })?;
    Ok(format!("{figures}\n{got}"))
}

/// `n` sessions each have a consumer, whose jobs take 50 ms. Prints the number and the time of each
/// job that starts.
pub(super) fn idle_pool(job: &Job) -> Result<()> {
    let start = |_| -> Result<_> {
        let zk = connect(job)?;
        let jobs = LockingQueue::new(&zk, &queue(&job.work, job.size))?;
        let consumer = jobs.consumer(|item| -> Result<()> {
            cue::stamp(&format!("started {}", number(item.data())?))?;
            thread::sleep(Duration::from_millis(50));
            Ok(())
        });
        Ok((consumer.start()?, zk))
    };
    let _workers = (0..job.n).map(start).collect::<Result<Vec<_>>>()?;
    cue::say("ready")?;
    cue::wait_end()
}

/// `n` threads of one client add 1, each with a handle of its own.
pub(super) fn add(job: &Job, zk: &Client) -> Result<String> {
    let adders = (0..job.n).map(|_| Ok((Counter::<i64>::new(zk, COUNTER)?, vec![])));
    let (figures, got) = each(job, adders.collect::<Result<_>>()?, |counter| {
        let change = counter.add(1)?;
        same(change.after.try_into()?, usize::try_from(change.before)? + 1)?;
        Ok(Some(change.before.try_into()?))
    })?;
    Ok(format!("{figures}\n{got}"))
}

/// `n` threads, each of which acquires the lock and releases it at once.
pub(super) fn lock(job: &Job, zk: &Client) -> Result<String> {
    let client = || if job.work == "lock" { Ok(zk.clone()) } else { connect(job) };
    let contenders = (0..job.n).map(|_| Ok((Lock::new(&client()?, LOCK)?, vec![])));
    let exclusion = Exclusion::default();
    let (figures, _) = each(job, contenders.collect::<Result<_>>()?, |lock| {
        let guard = lock.acquire()?;
        if let Some(time) = exclusion.enter()? {
            thread::sleep(time);
        }
        exclusion.leave();
        guard.release()?;
        Ok(None)
    })?;
    Ok(figures)
}

/// Measures `call`, with a thread for each handle. Returns the figures, and the line with the
/// numbers that each thread got.
fn each<H: Send>(
    job: &Job,
    workers: Vec<(H, Vec<u64>)>,
    call: impl Fn(&H) -> Result<Option<u64>> + Sync,
) -> Result<(String, String)> {
    let (idle, done) = (Mutex::new(workers), Mutex::new(vec![]));
    let warm_up = if job.item_time().is_some() { POOL_WARM_UP } else { warm_up(job.n) };
    let figures = measure_after(warm_up, job.n, job.length, |tally| {
        let (handle, mut got) = idle.lock().map_err(|_| "poisoned")?.pop().ok_or("no handle")?;
        loop {
            let start = Instant::now();
            got.extend(call(&handle)?);
            if !tally.took(start) {
                done.lock().map_err(|_| "poisoned")?.push(got);
                return Ok(());
            }
        }
    })?;
    Ok((figures, checks::line(&done.into_inner().map_err(|_| "poisoned")?)))
}

/// Keeps `n` members, registrations or caches.
pub(super) fn keep(job: &Job, zk: &Client) -> Result<()> {
    let one = |i: usize| -> Result<Box<dyn Any>> {
        Ok(match job.work.as_str() {
            "members" => Box::new(Party::new(zk, MANY)?.identifier(i.to_string()).join()?),
            "registrations" => {
                let instance = ServiceInstance::new(SERVICE).id(i.to_string());
                Box::new(Discovery::new(zk, MANY)?.register(&instance)?)
            }
            _ => {
                let cache = Cache::open(zk, &format!("{MANY}/{i}"))?;
                same(cache.len(), 1)?;
                Box::new(cache)
            }
        })
    };
    cue::say("ready")?;
    cue::go()?;
    let _kept = (0..job.n).map(one).collect::<Result<Vec<_>>>()?;
    cue::say("full")?;
    cue::wait_end()
}
