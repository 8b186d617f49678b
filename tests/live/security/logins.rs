//! Tests of the test servers that require a login, and of the KDC. They do not use the library, but
//! the client of `support/raw.rs` and Kerberos' own programs.

use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::kerberos::with_kdc;
use crate::support::process::test_name;
use crate::support::server::{Ensemble, Options, Server};
use crate::support::wire::{code, op};

/// The server closes the connection after it.
const SESSION_CLOSED_REQUIRE_SASL_AUTH: i32 = -124;

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn sasl_server_takes_good_passwords_and_nobody() {
    let server = Server::with(&Options::new().sasl());
    let mut raw = server.raw();
    assert_eq!(raw.log_in("alice", "alice-secret"), Ok(()));
    assert_eq!(raw.who_am_i(), ["sasl:alice", "ip:127.0.0.1"]);
    assert_eq!(server.raw().log_in("alice", "wrong"), Err(code::AUTH_FAILED));
    assert_eq!(server.raw().who_am_i(), ["ip:127.0.0.1"]);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn users_may_be_given_and_changed() {
    let users = [("pässwörd", "zoë"), ("zoë", "pässwörd€"), ("αβγ", "δ")];
    let server = Server::with(&Options::new().users(&users));
    for (user, password) in users {
        assert_eq!(server.raw().log_in(user, password), Ok(()), "{user}");
    }
    assert_eq!(server.raw().log_in("alice", "alice-secret"), Err(code::AUTH_FAILED));
    server.users(&[("alice", "new")]);
    server.restart();
    assert_eq!(server.raw().log_in("alice", "new"), Ok(()));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_may_require_a_login() {
    let server = Server::with(&Options::new().sasl().login_required());
    let refused = server.raw().call(op::PING, &[]).expect("an answer");
    assert_eq!(refused.err, SESSION_CLOSED_REQUIRE_SASL_AUTH);
    let refused = server.raw().log_in("alice", "wrong");
    assert_eq!(refused, Err(SESSION_CLOSED_REQUIRE_SASL_AUTH));
    let mut raw = server.raw();
    assert_eq!(raw.log_in("bob", "bob-secret"), Ok(()));
    raw.create("/a", b"", 0).expect("logged in");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_may_go_on_after_a_failed_login() {
    let server = Server::with(&Options::new().sasl().failed_logins_allowed());
    let mut raw = server.raw();
    assert_eq!(raw.log_in("alice", "wrong"), Err(0));
    assert_eq!(raw.who_am_i(), ["ip:127.0.0.1"]);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn one_server_of_three_may_have_other_passwords() {
    let ensemble = Ensemble::with(3, &Options::new().mtls().sasl());
    let odd = &ensemble.nodes()[1];
    odd.users(&[("alice", "old")]);
    odd.restart();
    for node in ensemble.nodes() {
        let is_odd = node.id() == odd.id();
        let expected = if is_odd { Err(code::AUTH_FAILED) } else { Ok(()) };
        assert_eq!(node.raw().log_in("alice", "alice-secret"), expected, "server {}", node.id());
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn kdc_gives_tickets_for_the_server_and_can_be_silent_or_gone() {
    const NAME: &str = test_name!("kdc_gives_tickets_for_the_server_and_can_be_silent_or_gone");
    // The service's ticket is what a client gets before it talks to a server.
    let ticket = |seconds| {
        let mut command = Command::new("timeout");
        command.args([seconds, "kvno", "zookeeper/localhost"]);
        command.output().expect("of krb5-user").status.code()
    };
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        // The first token of Kerberos is the client's; an empty one is an error, but one of SASL.
        assert_eq!(server.raw().sasl(b""), Err(code::AUTH_FAILED));

        kdc.kinit("alice");
        kdc.pause();
        let start = Instant::now();
        assert_eq!(ticket("2"), Some(124), "silent");
        assert!(start.elapsed() >= Duration::from_secs(2));
        kdc.resume();
        assert_eq!(ticket("60"), Some(0));

        kdc.kinit("bob");
        kdc.stop();
        assert_eq!(ticket("60"), Some(1), "gone");
        kdc.restart();
        assert_eq!(ticket("60"), Some(0));
    });
}
