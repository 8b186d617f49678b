//! Scripts and their lines, among them those of zkCli.sh.

mod batches;
mod connect;
mod data;
mod expiry;
mod like_zkcli;
mod overlap;
mod syntax;
mod zkcli_scripts;

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::support::ports;
use crate::support::wait::eventually;

/// A port that refuses connections. Its listener is closed, and a connection keeps it bound.
pub(crate) struct ClosedPort {
    address: SocketAddr,
    _ends: [TcpStream; 2],
}

impl ClosedPort {
    pub(crate) fn new() -> Self {
        let listener = ports::listen();
        let address = listener.local_addr().expect("bound");
        let client = TcpStream::connect(address).expect("it listens");
        let (server, _) = listener.accept().expect("a connection");
        drop(listener);
        // A child process of another test has the listener too, until it runs its program.
        eventually("it refuses", Duration::from_secs(20), || TcpStream::connect(address).is_err());
        Self { address, _ends: [client, server] }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}
