//! Bad certificates of servers and clients: which are refused, and what the error says.

use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, ServerConnection};
use zookeeper_blocking::{ConnectFailure, Error, Tls, TlsVersion, Verify};

use super::{builder, builder_at, identities, provider, refused, trusting, with_identity};
use crate::fixtures::clients::patience;
use crate::support::certificates::{Identity, certificates, chain_with, keytool_certificate};
use crate::support::ports;
use crate::support::process::{alone_with, preloaded, test_name};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

/// The only host's reason.
#[track_caller]
fn reason(error: &Error) -> (ConnectFailure, &str) {
    match error {
        Error::Connect { tried, .. } if tried.len() == 1 => (tried[0].failure, &tried[0].why),
        other => panic!("{other}"),
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn refused_client_certificate_is_named_in_both_versions() {
    let all = certificates();
    let why = "the server does not accept the client's certificate";
    let cases = [
        (None, "the server requires a client certificate: see `Tls::identity_files`"),
        (Some(&all.client_expired), why),
        (Some(&all.client_other_ca), why),
        (Some(&all.client_for_servers), why),
    ];
    for options in [Options::new().mtls().only_tls_1_2(), Options::new().mtls().only_tls_1_3()] {
        let server = Server::with(&options);
        for (identity, expected) in &cases {
            let tls = identity.map_or_else(trusting, with_identity);
            let error = refused(builder(&server).tls(tls));
            let (failure, why) = reason(&error);
            assert_eq!(failure, ConnectFailure::ClientCertificate, "{identity:?}: {why}");
            assert!(why.starts_with(expected), "{identity:?}: {why}");
        }
        let client =
            builder(&server).tls(with_identity(&all.client)).connect().expect("a good one");
        assert_eq!(identities(&client), ["x509:CN=client"]);
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn name_with_an_underscore_is_checked_but_not_sent() {
    const NAME: &str = test_name!("name_with_an_underscore_is_checked_but_not_sent");
    // The name of a service in Docker. No resolver of the test machine knows it.
    const RESOLVER: &str = r#"
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <netdb.h>
        #include <string.h>
        int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                        struct addrinfo **result) {
            int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **) =
                dlsym(RTLD_NEXT, "getaddrinfo");
            int known = node && (!strcmp(node, "zk_1") || !strcmp(node, "zk_2"));
            return next(known ? "127.0.0.1" : node, service, hints, result);
        }
    "#;
    alone_with(
        NAME,
        || vec![preloaded(RESOLVER)],
        || {
            let options = Options::new().tls().identity(&certificates().server_underscore);
            let server = Server::with(&options);
            let named = |name| builder_at(&format!("{name}:{}", server.port())).tls(trusting());
            named("zk_1").connect().expect("its name");
            let error = refused(named("zk_2"));
            assert_eq!(reason(&error).0, ConnectFailure::ServerCertificate, "{error}");
        },
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificates_without_a_name_or_a_ca_are_told_apart_and_can_be_pinned() {
    let all = certificates();
    let java = "Java accepts such a certificate by its common name";
    let openssl = "the server's certificate is that of a CA, as `openssl req -x509` makes it";
    for (identity, ca, expected) in [
        (&all.server_common_name, &all.ca, Some(java)),
        (&all.server_self_signed, &all.ca, Some(openssl)),
        (&all.server_self_signed, &all.server_self_signed.certificate, None),
        (keytool_certificate(), &keytool_certificate().certificate, None),
    ] {
        let server = Server::with(&Options::new().tls().identity(identity));
        let trusted = builder(&server).tls(Tls::new().ca_file(ca));
        match expected {
            None => drop(trusted.connect().expect("it is trusted itself")),
            Some(expected) => {
                let error = refused(trusted);
                let (failure, why) = reason(&error);
                assert_eq!(failure, ConnectFailure::ServerCertificate, "{why}");
                assert!(why.contains(expected), "{why}");
            }
        }
        let pinned = pinned(identity);
        builder(&server).tls(pinned).connect().expect("whatever is in it");
    }
}

/// Java does not send a chain whose algorithms the client has not offered. It sends only an alert, or
/// with 3.8.0 and TLS 1.3 nothing at all.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn chain_that_the_provider_cannot_verify_is_named() {
    let (ca, identity) = chain_with("-pkeyopt ec_paramgen_curve:P-521", "-sha512");
    let server = Server::with(&Options::new().tls().both_tls_versions().identity(&identity));
    for version in [TlsVersion::V1_2, TlsVersion::V1_3] {
        let tls = Tls::new().ca_file(&ca).versions(&[version]);
        let client = builder(&server).tls(tls).start().expect("starts");
        eventually("the error names the algorithms", 3 * patience(), || {
            let error = client.wait_connected(Duration::from_millis(100)).expect_err("refused");
            error.to_string().contains("P-521, and ECDSA with SHA-512")
        });
    }
}

fn pinned(identity: &Identity) -> Tls {
    let fingerprint = identity.fingerprint().parse().expect("as openssl prints it");
    Tls::new().verify(Verify::Pinned(vec![fingerprint]))
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn only_the_name_may_be_wrong_if_the_name_is_not_checked() {
    let all = certificates();
    let tls = || trusting().crl_file(&all.crl).verify(Verify::CaOnly);
    // 127.0.0.1 is in none of these certificates, so that each bad one has two faults.
    let by_address = |server: &Server| builder_at(&server.connect_string());
    for (identity, expected) in [
        (&all.server_wrong_name, "add the name to the certificate"),
        (&all.server_common_name, "Issue it again with a subjectAltName"),
    ] {
        let server = Server::with(&Options::new().tls().identity(identity));
        let error = refused(by_address(&server).tls(trusting()));
        let (failure, why) = reason(&error);
        assert_eq!(failure, ConnectFailure::ServerCertificate, "{why}");
        assert!(why.contains(expected), "{why}");
        by_address(&server).tls(tls()).connect().expect("only the name is wrong");
    }
    for (identity, expected) in [
        (&all.server_other_ca, "not signed by a trusted ca"),
        (&all.server_forged, "signature"),
        (&all.server_expired, "expired"),
        (&all.server_revoked, "revoked"),
        // A client of the same CA must not pose as a server.
        (&all.client, "key usage"),
    ] {
        let server = Server::with(&Options::new().tls().identity(identity));
        let error = refused(by_address(&server).tls(tls()));
        let (failure, why) = reason(&error);
        assert_eq!(failure, ConnectFailure::ServerCertificate, "{identity:?}: {why}");
        assert!(why.to_lowercase().contains(expected), "{identity:?}: {why}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn pinned_certificate_without_its_key_is_refused() {
    let all = certificates();
    let read = |identity: &Identity| {
        let certificate = CertificateDer::from_pem_file(&identity.certificate).expect("PEM");
        (certificate, PrivateKeyDer::from_pem_file(&identity.key).expect("PEM"))
    };
    let (certificate, own_key) = read(&all.server_wrong_name);
    let (_, other_key) = read(&all.server_expired);
    let provider = provider();
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        for (key, has_own_key) in [(&own_key, true), (&other_key, false)] {
            let key = provider.key_provider.load_private_key(key.clone_key()).expect("P-256");
            // Unlike rustls' usual ways to a configuration, this one does not compare the two.
            let shown = SingleCertAndKey::from(CertifiedKey::new(vec![certificate.clone()], key));
            let config = ServerConfig::builder_with_provider(provider.clone())
                .with_protocol_versions(&[version])
                .expect("a version")
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(shown));
            let listener = ports::listen();
            let at = format!("localhost:{}", ports::port_of(&listener));
            let shaken = thread::spawn(move || shakes_hands(&listener, config));
            let client = builder_at(&at).tls(pinned(&all.server_wrong_name)).start();
            let _client = client.expect("starts without a server");
            assert_eq!(shaken.join().expect("no panic"), has_own_key, "{version:?}");
        }
    }
}

/// Whether the first client accepts this server.
fn shakes_hands(listener: &TcpListener, config: ServerConfig) -> bool {
    let (mut socket, _) = listener.accept().expect("a client");
    let mut session = ServerConnection::new(Arc::new(config)).expect("a configuration");
    while session.is_handshaking() {
        if session.complete_io(&mut socket).is_err() {
            return false;
        }
    }
    true
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificates_that_are_all_bad_fail_connect_at_once_and_one_good_one_is_enough() {
    let all = certificates();
    let show = |identity| Server::with(&Options::new().tls().identity(identity));
    let bad = [show(&all.server_other_ca), show(&all.server_expired)];
    let good = show(&all.server);
    let hosts = |servers: &[&Server]| {
        let hosts: Vec<_> = servers.iter().map(|s| format!("localhost:{}", s.port())).collect();
        builder_at(&hosts.join(",")).shuffle(false).tls(trusting())
    };
    let error = refused(hosts(&[&bad[0], &bad[1]]));
    let Error::Connect { tried, .. } = &error else { panic!("{error}") };
    assert_eq!(tried.len(), 2, "{error}");
    hosts(&[&bad[0], &bad[1], &good]).connect().expect("the third is good");
}
