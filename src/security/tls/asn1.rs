//! Walks through ASN.1 without copying it. It reads BER, which Bouncy Castle and NSS write.

use std::time::Duration;

use der::asn1::{AnyRef, GeneralizedTime, ObjectIdentifier, UtcTime};
use der::{Decode, EncodingRules, ErrorKind, Header, Reader, Result, SliceReader, Tag};
use zeroize::Zeroizing;

/// A value with its tag.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    header: Header,
    /// The whole element, with its tag and length.
    pub(super) encoded: &'a [u8],
    pub(super) content: &'a [u8],
}

/// The elements in a sequence, a set or an explicit tag that have not been read yet.
#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(&'a [u8]);

impl<'a> Element<'a> {
    /// Reads the first element. Ignores any bytes after it, such as a line end, as Java does when
    /// it reads a store.
    pub(super) fn first(bytes: &'a [u8]) -> Result<Self> {
        Fields(bytes).field()
    }

    /// Reads an element that spans all of `bytes`.
    pub(super) fn parse_exact(bytes: &'a [u8]) -> Result<Self> {
        let first = Self::first(bytes)?;
        if first.encoded.len() == bytes.len() { Ok(first) } else { Err(DAMAGED.into()) }
    }

    pub(super) fn tag(self) -> Tag {
        self.header.tag()
    }

    /// Whether the tag is `[number]`.
    pub(super) fn is_tagged(self, number: u32) -> bool {
        self.tag().is_context_specific() && self.tag().number().value() == number
    }

    pub(super) fn fields(self) -> Result<Fields<'a>> {
        if self.header.is_constructed() { Ok(Fields(self.content)) } else { Err(DAMAGED.into()) }
    }

    pub(super) fn sequence(self) -> Result<Fields<'a>> {
        self.tag().assert_eq(Tag::Sequence)?;
        self.fields()
    }

    /// Returns the element in an explicit tag, or the first element of a set.
    pub(super) fn inner(self) -> Result<Self> {
        self.fields()?.field()
    }

    pub(super) fn any(self) -> Result<AnyRef<'a>> {
        AnyRef::new(self.tag(), self.content)
    }

    pub(super) fn number(self) -> Result<u64> {
        self.any()?.decode_as()
    }

    /// Returns a time of X.509, since 1970.
    pub(super) fn time(self) -> Result<Duration> {
        Ok(match self.tag() {
            Tag::UtcTime => self.any()?.decode_as::<UtcTime>()?.to_unix_duration(),
            _ => self.any()?.decode_as::<GeneralizedTime>()?.to_unix_duration(),
        })
    }

    /// Returns the identifier and the value of each extension in the signed part of a certificate or
    /// of a revocation list. They are in the field with the tag `[number]`.
    pub(super) fn extensions(self, number: u32) -> Result<Vec<(&'a [u8], &'a [u8])>> {
        let mut extensions = Vec::new();
        for field in self.sequence()? {
            let Some(list) = Some(field?).filter(|field| field.is_tagged(number)) else { continue };
            for extension in list.inner()?.sequence()? {
                let mut parts = extension?.sequence()?;
                let id = parts.field()?.content;
                let _is_critical = parts.optional(|part| part.tag() == Tag::Boolean)?;
                extensions.push((id, parts.field()?.content));
            }
        }
        Ok(extensions)
    }

    /// Returns an object identifier as numbers with dots.
    pub(super) fn oid(self) -> Result<String> {
        Ok(self.any()?.decode_as::<ObjectIdentifier>()?.to_string())
    }

    /// Returns an octet string, which BER may split into parts.
    pub(super) fn octets(self) -> Result<Zeroizing<Vec<u8>>> {
        // Allocate enough at once, because a reallocation would leave a copy of the secret.
        let mut bytes = Zeroizing::new(Vec::with_capacity(self.content.len()));
        if !self.header.is_constructed() {
            bytes.extend_from_slice(self.content);
            return Ok(bytes);
        }
        for part in self.fields()? {
            bytes.extend_from_slice(part?.content);
        }
        Ok(bytes)
    }

    /// Splits a sequence into its leading object identifier and the remaining fields. An algorithm
    /// identifier is such a sequence.
    pub(super) fn split_oid(self) -> Result<(String, Fields<'a>)> {
        let mut fields = self.sequence()?;
        Ok((fields.field()?.oid()?, fields))
    }
}

impl<'a> Fields<'a> {
    /// Reads the next element, which must exist.
    pub(super) fn field(&mut self) -> Result<Element<'a>> {
        // Take the bytes, so that an error ends the iteration.
        let bytes = std::mem::take(&mut self.0);
        let mut reader = SliceReader::new_with_encoding_rules(bytes, EncodingRules::Ber)?;
        let header = Header::decode(&mut reader)?;
        let mut content = reader.read_slice(header.length())?;
        let (encoded, rest) =
            bytes.split_at_checked(reader.position().try_into()?).ok_or(DAMAGED)?;
        if encoded.get(1) == Some(&INDEFINITE_LENGTH) {
            content = content.strip_suffix(&[0, 0]).ok_or(DAMAGED)?;
        }
        self.0 = rest;
        Ok(Element { header, encoded, content })
    }

    /// Reads the next element, if there is one and `fits` accepts it.
    pub(super) fn optional(
        &mut self,
        fits: impl FnOnce(Element<'a>) -> bool,
    ) -> Result<Option<Element<'a>>> {
        let mut rest = *self;
        let found = rest.next().transpose()?.filter(|element| fits(*element));
        if found.is_some() {
            *self = rest;
        }
        Ok(found)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Element<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() { None } else { Some(self.field()) }
    }
}

const DAMAGED: ErrorKind = ErrorKind::Failed;

/// The length byte of an element whose content ends with two zero bytes.
const INDEFINITE_LENGTH: u8 = 0x80;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indefinite_lengths_and_strings_in_parts_are_read() {
        let bytes = b"\x30\x80\x24\x80\x04\x02ab\x04\x01\0\0\0\x24\x03\x04\x01c\x02\x01\x07\0\0";
        let mut fields = Element::parse_exact(bytes).unwrap().sequence().unwrap();
        assert_eq!(*fields.field().unwrap().octets().unwrap(), b"ab\0");
        assert_eq!(*fields.field().unwrap().octets().unwrap(), b"c");
        assert_eq!(fields.field().unwrap().number().unwrap(), 7);
        assert!(fields.next().is_none());
    }

    #[test]
    fn deep_nesting_and_huge_lengths_are_errors() {
        assert!(Element::first(&b"\x30\x80".repeat(1_000_000)).is_err());
        assert!(Element::first(b"\x30\x88\xff\xff\xff\xff\xff\xff\xff\xff").is_err());
        assert!(Element::first(b"\x30\x80\x04\x84\xff\xff\xff\xff\0\0").is_err());
    }
}
