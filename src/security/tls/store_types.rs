//! The types that the readers of PEM files and of key stores share.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A binary format for keys and certificates.
#[derive(Clone, Copy)]
pub(super) enum StoreFormat {
    Jks,
    Pkcs12,
}

/// A private key with its certificate chain, which starts with the key's own certificate.
pub(super) struct KeyEntry {
    /// The file and the alias, for messages.
    pub(super) name: String,
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
}
