//! Curator's format of a queue's node: one item, or several that were put together.
//!
//! ```text
//! 00 01 00 01   01 00 00 00 05 h e l l o   01 …   02
//! └ version ┘   └ item, length, its bytes ┘       └ end
//! ```
//!
//! Source: Curator `ItemSerializer`.

/// Packs the items.
pub(crate) fn pack<I: AsRef<[u8]>>(items: &[I]) -> Vec<u8> {
    let len: usize = items.iter().map(|item| 5 + item.as_ref().len()).sum();
    let mut packed = Vec::with_capacity(5 + len);
    packed.extend(FORMAT_VERSION.to_be_bytes());
    for item in items.iter().map(AsRef::as_ref) {
        packed.push(ITEM_TAG);
        // An item whose length does not fit is far larger than the servers accept, and refused
        // before it is sent.
        packed.extend(u32::try_from(item.len()).unwrap_or(u32::MAX).to_be_bytes());
        packed.extend(item);
    }
    packed.push(END_TAG);
    packed
}

/// Returns the packed items, or `None` if the bytes are not in this format. Bytes after the end are
/// ignored, as in Curator.
pub(crate) fn unpack(packed: &[u8]) -> Option<Vec<&[u8]>> {
    let (version, mut rest) = packed.split_first_chunk()?;
    if u32::from_be_bytes(*version) != FORMAT_VERSION {
        return None;
    }
    let mut items = Vec::new();
    loop {
        let (tag, after) = rest.split_first()?;
        match *tag {
            END_TAG => return Some(items),
            ITEM_TAG => {}
            _ => return None,
        }
        let (len, after) = after.split_first_chunk()?;
        let (item, after) = after.split_at_checked(u32::from_be_bytes(*len) as usize)?;
        items.push(item);
        rest = after;
    }
}

const FORMAT_VERSION: u32 = 0x0001_0001;
const ITEM_TAG: u8 = 1;
const END_TAG: u8 = 2;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn items_are_packed_as_curator_packs_them() {
        let packed = pack(&["hi", ""]);
        assert_eq!(packed, b"\0\x01\0\x01\x01\0\0\0\x02hi\x01\0\0\0\0\x02");
        assert_eq!(unpack(&packed), Some(vec![&b"hi"[..], b""]));
        assert_eq!(unpack(b"\0\x01\0\x01\x02"), Some(vec![]));
        assert_eq!(unpack(b"\0\x01\0\x01\x02and more"), Some(vec![]));
    }

    #[test]
    fn other_formats_are_not_unpacked() {
        for bytes in [
            &b""[..],
            b"hello",
            b"\0\x01\0\x02\x02",
            b"\0\x01\0\x01",
            b"\0\x01\0\x01\x03",
            b"\0\x01\0\x01\x01\0\0\0\x03hi\x02",
            b"\0\x01\0\x01\x01\xff\xff\xff\xffhi\x02",
        ] {
            assert_eq!(unpack(bytes), None, "{bytes:?}");
        }
    }

    proptest! {
        #[test]
        fn what_is_packed_is_unpacked_and_nothing_panics(
            items in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..20), 0..5),
            cut in any::<prop::sample::Index>(),
        ) {
            let packed = pack(&items);
            let unpacked = unpack(&packed).unwrap();
            prop_assert!(unpacked.iter().eq(items.iter()));
            prop_assert_eq!(unpack(&packed[..cut.index(packed.len())]), None);
        }
    }
}
