//! Merges the reads of several callers into one multi_read.
//!
//! ```text
//! get_data     len xid  4 [path watch]
//! multi_read   len xid 22 { 4 false -1 [path watch] } { 8 false -1 [path watch] } end
//! its reply    header     { 4 false  0 [data stat] }  { -1 false code [code] }    end
//! ```
//!
//! A read and its result are encoded the same way inside a multi_read as on their own. So reads are
//! merged, and the reply is split, without decoding the records.
//!
//! Source: `MultiOperationRecord.java`, `MultiResponse.java`; `FinalRequestProcessor.java` answers
//! each read as if it were alone.

use super::frame::{REQUEST_BODY_OFFSET, begin_frame, end_frame};
use super::header::append_request_header;
use super::jute::{DecodeError, Reader};
use super::multi::{END_MARKER, MultiWriter, NO_OPCODE};
use super::opcode::OpCode;
use super::stat::Stat;

/// Whether a request can be merged with others: it reads data or children, and sets no watch.
pub(crate) fn is_plain_read(op: OpCode, frame: &[u8]) -> bool {
    matches!(op, OpCode::GetData | OpCode::GetChildren) && frame.last() == Some(&0)
}

/// Returns the path of an encoded read.
#[inline]
pub(crate) fn path_of(read: &[u8]) -> &[u8] {
    read.get(REQUEST_BODY_OFFSET + 4..read.len().saturating_sub(1)).unwrap_or_default()
}

/// Merges `read` into the last frame of `out`, which begins at `start`. That frame is either a
/// plain read or already a multi_read.
pub(crate) fn merge(out: &mut Vec<u8>, start: usize, read: &[u8]) {
    if opcode_of(out.get(start..).unwrap_or_default()) == Some(OpCode::MultiRead) {
        out.truncate(out.len() - END_MARKER.len());
    } else {
        let first = out.split_off(start);
        out.extend_from_slice(first.get(..REQUEST_BODY_OFFSET).unwrap_or_default());
        super::frame::set_op(out.get_mut(start..).unwrap_or_default(), OpCode::MultiRead);
        append_record(out, &first);
    }
    append_record(out, read);
    MultiWriter::new(out).finish();
    end_frame(out, start);
}

/// Whether the multi_read at `out[start..]` ends with a read equal to `read`. False if the frame
/// there is not a multi_read.
#[inline]
pub(crate) fn ends_with(out: &[u8], start: usize, read: &[u8]) -> bool {
    let frame = out.get(start..).unwrap_or_default();
    if opcode_of(frame) != Some(OpCode::MultiRead) {
        return false;
    }
    let Some(op) = opcode_of(read) else { return false };
    let record = read.get(REQUEST_BODY_OFFSET..).unwrap_or_default();
    let before = frame.strip_suffix(END_MARKER).and_then(|records| records.strip_suffix(record));
    // Check for the header that precedes each record in a multi_read. That header cannot be part of
    // a longer path, because a path is UTF-8 and has no byte 0xff.
    let before = before.and_then(|before| before.strip_suffix(&[0, 0xff, 0xff, 0xff, 0xff]));
    before.is_some_and(|before| before.ends_with(&op.raw().to_be_bytes()))
}

/// Appends the record of a read.
fn append_record(out: &mut Vec<u8>, read: &[u8]) {
    let Some(op) = opcode_of(read) else { return };
    MultiWriter::new(out).op(op);
    out.extend_from_slice(read.get(REQUEST_BODY_OFFSET..).unwrap_or_default());
}

/// Returns the frames that were merged into `frame`, each with the xid 0.
pub(crate) fn separate(frame: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let mut rest = Reader::new(frame.get(REQUEST_BODY_OFFSET..).unwrap_or_default());
    std::iter::from_fn(move || {
        let op = OpCode::from_raw(rest.i32().ok()?)?;
        rest.bytes(END_MARKER.len() - 4).ok()?;
        let record = rest.rest();
        rest.buffer().ok()?;
        rest.bool().ok()?;
        let record = record.get(..record.len() - rest.remaining())?;
        let mut single = Vec::with_capacity(REQUEST_BODY_OFFSET + record.len());
        let start = begin_frame(&mut single);
        append_request_header(&mut single, 0, op);
        single.extend_from_slice(record);
        end_frame(&mut single, start);
        Some(single)
    })
}

fn opcode_of(frame: &[u8]) -> Option<OpCode> {
    OpCode::from_raw(Reader::new(frame.get(REQUEST_BODY_OFFSET - 4..)?).i32().ok()?)
}

/// The results in the reply to merged reads, one after the other.
#[derive(Debug)]
pub(crate) struct Results<'a>(Reader<'a>);

impl<'a> Results<'a> {
    /// Checks that `body` consists of `count` results, so that no result of a broken reply is used.
    pub(crate) fn new(body: &'a [u8], count: usize) -> Result<Self, DecodeError> {
        let mut rest = Self(Reader::new(body));
        for _ in 0..count {
            rest.next_matching(|_| true)?;
        }
        let header = rest.0.clone();
        rest.0.i32()?;
        let is_end = rest.0.bool()?;
        if !is_end {
            return Err(header.error("more results than reads"));
        }
        Ok(Self(Reader::new(body)))
    }

    /// Returns the error code and the body of the next result. `op` is the opcode of the read that
    /// it answers.
    pub(crate) fn next(&mut self, op: OpCode) -> Result<(i32, &'a [u8]), DecodeError> {
        self.next_matching(|kind| kind == op)
    }

    fn next_matching(
        &mut self,
        fits: impl Fn(OpCode) -> bool,
    ) -> Result<(i32, &'a [u8]), DecodeError> {
        let r = &mut self.0;
        let header = r.clone();
        let kind = r.i32()?;
        let done = r.bool()?;
        let err = r.i32()?;
        let body = r.rest();
        match OpCode::from_raw(kind).filter(|op| !done && fits(*op)) {
            None if kind == NO_OPCODE && !done => return Ok((r.i32()?, &[])),
            // ClickHouse Keeper reports a failed read this way.
            Some(OpCode::GetData | OpCode::GetChildren) if err != 0 => return Ok((err, &[])),
            Some(OpCode::GetData) => {
                r.buffer()?;
                r.bytes(Stat::LEN)?;
            }
            Some(OpCode::GetChildren) => {
                for _ in 0..r.length()?.unwrap_or(0) {
                    r.buffer()?;
                }
            }
            _ => return Err(header.error("another result than that of the read")),
        }
        Ok((0, body.get(..body.len() - r.remaining()).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::frame;
    use super::super::jute::Writer;
    use super::super::multi::{self, MultiResult};
    use super::super::stat::tests::any_stat;
    use super::*;

    fn read(op: OpCode, path: &str) -> Vec<u8> {
        let mut out = Vec::new();
        frame::append_request(&mut out, op, |out| {
            let mut w = Writer::new(out);
            w.string(path);
            w.bool(false);
        });
        out
    }

    fn any_read() -> impl Strategy<Value = Vec<u8>> {
        let op = prop_oneof![Just(OpCode::GetData), Just(OpCode::GetChildren)];
        (op, "/[a-zä]{0,40}").prop_map(|(op, path)| read(op, &path))
    }

    fn any_result() -> impl Strategy<Value = MultiResult> {
        prop_oneof![
            (proptest::option::of(any::<Vec<u8>>()), any_stat())
                .prop_map(|(data, stat)| MultiResult::Data(data, stat)),
            proptest::collection::vec("[a-zä]{0,9}", 0..9).prop_map(MultiResult::Children),
            (-125..0).prop_map(MultiResult::Error),
        ]
    }

    proptest! {
        #[test]
        fn merged_reads_come_apart_as_they_were(
            before: Vec<u8>,
            reads in proptest::collection::vec(any_read(), 2..9),
        ) {
            let mut out = before.clone();
            out.extend_from_slice(&reads[0]);
            for read in &reads[1..] {
                merge(&mut out, before.len(), read);
                prop_assert!(ends_with(&out, before.len(), read));
            }
            for read in &reads {
                let is_last = read == &reads[reads.len() - 1];
                prop_assert_eq!(ends_with(&out, before.len(), read), is_last);
            }
            prop_assert_eq!(&out[..before.len()], &*before);
            let merged = &out[before.len()..];
            let len = i32::try_from(merged.len() - 4).unwrap();
            prop_assert_eq!(&merged[..4], &len.to_be_bytes());
            prop_assert_eq!(separate(merged).collect::<Vec<_>>(), reads);
        }

        #[test]
        fn each_read_gets_its_own_result(
            results in proptest::collection::vec(any_result(), 0..9),
            tail: Vec<u8>,
        ) {
            let mut body = multi::tests::encode(&results, OpCode::Create2);
            body.extend_from_slice(&tail);
            let mut given = Results::new(&body, results.len())?;
            for result in results {
                match result {
                    MultiResult::Data(data, stat) => {
                        let (code, body) = given.next(OpCode::GetData)?;
                        prop_assert_eq!(code, 0);
                        let (own, own_stat) = super::super::reply::decode_data(body)?;
                        prop_assert_eq!((own, own_stat), (data.as_deref(), stat));
                        prop_assert_eq!(body.len(), 4 + data.map_or(0, |d| d.len()) + Stat::LEN);
                    }
                    MultiResult::Children(names) => {
                        let (code, body) = given.next(OpCode::GetChildren)?;
                        prop_assert_eq!(code, 0);
                        prop_assert_eq!(super::super::reply::decode_children(body)?, names);
                    }
                    MultiResult::Error(code) => {
                        prop_assert_eq!(given.next(OpCode::GetData)?, (code, &[][..]));
                    }
                    _ => unreachable!(),
                }
            }
        }

        #[test]
        fn any_bytes_are_results_or_an_error(body: Vec<u8>, count in 0..3_usize) {
            if let Ok(mut results) = Results::new(&body, count) {
                while results.next(OpCode::GetChildren).is_ok() {}
            }
            separate(&body).count();
        }
    }

    #[test]
    fn results_of_other_reads_too_few_and_too_many_are_errors() {
        let one = MultiResult::Children(vec!["a".into()]);
        let body = multi::tests::encode(&[one.clone(), one], OpCode::Create2);
        assert!(Results::new(&body, 2).unwrap().next(OpCode::GetData).is_err());
        assert!(Results::new(&body, 3).is_err());
        assert!(Results::new(&body, 1).is_err());
    }

    #[test]
    fn what_sets_a_watch_or_reads_something_else_is_not_merged() {
        let plain = read(OpCode::GetData, "/a");
        assert!(is_plain_read(OpCode::GetData, &plain));
        assert!(!is_plain_read(OpCode::Exists, &plain));
        let watching = [&plain[..plain.len() - 1], &[1]].concat();
        assert!(!is_plain_read(OpCode::GetData, &watching));
    }

    #[test]
    fn header_that_does_not_fit_is_an_error_although_the_rest_can_be_read() {
        let encode = |result| multi::tests::encode(&[result], OpCode::Create2);
        let mut data = encode(MultiResult::Data(Some(Vec::new()), Stat::default()));
        assert!(Results::new(&data, 1).unwrap().next(OpCode::GetChildren).is_err());
        // The flag that ends the list.
        data[4] = 1;
        assert!(Results::new(&data, 1).is_err());
        assert!(Results::new(&encode(MultiResult::Error(-101)), 0).is_err());
    }
}
