//! Which certificates of a server are accepted, and what the errors say about the others.

use std::fs;
use std::sync::mpsc::channel;
use std::thread;

use rustls::{ServerConnection, StreamOwned};
use zookeeper_blocking::{ConnectFailure, Error, Tls, Verify};

use crate::fixtures::{hurried, soon};
use crate::support::certificates::{Identity, certificates};
use crate::support::ports;
use crate::tls::{Peer, config_with, short_lived_keys, tls};

/// Connects to a server with this certificate. Returns why the client has refused it, if it has.
fn refusal(server: &Identity, tls: Tls) -> Option<String> {
    let (listener, config) = (ports::listen(), config_with(server));
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    let (report, reports) = channel();
    thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let mut session = ServerConnection::new(config.clone()).expect("valid");
            if let Err(error) = session.complete_io(&mut socket) {
                let _ = report.send(error.to_string());
                continue;
            }
            let mut peer = Peer { stream: StreamOwned::new(session, socket) };
            peer.handshake();
            peer.request();
            return;
        }
    });
    match hurried(&at).tls(tls).connect() {
        Ok(_) => None,
        Err(Error::Connect { tried, .. }) => {
            let report = reports.recv_timeout(soon()).expect("a handshake");
            assert!(report.contains("alert"), "the server gets the reason: {report}");
            assert_eq!(tried[0].failure, ConnectFailure::ServerCertificate);
            Some(tried[0].to_string())
        }
        Err(other) => panic!("{other}"),
    }
}

fn pinned(server: &Identity) -> Tls {
    Tls::new().verify(Verify::Pinned(vec![server.fingerprint().parse().expect("a fingerprint")]))
}

#[test]
fn error_says_what_is_wrong_with_the_certificate() {
    let all = certificates();
    let cases = [
        (&all.server_other_ca, tls(), "not signed by a trusted CA"),
        (&all.server_other_ca, tls().verify(Verify::CaOnly), "not signed by a trusted CA"),
        (&all.server_other_ca, tls().ca_file(&all.other_ca).crl_file(&all.crl), "does not cover"),
        (&all.server_common_name, tls(), "by its common name"),
        (&all.server_wrong_name, tls(), "add the name"),
        (&all.server_revoked, tls().crl_file(&all.crl), "is revoked"),
        (&all.server_self_signed, tls(), "is that of a CA"),
        (&all.server_forged, tls(), "has a wrong signature"),
        (&all.server_expired, tls(), "expired"),
        (&all.server, pinned(&all.server_self_signed), "not among the pinned ones"),
    ];
    thread::scope(|scope| {
        for (server, tls, words) in cases {
            scope.spawn(move || {
                let why = refusal(server, tls).expect(words);
                assert!(why.contains(words), "{why}");
            });
        }
    });
}

#[test]
fn certificate_is_accepted_by_its_ca_or_its_fingerprint() {
    let all = certificates();
    assert_eq!(refusal(&all.server, Tls::new().ca_pem(fs::read(&all.ca).expect("a file"))), None);
    assert_eq!(refusal(&all.server_wrong_name, tls().verify(Verify::CaOnly)), None);
    assert_eq!(refusal(&all.server_self_signed, pinned(&all.server_self_signed)), None);
}

#[test]
fn secure_scheme_never_leads_to_a_plain_connection() {
    let listeners = [ports::listen(), ports::listen()];
    let [one, two] = listeners.each_ref().map(|at| format!("127.0.0.1:{}", ports::port_of(at)));
    let plain = hurried(&one).start().expect("starts");
    assert!(matches!(plain.set_hosts(&format!("zks://{two}")), Err(Error::Invalid { .. })));
    let secure = hurried(&format!("zks://{one}")).start().expect("the system has CAs");
    secure.set_hosts(&format!("zks://{two}")).expect("it has TLS");
}

#[test]
fn settings_that_would_have_no_effect_are_refused() {
    let all = certificates();
    let ca = fs::read_to_string(&all.ca).expect("a file");
    let broken = format!("{ca}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    let own = || Tls::from_rustls(short_lived_keys(100));
    let listener = ports::listen();
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    for (tls, words) in [
        (tls().ca_pem(broken), "1 of 2 CAs cannot be used"),
        (tls().ca_file("/no/such/file"), "/no/such/file: No such file"),
        (tls().identity_pem(ca), "contains no private key"),
        (own().ca_file(&all.ca), "cannot be combined"),
        (own().identity_pem(""), "cannot be combined"),
        (own().verify(Verify::CaOnly), "cannot be combined"),
        (own().crl_file(&all.crl), "cannot be combined"),
        (own().versions(&[]), "cannot be combined"),
    ] {
        let why = hurried(&at).tls(tls).start().expect_err(words).to_string();
        assert!(why.contains(words), "{why}");
    }
}
