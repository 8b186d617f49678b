//! The errors of reading a key store, and the limits that they name.

/// Why a store or a key cannot be read. No message quotes a password.
#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error("the file is damaged or cut off")]
    Damaged,
    #[error("the file asks for more than {MAX_ITERATIONS} iterations in all")]
    TooManyIterations,
    #[error("the store has more than {MAX_KEYS} keys")]
    TooManyKeys,
    #[error("the password is wrong, or the file is damaged")]
    WrongPassword,
    #[error("{0} is not supported; write the file again with AES-256-CBC, PBKDF2 and SHA-256")]
    Unsupported(String),
    #[error(
        "the MAC {0} is not supported; write the store again with PKCS12's own MAC and SHA-256, as \
         `openssl pkcs12 -export -macalg sha256` of OpenSSL 3 does"
    )]
    UnsupportedMac(String),
}

impl From<der::Error> for StoreError {
    fn from(_: der::Error) -> Self {
        Self::Damaged
    }
}

/// The maximum number of keys in a store. Each key costs a decryption and a search for its chain.
pub(super) const MAX_KEYS: usize = 100;

/// The limit for the iterations of all key derivations in one file. Java applies the same limit to
/// each derivation separately. `keytool` uses 10,000 to 100,000.
pub(super) const MAX_ITERATIONS: u32 = 5_000_000;
