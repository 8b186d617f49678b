//! The few fields of an X.509 certificate that stores need. Nothing here verifies a signature.
//!
//! Source: RFC 5280, section 4.

use std::time::Duration;

use der::asn1::AnyRef;
use der::{Encode, Tag, TagNumber};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::{Zeroize, Zeroizing};

use super::error::StoreError;
use super::store::SecretBytes;
use crate::security::tls::asn1::Element;
use crate::security::tls::purpose::has_purpose;
use crate::security::tls::store_types::KeyEntry;

pub(super) struct Certificate<'a> {
    encoded: &'a [u8],
    pub(super) issuer: &'a [u8],
    validity: Element<'a>,
    subject: Element<'a>,
    public_key: Element<'a>,
    /// The identifier and the value of each extension.
    extensions: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(encoded: &'a [u8]) -> Result<Self, StoreError> {
        let signed = Element::first(encoded)?.inner()?;
        let mut fields = signed.sequence()?;
        let _version = fields.optional(|field| field.is_tagged(0))?;
        let _serial = fields.field()?;
        let _signature = fields.field()?;
        let issuer = fields.field()?.encoded;
        let validity = fields.field()?;
        let subject = fields.field()?;
        let public_key = fields.field()?;
        let extensions = signed.extensions(3)?;
        Ok(Self { encoded, issuer, validity, subject, public_key, extensions })
    }

    /// Returns this certificate and its chain of issuers. The chain ends where `all` lacks the next
    /// issuer.
    pub(super) fn chain(&self, all: &[Self]) -> Vec<Vec<u8>> {
        let mut chain = vec![self.encoded.to_vec()];
        let mut last = self;
        while last.issuer != last.subject.encoded && chain.len() < MAX_CHAIN_LEN {
            let Some(next) = all.iter().find(|other| other.may_have_issued(last)) else { break };
            if chain.iter().any(|known| known == next.encoded) {
                break;
            }
            chain.push(next.encoded.to_vec());
            last = next;
        }
        chain
    }

    /// Compares the key ids as well as the names, because a CA with a new key may have kept its
    /// name.
    fn may_have_issued(&self, other: &Self) -> bool {
        let own = || Element::parse_exact(self.extension(SUBJECT_KEY_ID)?).ok();
        let wanted = || {
            let id =
                Element::parse_exact(other.extension(AUTHORITY_KEY_ID)?).and_then(Element::inner);
            id.ok().filter(|id| id.is_tagged(0))
        };
        self.subject.encoded == other.issuer
            && own().zip(wanted()).is_none_or(|(own, wanted)| own.content == wanted.content)
    }

    /// Whether the certificate is valid at `now`, the time since 1970.
    pub(super) fn is_valid_at(&self, now: Duration) -> bool {
        let period = self.validity.sequence();
        let period = period.and_then(|mut ends| Ok(ends.field()?.time()?..=ends.field()?.time()?));
        period.is_ok_and(|period| period.contains(&now))
    }

    pub(super) fn is_for_clients(&self) -> bool {
        has_purpose(self.encoded, CLIENT_AUTH).unwrap_or(false)
    }

    /// Returns the most specific common name, which is the last one.
    fn common_name(&self) -> Result<Option<&'a [u8]>, StoreError> {
        let mut name = None;
        for set in self.subject.sequence()? {
            for attribute in set?.fields()? {
                let mut parts = attribute?.sequence()?;
                if parts.field()?.content == COMMON_NAME {
                    name = Some(parts.field()?.content);
                }
            }
        }
        Ok(name)
    }

    fn extension(&self, id: &[u8]) -> Option<&'a [u8]> {
        self.extensions.iter().find(|(found, _)| *found == id).map(|(_, value)| *value)
    }
}

/// Returns the certificate's common name, if it stands for the host: as in Java, only a certificate
/// without alternative names has such a name.
pub(crate) fn common_host_name(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Option<String> {
    let own = Certificate::parse(certificate).ok()?;
    // rustls applies the constraints of a CA to alternative names only.
    let is_unconstrained = |ca: &CertificateDer<'_>| {
        Certificate::parse(ca).is_ok_and(|ca| ca.extension(NAME_CONSTRAINTS).is_none())
    };
    if own.extension(ALTERNATIVE_NAMES).is_some() || !intermediates.iter().all(is_unconstrained) {
        return None;
    }
    Some(String::from_utf8_lossy(own.common_name().ok()??).into_owned())
}

/// Adds the certificate's public key to an EC key that lacks it. Java omits the public key, but
/// *ring* requires it. *ring* then checks that the two keys match.
pub(crate) fn with_public_key(mut entry: KeyEntry) -> KeyEntry {
    let PrivateKeyDer::Pkcs8(key) = &entry.key else { return entry };
    let Some(own) = entry.chain.first() else { return entry };
    if let Ok(Some(mut complete)) = add_public_key(key.secret_pkcs8_der(), own) {
        entry.key.zeroize();
        entry.key = PrivateKeyDer::Pkcs8(std::mem::take(&mut *complete).into());
    }
    entry
}

/// Returns the key with the certificate's public key added. Returns `None` if it is no EC key, or
/// already has a public key.
///
/// Source: RFC 5915, `ECPrivateKey`.
fn add_public_key(key: &[u8], certificate: &[u8]) -> Result<Option<SecretBytes>, StoreError> {
    let mut outer = Element::parse_exact(key)?.sequence()?;
    let version = outer.field()?;
    let algorithm = outer.field()?;
    if algorithm.split_oid()?.0 != "1.2.840.10045.2.1" {
        return Ok(None);
    }
    let inner = Element::parse_exact(outer.field()?.content)?;
    if inner.sequence()?.flatten().any(|field| field.is_tagged(1)) {
        return Ok(None);
    }
    let mut public = Certificate::parse(certificate)?.public_key.sequence()?;
    let _algorithm = public.field()?;
    let point = public.field()?;
    let encode = |tag, parts: &[&[u8]]| -> Result<SecretBytes, StoreError> {
        Ok(AnyRef::new(tag, &Zeroizing::new(parts.concat()))?.to_der()?.into())
    };
    let tag = Tag::ContextSpecific { constructed: true, number: TagNumber(1) };
    let inner = encode(Tag::Sequence, &[inner.content, &encode(tag, &[point.encoded])?])?;
    let inner = encode(Tag::OctetString, &[&inner])?;
    encode(Tag::Sequence, &[version.encoded, algorithm.encoded, &inner]).map(Some)
}

/// The maximum number of certificates in a chain that Java's servers accept.
const MAX_CHAIN_LEN: usize = 10;

// Object identifiers, compared in encoded form, because `der` cannot decode the long identifiers of
// some other extensions.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 29, 17];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 29, 30];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
