//! What heartbeats cost the leader, beside writes at the same rate.

use std::thread;
use std::time::{Duration, Instant};

use zk_bench::Result;
use zookeeper_blocking::{Client, Version};

use super::driver::cpu;

/// Connects many clients to `follower`, and prints the CPU time of the process `leader` for each
/// kind of request.
pub(crate) fn run(follower: &str, leader: u32) -> Result<()> {
    let connect = |_| Client::builder(follower).session_timeout(TIMEOUT).connect();
    let clients = (0..CLIENTS).map(connect).collect::<Result<Vec<_>, _>>()?;
    clients[0].ensure_path("/written")?;
    let pause = TIMEOUT / 8 / CLIENTS;
    let requests = ROUND.div_duration_f64(pause);
    let mut micros = [const { Vec::new() }; 3];
    // The first two rounds warm up the servers.
    for _ in 0..7 {
        for (kind, micros) in KINDS.iter().zip(&mut micros) {
            // The heartbeat is a `sync` while these exist.
            let holders = clients.iter().filter(|_| *kind == "sync").map(Client::session);
            let _sessions = holders.collect::<Result<Vec<_>, _>>()?;
            let (start, before) = (Instant::now(), cpu(leader)?);
            for (n, zk) in (0..requests as u32).zip(clients.iter().cycle()) {
                thread::sleep((start + pause * n).saturating_duration_since(Instant::now()));
                if *kind == "write" {
                    zk.set_data("/written", "x", Version::Any)?;
                }
            }
            micros.push((cpu(leader)? - before) * 1e6 / requests);
        }
    }
    println!("CPU time of the leader per request, at {:.0} a second:", 1.0 / pause.as_secs_f64());
    for (kind, micros) in KINDS.iter().zip(&mut micros) {
        let rounds = &mut micros[2..];
        rounds.sort_by(f64::total_cmp);
        println!("{kind:>5}: {:.0} µs ({:.0} to {:.0})", rounds[2], rounds[0], rounds[4]);
    }
    Ok(())
}

const KINDS: [&str; 3] = ["ping", "sync", "write"];
const CLIENTS: u32 = 250;
const TIMEOUT: Duration = Duration::from_secs(2);
const ROUND: Duration = Duration::from_secs(3);
