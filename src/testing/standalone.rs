//! The handle of a standalone server.

use std::io;
use std::net::SocketAddr;
use std::ops::Deref;

use super::ensemble::Ensemble;
use super::member::Member;

/// A standalone ZooKeeper server on a free port of 127.0.0.1, which stops when it is dropped.
///
/// This is all that most tests need. It has every method of [`Ensemble`], and if you want other
/// options, you can use [`Ensemble::builder`] instead.
#[derive(Debug)]
#[doc(alias = "TestingServer")]
pub struct Server {
    ensemble: Ensemble,
    member: Member,
}

impl Server {
    /// Starts a server with an empty tree. It accepts connections when this returns.
    ///
    /// # Errors
    /// If the system has no port, descriptor or thread left.
    pub fn start() -> io::Result<Self> {
        let ensemble = Ensemble::start(1)?;
        let member = ensemble.members().first().cloned().ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { ensemble, member })
    }

    /// Returns the address on which the server listens.
    pub fn address(&self) -> SocketAddr {
        self.member.address()
    }

    /// Stops the server, as [`Member::stop`] does.
    pub fn stop(&self) -> io::Result<()> {
        self.member.stop()
    }

    /// Restarts the server with its nodes and sessions, as [`Member::restart`] does.
    pub fn restart(&self) -> io::Result<()> {
        self.member.restart()
    }
}

impl Deref for Server {
    type Target = Ensemble;

    fn deref(&self) -> &Ensemble {
        &self.ensemble
    }
}
