//! The log targets that users filter by, where a line's target is not its module path.

/// A connection was lost, no server can be reached, or the servers refuse the client's identity.
pub(crate) const OUTAGE: &str = "zookeeper_blocking::io::outage";

/// The session works, but its settings could be better. Each client says that once.
pub(crate) const ADVICE: &str = "zookeeper_blocking::io::advice";

/// Certificates were read again, or could not be used. Filters for `zookeeper_blocking::io` match it.
#[cfg(feature = "tls")]
pub(crate) const CERTIFICATES: &str = "zookeeper_blocking::io::security::tls::source";
