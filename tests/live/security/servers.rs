//! Tests of the test servers with TLS, and of the test certificates. They do not use the library,
//! but `openssl` and raw bytes.

use std::process::Command;

use crate::support::certificates::{Identity, certificates, keytool_certificate};
use crate::support::server::{Ensemble, Node, Options, Server};

/// Sends `srvr` over TLS. `Ok` has the server's answer, `Err` what openssl says.
fn srvr(node: &Node, options: &[&str], identity: Option<&Identity>) -> Result<String, String> {
    let ca = certificates().ca.display();
    let port = node.port();
    let script = format!(
        "echo srvr | timeout 120 openssl s_client -connect 127.0.0.1:{port} -CAfile {ca} \
            -verify_return_error -ign_eof \"$@\" 2>&1"
    );
    let mut command = Command::new("bash");
    command.args(["-c", &script, "srvr"]).args(options);
    if let Some(identity) = identity {
        command.arg("-cert").arg(&identity.certificate).arg("-key").arg(&identity.key);
    }
    let output = command.output().expect("bash");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if said.contains("Mode: ") { Ok(said) } else { Err(said) }
}

#[track_caller]
fn refuses(said: &Result<String, String>, reason: &str) {
    let said = said.as_ref().expect_err("refused");
    assert!(said.contains(reason), "not {reason:?}:\n{said}");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn tls_server_speaks_one_version_of_tls_and_plain_at_one_port() {
    let server = Server::with(&Options::new().tls());
    let said = srvr(&server, &["-verify_hostname", "zk.test"], None).expect("a good certificate");
    // By default 1.2 up to 3.9.1, then 1.3.
    let version = if server.version() < (3, 9) { "TLSv1.2" } else { "TLSv1.3" };
    assert!(said.contains(&format!("Protocol  : {version}")), "{said}");
    assert_eq!(server.mode().as_deref(), Some("standalone"));
    server.raw().create("/a", b"", 0).expect("an empty server");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn mtls_server_wants_a_good_certificate() {
    let server = Server::with(&Options::new().mtls());
    let all = certificates();
    srvr(&server, &[], Some(&all.client)).expect("a good certificate");
    srvr(&server, &[], Some(&all.client_renewed)).expect("a good certificate");
    refuses(&srvr(&server, &[], None), "bad certificate");
    for bad in [&all.client_expired, &all.client_for_servers, &all.client_other_ca] {
        refuses(&srvr(&server, &[], Some(bad)), "certificate unknown");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_that_would_like_a_certificate_serves_without() {
    let server = Server::with(&Options::new().mtls().client_auth("want"));
    srvr(&server, &[], Some(&certificates().client)).expect("a good certificate");
    srvr(&server, &[], None).expect("none is wanted");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn servers_speak_one_version_of_tls_or_both() {
    let (old, new) = ("-tls1_2", "-tls1_3");
    let server = Server::with(&Options::new().tls().only_tls_1_2());
    srvr(&server, &[old], None).expect("1.2");
    refuses(&srvr(&server, &[new], None), "alert protocol version");
    let server = Server::with(&Options::new().tls().only_tls_1_3());
    srvr(&server, &[new], None).expect("1.3");
    refuses(&srvr(&server, &[old], None), "alert");
    let server = Server::with(&Options::new().tls().both_tls_versions());
    srvr(&server, &[old], None).expect("1.2");
    srvr(&server, &[new], None).expect("1.3");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn tls_port_speaks_nothing_else() {
    let server = Server::with(&Options::new().tls().tls_port());
    srvr(&server, &[], None).expect("TLS");
    assert_eq!(server.mode().as_deref(), Some("standalone"), "at the other port");
    server.raw().create("/a", b"", 0).expect("at the other port");
    use std::io::{Read, Write};
    let mut plain = std::net::TcpStream::connect(server.address()).expect("listens");
    plain.write_all(b"srvr").expect("takes it");
    assert_eq!(plain.read(&mut [0]).expect("closed"), 0);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificates_are_as_good_and_as_bad_as_their_names_say() {
    let all = certificates();
    let crl = all.crl.to_str().expect("text");
    let (server, client) = ("sslserver", "sslclient");
    let named = |name| vec!["-verify_hostname", name];
    for (identity, purpose, options, reason) in [
        (&all.server, server, named("zk.test"), ""),
        (&all.server, client, vec![], "certificate purpose"),
        (&all.server_common_name, server, vec![], ""),
        (&all.server_expired, server, vec![], "certificate has expired"),
        (&all.server_forged, server, vec![], "unable to get local issuer certificate"),
        (&all.server_other_ca, server, vec![], "unable to get local issuer certificate"),
        (&all.server_revoked, server, vec![], ""),
        (&all.server_revoked, server, vec!["-crl_check", "-CRLfile", crl], "certificate revoked"),
        (&all.server_self_signed, server, vec![], "self-signed certificate"),
        (&all.server_underscore, server, named("zk_1"), ""),
        (&all.server_underscore, server, named("localhost"), "hostname mismatch"),
        (&all.server_wrong_name, server, named("localhost"), "hostname mismatch"),
        (keytool_certificate(), server, vec![], "self-signed certificate"),
        (&all.client, client, vec![], ""),
        (&all.client_expired, client, vec![], "certificate has expired"),
        (&all.client_for_servers, client, vec![], "certificate purpose"),
        (&all.client_other_ca, client, vec![], "unable to get local issuer certificate"),
        (&all.client_renewed, client, vec![], ""),
    ] {
        let mut command = Command::new("openssl");
        command.args(["verify", "-purpose", purpose, "-CAfile"]).arg(&all.ca).args(&options);
        let output = command.arg(&identity.certificate).output().expect("openssl");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), reason.is_empty(), "{identity:?} {options:?}: {said}");
        assert!(said.contains(reason), "{identity:?} {options:?}: {said}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn ensemble_speaks_tls_too() {
    for options in [Options::new().mtls(), Options::new().mtls().tls_port()] {
        let ensemble = Ensemble::with(3, &options);
        for node in ensemble.nodes() {
            srvr(node, &[], Some(&certificates().client)).expect("a good certificate");
        }
    }
}
