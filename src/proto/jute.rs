//! Jute, the encoding of all records: big-endian integers, strings and buffers preceded by their
//! length, vectors preceded by their count. There are no tags, no padding and no names.
//!
//! A length or count of -1 means null. [`Reader`] returns null buffers as `None`, and null strings
//! and vectors as empty, since no record treats those differently.
//!
//! Source: `BinaryOutputArchive.java`, `BinaryInputArchive.java`.

use std::borrow::Cow;

use byteorder::{BigEndian, ByteOrder};

/// An error in the encoding of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} at byte {at}")]
pub struct DecodeError {
    /// What is wrong.
    pub(crate) what: &'static str,
    /// The position of the error, counted from the start of the [`Reader`]'s bytes.
    pub(crate) at: usize,
}

/// Appends values to a buffer. It cannot fail.
///
/// A length beyond `i32::MAX` is written as `i32::MAX`. Such a frame is refused because of its size
/// before it is sent.
#[derive(Debug)]
pub(crate) struct Writer<'a>(&'a mut Vec<u8>);

impl<'a> Writer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Self(out)
    }

    pub(crate) fn i32(&mut self, value: i32) {
        let mut bytes = [0; 4];
        BigEndian::write_i32(&mut bytes, value);
        self.0.extend_from_slice(&bytes);
    }

    pub(crate) fn i64(&mut self, value: i64) {
        let mut bytes = [0; 8];
        BigEndian::write_i64(&mut bytes, value);
        self.0.extend_from_slice(&bytes);
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.0.push(u8::from(value));
    }

    pub(crate) fn buffer(&mut self, value: Option<&[u8]>) {
        match value {
            Some(bytes) => {
                self.count(bytes.len());
                self.0.extend_from_slice(bytes);
            }
            None => self.i32(NULL),
        }
    }

    pub(crate) fn string(&mut self, value: &str) {
        self.buffer(Some(value.as_bytes()));
    }

    pub(crate) fn opt_string(&mut self, value: Option<&str>) {
        self.buffer(value.map(str::as_bytes));
    }

    /// Writes the number of elements of a vector. The caller writes the elements.
    pub(crate) fn count(&mut self, count: usize) {
        self.i32(length(count));
    }
}

/// Reads values from the start of a slice.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, at: 0 }
    }

    pub(crate) fn i32(&mut self) -> Result<i32, DecodeError> {
        self.take(4, "incomplete int").map(BigEndian::read_i32)
    }

    pub(crate) fn i64(&mut self) -> Result<i64, DecodeError> {
        self.take(8, "incomplete long").map(BigEndian::read_i64)
    }

    /// Reads a boolean. Like the Java implementation, it accepts any byte other than 0 as true.
    pub(crate) fn bool(&mut self) -> Result<bool, DecodeError> {
        let byte = self.take(1, "incomplete boolean")?;
        Ok(byte != [0])
    }

    pub(crate) fn buffer(&mut self) -> Result<Option<&'a [u8]>, DecodeError> {
        match self.count("negative buffer length")? {
            Some(len) => self.take(len, "incomplete buffer").map(Some),
            None => Ok(None),
        }
    }

    /// Reads only the length field of a buffer. `None` means null.
    pub(crate) fn length(&mut self) -> Result<Option<usize>, DecodeError> {
        self.count("negative buffer length")
    }

    /// Reads `len` bytes, without a length field.
    pub(crate) fn bytes(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        self.take(len, "incomplete buffer")
    }

    /// Reads a string; see [`text`]. Null is returned as an empty string.
    pub(crate) fn string(&mut self) -> Result<String, DecodeError> {
        self.text().map(Cow::into_owned)
    }

    /// Reads a string like [`string`](Self::string), without copying it if possible.
    pub(crate) fn text(&mut self) -> Result<Cow<'a, str>, DecodeError> {
        match self.count("negative string length")? {
            Some(len) => self.take(len, "incomplete string").map(text),
            None => Ok(Cow::Borrowed("")),
        }
    }

    /// Reads a vector whose elements have at least `min_len_of_element` bytes each. Null is
    /// returned as an empty vector.
    ///
    /// A count that does not fit into the remaining bytes is refused before anything is allocated.
    /// The initial allocation is at most six times the remaining bytes. That is enough for a vector
    /// of strings: each takes at least four bytes in the message, and three words in the vector.
    pub(crate) fn vector<T>(
        &mut self,
        min_len_of_element: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let at = self.at;
        let Some(count) = self.count("negative vector count")? else {
            return Ok(Vec::new());
        };
        if count > self.remaining() / min_len_of_element.max(1) {
            return Err(DecodeError { what: "vector count larger than its bytes", at });
        }
        // The capacity is a power of two, as in a growing vector. glibc's threshold for returning
        // memory to the system depends on the largest block that it has mapped. With an exact
        // capacity, the memory of 10,000 names would be returned and faulted in again with every
        // call, which takes a third of the call's time.
        let room = count.min(self.remaining() * 3 / size_of::<T>().max(1));
        let mut elements = Vec::with_capacity(room.next_power_of_two());
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Returns the next `N` bytes, for a record that consists of integers only. Reading them needs
    /// no further checks. If there are fewer bytes, returns `None` and reads nothing.
    pub(crate) fn take_array<const N: usize>(&mut self) -> Option<&'a [u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        self.at += N;
        Some(taken)
    }

    /// Returns the number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Returns the unread bytes.
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Creates an error at the next byte, for errors that only the record can detect.
    pub(crate) fn error(&self, what: &'static str) -> DecodeError {
        DecodeError { what, at: self.at }
    }

    /// Reads a length or count; `None` means null. `negative_error` is the error for values below -1.
    fn count(&mut self, negative_error: &'static str) -> Result<Option<usize>, DecodeError> {
        let at = self.at;
        match self.i32()? {
            NULL => Ok(None),
            count => match usize::try_from(count) {
                Ok(count) => Ok(Some(count)),
                Err(_) => Err(DecodeError { what: negative_error, at }),
            },
        }
    }

    fn take(&mut self, len: usize, short_error: &'static str) -> Result<&'a [u8], DecodeError> {
        let Some((taken, rest)) = self.rest.split_at_checked(len) else {
            return Err(self.error(short_error));
        };
        self.rest = rest;
        self.at += len;
        Ok(taken)
    }
}

/// Overwrites the integer at byte `at`, whose value was not known when it was written.
pub(crate) fn patch_i32(out: &mut [u8], at: usize, value: i32) {
    if let Some(slot) = out.get_mut(at..).and_then(|tail| tail.get_mut(..4)) {
        BigEndian::write_i32(slot, value);
    }
}

/// Converts a length to its encoded form.
pub(crate) fn length(len: usize) -> i32 {
    i32::try_from(len).unwrap_or(i32::MAX)
}

/// Converts the bytes of a string to text.
///
/// The Java server encodes each half of a surrogate pair separately, which is not valid UTF-8. Such
/// pairs are joined again. Anything else that is not UTF-8 becomes U+FFFD, because invalid text in
/// an ACL id is no reason to close a connection.
pub(super) fn text(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(String::from_utf8_lossy(&join_surrogates(bytes)).into_owned()),
    }
}

/// Converts each pair of three-byte surrogates to the four bytes that UTF-8 requires.
fn join_surrogates(mut bytes: &[u8]) -> Vec<u8> {
    let mut joined = Vec::with_capacity(bytes.len());
    while let Some((&first, rest)) = bytes.split_first() {
        let pair = bytes.split_first_chunk::<6>();
        if let Some((pair, rest)) =
            pair.and_then(|(pair, rest)| Some((decode_surrogate_pair(pair)?, rest)))
        {
            joined.extend_from_slice(pair.encode_utf8(&mut [0; 4]).as_bytes());
            bytes = rest;
        } else {
            joined.push(first);
            bytes = rest;
        }
    }
    joined
}

/// Returns the character for a high and a low surrogate, each encoded in three bytes.
fn decode_surrogate_pair(bytes: &[u8; 6]) -> Option<char> {
    let [0xED, high @ 0xA0..=0xAF, b @ 0x80..=0xBF, 0xED, low @ 0xB0..=0xBF, d @ 0x80..=0xBF] =
        *bytes
    else {
        return None;
    };
    let half = |upper: u8, lower: u8| u32::from(upper & 0x0F) << 6 | u32::from(lower & 0x3F);
    char::from_u32(0x1_0000 + (half(high, b) << 10) + half(low & 0x0F, d))
}

/// The length or count that means null.
const NULL: i32 = -1;

#[cfg(test)]
mod tests;
