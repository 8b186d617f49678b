//! The entries of a connection's queue of responses.

use crate::server::reply::ReplyFrame;

/// The bytes added to the size of each queued request, so that empty requests count too.
pub(super) const REQUEST_OVERHEAD_BYTES: usize = 64;

/// What the member sends or does when a request reaches the head of the queue.
pub(super) enum Response {
    Reply(ReplyFrame),
    Frame(Vec<u8>),
    /// A request to answer from the member's database.
    PendingRead(Vec<u8>),
    Close,
    /// The place of a response that the leader has not decided yet, with the size of its request.
    Pending(usize),
    Nothing,
}

impl Response {
    pub(super) fn queued_size(&self) -> usize {
        match self {
            Self::Reply(reply) => REQUEST_OVERHEAD_BYTES + reply.len(),
            Self::Frame(bytes) | Self::PendingRead(bytes) => REQUEST_OVERHEAD_BYTES + bytes.len(),
            Self::Close | Self::Nothing => REQUEST_OVERHEAD_BYTES,
            Self::Pending(size) => *size,
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        matches!(self, Self::Pending(_))
    }
}
