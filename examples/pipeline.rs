//! Creates 1,000 nodes one after the other, then 1,000 with all requests in flight at once.
//!
//! Run it: `cargo run --release --features testing --example pipeline [-- host:port]`

mod common;

use std::time::Instant;

use zookeeper_blocking::{Client, CreateMode, Pending, Result, op};

const NODES: usize = 1_000;

fn main() -> Result<()> {
    let servers = common::start();
    let zk = Client::connect(&servers)?;
    zk.ensure_path("/pipeline/one")?;
    zk.ensure_path("/pipeline/many")?;

    let start = Instant::now();
    for n in 0..NODES {
        zk.create(&format!("/pipeline/one/{n}"), "", CreateMode::Persistent)?;
    }
    println!("{NODES} creates, one after the other: {:.0?}", start.elapsed());

    // `submit` returns at once. The server performs the requests in this order.
    let start = Instant::now();
    let pending: Vec<Pending<op::Created>> = (0..NODES)
        .map(|n| zk.submit(op::Create::new(format!("/pipeline/many/{n}"))))
        .collect::<Result<_>>()?;
    for answer in pending {
        answer.wait()?;
    }
    println!("{NODES} creates, all in flight: {:.0?}", start.elapsed());

    println!("created: {}", zk.get_children("/pipeline/many")?.len());
    // This also has many requests in flight: 2,000 nodes, their two parents, and the root.
    println!("deleted: {}", zk.delete_recursive("/pipeline")?);
    zk.close()
}
// Output:
// 1000 creates, one after the other: …
// 1000 creates, all in flight: …
// created: 1000
// deleted: 2003
