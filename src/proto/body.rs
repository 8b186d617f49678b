//! The body of a reply, from the connection to the caller that decodes it.
//!
//! A large reply to get_data is stored with its data first, so that the caller gets the data in the
//! same memory, without moving it. All other replies are stored as received. Only this file knows
//! the two layouts: the session creates a [`Body`], and [`read`](Body::read) and
//! [`into_data`](Body::into_data) work with both.

use std::borrow::Cow;

use super::buffer::Buffer;
use super::jute::{DecodeError, Reader};
use super::opcode::OpCode;
use super::reply;
use super::stat::Stat;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Body<'a>(Storage<'a>);

#[derive(Debug)]
enum Storage<'a> {
    /// The bytes as received, in a buffer of their own.
    Owned(Buffer),
    /// The bytes as received, in a buffer with other replies.
    Borrowed(&'a [u8]),
    /// The received bytes, rotated so that the data comes first and its four-byte length field
    /// last.
    DataFirst(Box<[u8]>),
}

impl Body<'static> {
    /// Copies the reply to `op`.
    pub(crate) fn copy_of(op: OpCode, bytes: &[u8]) -> Self {
        match bytes.split_at_checked(LENGTH_FIELD_LEN) {
            Some((length, rest)) if op == OpCode::GetData && Buffer::is_large(bytes) => {
                let mut rotated = Vec::with_capacity(bytes.len());
                rotated.extend_from_slice(rest);
                rotated.extend_from_slice(length);
                Self(Storage::DataFirst(rotated.into()))
            }
            _ => Self(Storage::Owned(Buffer::copy_of(bytes))),
        }
    }
}

impl<'a> Body<'a> {
    /// Refers to a reply within `bytes`.
    pub(crate) fn borrowed(bytes: &'a [u8]) -> Self {
        Self(Storage::Borrowed(bytes))
    }

    /// Decodes a record of any kind.
    pub(crate) fn read<T>(
        &self,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        decode(&self.as_received())
    }

    /// Returns the bytes in the order in which they were received.
    pub(crate) fn as_received(&self) -> Cow<'_, [u8]> {
        match &self.0 {
            Storage::Owned(buffer) => Cow::Borrowed(buffer),
            Storage::Borrowed(bytes) => Cow::Borrowed(bytes),
            Storage::DataFirst(rotated) => {
                let mut bytes = rotated.to_vec();
                bytes.rotate_right(LENGTH_FIELD_LEN.min(rotated.len()));
                Cow::Owned(bytes)
            }
        }
    }

    /// Returns the bytes as received. A large reply is not copied.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        match self.0 {
            Storage::Owned(mut buffer) if Buffer::is_large(&buffer) => std::mem::take(&mut *buffer),
            _ => self.as_received().into_owned(),
        }
    }

    /// Decodes the data and [`Stat`] of a node, from a reply to get_data or reconfig. The data of a
    /// node that was created with null data is `None`.
    pub(crate) fn into_data(self) -> Result<(Option<Vec<u8>>, Stat), DecodeError> {
        let Storage::DataFirst(rotated) = self.0 else {
            let data = |bytes: &[u8]| {
                let (data, stat) = reply::decode_data(bytes)?;
                Ok((data.map(<[u8]>::to_vec), stat))
            };
            return self.read(data);
        };
        let (front, length) = rotated.split_at(rotated.len().saturating_sub(LENGTH_FIELD_LEN));
        let length = Reader::new(length).length()?;
        let mut reader = Reader::new(front);
        reader.bytes(length.unwrap_or(0))?;
        let stat = Stat::decode(&mut reader)?;
        let data = length.map(|length| {
            let mut data = rotated.into_vec();
            data.truncate(length);
            data
        });
        Ok((data, stat))
    }
}

/// The size of the length field that precedes a node's data.
const LENGTH_FIELD_LEN: usize = 4;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::jute::Writer;
    use super::super::stat::tests::any_stat;
    use super::*;

    /// Lengths around the limit from which a buffer is handed to the caller, and other lengths.
    fn any_length() -> impl Strategy<Value = usize> {
        prop_oneof![0..100usize, 1_900..2_200usize, Just(200_000)]
    }

    proptest! {
        #[test]
        fn data_comes_back_however_long_and_however_it_is_stored(
            length in any_length(),
            first: [u8; 8],
            is_null in prop::bool::weighted(0.1),
            stat in any_stat(),
            tail: Vec<u8>,
        ) {
            let data: Vec<u8> = first.into_iter().cycle().take(length).collect();
            let data = if is_null { None } else { Some(data) };
            let mut bytes = Vec::new();
            let mut writer = Writer::new(&mut bytes);
            writer.buffer(data.as_deref());
            stat.encode(&mut writer);
            bytes.extend_from_slice(&tail);
            for body in [
                Body::copy_of(OpCode::GetData, &bytes),
                Body::copy_of(OpCode::Reconfig, &bytes),
                Body::borrowed(&bytes),
            ] {
                prop_assert_eq!(&*body.as_received(), &*bytes);
                prop_assert_eq!(body.into_data()?, (data.clone(), stat));
            }
        }

        #[test]
        fn any_bytes_are_data_or_an_error(mut bytes: Vec<u8>, length in any_length()) {
            bytes.resize(length, 7);
            let copied = Body::copy_of(OpCode::GetData, &bytes).into_data();
            prop_assert_eq!(copied.ok(), Body::borrowed(&bytes).into_data().ok());
        }
    }

    #[test]
    fn large_data_stays_in_the_memory_it_came_in() {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes);
        writer.buffer(Some(&[7; 5_000]));
        Stat::default().encode(&mut writer);
        let body = Body::copy_of(OpCode::GetData, &bytes);
        let Storage::DataFirst(memory) = &body.0 else { panic!("{body:?}") };
        let memory = memory.as_ptr();
        let data = body.into_data().unwrap().0.unwrap();
        assert_eq!((data.len(), data.as_ptr()), (5_000, memory));
    }

    #[test]
    fn a_body_is_as_large_as_its_buffer() {
        assert_eq!(size_of::<Body<'_>>(), size_of::<Buffer>());
    }

    #[test]
    fn only_a_large_reply_gives_its_memory_away() {
        for (len, is_given) in [(100, false), (5_000, true)] {
            let body = Body::copy_of(OpCode::GetChildren, &vec![7; len]);
            let memory = body.as_received().as_ptr();
            let bytes = body.into_bytes();
            assert_eq!(bytes.as_ptr() == memory, is_given, "{len}");
        }
    }
}
