//! The outcomes of requests.

use crate::proto::body::Body;
use crate::proto::code::Code;
use crate::proto::multi;
use crate::proto::opcode::OpCode;
use crate::session::batch_replies::BatchReplies;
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
    /// Returns why the request, or a part of the batch, has got no reply.
    pub(crate) fn failure(&self) -> Option<Failure> {
        match self {
            Self::Reply(_) => None,
            Self::Batch(replies) => replies.failure(),
            Self::Failed(failure) => Some(*failure),
        }
    }

    /// Returns the code of the first reply that is a refusal. `op` is the opcode of the requests.
    pub(crate) fn first_refusal(&self, op: OpCode) -> Option<Code> {
        let refusal = |code: i32, body: &Body<'_>| match code {
            0 if op == OpCode::Multi => multi::refusal_code(&body.as_received()),
            0 => None,
            code => Some(Code::from_raw(code)),
        };
        match self {
            Self::Reply(reply) => refusal(reply.code, &reply.body),
            Self::Batch(replies) => {
                replies.codes().find_map(|(code, body)| refusal(code, &Body::borrowed(body)))
            }
            Self::Failed(_) => None,
        }
    }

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
