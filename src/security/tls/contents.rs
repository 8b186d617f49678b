//! Reads the files with certificates and keys. A file's first bytes show its format; its name does
//! not matter.

use std::fs::File;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use crate::security::tls::keystore;
use crate::security::tls::password::TlsPassword;
use crate::security::tls::pem::{Pem, PemKind};
use crate::security::tls::settings::{KeySelector, Tls};
use crate::security::tls::store_types::{KeyEntry, StoreFormat};
use crate::security::tls::text;

/// The bytes of a file, or bytes that the caller has passed.
pub(super) struct Contents {
    pub(super) name: String,
    bytes: Zeroizing<Vec<u8>>,
}

impl Contents {
    pub(super) fn open(file: &Path) -> Result<Self, String> {
        let name = file.display().to_string();
        match File::open(file).and_then(text::read_bytes) {
            Ok(bytes) => Ok(Self { name, bytes }),
            Err(error) => Err(format!("{name}: {error}")),
        }
    }

    pub(super) fn of_bytes(bytes: &[u8], name: &str) -> Result<Self, String> {
        let bytes = text::read_bytes(bytes).map_err(|error| format!("{name}: {error}"))?;
        Ok(Self { name: name.to_owned(), bytes })
    }

    /// Decodes the bytes as PEM. `kind` chooses the advice for a file in DER.
    pub(super) fn pem(&self, kind: PemKind) -> Result<Pem, String> {
        Pem::of_bytes(&self.bytes, &self.name, kind)
    }

    /// Returns the trusted certificates, at least one.
    pub(super) fn authorities(
        &self,
        settings: &Tls,
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        let Some(format) = self.format()? else {
            return self.pem(PemKind::Authority)?.all(PemKind::Authority);
        };
        TlsPassword::read(settings.ca_password.as_ref())
            .and_then(|password| {
                keystore::authorities(
                    format,
                    &self.bytes,
                    &password,
                    settings.always_verifies_store,
                )
            })
            .map_err(|why| format!("{}: {why}", self.name))
    }

    /// Returns one result per key: the key, or the reason why it cannot be read. `key_file` is set
    /// if the key is in a separate file.
    pub(super) fn entries(
        &self,
        key_file: Option<&Path>,
        key_selector: &KeySelector,
    ) -> Result<Vec<Result<KeyEntry, String>>, String> {
        let name = &self.name;
        match self.format()? {
            // Do not quote the key file's name. The C library takes file names and the password in
            // one list, so the name may be a misplaced password.
            Some(_) if key_file.is_some() => Err(format!("{name}: {STORE_FOR_BOTH_ERROR}")),
            Some(format) => keystore::entries(format, &self.bytes, name, key_selector)
                .map_err(|why| format!("{name}: {why}")),
            None if key_selector.alias.is_some() => {
                Err(format!("{name}: an alias is given, but the file is no store"))
            }
            None => {
                let pem = self.pem(PemKind::Certificate)?;
                let other = key_file.map(|file| Self::open(file)?.key_pem()).transpose()?;
                let chain = pem.all(PemKind::Certificate)?;
                let key = other.as_ref().unwrap_or(&pem).private_key(key_selector)?;
                Ok(vec![Ok(KeyEntry { name: name.clone(), chain, key })])
            }
        }
    }

    fn key_pem(&self) -> Result<Pem, String> {
        match self.format()? {
            Some(_) => Err(format!("{}: {STORE_FOR_BOTH_ERROR}", self.name)),
            None => self.pem(PemKind::PrivateKey),
        }
    }

    /// Returns the format of a key store, or `None` if the bytes can only be PEM.
    fn format(&self) -> Result<Option<StoreFormat>, String> {
        // A PKCS12 store starts with an ASN.1 sequence tag, a length, and the version number 3.
        let is_pkcs12 = |length: u8, rest: &[u8]| {
            let digits = length.saturating_sub(0x80).into();
            rest.get(digits..).is_some_and(|rest| rest.starts_with(&[2, 1, 3]))
        };
        match self.bytes.as_slice() {
            [0xfe, 0xed, 0xfe, 0xed, ..] => Ok(Some(StoreFormat::Jks)),
            [0x30, length, rest @ ..] if is_pkcs12(*length, rest) => Ok(Some(StoreFormat::Pkcs12)),
            [0xce, 0xce, 0xce, 0xce, ..] => {
                Err(format!("{}: the format JCEKS is not supported. {CONVERT_STORE}", self.name))
            }
            _ => Ok(None),
        }
    }
}

pub(crate) const CONVERT_STORE: &str = "To convert a store: keytool -importkeystore \
    -srckeystore OLD -srcstoretype TYPE -destkeystore new.p12 -deststoretype PKCS12";

const STORE_FOR_BOTH_ERROR: &str =
    "a store has both the certificate and the key, so it must be named for both";
