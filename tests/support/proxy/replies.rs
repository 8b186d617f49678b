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
                *reply = Out::new().i32(seen.xid).i64(seen.zxid).i32(seen.err).framed();
                seen.bytes = reply.len();
            }
            _ => {}
        }
    }
}
