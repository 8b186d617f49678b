//! Requests that were queued together, whose replies are reported together.
//!
//! The server knows nothing of batches: each request has its own xid and gets its own reply. The
//! replies are collected here in one buffer until the last reply has arrived. So a batch costs one
//! hand-off to the IO thread and one back, however many requests it contains. The data of a large
//! node gets memory of its own instead, which the caller takes over without a further copy.

use crate::proto::body::Body;
use crate::proto::buffer::Buffer;
use crate::proto::opcode::OpCode;
use crate::session::failure::Failure;

/// The outcomes of the requests of one batch.
#[derive(Debug, Default)]
pub(crate) struct BatchReplies {
    replies: Vec<StoredReply>,
    bodies: Buffer,
    /// The bodies that are not in `bodies`, each with the index of its reply.
    large_bodies: Vec<(usize, Body<'static>)>,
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
    pub(crate) fn push(&mut self, op: OpCode, code: i32, zxid: i64, body: &[u8]) {
        if op == OpCode::GetData && Buffer::is_large(body) {
            self.large_bodies.push((self.replies.len(), Body::copy_of(op, body)));
        } else {
            self.bodies.extend_from_slice(body);
        }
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

    /// Returns the code and the body of each reply. The body of a large node is left out.
    pub(crate) fn codes(&self) -> impl Iterator<Item = (i32, &[u8])> {
        let replies = with_bodies(&self.replies, &self.bodies);
        replies.filter_map(|(reply, body)| Some((*reply.result.as_ref().ok()?, body)))
    }

    /// Takes the outcome of each request, in order. The iterator is endless: requests that were
    /// never sent have failed too.
    pub(crate) fn take_each(&mut self) -> impl Iterator<Item = BatchOutcome<'_>> {
        let mut large_bodies = self.large_bodies.drain(..).peekable();
        let replies = with_bodies(&self.replies, &self.bodies).enumerate();
        let answered = replies.map(move |(index, (reply, body))| {
            let large_body = large_bodies.next_if(|(of, _)| *of == index);
            let body = large_body.map_or_else(|| Body::borrowed(body), |(_, body)| body);
            match &reply.result {
                Ok(code) => BatchOutcome::Reply { code: *code, zxid: reply.zxid, body },
                Err(failure) => BatchOutcome::Failed(**failure),
            }
        });
        let failure = self.failure.unwrap_or(Failure::Closed { sent: true });
        answered.chain(std::iter::repeat_with(move || BatchOutcome::Failed(failure)))
    }
}

/// Pairs each reply with its part of `bodies`.
fn with_bodies<'a>(
    replies: &'a [StoredReply],
    bodies: &'a [u8],
) -> impl Iterator<Item = (&'a StoredReply, &'a [u8])> {
    let mut start = 0;
    replies.iter().map(move |reply| {
        let from = std::mem::replace(&mut start, reply.end);
        (reply, bodies.get(from..reply.end).unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gets_its_own_answer_and_the_rest_the_failure() {
        let mut answers = BatchReplies::with_capacity(2);
        answers.push(OpCode::GetData, 0, 5, b"one");
        answers.push(OpCode::GetData, -101, 6, b"");
        let large = Failure::TooLarge { len: 9, limit: 8 };
        answers.push_failed(large);
        answers.push(OpCode::GetData, 0, 7, b"four");
        let lost = Failure::ConnectionLoss { sent: true };
        answers.fail(lost);
        let ended = answers.take_each().take(6).map(|ended| match ended {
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

    #[test]
    fn large_nodes_keep_their_places_and_stay_out_of_the_shared_buffer() {
        let bodies = [vec![1; 10], vec![2; 50_000], vec![3; 9_000], vec![4; 10], vec![5; 9_000]];
        let mut answers = BatchReplies::default();
        bodies.iter().for_each(|body| answers.push(OpCode::GetData, 0, 1, body));
        assert_eq!(answers.bodies.len(), 20);
        for (expected, ended) in bodies.iter().zip(answers.take_each()) {
            let BatchOutcome::Reply { body, .. } = ended else { panic!("{ended:?}") };
            assert!(*body.as_received() == **expected);
        }
    }
}
