//! Lines of scripts, among them those of zkCli.sh.

mod data;
mod like_zkcli;
mod overlap;
mod syntax;

use std::net::{SocketAddr, TcpListener, TcpStream};

use crate::support::ports;

/// A port that refuses connections, and that nobody else can take: that of a connected socket.
pub(crate) struct ClosedPort {
    stream: TcpStream,
    _peer: TcpListener,
}

impl ClosedPort {
    pub(crate) fn new() -> Self {
        let peer = ports::listen();
        let stream = TcpStream::connect(peer.local_addr().expect("bound")).expect("it listens");
        Self { stream, _peer: peer }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.stream.local_addr().expect("connected")
    }
}
