//! The types that the readers of PEM files and of key stores share.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A binary format for keys and certificates.
#[derive(Clone, Copy)]
pub(super) enum Format {
    Jks,
    Pkcs12,
}

/// A private key with its certificate, which those of the CAs follow.
pub(super) struct Entry {
    /// The file and the alias, for messages.
    pub(super) name: String,
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
}
