//! Divides items among a fleet, and stops only the items that move. `member.rs` is the part to copy.
//!
//! Run it: `cargo run --features testing --example shards [-- host:port]`

#[path = "../common/mod.rs"]
mod common;
mod member;
#[cfg(all(test, feature = "testing"))]
mod tests;

use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Client, Result};

use member::Member;

fn main() -> Result<()> {
    let servers = common::start();
    let ann = join(&servers, "ann")?;
    let bob = join(&servers, "bob")?;
    leave(ann, "ann")?;
    leave(bob, "bob")
}

fn join(servers: &str, name: &'static str) -> Result<Member> {
    println!("{name} joins");
    let zk = Client::connect(servers)?;
    let member = Member::start(&zk, "/shards", name, 0..6, move |item, hold| {
        println!("  {name} starts item {item}, with fence {}", hold.fence());
        while !hold.wait_stop(Duration::from_secs(1)) {
            // One short step of the work, which sends the fencing token with each write.
        }
        println!("  {name} stops item {item}");
    })?;
    thread::sleep(SCENE);
    Ok(member)
}

fn leave(member: Member, name: &str) -> Result<()> {
    println!("{name} leaves");
    member.stop()?;
    thread::sleep(SCENE);
    Ok(())
}

/// How long the fleet works between two changes.
const SCENE: Duration = Duration::from_millis(500);
