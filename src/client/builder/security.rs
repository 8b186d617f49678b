//! Applies the options for credentials and TLS to a new client.

use std::sync::Arc;

use super::ClientBuilder;
use crate::client::identities::Identities;
use crate::logging::Label;
use crate::security::Security;
#[cfg(any(feature = "sasl", feature = "gssapi"))]
use crate::security::sasl::Sasl;
#[cfg(feature = "tls-no-provider")]
use crate::security::tls::{settings::Tls, source::Source};

impl ClientBuilder {
    /// Records the identities that the client will log in with.
    pub(super) fn record_identities(&self, identities: &Identities) {
        for (scheme, credential) in &self.auths {
            identities.add_auth(scheme, credential);
        }
        #[cfg(any(feature = "sasl", feature = "gssapi"))]
        if let Some(sasl) = &self.sasl {
            identities.add(format!("sasl:{}", sasl.user()));
            identities.count("sasl", b"", sasl.min_id_len());
        }
        #[cfg(feature = "tls-no-provider")]
        if self.tls.as_ref().is_some_and(Tls::has_identity) {
            identities.add("x509".into());
        }
    }

    #[cfg(all(feature = "tls-no-provider", feature = "sasl", feature = "gssapi"))]
    pub(in crate::client) fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    #[cfg(all(test, feature = "tls-no-provider", feature = "sasl", feature = "gssapi"))]
    pub(crate) fn security_settings(self) -> (Option<Tls>, Option<Sasl>) {
        (self.tls, self.sasl)
    }

    /// Returns the prefix of the client's log lines.
    pub(in crate::client) fn label(&self) -> Arc<Label> {
        Arc::new(Label::new(self.name.clone()))
    }

    /// Checks the SASL and TLS settings, and reads the files that they name.
    #[cfg_attr(not(feature = "tls-no-provider"), allow(unused_variables))]
    pub(in crate::client) fn security(
        &self,
        is_secure: bool,
        label: &Arc<Label>,
    ) -> Result<Security, String> {
        #[cfg(any(feature = "sasl", feature = "gssapi"))]
        if let Some(sasl) = &self.sasl {
            sasl.check()?;
        }
        #[cfg(feature = "tls-no-provider")]
        let security = match &self.tls {
            Some(tls) => {
                let source = Source::of_client(tls.clone(), label.clone())?;
                Security {
                    tls: Some(Arc::new(source)),
                    #[cfg(any(feature = "sasl", feature = "gssapi"))]
                    sasl: None,
                }
            }
            None => Security::of_scheme(is_secure)?,
        };
        #[cfg(not(feature = "tls-no-provider"))]
        let security = Security::of_scheme(is_secure)?;
        #[cfg(any(feature = "sasl", feature = "gssapi"))]
        let security = security.with_sasl(self.sasl.as_ref().map(Sasl::for_client));
        Ok(security)
    }
}
