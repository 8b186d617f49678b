use std::net::{TcpListener, TcpStream as Blocking};
use std::sync::Arc;
use std::thread;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::*;
use crate::io::net::transport::Transport;
use crate::security::tls::settings::{Tls, Verify};
use crate::security::tls::source::Source;
use crate::session::hosts::Host;

type Server = StreamOwned<ServerConnection, Blocking>;

/// A client that has sent nothing yet.
pub(crate) fn client(socket: TcpStream) -> Stream {
    let tls = Tls::new().verify(Verify::Pinned(vec![FINGERPRINT.parse().unwrap()]));
    let source = Source::new(tls).unwrap();
    Stream::new(socket, source.session(&Host::default(), UnbufferedClientConnection::new).unwrap())
}

/// A client and a server that have completed their handshake.
pub(crate) fn connected() -> (Stream, Server) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = Blocking::connect(listener.local_addr().unwrap()).unwrap();
    socket.set_nonblocking(true).unwrap();
    let mut client = client(TcpStream::from_std(socket));
    let server = thread::spawn(move || {
        let key = PrivateKeyDer::from_pem_slice(KEY.as_bytes()).unwrap();
        let certificate = CertificateDer::from_pem_slice(CERTIFICATE.as_bytes()).unwrap();
        // Deprecated for its lack of post-quantum algorithms.
        #[allow(deprecated)]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .unwrap();
        let (mut socket, _) = listener.accept().unwrap();
        let mut session = ServerConnection::new(Arc::new(config)).unwrap();
        session.complete_io(&mut socket).unwrap();
        StreamOwned::new(session, socket)
    });
    while !client.handshake().unwrap() {
        thread::yield_now();
    }
    (client, server.join().unwrap())
}

/// Waits for data, and reads what fits into `into`.
fn read(client: &mut Stream, into: &mut [u8]) -> usize {
    loop {
        match client.read(into) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::yield_now(),
            read => return read.unwrap(),
        }
    }
}

#[test]
fn short_read_leaves_nothing_even_of_what_came_since_the_last_one() {
    let (mut client, mut server) = connected();
    server.write_all(b"first").unwrap();
    let mut all = [0; 100];
    assert_eq!(read(&mut client, &mut all[..1]), 1);
    server.write_all(b"later").unwrap();
    // The poll reports it now, and not again.
    while client.socket.peek(&mut [0]).is_err() {
        thread::yield_now();
    }
    let n = read(&mut client, &mut all[1..]);
    assert_eq!(&all[..1 + n], b"firstlater");
}

/// Sends data and the stream's end in one write. The end is a `close_notify`, or a forged record.
fn send_last(server: &mut Server, is_forged: bool) {
    server.conn.writer().write_all(b"last").unwrap();
    if !is_forged {
        server.conn.send_close_notify();
    }
    let mut bytes = Vec::new();
    server.conn.write_tls(&mut bytes).unwrap();
    if is_forged {
        bytes.extend([23, 3, 3, 0, 32].iter().chain(&[0; 32]));
    }
    server.sock.write_all(&bytes).unwrap();
}

#[test]
fn data_comes_before_close_notify_or_the_error_behind_it() {
    for (is_forged, end) in [(false, Ok(0)), (true, Err(ErrorKind::InvalidData))] {
        let (mut client, mut server) = connected();
        send_last(&mut server, is_forged);
        assert_eq!(read(&mut client, &mut [0; 100]), 4);
        assert_eq!(client.read(&mut [0; 100]).map_err(|error| error.kind()), end);
    }
}

#[test]
fn alert_of_the_server_is_the_result_of_every_later_read() {
    let (mut client, mut server) = connected();
    client.socket.write_all(&[[23, 3, 3, 0, 32].as_slice(), &[0; 32]].concat()).unwrap();
    server.read(&mut [0]).unwrap_err();
    let mut read = || client.read(&mut [0; 100]).unwrap_err().kind();
    while read() == ErrorKind::WouldBlock {
        thread::yield_now();
    }
    assert_eq!(read(), ErrorKind::InvalidData);
}

#[test]
#[cfg(unix)]
fn server_that_always_has_more_but_no_data_does_not_keep_the_thread() {
    use std::os::fd::AsFd;
    let (mut client, mut server) = connected();
    // With a blocking socket, each read yields something: one byte of a record of 16 KiB.
    Blocking::from(client.socket.as_fd().try_clone_to_owned().unwrap())
        .set_nonblocking(false)
        .unwrap();
    server.sock.set_nodelay(true).unwrap();
    thread::spawn(move || {
        for byte in [23, 3, 3, 64, 0].into_iter().chain([0; 16_000]) {
            server.sock.write_all(&[byte]).ok()?;
            thread::sleep(std::time::Duration::from_micros(500));
        }
        Some(())
    });
    assert_eq!(
        client.read(&mut [0; 100]).map_err(|error| error.kind()),
        Err(ErrorKind::Interrupted)
    );
}

#[test]
fn reset_ends_the_handshake_at_once() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = Blocking::connect(listener.local_addr().unwrap()).unwrap();
    // The server has not read the whole ClientHello, so the system resets the connection.
    let server = thread::spawn(move || listener.accept().unwrap().0.read_exact(&mut [0]).unwrap());
    // The socket blocks, so one call sees the reset.
    let error = client(TcpStream::from_std(socket)).handshake().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    server.join().unwrap();
}

#[test]
fn write_keeps_the_data_that_was_not_read_yet() {
    let (mut client, mut server) = connected();
    server.conn.writer().write_all(b"one").unwrap();
    server.write_all(b"two").unwrap();
    let mut all = [0; 100];
    assert_eq!(read(&mut client, &mut all[..1]), 1);
    client.write(b"request", &mut 0).unwrap();
    let n = client.read(&mut all[1..]).unwrap();
    assert_eq!(&all[..1 + n], b"onetwo");
}

#[test]
fn full_socket_takes_only_a_part_and_a_closed_one_fails() {
    let (mut client, _server) = connected();
    let bytes = vec![0; 32 << 20];
    let mut taken = 0;
    client.write(&bytes, &mut taken).unwrap();
    assert!(client.has_unflushed() && taken < bytes.len());
    assert!(client.encrypted_record_count >= (taken / MAX_RECORD_DATA) as u64);
    client.socket.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(client.write(&[], &mut 0).unwrap_err().kind(), ErrorKind::BrokenPipe);
    let transport = Transport::Tls(Box::new(client));
    assert!(transport.has_unflushed() && transport.is_tls());
}

#[test]
fn read_takes_everything_that_the_socket_has() {
    let (mut client, mut server) = connected();
    let mut all = vec![0; 2 * MIN_READ_SPACE];
    server.conn.writer().write_all(&all[..MIN_READ_SPACE + 1]).unwrap();
    let sent = server.conn.write_tls(&mut server.sock).unwrap();
    while client.socket.peek(&mut all).unwrap_or(0) < sent {
        thread::yield_now();
    }
    assert_eq!(client.read(&mut all).unwrap(), MIN_READ_SPACE + 1);
}

#[test]
fn queue_that_is_never_empty_keeps_its_order_and_its_size() {
    let mut queue = ByteQueue::default();
    let mut first = [0; 10];
    queue.push(&[0; 10]);
    for n in 1..100 {
        queue.push(&[n; 10]);
        assert_eq!((queue.pop(&mut first), first), (10, [n - 1; 10]));
    }
    assert_eq!(queue.bytes.len(), 20);
}

/// A certificate and its key for this test only.
const FINGERPRINT: &str = "5E:B5:89:1A:06:6C:34:58:10:62:8E:C9:8F:39:31:27:78:0F:E7:FF:FC:7B:09:BB:B4:D3:FE:87:E2:9F:D7:FC";
const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\n\
    MIIBbDCCARKgAwIBAgIUVcA0IGbRRWrZ+b+oQ54DPAH++GwwCgYIKoZIzj0EAwIw\n\
    DDEKMAgGA1UEAwwBdDAgFw0yNjEyMjQxMjExMDhaGA8yMTI2MTEzMDEyMTEwOFow\n\
    DDEKMAgGA1UEAwwBdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABHkygAFWY+RX\n\
    NzhRtRlYUj0px2OuV0zTn8lAspIttWu3yv/RAQW8qEo4ckHy35FmmEBBFww0Jge9\n\
    ElE5r6FfIYGjUDBOMB0GA1UdDgQWBBTrLnRkfN1FQLzBlps9qPzoNmdVcTAfBgNV\n\
    HSMEGDAWgBTrLnRkfN1FQLzBlps9qPzoNmdVcTAMBgNVHRMBAf8EAjAAMAoGCCqG\n\
    SM49BAMCA0gAMEUCIBpLa70RQhAgPKlpfUzgkWAmvUDnxF9MH7gC4BeOQ3fOAiEA\n\
    zJspN4OOdlPn9zELVLpwD+JQpLCZMaeTce02ELtVn2Y=\n\
    -----END CERTIFICATE-----";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\n\
    MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgUY0yZO3xVBmZafds\n\
    laZGKz6QqTsMK3RfD3HCUMb8iE+hRANCAAR5MoABVmPkVzc4UbUZWFI9KcdjrldM\n\
    05/JQLKSLbVrt8r/0QEFvKhKOHJB8t+RZphAQRcMNCYHvRJROa+hXyGB\n\
    -----END PRIVATE KEY-----";
