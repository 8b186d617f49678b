//! Divides items among a fleet. When a member joins or leaves, only the items that move stop.
//!
//! Run it: `cargo run --features testing --example shards [-- host:port]`

mod common;

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Shards, lock::Hold, membership::ShardMember};
use zookeeper_blocking::{Client, Result};

fn main() -> Result<()> {
    let servers = common::start();
    let observer = Shards::new(&Client::connect(&servers)?, "/shards", "observer")?;

    let ann = join(&servers, "ann")?;
    show(&observer, "Ann has joined")?;
    let bob = join(&servers, "bob")?;
    show(&observer, "Bob has joined")?;
    ann.close()?;
    show(&observer, "Ann has left")?;
    bob.close()
}

/// In a real fleet, each member is a process of its own.
fn join(servers: &str, name: &str) -> Result<ShardMember> {
    let zk = Client::connect(servers)?;
    Shards::new(&zk, "/shards", name)?.items(0..ITEMS).join(work)
}

/// Runs on a separate thread for each item that the member owns.
fn work(item: &str, hold: &Hold) -> Result<()> {
    while !hold.should_stop() {
        // One short step. Send the fencing token with each write to another system.
        log::info!("working on item {item} with the fencing token {}", hold.fence());
        hold.wait_stop(Duration::from_secs(1));
    }
    Ok(())
}

/// Waits until no item is moving, and prints each member's items.
fn show(observer: &Shards, event: &str) -> Result<()> {
    loop {
        let shares = observer.shares()?;
        let is_stable = shares.iter().all(|it| !it.items.is_empty() && it.awaited_items.is_empty());
        if is_stable && shares.iter().map(|share| share.items.len()).sum::<usize>() == ITEMS {
            println!("{event}:");
            shares.iter().for_each(|it| println!("  {} owns {}", it.name, it.items.join(" ")));
            return Ok(());
        }
        thread::sleep(Duration::from_millis(50));
    }
}

const ITEMS: usize = 6;

// Output:
// Ann has joined:
//   ann owns 0 1 2 3 4 5
// Bob has joined:
//   ann owns 3 4 5
//   bob owns 0 1 2
// Ann has left:
//   bob owns 0 1 2 3 4 5
