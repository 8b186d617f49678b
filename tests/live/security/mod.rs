//! Servers that require TLS or a login.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::crypto::CryptoProvider;
use zookeeper_blocking::{Client, ClientBuilder, Error, SessionState, StateEvents, Tls};

use crate::fixtures::clients::{await_state, patience};
use crate::support::certificates::{Identity, certificates};
use crate::support::server::Node;

mod certificates_refused;
mod files;
mod kerberos;
mod kerberos_recovery;
mod key_stores;
mod logins;
mod many;
mod on_the_line;
mod passwords;
mod protection;
mod secrets;
mod servers;
mod tls;

/// The options of a client of this server, by the name that its certificate and Kerberos have.
fn builder(server: &Node) -> ClientBuilder {
    at_port(server.port())
}

fn at_port(port: u16) -> ClientBuilder {
    builder_at(&format!("localhost:{port}"))
}

/// Waits for long: the first handshakes of a Java machine take seconds, and more beside other
/// tests.
fn builder_at(hosts: &str) -> ClientBuilder {
    Client::builder(hosts).connect_timeout(3 * patience())
}

/// Trusts the tests' CA, and has no certificate.
fn trusting() -> Tls {
    Tls::new().ca_file(&certificates().ca)
}

fn with_identity(identity: &Identity) -> Tls {
    trusting().identity_files(&identity.certificate, &identity.key)
}

/// The cryptography for the tests' own side of TLS.
// It is deprecated because it has no post-quantum key exchange.
#[allow(deprecated)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// The error of a `connect` that has no hope. One that goes on trying fails the test, and does not
/// only take longer.
#[track_caller]
fn refused(builder: ClientBuilder) -> Error {
    let start = Instant::now();
    let error = builder.connect_timeout(Duration::from_secs(600)).connect().expect_err("refused");
    assert!(start.elapsed() < Duration::from_secs(300), "not at once: {error}");
    error
}

/// What the server knows of the client, such as `sasl:alice`, without its address.
#[track_caller]
fn identities(client: &Client) -> Vec<String> {
    let known = client.with_timeout(patience()).who_am_i().expect("connected");
    let known = known.iter().filter(|known| known.scheme != "ip");
    known.map(|known| format!("{}:{}", known.scheme, known.user)).collect()
}

/// Does what costs the client its connection, and waits until it has another one.
#[track_caller]
fn reconnected(states: &StateEvents, cut: impl FnOnce()) {
    cut();
    await_state(states, SessionState::Disconnected);
    await_state(states, SessionState::Connected);
}
