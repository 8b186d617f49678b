//! The time limits of the client, on the embedded server.

mod bulk_reads;
mod calls;
mod catching_up;
mod default_session;
mod failover;
mod guaranteed_deletes;
mod late_creates;
mod lost_answers;
mod reconnects;
mod silence;
mod submitted_writes;
mod suspension;
mod unanswered_writes;

use std::time::{Duration, Instant};

use zookeeper_blocking::testing::{Builder, Ensemble};
use zookeeper_blocking::{Client, ClientBuilder, SessionState, StateEvents};
use zookeeper_sim::Sim;

use crate::support::proxy::Proxy;

const SECOND: Duration = Duration::from_secs(1);

/// The session timeout of all clients.
const SESSION: Duration = Duration::from_secs(30);

/// How much later than its deadline a call may return.
const GRACE: Duration = Duration::from_millis(100);

/// Returns the settings of a server that grants [`SESSION`].
fn servers() -> Builder {
    Ensemble::builder().session_timeouts(SECOND..=SESSION)
}

/// Starts a server, and a proxy that leads to it.
fn proxied_server(sim: Sim) -> (&'static Ensemble, Proxy) {
    let server = sim.ensemble(servers());
    (server, Proxy::start(server.members()[0].address()))
}

/// Returns the settings of a client behind the proxy.
fn builder(proxy: &Proxy) -> ClientBuilder {
    builder_at(&proxy.connect_string())
}

/// Returns the settings of a client that tries its hosts in order.
fn builder_at(hosts: &str) -> ClientBuilder {
    Client::builder(hosts).session_timeout(SESSION).shuffle(false)
}

/// Waits for this state, and returns when it came. Earlier states are passed over.
#[track_caller]
fn await_state(states: &StateEvents, wanted: SessionState) -> Instant {
    while states.recv_timeout(4 * SESSION).expect("the state comes") != wanted {}
    Instant::now()
}

/// Cuts the client's connection and refuses new ones, and waits until the client knows it.
#[track_caller]
fn disconnect(client: &Client, proxy: &Proxy) {
    let states = client.subscribe().expect("open");
    proxy.refuse();
    proxy.cut();
    await_state(&states, SessionState::Disconnected);
}

/// Runs `call`, which must return at `limit`, and not before.
#[track_caller]
fn ends_at<T>(limit: Duration, call: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = call();
    let took = start.elapsed();
    assert!((limit..limit + GRACE).contains(&took), "{took:?}, not {limit:?}");
    result
}

/// Runs `call`, which must return by `limit`.
#[track_caller]
fn ends_by<T>(limit: Duration, call: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = call();
    let took = start.elapsed();
    assert!(took < limit + GRACE, "{took:?}, not within {limit:?}");
    result
}
