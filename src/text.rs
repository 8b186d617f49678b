//! Decodes text files as editors and shells save them: UTF-8 or UTF-16, with or without a byte
//! order mark, and with LF, CR LF or CR at the end of a line.
//!
//! The library and `zkctl` read every text file through this module.

mod properties;

use std::io::{self, BufRead, Cursor, Read};

use zeroize::Zeroizing;

pub use properties::{Property, properties};

use crate::secret::Secret;

/// The maximum size in bytes of a file that is read whole: settings, credentials and certificates.
pub const MAX_FILE: usize = 16 << 20;

/// The maximum length of a line in bytes. A line may hold a node's data, and JSON needs up to six
/// bytes for each byte of data.
pub const MAX_LINE: usize = 128 << 20;

/// Why a text cannot be read. The message never quotes the text, which may be secret.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The file or the stream failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The input is not text, or is too long.
    #[error("line {line}: {why}")]
    Invalid {
        /// The number of the line, from 1.
        line: usize,
        /// The cause.
        why: String,
    },
}

/// How to read a line that is not valid UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latin1 {
    /// Read it as ISO 8859-1, in which Java writes properties.
    Everywhere,
    /// Read it as ISO 8859-1 if it begins with `#`. Otherwise fail, because its encoding is
    /// unknown.
    InComments,
}

/// Reads a whole file, which may be secret.
pub(crate) fn read_bytes(reader: impl Read) -> Result<Zeroizing<Vec<u8>>, TextError> {
    // Large enough for a file with secrets, because a reallocation would leave a copy of them.
    let mut bytes = Zeroizing::new(Vec::with_capacity(1 << 16));
    reader.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE {
        let why = format!("the file is larger than {} MiB", MAX_FILE >> 20);
        return Err(io::Error::new(io::ErrorKind::InvalidData, why).into());
    }
    Ok(bytes)
}

/// Reads a password file: its first line, without the line ending.
pub fn read_password(reader: impl Read) -> Result<Secret, TextError> {
    Ok(read_all(reader, Latin1::Everywhere)?.lines().next().unwrap_or_default().into())
}

/// Reads a whole text, which may be secret. Each line of the result ends with LF.
pub fn read_all(reader: impl Read, latin1: Latin1) -> Result<Zeroizing<String>, TextError> {
    let bytes = read_bytes(reader)?;
    let mut text = Zeroizing::new(String::with_capacity(2 * bytes.len() + 1));
    for line in Lines::new(bytes.as_slice(), latin1)? {
        let (number, line) = line?;
        let line = Zeroizing::new(line);
        if line.contains('\0') {
            return Err(invalid(number, NOT_TEXT_MESSAGE));
        }
        text.push_str(&line);
        text.push('\n');
    }
    Ok(text)
}

/// An iterator over numbered lines, without their line endings. It stops after the first error.
///
/// It returns each line without waiting for further input, so another program can send lines one by
/// one.
#[derive(Debug)]
pub struct Lines<R> {
    reader: io::Chain<Cursor<Vec<u8>>, R>,
    encoding: Encoding,
    line_number: usize,
    /// The last line ended with CR, so an LF that follows belongs to it.
    ended_with_cr: bool,
    has_failed: bool,
    /// The number of bytes after the last line that can be read without blocking.
    buffered_len: usize,
}

#[derive(Clone, Copy, Debug)]
enum Encoding {
    Utf8(Latin1),
    Utf16(fn([u8; 2]) -> u16),
}

const NOT_TEXT_MESSAGE: &str = "this is not text in UTF-8 or UTF-16";

impl<R: BufRead> Lines<R> {
    /// Reads the first bytes, which show the encoding.
    pub fn new(mut reader: R, latin1: Latin1) -> Result<Self, TextError> {
        let mut head = Vec::new();
        while head.len() < 4 && !head.contains(&b'\n') && !head.contains(&b'\r') {
            let ready = fill_buf_retrying(&mut reader)?;
            let len = ready.len().min(4 - head.len());
            if len == 0 {
                break;
            }
            head.extend(ready.iter().take(len));
            reader.consume(len);
        }
        let encoding = match head.as_slice() {
            [0, 0, ..] | [_, _, 0, 0] => return Err(invalid(1, NOT_TEXT_MESSAGE)),
            [0xff, 0xfe, ..] | [_, 0, ..] => Encoding::Utf16(u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, _, ..] => Encoding::Utf16(u16::from_be_bytes),
            _ => Encoding::Utf8(latin1),
        };
        let reader = Cursor::new(head).chain(reader);
        Ok(Self {
            reader,
            encoding,
            line_number: 0,
            ended_with_cr: false,
            has_failed: false,
            buffered_len: 0,
        })
    }

    /// Whether the next line is known to have arrived whole, so that `next` will not wait.
    pub fn is_ready(&mut self) -> bool {
        // Skip the first byte: it may be the LF of a CR LF that ended the previous line.
        let has_end = |bytes: &[u8]| bytes.iter().skip(1).any(|byte| matches!(byte, b'\n' | b'\r'));
        self.buffered_len > 0 && self.reader.fill_buf().is_ok_and(has_end)
    }

    fn next_line(&mut self) -> Result<Option<(usize, String)>, TextError> {
        self.line_number += 1;
        loop {
            let (mut line, end) = match self.encoding {
                Encoding::Utf8(latin1) => self.read_utf8_line(latin1)?,
                Encoding::Utf16(unit) => self.read_utf16_line(unit)?,
            };
            // Remove a byte order mark from any line, not only the first: files may have been
            // joined with `cat`.
            if line.starts_with('\u{feff}') {
                line.remove(0);
            }
            let ended_with_cr = std::mem::replace(&mut self.ended_with_cr, end == Some(b'\r'));
            match end {
                None if line.is_empty() => return Ok(None),
                Some(b'\n') if line.is_empty() && ended_with_cr => {}
                _ => return Ok(Some((self.line_number, line))),
            }
        }
    }

    /// Returns the text up to the next CR or LF, and that byte.
    fn read_utf8_line(&mut self, latin1: Latin1) -> Result<(String, Option<u8>), TextError> {
        let mut bytes = Vec::new();
        let end = loop {
            let ready = fill_buf_retrying(&mut self.reader)?;
            let len = ready.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let (part, rest) = ready.split_at(len.unwrap_or(ready.len()));
            check_length(self.line_number, bytes.len() + part.len())?;
            bytes.extend_from_slice(part);
            let len = part.len();
            let end = rest.first().copied();
            self.buffered_len = rest.len().saturating_sub(1);
            self.reader.consume(len + usize::from(end.is_some()));
            if end.is_some() || len == 0 {
                break end;
            }
        };
        let bytes = match String::from_utf8(bytes) {
            Ok(line) => return Ok((line, end)),
            Err(error) => Zeroizing::new(error.into_bytes()),
        };
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        if latin1 == Latin1::InComments && !bytes.trim_ascii_start().starts_with(b"#") {
            return Err(invalid(self.line_number, "this is not UTF-8; save the file as UTF-8"));
        }
        Ok((bytes.iter().map(|&byte| char::from(byte)).collect(), end))
    }

    fn read_utf16_line(
        &mut self,
        unit: fn([u8; 2]) -> u16,
    ) -> Result<(String, Option<u8>), TextError> {
        let mut units = Zeroizing::new(Vec::with_capacity(256));
        let end = loop {
            if fill_buf_retrying(&mut self.reader)?.is_empty() {
                break None;
            }
            let mut pair = [0; 2];
            self.reader.read_exact(&mut pair).map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => invalid(self.line_number, BROKEN_UTF16_MESSAGE),
                _ => error.into(),
            })?;
            match unit(pair) {
                0x0a => break Some(b'\n'),
                0x0d => break Some(b'\r'),
                unit => units.push(unit),
            }
            check_length(self.line_number, 2 * units.len())?;
        };
        let line = String::from_utf16(&units)
            .map_err(|_| invalid(self.line_number, BROKEN_UTF16_MESSAGE))?;
        Ok((line, end))
    }
}

const BROKEN_UTF16_MESSAGE: &str = "the file begins as UTF-16, but this is not; save it as UTF-8";

impl<R: BufRead> Iterator for Lines<R> {
    type Item = Result<(usize, String), TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let line = self.next_line();
        self.has_failed = line.is_err();
        line.transpose()
    }
}

/// Like `fill_buf`, but retries if a signal interrupts the read.
fn fill_buf_retrying(reader: &mut impl BufRead) -> io::Result<&[u8]> {
    loop {
        match reader.fill_buf() {
            // The end of the input. On a terminal, another read would block.
            Ok([]) => return Ok(&[]),
            Ok(_) => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    reader.fill_buf()
}

fn check_length(line: usize, bytes: usize) -> Result<(), TextError> {
    if bytes > MAX_LINE {
        return Err(invalid(line, format!("the line is longer than {} MiB", MAX_LINE >> 20)));
    }
    Ok(())
}

fn invalid(line: usize, why: impl Into<String>) -> TextError {
    TextError::Invalid { line, why: why.into() }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    fn read(bytes: &[u8]) -> Result<String, String> {
        let text = read_all(bytes, Latin1::InComments);
        text.map(|text| text.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_lines() {
        let expected = ["a = é😀", "", "# b", "c"];
        for (end, mark, last) in ["\n", "\r\n", "\r"].into_iter().flat_map(|end| {
            [(end, "", ""), (end, "", end), (end, "\u{feff}", ""), (end, "\u{feff}", end)]
        }) {
            let text = format!("{mark}{}{last}", expected.join(end));
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.clone().into_bytes(), little, big] {
                for capacity in [1, 2, 3, 100] {
                    let reader = BufReader::with_capacity(capacity, bytes.as_slice());
                    let lines = Lines::new(reader, Latin1::InComments).unwrap();
                    let lines: Vec<_> = lines.map(Result::unwrap).collect();
                    let numbered: Vec<_> = (1..).zip(expected.map(String::from)).collect();
                    assert_eq!(lines, numbered, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn line_comes_without_the_input_after_it() {
        struct Never;
        impl Read for Never {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                panic!("this would wait")
            }
        }
        for input in ["\n", "a\n", "quit\r", "quit\r\n"] {
            let reader = BufReader::new(input.as_bytes().chain(Never));
            let line = Lines::new(reader, Latin1::InComments).unwrap().next().unwrap().unwrap();
            assert_eq!(line, (1, input.trim().into()));
        }
    }

    #[test]
    fn latin1_is_taken_only_where_it_is_meant_or_harmless() {
        assert_eq!(read(b" # caf\xe9\na").unwrap(), " # café\na\n");
        assert!(read(b"a\nb = caf\xe9").unwrap_err().starts_with("line 2: this is not UTF-8"));
        assert_eq!(*read_all(&b"b = caf\xe9"[..], Latin1::Everywhere).unwrap(), "b = café\n");
    }

    #[test]
    fn other_bytes_are_refused() {
        for bytes in [&b"\xff\xfe\0\0a\0\0\0"[..], b"\0\0\0a", b"a\0\0\0", b"abcd\0"] {
            assert_eq!(read(bytes).unwrap_err(), format!("line 1: {NOT_TEXT_MESSAGE}"));
        }
        for bytes in [&b"\xff\xfea\0\n\0b"[..], b"\xff\xfea\0\n\0\x00\xd8"] {
            assert_eq!(read(bytes).unwrap_err(), format!("line 2: {BROKEN_UTF16_MESSAGE}"));
        }
    }

    #[test]
    #[ignore = "takes long; use scripts/test"]
    fn endless_input_is_refused() {
        let error = read_all(io::repeat(b'a'), Latin1::InComments).unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than 16 MiB");
        let mut lines = Lines::new(BufReader::new(io::repeat(b'a')), Latin1::InComments).unwrap();
        let error = lines.next().unwrap().unwrap_err();
        assert_eq!(error.to_string(), "line 1: the line is longer than 128 MiB");
        assert!(lines.next().is_none());
    }
}
