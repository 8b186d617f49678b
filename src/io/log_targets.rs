//! The targets of the warnings that a program may want to treat differently from the others.

/// A connection was lost, no server can be reached, or the servers refuse the client's identity.
pub(crate) const OUTAGE: &str = "zookeeper_blocking::io::outage";

/// The session works, but its settings could be better. Each client says that once.
pub(crate) const ADVICE: &str = "zookeeper_blocking::io::advice";
