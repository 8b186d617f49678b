//! Queues and fleets at a path that `x509` and `sasl` entries protect.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use zookeeper_blocking::{Acl, Client, Permissions, Sasl, Tls, op};

use super::{builder, provider, with_identity};
use crate::fixtures::protection::{Case, Naming, Parties, all_cases, assert_protected};
use crate::support::certificates::certificates;
use crate::support::server::{Options, Server};

/// The settings of a program that gives rustls its certificate itself.
fn own_configuration() -> Tls {
    let all = certificates();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&all.ca).expect("ours")).expect("a CA");
    let chain = vec![CertificateDer::from_pem_file(&all.client.certificate).expect("ours")];
    let key = PrivateKeyDer::from_pem_file(&all.client.key).expect("ours");
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has all")
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key);
    Tls::from_rustls(config.expect("a pair"))
}

/// Returns the 30 cases in which no program names an ACL of its own accord.
fn inheriting_cases() -> Vec<Case> {
    all_cases().into_iter().filter(|case| case.naming == Naming::Inherited).collect()
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificate_from_a_rustls_configuration_protects_each_case() {
    let server = Server::with(&Options::new().mtls());
    let connect = |tls| builder(&server).tls(tls).connect().expect("a good certificate");
    let parties = Parties {
        acl: vec![Acl::x509("CN=client", Permissions::ALL)],
        operator: connect(with_identity(&certificates().client)),
        producer: connect(own_configuration()),
        worker: &|| connect(own_configuration()),
        stranger: Some(connect(with_identity(&certificates().client_renewed))),
    };
    assert_protected(&parties, &inheriting_cases());
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn sasl_users_protect_each_case() {
    let server = Server::with(&Options::new().sasl());
    let connect = |user: &str| -> Client {
        let sasl = Sasl::digest(user, format!("{user}-secret"));
        builder(&server).sasl(sasl).connect().expect("a good password")
    };
    let parties = Parties {
        acl: vec![
            Acl::sasl("alice", Permissions::ALL),
            Acl::sasl("bob", "cdr".parse().expect("legal")),
        ],
        operator: connect("alice"),
        producer: connect("alice"),
        worker: &|| connect("bob"),
        stranger: Some(builder(&server).connect().expect("serves")),
    };
    assert_protected(&parties, &inheriting_cases());
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn error_names_the_certificate_of_a_rustls_configuration() {
    let server = Server::with(&Options::new().mtls());
    let client = builder(&server).tls(own_configuration()).connect().expect("a good certificate");
    let closed = op::Create::new("/closed").acl([Acl::x509("CN=other", Permissions::ALL)]);
    client.call(closed).expect("new");
    let error = client.get_data("/closed").expect_err("not allowed");
    assert!(error.to_string().contains("as x509"), "{error}");
}
