//! Creates, reads, changes and deletes one node.
//!
//! Run it: `cargo run --features testing --example hello [-- host:port]`

mod common;

use zookeeper_blocking::{Client, CreateMode, Result};

fn main() -> Result<()> {
    let servers = common::start();
    let zk = Client::connect(&servers)?;

    let path = zk.create("/hello-", "hi", CreateMode::EphemeralSequential)?;
    let (data, stat) = zk.get_data(&path)?;
    println!("{path} contains {:?}, version {}", String::from_utf8_lossy(&data), stat.version);

    // Succeeds only if nobody has changed the node since it was read.
    let stat = zk.set_data(&path, "hello", stat.version)?;
    println!("now version {}", stat.version);

    zk.delete(&path, stat.version)?;
    println!("deleted: {}", zk.exists(&path)?.is_none());
    zk.close()
}
// Output:
// /hello-000000000… contains "hi", version 0
// now version 1
// deleted: true
