//! Rewrites or drops the reply to a request that a fault has hit.

use crate::proto::code::Code;
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::header::ReplyHeader;
use crate::proto::jute::{Reader, Writer};
use crate::proto::merged::Results;
use crate::proto::multi::END_MARKER;
use crate::proto::opcode::OpCode;

#[derive(Debug)]
pub(super) enum ReplyFault {
    Lose,
    /// The ensemble has refused a whole transaction. Rewrite the reply so that one operation fails.
    FailTransaction {
        index: usize,
        count: usize,
        code: Code,
    },
    /// For each merged read, its opcode and the error code to inject. `None` keeps the real result.
    FailReads(Vec<(OpCode, Option<Code>)>),
}

/// Returns the xid of a request or a reply, from a frame with its length prefix.
pub(super) fn xid_of_frame(frame: &[u8]) -> Option<i32> {
    Reader::new(frame.get(4..)?).i32().ok()
}

impl ReplyFault {
    /// Returns the frame that the client gets in place of `reply`, if it gets any.
    pub(super) fn apply(&self, reply: Vec<u8>) -> Option<Vec<u8>> {
        let changed = match self {
            Self::Lose => return None,
            &Self::FailTransaction { index, count, code } => rewrite_results(&reply, |out, _| {
                (0..index).for_each(|_| write_error_result(out, 0));
                write_error_result(out, code.raw());
                (index + 1..count)
                    .for_each(|_| write_error_result(out, Code::RuntimeInconsistency.raw()));
                Some(())
            }),
            Self::FailReads(reads) => rewrite_results(&reply, |out, body| {
                let mut results = Results::new(body, reads.len()).ok()?;
                for &(op, refusal) in reads {
                    let (err, result) = results.next(op).ok()?;
                    match refusal.map_or(err, Code::raw) {
                        0 => {
                            write_result_header(out, op.raw(), 0);
                            out.extend_from_slice(result);
                        }
                        err => write_error_result(out, err),
                    }
                }
                Some(())
            }),
        };
        // A reply without results already fails all reads, so it stays unchanged.
        Some(changed.unwrap_or(reply))
    }
}

/// Builds a multi reply with the xid and zxid of `reply`. `write` gets the body of `reply`, and
/// writes the new results.
fn rewrite_results(
    reply: &[u8],
    write: impl FnOnce(&mut Vec<u8>, &[u8]) -> Option<()>,
) -> Option<Vec<u8>> {
    let mut r = Reader::new(reply.get(4..)?);
    let header = ReplyHeader::decode(&mut r).ok()?;
    let mut out = Vec::new();
    let start = begin_frame(&mut out);
    ReplyHeader { err: 0, ..header }.encode(&mut Writer::new(&mut out));
    write(&mut out, r.rest())?;
    out.extend_from_slice(END_MARKER);
    end_frame(&mut out, start);
    Some(out)
}

fn write_result_header(out: &mut Vec<u8>, op: i32, err: i32) {
    let mut w = Writer::new(out);
    w.i32(op);
    w.bool(false);
    w.i32(err);
}

fn write_error_result(out: &mut Vec<u8>, err: i32) {
    write_result_header(out, -1, err);
    Writer::new(out).i32(err);
}
