//! Clients with Kerberos whose servers refuse them for a while.

use std::fs;
use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, ConnectFailure, Error, Kerberos, Sasl, SessionState};

use super::{at_port, builder, identities, refused};
use crate::fixtures::clients::{await_state, patience};
use crate::support::kerberos::{Kdc, with_kdc};
use crate::support::process::test_name;
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::wire::{ConnectRequest, ConnectResponse, Out, op};

/// More refusals in a row than end a first connection.
const REFUSALS: usize = 7;

fn alice(kdc: &Kdc) -> Kerberos {
    Sasl::kerberos().keytab("alice", kdc.keytab("alice"))
}

fn connect(proxy: &Proxy, login: Kerberos) -> Client {
    at_port(proxy.address().port()).sasl(login).connect().expect("a ticket")
}

/// Cuts the connection, and waits until the client has been refused again and again.
#[track_caller]
fn cut_and_await_refusals(client: &Client, proxy: &Proxy) {
    proxy.reset_counts();
    proxy.cut();
    eventually("the client keeps trying", 3 * patience(), || {
        assert_ne!(client.state(), SessionState::AuthFailed);
        proxy.counts().to_client.ops.get(&op::SASL).is_some_and(|&count| count >= REFUSALS)
    });
}

/// Waits until the client reports this reason for its only server.
#[track_caller]
fn await_reason(client: &Client, failure: ConnectFailure, words: &str) {
    eventually(words, patience(), || match client.wait_connected(Duration::from_millis(100)) {
        Err(Error::Connect { tried, .. }) => {
            tried.iter().any(|host| host.failure == failure && host.why.contains(words))
        }
        other => panic!("{other:?}"),
    });
}

#[track_caller]
fn assert_recovers(client: &Client, identity: &str) {
    client.wait_connected(3 * patience()).expect("the server accepts it again");
    assert_eq!(identities(client), [identity]);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_waits_for_a_late_keytab_of_the_server_and_spares_the_kdc() {
    const NAME: &str =
        test_name!("client_waits_for_a_late_keytab_of_the_server_and_spares_the_kdc");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        let proxy = Proxy::start(server.address());
        let client = connect(&proxy, alice(kdc));
        let states = client.subscribe().expect("open");
        // The server has neither the key of the client's ticket nor the key of new tickets.
        kdc.new_key("zookeeper/localhost", &kdc.keytab("server"));
        kdc.new_key("zookeeper/localhost", &kdc.keytab("late"));
        let before = kdc.service_tickets();
        let start = Instant::now();
        cut_and_await_refusals(&client, &proxy);
        await_reason(&client, ConnectFailure::Credentials, "rejected the Kerberos ticket");
        // Other clients must be able to take its locks.
        await_state(&states, SessionState::Expired);
        let fetched = kdc.service_tickets() - before;
        let allowed = 1 + start.elapsed().as_secs() as usize / 5;
        assert!((1..=allowed).contains(&fetched), "{fetched} tickets in {:?}", start.elapsed());

        fs::rename(kdc.keytab("late"), kdc.keytab("server")).expect("our own directory");
        assert_recovers(&client, "sasl:alice");
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_with_a_ticket_for_an_old_key_asks_for_kinit_and_waits() {
    const NAME: &str = test_name!("client_with_a_ticket_for_an_old_key_asks_for_kinit_and_waits");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        let proxy = Proxy::start(server.address());
        kdc.kinit("bob");
        let client = connect(&proxy, Sasl::kerberos());
        kdc.new_key("zookeeper/localhost", &kdc.keytab("server"));
        cut_and_await_refusals(&client, &proxy);
        await_reason(&client, ConnectFailure::Credentials, "run `kinit` again");

        let error = refused(builder(&server).sasl(Sasl::kerberos()));
        assert!(matches!(error, Error::AuthFailed { .. }), "{error}");
        assert!(error.to_string().contains("run `kinit` again"), "{error}");

        kdc.kinit("bob");
        assert_recovers(&client, "sasl:bob");
    });
}

/// If the KDC is down while a server renews its own ticket, the server answers each ticket with an
/// empty token until its next renewal. A server that starts without SASL answers with a null token.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_waits_for_a_server_that_has_lost_its_own_login() {
    const NAME: &str = test_name!("client_waits_for_a_server_that_has_lost_its_own_login");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        for (token, failure, words) in [
            (Out::new().buffer(b"").0, ConnectFailure::Credentials, "its own Kerberos login"),
            (Out::new().null().0, ConnectFailure::SaslUnavailable, "no SASL configured"),
        ] {
            let broken = Scripted::start(move |_, peer| {
                let ConnectRequest { session_id, timeout_ms, .. } = peer.read_connect();
                let id = if session_id == 0 { 1 } else { session_id };
                peer.grant(&ConnectResponse::new(id, timeout_ms));
                let ticket = peer.expect(op::SASL);
                peer.reply(&ticket, 0, &token);
                peer.hang();
            });
            let proxy = Proxy::start(server.address());
            let client = connect(&proxy, alice(kdc));
            proxy.retarget(broken.address());
            cut_and_await_refusals(&client, &proxy);
            await_reason(&client, failure, words);

            let error = refused(at_port(proxy.address().port()).sasl(alice(kdc)));
            assert!(matches!(error, Error::AuthFailed { .. }), "{error}");

            proxy.retarget(server.address());
            assert_recovers(&client, "sasl:alice");
        }
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn silent_kdc_is_named_instead_of_the_lost_connection() {
    const NAME: &str = test_name!("silent_kdc_is_named_instead_of_the_lost_connection");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        let proxy = Proxy::start(server.address());
        kdc.kinit("bob");
        let client = connect(&proxy, Sasl::kerberos());
        let states = client.subscribe().expect("open");
        // This drops the ticket for the server, so the next connection needs the KDC.
        kdc.kinit("bob");
        kdc.pause();
        proxy.cut();
        await_state(&states, SessionState::Disconnected);
        await_reason(&client, ConnectFailure::Unreachable, "the KDC may not be answering");
        kdc.resume();
        assert_recovers(&client, "sasl:bob");
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn outdated_key_without_preauthentication_spares_the_kdc() {
    const NAME: &str = test_name!("outdated_key_without_preauthentication_spares_the_kdc");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        kdc.new_key("bob", &kdc.keytab("elsewhere"));
        let before = kdc.logins();
        let bob = Sasl::kerberos().keytab("bob", kdc.keytab("bob"));
        let client = builder(&server).sasl(bob).start().expect("starts");
        await_reason(&client, ConnectFailure::Ticket, "may be out of date");
        let first_attempt = kdc.logins() - before;
        // Several rounds of attempts, within the first backoff of 30 s.
        client.wait_connected(Duration::from_secs(3)).expect_err("no ticket");
        assert_eq!(kdc.logins() - before, first_attempt);
        kdc.new_key("bob", &kdc.keytab("bob"));
        assert_recovers(&client, "sasl:bob");
    });
}
