//! Options for servers with TLS, and for those that want a login.
//!
//! `scripts/zk-server` writes the usual configuration; the options here change parts of it.

use super::certificates::Identity;
use super::server::Options;

impl Options {
    /// TLS, and plain connections at the same port, as the witnesses use them. Clients need no
    /// certificate.
    pub fn tls(self) -> Self {
        self.secured("--tls")
    }

    /// The same, but over TLS the server wants a certificate of its clients.
    pub fn mtls(self) -> Self {
        self.secured("--mtls")
    }

    /// `need`, `want` or `none`.
    pub fn client_auth(self, what: &str) -> Self {
        self.config(&format!("ssl.clientAuth={what}"))
    }

    /// Shows this certificate to the clients.
    pub fn identity(self, identity: &Identity) -> Self {
        self.config(&format!("ssl.keyStore.location={}", identity.both.display()))
    }

    /// Speaks TLS 1.2 only.
    pub fn only_tls_1_2(self) -> Self {
        self.versions("TLSv1.2")
    }

    /// Speaks TLS 1.3 only.
    pub fn only_tls_1_3(self) -> Self {
        self.versions("TLSv1.3")
    }

    /// Speaks TLS 1.2 and 1.3.
    pub fn both_tls_versions(self) -> Self {
        self.versions("TLSv1.3,TLSv1.2")
    }

    /// Clients log in with a password: `alice` with `alice-secret`, `bob` with `bob-secret`. Other
    /// clients are anonymous.
    pub fn sasl(self) -> Self {
        self.secured("--sasl")
    }

    /// Clients that do not log in are refused at their first request.
    pub fn login_required(self) -> Self {
        self.config("sessionRequireClientSASLAuth=true")
    }

    /// Clients whose login fails are anonymous.
    pub fn failed_logins_allowed(self) -> Self {
        self.flag("-Dzookeeper.allowSaslFailedClients=true")
    }

    fn versions(self, versions: &str) -> Self {
        // By default, 3.8.0 offers only ciphers of TLS 1.2, whatever the versions.
        let ciphers = "TLS_AES_256_GCM_SHA384,TLS_AES_128_GCM_SHA256,\
            TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
        self.config(&format!("ssl.enabledProtocols={versions}"))
            .config(&format!("ssl.ciphersuites={ciphers}"))
    }
}
