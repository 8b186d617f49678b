//! What a connection needs besides an address: a TLS session, and a SASL exchange.
//!
//! Both are new for each connection. Preparing them may take long: certificates are read from
//! files, and a Kerberos ticket comes from the KDC, which may not answer for a minute. So they are
//! prepared on a separate thread before the connection is opened.
//!
//! `verifier` in `tls/source.rs` decides how a server's certificate is verified.

#[cfg(feature = "gssapi")]
pub(crate) mod gssapi;
#[cfg(any(feature = "sasl", feature = "gssapi"))]
pub(crate) mod sasl;
#[cfg(feature = "tls-no-provider")]
pub(crate) mod tls;

use std::cell::Cell;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::TcpStream;
#[cfg(feature = "tls-no-provider")]
use std::sync::Arc;
use std::time::Instant;

#[cfg(feature = "tls-no-provider")]
use rustls::client::{ClientConnection, UnbufferedClientConnection};

use crate::error::ConnectError;
#[cfg(any(feature = "sasl", feature = "gssapi"))]
use crate::security::sasl::Sasl;
#[cfg(feature = "tls-no-provider")]
use crate::security::tls::source::Source;
use crate::session::hosts::Host;
use crate::session::sasl::Mechanism;

/// The client's TLS and SASL settings. Without those features, this is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Security {
    #[cfg(feature = "tls-no-provider")]
    pub(crate) tls: Option<Arc<Source>>,
    #[cfg(any(feature = "sasl", feature = "gssapi"))]
    pub(crate) sasl: Option<Sasl>,
}

/// The TLS session and the SASL mechanism for one connection.
#[derive(Default)]
pub(crate) struct Prepared {
    #[cfg(feature = "tls-no-provider")]
    pub(crate) tls: Option<UnbufferedClientConnection>,
    pub(crate) mechanism: Option<Box<dyn Mechanism>>,
}

impl Security {
    /// Returns the settings that a connect string's scheme implies: `zks://` means TLS with all
    /// defaults.
    pub(crate) fn of_scheme(is_secure: bool) -> Result<Self, String> {
        #[cfg_attr(not(feature = "tls-no-provider"), allow(unused_mut))]
        let mut security = Self::default();
        if is_secure {
            #[cfg(feature = "tls-no-provider")]
            {
                security.tls = Some(Arc::new(Source::new(tls::settings::Tls::new())?));
            }
            #[cfg(not(feature = "tls-no-provider"))]
            return Err("zks:// needs the feature `tls` or `tls-no-provider`".into());
        }
        Ok(security)
    }

    #[cfg(any(feature = "sasl", feature = "gssapi"))]
    pub(crate) fn with_sasl(mut self, sasl: Option<Sasl>) -> Self {
        self.sasl = sasl;
        self
    }

    /// Whether the connections are encrypted.
    pub(crate) fn is_tls(&self) -> bool {
        cfg_select! {
            feature = "tls-no-provider" => self.tls.is_some(),
            _ => false,
        }
    }

    /// Whether [`prepare`](Self::prepare) may take long.
    pub(crate) fn may_block(&self) -> bool {
        #[cfg(feature = "tls-no-provider")]
        if self.tls.as_ref().is_some_and(|tls| tls.has_files()) {
            return true;
        }
        self.is_kerberos()
    }

    /// Whether the client logs in with Kerberos.
    pub(crate) fn is_kerberos(&self) -> bool {
        cfg_select! {
            any(feature = "sasl", feature = "gssapi") => self.sasl.as_ref().is_some_and(Sasl::is_kerberos),
            _ => false,
        }
    }

    /// Resolves the server's Kerberos principal ahead of [`prepare`](Self::prepare). This may block
    /// on the name server.
    #[cfg_attr(not(any(feature = "sasl", feature = "gssapi")), allow(unused_variables))]
    pub(crate) fn resolve_ahead(&self, host: &Host) {
        #[cfg(any(feature = "sasl", feature = "gssapi"))]
        if let Some(sasl) = &self.sasl {
            sasl.resolve_ahead(host);
        }
    }

    #[cfg_attr(
        not(any(feature = "tls-no-provider", feature = "sasl", feature = "gssapi")),
        allow(unused_variables)
    )]
    pub(crate) fn prepare(&self, host: &Host) -> Result<Prepared, ConnectError> {
        Ok(Prepared {
            #[cfg(feature = "tls-no-provider")]
            tls: match &self.tls {
                Some(tls) => Some(tls.session(host, UnbufferedClientConnection::new)?),
                None => None,
            },
            #[cfg(any(feature = "sasl", feature = "gssapi"))]
            mechanism: self.sasl.as_ref().map(|sasl| sasl.start(host)).transpose()?,
            #[cfg(not(any(feature = "sasl", feature = "gssapi")))]
            mechanism: None,
        })
    }
}

impl Security {
    /// Returns the byte stream of a blocking socket, for requests outside the session.
    #[cfg_attr(not(feature = "tls-no-provider"), allow(unused_variables))]
    pub(crate) fn stream<'a>(
        &self,
        host: &Host,
        socket: DeadlineSocket<'a>,
    ) -> io::Result<Box<dyn ReadWrite + 'a>> {
        #[cfg(feature = "tls-no-provider")]
        if let Some(tls) = &self.tls {
            let session = tls.session(host, ClientConnection::new);
            let session = session.map_err(|reason| io::Error::other(reason.why))?;
            return Ok(Box::new(rustls::StreamOwned::new(session, socket)));
        }
        Ok(Box::new(socket))
    }
}

/// A blocking socket whose reads end at a deadline that the caller may move. A socket timeout is
/// not enough, because one TLS read can need many socket reads.
pub(crate) struct DeadlineSocket<'a> {
    pub(crate) socket: &'a TcpStream,
    pub(crate) until: &'a Cell<Instant>,
}

impl Read for DeadlineSocket<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let left = self.until.get().saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        match self.socket.set_read_timeout(Some(left)) {
            // macOS refuses socket options after a reset. The read cannot block then, and returns
            // the remaining bytes or the reset.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
            result => result?,
        }
        self.socket.read(into).map_err(|error| match error.kind() {
            // A blocking socket reports its timeout as `WouldBlock`.
            io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
            _ => error,
        })
    }
}

impl Write for DeadlineSocket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) trait ReadWrite: Read + Write {}

impl<S: Read + Write> ReadWrite for S {}

impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prepared").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_after_the_deadline_times_out() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let read =
            DeadlineSocket { socket: &socket, until: &Cell::new(Instant::now()) }.read(&mut [0]);
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    #[cfg(all(feature = "tls", feature = "sasl", feature = "gssapi"))]
    fn files_and_tickets_are_kept_from_the_io_thread() {
        use crate::security::tls::settings::{Tls, Verify};
        let may_block = |tls: Tls, sasl| {
            let source = Source::new(tls.verify(Verify::Pinned(Vec::new()))).unwrap();
            Security { tls: Some(Arc::new(source)), sasl }.may_block()
        };
        assert!(!may_block(Tls::new(), Some(Sasl::digest("a", "b"))));
        assert!(may_block(Tls::new(), Some(Sasl::kerberos().into())));
        assert!(may_block(Tls::new().ca_file("ca.pem"), None));
    }
}
