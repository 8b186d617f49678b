//! Checks that a certificate is meant for servers. rustls skips that check for a certificate that
//! is marked as a CA.
//!
//! Source: RFC 5280, sections 4.1 and 4.2.1.12.

use rustls::CertificateError::{self, BadEncoding, InvalidPurpose};

use crate::security::tls::elements::{extensions, sequence, split_element};

/// Fails if the certificate has an extended key usage that excludes servers.
pub(super) fn verify_server_purpose(certificate: &[u8]) -> Result<(), CertificateError> {
    let (signed, _) = split_element(certificate).ok_or(BadEncoding)?;
    let fields = sequence(signed.content).ok_or(BadEncoding)?;
    let Some(field) = fields.iter().find(|field| field.tag == EXTENSIONS_TAG) else {
        return Ok(());
    };
    for (id, value) in extensions(field.content).ok_or(BadEncoding)? {
        if id == EXTENDED_KEY_USAGE {
            let usages = sequence(value).ok_or(BadEncoding)?;
            if !usages.iter().any(|usage| SERVER_USAGES.contains(&usage.content)) {
                return Err(InvalidPurpose);
            }
        }
    }
    Ok(())
}

const EXTENSIONS_TAG: u8 = 0xa3;
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
/// `serverAuth` and `anyExtendedKeyUsage`.
const SERVER_USAGES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x55, 29, 37, 0]];
