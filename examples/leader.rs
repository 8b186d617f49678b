//! Elects a leader among two candidates, ends it, and shows how the other one takes over.
//!
//! Run it: `cargo run --features testing --example leader [-- host:port]`

mod common;

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, lock::Contender};
use zookeeper_blocking::{Client, Result};

fn say(leader: Option<Contender>) {
    match leader {
        Some(leader) => println!("onlooker: {} leads", leader.identifier_text()),
        None => println!("onlooker: nobody leads"),
    }
}

fn main() -> Result<()> {
    let servers = common::start();
    let onlooker = Election::new(&Client::connect(&servers)?, "/leader")?;
    let seen = onlooker.observe();
    say(seen.recv()?);

    let first = Client::connect(&servers)?;
    let leadership = Election::new(&first, "/leader")?.identifier("first").campaign()?;
    say(seen.recv()?);
    leadership.proclaim("first at host:8001")?;
    say(seen.recv()?);

    let second = Election::new(&Client::connect(&servers)?, "/leader")?.identifier("second");
    let fence = leadership.fence();
    // `run` calls the closure when this candidate is elected, and returns its result.
    let steps = thread::spawn(move || second.run(|lead| lead.is_held() && lead.fence() > fence));
    while onlooker.contenders()?.len() < 2 && !steps.is_finished() {
        thread::sleep(Duration::from_millis(10));
    }

    first.close()?;
    println!("first: lost: {:?}", leadership.lost());
    println!("second: led, with a larger fence: {}", steps.join().expect("no panic")?);
    Ok(())
}

// Output:
// onlooker: nobody leads
// onlooker: first leads
// onlooker: first at host:8001 leads
// first: lost: Some(Closed)
// second: led, with a larger fence: true
