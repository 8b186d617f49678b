//! Decrypts with a password.
//!
//! | scheme | written by | source |
//! |---|---|---|
//! | PBES2: PBKDF2, and AES or 3DES | today's `keytool`, OpenSSL | RFC 8018 |
//! | PKCS12's own: SHA-1, and 3DES or RC2 | `keytool` of Java 8, OpenSSL 1 | RFC 7292, appendix B |
//! | PBES1: MD5 and DES | `openssl pkcs8` of OpenSSL 1.0 | RFC 8018 |
//! | JKS's own: a stream of SHA-1 | `keytool` | `sun.security.provider.KeyProtector` |
//! | traditional PEM: MD5, and AES or 3DES | `openssl rsa`, `openssl ec` | `EVP_BytesToKey` |

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit};
use der::Tag;
use ring::{digest, hmac, pbkdf2};
use zeroize::Zeroizing;

use super::error::{MAX_ITERATIONS, StoreError};
use super::store::SecretBytes;
use crate::secret::Secret;
use crate::security::tls::asn1::{Element, Fields};

/// The number of key derivation iterations that a file may still ask for. Without a limit, a
/// damaged count could take hours.
pub(super) struct IterationBudget(u32);

impl IterationBudget {
    pub(super) fn new() -> Self {
        Self(MAX_ITERATIONS)
    }

    fn spend(&mut self, count: u64) -> Result<NonZeroU32, StoreError> {
        let count = u32::try_from(count).map_err(|_| StoreError::TooManyIterations)?;
        self.0 = self.0.checked_sub(count).ok_or(StoreError::TooManyIterations)?;
        NonZeroU32::new(count).ok_or(StoreError::Damaged)
    }
}

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_pkcs8(
    bytes: &[u8],
    password: &Secret,
    budget: &mut IterationBudget,
) -> Result<SecretBytes, StoreError> {
    let mut fields = Element::parse_exact(bytes)?.sequence()?;
    let algorithm = fields.field()?;
    let encrypted = fields.field()?.octets()?;
    decrypt(algorithm, encrypted, password, budget)
}

pub(super) fn decrypt(
    algorithm: Element<'_>,
    data: SecretBytes,
    password: &Secret,
    budget: &mut IterationBudget,
) -> Result<SecretBytes, StoreError> {
    let (scheme, mut rest) = algorithm.split_oid()?;
    let cipher = match scheme.as_str() {
        "1.2.840.113549.1.5.13" => {
            return decrypt_pbes2(rest.field()?.sequence()?, data, password, budget);
        }
        "1.3.6.1.4.1.42.2.17.1.1" => return decrypt_jks(&data, password),
        "1.2.840.113549.1.5.3" => Cipher::Des,
        "1.2.840.113549.1.12.1.3" => Cipher::TripleDes,
        "1.2.840.113549.1.12.1.5" => Cipher::Rc2(16),
        "1.2.840.113549.1.12.1.6" => Cipher::Rc2(5),
        _ => return Err(StoreError::Unsupported(format!("the cipher {scheme}"))),
    };
    let mut parameters = rest.field()?.sequence()?;
    let salt = parameters.field()?.content;
    let count = budget.spend(parameters.field()?.number()?)?;
    if matches!(cipher, Cipher::Des) {
        let first = md5(&[password.expose(), salt]);
        let both = (1..count.get()).fold(first, |last, _| md5(&[&*last]));
        let (key, iv) = both.split_at(8);
        return cipher.decrypt(key, iv, data);
    }
    let hash = &digest::SHA1_FOR_LEGACY_USE_ONLY;
    with_pkcs12_encodings(password, |password| {
        let derive = |purpose, len| pkcs12_key(hash, password, salt, count, purpose, len);
        cipher.decrypt(&derive(PURPOSE_KEY, cipher.key_len()), &derive(PURPOSE_IV, 8), data.clone())
    })
}

/// Decrypts what follows `DEK-Info:`: the cipher, a comma, the IV in hex, and the key in base64.
pub(super) fn decrypt_traditional_pem(
    text: &str,
    password: &Secret,
) -> Result<SecretBytes, StoreError> {
    let (name, rest) = text.split_once(',').ok_or(StoreError::Damaged)?;
    let (cipher, iv_len) = match name {
        "AES-128-CBC" => (Cipher::Aes128, 16),
        "AES-192-CBC" => (Cipher::Aes192, 16),
        "AES-256-CBC" => (Cipher::Aes256, 16),
        "DES-EDE3-CBC" => (Cipher::TripleDes, 8),
        _ => return Err(StoreError::Unsupported(format!("the cipher {name:.30}"))),
    };
    let (iv, data) = rest.split_at_checked(2 * iv_len).ok_or(StoreError::Damaged)?;
    let iv = u128::from_str_radix(iv, 16).map_err(|_| StoreError::Damaged)?.to_be_bytes();
    let (_, iv) = iv.split_at(16 - iv_len);
    let (salt, _) = iv.split_at(8);
    let first = md5(&[password.expose(), salt]);
    let second = md5(&[&*first, password.expose(), salt]);
    let mut key = Zeroizing::new([first.as_slice(), second.as_slice()].concat());
    key.truncate(cipher.key_len());
    cipher.decrypt(&key, iv, base64(data)?.into())
}

/// Verifies the `MacData` of a PKCS12 store.
pub(super) fn verify_mac(
    mac: Element<'_>,
    data: &[u8],
    password: &Secret,
    budget: &mut IterationBudget,
) -> Result<(), StoreError> {
    let mut fields = mac.sequence()?;
    let mut result = fields.field()?.sequence()?;
    let algorithm = match result.field()?.split_oid()?.0.as_str() {
        "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
        "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
        "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
        "1.2.840.113549.1.5.14" => return Err(StoreError::UnsupportedMac("PBMAC1".into())),
        other => return Err(StoreError::UnsupportedMac(other.into())),
    };
    let salt = fields.field()?.content;
    let count = budget.spend(fields.next().map_or(Ok(1), |count| count?.number())?)?;
    let hash = algorithm.digest_algorithm();
    let expected = result.field()?.content;
    with_pkcs12_encodings(password, |password| {
        let key = pkcs12_key(hash, password, salt, count, PURPOSE_MAC, hash.output_len());
        hmac::verify(&hmac::Key::new(algorithm, &key), data, expected)
            .map_err(|_| StoreError::WrongPassword)
    })
}

fn decrypt_pbes2(
    mut parameters: Fields<'_>,
    data: SecretBytes,
    password: &Secret,
    budget: &mut IterationBudget,
) -> Result<SecretBytes, StoreError> {
    let mut derivation = match parameters.field()?.split_oid()? {
        (kind, mut rest) if kind == "1.2.840.113549.1.5.12" => rest.field()?.sequence()?,
        (kind, _) => return Err(StoreError::Unsupported(format!("the key derivation {kind}"))),
    };
    let (kind, mut iv) = parameters.field()?.split_oid()?;
    let cipher = match kind.as_str() {
        "2.16.840.1.101.3.4.1.2" => Cipher::Aes128,
        "2.16.840.1.101.3.4.1.22" => Cipher::Aes192,
        "2.16.840.1.101.3.4.1.42" => Cipher::Aes256,
        "1.2.840.113549.3.7" => Cipher::TripleDes,
        _ => return Err(StoreError::Unsupported(format!("the cipher {kind}"))),
    };
    let salt = derivation.field()?.content;
    let count = budget.spend(derivation.field()?.number()?)?;
    let _key_len = derivation.optional(|field| field.tag() == Tag::Integer)?;
    let hash = derivation.next().map(|hash| hash?.split_oid()).transpose()?;
    let hash = match hash.as_ref().map(|(hash, _)| hash.as_str()) {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(StoreError::Unsupported(format!("the hash {other}"))),
    };
    let mut key = Zeroizing::new(vec![0; cipher.key_len()]);
    pbkdf2::derive(hash, count, salt, password.expose(), &mut key);
    cipher.decrypt(&key, iv.field()?.content, data)
}

/// `data` is a salt, the encrypted key, and a checksum.
fn decrypt_jks(data: &[u8], password: &Secret) -> Result<SecretBytes, StoreError> {
    // Limit the work, because the password is hashed again for each block. Even an RSA key of
    // 16,384 bits has only 10 KiB.
    if data.len() > 32 << 10 {
        return Err(StoreError::Damaged);
    }
    let (salt, rest) = data.split_first_chunk::<20>().ok_or(StoreError::Damaged)?;
    let (encrypted, checksum) = rest.split_last_chunk::<20>().ok_or(StoreError::Damaged)?;
    let password = utf16(password);
    let mut stream = Zeroizing::new(*salt);
    let mut plain = Zeroizing::new(encrypted.to_vec());
    for block in plain.chunks_mut(20) {
        *stream = sha1(&[&password, &*stream]);
        block.iter_mut().zip(stream.iter()).for_each(|(byte, mask)| *byte ^= mask);
    }
    if sha1(&[&password, &plain]) == *checksum { Ok(plain) } else { Err(StoreError::WrongPassword) }
}

// The purposes of a PKCS12 key derivation.
const PURPOSE_KEY: u8 = 1;
const PURPOSE_IV: u8 = 2;
const PURPOSE_MAC: u8 = 3;

/// Calls `attempt` with the password as PKCS12 encodes it: in UTF-16, followed by two zero bytes.
/// Windows, .NET and Bouncy Castle encode the empty password as no bytes, so that form is tried
/// next.
fn with_pkcs12_encodings<T>(
    password: &Secret,
    attempt: impl Fn(&[u8]) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let terminated = Zeroizing::new([utf16(password).as_slice(), &[0, 0]].concat());
    match attempt(&terminated) {
        Err(StoreError::WrongPassword) if password.expose().is_empty() => attempt(&[]),
        result => result,
    }
}

/// Derives `len` bytes from an encoded password, by RFC 7292, appendix B.2.
fn pkcs12_key(
    hash: &'static digest::Algorithm,
    password: &[u8],
    salt: &[u8],
    count: NonZeroU32,
    purpose: u8,
    len: usize,
) -> SecretBytes {
    let block_len = hash.block_len();
    let parts = [salt, password].map(|part| (part, part.len().next_multiple_of(block_len)));
    let mut input = Zeroizing::new(Vec::with_capacity(parts.iter().map(|(_, len)| len).sum()));
    input.extend(parts.iter().flat_map(|(part, len)| part.iter().cycle().take(*len)));
    let mut key = Zeroizing::new(Vec::with_capacity(len + hash.output_len()));
    while key.len() < len {
        let mut first = digest::Context::new(hash);
        first.update(&vec![purpose; block_len]);
        first.update(&input);
        let last =
            (1..count.get()).fold(first.finish(), |last, _| digest::digest(hash, last.as_ref()));
        key.extend_from_slice(last.as_ref());
        // Adds the repeated hash and 1 to each block, as big-endian numbers.
        let addend: SecretBytes =
            Zeroizing::new(last.as_ref().iter().cycle().take(block_len).copied().collect());
        for block in input.chunks_mut(block_len) {
            let mut carry = 1;
            for (byte, added) in block.iter_mut().zip(addend.iter()).rev() {
                let sum = u16::from(*byte) + u16::from(*added) + u16::from(carry);
                [carry, *byte] = sum.to_be_bytes();
            }
        }
    }
    key.truncate(len);
    key
}

/// A block cipher, used in CBC mode.
#[derive(Clone, Copy)]
enum Cipher {
    Aes128,
    Aes192,
    Aes256,
    Des,
    /// RC2, with its key length in bytes.
    Rc2(usize),
    TripleDes,
}

impl Cipher {
    fn key_len(self) -> usize {
        match self {
            Self::Aes128 => 16,
            Self::Aes192 | Self::TripleDes => 24,
            Self::Aes256 => 32,
            Self::Des => 8,
            Self::Rc2(len) => len,
        }
    }

    fn decrypt(self, key: &[u8], iv: &[u8], data: SecretBytes) -> Result<SecretBytes, StoreError> {
        match self {
            Self::Aes128 => decrypt_cbc::<aes::Aes128>(key, iv, data),
            Self::Aes192 => decrypt_cbc::<aes::Aes192>(key, iv, data),
            Self::Aes256 => decrypt_cbc::<aes::Aes256>(key, iv, data),
            Self::Des => decrypt_cbc::<des::Des>(key, iv, data),
            Self::Rc2(_) => decrypt_cbc::<rc2::Rc2>(key, iv, data),
            Self::TripleDes => decrypt_cbc::<des::TdesEde3>(key, iv, data),
        }
    }
}

/// Decrypts a key or a list of bags. Both are ASN.1 sequences.
fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    mut data: SecretBytes,
) -> Result<SecretBytes, StoreError> {
    let cipher = C::new_from_slice(key).map_err(|_| StoreError::Damaged)?;
    let mode = cbc::Decryptor::inner_iv_slice_init(cipher, iv).map_err(|_| StoreError::Damaged)?;
    if !data.len().is_multiple_of(iv.len()) {
        return Err(StoreError::Damaged);
    }
    let len = mode.decrypt_padded::<Pkcs7>(&mut data).map_err(|_| StoreError::WrongPassword)?.len();
    data.truncate(len);
    // One of 256 wrong passwords leaves valid padding.
    Element::parse_exact(&data)
        .and_then(Element::sequence)
        .map_err(|_| StoreError::WrongPassword)?;
    Ok(data)
}

/// Returns the password in big-endian UTF-16. Bytes that are not UTF-8 count as ISO 8859-1.
pub(super) fn utf16(password: &Secret) -> SecretBytes {
    let bytes = password.expose();
    // Allocate enough at once, because a reallocation would leave a copy of the password.
    let mut encoded = Zeroizing::new(Vec::with_capacity(2 * bytes.len()));
    match std::str::from_utf8(bytes) {
        Ok(text) => encoded.extend(text.encode_utf16().flat_map(u16::to_be_bytes)),
        Err(_) => encoded.extend(bytes.iter().flat_map(|&byte| [0, byte])),
    }
    encoded
}

pub(super) fn sha1(parts: &[&[u8]]) -> [u8; 20] {
    let mut hash = sha1_smol::Sha1::new();
    parts.iter().for_each(|part| hash.update(part));
    hash.digest().bytes()
}

fn md5(parts: &[&[u8]]) -> Zeroizing<[u8; 16]> {
    Zeroizing::new(md5::compute(Zeroizing::new(parts.concat())).0)
}

pub(super) fn base64(text: &str) -> Result<Vec<u8>, StoreError> {
    STANDARD.decode(text).map_err(|_| StoreError::Damaged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_one_file_share_the_limit() {
        let mut budget = IterationBudget::new();
        assert!(matches!(budget.spend(0), Err(StoreError::Damaged)));
        assert!(matches!(budget.spend(1 << 32), Err(StoreError::TooManyIterations)));
        assert!(budget.spend(3_000_000).is_ok() && budget.spend(2_000_000).is_ok());
        assert!(matches!(budget.spend(1), Err(StoreError::TooManyIterations)));
    }
}
