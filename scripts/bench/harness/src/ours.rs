//! This crate's client, measured through its public API.

mod failover;
pub mod families;
mod once;
mod recipes;
pub mod trial;

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::op::{self, Operation};
use zookeeper_blocking::{Client, CreateMode, EventKind, Tls, Version};

use crate::measure::{Tally, measure, measure_after};
use crate::nodes::Nodes;
use crate::wire::{CREATED, list_node, node, watched_node};
use crate::{Job, NoSuchCall, Result, cue};

pub use once::{change, grow, prepare};

pub fn run(job: &Job) -> Result<()> {
    if job.work.starts_with("growth-") {
        return families::run(job);
    }
    if job.work.starts_with("failover") {
        return failover::run(job);
    }
    let zk = connect(job)?;
    let Some(figures) = rate(job, &zk, false)? else { return once::run(job, &zk) };
    end(&zk, &figures)
}

/// Like [`run`], with many requests in flight, a quarter of which are submitted at a time.
pub fn run_batches(job: &Job) -> Result<()> {
    if !job.work.starts_with("pipe-") {
        return Err(NoSuchCall.into());
    }
    let zk = connect(job)?;
    let figures = rate(job, &zk, true)?.ok_or(NoSuchCall)?;
    end(&zk, &figures)
}

fn connect(job: &Job) -> Result<Client> {
    let mut builder = Client::builder(&job.address).session_timeout(Duration::from_secs(30));
    if let Some(certificates) = std::env::var_os(crate::TLS) {
        let file = |name| Path::new(&certificates).join(name);
        let tls = Tls::new().ca_file(file("ca.crt"));
        builder = builder.tls(tls.identity_files(file("client.crt"), file("client.key")));
    }
    // A little more than the work has in flight.
    Ok(builder.max_in_flight(job.n + 65_536).connect()?)
}

fn end(zk: &Client, figures: &str) -> Result<()> {
    cue::say(figures)?;
    cue::wait_end()?;
    Ok(zk.close()?)
}

/// Returns the figures, if the work is one that is repeated.
fn rate(job: &Job, zk: &Client, batch: bool) -> Result<Option<String>> {
    let path = node(job.size);
    let data = vec![b'x'; job.size];
    let data = data.as_slice();
    let figures = match job.work.as_str() {
        "sync-get" => {
            let nodes = known_nodes(job, zk)?;
            sync(job, || same(zk.get_data(nodes.random())?.0.len(), job.size))
        }
        "sync-first" => first_reads(job),
        "sync-new" => {
            let nodes = Nodes::new(job.size);
            let read = || same(zk.get_data(nodes.random())?.0.len(), job.size);
            measure_after(Duration::ZERO, job.n, job.length, |tally| repeat(tally, read))
        }
        "sync-batch" => {
            let nodes = known_nodes(job, zk)?;
            sync(job, || {
                for read in zk.get_many(nodes.next_batch())? {
                    same(read?.0.len(), job.size)?;
                }
                Ok(zk.set_data(&path, data, Version::Any).map(drop)?)
            })
        }
        "sync-exists" => {
            let nodes = Nodes::new(job.size);
            sync(job, || {
                let stat = zk.exists(nodes.random())?.ok_or("no node")?;
                same(stat.data_length.try_into()?, job.size)
            })
        }
        "sync-set" => sync(job, || Ok(zk.set_data(&path, data, Version::Any).map(drop)?)),
        "sync-list" => {
            let path = list_node(job.size);
            sync(job, || same(zk.get_children(&path)?.len(), job.size))
        }
        "sync-names" => {
            let path = list_node(job.size);
            sync(job, || same(zk.call(op::GetChildren::new(&*path))?.len(), job.size))
        }
        "pipe-get" => {
            let nodes = known_nodes(job, zk)?;
            let get = || op::GetData::new(nodes.random());
            pipe(job, zk, batch, get, |(got, _)| same(got.len(), job.size))
        }
        "pipe-set" => pipe(job, zk, batch, || op::SetData::new(path.as_str(), data), |_| Ok(())),
        "pipe-create" => {
            let mode = CreateMode::EphemeralSequential;
            let create = || op::Create::new(CREATED).data(data).mode(mode);
            pipe(job, zk, batch, create, |created| same(created.path.find(CREATED).unwrap_or(9), 0))
        }
        "watch" => watch(job, zk),
        "lock" | "lock-sessions" => recipes::lock(job, zk),
        "add" => recipes::add(job, zk),
        "take" | "hold" => recipes::take(job),
        _ if job.item_time().is_some() => recipes::pool(job),
        _ => match job.mix() {
            Some(every) if !batch => mix(job, zk, every, &path, data),
            _ => return Ok(None),
        },
    };
    figures.map(Some)
}

/// Returns the nodes for repeated reads. A client with several callers reads each of them first.
fn known_nodes(job: &Job, zk: &Client) -> Result<Nodes> {
    let nodes = Nodes::new(job.size);
    if job.n > 1 {
        zk.submit_all(nodes.all().map(op::GetData::new))?.try_for_each(|read| read.map(drop))?;
    }
    Ok(nodes)
}

/// The threads read each node once, and then go on with a new client.
fn first_reads(job: &Job) -> Result<String> {
    let paths: Vec<_> = Nodes::new(job.size).all().collect();
    let clients: Vec<_> = (0..16).map(|_| connect(job)).collect::<Result<_>>()?;
    let count = AtomicUsize::new(0);
    sync(job, || {
        let number = count.fetch_add(1, Ordering::Relaxed);
        let zk =
            clients.get(number / paths.len()).ok_or("the round is too long for first reads")?;
        same(zk.get_data(paths[number % paths.len()])?.0.len(), job.size)
    })
}

fn same(got: usize, wanted: usize) -> Result<()> {
    if got == wanted { Ok(()) } else { Err(format!("{got} instead of {wanted}").into()) }
}

/// Each thread waits for its reply before the next call.
fn sync(job: &Job, call: impl Fn() -> Result<()> + Sync) -> Result<String> {
    measure(job.n, job.length, |tally| repeat(tally, &call))
}

fn repeat(tally: Tally<'_>, call: impl Fn() -> Result<()>) -> Result<()> {
    loop {
        let start = Instant::now();
        call()?;
        if !tally.took(start) {
            return Ok(());
        }
    }
}

/// One thread keeps `n` requests in flight.
fn pipe<O: Operation>(
    job: &Job,
    zk: &Client,
    batch: bool,
    request: impl Fn() -> O + Sync,
    check: impl Fn(O::Reply) -> Result<()> + Sync,
) -> Result<String> {
    measure(1, job.length, |tally| {
        if batch {
            return batches(job, zk, tally, &request, &check);
        }
        let mut pending = VecDeque::with_capacity(job.n);
        loop {
            while pending.len() < job.n {
                pending.push_back(zk.submit(request())?);
            }
            let Some(oldest) = pending.pop_front() else { return Ok(()) };
            check(oldest.wait()?)?;
            if !tally.did(1) {
                return Ok(());
            }
        }
    })
}

/// Like [`pipe`], with gets and, as each `every`th request, a set.
fn mix(job: &Job, zk: &Client, every: usize, path: &str, data: &[u8]) -> Result<String> {
    let nodes = Nodes::new(job.size);
    measure(1, job.length, |tally| {
        let (mut gets, mut sets) = (VecDeque::new(), VecDeque::new());
        let (mut asked, mut answered) = (0, 0);
        loop {
            while asked < answered + job.n {
                asked += 1;
                if asked % every == 0 {
                    sets.push_back(zk.submit(op::SetData::new(path, data))?);
                } else {
                    gets.push_back(zk.submit(op::GetData::new(nodes.random()))?);
                }
            }
            answered += 1;
            if answered % every == 0 {
                sets.pop_front().ok_or("no set")?.wait()?;
            } else {
                same(gets.pop_front().ok_or("no get")?.wait()?.0.len(), job.size)?;
            }
            if !tally.did(1) {
                return Ok(());
            }
        }
    })
}

/// Like [`pipe`], with a quarter of the requests submitted at a time.
fn batches<O: Operation>(
    job: &Job,
    zk: &Client,
    tally: Tally<'_>,
    request: &dyn Fn() -> O,
    check: &dyn Fn(O::Reply) -> Result<()>,
) -> Result<()> {
    let batch = (job.n / 4).max(1);
    let mut pending = VecDeque::with_capacity(4);
    loop {
        while pending.len() < 4 {
            pending.push_back(zk.submit_all((0..batch).map(|_| request()))?);
        }
        let Some(oldest) = pending.pop_front() else { return Ok(()) };
        for answer in oldest {
            check(answer?)?;
        }
        if !tally.did(batch as u64) {
            return Ok(());
        }
    }
}

/// `n` watches, each set again in its own callback.
fn watch(job: &Job, zk: &Client) -> Result<String> {
    let watching = Arc::new(Watching {
        zk: zk.clone(),
        paths: (0..job.n).map(watched_node).collect(),
        events: AtomicU64::new(0),
        failed: AtomicBool::new(false),
    });
    measure(1, job.length, |tally| {
        for i in 0..job.n {
            watching.arm(i)?;
        }
        let mut seen = 0;
        loop {
            thread::sleep(Duration::from_millis(2));
            let events = watching.events.load(Ordering::Relaxed);
            if watching.failed.load(Ordering::Relaxed) {
                return Err("a watch failed".into());
            }
            if !tally.did(events - seen) {
                return Ok(());
            }
            seen = events;
        }
    })
}

struct Watching {
    zk: Client,
    paths: Vec<String>,
    events: AtomicU64,
    failed: AtomicBool,
}

impl Watching {
    fn arm(self: &Arc<Self>, i: usize) -> zookeeper_blocking::Result<()> {
        let again = self.clone();
        let read = op::GetData::new(self.paths[i].as_str()).watch(move |event| {
            again.events.fetch_add(1, Ordering::Relaxed);
            if event.kind != EventKind::DataChanged || again.arm(i).is_err() {
                again.failed.store(true, Ordering::Relaxed);
            }
        });
        let this = self.clone();
        self.zk.submit_with(read, move |answer| {
            if !answer.is_ok_and(|(data, _)| data.len() == 100) {
                this.failed.store(true, Ordering::Relaxed);
            }
        })
    }
}
