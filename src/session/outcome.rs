//! The outcomes of requests.

use crate::proto::body::Body;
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

/// A reply of the server, not decoded yet.
#[derive(Debug)]
pub(crate) struct Reply {
    /// The opcode of the request.
    pub(crate) op: OpCode,
    pub(crate) code: i32,
    pub(crate) zxid: i64,
    pub(crate) body: Body<'static>,
}
