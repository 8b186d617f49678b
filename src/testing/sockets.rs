//! The listeners and connections, and the bytes between them and the [`Network`].

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token, Waker};

use super::link::{ProxyId, Route};
use super::network::Network;

/// A port of the loopback interface that the system chooses.
pub(super) const FREE_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

const WAKER: Token = Token(0);
/// The number of reads or accepts on one socket in a row. The limit keeps a busy socket from
/// starving the others.
const MAX_BATCH: usize = 64;
/// The backoff after `accept` has failed, as it does when the process has no descriptor left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub(super) struct Sockets {
    registry: Registry,
    waker: Waker,
    /// The sockets by token. The token of a stream is also the id of its link.
    listeners: BTreeMap<usize, (TcpListener, Route)>,
    streams: BTreeMap<usize, TcpStream>,
    last_token: usize,
    /// The sockets that have not returned `WouldBlock` since their last event.
    readable: BTreeSet<usize>,
    retry_accept_at: Option<Instant>,
    buffer: Vec<u8>,
    /// Chooses where replies are split. `None` if splitting is off.
    splits: Option<fastrand::Rng>,
}

/// Listens on `address`, and returns the address with the port that the system chose.
pub(super) fn listen(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind(address).map_err(|error| {
        io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"))
    })?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

impl Sockets {
    pub(super) fn new(registry: &Registry, splits: Option<fastrand::Rng>) -> io::Result<Self> {
        Ok(Self {
            registry: registry.try_clone()?,
            waker: Waker::new(registry, WAKER)?,
            listeners: BTreeMap::new(),
            streams: BTreeMap::new(),
            last_token: WAKER.0,
            readable: BTreeSet::new(),
            retry_accept_at: None,
            buffer: vec![0; 32 * 1024],
            splits,
        })
    }

    pub(super) fn wake(&self) {
        if let Err(error) = self.waker.wake() {
            log::error!("cannot wake the test server: {error}");
        }
    }

    pub(super) fn add(&mut self, mut listener: TcpListener, route: Route) -> io::Result<()> {
        self.last_token += 1;
        self.registry.register(&mut listener, Token(self.last_token), Interest::READABLE)?;
        self.listeners.insert(self.last_token, (listener, route));
        Ok(())
    }

    /// Closes the listeners of a proxy.
    pub(super) fn remove(&mut self, proxy: ProxyId) {
        self.listeners.retain(|token, (listener, route)| {
            if route.proxy == Some(proxy) {
                let _ = self.registry.deregister(listener);
                self.readable.remove(token);
            }
            route.proxy != Some(proxy)
        });
    }

    /// Closes all sockets. The waker still works.
    pub(super) fn close(&mut self) {
        self.listeners.clear();
        std::mem::take(&mut self.streams).into_values().for_each(close_stream);
    }

    pub(super) fn record_event(&mut self, event: &Event) {
        if event.is_readable() || event.is_read_closed() || event.is_error() {
            self.readable.insert(event.token().0);
        }
    }

    /// Returns when [`Sockets::read`] has something to do without a new event.
    pub(super) fn deadline(&self, network: &Network, now: Instant) -> Option<Instant> {
        let is_ready =
            |token: &usize| self.listeners.contains_key(token) || network.wants_input(*token);
        if self.readable.iter().any(is_ready) { Some(now) } else { self.retry_accept_at }
    }

    /// Accepts connections, and reads as much input as the network accepts.
    pub(super) fn read(&mut self, network: &mut Network, now: Instant) {
        if self.retry_accept_at.take_if(|time| *time <= now).is_some() {
            self.readable.extend(self.listeners.keys());
        }
        for token in std::mem::take(&mut self.readable) {
            let has_more = if self.listeners.contains_key(&token) {
                (0..MAX_BATCH).all(|_| self.accept(token, network, now))
            } else {
                self.read_stream(token, network)
            };
            if has_more {
                self.readable.insert(token);
            }
        }
    }

    /// Accepts one connection, and returns whether there may be more.
    fn accept(&mut self, token: usize, network: &mut Network, now: Instant) -> bool {
        let Some((listener, route)) = self.listeners.get(&token) else { return false };
        let (mut stream, peer) = match listener.accept() {
            Ok(accepted) => accepted,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
            Err(error) => {
                log::warn!("the test server cannot accept a connection: {error}");
                self.retry_accept_at = Some(now + ACCEPT_BACKOFF);
                return false;
            }
        };
        self.last_token += 1;
        let id = self.last_token;
        let interest = Interest::READABLE | Interest::WRITABLE;
        let _ = stream.set_nodelay(true);
        match self.registry.register(&mut stream, Token(id), interest) {
            Ok(()) if network.accept(id, *route, peer) => _ = self.streams.insert(id, stream),
            Ok(()) => _ = self.registry.deregister(&mut stream),
            Err(error) => log::warn!("the test server cannot serve {peer}: {error}"),
        }
        true
    }

    /// Reads from a connection, and returns whether there may be more.
    fn read_stream(&mut self, id: usize, network: &mut Network) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else { return false };
        for _ in 0..MAX_BATCH {
            if !network.wants_input(id) {
                break;
            }
            let read = stream.read(&mut self.buffer);
            let now = Instant::now();
            match read {
                Ok(len @ 1..) => {
                    network.received(id, self.buffer.get(..len).unwrap_or_default(), now);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                end => {
                    network.input_ended(id, end.is_err(), now);
                    return false;
                }
            }
        }
        true
    }

    /// Writes as much output as the sockets accept, and closes the sockets of finished links.
    pub(super) fn write(&mut self, network: &mut Network, now: Instant) {
        let finished = network.flush(now, |id, bytes, are_frames| {
            let stream = self.streams.get_mut(&id)?;
            // Split only frames, because many clients read the answer to a four-letter word with a
            // single call.
            let first = match &mut self.splits {
                Some(random) if are_frames && bytes.len() > 1 => random.usize(1..bytes.len()),
                _ => 0,
            };
            write_pieces(stream, bytes, first).ok()
        });
        for id in finished {
            self.readable.remove(&id);
            if let Some(mut stream) = self.streams.remove(&id) {
                let _ = self.registry.deregister(&mut stream);
                close_stream(stream);
            }
        }
    }
}

fn close_stream(stream: TcpStream) {
    // Under Wine, a child process inherits accepted sockets, and would keep the connection open.
    if cfg!(windows) {
        let _ = stream.shutdown(Shutdown::Write);
    }
}

/// Writes the `first` bytes and then the rest, until the stream is full. Returns the number of
/// bytes written.
fn write_pieces(stream: &mut impl Write, bytes: &[u8], first: usize) -> io::Result<usize> {
    let mut sent = 0;
    while sent < bytes.len() {
        let end = if sent < first { first } else { bytes.len() };
        match stream.write(bytes.get(sent..end).unwrap_or_default()) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(len) => sent += len,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(sent)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes two writes, and is then full.
    struct Writes(Vec<Vec<u8>>);

    impl Write for Writes {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.0.len() == 2 {
                return Err(ErrorKind::WouldBlock.into());
            }
            self.0.push(bytes.iter().copied().take(4).collect());
            Ok(bytes.len().min(4))
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn output_is_split_and_stops_where_the_socket_is_full() {
        let mut writes = Writes(Vec::new());
        assert_eq!(write_pieces(&mut writes, b"abcdefgh", 1).unwrap(), 5);
        assert_eq!(writes.0, [&b"a"[..], b"bcde"]);
    }
}
