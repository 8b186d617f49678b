//! The time limits of the client, on scripted servers.

mod credentials;
mod deadlines;
mod dialing;
mod ending;
mod expiry;
mod heartbeats;
mod late;
mod local_sessions;
mod saving_sessions;
mod throttling;

use std::net::SocketAddr;
use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_sim::Sim;

use crate::support::ports;

const SECOND: Duration = Duration::from_secs(1);

/// The limit for what waits for no timer: enough for a few round trips.
const AT_ONCE: Duration = Duration::from_millis(400);

#[track_caller]
fn assert_at_most(took: Duration, limit: Duration) {
    assert!(took <= limit, "{took:?}, not within {limit:?}");
}

/// A wait does not end before its limit, and at most 100 ms after it.
#[track_caller]
fn assert_ends_at(took: Duration, limit: Duration) {
    assert!(took >= limit, "{took:?}, before {limit:?}");
    assert_at_most(took, limit + Duration::from_millis(100));
}

/// Returns an address that does not answer, not even an attempt to connect.
fn silent_host(sim: Sim) -> SocketAddr {
    let (sender, listeners) = channel();
    let host = sim.process("silent", move || sender.send(ports::listen()).expect("the test waits"));
    let listener = listeners.recv().expect("the process runs");
    host.partition(3_600 * SECOND);
    Box::leak(Box::new(listener)).local_addr().expect("it listens")
}
