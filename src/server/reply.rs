//! Builds the frames of replies.

use crate::proto::code::Code;
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::header::ReplyHeader;
use crate::proto::jute::{Writer, patch_i32};

/// A reply without its zxid. `finish` adds the member's last zxid when the reply is sent.
pub(super) struct ReplyFrame(Vec<u8>);

impl ReplyFrame {
    /// If `body` fails, the reply has that error code, and keeps the bytes that `body` has written.
    pub(super) fn new(xid: i32, body: impl FnOnce(&mut Vec<u8>) -> Result<(), Code>) -> Self {
        let mut frame = Self::begin(xid, Code::Ok, 128);
        if let Err(code) = body(&mut frame) {
            // The error code follows the length, the xid and the zxid.
            patch_i32(&mut frame, 16, code.raw());
        }
        Self(frame)
    }

    pub(super) fn empty(xid: i32, code: Code) -> Self {
        Self(Self::begin(xid, code, 4 + ReplyHeader::LEN))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn finish(mut self, zxid: i64) -> Vec<u8> {
        if let Some(field) = self.0.get_mut(8..16) {
            field.copy_from_slice(&zxid.to_be_bytes());
        }
        end_frame(&mut self.0, 0);
        self.0
    }

    fn begin(xid: i32, code: Code, capacity: usize) -> Vec<u8> {
        let mut frame = Vec::with_capacity(capacity);
        begin_frame(&mut frame);
        ReplyHeader { xid, zxid: 0, err: code.raw() }.encode(&mut Writer::new(&mut frame));
        frame
    }
}

/// Writes the header that precedes each successful result in a multi's reply.
pub(super) fn write_multi_result_header(w: &mut Writer<'_>, opcode: i32) {
    write_multi_header(w, opcode, false, 0);
}

/// Writes one error result, with its header, into a multi's reply.
pub(super) fn write_multi_error(w: &mut Writer<'_>, code: Code) {
    write_multi_header(w, -1, false, code.raw());
    w.i32(code.raw());
}

pub(super) fn write_multi_end(w: &mut Writer<'_>) {
    write_multi_header(w, -1, true, -1);
}

fn write_multi_header(w: &mut Writer<'_>, opcode: i32, done: bool, err: i32) {
    w.i32(opcode);
    w.bool(done);
    w.i32(err);
}
