//! The SASL credentials of a client.

#[cfg(feature = "gssapi")]
use std::sync::Arc;

use crate::error::ConnectError;
#[cfg(feature = "sasl")]
use crate::random;
#[cfg(feature = "sasl")]
use crate::secret::Secret;
#[cfg(feature = "gssapi")]
use crate::security::gssapi::{Kerberos, Tickets};
#[cfg(feature = "sasl")]
use crate::session::digest_md5::{self, DigestMd5};
use crate::session::hosts::Host;
use crate::session::sasl::Mechanism;

/// Credentials for SASL authentication, either a user name and password or Kerberos.
///
/// Pass them to `ClientBuilder::sasl`. Unlike [`ClientBuilder::auth`](crate::ClientBuilder::auth),
/// SASL proves who the client is without revealing the password, and the server has to prove that
/// it knows the client. In ACLs, the client appears as `sasl:<user>`; see
/// [`Acl::sasl`](crate::Acl::sasl).
///
/// The client counts as connected only once the server has accepted the credentials. There is no
/// fallback, so it never uses a server that rejects them or does not support SASL.
#[derive(Clone, Debug)]
pub struct Sasl(SaslKind);

#[derive(Clone, Debug)]
enum SaslKind {
    #[cfg(feature = "sasl")]
    Digest { user: String, password: Secret },
    #[cfg(feature = "gssapi")]
    Kerberos(Arc<Tickets>),
}

impl Sasl {
    /// Returns the credentials of a user with a password, for the mechanism DIGEST-MD5. Requires
    /// the feature `sasl`.
    ///
    /// This mechanism is old: somebody who records the exchange can try passwords offline. So use
    /// it [over TLS](crate::ClientBuilder::tls). Servers since 3.9.6 accept it only with
    /// `zookeeper.fips-mode=false`.
    ///
    /// Servers before 3.8.5 and 3.9.3 may give a user the name of the user who authenticated last
    /// ([ZOOKEEPER-4839](https://issues.apache.org/jira/browse/ZOOKEEPER-4839));
    /// [`Client::who_am_i`](crate::Client::who_am_i) shows the name.
    #[cfg(feature = "sasl")]
    pub fn digest(user: impl Into<String>, password: impl Into<Secret>) -> Self {
        Self(SaslKind::Digest { user: user.into(), password: password.into() })
    }

    /// Returns the credentials of the user's Kerberos ticket, as `kinit` fetches it. Requires the
    /// feature `gssapi`. [`Kerberos`] has the options.
    #[cfg(feature = "gssapi")]
    pub fn kerberos() -> Kerberos {
        Kerberos::new()
    }

    /// Returns a copy that shares no tickets with other clients.
    pub(crate) fn for_client(&self) -> Self {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { .. } => self.clone(),
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(tickets) => tickets.options.clone().into(),
        }
    }

    /// Returns the user's name. If only the Kerberos ticket has the name, returns a description.
    pub(crate) fn user(&self) -> &str {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { user, .. } => user,
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(tickets) => {
                tickets.options.user().unwrap_or("the user of the Kerberos ticket")
            }
        }
    }

    /// Returns the least length of the user's name in an ACL. A server may leave out a host and a
    /// realm, and its rules may replace the name of a Kerberos principal by any other name.
    pub(crate) fn min_id_len(&self) -> usize {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { user, .. } => user.find(['/', '@']).unwrap_or(user.len()),
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(_) => 1,
        }
    }

    /// Checks the credentials for problems that can be found without a server.
    pub(crate) fn check(&self) -> Result<(), String> {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { user, .. } => digest_md5::check_user(user).map_err(Into::into),
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(tickets) => tickets.options.check(),
        }
    }

    /// Whether the mechanism is Kerberos. If so, [`start`](Self::start) may take long.
    pub(crate) fn is_kerberos(&self) -> bool {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { .. } => false,
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(_) => true,
        }
    }

    /// Resolves this server's Kerberos principal ahead of an exchange.
    #[cfg_attr(not(feature = "gssapi"), allow(unused_variables))]
    pub(crate) fn resolve_ahead(&self, host: &Host) {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { .. } => {}
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(tickets) => tickets.resolve_ahead(host),
        }
    }

    /// Starts an exchange with a server.
    #[cfg_attr(not(feature = "gssapi"), allow(unused_variables))]
    pub(crate) fn start(&self, host: &Host) -> Result<Box<dyn Mechanism>, ConnectError> {
        match &self.0 {
            #[cfg(feature = "sasl")]
            SaslKind::Digest { user, password } => {
                let nonce = format!("{:016x}{:016x}", random::bits(), random::bits());
                Ok(Box::new(DigestMd5::new(user.clone(), password.clone(), nonce)))
            }
            #[cfg(feature = "gssapi")]
            SaslKind::Kerberos(tickets) => Ok(Box::new(tickets.start(host)?)),
        }
    }
}

#[cfg(feature = "gssapi")]
impl From<Kerberos> for Sasl {
    fn from(kerberos: Kerberos) -> Self {
        Self(SaslKind::Kerberos(Arc::new(Tickets::new(kerberos))))
    }
}

#[cfg(test)]
#[cfg(feature = "sasl")]
mod tests {
    use super::*;

    #[test]
    fn user_is_named_and_checked() {
        assert_eq!(Sasl::digest("alice", "secret").user(), "alice");
        assert!(Sasl::digest("", "secret").check().is_err());
    }
}
