//! What a certificate is meant for.
//!
//! Source: RFC 5280, sections 4.1 and 4.2.1.12.

use rustls::CertificateError::{self, BadEncoding, InvalidPurpose};

use crate::security::tls::asn1::Element;

/// Fails if the certificate has an extended key usage that excludes servers. rustls skips that check
/// for a certificate that is marked as a CA.
pub(super) fn verify_server_purpose(certificate: &[u8]) -> Result<(), CertificateError> {
    let allowed = has_purpose(certificate, SERVER_AUTH).map_err(|_| BadEncoding)?;
    if allowed { Ok(()) } else { Err(InvalidPurpose) }
}

/// Whether the certificate has no extended key usage, or one that includes this purpose.
pub(super) fn has_purpose(certificate: &[u8], purpose: &[u8]) -> der::Result<bool> {
    let extensions = Element::first(certificate)?.inner()?.extensions(3)?;
    let Some((_, usages)) = extensions.into_iter().find(|(id, _)| *id == EXTENDED_KEY_USAGE) else {
        return Ok(true);
    };
    lists(Element::first(usages)?, purpose)
}

/// Whether a list of purposes includes this one.
pub(super) fn lists(list: Element<'_>, purpose: &[u8]) -> der::Result<bool> {
    Ok(list.fields()?.flatten().any(|listed| [purpose, ANY_PURPOSE].contains(&listed.content)))
}

const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
const ANY_PURPOSE: &[u8] = &[0x55, 29, 37, 0];
pub(super) const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
