//! One member of a fleet, for `scripts/bench/shards`.
//!
//! `zk-shard-member shards|partitioner HOST:PORT PATH NAME ITEMS` prints `start` and `stop` with the
//! item and the time in nanoseconds, and leaves the fleet when its input ends.

use std::error::Error;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{env, io, thread};

use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::{Partitioner, Shards, lock::Hold};
use zookeeper_blocking::{CancellationToken, Client, Result};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [recipe, address, path, name, items] = &arguments[..] else {
        return Err("usage: zk-shard-member shards|partitioner HOST:PORT PATH NAME ITEMS".into());
    };
    let items = 0..items.parse::<u32>()?;
    let stop = CancellationToken::new();
    let zk = Client::connect(address)?.with_cancellation(&stop);
    let at_end_of_input = stop.clone();
    thread::spawn(move || {
        io::stdin().lines().for_each(drop);
        at_end_of_input.cancel();
    });
    if recipe == "shards" {
        let member = Shards::new(&zk, path, name)?.items(items).join(work)?;
        stop.wait_cancelled(Duration::MAX);
        member.close()?;
    } else {
        run_partitioner(&Partitioner::new(&zk, path, name, items)?, &stop)?;
    }
    Ok(zk.close()?)
}

fn work(item: &str, hold: &Hold) -> Result<()> {
    report("start", item);
    hold.wait_stop(Duration::MAX);
    report("stop", item);
    Ok(())
}

fn run_partitioner(partitioner: &Partitioner<u32>, stop: &CancellationToken) -> Result<()> {
    let member = partitioner.join()?;
    loop {
        let share = match member.acquire_timeout(Duration::MAX) {
            Err(_) if stop.is_cancelled() => return member.leave(),
            share => share?,
        };
        share.items().for_each(|item| report("start", &item.to_string()));
        share.wait_change(&PartitionState::Acquired, Duration::MAX);
        share.items().for_each(|item| report("stop", &item.to_string()));
    }
}

fn report(change: &str, item: &str) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    println!("{change} {item} {}", now.as_nanos());
}
