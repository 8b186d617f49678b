//! TLS with a server that misbehaves as real servers rarely do.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS12;
use rustls::{
    CipherSuiteCommon, ClientConfig, HandshakeKind, RootCertStore, ServerConfig, ServerConnection,
    StreamOwned, SupportedCipherSuite, Tls12CipherSuite,
};
use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::{Client, ClientBuilder, Error, Tls, TlsVersion, Version, op as ops};

use crate::fixtures::{States, eventually_says, hurried, soon};
use crate::support::certificates::{Identity, certificates};
use crate::support::ports::{self, SilentPort};
use crate::support::scripted::reply;
use crate::support::wait::scaled;
use crate::support::wire::{ConnectRequest, ConnectResponse, In, Out, Stat, op, read_frame, xid};

/// The server's end of a connection.
pub(crate) struct Peer {
    pub(crate) stream: StreamOwned<ServerConnection, TcpStream>,
}

/// Accepts connections, and runs `script` for each, with its number from 0.
pub(crate) fn serve(
    count: usize,
    script: impl Fn(usize, &mut Peer) + Send + 'static,
) -> (String, JoinHandle<()>) {
    let listener = ports::listen();
    let at = format!("localhost:{}", ports::port_of(&listener));
    let config = server_config();
    let server = thread::spawn(move || {
        for number in 0..count {
            let (socket, _) = listener.accept().expect("a client");
            socket.set_nodelay(true).expect("a socket");
            socket.set_read_timeout(Some(scaled(Duration::from_secs(20)))).expect("a socket");
            let session = ServerConnection::new(config.clone()).expect("a valid configuration");
            script(number, &mut Peer { stream: StreamOwned::new(session, socket) });
        }
    });
    (at, server)
}

fn server_config() -> Arc<ServerConfig> {
    config_with(&certificates().server)
}

pub(crate) fn config_with(own: &Identity) -> Arc<ServerConfig> {
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_file_iter(&own.certificate).expect("a file").collect();
    let key = PrivateKeyDer::from_pem_file(&own.key).expect("a key");
    // Deprecated for its lack of post-quantum algorithms, which no server of ZooKeeper has.
    #[allow(deprecated)]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let key = provider.key_provider.load_private_key(key).expect("a key");
    // Unlike `with_single_cert`, this also takes a certificate that rustls cannot parse.
    let shown = SingleCertAndKey::from(CertifiedKey::new(chain.expect("certificates"), key));
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("known versions")
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(shown));
    Arc::new(config)
}

impl Peer {
    pub(crate) fn handshake(&mut self) {
        let request = ConnectRequest::decode(&self.read().expect("a connect request"));
        let session = ConnectResponse::new(7, request.timeout_ms).encode();
        self.write(&Out::new().buffer(&session).0);
        // Each client sends a ping or an empty multi_read with its connect request.
        let first = self.read().expect("a request");
        let mut first = In(&first);
        let (xid, op) = (first.i32(), first.i32());
        if op == op::PING {
            return self.write(&answer(xid));
        }
        let end = Out::new().i32(-1).bool(true).i32(-1).0;
        self.write(&Out::new().buffer(&reply(xid, 0, 0, &end)).0);
    }

    fn read(&mut self) -> Option<Vec<u8>> {
        read_frame(&mut self.stream).ok().flatten()
    }

    /// Returns the xid of the next request that is no ping.
    pub(crate) fn request(&mut self) -> Option<i32> {
        loop {
            let frame = self.read()?;
            let mut from = In(&frame);
            let (xid, op) = (from.i32(), from.i32());
            if op != op::PING {
                return Some(xid);
            }
            self.write(&answer(xid::PING));
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("the client reads");
        self.stream.flush().expect("the client reads");
    }
}

/// A reply without a body.
pub(crate) fn answer(xid: i32) -> Vec<u8> {
    Out::new().buffer(&Out::new().i32(xid).i64(7).i32(0).0).0
}

pub(crate) fn tls() -> Tls {
    Tls::new().ca_file(&certificates().ca)
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn error_says_what_is_wrong_with_the_files() {
    let all = certificates();
    let listener = ports::listen();
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    let refusal = |certificate, key| {
        let tls = Tls::new().identity_files(certificate, key);
        hurried(&at).tls(tls).start().expect_err("they cannot be used").to_string()
    };
    let swapped = refusal(&all.client.key, &all.client.certificate);
    assert!(swapped.contains("contains no certificate"), "{swapped}");
    let mixed = refusal(&all.client.certificate, &all.server.key);
    assert!(mixed.contains("the private key is not that of the certificate"), "{mixed}");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn many_answers_in_one_record_arrive_at_once() {
    const COUNT: usize = 300;
    let (at, server) = serve(1, |_, peer| {
        peer.handshake();
        let xids: Vec<i32> = (0..COUNT).map(|_| peer.request().expect("a request")).collect();
        let answers: Vec<u8> = xids.into_iter().flat_map(answer).collect();
        assert!(answers.len() < 16 * 1024, "one record");
        peer.write(&answers);
        // Nothing more arrives that could make the client look, not even the reply to a ping.
        while peer.read().is_some() {}
    });
    let client = hurried(&at).tls(tls()).connect().expect("connects");
    let start = Instant::now();
    let pending: Vec<_> =
        (0..COUNT).map(|_| client.submit(ops::Delete::new("/a")).expect("queued")).collect();
    for answer in pending {
        answer.wait().expect("answered");
    }
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
    drop(client);
    server.join().expect("served");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn values_of_all_sizes_pass_unchanged() {
    // A record has up to 16 KiB.
    const SIZES: [usize; 8] = [0, 1, 5_000, 16_300, 16_384, 16_500, 70_001, 900_000];
    fn value(size: usize) -> Vec<u8> {
        (0..=250).cycle().take(size).collect()
    }
    for version in [TlsVersion::V1_2, TlsVersion::V1_3] {
        let (at, server) = serve(1, |_, peer| {
            peer.handshake();
            while let Some(frame) = peer.read() {
                let mut from = In(&frame);
                let (xid, op) = (from.i32(), from.i32());
                if !matches!(op, op::GET_DATA | op::SET_DATA) {
                    peer.write(&answer(xid));
                    continue;
                }
                let size = from.string()[1..].parse().expect("a size");
                let reply = Out::new().i32(xid).i64(7).i32(0);
                let reply = if op == op::GET_DATA {
                    reply.buffer(&value(size))
                } else {
                    assert!(from.buffer() == Some(&value(size)), "{size} bytes");
                    reply
                };
                peer.write(&Out::new().buffer(&reply.stat(&Stat::default()).0).0);
            }
        });
        let client = hurried(&at).tls(tls().versions(&[version])).connect().expect("connects");
        for size in SIZES {
            let path = format!("/{size}");
            client.set_data(&path, value(size), Version::Any).expect("answered");
            let (read, _) = client.get_data(&path).expect("answered");
            assert!(read == value(size), "{version:?}: {size} bytes");
        }
        drop(client);
        server.join().expect("served");
    }
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn end_of_a_large_request_needs_no_other_call() {
    let (at, server) = serve(1, |_, peer| {
        peer.handshake();
        // Meanwhile the socket fills up.
        thread::sleep(Duration::from_secs(1));
        while let Some(xid) = peer.request() {
            peer.write(&answer(xid));
        }
    });
    let client = hurried(&at).tls(tls()).connect().expect("connects");
    let start = Instant::now();
    let create = ops::Create::new("/a").data(vec![7; 900_000]);
    let error = client.submit(create).expect("queued").wait().expect_err("an empty body");
    // The answer came: this server has no path in it.
    assert!(matches!(error, Error::Protocol { .. }), "{error}");
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
    drop(client);
    server.join().expect("served");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn what_a_server_received_before_it_hung_up_is_not_sent_again() {
    const ROUNDS: usize = 5;
    let (received, all) = channel();
    let (at, server) = serve(2 * ROUNDS, move |number, peer| {
        peer.handshake();
        while let Some(frame) = peer.read() {
            let mut from = In(&frame);
            let (xid, op) = (from.i32(), from.i32());
            if op != op::SET_DATA {
                peer.write(&answer(xid));
                continue;
            }
            received.send((number, from.string())).expect("the test goes on");
            if number % 2 == 0 {
                // Its process ends, while the client is still writing the next request.
                return;
            }
            peer.write(
                &Out::new().buffer(&reply(xid, 8, 0, &Out::new().stat(&Stat::default()).0)).0,
            );
        }
    });
    for round in 0..ROUNDS {
        let builder = hurried(&at).tls(tls()).max_request(64 << 20);
        let client = builder.start().expect("starts");
        // They wait for the connection, and so are written together.
        let set = |path, len| client.submit(ops::SetData::new(path, vec![7; len])).expect("queued");
        let (small, large) = (set("/small", 10), set("/large", 32 << 20));
        let error = small.wait().expect_err("not answered");
        assert!(matches!(error, Error::ConnectionLoss { sent: true, .. }), "{error:?}");
        large.wait().expect("sent again, since the server cannot have read it");
        client.close().expect("answered");
        let received: Vec<_> = all.try_iter().collect();
        let expected = [(2 * round, "/small".to_owned()), (2 * round + 1, "/large".to_owned())];
        assert_eq!(received, expected);
    }
    server.join().expect("served");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn records_without_data_are_not_the_end() {
    let (at, server) = serve(1, |_, peer| {
        peer.handshake();
        while let Some(xid) = peer.request() {
            peer.stream.conn.refresh_traffic_keys().expect("TLS 1.3");
            peer.stream.flush().expect("the client reads");
            thread::sleep(Duration::from_millis(20));
            peer.write(&answer(xid));
        }
    });
    let (builder, mut states) = States::of(hurried(&at).tls(tls()));
    let client = builder.connect().expect("connects");
    for _ in 0..5 {
        client.delete("/a", Version::Any).expect("answered");
    }
    assert_eq!(states.seen(), [Connected]);
    drop(client);
    server.join().expect("served");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn end_is_noticed_at_once_with_and_without_a_goodbye() {
    for says_goodbye in [true, false] {
        let (at, server) = serve(2, move |number, peer| {
            peer.handshake();
            if number == 0 {
                peer.request();
                if says_goodbye {
                    peer.stream.conn.send_close_notify();
                    peer.stream.flush().expect("the client reads");
                }
                return peer.stream.sock.shutdown(Shutdown::Both).expect("a socket");
            }
            while peer.request().is_some() {}
        });
        let (builder, mut states) = States::of(hurried(&at).tls(tls()));
        let client = builder.connect().expect("connects");
        let pending = client.submit(ops::GetData::new("/a")).expect("queued");
        let start = Instant::now();
        let error = pending.wait().expect_err("cut");
        assert!(matches!(error, Error::ConnectionLoss { .. }), "{error}");
        let noticed = states.wait_for(Disconnected) - start;
        assert!(noticed < soon(), "goodbye {says_goodbye}: {noticed:?}");
        states.wait_for(Connected);
        drop(client);
        server.join().expect("served");
    }
}

/// A configuration for TLS 1.2, whose keys serve for `records` records instead of 16 million.
pub(crate) fn short_lived_keys(records: u64) -> ClientConfig {
    #[allow(deprecated)]
    let mut provider = rustls::crypto::ring::default_provider();
    let suites = provider.cipher_suites.into_iter().filter_map(|suite| match suite {
        SupportedCipherSuite::Tls12(suite) => {
            let common = CipherSuiteCommon { confidentiality_limit: records, ..suite.common };
            let &Tls12CipherSuite { prf_provider, kx, sign, aead_alg, .. } = suite;
            let suite = Tls12CipherSuite { common, prf_provider, kx, sign, aead_alg };
            Some(SupportedCipherSuite::Tls12(Box::leak(Box::new(suite))))
        }
        SupportedCipherSuite::Tls13(_) => None,
    });
    provider.cipher_suites = suites.collect();
    let mut roots = RootCertStore::empty();
    let ca = CertificateDer::from_pem_file(&certificates().ca).expect("a file");
    roots.add(ca).expect("a certificate");
    ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&TLS12])
        .expect("a known version")
        .with_root_certificates(roots)
        .with_no_client_auth()
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn connection_whose_keys_are_used_up_is_replaced_without_a_loss() {
    const RECORDS: u64 = 200;
    let (connected, connections) = channel();
    // It waits for further clients until the process ends.
    let (at, _server) = serve(usize::MAX, move |_, peer| {
        peer.handshake();
        connected.send(()).expect("the test goes on");
        while let Some(xid) = peer.request() {
            // So there is nearly always a request in flight.
            thread::sleep(Duration::from_millis(1));
            peer.write(&answer(xid));
        }
    });
    let client = hurried(&at).tls(Tls::from_rustls(short_lived_keys(RECORDS)));
    let client = client.connect().expect("connects");
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..RECORDS {
                    let start = Instant::now();
                    let deleted = client.delete("/a", Version::Any);
                    // The client waits a second for the replies on the connection that it leaves.
                    assert!(
                        deleted.is_ok() || start.elapsed() >= Duration::from_secs(1),
                        "{deleted:?}"
                    );
                }
            });
        }
    });
    assert!(connections.try_iter().count() > 1, "the keys were never used up");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn hosts_whose_handshake_never_ends_hold_nobody_up() {
    // One accepts nothing, one accepts and is silent, and one sends a byte now and then.
    let full = SilentPort::new();
    let silent = ports::listen();
    let slow = ports::listen();
    let (silent_port, slow_port) = (ports::port_of(&silent), ports::port_of(&slow));
    thread::spawn(move || {
        let mut sockets = Vec::new();
        while let Ok((socket, _)) = silent.accept() {
            sockets.push(socket);
        }
    });
    thread::spawn(move || {
        while let Ok((mut socket, _)) = slow.accept() {
            thread::spawn(move || {
                // The start of a ServerHello.
                for byte in [22, 3, 3, 0, 90, 2, 0, 0, 86, 3, 3].into_iter().cycle() {
                    if socket.write_all(&[byte]).is_err() {
                        return;
                    }
                    thread::sleep(Duration::from_millis(500));
                }
            });
        }
    });
    let hung = format!("{},127.0.0.1:{silent_port},127.0.0.1:{slow_port}", full.address());

    let (good, server) = serve(1, |_, peer| {
        peer.handshake();
        while peer.request().is_some() {}
    });
    let start = Instant::now();
    let client = hurried(&format!("{hung},{good}")).tls(tls()).connect().expect("connects");
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
    drop(client);
    server.join().expect("served");

    let client = hurried(&hung).tls(tls()).start().expect("starts");
    thread::sleep(Duration::from_millis(500));
    let start = Instant::now();
    let _ = client.close();
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn port_that_speaks_the_other_protocol_is_named() {
    // A client with TLS at a port without: it closes the connection, or answers something else.
    for answer in [&b""[..], b"HTTP/1.1 400 Bad Request\r\n\r\n"] {
        eventually_says(
            &refused(answer, |builder| builder.tls(tls())),
            "this may not be a TLS port",
        );
    }
    // A client without TLS at a port with: Java closes the connection, ClickHouse Keeper sends an
    // alert.
    eventually_says(&refused(b"", |builder| builder), "the port may require TLS");
    let alert = b"\x15\x03\x03\x00\x02\x02\x46";
    eventually_says(&refused(alert, |builder| builder), "the port requires TLS");
}

/// Starts a client whose server reads something, answers this, and closes.
fn refused(answer: &'static [u8], settings: impl FnOnce(ClientBuilder) -> ClientBuilder) -> Client {
    let listener = ports::listen();
    let at = format!("localhost:{}", ports::port_of(&listener));
    thread::spawn(move || {
        while let Ok((mut socket, _)) = listener.accept() {
            let _ = socket.read(&mut [0; 4096]);
            let _ = socket.write_all(answer);
            let _ = socket.shutdown(Shutdown::Write);
            let _ = socket.read_to_end(&mut Vec::new());
        }
    });
    settings(hurried(&at)).start().expect("starts")
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn handshake_that_takes_a_server_long_is_not_begun_again() {
    let listener = ports::listen();
    let at = format!("localhost:{}", ports::port_of(&listener));
    let config = server_config();
    let server = thread::spawn(move || {
        let (socket, _) = listener.accept().expect("a client");
        // Longer than an address may take to accept a connection.
        thread::sleep(Duration::from_millis(5_500));
        let session = ServerConnection::new(config).expect("a valid configuration");
        let mut peer = Peer { stream: StreamOwned::new(session, socket) };
        peer.handshake();
        while let Some(xid) = peer.request() {
            peer.write(&answer(xid));
        }
        listener.set_nonblocking(true).expect("a socket");
        assert!(listener.accept().is_err(), "a second connection");
    });
    let client = hurried(&at).tls(tls()).connect().expect("after one handshake");
    client.exists("/").ok();
    client.close().expect("answered");
    server.join().expect("one connection");
}

/// A resumed session keeps its client certificate, even after that has expired.
#[test]
#[ignore = "needs openssl; use scripts/test"]
fn only_a_client_without_a_certificate_resumes_sessions() {
    let own = &certificates().client;
    let of_caller = {
        let mut config = short_lived_keys(1 << 20);
        let chain = vec![CertificateDer::from_pem_file(&own.certificate).expect("a certificate")];
        let key = PrivateKeyDer::from_pem_file(&own.key).expect("a key");
        let key = CertifiedKey::from_der(chain, key, config.crypto_provider()).expect("a pair");
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(key));
        Tls::from_rustls(config)
    };
    let mut cases = vec![(of_caller, false)];
    for version in [TlsVersion::V1_2, TlsVersion::V1_3] {
        let tls = tls().versions(&[version]);
        cases.push((tls.clone().identity_files(&own.certificate, &own.key), false));
        cases.push((tls, true));
    }
    for (tls, resumes) in cases {
        let (report, kinds) = channel();
        let (at, server) = serve(2, move |_, peer| {
            peer.handshake();
            report.send(peer.stream.conn.handshake_kind()).expect("the test waits");
        });
        let _client = hurried(&at).tls(tls.clone()).start().expect("starts");
        server.join().expect("two connections");
        let is_resumed = kinds.iter().last() == Some(Some(HandshakeKind::Resumed));
        assert_eq!(is_resumed, resumes, "{tls:?}");
    }
}
