//! The contents of a key store, whatever its format.

use zeroize::Zeroizing;

/// The certificates and keys of a store.
#[derive(Default)]
pub(super) struct KeyStore {
    pub(super) trusted: Vec<Vec<u8>>,
    pub(super) keys: Vec<StoredKey>,
}

pub(super) struct StoredKey {
    pub(super) alias: String,
    pub(super) chain: Vec<Vec<u8>>,
    /// PKCS #8: `EncryptedPrivateKeyInfo`, or `PrivateKeyInfo`.
    pub(super) bytes: SecretBytes,
    pub(super) is_encrypted: bool,
}

pub(super) type SecretBytes = Zeroizing<Vec<u8>>;
