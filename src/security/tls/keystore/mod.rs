//! PKCS12 and JKS stores, and encrypted keys in PEM format. Only with the feature `keystore`.
//!
//! | file | has |
//! |---|---|
//! | [`jks`], [`pkcs12`] | the layouts of the stores |
//! | [`encryption`] | from a password to a key, and the limit for that work |
//! | [`asn1`], [`certificate`] | the fields of the structures, split by the crate `der` |
//! | [`choice`] | which of several keys a server gets |
//! | [`store`], [`error`] | the result of reading a store |
//!
//! The ciphers are those of RustCrypto, and the hashes those of *ring*. The crates that read whole
//! stores do not fit: `p12-keystore` has one password for the store and its keys, and depends on a
//! crate that needs Rust 1.87; `jks` allocates whatever length a file states.

mod asn1;
mod certificate;
mod choice;
mod encryption;
mod error;
mod jks;
mod pkcs12;
mod store;

use std::mem;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub(super) use certificate::{has_common_name, with_public_key};
pub(super) use choice::resolver;
use encryption::{Budget, base64};
use error::Fault;
use store::{Bytes, Store, StoredKey};

use crate::secret::Secret;
use crate::security::tls::password::TlsPassword;
use crate::security::tls::settings::Unlock;
use crate::security::tls::store_types::{Entry, Format};

/// Returns the trusted certificates of a store, at least one.
pub(super) fn authorities(
    format: Format,
    bytes: &[u8],
    password: &Secret,
    always_verifies: bool,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let Store { trusted, .. } = open(format, bytes, password, always_verifies, &mut Budget::new())?;
    if trusted.is_empty() {
        return Err("the store has no trusted certificate; `keytool -importcert` adds one".into());
    }
    Ok(trusted.into_iter().map(Into::into).collect())
}

/// Returns the keys of the store in the file `name`, or why each cannot be read.
pub(super) fn entries(
    format: Format,
    bytes: &[u8],
    name: &str,
    unlock: &Unlock,
) -> Result<Vec<Result<Entry, String>>, String> {
    let passwords = Passwords::read(unlock)?;
    let mut budget = Budget::new();
    let Store { mut keys, .. } = open(format, bytes, &passwords.store, false, &mut budget)?;
    if let Some(alias) = &unlock.alias {
        let known: Vec<_> = keys.iter().map(|key| key.alias.clone()).collect();
        // Java ignores the case, and writes aliases in lower case.
        keys.retain(|key| key.alias.to_lowercase() == alias.to_lowercase());
        if keys.is_empty() {
            return Err(format!("the store has no key with the alias {alias:?}, only {known:?}"));
        }
    }
    let entry = |StoredKey { alias, chain, bytes, is_encrypted }| {
        let name = if alias.is_empty() { name.into() } else { format!("{name}: alias {alias:?}") };
        let key = match is_encrypted {
            _ if chain.is_empty() => Err("the private key has no certificate".into()),
            true => passwords.decrypt(|password| encryption::pkcs8(&bytes, password, &mut budget)),
            false => private_key(bytes).map_err(|fault| fault.to_string()),
        };
        let key = key.map_err(|why| format!("{name}: {why}"))?;
        Ok(Entry { name, chain: chain.into_iter().map(Into::into).collect(), key })
    };
    Ok(keys.into_iter().map(entry).collect())
}

/// Decrypts the body of a PEM section, which has no white space. It is PKCS #8, or OpenSSL's
/// traditional form with its two headers.
pub(super) fn pem_key(body: &str, unlock: &Unlock) -> Result<PrivateKeyDer<'static>, String> {
    let mut budget = Budget::new();
    Passwords::read(unlock)?.decrypt(|password| {
        match body.strip_prefix("Proc-Type:4,ENCRYPTEDDEK-Info:") {
            Some(rest) => encryption::traditional(rest, password),
            None => encryption::pkcs8(&base64(body)?, password, &mut budget),
        }
    })
}

/// The checksum is verified if there is a password, or with `always_verifies`.
fn open(
    format: Format,
    bytes: &[u8],
    password: &Secret,
    always_verifies: bool,
    budget: &mut Budget,
) -> Result<Store, String> {
    let verifies = always_verifies || !password.expose().is_empty();
    let store = match format {
        Format::Jks => jks::read(bytes, password, verifies),
        Format::Pkcs12 => pkcs12::read(bytes, password, verifies, budget),
    };
    store.map_err(|fault| match fault {
        Fault::Password if password.expose().is_empty() => {
            "the store is protected, and no password is given".into()
        }
        fault => fault.to_string(),
    })
}

struct Passwords {
    store: Secret,
    key: Secret,
}

impl Passwords {
    fn read(unlock: &Unlock) -> Result<Self, String> {
        let store = TlsPassword::read(unlock.password.as_ref())?;
        Ok(Self { store, key: TlsPassword::read(unlock.key_password.as_ref())? })
    }

    /// Tries the password for keys, then that of the store. Each key of a store can have its own.
    fn decrypt(
        &self,
        mut with: impl FnMut(&Secret) -> Result<Bytes, Fault>,
    ) -> Result<PrivateKeyDer<'static>, String> {
        // One of 256 wrong passwords leaves valid padding.
        let mut attempt = |password| private_key(with(password)?).map_err(|_| Fault::Password);
        let has_own = !self.key.expose().is_empty();
        let key = match has_own.then(|| attempt(&self.key)) {
            None | Some(Err(Fault::Password)) => attempt(&self.store),
            Some(key) => key,
        };
        key.map_err(|fault| match fault {
            Fault::Password if !has_own && self.store.expose().is_empty() => {
                "the private key is encrypted, and no password is given".into()
            }
            Fault::Password => "the password of the private key is wrong".into(),
            fault => fault.to_string(),
        })
    }
}

fn private_key(mut bytes: Bytes) -> Result<PrivateKeyDer<'static>, Fault> {
    asn1::Element::whole(&bytes)?.sequence()?;
    PrivateKeyDer::try_from(mem::take(&mut *bytes)).map_err(|_| Fault::Damaged)
}
