//! The crate `zookeeper-client`: by tasks, or by OS threads that wait for each call.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use zk_bench::checks::{self, Exclusion};
use zk_bench::nodes::Nodes;
use zk_bench::wire::{COUNTER, CREATED, LOCK, list_node, missing_node, node, watched_node};
use zk_bench::{Job, NoSuchCall, Result, cue, failover, measure};
use zookeeper_client::{
    Acls, Client, CreateMode, CreateOptions, Error, EventType, LockPrefix, SessionState, Stat,
};

use crate::{same, tasks};

async fn connect(job: &Job) -> Result<Client> {
    let connector = Client::connector().with_session_timeout(Duration::from_secs(30));
    Ok(connector.connect(&job.address).await?)
}

/// One writer of the work [`failover`].
async fn keep_writing(job: Job, writer: usize) -> Result<()> {
    let timeout = Duration::from_secs(job.size as u64);
    loop {
        let connector = Client::connector().with_session_timeout(timeout);
        let Ok(zk) = connector.connect(&job.address).await else {
            tokio::time::sleep(failover::INTERVAL).await;
            continue;
        };
        while !zk.state().is_terminated() {
            if zk.set_data(failover::NODE, b"x", None).await.is_ok() {
                cue::say(&format!("wrote {writer} {}", zk.session_id()))?;
            }
            tokio::time::sleep(failover::INTERVAL).await;
        }
    }
}

pub async fn run(job: &Job) -> Result<()> {
    if job.work == "failover" {
        for writer in 0..job.n {
            tokio::spawn(keep_writing(job.clone(), writer));
        }
        return tasks::wait_end().await;
    }
    let zk = connect(job).await?;
    let figures = match job.work.as_str() {
        "sync-get" | "sync-exists" | "sync-set" | "sync-list" | "sync-batch" => {
            sync(job, &zk).await?
        }
        "lock" | "lock-sessions" => lock(job, &zk).await?,
        "add" => add(job, &zk).await?,
        work if work.starts_with("pipe-") => pipe(job, &zk).await?,
        "watch" => watch(job, &zk).await?,
        _ => return once(job, &zk).await,
    };
    cue::say(&figures)?;
    tasks::wait_end().await?;
    close(zk).await;
    Ok(())
}

/// There is no call for it: the drop of the last handle closes the session.
async fn close(zk: Client) {
    let mut states = zk.state_watcher();
    drop(zk);
    while !states.changed().await.is_terminated() {}
}

pub fn run_threads(job: &Job, runtime: &Runtime) -> Result<()> {
    if !matches!(job.work.as_str(), "sync-get" | "sync-exists" | "sync-set" | "sync-list") {
        return Err(NoSuchCall.into());
    }
    let zk = runtime.block_on(connect(job))?;
    let target = Target::new(job);
    let figures = measure::measure(job.n, job.length, |tally| {
        loop {
            let start = Instant::now();
            runtime.block_on(target.call(&zk))?;
            if !tally.took(start) {
                return Ok(());
            }
        }
    })?;
    cue::say(&figures)?;
    cue::wait_end()?;
    runtime.block_on(close(zk));
    Ok(())
}

/// What the blocking calls are about.
#[derive(Clone)]
struct Target {
    job: Job,
    nodes: Nodes,
    path: String,
    data: Vec<u8>,
}

impl Target {
    fn new(job: &Job) -> Self {
        let path = if job.work == "sync-list" { list_node(job.size) } else { node(job.size) };
        Self { job: job.clone(), nodes: Nodes::new(job.size), path, data: vec![b'x'; job.size] }
    }

    async fn call(&self, zk: &Client) -> Result<()> {
        match self.job.work.as_str() {
            "sync-get" => same(zk.get_data(self.nodes.random()).await?.0.len(), self.job.size),
            "sync-exists" => {
                let stat = zk.check_stat(self.nodes.random()).await?.ok_or("no node")?;
                same(stat.data_length.try_into()?, self.job.size)
            }
            "sync-set" => Ok(zk.set_data(&self.path, &self.data, None).await.map(drop)?),
            "sync-batch" => {
                let reads = Vec::from_iter(self.nodes.next_batch().map(|path| zk.get_data(path)));
                for read in reads {
                    same(read.await?.0.len(), self.job.size)?;
                }
                Ok(zk.set_data(&self.path, &self.data, None).await.map(drop)?)
            }
            _ => same(zk.list_children(&self.path).await?.len(), self.job.size),
        }
    }
}

async fn sync(job: &Job, zk: &Client) -> Result<String> {
    let target = Target::new(job);
    tasks::measure(job.n, job.length, |meter, i| {
        let (zk, target) = (zk.clone(), target.clone());
        async move {
            let tally = meter.tally(i);
            loop {
                let start = Instant::now();
                target.call(&zk).await?;
                if !tally.took(start) {
                    return Ok(());
                }
            }
        }
    })
    .await
}

/// `n` tasks, each of which acquires the lock and releases it at once.
async fn lock(job: &Job, zk: &Client) -> Result<String> {
    let mut clients = vec![];
    for _ in 0..job.n {
        clients.push(if job.work == "lock" { zk.clone() } else { connect(job).await? });
    }
    let exclusion = Arc::new(Exclusion::default());
    tasks::measure(job.n, job.length, |meter, i| {
        let (zk, exclusion) = (clients[i].clone(), exclusion.clone());
        async move {
            let tally = meter.tally(i);
            loop {
                let start = Instant::now();
                // Curator's name of the node: an ephemeral with a GUID before it.
                let prefix = LockPrefix::new_curator(LOCK, "latch-")?;
                let lock = zk.lock(prefix, b"", Acls::anyone_all()).await?;
                if let Some(time) = exclusion.enter()? {
                    tokio::time::sleep(time).await;
                }
                exclusion.leave();
                zk.delete(lock.lock_path(), None).await?;
                if !tally.took(start) {
                    return Ok(());
                }
            }
        }
    })
    .await
}

/// `n` tasks add 1. The crate has no counter, so each reads the number and writes it conditionally.
async fn add(job: &Job, zk: &Client) -> Result<String> {
    zk.create(COUNTER, b"0", &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
    let all = Arc::new(Mutex::new(vec![]));
    let figures = tasks::measure(job.n, job.length, |meter, i| {
        let (zk, all) = (zk.clone(), all.clone());
        async move {
            let (tally, mut got) = (meter.tally(i), vec![]);
            loop {
                let (data, stat) = zk.get_data(COUNTER).await?;
                let before: u64 = str::from_utf8(&data)?.parse()?;
                let after = (before + 1).to_string();
                match zk.set_data(COUNTER, after.as_bytes(), Some(stat.version)).await {
                    Err(Error::BadVersion) => continue,
                    written => written?,
                };
                got.push(before);
                if !tally.did(1) {
                    all.lock().map_err(|_| "poisoned")?.push(got);
                    return Ok(());
                }
            }
        }
    })
    .await?;
    Ok(format!("{figures}\n{}", checks::line(&all.lock().map_err(|_| "poisoned")?)))
}

/// One task keeps `n` requests in flight: a call sends, its future waits. What the futures borrow
/// lives in the task, which a function with closures could not say.
macro_rules! keep {
    ($job:ident, $zk:ident, |$client:ident, $path:ident, $data:ident| $call:expr, $check:expr) => {
        tasks::measure(1, $job.length, |meter, i| {
            let ($client, job) = ($zk.clone(), $job.clone());
            async move {
                let (tally, check) = (meter.tally(i), $check);
                let ($path, $data) = (node(job.size), vec![b'x'; job.size]);
                let mut pending = VecDeque::with_capacity(job.n);
                loop {
                    while pending.len() < job.n {
                        pending.push_back($call);
                    }
                    let Some(oldest) = pending.pop_front() else { return Ok(()) };
                    check(oldest.await?, job.size)?;
                    if !tally.did(1) {
                        return Ok(());
                    }
                }
            }
        })
        .await
    };
}

/// The length of the data that was read or written, so that gets and sets are of one type.
type Length = Pin<Box<dyn Future<Output = Result<usize, Error>> + Send>>;

async fn pipe(job: &Job, zk: &Client) -> Result<String> {
    let nodes = Nodes::new(job.size);
    if let Some(every) = job.mix() {
        static ASKED: AtomicUsize = AtomicUsize::new(1);
        let ask = move |zk: &Client, path: &str, data: &[u8]| -> Length {
            if ASKED.fetch_add(1, Ordering::Relaxed) % every == 0 {
                let (set, len) = (zk.set_data(path, data, None), data.len());
                Box::pin(async move { set.await.map(|_| len) })
            } else {
                let get = zk.get_data(nodes.random());
                Box::pin(async move { get.await.map(|(data, _)| data.len()) })
            }
        };
        return keep!(job, zk, |zk, path, data| ask(&zk, &path, &data), same);
    }
    match job.work.as_str() {
        "pipe-get" => {
            keep!(
                job,
                zk,
                |zk, _path, _data| zk.get_data(nodes.random()),
                |got: (Vec<u8>, _), size| {
                    let _: &Stat = &got.1;
                    same(got.0.len(), size)
                }
            )
        }
        "pipe-set" => {
            keep!(job, zk, |zk, path, data| zk.set_data(&path, &data, None), |_, _| {
                Result::<()>::Ok(())
            })
        }
        _ => keep!(job, zk, |zk, _path, data| zk.create(CREATED, &data, &ephemeral()), |_, _| {
            Result::<()>::Ok(())
        }),
    }
}

fn ephemeral() -> CreateOptions<'static> {
    CreateMode::EphemeralSequential.with_acls(Acls::anyone_all())
}

/// One task for each watch, which sets it again after its event.
async fn watch(job: &Job, zk: &Client) -> Result<String> {
    tasks::measure(job.n, job.length, |meter, i| {
        let zk = zk.clone();
        async move {
            let (tally, path) = (meter.tally(i), watched_node(i));
            loop {
                let (data, _, watcher) = zk.get_and_watch_data(&path).await?;
                same(data.len(), 100)?;
                if watcher.changed().await.event_type != EventType::NodeDataChanged {
                    return Err("another event".into());
                }
                if !tally.did(1) {
                    return Ok(());
                }
            }
        }
    })
    .await
}

async fn once(job: &Job, zk: &Client) -> Result<()> {
    let path: &'static str = node(100).leak();
    zk.get_data(path).await?;
    match job.work.as_str() {
        "connect" => cue::stamp("answered")?,
        "inflight" => {
            cue::say("ready")?;
            tasks::go().await?;
            let pending: Vec<_> = (0..job.n).map(|_| zk.get_data(path)).collect();
            cue::say("full")?;
            for pending in pending {
                same(pending.await?.0.len(), 100)?;
            }
            cue::say("done")?;
        }
        "watched" => {
            cue::say("ready")?;
            tasks::go().await?;
            let watches = set_watches(job, zk).await?;
            cue::say("full")?;
            tasks::wait_end().await?;
            drop(watches);
            std::process::exit(0);
        }
        "walk" => {
            let read = |path: String| {
                let zk = zk.clone();
                async move {
                    let (data, stat) = zk.get_data(&path).await?;
                    same(data.len(), 100)?;
                    let names = match stat.num_children {
                        0 => vec![],
                        _ => zk.list_children(&path).await?,
                    };
                    Ok(names.iter().map(|name| format!("{path}/{name}")).collect())
                }
            };
            tasks::walk(job.n, read).await?;
        }
        "rearm" => {
            let watches = set_watches(job, zk).await?;
            cue::say("ready")?;
            tasks::end_with_input();
            let mut states = zk.state_watcher();
            loop {
                if states.changed().await == SessionState::SyncConnected {
                    cue::stamp("resumed")?;
                    if zk.get_data(path).await.is_ok() {
                        cue::stamp("answered")?;
                    }
                } else if zk.state().is_terminated() {
                    drop(watches);
                    return Err("the session ended".into());
                }
            }
        }
        _ => return Err(NoSuchCall.into()),
    }
    tasks::wait_end().await?;
    std::process::exit(0)
}

async fn set_watches(job: &Job, zk: &Client) -> Result<Vec<zookeeper_client::OneshotWatcher>> {
    let mut watches = Vec::with_capacity(job.n);
    let paths: Vec<String> = (0..job.n).map(missing_node).collect();
    for batch in paths.chunks(1000) {
        let pending: Vec<_> = batch.iter().map(|path| zk.check_and_watch_stat(path)).collect();
        for pending in pending {
            watches.push(pending.await?.1);
        }
    }
    Ok(watches)
}
