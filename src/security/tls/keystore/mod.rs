//! PKCS12 and JKS stores, and encrypted keys in PEM format. Only with the feature `keystore`.
//!
//! | file | has |
//! |---|---|
//! | [`jks`], [`pkcs12`] | the layouts of the stores |
//! | [`encryption`] | from a password to a key, and the limit for that work |
//! | [`asn1`](super::asn1), [`certificate`] | the fields of the structures, split by the crate `der` |
//! | [`choice`] | which of several keys a server gets |
//! | [`store`], [`error`] | the result of reading a store |
//!
//! The ciphers come from RustCrypto, and the hashes from *ring*. The crates that read whole stores
//! do not fit: `p12-keystore` has one password for the store and its keys, and brings 54 more
//! crates; `jks` allocates whatever length a file states.

mod certificate;
mod choice;
mod encryption;
mod error;
mod jks;
mod pkcs12;
mod store;

use std::mem;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub(super) use certificate::{common_host_name, with_public_key};
pub(super) use choice::resolver;
use encryption::{IterationBudget, base64};
use error::StoreError;
use store::{KeyStore, SecretBytes, StoredKey};

use crate::error::Phrase;
use crate::secret::Secret;
use crate::security::tls::password::TlsPassword;
use crate::security::tls::settings::KeySelector;
use crate::security::tls::store_types::{KeyEntry, StoreFormat};

/// Returns the trusted certificates of a store, at least one.
pub(super) fn authorities(
    format: StoreFormat,
    bytes: &[u8],
    password: &Secret,
    always_verifies: bool,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let KeyStore { trusted, .. } =
        open(format, bytes, password, always_verifies, &mut IterationBudget::new())?;
    if trusted.is_empty() {
        return Err("the store has no trusted certificate; `keytool -importcert` adds one".into());
    }
    Ok(trusted.into_iter().map(Into::into).collect())
}

/// Returns one result per key in the store: the key, or the reason why it cannot be read. `name` is
/// the file's name, for messages.
pub(super) fn entries(
    format: StoreFormat,
    bytes: &[u8],
    name: &str,
    key_selector: &KeySelector,
) -> Result<Vec<Result<KeyEntry, String>>, String> {
    let passwords = Passwords::read(key_selector)?;
    let mut budget = IterationBudget::new();
    let KeyStore { mut keys, .. } = open(format, bytes, &passwords.store, false, &mut budget)?;
    if let Some(alias) = &key_selector.alias {
        let known: Vec<_> = keys.iter().map(|key| key.alias.clone()).collect();
        // Java ignores the case, and writes aliases in lower case.
        keys.retain(|key| key.alias.to_lowercase() == alias.to_lowercase());
        if keys.is_empty() {
            return Err(format!("the store has no key with the alias {alias:?}, only {known:?}"));
        }
    }
    let entry = |StoredKey { alias, chain, bytes, is_encrypted }| {
        let name = if alias.is_empty() { name.into() } else { format!("{name}: alias {alias:?}") };
        let key = if chain.is_empty() {
            Err("the private key has no certificate".into())
        } else if is_encrypted {
            passwords.decrypt(|password| encryption::decrypt_pkcs8(&bytes, password, &mut budget))
        } else {
            private_key(bytes).map_err(|error| error.to_string())
        };
        let key = key.map_err(|why| format!("{name}: {why}"))?;
        Ok(KeyEntry { name, chain: chain.into_iter().map(Into::into).collect(), key })
    };
    Ok(keys.into_iter().map(entry).collect())
}

/// Decrypts the body of a PEM section, which has no white space. It is PKCS #8, or OpenSSL's
/// traditional form with its two headers.
pub(super) fn pem_key(
    body: &str,
    key_selector: &KeySelector,
) -> Result<PrivateKeyDer<'static>, String> {
    let mut budget = IterationBudget::new();
    Passwords::read(key_selector)?.decrypt(|password| {
        match body.strip_prefix("Proc-Type:4,ENCRYPTEDDEK-Info:") {
            Some(rest) => encryption::decrypt_traditional_pem(rest, password),
            None => encryption::decrypt_pkcs8(&base64(body)?, password, &mut budget),
        }
    })
}

/// Reads a store. Verifies its checksum if there is a password, or if `always_verifies` is true.
fn open(
    format: StoreFormat,
    bytes: &[u8],
    password: &Secret,
    always_verifies: bool,
    budget: &mut IterationBudget,
) -> Result<KeyStore, String> {
    let verifies_checksum = always_verifies || !password.expose().is_empty();
    let store = match format {
        StoreFormat::Jks => jks::read(bytes, password, verifies_checksum),
        StoreFormat::Pkcs12 => pkcs12::read(bytes, password, verifies_checksum, budget),
    };
    store.map_err(|error| match error {
        StoreError::WrongPassword if password.expose().is_empty() => {
            format!("the store is protected, and {}", Phrase::NoPassword)
        }
        error => error.to_string(),
    })
}

struct Passwords {
    store: Secret,
    key: Secret,
}

impl Passwords {
    fn read(key_selector: &KeySelector) -> Result<Self, String> {
        let store = TlsPassword::read(key_selector.password.as_ref())?;
        Ok(Self { store, key: TlsPassword::read(key_selector.key_password.as_ref())? })
    }

    /// Tries the key password, then the store password. Each key of a store can have its own
    /// password.
    fn decrypt(
        &self,
        mut with: impl FnMut(&Secret) -> Result<SecretBytes, StoreError>,
    ) -> Result<PrivateKeyDer<'static>, String> {
        // A wrong password may yield a sequence that is no key.
        let mut attempt =
            |password| private_key(with(password)?).map_err(|_| StoreError::WrongPassword);
        let has_key_password = !self.key.expose().is_empty();
        let key = if has_key_password {
            match attempt(&self.key) {
                Err(StoreError::WrongPassword) => attempt(&self.store),
                key => key,
            }
        } else {
            attempt(&self.store)
        };
        key.map_err(|error| match error {
            StoreError::WrongPassword if !has_key_password && self.store.expose().is_empty() => {
                format!("the private key is encrypted, and {}", Phrase::NoPassword)
            }
            StoreError::WrongPassword => "the password of the private key is wrong".into(),
            error => error.to_string(),
        })
    }
}

fn private_key(mut bytes: SecretBytes) -> Result<PrivateKeyDer<'static>, StoreError> {
    super::asn1::Element::parse_exact(&bytes)?.sequence()?;
    PrivateKeyDer::try_from(mem::take(&mut *bytes)).map_err(|_| StoreError::Damaged)
}
