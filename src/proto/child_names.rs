//! The names of a node's children, kept in the buffer that the reply arrived in.

use std::fmt;
use std::ops::Index;

use super::jute::{DecodeError, Reader, text};

/// The names of a node's children, as returned by `get_children`.
///
/// You can iterate over them, or convert them to a `Vec<String>` with `Vec::from`. They are stored
/// in one buffer, so 10,000 names take two allocations instead of the 10,000 of a `Vec<String>`,
/// which would take longer than the rest of the call.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::op;
///
/// let zk = zookeeper_blocking::Client::connect(connect_string)?;
/// zk.ensure_path("/jobs/resize")?;
///
/// let mut jobs = zk.call(op::GetChildren::new("/jobs"))?;
/// jobs.sort();
/// println!("{} jobs, the first is {:?}", jobs.len(), jobs.first());
/// for name in &jobs {
///     println!("{name}"); // a &str
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Default)]
pub struct ChildNames {
    /// The names. Each follows its four-byte length field, which is zeroed.
    text: String,
    spans: Vec<Span>,
}

/// The position of a name in the text. 32 bits are enough, because no reply exceeds 2 GiB.
#[derive(Clone, Copy)]
struct Span {
    start: u32,
    end: u32,
}

impl Span {
    fn new(start: usize, len: usize) -> Option<Self> {
        let end = start.checked_add(len)?;
        Some(Self { start: u32::try_from(start).ok()?, end: u32::try_from(end).ok()? })
    }

    fn name_in(self, text: &str) -> &str {
        text.get(self.start as usize..self.end as usize).unwrap_or_default()
    }

    /// The first 16 bytes of the name as a sort key. A shorter name is padded with zeros.
    fn sort_key(self, text: &str) -> u128 {
        let mut first = [0; 16];
        first.iter_mut().zip(self.name_in(text).bytes()).for_each(|(to, from)| *to = from);
        u128::from_be_bytes(first)
    }
}

impl ChildNames {
    /// Decodes a reply that begins with the names. `rest` decodes the bytes after the names.
    pub(crate) fn decode<T>(
        mut bytes: Vec<u8>,
        rest: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<(Self, T), DecodeError> {
        let mut reader = Reader::new(&bytes);
        let spans = reader.vector(LENGTH_FIELD_LEN, |reader| {
            let len = reader.length()?.unwrap_or(0);
            let start = bytes.len() - reader.remaining();
            reader.bytes(len)?;
            Span::new(start, len).ok_or_else(|| reader.error("reply of more than 4 GiB"))
        })?;
        let end = bytes.len() - reader.remaining();
        let rest = rest(&mut reader)?;
        bytes.truncate(end);
        // With the length fields zeroed, the whole buffer is text, and can be validated in one
        // pass. The count is zeroed like a length field.
        let starts = spans.iter().map(|span| span.start as usize);
        for start in std::iter::once(LENGTH_FIELD_LEN).chain(starts) {
            if let Some(length) = bytes.get_mut(start - LENGTH_FIELD_LEN..start) {
                length.fill(0);
            }
        }
        let names = match String::from_utf8(bytes) {
            Ok(text) => Self { text, spans },
            // Java servers may send text that is not valid UTF-8; see `jute::text`.
            Err(error) => {
                let bytes = error.as_bytes();
                let name = |span: &Span| bytes.get(span.start as usize..span.end as usize);
                spans.iter().map(|span| text(name(span).unwrap_or_default())).collect()
            }
        };
        Ok((names, rest))
    }

    /// Returns the number of names.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns the size of the names in memory, in bytes.
    pub(crate) fn text_len(&self) -> usize {
        self.text.len()
    }

    /// Whether there are no names.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Returns the name at `index`, or `None` if there are fewer names.
    pub fn get(&self, index: usize) -> Option<&str> {
        self.spans.get(index).map(|span| span.name_in(&self.text))
    }

    /// Returns the first name.
    pub fn first(&self) -> Option<&str> {
        self.get(0)
    }

    /// Returns the last name.
    pub fn last(&self) -> Option<&str> {
        self.iter().next_back()
    }

    /// Whether `name` is one of the names.
    pub fn contains(&self, name: &str) -> bool {
        self.iter().any(|other| other == name)
    }

    /// Returns an iterator over the names, as `&str`.
    pub fn iter(&self) -> ChildNamesIter<'_> {
        ChildNamesIter { text: &self.text, spans: self.spans.iter() }
    }

    /// Sorts the names. The server returns them in no particular order.
    pub fn sort(&mut self) {
        let Self { text, spans } = self;
        // Most names differ in their first bytes, which are compared as a number.
        let mut sorted: Vec<_> = spans.iter().map(|span| (span.sort_key(text), *span)).collect();
        sorted.sort_unstable_by(|(a, one), (b, other)| {
            a.cmp(b).then_with(|| one.name_in(text).cmp(other.name_in(text)))
        });
        spans.iter_mut().zip(sorted).for_each(|(span, (_, sorted))| *span = sorted);
    }

    /// Keeps only the names for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&str) -> bool) {
        let Self { text, spans } = self;
        spans.retain(|span| keep(span.name_in(text)));
    }
}

impl Index<usize> for ChildNames {
    type Output = str;

    /// # Panics
    /// If there is no name at `index`, as for a `Vec`.
    // Only the caller's index can be wrong here.
    #[allow(clippy::indexing_slicing)]
    fn index(&self, index: usize) -> &str {
        self.spans[index].name_in(&self.text)
    }
}

impl<S: AsRef<str>> FromIterator<S> for ChildNames {
    fn from_iter<I: IntoIterator<Item = S>>(names: I) -> Self {
        let mut all = Self::default();
        for name in names {
            let name = name.as_ref();
            let span = Span::new(all.text.len(), name.len());
            all.text.push_str(name);
            all.spans.extend(span);
        }
        all
    }
}

impl From<ChildNames> for Vec<String> {
    fn from(names: ChildNames) -> Self {
        names.iter().map(str::to_owned).collect()
    }
}

impl<'a> IntoIterator for &'a ChildNames {
    type Item = &'a str;
    type IntoIter = ChildNamesIter<'a>;

    fn into_iter(self) -> ChildNamesIter<'a> {
        self.iter()
    }
}

impl PartialEq for ChildNames {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other)
    }
}

impl Eq for ChildNames {}

impl<S: AsRef<str>> PartialEq<[S]> for ChildNames {
    fn eq(&self, other: &[S]) -> bool {
        self.iter().eq(other.iter().map(S::as_ref))
    }
}

impl<S: AsRef<str>, const N: usize> PartialEq<[S; N]> for ChildNames {
    fn eq(&self, other: &[S; N]) -> bool {
        *self == other[..]
    }
}

impl fmt::Debug for ChildNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

/// An iterator over the names in a [`ChildNames`].
#[derive(Clone)]
pub struct ChildNamesIter<'a> {
    text: &'a str,
    spans: std::slice::Iter<'a, Span>,
}

impl<'a> Iterator for ChildNamesIter<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        self.spans.next().map(|span| span.name_in(self.text))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.spans.size_hint()
    }
}

impl DoubleEndedIterator for ChildNamesIter<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.spans.next_back().map(|span| span.name_in(self.text))
    }
}

impl ExactSizeIterator for ChildNamesIter<'_> {}

impl fmt::Debug for ChildNamesIter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}

/// The size in bytes of the length field before each name, and of the count before the list.
const LENGTH_FIELD_LEN: usize = 4;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reply;
    use super::super::stat::Stat;
    use super::super::stat::tests::any_stat;
    use super::*;
    use crate::proto::jute::Writer;
    use crate::proto::tests::unhex;

    fn encode(names: &[impl AsRef<[u8]>], rest: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes);
        writer.count(names.len());
        names.iter().for_each(|name| writer.buffer(Some(name.as_ref())));
        bytes.extend_from_slice(rest);
        bytes
    }

    fn decode(bytes: Vec<u8>) -> Result<ChildNames, DecodeError> {
        ChildNames::decode(bytes, |_| Ok(())).map(|(names, ())| names)
    }

    #[test]
    fn names_stay_in_the_memory_of_the_reply() {
        let bytes = encode(&["b", "a"], &[0xff; 68]);
        let memory = bytes.as_ptr();
        let mut names = decode(bytes).unwrap();
        assert_eq!(names.text.as_ptr(), memory);
        assert_eq!(names, ["b", "a"]);
        names.sort();
        assert_eq!(names, ["a", "b"]);
        assert_eq!((&names[0], names.get(2), names.last()), ("a", None, Some("b")));
        names.retain(|name| name != "a");
        assert_eq!(format!("{names:?}"), r#"["b"]"#);
        assert!(names.contains("b") && !names.contains("a"));
        assert_eq!(Vec::from(names), ["b"]);
    }

    #[test]
    fn null_is_no_list_and_no_name() {
        assert_eq!(decode(unhex("ffffffff")).unwrap(), [""; 0]);
        assert_eq!(decode(unhex("00000001ffffffff")).unwrap(), [""]);
        assert!(decode(unhex("7fffffff00000000")).is_err());
    }

    proptest! {
        #[test]
        fn they_are_what_the_strings_of_the_reply_are(
            names in prop::collection::vec(
                prop_oneof![
                    ".{0,8}".prop_map(String::into_bytes),
                    // Its length is no ASCII character.
                    "x{120,300}".prop_map(String::into_bytes),
                    // Halves of a pair, and bytes that are no text at all.
                    Just(b"\xed\xa0\xbd\xed\xb8\x80".to_vec()),
                    any::<Vec<u8>>(),
                ],
                0..8,
            ),
            stat in any_stat(),
        ) {
            let mut rest = Vec::new();
            stat.encode(&mut Writer::new(&mut rest));
            let bytes = encode(&names, &rest);
            let strings = reply::decode_strings(&mut Reader::new(&bytes))?;
            let (decoded, after) = ChildNames::decode(bytes, Stat::decode)?;
            prop_assert_eq!(&decoded, &strings[..]);
            prop_assert_eq!(decoded.len(), names.len());
            prop_assert_eq!(after, stat);
            prop_assert_eq!(strings.iter().collect::<ChildNames>(), decoded);
        }

        #[test]
        fn they_are_sorted_like_strings(mut names in prop::collection::vec("[a\\x00é]{0,20}", 0..20)) {
            let mut sorted: ChildNames = names.iter().collect();
            sorted.sort();
            names.sort();
            prop_assert_eq!(sorted, names.iter().collect::<ChildNames>());
        }

        #[test]
        fn any_bytes_are_names_or_an_error(bytes: Vec<u8>) {
            let strings = reply::decode_strings(&mut Reader::new(&bytes));
            prop_assert_eq!(decode(bytes).map(Vec::from), strings);
        }
    }

    #[test]
    fn other_names_are_not_equal() {
        let names = ChildNames::from_iter(["a", "b"]);
        assert_ne!(names, ChildNames::from_iter(["a", "c"]));
        assert_ne!(names, ["b", "a"]);
    }

    #[test]
    fn first_name_and_size_can_be_asked() {
        let some = ChildNames::from_iter(["bc", "a"]);
        let none = ChildNames::default();
        assert_eq!((some.first(), some.is_empty(), some.text_len()), (Some("bc"), false, 3));
        assert_eq!((none.first(), none.is_empty(), none.text_len()), (None, true, 0));
    }

    #[test]
    fn names_are_not_copied_although_a_length_is_no_text() {
        let bytes = encode(&["x".repeat(200)], &[]);
        let memory = bytes.as_ptr();
        assert_eq!(decode(bytes).unwrap().text.as_ptr(), memory);
    }
}
