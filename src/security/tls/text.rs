//! Reads the files for TLS and SASL, which may be secret. Text is UTF-8, or what its byte order mark
//! says.

use std::io::{self, Read};

use zeroize::Zeroizing;

use crate::secret::Secret;

/// The maximum size of a file in bytes.
const MAX_FILE: usize = 16 << 20;

/// Stands for bytes that are not valid in the file's encoding. No text has this character, and each
/// line of UTF-16 without a mark does. A format must refuse it outside of its comments.
pub(crate) const INVALID: char = '\0';
pub(crate) const NOT_TEXT: &str =
    "this is neither UTF-8 nor UTF-16 with a byte order mark; save the file as UTF-8";

pub(crate) fn read_bytes(reader: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    // Large enough for a file with secrets, because a reallocation would leave a copy of them.
    let mut bytes = Zeroizing::new(Vec::with_capacity(1 << 16));
    reader.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE {
        return Err(io::Error::other(format!("the file is larger than {} MiB", MAX_FILE >> 20)));
    }
    Ok(bytes)
}

/// Reads a password file: its first line.
pub(crate) fn read_password(reader: impl Read) -> io::Result<Secret> {
    match decode(&read_bytes(reader)?).lines().next().unwrap_or_default() {
        line if line.contains(INVALID) => Err(io::Error::other(format!("line 1: {NOT_TEXT}"))),
        line => Ok(line.into()),
    }
}

/// Returns the text with [`INVALID`] for each malformed sequence, and with LF for each line end.
///
/// It does not use `encoding_rs`, which leaves copies of its input on the stack.
pub(crate) fn decode(bytes: &[u8]) -> Zeroizing<String> {
    // Enough for any input, so that nothing is reallocated.
    let mut text = Zeroizing::new(String::with_capacity(3 * bytes.len() + 16));
    match bytes {
        [0xff, 0xfe, rest @ ..] => text.extend(utf16_chars(rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => text.extend(utf16_chars(rest, u16::from_be_bytes)),
        _ => bytes.utf8_chunks().for_each(|chunk| {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().first().map(|_| INVALID));
        }),
    }
    let mut lines = Zeroizing::new(String::with_capacity(text.len() + 1));
    for line in text.lines().flat_map(|line| line.split('\r')) {
        // Files may have been joined with `cat`.
        lines.extend([line.trim_start_matches('\u{feff}'), "\n"]);
    }
    lines
}

fn utf16_chars(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> impl Iterator<Item = char> {
    let (pairs, odd_byte) = bytes.as_chunks();
    let chars = char::decode_utf16(pairs.iter().copied().map(unit));
    chars.map(|char| char.unwrap_or(INVALID)).chain(odd_byte.iter().map(|_| INVALID))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["\u{feff}a = é😀\u{fffd}", "", "c"].join(end);
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes()[3..].to_vec(), text.clone().into_bytes(), little, big] {
                assert_eq!(*decode(&bytes), "a = é😀\u{fffd}\n\nc\n", "{bytes:?}");
            }
        }
    }

    #[test]
    fn password_that_is_not_valid_text_is_refused() {
        for bytes in [&b"caf\xe9"[..], b"a\0b\0", b"\xff\xfea\0\x00\xd8", b"\xff\xfea\0b", b"a\xc3"]
        {
            assert!(read_password(bytes).is_err(), "{bytes:?}");
        }
        assert_eq!(read_password(&b"word\r\ncaf\xe9"[..]).unwrap().expose(), b"word");
    }

    #[test]
    fn endless_input_is_refused() {
        let error = read_bytes(io::repeat(b'a')).unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than 16 MiB");
    }
}
