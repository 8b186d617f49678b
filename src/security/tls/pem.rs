//! Reads PEM files, also those that an editor, a template or `cat` has left out of shape.

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{PemObject, SectionKind};
use zeroize::Zeroizing;

use crate::security::tls::keystore;
use crate::security::tls::settings::Unlock;
use crate::text::{self, Latin1, TextError};

/// What is taken from a text. Sections of other kinds are skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Certificates that are not marked as unfit to vouch for servers.
    Authority,
    Certificate,
    PrivateKey,
    RevocationList,
}

impl Kind {
    /// Returns the end of the labels of such sections, and the kind in words.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Authority | Self::Certificate => ("CERTIFICATE", "certificate"),
            Self::PrivateKey => ("PRIVATE KEY", "private key"),
            Self::RevocationList => ("X509 CRL", "revocation list"),
        }
    }
}

/// A decoded file. Its errors have the name and the line, and never quote the text.
pub(super) struct Pem {
    name: String,
    text: Zeroizing<String>,
}

impl Pem {
    pub(super) fn of_bytes(bytes: &[u8], name: &str) -> Result<Self, String> {
        // The end of a C string.
        let bytes = bytes.strip_suffix(&[0]).filter(|rest| !rest.contains(&0)).unwrap_or(bytes);
        match text::read_all(bytes, Latin1::Everywhere) {
            Ok(text) => Ok(Self { name: name.to_owned(), text }),
            Err(TextError::Io(error)) => Err(format!("{name}: {error}")),
            Err(error) => Err(format!(
                "{name}: {error}, so it is not in PEM format, nor is it a PKCS12 or JKS store. \
                 To convert DER: openssl x509 -inform der -in x.der -out x.pem"
            )),
        }
    }

    /// Returns the first private key, decrypted.
    pub(super) fn private_key(&self, unlock: &Unlock) -> Result<PrivateKeyDer<'static>, String> {
        let keys = self.sections(Kind::PrivateKey, |label, body| {
            if label == "ENCRYPTED PRIVATE KEY" || body.starts_with("Proc-Type:") {
                return Ok(Some(Err(Zeroizing::new(body.to_owned()))));
            }
            Ok(item(Kind::PrivateKey, label, body)?.map(Ok))
        })?;
        // Only the first is decrypted, since each would cost its iterations.
        let (line, key) = keys.into_iter().next().ok_or_else(|| self.lacks(Kind::PrivateKey))?;
        key.or_else(|encrypted| keystore::pem_key(&encrypted, unlock))
            .map_err(|why| format!("{}: line {line}: {why}", self.name))
    }

    /// Returns all items of a kind, at least one.
    pub(super) fn all<T: PemObject>(&self, kind: Kind) -> Result<Vec<T>, String> {
        let items = self.sections(kind, |label, body| item(kind, label, body))?;
        Ok(items.into_iter().map(|(_, item)| item).collect())
    }

    /// Returns what `decode` makes of the labels and bodies, with their lines; at least one.
    fn sections<T>(
        &self,
        kind: Kind,
        decode: impl Fn(&str, &str) -> Result<Option<T>, &'static str>,
    ) -> Result<Vec<(usize, T)>, String> {
        let at = |line: usize, why: &str| format!("{}: line {line}: {why}", self.name);
        let mut items = Vec::new();
        let mut open = None;
        // Large enough, so that it leaves no copy by growing.
        let mut body = Zeroizing::new(String::with_capacity(self.text.len()));
        let lines = (1..).zip(self.text.lines().map(str::trim));
        for (number, line) in lines.filter(|(_, line)| !line.starts_with('#')) {
            // Other text before a section, such as the sign of a comment, switches it off.
            let mut may_begin = true;
            for part in line.split("-----").map(str::trim).filter(|part| !part.is_empty()) {
                match (open, part.strip_prefix("BEGIN "), part.strip_prefix("END ")) {
                    (None, Some(label), _) if may_begin => open = Some((number, label)),
                    (None, ..) => may_begin = false,
                    (Some((start, _)), Some(_), _) => return Err(at(start, UNFINISHED)),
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
            Some((start, _)) => Err(at(start, UNFINISHED)),
            None if items.is_empty() => Err(self.lacks(kind)),
            None => Ok(items),
        }
    }

    fn lacks(&self, kind: Kind) -> String {
        let name = &self.name;
        let (_, what) = kind.names();
        format!("{name}: the file contains no {what} in PEM format")
    }
}

const UNFINISHED: &str = "not a valid PEM file: the section that begins here has no END line";

/// Decodes a section, if it is of this kind.
fn item<T: PemObject>(kind: Kind, label: &str, body: &str) -> Result<Option<T>, &'static str> {
    const DAMAGED: &str = "not a valid PEM file: the section that begins here is damaged";
    let Some(variety) = label.strip_suffix(kind.names().0) else { return Ok(None) };
    let plain = match variety {
        "" | "TRUSTED " | "X509 " => kind.names().0,
        "RSA " | "EC " => label,
        _ => return Ok(None),
    };
    let section = ["-----BEGIN ", plain, "-----\n", body, "\n-----END ", plain, "-----\n"];
    let section = Zeroizing::new(section.concat());
    let (decoded, mut der) =
        <(SectionKind, Vec<u8>)>::from_pem_slice(section.as_bytes()).map_err(|_| DAMAGED)?;
    if variety == "TRUSTED " {
        // OpenSSL appends the purposes for which it trusts the certificate.
        let (_, _, purposes) = element(&der).ok_or(DAMAGED)?;
        if kind == Kind::Authority && !is_for_servers(purposes).ok_or(DAMAGED)? {
            return Ok(None);
        }
        der.truncate(der.len() - purposes.len());
    }
    Ok(T::from_pem(decoded, der))
}

/// Reads OpenSSL's `X509_CERT_AUX`: the trusted purposes, the rejected ones, and names.
fn is_for_servers(purposes: &[u8]) -> Option<bool> {
    const TRUSTED: u8 = 0x30;
    const REJECTED: u8 = 0xa0;
    /// The DER of `serverAuth` and of `anyExtendedKeyUsage`.
    const SERVERS: [&[u8]; 2] =
        [b"\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01", b"\x06\x04\x55\x1d\x25\0"];
    let mut rest = if purposes.is_empty() { purposes } else { element(purposes)?.1 };
    while !rest.is_empty() {
        let (tag, list, after) = element(rest)?;
        let has_servers = SERVERS.iter().any(|id| list.windows(id.len()).any(|found| found == *id));
        if matches!((tag, has_servers), (TRUSTED, false) | (REJECTED, true)) {
            return Some(false);
        }
        rest = after;
    }
    Some(true)
}

/// Splits DER into the tag and the content of its first element, and what follows.
fn element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], rest) = der.split_first_chunk()?;
    let (len, rest) = match first.checked_sub(0x80) {
        None => (first.into(), rest),
        Some(count @ 1..=3) => {
            let (digits, rest) = rest.split_at_checked(count.into())?;
            (digits.iter().fold(0, |len, &digit| (len << 8) | usize::from(digit)), rest)
        }
        Some(_) => return None,
    };
    let (content, rest) = rest.split_at_checked(len)?;
    Some((tag, content, rest))
}
