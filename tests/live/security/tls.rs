//! TLS connections: versions, ports, slow lines, and servers that change.

use std::fs;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use zookeeper_blocking::{
    ClientBuilder, ConnectFailure, CreateMode, Error, SessionState, Tls, TlsVersion,
};

use super::{at_port, builder, builder_at, provider, reconnected, refused, trusting};
use crate::fixtures::clients::{await_state, patience};
use crate::support::certificates::certificates;
use crate::support::proxy::{Proxy, Way};
use crate::support::scripted::Scripted;
use crate::support::server::{Ensemble, Node, Options, Server, temporary_directory};
use crate::support::wait::eventually;

/// All nodes by the name in their certificates, in this order.
fn hosts<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> String {
    let hosts = nodes.into_iter().map(|node| format!("localhost:{}", node.port()));
    hosts.collect::<Vec<_>>().join(",")
}

/// Sessions that outlast the restart of a server on a busy machine.
fn long_sessions(options: Options) -> Options {
    options.config("maxSessionTimeout=60000")
}

const MINUTE: Duration = Duration::from_secs(60);

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn session_moves_between_servers_of_tls_1_2_and_1_3() {
    let options = long_sessions(Options::new().tls().both_tls_versions());
    let ensemble = Ensemble::with(3, &options);
    let nodes = ensemble.nodes();
    for (node, version) in nodes.iter().zip(["TLSv1.2", "TLSv1.3"]) {
        node.config(&format!("ssl.enabledProtocols={version}"));
        node.restart();
    }
    let client = builder_at(&hosts(&nodes[..2])).tls(trusting()).session_timeout(MINUTE);
    let client = client.connect().expect("either version");
    let (id, states) = (client.session_id(), client.subscribe().expect("open"));
    let is_at = |node: &&Node| {
        let connections = node.four_letter("cons").expect("serves");
        connections.contains(&format!("sid={id:#x}"))
    };
    // To the other version, and back.
    for _ in 0..2 {
        let node = nodes.iter().find(is_at).expect("connected");
        reconnected(&states, || node.kill());
        assert_eq!(client.session_id(), id);
        node.restart();
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn versions_without_one_in_common_are_named() {
    for (options, version) in [
        (Options::new().tls().only_tls_1_2(), TlsVersion::V1_3),
        (Options::new().tls().only_tls_1_3(), TlsVersion::V1_2),
    ] {
        let server = Server::with(&options);
        let error = refused(builder(&server).tls(trusting().versions(&[version])));
        let Error::Connect { tried, .. } = &error else { panic!("{error}") };
        assert_eq!(tried[0].failure, ConnectFailure::Tls, "{error}");
        assert!(tried[0].why.contains("no TLS version or cipher in common"), "{error}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificates_of_the_servers_and_their_ca_are_replaced_one_by_one() {
    let all = certificates();
    let both = temporary_directory().join("both.pem");
    let text = [&all.ca, &all.other_ca].map(|ca| fs::read_to_string(ca).expect("ours"));
    fs::write(&both, text.concat()).expect("our own directory");

    let ensemble = Ensemble::with(3, &long_sessions(Options::new().tls()));
    let at = hosts(ensemble.nodes());
    let client = builder_at(&at).tls(Tls::new().ca_file(&both)).session_timeout(MINUTE);
    let client = client.connect().expect("the old certificates");
    let id = client.session_id();
    client.create("/own", b"", CreateMode::Ephemeral).expect("an empty ensemble");
    for node in ensemble.nodes() {
        let new = all.server_other_ca.both.display();
        node.config(&format!("ssl.keyStore.location={new}"));
        node.restart();
        eventually("the client has a server", patience(), || client.exists("/own").is_ok());
    }
    let own = client.exists("/own").expect("connected").expect("the session lives");
    assert_eq!((client.session_id(), own.ephemeral_owner), (id, id));
    let new = builder_at(&at).tls(Tls::new().ca_file(&all.other_ca));
    new.connect().expect("the new certificates");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn tls_and_plain_ports_mixed_up_are_named() {
    let secured = Server::with(&Options::new().tls().tls_port());
    fails_with("the port may require TLS", || builder(&secured));
    let plain = Server::start();
    fails_with("this may not be a TLS port", || builder(&plain).tls(trusting()));
    // ClickHouse Keeper says why: an alert, whose first bytes are no length of a frame.
    let keeper = Scripted::start(|_, peer| {
        peer.read_connect();
        peer.raw(b"\x15\x03\x03\x00\x02\x02\x46");
        peer.close();
    });
    fails_with("the port requires TLS", || builder_at(&keeper.connect_string()));
}

/// Waits until a `connect`, which keeps trying, fails with this reason.
#[track_caller]
fn fails_with(reason: &str, builder: impl Fn() -> ClientBuilder) {
    eventually(reason, patience(), || {
        let error = builder().connect_timeout(Duration::from_secs(2)).connect();
        let error = error.expect_err("mixed up").to_string();
        eprintln!("{error}");
        error.contains(reason)
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn read_only_client_finds_the_other_servers_by_tls() {
    let options = Options::new().tls().tls_port().config("localSessionsEnabled=true");
    let options = options.config("localSessionsUpgradingEnabled=true");
    let ensemble = Ensemble::with(3, &options);
    let nodes = ensemble.nodes();
    nodes[0].kill();
    nodes[1].kill();
    eventually("the third is read-only", Duration::from_secs(30), || {
        nodes[2].four_letter("isro").is_ok_and(|text| text == "ro")
    });
    let client = builder_at(&hosts(nodes)).tls(trusting()).read_only(true);
    let client = client.connect().expect("serves reads");
    assert_eq!(client.state(), SessionState::ReadOnly);
    let states = client.subscribe().expect("open");
    nodes[0].launch();
    await_state(&states, SessionState::Connected);
    client.create("/a", b"", CreateMode::Persistent).expect("read-write");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn verifier_that_blocks_delays_no_deadline() {
    let server = Server::with(&Options::new().tls());
    let (verifier, release) = Slow::new();
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has all")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    let client = builder(&server).tls(Tls::from_rustls(config)).start().expect("starts");
    let late = client.with_timeout(Duration::from_millis(200)).exists("/").expect_err("blocked");
    assert!(matches!(late, Error::Timeout { sent: false, .. }), "{late}");
    release.send(()).expect("it waits");
    client.with_timeout(patience()).exists("/").expect("goes on");
}

/// Checks certificates as usual, once the test lets it.
#[derive(Debug)]
struct Slow {
    usual: Arc<WebPkiServerVerifier>,
    receiver: Mutex<std::sync::mpsc::Receiver<()>>,
}

impl Slow {
    fn new() -> (Self, Sender<()>) {
        let mut roots = RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(&certificates().ca).expect("PEM");
        roots.add(ca).expect("a CA");
        let provider = provider();
        let usual = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
        let (release, receiver) = channel();
        let usual = usual.build().expect("a CA is there");
        (Self { usual, receiver: Mutex::new(receiver) }, release)
    }
}

impl ServerCertVerifier for Slow {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        // Later ones, when the test is over, do not wait.
        let _ = self.receiver.lock().expect("no panic in here").recv();
        self.usual.verify_server_cert(certificate, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn session_outlives_an_answer_that_takes_longer_than_its_timeout() {
    let server = Server::with(&Options::new().tls());
    let proxy = Proxy::start(server.address());
    let connect = |port| at_port(port).tls(trusting());
    let data = vec![7; 1_000_000];
    let witness = connect(server.port()).connect().expect("serves");
    witness.create("/large", data.clone(), CreateMode::Persistent).expect("an empty server");
    let timeout = Duration::from_secs(10);
    let client = connect(proxy.address().port()).session_timeout(timeout).connect();
    let client = client.expect("serves");
    client.create("/own", b"", CreateMode::Ephemeral).expect("an empty server");
    let id = client.session_id();
    // 80 KB a second at most.
    proxy.trickle(Way::ToClient, 4_000, Duration::from_millis(50));
    let start = Instant::now();
    let (read, _) = client.with_timeout(3 * MINUTE).get_data("/large").expect("slow, but alive");
    assert_eq!(read.len(), data.len());
    assert!(start.elapsed() > timeout + timeout / 5, "not slow: {:?}", start.elapsed());
    assert!(client.exists("/own").expect("connected").is_some());
    assert_eq!((client.session_id(), proxy.counts().connections), (id, 1));
}
