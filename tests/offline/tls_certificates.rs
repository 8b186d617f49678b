//! Which certificates of a server are accepted, and what the errors say about the others.

use std::fs;
use std::sync::mpsc::channel;
use std::thread;

use rustls::{ServerConnection, StreamOwned};
use zookeeper_blocking::{ClientBuilder, ConnectFailure, Error, Tls, Verify};

use crate::fixtures::{hurried, soon};
use crate::support::certificates::{Identity, certificates, chain_with, run};
use crate::support::ports;
use crate::support::server::temporary_directory;
use crate::tls::{Peer, config_with, short_lived_keys, tls};

/// Connects to a server with this certificate. Returns why the client has refused it, if it has.
pub(crate) fn refusal(server: &Identity, tls: Tls) -> Option<String> {
    refusal_with(server, |builder| builder.tls(tls))
}

fn refusal_with(
    server: &Identity,
    configure: impl FnOnce(ClientBuilder) -> ClientBuilder,
) -> Option<String> {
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
    match configure(hurried(&at)).connect() {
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
#[ignore = "needs openssl; use scripts/test"]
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
#[ignore = "needs openssl; use scripts/test"]
fn error_says_which_part_of_a_chain_cannot_be_verified() {
    let directory = r"-config <(printf '%s\n' '[req]' x509_extensions=ca '[ca]' \
        basicConstraints=CA:true 'nameConstraints=permitted;dirName:name' '[name]' CN=server)";
    for (ca_options, server_options, words) in [
        ("-pkeyopt ec_paramgen_curve:P-521", "", "P-521"),
        ("", "-sha512", "ECDSA with SHA-512"),
        ("", "-addext certificatePolicies=critical,1.2.3.4", "a critical extension"),
        (directory, "", "constraint on directory names"),
        ("-addext 'nameConstraints=permitted;DNS:elsewhere.test'", "", "name constraints"),
    ] {
        let (ca, server) = chain_with(ca_options, server_options);
        let why = refusal(&server, Tls::new().ca_file(ca)).expect(words);
        assert!(why.contains(words) && !why.contains("Other"), "{words}: {why}");
    }
    let (ca, server) = chain_with("", "");
    assert_eq!(refusal(&server, Tls::new().ca_file(ca)), None);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn certificate_is_accepted_by_its_ca_or_its_fingerprint() {
    let all = certificates();
    assert_eq!(refusal(&all.server, Tls::new().ca_pem(fs::read(&all.ca).expect("a file"))), None);
    assert_eq!(refusal(&all.server_wrong_name, tls().verify(Verify::CaOnly)), None);
    assert_eq!(refusal(&all.server_self_signed, pinned(&all.server_self_signed)), None);
}

/// Returns a new certificate for 127.0.0.1 that is its own issuer, and is marked as a CA. `period`
/// has options of `openssl ca`.
fn self_signed(period: &str) -> Identity {
    let home = temporary_directory();
    let script = format!(
        r"
        printf '%s\n' '[ca]' default_ca=own '[own]' database=issued new_certs_dir=. rand_serial=yes \
            default_md=sha256 policy=names '[names]' commonName=supplied >config
        printf '%s\n' basicConstraints=critical,CA:true subjectAltName=IP:127.0.0.1 >extensions
        touch issued
        openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own -keyout key -out csr
        openssl ca -config config -batch -notext -selfsign -keyfile key -extfile extensions {period} \
            -in csr -out crt
        cat crt key >pem
        "
    );
    run(&home, &script);
    Identity { certificate: home.join("crt"), key: home.join("key"), both: home.join("pem") }
}

fn given(server: &Identity) -> Tls {
    Tls::new().ca_file(&server.certificate)
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn certificate_that_is_itself_given_as_a_ca_is_accepted() {
    let all = certificates();
    let own = self_signed("-days 2");
    assert_eq!(refusal(&own, given(&own)), None);
    assert_eq!(refusal(&all.server, given(&all.server)), None, "its issuer is not given");
    // These are the settings of the C library. The certificate is for `localhost` only.
    let for_any_name = given(&all.server_self_signed).verify(Verify::CaOnly);
    assert_eq!(refusal(&all.server_self_signed, for_any_name), None);
}

#[cfg(all(feature = "sasl", feature = "gssapi"))]
#[test]
#[ignore = "needs openssl; use scripts/test"]
fn self_signed_server_in_the_trust_store_of_a_java_client_is_accepted() {
    let own = self_signed("-days 2");
    let properties = temporary_directory().join("client.properties");
    let store = own.certificate.display();
    let text = format!("zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location={store}");
    fs::write(&properties, text).expect("our own directory");
    let configure = |builder: ClientBuilder| builder.java_config(properties, "").expect("valid");
    assert_eq!(refusal_with(&own, configure), None);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn given_certificate_needs_its_period_and_its_name_and_admits_no_other_certificate() {
    let all = certificates();
    let own = self_signed("-days 2");
    let namesake = self_signed("-days 2");
    let expired = self_signed("-startdate 20200101000000Z -enddate 20210101000000Z");
    let any_name = |server| given(server).verify(Verify::CaOnly);
    for (server, tls, words) in [
        (&expired, any_name(&expired), "expired"),
        (&all.server_expired, any_name(&all.server_expired), "expired"),
        (&all.server_self_signed, given(&all.server_self_signed), "add the name"),
        (&all.server_wrong_name, given(&all.server_wrong_name), "add the name"),
        (&namesake, any_name(&own), "is that of a CA"),
        (&all.server_wrong_name, any_name(&all.server), "not signed by a trusted CA"),
        (&own, given(&own).crl_file(&all.crl), "no revocation list"),
        (&all.server_revoked, any_name(&all.server_revoked).crl_file(&all.crl), "not signed"),
    ] {
        let why = refusal(server, tls).expect(words);
        assert!(why.contains(words), "{words}: {why}");
    }
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn given_certificate_needs_the_purpose_of_a_server_whoever_has_issued_it() {
    // The unknown issuer has the same subject, so the certificate looks like its own issuer.
    let issue = |is_ca: bool, usages: &str| {
        let home = temporary_directory();
        let script = format!(
            r"
            new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own'
            printf '%s\n' basicConstraints=CA:{is_ca} subjectAltName=IP:127.0.0.1 \
                extendedKeyUsage={usages} >extensions
            openssl req -x509 $new -keyout ca.key -out ca.crt
            openssl req $new -keyout key -out csr
            openssl x509 -req -in csr -CA ca.crt -CAkey ca.key -extfile extensions -out crt
            cat crt key >pem
            "
        );
        run(&home, &script);
        Identity { certificate: home.join("crt"), key: home.join("key"), both: home.join("pem") }
    };
    for (is_ca, words) in [(true, "lacks serverAuth"), (false, "server authentication")] {
        let for_both = issue(is_ca, "clientAuth,serverAuth");
        assert_eq!(refusal(&for_both, given(&for_both)), None);
        for usages in ["clientAuth", "critical,clientAuth"] {
            let for_clients = issue(is_ca, usages);
            let why = refusal(&for_clients, given(&for_clients).verify(Verify::CaOnly));
            assert!(why.as_ref().is_some_and(|why| why.contains(words)), "{why:?}");
        }
    }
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
#[ignore = "needs openssl; use scripts/test"]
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
