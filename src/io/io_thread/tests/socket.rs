//! Turns with a real socket, whose other end the test holds.

use std::io::Write as _;
use std::net::{Shutdown, TcpListener, TcpStream};

use super::*;
use crate::io::net::transport::DialProgress;
use crate::security::Prepared;

/// A client whose session is established, and the server's end of its connection.
pub(super) fn connected() -> (Fixture, TcpStream) {
    let mut fixture = Fixture::connected();
    fixture.wrote();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let token = Token(1);
    let registry = fixture.io.poll.registry();
    let mut transport =
        Transport::dial(address, &mut Prepared::default(), registry, token).unwrap();
    let (server, _) = listener.accept().unwrap();
    assert_eq!(transport.advance().unwrap(), DialProgress::Ready);
    fixture.io.connection = Some(ServerConnection {
        token,
        host: Host::default(),
        transport,
        frames: FrameBuffer::new(1 << 20),
        writable: true,
        readable: false,
        is_read_closed: false,
        leaving: None,
    });
    (fixture, server)
}

fn socket(fixture: &Fixture) -> &mio::net::TcpStream {
    match &fixture.io.connection.as_ref().unwrap().transport {
        Transport::Plain(socket) => socket,
        #[cfg(feature = "tls-no-provider")]
        Transport::Tls(stream) => stream.socket(),
    }
}

#[test]
fn small_requests_do_not_wait_for_each_other() {
    let (fixture, _server) = connected();
    assert!(socket(&fixture).nodelay().unwrap());
}

#[test]
fn password_of_the_session_does_not_stay_in_the_read_buffer() {
    let (mut fixture, mut server) = connected();
    fixture.io.machine.disconnected(&mut fixture.io.effects);
    fixture.io.machine.connected(fixture.now, TIMEOUT);
    let answer = ConnectResponse {
        timeout_ms: 8_000,
        session_id: 7,
        password: vec![0x5a; 16],
        read_only: None,
    };
    let mut bytes = Vec::new();
    let start = frame::begin_frame(&mut bytes);
    answer.encode(&mut bytes);
    frame::end_frame(&mut bytes, start);
    server.write_all(&bytes).unwrap();
    while !fixture.io.machine.is_serving() {
        fixture.io.connection.as_mut().unwrap().readable = true;
        fixture.io.read_socket(fixture.now);
    }
    assert!(!fixture.io.connection.as_mut().unwrap().frames.space().contains(&0x5a));
}

#[test]
fn reply_that_the_poll_has_not_reported_is_read_before_the_connection_is_closed() {
    let (mut fixture, mut server) = connected();
    let answered = fixture.submit(5);
    fixture.iterate();
    fixture.io.write(fixture.now);
    // Length, xid, zxid and code.
    server.write_all([16, 1, 0, 5, 0].map(i32::to_be_bytes).as_flattened()).unwrap();
    while socket(&fixture).peek(&mut [0]).is_err() {
        std::thread::yield_now();
    }
    socket(&fixture).shutdown(Shutdown::Write).unwrap();
    let unsent = fixture.submit(5);
    fixture.iterate();
    fixture.io.write(fixture.now);
    assert!(fixture.io.connection.is_none());
    assert!(matches!(answered.try_take(), Some(Outcome::Reply(_))));
    assert!(!unsent.is_done(), "it waits for the next connection");
}

#[test]
fn socket_that_accepts_nothing_is_kept_and_left_alone() {
    let (mut fixture, _server) = connected();
    let _large = fixture.submit(16 << 20);
    fixture.iterate();
    for _ in 0..20 {
        fixture.io.write(fixture.now);
        assert!(!std::mem::replace(&mut fixture.io.connection.as_mut().unwrap().writable, true));
    }
}

#[test]
fn server_is_left_at_once_or_after_a_second_without_the_replies() {
    let (mut fixture, _server) = connected();
    fixture.io.leave("a test", fixture.now);
    assert!(fixture.io.connection.is_none());

    let (mut fixture, _server) = connected();
    let slot = fixture.submit(5);
    fixture.iterate();
    fixture.io.write(fixture.now);
    fixture.io.leave("a test", fixture.now);
    fixture.pass(ms(999));
    assert!(!slot.is_done());
    fixture.pass(ms(1));
    assert_eq!(failure(&slot), Some(Failure::ConnectionLoss { sent: true }));
}

/// A client whose first attempt has been prepared. The test holds the result back, as a disk that
/// hangs would.
#[cfg(feature = "tls")]
fn preparing(listener: &TcpListener) -> (Fixture, Command) {
    use crate::security::tls::settings::{Tls, Verify};
    use crate::security::tls::source::Source;

    let host = Host { name: "127.0.0.1".into(), port: listener.local_addr().unwrap().port() };
    let tls = Tls::new().ca_file("ca.pem").verify(Verify::Pinned(Vec::new()));
    let mut fixture = Fixture::with(|setup| {
        setup.hosts = HostList::new(vec![host], false, fastrand::Rng::with_seed(1));
        setup.security.tls = Some(Arc::new(Source::new(tls).unwrap()));
    });
    fixture.io.dialer.search.begin(fixture.now);
    fixture.iterate();
    let prepared = fixture.io.queue.recv_timeout(ms(60_000)).unwrap();
    (fixture, prepared)
}

#[test]
#[cfg(feature = "tls")]
fn next_attempt_fails_while_a_recent_preparation_is_running() {
    let (mut fixture, _prepared) = preparing(&TcpListener::bind("127.0.0.1:0").unwrap());
    fixture.io.dialer.search.on_dial_failed(1, "ended by the test", fixture.now);
    for _ in 0..2 {
        fixture.now += ms(1_000);
        fixture.io.tick(fixture.now);
    }
    assert!(fixture.io.dialer.search.failed_hosts()[0].why.contains("still being fetched"));
    assert!(fixture.io.queue.recv_timeout(ms(50)).is_err(), "a second preparation");
}

#[test]
#[cfg(feature = "tls")]
fn slow_preparation_is_waited_for_until_its_time_limit() {
    use crate::session::search::DIAL_TIMEOUT;

    for (seconds, is_in_time) in [(60, true), (150, false)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (mut fixture, prepared) = preparing(&listener);
        for _ in 0..seconds {
            fixture.now += ms(1_000);
            fixture.io.tick(fixture.now);
        }
        let tried = fixture.io.dialer.search.failed_hosts();
        assert!(tried[0].why.contains("still being fetched"), "{tried:?}");
        let second = fixture.io.queue.recv_timeout(ms(if is_in_time { 50 } else { 60_000 }));
        assert_eq!(second.is_err(), is_in_time, "a second one follows only after the time limit");
        fixture.io.on_command(prepared, fixture.now);
        assert_eq!(
            fixture.io.dialer.search.failed_hosts()[0].why == "still connecting",
            is_in_time
        );
        listener.set_nonblocking(!is_in_time).unwrap();
        assert_eq!(listener.accept().is_ok(), is_in_time);
        fixture.pass(DIAL_TIMEOUT);
        assert!(!fixture.io.dialer.search.is_dialing(1), "the connection has the usual time");
    }
}

#[test]
#[cfg(feature = "tls")]
fn request_that_tls_took_before_an_error_is_not_sent_again() {
    let (mut fixture, _) = connected();
    let (stream, _server) = crate::security::tls::stream::tests::connected();
    stream.socket().shutdown(Shutdown::Write).unwrap();
    fixture.io.connection.as_mut().unwrap().transport = Transport::Tls(Box::new(stream));
    let slot = fixture.submit(5);
    fixture.iterate();
    fixture.io.write(fixture.now);
    assert_eq!(failure(&slot), Some(Failure::ConnectionLoss { sent: true }));
}
