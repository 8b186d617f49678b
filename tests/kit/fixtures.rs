//! What the tests of the verbs share.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Proxy, Server};
use zookeeper_blocking::{Client, CreateMode};

/// A deadline that only a broken test reaches.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// A server, a proxy, and a client that uses the proxy.
pub(crate) fn proxied() -> (Server, Proxy, Client) {
    let server = Server::start().unwrap();
    let proxy = server.proxy().unwrap();
    let zk = connect(&proxy.connect_string());
    (server, proxy, zk)
}

/// A client that keeps its connection even if the machine stalls.
pub(crate) fn connect(servers: &str) -> Client {
    Client::builder(servers).session_timeout(LONG).connect().unwrap()
}

#[track_caller]
pub(crate) fn create(zk: &Client, path: &str) {
    zk.create(path, "", CreateMode::Persistent).unwrap();
}

#[track_caller]
pub(crate) fn until(ensemble: &Ensemble, condition: impl FnMut() -> bool) {
    ensemble.wait_until(LONG, condition).unwrap();
}

/// Returns the message of the panic that `body` must end with.
#[track_caller]
pub(crate) fn panic_of(body: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(body)).expect_err("it panics");
    let text = panic.downcast_ref::<&str>().map(|text| text.to_string());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).expect("a message")
}
