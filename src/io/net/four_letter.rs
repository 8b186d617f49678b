//! Four-letter words: the text protocol of the server, on a separate connection.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use crate::security::{DeadlineSocket, Security};
use crate::session::hosts::Host;

/// Returns the value of the line `NAME: VALUE` in a server's reply to the
/// [four-letter word](crate::four_letter_word) `srvr`.
///
/// Returns `None` if there is no such line. A server that does not serve requests, for example
/// because it has no quorum, sends none of these lines.
///
/// ```
/// use zookeeper_blocking::srvr_field;
///
/// let reply = "Zxid: 0x200000005\nMode: follower\nNode count: 5\n";
/// assert_eq!(srvr_field(reply, "Mode"), Some("follower"));
/// assert_eq!(srvr_field(reply, "Node"), None);
/// ```
pub fn srvr_field<'a>(reply: &'a str, name: &str) -> Option<&'a str> {
    reply.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).map(str::trim)
}

/// Sends `word` to a server and reads the whole reply, until `deadline`.
///
/// This also blocks while it resolves the host name, which has no deadline. Do not call it on the
/// IO thread.
pub(crate) fn query(
    host: &Host,
    word: &str,
    deadline: Instant,
    security: &Security,
) -> io::Result<String> {
    query_any(&addresses_of(host)?, word, deadline, &Endpoint { host, security })
}

/// Like [`query`], but asks only `address`, which is one of the host's addresses.
pub(crate) fn query_at(
    address: SocketAddr,
    host: &Host,
    word: &str,
    deadline: Instant,
    security: &Security,
) -> io::Result<String> {
    query_any(&[address], word, deadline, &Endpoint { host, security })
}

/// Resolves a host name, which may block for any time.
pub(crate) fn addresses_of(host: &Host) -> io::Result<Vec<SocketAddr>> {
    Ok((host.name.as_str(), host.port).to_socket_addrs()?.collect())
}

/// A host, and the security settings for connecting to it.
#[derive(Clone, Copy)]
struct Endpoint<'a> {
    host: &'a Host,
    security: &'a Security,
}

/// Queries the addresses in turn. Each address gets a share of the time to accept the connection
/// and to start its reply. So an address that drops all packets does not use up the time of the
/// other addresses.
fn query_any(
    addresses: &[SocketAddr],
    word: &str,
    deadline: Instant,
    server: &Endpoint<'_>,
) -> io::Result<String> {
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for (address, remaining) in addresses.iter().zip((1..=addresses.len() as u32).rev()) {
        let first_byte_deadline = Instant::now() + time_left(deadline)? / remaining;
        match query_address(address, word, first_byte_deadline, deadline, server) {
            Ok(answer) => return Ok(answer),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn query_address(
    address: &SocketAddr,
    word: &str,
    first_byte_deadline: Instant,
    deadline: Instant,
    server: &Endpoint<'_>,
) -> io::Result<String> {
    let socket = TcpStream::connect_timeout(address, time_left(first_byte_deadline)?)?;
    // The TLS handshake, if there is one, is part of the first write.
    let until = Cell::new(first_byte_deadline);
    let timed = DeadlineSocket { socket: &socket, until: &until };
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
            // Some servers reset the connection after the last byte instead of closing it, and some
            // end TLS without a `close_notify`.
            Err(error) if is_abrupt_end(&error) && !answer.is_empty() => break,
            Err(error) => return Err(error),
        }
        if answer.len() > MAX_REPLY_LEN {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the reply does not end"));
        }
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

fn is_abrupt_end(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof)
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// The replies to `dump` and `wchp` from a large ensemble have megabytes. This limit only protects
/// against endless replies.
const MAX_REPLY_LEN: usize = 256 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::LazyLock;
    use std::thread;

    use super::*;

    /// A server for one connection, and its behaviour.
    fn server(serve: impl FnOnce(&mut TcpStream) + Send + 'static) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || serve(&mut listener.accept().unwrap().0));
        address
    }

    fn plain() -> &'static Endpoint<'static> {
        static HOST: LazyLock<Host> = LazyLock::new(Host::default);
        static SECURITY: LazyLock<Security> = LazyLock::new(Security::default);
        static SERVER: LazyLock<Endpoint<'static>> =
            LazyLock::new(|| Endpoint { host: &HOST, security: &SECURITY });
        &SERVER
    }

    fn in_time() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    #[test]
    fn answer_is_whole_though_the_server_resets_the_connection_behind_it() {
        // The server has not read the whole word, so the system resets the connection.
        let reads_half = |answer: &'static [u8]| {
            server(move |stream| {
                stream.read_exact(&mut [0; 2]).unwrap();
                stream.write_all(answer).unwrap();
            })
        };
        assert_eq!(query_any(&[reads_half(b"rw")], "isro", in_time(), plain()).unwrap(), "rw");
        let error = query_any(&[reads_half(b"")], "isro", in_time(), plain()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset, "no answer at all");
    }

    /// Returns the addresses `first`, followed by the address of a server that calls `serve` for
    /// each connection. That address is repeated until each entry has a share of 200 ms of
    /// [`in_time`]. If the machine stalls for longer, the next entry is tried.
    fn with_short_shares(
        first: &[SocketAddr],
        serve: fn(TcpStream) -> io::Result<()>,
    ) -> Vec<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut addresses = first.to_vec();
        addresses.resize(300, listener.local_addr().unwrap());
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                thread::spawn(move || stream.read_exact(&mut [0; 4]).and_then(|()| serve(stream)));
            }
        });
        addresses
    }

    #[test]
    fn answer_that_has_begun_may_take_until_the_deadline() {
        let slow = with_short_shares(&[], |mut stream| {
            stream.write_all(b"r")?;
            thread::sleep(Duration::from_millis(500));
            stream.write_all(b"w")
        });
        assert_eq!(query_any(&slow, "isro", in_time(), plain()).unwrap(), "rw");
    }

    #[test]
    fn endless_reply_times_out_at_the_deadline() {
        let stalls = server(|stream| {
            stream.write_all(b"r").unwrap();
            let _ = stream.read_to_end(&mut Vec::new());
        });
        let deadline = Instant::now() + Duration::from_millis(200);
        let error = query_any(&[stalls], "isro", deadline, plain()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        let error = query_any(&[stalls], "isro", Instant::now(), plain()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn address_that_says_nothing_leaves_time_for_the_next() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let first = [silent.local_addr().unwrap()];
        let addresses = with_short_shares(&first, |mut stream| stream.write_all(b"rw"));
        assert_eq!(query_any(&addresses, "isro", in_time(), plain()).unwrap(), "rw");
    }
}
