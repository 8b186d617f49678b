//! Many handshakes, and servers that are slow at first.

use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, ClientBuilder, SessionState, Tls};

use crate::fixtures::clients::patience;
use crate::support::certificates::certificates;
use crate::support::server::{Ensemble, Options, Server};
use crate::support::wait::eventually;

fn builder(at: &str) -> ClientBuilder {
    let all = certificates();
    let own = &all.client;
    let tls = Tls::new().ca_file(&all.ca).identity_files(&own.certificate, &own.key);
    Client::builder(at).tls(tls).connect_timeout(3 * patience())
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn many_clients_come_back_within_their_session() {
    // On a busy machine, a new JVM completes only a few handshakes a second. The unit tests of
    // `session::search` cover a server that is too slow for all its clients.
    const COUNT: usize = 10;
    let server = Server::with(&Options::new().mtls().config("maxSessionTimeout=3600000"));
    let timeout = Duration::from_secs(3600);
    let clients: Vec<Client> = (0..COUNT)
        .map(|_| {
            let builder = builder(&server.connect_string()).session_timeout(timeout);
            builder.connect().expect("serves")
        })
        .collect();
    let sessions: Vec<i64> = clients.iter().map(Client::session_id).collect();
    server.restart();
    let start = Instant::now();
    eventually("all are back", 3 * patience(), || {
        clients.iter().all(|client| client.state() == SessionState::Connected)
    });
    println!("{COUNT} clients were back after {:?}", start.elapsed());
    for (client, session) in clients.iter().zip(sessions) {
        client.get_data("/").expect("serves");
        assert_eq!(client.session_id(), session);
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn servers_that_are_slow_at_their_first_handshake_cost_no_second_one() {
    // A fresh Java machine takes up to two seconds for it.
    let ensemble = Ensemble::with(3, &Options::new().mtls());
    let start = Instant::now();
    let client = builder(&ensemble.connect_string()).connect().expect("serves");
    client.get_data("/").expect("serves");
    let handshakes: usize = ensemble
        .nodes()
        .iter()
        .map(|node| {
            let log = std::fs::read_to_string(node.log_path()).expect("a log");
            log.matches("Authenticated Id 'CN=client' for ").count()
        })
        .sum();
    // The client gives a handshake up after a third of the session timeout, and tries again.
    let rounds = 1 + start.elapsed().as_secs() as usize / 3;
    assert!((1..=3 * rounds).contains(&handshakes), "{handshakes} handshakes in {rounds} rounds");
}
