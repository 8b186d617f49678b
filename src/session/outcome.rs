//! The outcomes of requests.

use crate::proto::body::Body;
use crate::proto::multi;
use crate::proto::opcode::OpCode;
use crate::session::batch::BatchReplies;
use crate::session::failure::Failure;

/// How a request ended.
#[derive(Debug)]
pub(crate) enum Outcome {
    Reply(Reply),
    /// The outcome of a batch.
    Batch(Box<BatchReplies>),
    Failed(Failure),
}

impl Outcome {
    /// Returns the reply to a multi request without operations. Such a request is never sent:
    /// ClickHouse Keeper before September 2026 logs it, stops when it applies it, and stops again
    /// at each start.
    pub(crate) fn of_empty_multi(op: OpCode) -> Self {
        Self::Reply(Reply { op, code: 0, zxid: 0, body: Body::borrowed(multi::END_MARKER) })
    }
}

/// A reply of the server, not decoded yet.
#[derive(Debug)]
pub(crate) struct Reply {
    /// The opcode of the request.
    pub(crate) op: OpCode,
    pub(crate) code: i32,
    pub(crate) zxid: i64,
    pub(crate) body: Body<'static>,
}
