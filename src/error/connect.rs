//! Why no server could be used.

use std::fmt;

/// A server that the client could not use, with the reason for its last failure.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedHost {
    /// The server, `host:port`, as in the connect string.
    pub host: String,
    /// The kind of failure.
    pub failure: ConnectFailure,
    /// The reason as text, with advice if there is any.
    pub why: String,
}

impl fmt::Display for FailedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.host, self.why)
    }
}

/// Why the client could not use a server.
///
/// Only [`Unreachable`](Self::Unreachable) is worth waiting out, so if every server fails for
/// another reason in the first round of attempts, [`connect`](crate::ClientBuilder::connect)
/// returns immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The host name has no address, or the server refused or closed the connection or did not
    /// answer in time.
    Unreachable,
    /// The server's certificate was rejected: its CA is unknown, it is for another name, or it has
    /// expired.
    ServerCertificate,
    /// The server requires a client certificate, or rejected the one that the client sent.
    ClientCertificate,
    /// The client and the server have no TLS version, cipher or signature algorithm in common.
    Tls,
    /// The server rejected the user name, the password or the Kerberos ticket.
    Credentials,
    /// The server requires SASL, and the client has no SASL credentials.
    SaslRequired,
    /// The server does not offer this SASL mechanism, or has no SASL at all. It would accept the
    /// client without authenticating it.
    SaslUnavailable,
    /// There is no Kerberos ticket, or the Kerberos library is missing.
    Ticket,
}

impl ConnectFailure {
    /// Whether a later attempt may succeed with the same client and server settings.
    pub(crate) fn is_transient(self) -> bool {
        self == Self::Unreachable
    }

    /// Whether the server rejected the client's authentication.
    pub(crate) fn is_auth_refusal(self) -> bool {
        matches!(self, Self::Credentials | Self::SaslRequired | Self::SaslUnavailable)
    }
}

/// Lists each host with the reason why it failed.
pub(crate) fn describe_failed_hosts(tried: &[FailedHost]) -> String {
    if tried.is_empty() {
        return "no host answered in time".into();
    }
    let all: Vec<_> = tried.iter().map(ToString::to_string).collect();
    all.join(", ")
}

/// Describes a peer that is not ZooKeeper, from the first bytes of its reply to the handshake.
pub(crate) fn describe_other_protocol(start: &[u8]) -> String {
    let port = match start {
        [b'H', b'T', b'T', b'P', b'/', ..] => "this is an HTTP port, not a ZooKeeper client port",
        [b'S', b'S', b'H', b'-', ..] => "this is an SSH port, not a ZooKeeper client port",
        _ => "this is not a ZooKeeper client port",
    };
    format!("{port}: its reply starts with \"{}\"", start.escape_ascii())
}

/// Describes a refusal of credentials. `schemes` are the schemes that the server may have refused.
pub(crate) fn describe_refused_scheme(schemes: &[&str]) -> String {
    // Servers never refuse `digest` or `ip` credentials, so suspect the other schemes first.
    let mut suspects = schemes.to_vec();
    suspects.retain(|scheme| !matches!(*scheme, "digest" | "ip"));
    let suspects = if suspects.is_empty() { schemes } else { &suspects };
    // The caller may have passed its credentials as the scheme, and they must not be printed.
    let is_name = |scheme: &&str| scheme.chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
    if suspects.is_empty() || !suspects.iter().all(is_name) {
        return "the server rejected the scheme or its credentials".into();
    }
    let advice = match suspects {
        _ if suspects.contains(&"sasl") => "; for SASL, use `ClientBuilder::sasl`",
        _ if suspects.concat().contains(char::is_uppercase) => "; schemes are case-sensitive",
        _ => "",
    };
    format!(
        "the server rejected the scheme `{}` or its credentials{advice}",
        suspects.join("` or `")
    )
}

/// Why a connection attempt failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectError {
    pub(crate) failure: ConnectFailure,
    pub(crate) why: String,
}

impl ConnectError {
    pub(crate) fn new(failure: ConnectFailure, why: impl Into<String>) -> Self {
        Self { failure, why: why.into() }
    }
}

/// A transient failure: the server is unreachable.
impl<S: Into<String>> From<S> for ConnectError {
    fn from(why: S) -> Self {
        Self::new(ConnectFailure::Unreachable, why)
    }
}
