//! The log targets that differ from a module path. Users filter the log by these targets.

/// A connection was lost, no server can be reached, or the servers refuse the client's identity.
pub(crate) const OUTAGE: &str = "zookeeper_blocking::io::outage";

/// The session works, but its settings could be better. Each client logs each advice once.
pub(crate) const ADVICE: &str = "zookeeper_blocking::io::advice";

/// A callback panicked, or a thread that must not call the logger has passed on a warning.
pub(crate) const EVENT_THREAD: &str = "zookeeper_blocking::io::event_thread";

/// Certificates were read again, or could not be used.
#[cfg(feature = "tls-no-provider")]
pub(crate) const CERTIFICATES: &str = "zookeeper_blocking::io::security::tls::source";
