//! The contents of a key store, whatever its format.

use zeroize::Zeroizing;

/// What a store contains.
#[derive(Default)]
pub(super) struct Store {
    pub(super) trusted: Vec<Vec<u8>>,
    pub(super) keys: Vec<StoredKey>,
}

pub(super) struct StoredKey {
    pub(super) alias: String,
    pub(super) chain: Vec<Vec<u8>>,
    /// PKCS #8: `EncryptedPrivateKeyInfo`, or `PrivateKeyInfo`.
    pub(super) bytes: Bytes,
    pub(super) is_encrypted: bool,
}

pub(super) type Bytes = Zeroizing<Vec<u8>>;
