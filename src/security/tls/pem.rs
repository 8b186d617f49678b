//! Reads PEM files, including files whose layout an editor, a template or `cat` has changed.

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{PemObject, SectionKind};
use zeroize::Zeroizing;

use crate::security::tls::asn1::Element;
use crate::security::tls::keystore;
use crate::security::tls::purpose::{SERVER_AUTH, lists};
use crate::security::tls::settings::KeySelector;
use crate::security::tls::text::{self, INVALID};

/// The kind of section to read from a text. Sections of other kinds are skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PemKind {
    /// Certificates, except for those that OpenSSL marks as not trusted for servers.
    Authority,
    Certificate,
    PrivateKey,
    RevocationList,
}

impl PemKind {
    /// Returns the suffix of this kind's PEM labels, and the kind's name for error messages.
    fn label_suffix_and_name(self) -> (&'static str, &'static str) {
        match self {
            Self::Authority | Self::Certificate => ("CERTIFICATE", "certificate"),
            Self::PrivateKey => ("PRIVATE KEY", "private key"),
            Self::RevocationList => ("X509 CRL", "revocation list"),
        }
    }
}

/// A decoded file. Its errors name the file and the line, and never quote the text.
pub(super) struct Pem {
    name: String,
    text: Zeroizing<String>,
}

/// The section of a private key.
enum KeySection {
    Plain(PrivateKeyDer<'static>),
    /// The body of the section, which is not decrypted yet.
    Encrypted(Zeroizing<String>),
}

impl Pem {
    pub(super) fn of_bytes(bytes: &[u8], name: &str, kind: PemKind) -> Result<Self, String> {
        let command = match kind {
            PemKind::Authority | PemKind::Certificate => "x509",
            PemKind::PrivateKey => "pkey",
            PemKind::RevocationList => "crl",
        };
        let text = text::decode(bytes);
        // The text between the sections may be in any encoding with single bytes.
        if text.contains(INVALID) && !text.contains("-----BEGIN ") {
            return Err(format!(
                "{name}: this is neither UTF-8 nor UTF-16 with a byte order mark, so it is not in \
                 PEM format, nor is it a PKCS12 or JKS store. \
                 To convert DER: openssl {command} -inform der -in x.der -out x.pem"
            ));
        }
        // Skipping such a part could drop a revocation list.
        if let Some(line) = line_of_other_format(bytes, &text) {
            return Err(format!(
                "{name}: line {line}: not a valid PEM file: a part of it is binary, or has another \
                 encoding. Save all parts as PEM in UTF-8. \
                 To convert DER: openssl {command} -inform der -in x.der -out x.pem"
            ));
        }
        Ok(Self { name: name.to_owned(), text })
    }

    /// Returns the first private key, decrypted.
    pub(super) fn private_key(
        &self,
        key_selector: &KeySelector,
    ) -> Result<PrivateKeyDer<'static>, String> {
        let keys = self.sections(PemKind::PrivateKey, |label, body| {
            if label == "ENCRYPTED PRIVATE KEY" || body.starts_with("Proc-Type:") {
                return Ok(Some(KeySection::Encrypted(Zeroizing::new(body.to_owned()))));
            }
            Ok(decode_section(PemKind::PrivateKey, label, body)?.map(KeySection::Plain))
        })?;
        // Decrypt only the first key, because each decryption is slow.
        let (line, key) =
            keys.into_iter().next().ok_or_else(|| self.missing_error(PemKind::PrivateKey))?;
        match key {
            KeySection::Plain(key) => Ok(key),
            KeySection::Encrypted(body) => keystore::pem_key(&body, key_selector)
                .map_err(|why| format!("{}: line {line}: {why}", self.name)),
        }
    }

    /// Returns all items of a kind, at least one.
    pub(super) fn all<T: PemObject>(&self, kind: PemKind) -> Result<Vec<T>, String> {
        let items = self.sections(kind, |label, body| decode_section(kind, label, body))?;
        Ok(items.into_iter().map(|(_, item)| item).collect())
    }

    /// Calls `decode` with the label and body of each section. Returns the results with their line
    /// numbers, at least one.
    fn sections<T>(
        &self,
        kind: PemKind,
        decode: impl Fn(&str, &str) -> Result<Option<T>, &'static str>,
    ) -> Result<Vec<(usize, T)>, String> {
        let at = |line: usize, why: &str| format!("{}: line {line}: {why}", self.name);
        let mut items = Vec::new();
        let mut open = None;
        // Allocate enough at once, because a reallocation would leave a copy of the key.
        let mut body = Zeroizing::new(String::with_capacity(self.text.len()));
        let lines = (1..).zip(self.text.lines().map(str::trim));
        for (number, line) in lines.filter(|(_, line)| !line.starts_with('#')) {
            // A BEGIN after other text on its line, such as a comment sign, starts no section.
            let mut may_begin = true;
            for part in line.split("-----").map(str::trim).filter(|part| !part.is_empty()) {
                match (open, part.strip_prefix("BEGIN "), part.strip_prefix("END ")) {
                    (None, Some(label), _) if may_begin => open = Some((number, label)),
                    (None, ..) => may_begin = false,
                    (Some((start, _)), Some(_), _) => return Err(at(start, NO_END_ERROR)),
                    (Some((start, label)), _, Some(_)) => {
                        let item = decode(label, &body).map_err(|why| at(start, why))?;
                        items.extend(item.map(|item| (start, item)));
                        body.clear();
                        open = None;
                    }
                    (Some(_), ..) => body.extend(part.split_whitespace()),
                }
            }
        }
        match open {
            Some((start, _)) => Err(at(start, NO_END_ERROR)),
            None if items.is_empty() => Err(self.missing_error(kind)),
            None => Ok(items),
        }
    }

    fn missing_error(&self, kind: PemKind) -> String {
        let name = &self.name;
        let (_, what) = kind.label_suffix_and_name();
        format!("{name}: the file contains no {what} in PEM format")
    }
}

const NO_END_ERROR: &str = "not a valid PEM file: the section that begins here has no END line";

/// Returns the number of a line at which the file has DER, or PEM in another encoding, as after `cat`
/// has joined two files. `text` is the decoded file.
fn line_of_other_format(bytes: &[u8], text: &str) -> Option<usize> {
    let line_at =
        |offset: usize| text::decode(bytes.get(..=offset).unwrap_or(bytes)).lines().count();
    if !matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        // DER and UTF-16 have zero bytes, and a name in ISO 8859-1 has none. A C string ends with one.
        let (_, bytes) = bytes.split_last()?;
        return bytes.iter().position(|byte| *byte == 0).map(line_at);
    }
    // Read as UTF-16, most bytes are valid. The dashes of a BEGIN line in UTF-8, or in the other
    // byte order, become these two letters.
    let text = text.strip_suffix("\0\n").unwrap_or(text);
    let in_text = text.lines().position(|line| line.contains([INVALID, '\u{2d2d}', '\u{2d00}']));
    let in_der = || bytes.windows(DER_NAME.len()).position(|it| it == DER_NAME).map(line_at);
    in_text.map(|index| index + 1).or_else(in_der)
}

/// How the parts of an issuer's name begin in DER: with an object identifier below 2.5.4.
const DER_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04];

/// Decodes a section, if it is of this kind.
fn decode_section<T: PemObject>(
    kind: PemKind,
    label: &str,
    body: &str,
) -> Result<Option<T>, &'static str> {
    const DAMAGED: &str = "not a valid PEM file: the section that begins here is damaged";
    let Some(variety) = label.strip_suffix(kind.label_suffix_and_name().0) else { return Ok(None) };
    let plain = match variety {
        "" | "TRUSTED " | "X509 " => kind.label_suffix_and_name().0,
        "RSA " | "EC " => label,
        _ => return Ok(None),
    };
    let section = ["-----BEGIN ", plain, "-----\n", body, "\n-----END ", plain, "-----\n"];
    let section = Zeroizing::new(section.concat());
    let (decoded, mut der) =
        <(SectionKind, Vec<u8>)>::from_pem_slice(section.as_bytes()).map_err(|_| DAMAGED)?;
    if variety == "TRUSTED " {
        // OpenSSL appends the purposes for which it trusts the certificate.
        let (_, purposes) = der.split_at(Element::first(&der).map_err(|_| DAMAGED)?.encoded.len());
        if kind == PemKind::Authority && !is_for_servers(purposes).map_err(|_| DAMAGED)? {
            return Ok(None);
        }
        der.truncate(der.len() - purposes.len());
    }
    Ok(T::from_pem(decoded, der))
}

/// Whether OpenSSL's `X509_CERT_AUX` allows the certificate for servers. That structure lists
/// trusted purposes, rejected purposes, and names. Returns `None` if it is damaged.
fn is_for_servers(purposes: &[u8]) -> der::Result<bool> {
    if purposes.is_empty() {
        return Ok(true);
    }
    for list in Element::first(purposes)?.sequence()? {
        let list = list?;
        let (is_trusted, is_rejected) = (list.tag() == der::Tag::Sequence, list.is_tagged(0));
        if (is_trusted || is_rejected) && lists(list, SERVER_AUTH)? == is_rejected {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";
    /// The start of a list whose issuer is `CN=ca`.
    const DER: &[u8] =
        b"\x30\x82\x01\x01\x05\x00\x31\x0b\x30\x09\x06\x03\x55\x04\x03\x0c\x02ca\x17";
    const KINDS: [PemKind; 4] =
        [PemKind::Authority, PemKind::Certificate, PemKind::PrivateKey, PemKind::RevocationList];

    fn little_endian(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn big_endian(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_be_bytes).collect()
    }

    #[test]
    fn file_that_is_joined_from_two_formats_is_refused() {
        let marked = format!("\u{feff}{LIST}");
        let formats = [LIST.into(), little_endian(&marked), big_endian(&marked), DER.into()];
        for (first, second) in formats.iter().flat_map(|a| formats.iter().map(move |b| (a, b))) {
            if first == second {
                continue;
            }
            for kind in KINDS {
                let bytes = [&first[..], second].concat();
                assert!(Pem::of_bytes(&bytes, "f", kind).is_err(), "{bytes:?}");
            }
        }
        let bytes = [LIST.into(), little_endian(LIST)].concat();
        let error = Pem::of_bytes(&bytes, "f", PemKind::RevocationList).err().expect("refused");
        assert!(error.starts_with("f: line 4: not a valid PEM file"), "{error}");
    }

    #[test]
    fn names_between_the_sections_and_a_final_zero_are_skipped() {
        let named = format!("\u{feff}{LIST}issuer=Müller 証明書\n\u{feff}{LIST}\0");
        let latin = [LIST.as_bytes(), b"issuer=M\xfcller\n", LIST.as_bytes()].concat();
        for bytes in [little_endian(&named), big_endian(&named), named.into_bytes(), latin] {
            let pem = Pem::of_bytes(&bytes, "f", PemKind::RevocationList).expect("text");
            let lists = pem.all::<(SectionKind, Vec<u8>)>(PemKind::RevocationList);
            assert_eq!(lists.expect("valid").len(), 2, "{bytes:?}");
        }
    }
}
