//! Requests that were queued together, whose replies are reported together.
//!
//! The server knows nothing of batches: each request has its own xid and gets its own reply. The
//! replies are collected here in one buffer until the last reply has arrived. So a batch costs one
//! hand-off to the IO thread and one back, however many requests it contains.

use crate::proto::body::Body;
use crate::proto::buffer::Buffer;
use crate::session::failure::Failure;

/// The outcomes of the requests of one batch.
#[derive(Debug, Default)]
pub(crate) struct BatchReplies {
    replies: Vec<StoredReply>,
    bodies: Buffer,
    /// Why the remaining requests got no reply.
    failure: Option<Failure>,
}

#[derive(Debug)]
struct StoredReply {
    zxid: i64,
    result: Result<i32, Box<Failure>>,
    /// The offset in `bodies` at which this reply ends. The reply starts where the previous reply
    /// ends.
    end: usize,
}

/// The outcome of one request of a batch.
#[derive(Debug)]
pub(crate) enum BatchOutcome<'a> {
    Reply { code: i32, zxid: i64, body: Body<'a> },
    Failed(Failure),
}

impl BatchReplies {
    pub(crate) fn with_capacity(requests: usize) -> Self {
        Self { replies: Vec::with_capacity(requests), ..Self::default() }
    }

    /// Adds the reply to the next request.
    pub(crate) fn push(&mut self, code: i32, zxid: i64, body: &[u8]) {
        self.bodies.extend_from_slice(body);
        self.replies.push(StoredReply { zxid, result: Ok(code), end: self.bodies.len() });
    }

    /// Records that the next request was answered, but that its reply is unusable.
    pub(crate) fn push_failed(&mut self, failure: Failure) {
        let result = Err(Box::new(failure));
        self.replies.push(StoredReply { zxid: 0, result, end: self.bodies.len() });
    }

    pub(crate) fn len(&self) -> usize {
        self.replies.len()
    }

    /// Returns why the last requests have got no reply, if they have got none.
    pub(crate) fn failure(&self) -> Option<Failure> {
        self.failure
    }

    /// Records that the remaining requests get no reply.
    pub(crate) fn fail(&mut self, failure: Failure) {
        self.failure = Some(failure);
    }

    /// Returns the outcome of each request, in order. The iterator is endless: requests that were
    /// never sent have failed too.
    pub(crate) fn each(&self) -> impl Iterator<Item = BatchOutcome<'_>> {
        let mut start = 0;
        let answered = self.replies.iter().map(move |answered| {
            let from = std::mem::replace(&mut start, answered.end);
            match &answered.result {
                Ok(code) => BatchOutcome::Reply {
                    code: *code,
                    zxid: answered.zxid,
                    body: Body::borrowed(self.bodies.get(from..answered.end).unwrap_or_default()),
                },
                Err(failure) => BatchOutcome::Failed(**failure),
            }
        });
        let failure = self.failure.unwrap_or(Failure::Closed { sent: true });
        answered.chain(std::iter::repeat_with(move || BatchOutcome::Failed(failure)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gets_its_own_answer_and_the_rest_the_failure() {
        let mut answers = BatchReplies::with_capacity(2);
        answers.push(0, 5, b"one");
        answers.push(-101, 6, b"");
        let large = Failure::TooLarge { len: 9, limit: 8 };
        answers.push_failed(large);
        answers.push(0, 7, b"four");
        let lost = Failure::ConnectionLoss { sent: true };
        answers.fail(lost);
        let ended = answers.each().take(6).map(|ended| match ended {
            BatchOutcome::Reply { code, zxid, body } => {
                Ok((code, zxid, body.as_received().into_owned()))
            }
            BatchOutcome::Failed(failure) => Err(failure),
        });
        assert_eq!(
            ended.collect::<Vec<_>>(),
            [
                Ok((0, 5, b"one".to_vec())),
                Ok((-101, 6, vec![])),
                Err(large),
                Ok((0, 7, b"four".to_vec())),
                Err(lost),
                Err(lost),
            ]
        );
    }
}
