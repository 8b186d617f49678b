//! The byte stream of a connection: a TCP socket, or TLS over one.

use std::io::{self, Read, Write};
use std::net::SocketAddr;

use mio::event::Source;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::error::ConnectError;
use crate::security::Prepared;
#[cfg(feature = "tls-no-provider")]
use crate::security::tls;

/// A non-blocking byte stream. Its descriptor is closed on `exec`, as all descriptors of std and
/// mio are.
#[derive(Debug)]
pub(crate) enum Transport {
    Plain(TcpStream),
    #[cfg(feature = "tls-no-provider")]
    Tls(Box<tls::stream::Stream>),
}

/// How far a connection attempt has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DialProgress {
    /// The server's machine has not accepted the connection yet.
    Dialing,
    /// The connection is accepted, and the TLS handshake is under way.
    #[cfg_attr(
        not(feature = "tls-no-provider"),
        expect(dead_code, reason = "only TLS has a handshake")
    )]
    Handshaking,
    /// The stream can be read and written.
    Ready,
}

impl Transport {
    /// Starts to connect. Call [`advance`](Self::advance) with each event of the socket.
    #[cfg_attr(
        not(feature = "tls-no-provider"),
        allow(unused_variables, clippy::needless_pass_by_ref_mut)
    )]
    pub(crate) fn dial(
        address: SocketAddr,
        prepared: &mut Prepared,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Self> {
        let mut socket = TcpStream::connect(address)?;
        socket.register(registry, token, Interest::READABLE | Interest::WRITABLE)?;
        #[cfg(feature = "tls-no-provider")]
        if let Some(session) = prepared.tls.take() {
            return Ok(Self::Tls(Box::new(tls::stream::Stream::new(socket, session))));
        }
        Ok(Self::Plain(socket))
    }

    /// Continues to connect.
    pub(crate) fn advance(&mut self) -> io::Result<DialProgress> {
        match self {
            Self::Plain(socket) => match is_connected(socket) {
                Ok(true) => Ok(DialProgress::Ready),
                Ok(false) => Ok(DialProgress::Dialing),
                Err(error) => Err(before_answer(error, false)),
            },
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => advance_tls(stream).map_err(tls::failure::in_handshake),
        }
    }

    /// Reads like a socket. If the read does not fill `into`, no more bytes are available now.
    pub(crate) fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(into),
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => stream.read(into),
        }
    }

    /// Sends bytes, and adds the number of accepted bytes to `taken`. The server may have received
    /// these bytes even if this returns an error. Accepts fewer than all bytes only if the socket
    /// is full.
    pub(crate) fn write(&mut self, bytes: &[u8], taken: &mut usize) -> io::Result<()> {
        match self {
            Self::Plain(socket) => *taken += socket.write(bytes)?,
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => stream.write(bytes, taken)?,
        }
        Ok(())
    }

    /// Whether [`write`](Self::write) has accepted bytes that have not reached the socket yet. They
    /// go out with the next write, which may be empty.
    pub(crate) fn has_unflushed(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => stream.has_unflushed(),
        }
    }

    /// Whether the connection must soon be replaced, because its keys are used up.
    pub(crate) fn is_at_key_limit(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => stream.is_at_key_limit(),
        }
    }

    /// Returns the server's address, or `None` if the connection is lost.
    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        match self {
            Self::Plain(socket) => socket.peer_addr().ok(),
            #[cfg(feature = "tls-no-provider")]
            Self::Tls(stream) => stream.socket().peer_addr().ok(),
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        !matches!(self, Self::Plain(_))
    }
}

#[cfg(feature = "tls-no-provider")]
fn advance_tls(stream: &mut tls::stream::Stream) -> io::Result<DialProgress> {
    if !is_connected(stream.socket())? {
        return Ok(DialProgress::Dialing);
    }
    Ok(if stream.handshake()? { DialProgress::Ready } else { DialProgress::Handshaking })
}

/// Returns whether the TCP connection is established.
fn is_connected(socket: &TcpStream) -> io::Result<bool> {
    if let Some(error) = socket.take_error()? {
        return Err(error);
    }
    match socket.peer_addr() {
        // The socket is connected to itself: an attempt to a free local port can use the same
        // port as its source.
        Ok(peer) if socket.local_addr().is_ok_and(|own| own == peer) => {
            Err(io::ErrorKind::ConnectionRefused.into())
        }
        Ok(_) => {
            // Disable Nagle's algorithm: small requests must not wait for the replies to earlier
            // requests.
            socket.set_nodelay(true)?;
            Ok(true)
        }
        Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(false),
        Err(error) => Err(error),
    }
}

/// Explains an error that says that the server has closed a connection before its first answer.
/// Whether the close shows as an EOF, a reset or a failed write depends on timing.
pub(crate) fn before_answer(error: io::Error, is_tls: bool) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    match error.kind() {
        BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => {
            io::Error::new(error.kind(), if is_tls { NO_ANSWER_WITH_TLS } else { NO_ANSWER })
        }
        _ => error,
    }
}

/// The likely causes if a server closes a connection without TLS before its first answer.
pub(crate) const NO_ANSWER: &str = "the server closed the connection without an answer: it may \
    not be ready, this host may have too many connections to it (maxClientCnxns), or the port may \
    require TLS or not be a ZooKeeper client port";

const NO_ANSWER_WITH_TLS: &str = "the server closed the connection without an answer: this host \
    may have too many connections to it (maxClientCnxns), or this may not be a TLS port";

/// Returns why a stream has failed.
pub(crate) fn reason(error: &io::Error) -> ConnectError {
    #[cfg(feature = "tls-no-provider")]
    if let Some(reason) = tls::failure::reason(error) {
        return reason;
    }
    error.to_string().into()
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::os::fd::OwnedFd;

    use super::*;

    /// A poll may report a socket that is still connecting.
    #[test]
    fn socket_without_a_peer_is_still_dialing() {
        let socket = || {
            let no_peer = OwnedFd::from(TcpListener::bind("127.0.0.1:0").unwrap());
            TcpStream::from_std(no_peer.into())
        };
        assert_eq!(Transport::Plain(socket()).advance().unwrap(), DialProgress::Dialing);
        #[cfg(feature = "tls")]
        {
            let stream = tls::stream::tests::client(socket());
            assert_eq!(Transport::Tls(Box::new(stream)).advance().unwrap(), DialProgress::Dialing);
        }
    }
}
