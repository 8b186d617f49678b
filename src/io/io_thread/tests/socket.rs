//! Turns with a real socket, whose other end the test holds.

use std::io::Write as _;
use std::net::{Shutdown, TcpListener, TcpStream};

use super::*;
use crate::io::net::transport::Progress;
use crate::security::Prepared;

/// A client whose session is established, and the server's end of its connection.
fn connected() -> (Bench, TcpStream) {
    let mut bench = Bench::connected();
    bench.wrote();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let token = Token(1);
    let registry = bench.io.poll.registry();
    let mut transport =
        Transport::dial(address, &mut Prepared::default(), registry, token).unwrap();
    let (server, _) = listener.accept().unwrap();
    assert_eq!(transport.advance().unwrap(), Progress::Ready);
    bench.io.connection = Some(Connection {
        token,
        host: Host::default(),
        transport,
        frames: FrameBuffer::new(1 << 20),
        writable: true,
        readable: false,
        at_end: false,
        leaving: None,
    });
    (bench, server)
}

fn socket(bench: &Bench) -> &mio::net::TcpStream {
    match &bench.io.connection.as_ref().unwrap().transport {
        Transport::Plain(socket) => socket,
        #[cfg(feature = "tls")]
        Transport::Tls(stream) => stream.socket(),
    }
}

#[test]
fn small_requests_do_not_wait_for_each_other() {
    let (bench, _server) = connected();
    assert!(socket(&bench).nodelay().unwrap());
}

#[test]
fn password_of_the_session_does_not_stay_in_the_read_buffer() {
    let (mut bench, mut server) = connected();
    bench.io.machine.disconnected(&mut bench.io.effects);
    bench.io.machine.connected(bench.now, T);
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
    while !bench.io.machine.is_serving() {
        bench.io.connection.as_mut().unwrap().readable = true;
        bench.io.read_socket(bench.now);
    }
    assert!(!bench.io.connection.as_mut().unwrap().frames.space().contains(&0x5a));
}

#[test]
fn reply_that_the_poll_has_not_reported_is_read_before_the_connection_is_closed() {
    let (mut bench, mut server) = connected();
    let answered = bench.submit(5);
    bench.turn();
    bench.io.write(bench.now);
    // Length, xid, zxid and code.
    server.write_all([16, 1, 0, 5, 0].map(i32::to_be_bytes).as_flattened()).unwrap();
    while socket(&bench).peek(&mut [0]).is_err() {
        std::thread::yield_now();
    }
    socket(&bench).shutdown(Shutdown::Write).unwrap();
    let unsent = bench.submit(5);
    bench.turn();
    bench.io.write(bench.now);
    assert!(bench.io.connection.is_none());
    assert!(matches!(answered.try_take(), Some(Outcome::Reply(_))));
    assert!(!unsent.is_done(), "it waits for the next connection");
}

#[test]
fn socket_that_accepts_nothing_is_kept_and_left_alone() {
    let (mut bench, _server) = connected();
    let _large = bench.submit(16 << 20);
    bench.turn();
    for _ in 0..20 {
        bench.io.write(bench.now);
        assert!(!std::mem::replace(&mut bench.io.connection.as_mut().unwrap().writable, true));
    }
}

#[test]
fn server_is_left_at_once_or_after_a_second_without_the_replies() {
    let (mut bench, _server) = connected();
    bench.io.leave("a test", bench.now);
    assert!(bench.io.connection.is_none());

    let (mut bench, _server) = connected();
    let slot = bench.submit(5);
    bench.turn();
    bench.io.write(bench.now);
    bench.io.leave("a test", bench.now);
    bench.pass(ms(999));
    assert!(!slot.is_done());
    bench.pass(ms(1));
    assert_eq!(failure(&slot), Some(Failure::ConnectionLoss { sent: true }));
}

/// A client whose first attempt has been prepared. The test holds the result back, as a disk that
/// hangs would.
#[cfg(feature = "tls")]
fn preparing(listener: &TcpListener) -> (Bench, Command) {
    use crate::security::tls::settings::{Tls, Verify};
    use crate::security::tls::source::Source;

    let host = Host { name: "127.0.0.1".into(), port: listener.local_addr().unwrap().port() };
    let tls = Tls::new().ca_file("ca.pem").verify(Verify::Pinned(Vec::new()));
    let mut bench = Bench::with(|setup| {
        setup.hosts = HostList::new(vec![host], false, fastrand::Rng::with_seed(1));
        setup.security.tls = Some(Arc::new(Source::new(tls).unwrap()));
    });
    bench.io.dialer.search.begin(bench.now);
    bench.turn();
    let prepared = bench.io.queue.recv_timeout(ms(60_000)).unwrap();
    (bench, prepared)
}

#[test]
#[cfg(feature = "tls")]
fn next_attempt_fails_while_a_recent_preparation_is_running() {
    let (mut bench, _prepared) = preparing(&TcpListener::bind("127.0.0.1:0").unwrap());
    bench.io.dialer.search.refused(1, "ended by the test", bench.now);
    for _ in 0..2 {
        bench.now += ms(1_000);
        bench.io.tick(bench.now);
    }
    assert!(bench.io.dialer.search.tried()[0].why.contains("still being fetched"));
    assert!(bench.io.queue.recv_timeout(ms(50)).is_err(), "a second preparation");
}

#[test]
#[cfg(feature = "tls")]
fn slow_preparation_is_waited_for_until_its_time_limit() {
    use crate::session::search::DIAL_MAX;

    for (seconds, is_in_time) in [(60, true), (150, false)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (mut bench, prepared) = preparing(&listener);
        for _ in 0..seconds {
            bench.now += ms(1_000);
            bench.io.tick(bench.now);
        }
        let tried = bench.io.dialer.search.tried();
        assert!(tried[0].why.contains("still being fetched"), "{tried:?}");
        let second = bench.io.queue.recv_timeout(ms(if is_in_time { 50 } else { 60_000 }));
        assert_eq!(second.is_err(), is_in_time, "a second one follows only after the time limit");
        bench.io.on_command(prepared, bench.now);
        assert_eq!(bench.io.dialer.search.tried()[0].why == "still connecting", is_in_time);
        listener.set_nonblocking(!is_in_time).unwrap();
        assert_eq!(listener.accept().is_ok(), is_in_time);
        bench.pass(DIAL_MAX);
        assert!(!bench.io.dialer.search.is_dialing(1), "the connection has the usual time");
    }
}

#[test]
#[cfg(feature = "tls")]
fn request_that_tls_took_before_an_error_is_not_sent_again() {
    let (mut bench, _) = connected();
    let (stream, _server) = crate::security::tls::stream::tests::connected();
    stream.socket().shutdown(Shutdown::Write).unwrap();
    bench.io.connection.as_mut().unwrap().transport = Transport::Tls(Box::new(stream));
    let slot = bench.submit(5);
    bench.turn();
    bench.io.write(bench.now);
    assert_eq!(failure(&slot), Some(Failure::ConnectionLoss { sent: true }));
}
