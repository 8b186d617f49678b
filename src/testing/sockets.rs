//! The listeners and connections, and the bytes between them and the [`Network`].

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token, Waker};

use super::link::{ProxyId, Route};
use super::network::Network;

const WAKER: Token = Token(0);
/// The reads of one socket in a turn, or the connections that one listener accepts. Then the others
/// get their turn.
const BATCH: usize = 64;
/// The pause after `accept` has failed, as it does when the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Sockets {
    registry: Registry,
    waker: Waker,
    /// By token. The token of a stream is the id of its link.
    listeners: BTreeMap<usize, (TcpListener, Route)>,
    streams: BTreeMap<usize, TcpStream>,
    last_token: usize,
    /// The sockets that have not answered `WouldBlock` since their last event.
    readable: BTreeSet<usize>,
    accept_again: Option<Instant>,
    buffer: Vec<u8>,
    /// Chooses where replies are split, if they are.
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
            accept_again: None,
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

    pub(super) fn note(&mut self, event: &Event) {
        if event.is_readable() || event.is_read_closed() || event.is_error() {
            self.readable.insert(event.token().0);
        }
    }

    /// Returns when [`Sockets::read`] has something to do without a new event.
    pub(super) fn deadline(&self, network: &Network, now: Instant) -> Option<Instant> {
        let is_ready =
            |token: &usize| self.listeners.contains_key(token) || network.wants_input(*token);
        if self.readable.iter().any(is_ready) { Some(now) } else { self.accept_again }
    }

    /// Accepts connections, and reads what the network has room for.
    pub(super) fn read(&mut self, network: &mut Network, now: Instant) {
        if self.accept_again.take_if(|time| *time <= now).is_some() {
            self.readable.extend(self.listeners.keys());
        }
        for token in std::mem::take(&mut self.readable) {
            let has_more = if self.listeners.contains_key(&token) {
                (0..BATCH).all(|_| self.accept(token, network, now))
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
                self.accept_again = Some(now + ACCEPT_PAUSE);
                return false;
            }
        };
        self.last_token += 1;
        let (id, interest) = (self.last_token, Interest::READABLE | Interest::WRITABLE);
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
        for _ in 0..BATCH {
            if !network.wants_input(id) {
                break;
            }
            let (read, now) = (stream.read(&mut self.buffer), Instant::now());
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

    /// Sends what the sockets have room for, and closes those that have ended.
    pub(super) fn write(&mut self, network: &mut Network, now: Instant) {
        let finished = network.flush(now, |id, bytes, are_frames| {
            let stream = self.streams.get_mut(&id)?;
            // Not the answer to a four-letter word, which many clients read with a single call.
            let split = self.splits.as_mut().filter(|_| are_frames && bytes.len() > 1);
            let first = split.map_or(0, |random| random.usize(1..bytes.len()));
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

/// Writes the `first` bytes and then the rest, until the stream is full. Returns how many it took.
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
