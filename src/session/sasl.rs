//! SASL, the exchange by which a client authenticates before its first request.
//!
//! The server and the client send tokens in turn. A [`Mechanism`] creates the client's tokens and
//! checks the server's; it lasts for one connection.
//!
//! Source: `ZooKeeperSaslClient`, and `ZooKeeperServer.processSasl`.

use std::fmt;

use crate::error::{ConnectError, ConnectFailure};
use crate::proto::code::Code;
use crate::secret::Secret;

/// The client's side of one exchange.
pub(crate) trait Mechanism: fmt::Debug + Send {
    /// Returns the first token. The client starts.
    fn first(&mut self) -> Secret;

    /// Handles the reply to the last token: the server's token, which may be null, or its refusal.
    /// A null token is not an empty one.
    fn answer(&mut self, reply: Result<Option<&[u8]>, Code>) -> Result<SaslStep, ConnectError>;
}

/// The next step of an exchange.
#[derive(Debug)]
// Without the features `sasl` and `gssapi`, no mechanism creates a `SaslStep`.
#[cfg_attr(not(any(feature = "sasl", feature = "gssapi")), allow(dead_code))]
pub(crate) enum SaslStep {
    /// Send this token.
    Send(Secret),
    /// Both sides are authenticated.
    Done,
}

/// Returns the error for a server without SASL. Such a server answers any token with a null token,
/// and serves the client without knowing who the client is.
#[cfg(any(feature = "sasl", feature = "gssapi"))]
pub(crate) fn unavailable() -> ConnectError {
    let why = "the server has no SASL configured, so it would not know who this client is";
    ConnectError::new(ConnectFailure::SaslUnavailable, why)
}

/// Returns the error for a server that requires a login that the client lacks.
pub(crate) fn required() -> ConnectError {
    let why = "the server requires authentication: add `sasl` or `auth` to the client";
    ConnectError::new(ConnectFailure::SaslRequired, why)
}
