//! Changes of replies, by which the proxy imitates a server that a test cannot start.

use super::super::wire::{Out, code, op};
use super::{Kind, Seen};

#[derive(Debug, Default)]
pub(super) struct ReplyChanges {
    pub(super) lags_syncs: bool,
    pub(super) multi_read_limits: Option<MultiReadLimits>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct MultiReadLimits {
    pub(super) max_reads: usize,
    pub(super) max_bytes: usize,
}

impl ReplyChanges {
    /// Changes a reply, which begins with its length, and the proxy's record of it.
    pub(super) fn apply(&self, seen: &mut Seen, reply: &mut Vec<u8>) {
        match (seen.kind, self.multi_read_limits) {
            (Kind::Op(op::SYNC), _) if self.lags_syncs => {
                seen.zxid -= 1;
                // Behind the length and the xid.
                reply[8..16].copy_from_slice(&seen.zxid.to_be_bytes());
            }
            (Kind::Merged { data, children }, Some(MultiReadLimits { max_reads, max_bytes }))
                if data + children > max_reads || reply.len() > max_bytes =>
            {
                seen.err = code::BAD_ARGUMENTS;
                // Behind the header, Apache sends what it has collected up to the limit in bytes.
                let body_end = if data + children > max_reads { 0 } else { max_bytes };
                let body = reply.get(HEADER_END..body_end).unwrap_or_default();
                let header = Out::new().i32(seen.xid).i64(seen.zxid).i32(seen.err).framed();
                *reply = [&header, body].concat();
                let len = u32::try_from(reply.len() - 4).expect("shorter than before");
                reply[..4].copy_from_slice(&len.to_be_bytes());
                seen.bytes = reply.len();
            }
            _ => {}
        }
    }
}

/// Where the body of a reply begins: behind its length, xid, zxid and error code.
const HEADER_END: usize = 20;
