//! Stands in for the module `keystore` if its feature is off.

use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::secret::Secret;
use crate::security::tls::settings::KeySelector;
use crate::security::tls::store_types::{KeyEntry, StoreFormat};

pub(super) fn authorities(
    format: StoreFormat,
    _: &[u8],
    _: &Secret,
    _: bool,
) -> Result<Vec<CertificateDer<'static>>, String> {
    Err(refusal(format))
}

pub(super) fn entries(
    format: StoreFormat,
    _: &[u8],
    _: &str,
    _: &KeySelector,
) -> Result<Vec<Result<KeyEntry, String>>, String> {
    Err(refusal(format))
}

pub(super) fn pem_key(_: &str, _: &KeySelector) -> Result<PrivateKeyDer<'static>, String> {
    Err("the private key is encrypted, which needs the feature `keystore`".into())
}

pub(super) fn with_public_key(entry: KeyEntry) -> KeyEntry {
    entry
}

pub(super) fn resolver(first: CertifiedKey, _: Vec<CertifiedKey>) -> Arc<dyn ResolvesClientCert> {
    Arc::new(SingleCertAndKey::from(first))
}

pub(super) fn common_host_name(_: &CertificateDer<'_>, _: &[CertificateDer<'_>]) -> Option<String> {
    None
}

fn refusal(format: StoreFormat) -> String {
    let format = match format {
        StoreFormat::Jks => "JKS",
        StoreFormat::Pkcs12 => "PKCS12",
    };
    format!("this is a {format} store, which needs the feature `keystore`")
}

#[cfg(feature = "tls")]
#[cfg(test)]
mod tests {
    use crate::security::tls::settings::{Tls, Verify};
    use crate::security::tls::source::Source;

    #[test]
    fn error_names_the_feature() {
        let section = |label| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
        let encrypted = section("CERTIFICATE") + &section("ENCRYPTED PRIVATE KEY");
        let pinned = || Tls::new().verify(Verify::Pinned(Vec::new()));
        for tls in [
            Tls::new().ca_pem(*b"\xfe\xed\xfe\xed"),
            pinned().identity_pem(b"\x30\x82\x01\x00\x02\x01\x03"),
            pinned().identity_pem(encrypted).identity_password("tiger"),
        ] {
            let why = Source::new(tls).unwrap_err();
            assert!(why.ends_with("needs the feature `keystore`"), "{why}");
        }
    }
}
