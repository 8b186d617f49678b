//! Requests to servers outside the session: four-letter words and versions.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use crate::client::Client;
use crate::client::builder::ClientBuilder;
use crate::client::handle::deadline_after;
use crate::error::{At, ConnectError, Error, FailedHost, Result};
use crate::io::net::{four_letter, transport};
use crate::io::shared::published::ConnectedServer;
use crate::security::Security;
use crate::session::hosts::ConnectString;

/// A server's version, such as 3.8.0, returned by `Client::server_version`. Newer versions compare
/// as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct ServerVersion {
    /// The first number: 3 in 3.8.0.
    pub major: u32,
    /// The second number: 8 in 3.8.0.
    pub minor: u32,
    /// The third number: 0 in 3.8.0.
    pub patch: u32,
}

impl ServerVersion {
    /// Parses the first line of the reply to `srvr`.
    fn parse(srvr: &str) -> Option<Self> {
        let text = four_letter::srvr_field(srvr, "Zookeeper version")?;
        let mut parts = text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?.split('.');
        let mut part = || parts.next()?.parse().ok();
        Some(Self { major: part()?, minor: part()?, patch: part()? })
    }
}

impl fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Sends a four-letter word (`srvr`, `ruok`, `mntr`, …) to one server, `host[:port]`, and returns
/// the complete reply.
///
/// If `server` starts with `zks://`, the connection uses TLS, with all defaults.
/// [`ClientBuilder::four_letter_word`] and [`Client::four_letter_word`] use a client's
/// configuration.
///
/// Since 3.5.3, servers answer only the words on their whitelist, which by default is just `srvr`.
/// For other words, the reply says that they are not on it. The reply can be empty if the server does
/// not know the word, or if this host has too many connections to it (`maxClientCnxns`).
///
/// # Errors
/// * [`Error::Connect`] if the server cannot be reached or does not finish its reply in time.
/// * [`Error::Invalid`] if `word` does not have four letters, or `server` does not name exactly one
///   server.
///
/// # Blocking
/// Up to `timeout`, plus the time to resolve the host name.
pub fn four_letter_word(server: &str, word: &str, timeout: Duration) -> Result<String> {
    Client::builder(server).connect_timeout(timeout).four_letter_word(word)
}

/// Sends `word` to the server. If its name resolves to several addresses, `address` selects one.
fn query(
    server: &str,
    address: Option<SocketAddr>,
    word: &str,
    timeout: Duration,
    security: &Security,
) -> Result<String> {
    if word.len() != 4 || !word.bytes().all(|b| b.is_ascii_alphabetic()) {
        return Err(invalid_argument(format!("{word:?} is not a four-letter word")));
    }
    let parsed = ConnectString::parse(server).map_err(invalid_argument)?;
    let [host] = parsed.hosts.as_slice() else {
        return Err(invalid_argument("expected exactly one server: host[:port]".into()));
    };
    let deadline = deadline_after(timeout);
    let answer = match address {
        Some(address) => four_letter::query_at(address, host, word, deadline, security),
        None => four_letter::query(host, word, deadline, security),
    };
    answer.map_err(|error| {
        let error = transport::before_answer(error, security.is_tls());
        let ConnectError { failure, why } = transport::reason(&error);
        Error::Connect { tried: [FailedHost { host: host.to_string(), failure, why }].into() }
    })
}

fn invalid_argument(why: String) -> Error {
    Error::invalid("four_letter_word", "", why)
}

impl ClientBuilder {
    /// Sends a four-letter word to the server in the connect string, which must name exactly one,
    /// with the TLS configuration of this builder. Creates no session. See [`four_letter_word`].
    ///
    /// # Errors
    /// Those of [`four_letter_word`].
    ///
    /// # Blocking
    /// Up to the connect timeout, plus the time to resolve the host name.
    pub fn four_letter_word(&self, word: &str) -> Result<String> {
        let parsed = ConnectString::parse(&self.connect_string).map_err(invalid_argument)?;
        let security = self.security(parsed.is_secure, &self.label()).map_err(invalid_argument)?;
        query(&self.connect_string, None, word, self.connect_timeout, &security)
    }
}

impl Client {
    /// Sends a four-letter word to the server that the client is connected to, over a separate
    /// connection; see [`four_letter_word`].
    ///
    /// # Errors
    /// [`Error::ConnectionLoss`] if the client is not connected, and the errors of
    /// [`four_letter_word`].
    ///
    /// # Blocking
    /// Up to the call timeout.
    #[doc(alias("command"))]
    pub fn four_letter_word(&self, word: &str) -> Result<String> {
        let Some(ConnectedServer { host, address }) = self.shared().published.server() else {
            let at = At::new("four_letter_word", "");
            return Err(Error::ConnectionLoss { sent: false, at });
        };
        let timeout = self.scope().timeout.unwrap_or(UNLIMITED_TIMEOUT);
        query(&host, address, word, timeout, &self.shared().security)
    }

    /// Returns the version of the server that the client is connected to, as reported by `srvr`.
    ///
    /// # Errors
    /// Those of [`four_letter_word`](Self::four_letter_word), and [`Error::Protocol`] if the reply
    /// contains no version, for example because the server is still starting.
    pub fn server_version(&self) -> Result<ServerVersion> {
        let answer = self.four_letter_word("srvr")?;
        let what = if answer.is_empty() {
            "no reply to srvr: this host may have too many connections to the server (maxClientCnxns)"
        } else {
            "no version in the reply to srvr"
        };
        ServerVersion::parse(&answer)
            .ok_or_else(|| Error::Protocol { what: what.into(), at: At::new("server_version", "") })
    }
}

const UNLIMITED_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read_from_srvr() {
        let version = ServerVersion::parse("Zookeeper version: 3.8.0-${mvngit.commit.id}, built");
        assert_eq!(version.unwrap().to_string(), "3.8.0");
        let older = ServerVersion::parse("Zookeeper version: 3.4.13--1, built on").unwrap();
        assert!(older < version.unwrap());
        assert_eq!(ServerVersion::parse("This instance is not currently serving requests"), None);
    }
}
