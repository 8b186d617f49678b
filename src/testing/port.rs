//! A port that accepts connections, or refuses them while its member is stopped.
//!
//! A socket that is bound, and does not listen, refuses connections and keeps the port from other
//! programs. `std` cannot make such a socket. `rustix` does so through libc, where the simulator
//! sees the calls.

use std::net::SocketAddr;
use std::time::Duration;
use std::{io, thread};

use mio::net::TcpListener;
use mio::{Interest, Registry, Token};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, Shutdown, SocketType, sockopt};

use super::link::Route;

/// Elsewhere the port is released, because macOS does not answer at all for such a socket.
const CAN_RESERVE: bool = cfg!(any(target_os = "linux", windows));
/// The backlog of mio's listeners.
const BACKLOG: i32 = 128;
/// Bounds the wait for a port that another program has taken to about 0.2 s.
const MAX_BIND_RETRIES: u32 = 200;

pub(super) struct Port {
    pub(super) route: Route,
    address: SocketAddr,
    state: PortState,
}

enum PortState {
    Listening(TcpListener),
    Reserved(OwnedFd),
    Released,
}

/// Listens on `address`, and returns the address with the port that the system chose.
pub(super) fn listen(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind(address).map_err(|error| cannot_listen(address, &error))?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

impl Port {
    pub(super) fn new(
        mut listener: TcpListener,
        route: Route,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        registry.register(&mut listener, token, Interest::READABLE)?;
        Ok(Self { route, address, state: PortState::Listening(listener) })
    }

    pub(super) fn listener(&self) -> Option<&TcpListener> {
        if let PortState::Listening(listener) = &self.state { Some(listener) } else { None }
    }

    /// Listens again, unless the port listens already.
    pub(super) fn open(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        if self.listener().is_some() {
            return Ok(());
        }
        let listener = match std::mem::replace(&mut self.state, PortState::Released) {
            PortState::Reserved(socket) => listen_on(socket),
            _ => TcpListener::bind(self.address),
        };
        let mut listener = listener.map_err(|error| cannot_listen(self.address, &error))?;
        registry.register(&mut listener, token, Interest::READABLE)?;
        self.state = PortState::Listening(listener);
        Ok(())
    }

    /// Stops listening, and keeps the port if the system allows that.
    pub(super) fn refuse(&mut self, registry: &Registry) {
        if self.listener().is_none() {
            return;
        }
        self.release(registry);
        if CAN_RESERVE {
            match reserve(self.address) {
                Ok(socket) => self.state = PortState::Reserved(socket),
                Err(error) => log::warn!("the test server cannot keep {}: {error}", self.address),
            }
        }
    }

    pub(super) fn release(&mut self, registry: &Registry) {
        if let PortState::Listening(listener) = &mut self.state {
            let _ = registry.deregister(listener);
            // Between its fork and its exec, a child process has a copy of the socket. On Linux,
            // the shutdown stops that copy from listening.
            let _ = net::shutdown(&*listener, Shutdown::Both);
        }
        self.state = PortState::Released;
    }
}

fn reserve(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = private_socket(family)?;
    share_port(&socket, true)?;
    // Under Wine, a closed listener keeps its port until its cancelled poll has completed.
    let mut retries = if cfg!(windows) { 0..MAX_BIND_RETRIES } else { 0..0 };
    while let Err(error) = net::bind(&socket, &address) {
        if error != Errno::ADDRINUSE || retries.next().is_none() {
            return Err(error.into());
        }
        thread::sleep(Duration::from_millis(1));
    }
    share_port(&socket, false)?;
    Ok(socket)
}

fn listen_on(socket: OwnedFd) -> io::Result<TcpListener> {
    share_port(&socket, true)?;
    net::listen(&socket, BACKLOG)?;
    let listener = std::net::TcpListener::from(socket);
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener))
}

/// Sets `SO_REUSEADDR`. Linux needs it while the port has old connections, but then lets any other
/// socket with that option take the port. Windows does not need it.
fn share_port(socket: &OwnedFd, is_shared: bool) -> io::Result<()> {
    if !cfg!(windows) {
        sockopt::set_socket_reuseaddr(socket, is_shared)?;
    }
    Ok(())
}

/// Returns a socket that child processes do not inherit.
#[cfg(target_os = "linux")]
fn private_socket(family: AddressFamily) -> io::Result<OwnedFd> {
    Ok(net::socket_with(family, SocketType::STREAM, net::SocketFlags::CLOEXEC, None)?)
}

/// Returns a socket that child processes do not inherit, as they inherit no clone.
#[cfg(not(target_os = "linux"))]
fn private_socket(family: AddressFamily) -> io::Result<OwnedFd> {
    net::socket(family, SocketType::STREAM, None)?.try_clone()
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"))
}
