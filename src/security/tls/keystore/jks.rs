//! The layout of a JKS store. Numbers are big-endian, and each text starts with a two-byte length.
//!
//! ```text
//! store        magic, version, count, entries, SHA-1 of the password and of all that precedes
//! entry        1, alias, date, length, encrypted key, count, certificates
//!              2, alias, date, certificate
//! certificate  type (since version 2), length, bytes
//! ```
//!
//! Source: `sun.security.provider.JavaKeyStore` of OpenJDK.

use super::encryption::{sha1, utf16};
use super::error::{MAX_KEYS, StoreError};
use super::store::{KeyStore, StoredKey};
use crate::secret::Secret;

pub(super) fn read(
    bytes: &[u8],
    password: &Secret,
    verifies_checksum: bool,
) -> Result<KeyStore, StoreError> {
    let mut input = JksReader { rest: bytes, has_certificate_types: false };
    let _magic = input.number()?;
    input.has_certificate_types = match input.number()? {
        1 => false,
        2 => true,
        _ => return Err(StoreError::Damaged),
    };
    let mut store = KeyStore::default();
    for _ in 0..input.number()? {
        let kind = input.number()?;
        let alias = input.text()?;
        let _date = input.take(8)?;
        match kind {
            1 if store.keys.len() == MAX_KEYS => return Err(StoreError::TooManyKeys),
            1 => {
                let bytes = input.bytes()?.to_vec().into();
                let chain = (0..input.number()?).map(|_| input.certificate());
                let chain = chain.collect::<Result<_, _>>()?;
                store.keys.push(StoredKey { alias, chain, bytes, is_encrypted: true });
            }
            2 => store.trusted.push(input.certificate()?),
            _ => return Err(StoreError::Damaged),
        }
    }
    let covered = bytes.get(..bytes.len() - input.rest.len()).unwrap_or_default();
    let checksum = input.take(20)?;
    if verifies_checksum && sha1(&[&utf16(password), b"Mighty Aphrodite", covered]) != checksum {
        return Err(StoreError::WrongPassword);
    }
    Ok(store)
}

struct JksReader<'a> {
    rest: &'a [u8],
    has_certificate_types: bool,
}

impl<'a> JksReader<'a> {
    fn certificate(&mut self) -> Result<Vec<u8>, StoreError> {
        if self.has_certificate_types {
            self.text()?;
        }
        Ok(self.bytes()?.to_vec())
    }

    fn bytes(&mut self) -> Result<&'a [u8], StoreError> {
        let len = self.number()?;
        self.take(len)
    }

    fn text(&mut self) -> Result<String, StoreError> {
        let len = self.big_endian(2)?;
        Ok(String::from_utf8_lossy(self.take(len)?).into_owned())
    }

    fn number(&mut self) -> Result<usize, StoreError> {
        self.big_endian(4)
    }

    fn big_endian(&mut self, len: usize) -> Result<usize, StoreError> {
        Ok(self.take(len)?.iter().fold(0, |number, &digit| (number << 8) | usize::from(digit)))
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], StoreError> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(StoreError::Damaged)?;
        self.rest = rest;
        Ok(taken)
    }
}
