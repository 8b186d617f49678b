//! Fingerprints of certificates.

use std::fmt;
use std::str::FromStr;

/// The SHA-256 fingerprint of a certificate, for [`Verify::Pinned`](crate::Verify::Pinned).
///
/// Parse it from the output of `openssl x509 -in server.pem -noout -fingerprint -sha256`:
///
/// ```
/// use zookeeper_blocking::{Fingerprint, Verify};
///
/// let text = "sha256 Fingerprint=B9:4D:27:B9:93:4D:3E:08:A5:2E:52:D7:DA:7D:AB:FA:\
///             C4:84:EF:E3:7A:53:80:EE:90:88:F7:AC:E2:EF:CD:E9";
/// let verify = Verify::Pinned(vec![text.parse::<Fingerprint>()?]);
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Creates a fingerprint from the hash of the certificate in DER format.
    pub fn new(sha256: [u8; 32]) -> Self {
        Self(sha256)
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    /// Parses 64 hexadecimal digits, with or without colons. Everything up to a `=` is skipped.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.rsplit_once('=').map_or(text, |(_, digits)| digits).trim();
        let digits: Vec<u8> = text.bytes().filter(|b| *b != b':').collect();
        let invalid = || "a SHA-256 fingerprint has 64 hexadecimal digits".to_owned();
        let digit = |b: &u8| char::from(*b).to_digit(16).and_then(|d| u8::try_from(d).ok());
        let byte = |pair: &[u8]| match pair {
            [high, low] => Some(digit(high)? << 4 | digit(low)?),
            _ => None,
        };
        let bytes: Option<Vec<u8>> = digits.chunks(2).map(byte).collect();
        bytes.and_then(|bytes| bytes.try_into().ok()).map(Self).ok_or_else(invalid)
    }
}

/// 64 hexadecimal digits with colons, as `openssl` prints them.
impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, byte) in self.0.iter().enumerate() {
            write!(f, "{}{byte:02X}", if at == 0 { "" } else { ":" })?;
        }
        Ok(())
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_is_read_as_openssl_prints_it() {
        let plain = "0f".repeat(32);
        let fingerprint: Fingerprint = plain.parse().unwrap();
        assert_eq!(fingerprint, Fingerprint::new([15; 32]));
        assert_eq!(format!("sha256 Fingerprint={fingerprint}\n").parse(), Ok(fingerprint));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["", "0f", "zz", &"0f".repeat(33), &"0g".repeat(32), &"0".repeat(63), "ä"] {
            assert!(text.parse::<Fingerprint>().is_err(), "{text}");
        }
    }
}
