//! Work that each process does once: connecting, filling memory, reconnecting, deleting.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Cache;
use zookeeper_blocking::{Client, Code, CreateMode, Error, SessionState, Transaction, Version, op};

use crate::nodes::{self, Nodes};
use crate::null_server::child;
use crate::wire::{CREATED, LOCK, TREE, list_node, missing_node, node};
use crate::{Job, NoSuchCall, Result, cue};

pub(super) fn run(job: &Job, zk: &Client) -> Result<()> {
    zk.get_data(&node(100))?;
    match job.work.as_str() {
        "connect" => {
            cue::stamp("answered")?;
            cue::wait_end()
        }
        "inflight" => {
            cue::say("ready")?;
            cue::go()?;
            let path = node(100);
            let read = |_| zk.submit(op::GetData::new(path.as_str()));
            let pending: Vec<_> =
                (0..job.n).map(read).collect::<zookeeper_blocking::Result<_>>()?;
            cue::say("full")?;
            for pending in pending {
                super::same(pending.wait()?.0.len(), 100)?;
            }
            cue::say("done")?;
            cue::wait_end()
        }
        "watched" => {
            cue::say("ready")?;
            cue::go()?;
            set_watches(job, zk)?;
            cue::say("full")?;
            cue::wait_end()
        }
        "idle-pool" => super::recipes::idle_pool(job),
        "rearm" => {
            let states = zk.subscribe()?;
            set_watches(job, zk)?;
            cue::say("ready")?;
            thread::spawn(|| {
                let _ = cue::wait_end();
                std::process::exit(0);
            });
            while let Some(state) = states.recv() {
                if state == SessionState::Connected {
                    cue::stamp("resumed")?;
                    zk.get_data(&node(100))?;
                    cue::stamp("answered")?;
                }
            }
            Ok(())
        }
        "make" | "get-many" | "walk" | "delete" => {
            cue::say("ready")?;
            cue::go()?;
            let zk = zk.with_timeout(None);
            let nodes = match job.work.as_str() {
                "make" => make_tree(&zk, job.n)?,
                "get-many" => read(&zk, tree(job.n))?,
                "walk" => walk(&zk)?,
                _ => zk.delete_recursive(TREE)?,
            };
            super::same(nodes, job.n)?;
            cue::say("done")?;
            cue::wait_end()
        }
        "cache" => cache(job, zk),
        "members" | "registrations" | "caches" => super::recipes::keep(job, zk),
        _ => Err(NoSuchCall.into()),
    }
}

/// Reads these nodes, and returns how many have their data.
fn read(zk: &Client, paths: impl IntoIterator<Item = String>) -> Result<usize> {
    let mut nodes = 0;
    for read in zk.get_many(paths)? {
        nodes += usize::from(read?.0.len() == TREE_DATA.len());
    }
    Ok(nodes)
}

/// Lists and reads the tree, and returns how many nodes have their data.
fn walk(zk: &Client) -> Result<usize> {
    let mut nodes = 0;
    for node in zk.walk(TREE) {
        nodes += usize::from(node?.1.len() == TREE_DATA.len());
    }
    Ok(nodes)
}

/// Reads the tree into memory. After each line of input, waits until the cache has the data that
/// [`change`] wrote.
fn cache(job: &Job, zk: &Client) -> Result<()> {
    cue::say("ready")?;
    cue::go()?;
    let before = heap();
    let cache = Cache::open(&zk.with_timeout(None), TREE)?;
    super::same(cache.len(), job.n)?;
    cue::say("done")?;
    cue::say(&format!("heap {}", heap() - before))?;
    let mut data = String::new();
    while std::io::stdin().read_line(&mut data)? > 0 {
        let is_new = |path: &String| {
            cache.get(path).is_some_and(|n| n.data.starts_with(data.trim().as_bytes()))
        };
        while !(cache.is_fresh() && changed().all(|path| is_new(&path))) {
            thread::sleep(Duration::from_millis(1));
        }
        cue::stamp("right")?;
        data.clear();
    }
    Ok(())
}

/// The bytes that this process has allocated.
#[expect(unsafe_code, reason = "the C library alone knows")]
pub(super) fn heap() -> usize {
    // SAFETY: it only reads the counters of the allocator, under its locks.
    let info = unsafe { libc::mallinfo2() };
    info.uordblks + info.hblkhd
}

fn set_watches(job: &Job, zk: &Client) -> Result<()> {
    let mut pending = Vec::with_capacity(1000);
    for i in 0..job.n {
        let exists = op::Exists::new(missing_node(i)).watch(|_| ());
        pending.push(zk.submit(exists)?);
        if pending.len() == 1000 || i + 1 == job.n {
            for pending in pending.drain(..) {
                pending.wait()?;
            }
        }
    }
    Ok(())
}

/// Creates the nodes that are read, and the parents of those that are created.
pub fn prepare(address: &str, sizes: &[usize], children: usize) -> Result<()> {
    // A busy machine may need longer.
    let zk = Client::connect(address)?.with_timeout(None);
    let parent = CREATED.rsplit_once('/').map_or("", |(parent, _)| parent);
    for path in [parent, LOCK, nodes::PARENT, &list_node(children)] {
        ignore_existing(zk.create(path, "", CreateMode::Persistent))?;
    }
    for &size in sizes {
        let paths = Nodes::new(size).all().map(str::to_owned).chain([node(size)]);
        make(&zk, paths, &vec![b'x'; size])?;
    }
    let list = list_node(children);
    make(&zk, (0..children).map(|i| format!("{list}/{}", child(i))), &[])?;
    Ok(zk.close()?)
}

/// Leaves a tree of `n` nodes on the server, or none.
pub fn grow(address: &str, n: usize) -> Result<()> {
    let zk = Client::connect(address)?.with_timeout(None);
    let is_there = zk.exists(TREE)?.is_some();
    if !is_there || zk.get_all_children_number(TREE)? + 1 != i32::try_from(n)? {
        // The nodes of a client that did not finish.
        zk.delete_recursive(TREE)?;
        make_tree(&zk, n)?;
    }
    Ok(zk.close()?)
}

/// The paths of a tree, parents first: a hundred nodes below the root, and all others below them.
fn tree(n: usize) -> impl Iterator<Item = String> {
    (0..n).map(|i| match i {
        0 => TREE.to_owned(),
        1..=100 => format!("{TREE}/{}", child(i - 1)),
        _ => format!("{TREE}/{}/{}", child((i - 101) % 100), child((i - 101) / 100)),
    })
}

const TREE_DATA: [u8; 100] = [b'x'; 100];

fn make_tree(zk: &Client, n: usize) -> Result<usize> {
    let created = zk.write_many(tree(n).map(|path| op::Create::new(path).data(TREE_DATA)));
    created.into_iter().map(|created| Ok(created.map(|_| 1)?)).sum()
}

/// A hundred leaves, one below each node of the first level.
fn changed() -> impl Iterator<Item = String> {
    tree(201).skip(101)
}

/// Writes data that begins with `data` to a hundred leaves of the tree.
pub fn change(address: &str, data: &str) -> Result<()> {
    let zk = Client::connect(address)?;
    let data = format!("{data:x<100}");
    let set = |all: Transaction<'static>, path| all.set_data(path, data.clone(), Version::Any);
    zk.call(changed().fold(Transaction::new(), set))?;
    Ok(zk.close()?)
}

/// Creates those of the nodes that do not exist.
fn make(zk: &Client, paths: impl Iterator<Item = String>, data: &[u8]) -> Result<()> {
    let created = zk.write_many(paths.map(|path| op::Create::new(path).data(data)));
    created.into_iter().try_for_each(ignore_existing)
}

fn ignore_existing<T>(created: zookeeper_blocking::Result<T>) -> Result<()> {
    match created {
        Err(Error::Refused { code: Code::NodeExists, .. }) => Ok(()),
        created => Ok(created.map(drop)?),
    }
}
