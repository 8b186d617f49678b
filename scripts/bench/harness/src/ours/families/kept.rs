//! The jobs of the recipes that keep nodes, or follow them.

use std::collections::HashSet;
use std::hint::black_box;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::cache::GlobChange;
use zookeeper_blocking::recipes::discovery::{Picker, Registration, ServiceInstance};
use zookeeper_blocking::recipes::membership::PartitionMember;
use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Configuration, DataWatch, Discovery, Glob, Partitioner, Party,
    PersistentNode,
};
use zookeeper_blocking::{CreateMode, op};

use super::many;
use crate::Result;
use crate::ours::same;
use crate::ours::trial::{Cost, PATIENCE, Trial, together};
use crate::wire::SERVICE;

pub fn party(trial: &Trial, n: usize) -> Result<Cost> {
    let party = Party::new(&trial.client()?, &trial.path)?;
    trial.begin()?;
    let members = many(n, |i| Ok(party.clone().identifier(i.to_string()).join()?))?;
    same(party.members()?.len(), n)?;
    trial.note_heap();
    members.into_iter().try_for_each(|member| member.leave())?;
    trial.end()
}

pub fn partitioner(trial: &Trial, members: usize, items: usize) -> Result<Cost> {
    // Each member has the list of all items, which is the program's memory.
    let partitioners = many(members, |i| {
        let partitioner = Partitioner::new(&trial.client()?, &trial.path, &i.to_string(), 0..items);
        Ok(partitioner?.settle(Duration::ZERO))
    })?;
    trial.begin()?;
    let members = many(members, |i| Ok(partitioners[i].join()?))?;
    let shares = Mutex::new(vec![]);
    let acquire = |member: &PartitionMember<usize>| {
        let share = member.acquire()?;
        shares.lock().map_err(|_| "poisoned")?.push(share);
        Ok(())
    };
    together(&members, acquire, || Ok(()))?;
    trial.note_heap();
    let shares = shares.into_inner().map_err(|_| "poisoned")?;
    same(shares.iter().map(|share| share.len()).sum(), items)?;
    shares.into_iter().try_for_each(|share| share.release())?;
    members.into_iter().try_for_each(|member| member.leave())?;
    trial.end()
}

pub fn persistent_nodes(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    trial.begin()?;
    let kept = many(n, |i| Ok(PersistentNode::new(&zk, &trial.node(i))?.data(OLD).keep()?))?;
    succeeded(trial.other.write_many((0..n).map(|i| op::Delete::new(trial.node(i)))))?;
    let present = || trial.other.exists(&trial.path).ok().flatten().map(|stat| stat.num_children);
    until(|| present() == n.try_into().ok())?;
    trial.note_heap();
    kept.into_iter().try_for_each(|node| node.close())?;
    trial.end()
}

pub fn discovery(trial: &Trial, n: usize) -> Result<Cost> {
    let discovery = Discovery::new(&trial.client()?, &trial.path)?;
    trial.begin()?;
    let _registered = register(&discovery, n)?;
    let cache = discovery.open_cache(SERVICE)?;
    same(cache.instances().len(), n)?;
    trial.end()
}

pub fn pick(trial: &Trial, n: usize) -> Result<Cost> {
    let _registered = register(&Discovery::new(&trial.other, &trial.path)?, n)?;
    let cache = Discovery::new(&trial.client()?, &trial.path)?.open_cache(SERVICE)?;
    let pickers = [Picker::random(&cache), Picker::round_robin(&cache), Picker::sticky(&cache)];
    let pick = |picker: &Picker| black_box(picker.pick()).map(drop).ok_or("no instance");
    pickers.iter().try_for_each(pick)?;
    trial.begin()?;
    pickers.iter().cycle().take(10_000).try_for_each(pick)?;
    trial.end()
}

fn register(discovery: &Discovery, n: usize) -> Result<Vec<Registration>> {
    many(n, |i| Ok(discovery.register(&ServiceInstance::new(SERVICE).id(format!("{i:06}")))?))
}

pub fn configurations(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    make(trial, n)?;
    trial.begin()?;
    let all = many(n, |i| Ok(Configuration::open(&zk, &trial.node(i), |data| Ok(data == NEW))?))?;
    change(trial, n)?;
    all.iter().try_for_each(|configuration| until(|| *configuration.get()))?;
    trial.end()
}

pub fn data_watches(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    make(trial, n)?;
    let (sender, seen) = mpsc::channel();
    trial.begin()?;
    let _watches = many(n, |i| {
        let sender = sender.clone();
        Ok(DataWatch::new(&zk, &trial.node(i))?.on_change(move |node| {
            let _ = sender.send(node.ok().flatten().map(|node| node.data));
        })?)
    })?;
    let all_see = |data: &[u8]| {
        let seen = many(n, |_| Ok(seen.recv_timeout(PATIENCE)?))?;
        same(seen.iter().filter(|seen| seen.as_deref() == Some(data)).count(), n)
    };
    all_see(OLD)?;
    change(trial, n)?;
    all_see(NEW)?;
    trial.end()
}

pub fn children_watch(trial: &Trial, n: usize) -> Result<Cost> {
    let watch = ChildrenWatch::new(&trial.client()?, &trial.path)?;
    trial.begin()?;
    for i in 0..n {
        same(watch.recv()?.ok_or("no node")?.names.len(), i)?;
        trial.other.create(&trial.node(i), "", CreateMode::Persistent)?;
    }
    trial.end()
}

pub fn cache(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    make(trial, n)?;
    trial.begin()?;
    let cache = Cache::open(&zk, &trial.path)?;
    same(cache.len(), n + 1)?;
    change(trial, n)?;
    (0..n).try_for_each(|i| until_changed(&cache, &trial.node(i)))?;
    trial.end()
}

pub fn caches(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    make(trial, n)?;
    trial.begin()?;
    let caches = many(n, |i| Ok(Cache::open(&zk, &trial.node(i))?))?;
    change(trial, n)?;
    caches.iter().try_for_each(|cache| until_changed(cache, cache.path()))?;
    trial.end()
}

fn until_changed(cache: &Cache, path: &str) -> Result<()> {
    until(|| cache.get(path).is_some_and(|node| node.data == NEW))
}

pub fn glob(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    make(trial, n)?;
    trial.begin()?;
    let glob = Glob::open(&zk, &format!("{}/*", trial.path))?;
    let mut zxid = 0;
    let mut all_have = |data: &[u8]| -> Result<()> {
        let mut seen = HashSet::new();
        while seen.len() < n {
            let news = glob.wait(zxid)?;
            zxid = news.zxid;
            for change in news.changes {
                if let GlobChange::Created { path, node } | GlobChange::Changed { path, node } =
                    change
                {
                    seen.extend((node.data == data).then_some(path));
                }
            }
        }
        Ok(())
    };
    all_have(OLD)?;
    // A transaction for each node, so that each change is a report of its own.
    let sets = many(n, |i| Ok(trial.other.submit(op::SetData::new(trial.node(i), NEW))?))?;
    sets.into_iter().try_for_each(|set| set.wait().map(drop))?;
    all_have(NEW)?;
    trial.end()
}

fn make(trial: &Trial, n: usize) -> Result<()> {
    succeeded(trial.other.write_many((0..n).map(|i| op::Create::new(trial.node(i)).data(OLD))))
}

fn change(trial: &Trial, n: usize) -> Result<()> {
    succeeded(trial.other.write_many((0..n).map(|i| op::SetData::new(trial.node(i), NEW))))
}

fn succeeded<T>(results: impl IntoIterator<Item = zookeeper_blocking::Result<T>>) -> Result<()> {
    Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
}

fn until(mut is_done: impl FnMut() -> bool) -> Result<()> {
    let start = Instant::now();
    while !is_done() {
        if start.elapsed() > PATIENCE {
            return Err("a change did not arrive".into());
        }
        thread::sleep(Duration::from_micros(500));
    }
    Ok(())
}

const OLD: &[u8] = &[b'x'; 100];
const NEW: &[u8] = &[b'y'; 100];
