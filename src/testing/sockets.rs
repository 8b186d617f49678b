//! Owns the listeners and streams, and moves bytes between them and the [`Network`].

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token, Waker};

use super::link::{ProxyId, Route};
use super::network::Network;
use super::port::Port;

/// A port of the loopback interface that the system chooses.
pub(super) const ANY_LOOPBACK_PORT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

const WAKER: Token = Token(0);
/// The maximum number of consecutive reads or accepts on one socket. The limit keeps a busy socket
/// from starving the others.
const MAX_CONSECUTIVE_READS: usize = 64;
/// The backoff after `accept` has failed, as it does when the process has no descriptor left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub(super) struct Sockets {
    registry: Registry,
    waker: Waker,
    /// The sockets by token. The token of a stream is also the id of its link.
    ports: BTreeMap<usize, Port>,
    streams: BTreeMap<usize, TcpStream>,
    last_token: usize,
    /// The sockets that have not returned `WouldBlock` since their last event.
    readable_tokens: BTreeSet<usize>,
    retry_accept_at: Option<Instant>,
    read_buffer: Vec<u8>,
    /// Chooses where replies are split. `None` if splitting is off.
    split_rng: Option<fastrand::Rng>,
}

impl Sockets {
    pub(super) fn new(registry: &Registry, split_rng: Option<fastrand::Rng>) -> io::Result<Self> {
        Ok(Self {
            registry: registry.try_clone()?,
            waker: Waker::new(registry, WAKER)?,
            ports: BTreeMap::new(),
            streams: BTreeMap::new(),
            last_token: WAKER.0,
            readable_tokens: BTreeSet::new(),
            retry_accept_at: None,
            read_buffer: vec![0; 32 * 1024],
            split_rng,
        })
    }

    pub(super) fn wake(&self) {
        if let Err(error) = self.waker.wake() {
            log::error!("cannot wake the test server: {error}");
        }
    }

    pub(super) fn add_listener(&mut self, listener: TcpListener, route: Route) -> io::Result<()> {
        self.last_token += 1;
        let port = Port::new(listener, route, &self.registry, Token(self.last_token))?;
        self.ports.insert(self.last_token, port);
        Ok(())
    }

    /// Closes the ports of a proxy.
    pub(super) fn close_proxy_listeners(&mut self, proxy: ProxyId) {
        self.ports.retain(|token, port| {
            if port.route.proxy == Some(proxy) {
                port.release(&self.registry);
                self.readable_tokens.remove(token);
            }
            port.route.proxy != Some(proxy)
        });
    }

    /// Lets each port accept or refuse connections, as the network demands.
    pub(super) fn update_ports(&mut self, network: &Network) -> io::Result<()> {
        for (token, port) in &mut self.ports {
            if network.refuses(port.route) {
                port.refuse(&self.registry);
            } else {
                port.open(&self.registry, Token(*token))?;
            }
        }
        Ok(())
    }

    /// Closes all sockets. The waker still works.
    pub(super) fn close(&mut self) {
        self.ports.clear();
        std::mem::take(&mut self.streams).into_values().for_each(close_stream);
    }

    pub(super) fn record_event(&mut self, event: &Event) {
        if event.is_readable() || event.is_read_closed() || event.is_error() {
            self.readable_tokens.insert(event.token().0);
        }
    }

    /// Returns when [`Sockets::read`] has something to do without a new event.
    pub(super) fn deadline(&self, network: &Network, now: Instant) -> Option<Instant> {
        let is_ready =
            |token: &usize| self.ports.contains_key(token) || network.wants_input(*token);
        if self.readable_tokens.iter().any(is_ready) { Some(now) } else { self.retry_accept_at }
    }

    /// Accepts connections, and reads as much input as the network accepts.
    pub(super) fn read(&mut self, network: &mut Network, now: Instant) {
        if self.retry_accept_at.take_if(|time| *time <= now).is_some() {
            self.readable_tokens.extend(self.ports.keys());
        }
        for token in std::mem::take(&mut self.readable_tokens) {
            let has_more = if self.ports.contains_key(&token) {
                (0..MAX_CONSECUTIVE_READS).all(|_| self.accept(token, network, now))
            } else {
                self.read_stream(token, network)
            };
            if has_more {
                self.readable_tokens.insert(token);
            }
        }
    }

    /// Accepts one connection, and returns whether there may be more.
    fn accept(&mut self, token: usize, network: &mut Network, now: Instant) -> bool {
        let Some(port) = self.ports.get(&token) else { return false };
        let Some(listener) = port.listener() else { return false };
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
            Ok(()) if network.accept(id, port.route, peer) => _ = self.streams.insert(id, stream),
            Ok(()) => _ = self.registry.deregister(&mut stream),
            Err(error) => log::warn!("the test server cannot serve {peer}: {error}"),
        }
        true
    }

    /// Reads from a connection, and returns whether there may be more.
    fn read_stream(&mut self, id: usize, network: &mut Network) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else { return false };
        for _ in 0..MAX_CONSECUTIVE_READS {
            if !network.wants_input(id) {
                break;
            }
            let read = stream.read(&mut self.read_buffer);
            let now = Instant::now();
            match read {
                Ok(len @ 1..) => {
                    network.push_input(id, self.read_buffer.get(..len).unwrap_or_default(), now);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                end => {
                    network.end_input(id, end.is_err(), now);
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
            let first = match &mut self.split_rng {
                Some(random) if are_frames && bytes.len() > 1 => random.usize(1..bytes.len()),
                _ => 0,
            };
            write_pieces(stream, bytes, first).ok()
        });
        for id in finished {
            self.readable_tokens.remove(&id);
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

/// Writes `bytes` in two pieces, split at the offset `first`. Stops when the stream would block.
/// Returns the number of bytes written.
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
