//! The settings of a test's servers, in the terms of Apache's configuration.

use std::path::PathBuf;

use crate::kerberos::Kdc;

/// What differs from the usual configuration.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub(super) config: String,
    pub(super) flags: Vec<String>,
    pub(super) log: Option<Vec<u8>>,
    pub(super) secured: Vec<&'static str>,
    pub(super) tls_port: bool,
    pub(super) users: Option<String>,
    pub(super) kerberos: Option<PathBuf>,
}

/// See also [`crate::secured`].
impl Options {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a line to each zoo.cfg; a key set twice has its last value.
    pub fn config(mut self, line: &str) -> Self {
        self.config.push_str(line);
        self.config.push('\n');
        self
    }

    /// Adds an argument of the Java machine, such as `-Djute.maxbuffer=4000`.
    pub fn flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    /// Starts from this transaction log (see [`crate::forge`]) instead of from nothing.
    pub fn log(mut self, log: Vec<u8>) -> Self {
        self.log = Some(log);
        self
    }

    /// Clients log in with a password, as one of these users and no others.
    pub fn users(mut self, users: &[(&str, &str)]) -> Self {
        self.users = Some(jaas(users));
        self.secured("--sasl")
    }

    /// Clients log in with tickets of this KDC.
    pub fn kerberos(mut self, kdc: &Kdc) -> Self {
        self.kerberos = Some(kdc.home().to_owned());
        self.secured("--kerberos")
    }

    /// Secures the servers by an option of `scripts/zk-server`, such as `--tls`.
    pub fn secured(mut self, option: &'static str) -> Self {
        self.secured.push(option);
        self
    }

    /// Clients connect to a port that speaks nothing but TLS. (The witnesses and the four-letter
    /// words of this module go to another one.)
    pub fn tls_port(mut self) -> Self {
        self.tls_port = true;
        self.config("client.portUnification=false")
    }
}

/// The configuration of a server that knows these users and their passwords.
pub(super) fn jaas(users: &[(&str, &str)]) -> String {
    let users = users.iter().map(|(user, password)| format!("\n    user_{user}=\"{password}\""));
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    format!("Server {{\n    {module}{};\n}};\n", users.collect::<String>())
}
