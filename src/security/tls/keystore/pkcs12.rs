//! The layout of a PKCS12 store.
//!
//! A store is a list of parts with a MAC. Each part, plain or encrypted, is a list of bags. A bag
//! has one key or one certificate, and attributes that say which belong together.
//!
//! Source: RFC 7292, and `sun.security.pkcs12.PKCS12KeyStore` of OpenJDK.

use super::certificate::Certificate;
use super::encryption::{self, IterationBudget};
use super::error::{MAX_KEYS, StoreError};
use super::store::{KeyStore, SecretBytes, StoredKey};
use crate::secret::Secret;
use crate::security::tls::asn1::Element;

pub(super) fn read(
    bytes: &[u8],
    password: &Secret,
    verifies_checksum: bool,
    budget: &mut IterationBudget,
) -> Result<KeyStore, StoreError> {
    let mut fields = Element::first(bytes)?.sequence()?;
    let _version = fields.field()?;
    let parts = match fields.field()?.split_oid()? {
        (kind, mut content) if kind == DATA => content.field()?.inner()?.octets()?,
        (kind, _) => return Err(StoreError::Unsupported(format!("the content type {kind}"))),
    };
    if let Some(mac) = fields.next().transpose()?
        && verifies_checksum
    {
        encryption::verify_mac(mac, &parts, password, budget)?;
    }
    let mut bags = Bags::default();
    for part in Element::parse_exact(&parts)?.sequence()? {
        let (kind, mut content) = part?.split_oid()?;
        let content = content.field()?.inner()?;
        match kind.as_str() {
            DATA => bags.add_all(&content.octets()?)?,
            ENCRYPTED_DATA => bags.add_all(&decrypt(content, password, budget)?)?,
            _ => return Err(StoreError::Unsupported(format!("the content type {kind}"))),
        }
    }
    bags.into_store()
}

fn decrypt(
    part: Element<'_>,
    password: &Secret,
    budget: &mut IterationBudget,
) -> Result<SecretBytes, StoreError> {
    let mut fields = part.sequence()?;
    let _version = fields.field()?;
    let (_, mut fields) = fields.field()?.split_oid()?;
    let algorithm = fields.field()?;
    let encrypted = fields.field()?.octets()?;
    encryption::decrypt(algorithm, encrypted, password, budget)
}

#[derive(Default)]
struct Bags {
    /// Each key, and whether it is encrypted.
    keys: Vec<(Bag, bool)>,
    certificates: Vec<Bag>,
}

#[derive(Default)]
struct Bag {
    bytes: SecretBytes,
    alias: String,
    key_id: Vec<u8>,
    is_trusted: bool,
}

impl Bags {
    fn add_all(&mut self, part: &[u8]) -> Result<(), StoreError> {
        for bag in Element::parse_exact(part)?.sequence()? {
            let (kind, mut fields) = bag?.split_oid()?;
            let value = fields.field()?.inner()?;
            let attributes = fields.next().transpose()?;
            match kind.as_str() {
                KEY | ENCRYPTED_KEY if self.keys.len() == MAX_KEYS => {
                    return Err(StoreError::TooManyKeys);
                }
                KEY | ENCRYPTED_KEY => {
                    let bag = Bag::new(value.encoded.to_vec().into(), attributes)?;
                    self.keys.push((bag, kind == ENCRYPTED_KEY));
                }
                CERTIFICATE => {
                    let bytes = value.split_oid()?.1.field()?.inner()?.octets()?;
                    self.certificates.push(Bag::new(bytes, attributes)?);
                }
                // Other bags, such as secret keys, are skipped.
                _ => {}
            }
        }
        Ok(())
    }

    fn into_store(self) -> Result<KeyStore, StoreError> {
        // OpenSSL marks no certificate as trusted. If such a store has no key, its certificates can
        // only be meant as CAs, so trust them all.
        let takes_all = self.keys.is_empty() && !self.certificates.iter().any(|bag| bag.is_trusted);
        let trusted = self.certificates.iter().filter(|bag| bag.is_trusted || takes_all);
        let mut store =
            KeyStore { trusted: trusted.map(|bag| bag.bytes.to_vec()).collect(), keys: Vec::new() };
        let parsed = self.certificates.iter().map(|bag| Certificate::parse(&bag.bytes));
        let all: Vec<_> = parsed.collect::<Result<_, _>>()?;
        for (key, is_encrypted) in self.keys {
            let find = |fits: &dyn Fn(&Bag) -> bool| self.certificates.iter().position(fits);
            let own =
                if key.key_id.is_empty() { None } else { find(&|bag| bag.key_id == key.key_id) };
            let own = own.or_else(|| find(&|bag| !bag.is_trusted && bag.alias == key.alias));
            let chain = own.and_then(|own| all.get(own)).map(|own| own.chain(&all));
            let Bag { alias, bytes, .. } = key;
            let chain = chain.unwrap_or_default();
            store.keys.push(StoredKey { alias, chain, bytes, is_encrypted });
        }
        Ok(store)
    }
}

impl Bag {
    fn new(bytes: SecretBytes, attributes: Option<Element<'_>>) -> Result<Self, StoreError> {
        let mut bag = Self { bytes, ..Self::default() };
        for attribute in attributes.map(Element::fields).transpose()?.into_iter().flatten() {
            let (kind, mut values) = attribute?.split_oid()?;
            match kind.as_str() {
                FRIENDLY_NAME => {
                    let (pairs, _) = values.field()?.inner()?.content.as_chunks();
                    let units = pairs.iter().copied().map(u16::from_be_bytes);
                    bag.alias = String::from_utf16_lossy(&units.collect::<Vec<_>>());
                }
                LOCAL_KEY_ID => bag.key_id = values.field()?.inner()?.content.to_vec(),
                TRUSTED_BY_JAVA => bag.is_trusted = true,
                _ => {}
            }
        }
        Ok(bag)
    }
}

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";

const KEY: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE: &str = "1.2.840.113549.1.12.10.1.3";

const FRIENDLY_NAME: &str = "1.2.840.113549.1.9.20";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
const TRUSTED_BY_JAVA: &str = "2.16.840.1.113894.746875.1.1";
