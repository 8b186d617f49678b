//! Four-letter words: the text protocol of the server, on a separate connection.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use crate::io::security::{Security, Timed};
use crate::session::hosts::Host;

/// Sends `word` to a server and reads the whole reply, until `deadline`.
///
/// This also blocks while it resolves the host name, which has no deadline. Do not call it on the
/// IO thread.
pub(crate) fn ask(
    host: &Host,
    word: &str,
    deadline: Instant,
    security: &Security,
) -> io::Result<String> {
    ask_any(&addresses_of(host)?, word, deadline, &Server { host, security })
}

/// Like [`ask`], for one of the servers that the host name stands for.
pub(crate) fn ask_at(
    address: SocketAddr,
    host: &Host,
    word: &str,
    deadline: Instant,
    security: &Security,
) -> io::Result<String> {
    ask_any(&[address], word, deadline, &Server { host, security })
}

/// Resolves a host name, which may block for any time.
pub(crate) fn addresses_of(host: &Host) -> io::Result<Vec<SocketAddr>> {
    Ok((host.name.as_str(), host.port).to_socket_addrs()?.collect())
}

/// The server as named by the caller, and how to reach it.
#[derive(Clone, Copy)]
struct Server<'a> {
    host: &'a Host,
    security: &'a Security,
}

/// Asks one address after the other. Each one has a share of the time to accept the connection and
/// to start its reply, so that an address that drops all packets does not use up the time of the
/// others.
fn ask_any(
    addresses: &[SocketAddr],
    word: &str,
    deadline: Instant,
    server: &Server<'_>,
) -> io::Result<String> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for (address, to_try) in addresses.iter().zip((1..=addresses.len() as u32).rev()) {
        let begin_by = Instant::now() + left(deadline)? / to_try;
        match ask_address(address, word, begin_by, deadline, server) {
            Ok(answer) => return Ok(answer),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn ask_address(
    address: &SocketAddr,
    word: &str,
    begin_by: Instant,
    deadline: Instant,
    server: &Server<'_>,
) -> io::Result<String> {
    let socket = TcpStream::connect_timeout(address, left(begin_by)?)?;
    // The TLS handshake, if there is one, is part of the first write.
    let until = Cell::new(begin_by);
    let timed = Timed { socket: &socket, until: &until };
    let mut stream = server.security.stream(server.host, timed)?;
    stream.write_all(word.as_bytes())?;
    stream.flush()?;
    let mut answer = Vec::new();
    let mut chunk = [0; 8192];
    loop {
        match stream.read(&mut chunk) {
            Ok(0) => break,
            Ok(n) => {
                answer.extend_from_slice(chunk.get(..n).unwrap_or_default());
                until.set(deadline);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // Some servers reset the connection after the last byte instead of closing it, and some end TLS
            // without saying so.
            Err(error) if is_end(&error) && !answer.is_empty() => break,
            Err(error) => return Err(error),
        }
        if answer.len() > MAX_ANSWER {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the reply does not end"));
        }
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

fn is_end(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof)
}

fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// The replies to `dump` and `wchp` from a large ensemble have megabytes. This value only protects
/// against endless ones.
const MAX_ANSWER: usize = 256 * 1024 * 1024;
