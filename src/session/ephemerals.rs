//! Warns before a session has too many ephemeral nodes.
//!
//! Since 3.6, a server writes all ephemeral paths of a session into the log record that ends it. A
//! server with a record above its `jute.maxbuffer` does not start again (ZOOKEEPER-4306).
//!
//! The client does not know which of its nodes still exist. So it only adds up the paths that it
//! creates, and asks the server for the real size whenever the sum has grown by an eighth of the
//! limit.

use crate::proto::frame::REQUEST_BODY_OFFSET;
use crate::proto::jute::{DecodeError, Reader};
use crate::proto::opcode::OpCode;
use crate::session::merge::outgoing::split_frame;

/// The ephemeral paths of one session.
#[derive(Debug, Default)]
pub(crate) struct Ephemerals {
    /// The bytes that were added since the server was last asked.
    added_bytes: usize,
    has_warned: bool,
}

impl Ephemerals {
    /// Adds the ephemeral paths that these requests create. Returns true if the client should then
    /// ask the server for the real total size.
    #[inline]
    pub(crate) fn add_created_paths(
        &mut self,
        op: OpCode,
        mut frames: &[u8],
        limit: usize,
    ) -> bool {
        if !matches!(op, OpCode::Create | OpCode::Create2 | OpCode::Multi) || self.has_warned {
            return false;
        }
        while !frames.is_empty() {
            let (frame, rest) = split_frame(frames);
            frames = rest;
            let mut body = Reader::new(frame.get(REQUEST_BODY_OFFSET..).unwrap_or_default());
            let added =
                if op == OpCode::Multi { bytes_of_multi(body) } else { bytes_of_create(&mut body) };
            self.added_bytes += added.unwrap_or(0);
        }
        let is_due = self.added_bytes > limit / 8;
        if is_due {
            self.added_bytes = 0;
        }
        is_due
    }

    /// Returns whether to warn, given that the server's list of the paths has `len` bytes. Returns
    /// true only once.
    pub(crate) fn should_warn(&mut self, len: usize, limit: usize) -> bool {
        len > limit / 2 && !std::mem::replace(&mut self.has_warned, true)
    }
}

/// Decodes a create request, and returns how many bytes it adds to the list of ephemeral paths.
fn bytes_of_create(r: &mut Reader<'_>) -> Result<usize, DecodeError> {
    let path = r.buffer()?.unwrap_or_default();
    r.buffer()?;
    for _ in 0..r.length()?.unwrap_or(0) {
        _ = (r.i32()?, r.buffer()?, r.buffer()?);
    }
    Ok(match r.i32()? {
        EPHEMERAL => 4 + path.len(),
        EPHEMERAL_SEQUENTIAL => 14 + path.len(),
        _ => 0,
    })
}

fn bytes_of_multi(mut r: Reader<'_>) -> Result<usize, DecodeError> {
    let mut added = 0;
    loop {
        let op = r.i32()?;
        let _done = r.bool()?;
        let _err = r.i32()?;
        match OpCode::from_raw(op) {
            Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer) => {
                added += bytes_of_create(&mut r)?;
            }
            Some(OpCode::CreateTtl) => _ = (bytes_of_create(&mut r)?, r.i64()?),
            Some(OpCode::SetData) => _ = (r.buffer()?, r.buffer()?, r.i32()?),
            Some(OpCode::Check | OpCode::Delete) => _ = (r.buffer()?, r.i32()?),
            _ => return Ok(added),
        }
    }
}

/// The flags of a create.
const EPHEMERAL: i32 = 1;
const EPHEMERAL_SEQUENTIAL: i32 = 3;
