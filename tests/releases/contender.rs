//! A contender for `interop::rolling_upgrade` and `interop::dead_letters`, which `run` builds against
//! the last release. It speaks the protocol of `tests/live/interop/driven.rs`.

use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Lock, LockingQueue, NameStyle};
use zookeeper_blocking::{Client, Result};

fn main() -> Result<()> {
    let [_, servers, recipe, style] = &Vec::from_iter(std::env::args())[..] else {
        panic!("usage: contender SERVERS Lock|Election|LockingQueue Kazoo|Curator");
    };
    let zk = Client::connect(servers.as_str())?;
    let style = if style == "Curator" { NameStyle::Curator } else { NameStyle::Kazoo };
    let lock = Lock::new(&zk, "/lock")?.name_style(style);
    let election = Election::new(&zk, "/lock")?.name_style(style);
    let mut guards = (None, None);
    println!("0\tstarted");
    for line in std::io::stdin().lines().map_while(|line| line.ok()) {
        let (number, verb) = line.split_once('\t').expect("a number and a verb");
        let mut answer = "done".to_owned();
        match (verb, recipe.as_str()) {
            (path, "LockingQueue") => answer = drain(&LockingQueue::new(&zk, path)?)?.join(","),
            ("acquire", "Lock") => guards.0 = Some(lock.acquire_timeout(Duration::MAX)?),
            ("acquire", _) => guards.1 = Some(election.campaign_timeout(Duration::MAX)?),
            _ => drop((guards.0.take(), guards.1.take())),
        }
        println!("{number}\t{answer}");
    }
    Ok(())
}

/// Consumes the free items, and returns them.
fn drain(queue: &LockingQueue) -> Result<Vec<String>> {
    let mut items = Vec::new();
    while let Some(item) = queue.try_get()? {
        items.push(String::from_utf8_lossy(item.data()).into_owned());
        item.consume()?;
    }
    Ok(items)
}
