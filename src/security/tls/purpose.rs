//! Checks that a certificate is meant for servers. rustls skips that check for a certificate that
//! is marked as a CA, and the crate `der` comes only with the feature `keystore`.
//!
//! Source: RFC 5280, sections 4.1 and 4.2.1.12.

use rustls::CertificateError::{self, BadEncoding, InvalidPurpose};

/// Fails if the certificate has an extended key usage that excludes servers.
pub(super) fn verify_server_purpose(certificate: &[u8]) -> Result<(), CertificateError> {
    let fields = sequence(split_element(certificate).ok_or(BadEncoding)?.0.content)?;
    let Some(extensions) = fields.iter().find(|field| field.tag == EXTENSIONS_TAG) else {
        return Ok(());
    };
    for extension in sequence(extensions.content)? {
        let parts = elements(extension.content)?;
        let [id, .., value] = parts.as_slice() else { return Err(BadEncoding) };
        if id.content == EXTENDED_KEY_USAGE
            && !sequence(value.content)?.iter().any(|usage| SERVER_USAGES.contains(&usage.content))
        {
            return Err(InvalidPurpose);
        }
    }
    Ok(())
}

/// A value in DER.
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
}

/// Returns the elements of the sequence at the start of `bytes`.
fn sequence(bytes: &[u8]) -> Result<Vec<Element<'_>>, CertificateError> {
    elements(split_element(bytes).ok_or(BadEncoding)?.0.content)
}

fn elements(mut bytes: &[u8]) -> Result<Vec<Element<'_>>, CertificateError> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (element, rest) = split_element(bytes).ok_or(BadEncoding)?;
        all.push(element);
        bytes = rest;
    }
    Ok(all)
}

/// Returns the first element, and the bytes after it. As in rustls, an element is below 64 KiB.
fn split_element(bytes: &[u8]) -> Option<(Element<'_>, &[u8])> {
    let (&tag, rest) = bytes.split_first()?;
    let (content, rest) = match rest {
        [len @ 0..=0x7f, rest @ ..] | [0x81, len, rest @ ..] => {
            rest.split_at_checked((*len).into())?
        }
        [0x82, high, low, rest @ ..] => {
            rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())?
        }
        _ => return None,
    };
    Some((Element { tag, content }, rest))
}

const EXTENSIONS_TAG: u8 = 0xa3;
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
/// `serverAuth` and `anyExtendedKeyUsage`.
const SERVER_USAGES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x55, 29, 37, 0]];
