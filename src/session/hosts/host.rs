//! The name and port of a server.

use std::fmt;

/// A server, as written in the connect string.
///
/// Two hosts are equal if their names and ports are; nothing is resolved.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Host {
    /// A host name or an address. An IPv6 address has no brackets here.
    pub(crate) name: String,
    pub(crate) port: u16,
}

impl Default for Host {
    /// The default server of ZooKeeper's own tools: `localhost:2181`.
    fn default() -> Self {
        Self { name: "localhost".into(), port: DEFAULT_PORT }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.contains(':') {
            write!(f, "[{}]:{}", self.name, self.port)
        } else {
            write!(f, "{}:{}", self.name, self.port)
        }
    }
}

/// ZooKeeper's default client port; `ConnectStringParser.DEFAULT_PORT`.
pub(super) const DEFAULT_PORT: u16 = 2181;
