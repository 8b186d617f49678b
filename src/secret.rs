//! Passwords and other credentials in memory.

use std::fmt;

use zeroize::Zeroizing;

/// A password or other credentials, kept out of logs and wiped from memory on drop.
///
/// A `Secret` holds a password, a `user:password` pair or a session's password. You rarely need to
/// create one, because every method that takes credentials also accepts text and bytes. A
/// [`String`] or [`Vec<u8>`] is moved into the `Secret` so that no copy remains, whereas a `&str`
/// is copied.
///
/// The content never appears in `Debug` output, log lines or errors. Its memory is overwritten on
/// drop, but that does not cover your own copies, or the buffers of the kernel and the TLS library.
///
/// ```
/// use zookeeper_blocking::Secret;
///
/// let password = Secret::from(String::from("correct horse"));
/// assert_eq!(format!("{password:?}"), "Secret(…)");
/// ```
#[derive(Clone, Default)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    /// Returns the content. Do not log it.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Appends bytes. If the buffer has to grow, the old buffer is zeroed.
    #[cfg(feature = "sasl")]
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        if self.0.capacity() - self.0.len() < bytes.len() {
            let mut larger = Vec::with_capacity(2 * (self.0.len() + bytes.len()));
            larger.extend_from_slice(&self.0);
            self.0 = Zeroizing::new(larger);
        }
        self.0.extend_from_slice(bytes);
    }
}

/// Compares secrets of equal length in constant time.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        let add_difference = |bits, (left, right): (&u8, &u8)| bits | (left ^ right);
        self.0.len() == other.0.len()
            && self.0.iter().zip(other.0.iter()).fold(0, add_difference) == 0
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl From<Vec<u8>> for Secret {
    fn from(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        text.into_bytes().into()
    }
}

impl From<&[u8]> for Secret {
    fn from(bytes: &[u8]) -> Self {
        bytes.to_vec().into()
    }
}

impl<const N: usize> From<[u8; N]> for Secret {
    fn from(bytes: [u8; N]) -> Self {
        bytes.to_vec().into()
    }
}

impl<const N: usize> From<&[u8; N]> for Secret {
    fn from(bytes: &[u8; N]) -> Self {
        bytes.to_vec().into()
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        text.as_bytes().into()
    }
}

impl From<&String> for Secret {
    fn from(text: &String) -> Self {
        text.as_bytes().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_is_not_printed() {
        let secret = Secret::from("horse");
        assert!(!format!("{secret:?} {:#?}", Some(&secret)).contains("horse"));
    }

    #[test]
    fn secrets_are_equal_if_their_bytes_are() {
        assert_eq!(Secret::from("ab"), Secret::from(b"ab"));
        for other in ["", "a", "abc", "aB", "Ab"] {
            assert_ne!(Secret::from("ab"), Secret::from(other), "{other}");
        }
    }

    #[cfg(feature = "sasl")]
    #[test]
    fn appended_bytes_follow_the_others() {
        let mut secret = Secret::from("a");
        for _ in 0..100 {
            secret.push(b"bc");
        }
        assert_eq!(secret.expose(), ["a", &"bc".repeat(100)].concat().as_bytes());
    }
}
