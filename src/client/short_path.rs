//! A path that is kept with a request in flight, only for the error message if the request fails.

use std::fmt;

/// Stores text of up to 22 bytes in place, and longer text in an allocation.
pub(crate) enum ShortPath {
    Inline { len: u8, bytes: [u8; INLINE_LEN] },
    Heap(Box<str>),
}

/// Chosen so that the whole type takes three words.
const INLINE_LEN: usize = 22;

impl From<&str> for ShortPath {
    fn from(path: &str) -> Self {
        let mut bytes = [0; INLINE_LEN];
        match (bytes.get_mut(..path.len()), u8::try_from(path.len())) {
            (Some(prefix), Ok(len)) => {
                prefix.copy_from_slice(path.as_bytes());
                Self::Inline { len, bytes }
            }
            _ => Self::Heap(path.into()),
        }
    }
}

impl fmt::Display for ShortPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Inline { len, bytes } => {
                let bytes = bytes.get(..usize::from(*len)).unwrap_or_default();
                f.write_str(&String::from_utf8_lossy(bytes))
            }
            Self::Heap(path) => f.write_str(path),
        }
    }
}

impl From<ShortPath> for Box<str> {
    fn from(path: ShortPath) -> Self {
        match path {
            ShortPath::Heap(path) => path,
            inline => inline.to_string().into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_gives_back_what_it_was_given() {
        for len in 0..60 {
            let path = "/ä".repeat(len / 3) + &"x".repeat(len % 3);
            assert_eq!(*Box::<str>::from(ShortPath::from(&*path)), path);
        }
    }

    #[test]
    fn it_is_three_words() {
        assert_eq!(size_of::<ShortPath>(), 24);
    }
}
