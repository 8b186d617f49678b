//! What a file for TLS contains. Its first bytes show its format; its name does not matter.

use std::fs::File;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use crate::security::tls::keystore;
use crate::security::tls::password::TlsPassword;
use crate::security::tls::pem::{Kind, Pem};
use crate::security::tls::settings::{Tls, Unlock};
use crate::security::tls::store_types::{Entry, Format};
use crate::text::{self, TextError};

/// The bytes of a file, or those that the program has passed.
pub(super) struct Contents {
    pub(super) name: String,
    bytes: Zeroizing<Vec<u8>>,
}

impl Contents {
    pub(super) fn open(file: &Path) -> Result<Self, String> {
        let name = file.display().to_string();
        match File::open(file).map_err(TextError::from).and_then(text::read_bytes) {
            Ok(bytes) => Ok(Self { name, bytes }),
            Err(error) => Err(format!("{name}: {error}")),
        }
    }

    pub(super) fn of_bytes(bytes: &[u8], name: &str) -> Result<Self, String> {
        let bytes = text::read_bytes(bytes).map_err(|error| format!("{name}: {error}"))?;
        Ok(Self { name: name.to_owned(), bytes })
    }

    pub(super) fn pem(&self) -> Result<Pem, String> {
        Pem::of_bytes(&self.bytes, &self.name)
    }

    /// Returns the trusted certificates, at least one.
    pub(super) fn authorities(
        &self,
        settings: &Tls,
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        let Some(format) = self.format()? else { return self.pem()?.all(Kind::Authority) };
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

    /// Returns the keys, or why each cannot be read. `key_file` is set if it is another file.
    pub(super) fn entries(
        &self,
        key_file: Option<&Path>,
        unlock: &Unlock,
    ) -> Result<Vec<Result<Entry, String>>, String> {
        let name = &self.name;
        match self.format()? {
            // The other name is not quoted. In the C library's list, it may be a misplaced password.
            Some(_) if key_file.is_some() => Err(format!("{name}: {BOTH}")),
            Some(format) => keystore::entries(format, &self.bytes, name, unlock)
                .map_err(|why| format!("{name}: {why}")),
            None if unlock.alias.is_some() => {
                Err(format!("{name}: an alias is given, but the file is no store"))
            }
            None => {
                let pem = self.pem()?;
                let other = key_file.map(|file| Self::open(file)?.key_pem()).transpose()?;
                let chain = pem.all(Kind::Certificate)?;
                let key = other.as_ref().unwrap_or(&pem).private_key(unlock)?;
                Ok(vec![Ok(Entry { name: name.clone(), chain, key })])
            }
        }
    }

    fn key_pem(&self) -> Result<Pem, String> {
        match self.format()? {
            Some(_) => Err(format!("{}: {BOTH}", self.name)),
            None => self.pem(),
        }
    }

    /// Returns `None` for what can only be PEM.
    fn format(&self) -> Result<Option<Format>, String> {
        // A sequence, its length, and the version 3.
        let is_pkcs12 = |length: u8, rest: &[u8]| {
            let digits = length.saturating_sub(0x80).into();
            rest.get(digits..).is_some_and(|rest| rest.starts_with(&[2, 1, 3]))
        };
        match self.bytes.as_slice() {
            [0xfe, 0xed, 0xfe, 0xed, ..] => Ok(Some(Format::Jks)),
            [0x30, length, rest @ ..] if is_pkcs12(*length, rest) => Ok(Some(Format::Pkcs12)),
            [0xce, 0xce, 0xce, 0xce, ..] => {
                Err(format!("{}: the format JCEKS is not supported. {CONVERT_STORE}", self.name))
            }
            _ => Ok(None),
        }
    }
}

pub(crate) const CONVERT_STORE: &str = "To convert a store: keytool -importkeystore \
    -srckeystore OLD -srcstoretype TYPE -destkeystore new.p12 -deststoretype PKCS12";

const BOTH: &str = "a store has both the certificate and the key, so it must be named for both";
