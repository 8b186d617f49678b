//! Submitting many operations at once.
//!
//! Submitted one by one, each request costs a slot for its reply, an entry in the queue and a check
//! whether the IO thread is asleep. Submitted together, the requests share all of that, and the
//! clock is read only once; see [`Client::submit_all`].

use std::collections::VecDeque;
use std::fmt;
use std::mem;
use std::sync::Arc;
use std::time::Instant;
use std::vec;

use crate::client::call::outcome::failure_to_error;
use crate::client::call::pending::{WaitOutcome, discard_outcome, wait};
use crate::client::call::read::Read;
use crate::client::call::submit::{Admission, check_len};
use crate::client::call::unread_writes::report_unread_failure;
use crate::client::call::{Call, CallLabel, CallProgress};
use crate::client::op::sealed::{Answer, Encode};
use crate::client::op::{self, Encoded, Operation};
use crate::client::{Client, Scope};
use crate::error::{At, Error, Result};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::slot::{Slot, WaitPolicy};
use crate::io::handoff::waiters::TaskRef;
use crate::io::monitor::dispatch::RequestReport;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;
use crate::session::batch_replies::BatchOutcome;
use crate::session::{Failure, Outcome, Reply};

impl Client {
    /// Sends many operations of one kind at once, and returns their [pending](PendingAll) replies
    /// in the same order. Each operation succeeds or fails independently; for all or nothing, use a
    /// [transaction](Self::transaction).
    ///
    /// For many small operations, this costs only a fraction of what separate calls to
    /// [`submit`](Self::submit) cost. The operations are sent in batches of up to 256. The replies
    /// of a batch become available together, after the last one has arrived. To create, change or
    /// delete nodes, [`write_many`](Self::write_many) is faster still.
    ///
    /// Writes are answered or reach their deadline, even if you drop the iterator or the client.
    ///
    /// ```
    /// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
    /// use zookeeper_blocking::{CreateMode, op};
    ///
    /// let zk = zookeeper_blocking::Client::connect(connect_string)?;
    /// zk.ensure_path("/jobs")?;
    ///
    /// let names = (0..1_000).map(|n| format!("/jobs/job-{n}"));
    /// for created in zk.submit_all(names.map(|path| op::Create::new(path).data("new")))? {
    ///     println!("{}", created?.path);
    /// }
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    ///
    /// # Errors
    /// Those of [`submit`](Self::submit), and [`Error::Invalid`] for operations that set or remove
    /// watches, which must be submitted individually. After an error, no operation has changed
    /// anything.
    ///
    /// # Blocking
    /// Only while too many requests are in flight (see
    /// [`max_in_flight`](crate::ClientBuilder::max_in_flight)).
    pub fn submit_all<O: Operation>(
        &self,
        ops: impl IntoIterator<Item = O>,
    ) -> Result<PendingAll<O::Reply>> {
        let progress = CallProgress::default();
        self.submit_batches(&self.new_call(CallLabel::action(O::NAME), "").resume(&progress), ops)
    }

    fn submit_batches<O: Operation>(
        &self,
        call: &Call<'_>,
        ops: impl IntoIterator<Item = O>,
    ) -> Result<PendingAll<O::Reply>> {
        let max_len = MAX_BATCH_LEN.min(self.shared().in_flight_limit.limit());
        let mut pending = PendingAll {
            remaining_count: 0,
            batches: VecDeque::new(),
            decoded_results: Vec::new().into_iter(),
            deadline: call.deadline().0,
            scope: self.scope.clone(),
            write_op: None,
        };
        let mut unsent = VecDeque::new();
        let mut batch = UnsentBatch::<O::DecodeState>::with_capacity(0, 0);
        let mut only_reads = true;
        let mut enqueue_error = None;
        for mut op in ops {
            if batch.submitted.len() >= max_len || batch.frames.len() >= FULL_BATCH_BYTES {
                // A batch is usually as large as the previous batch.
                let next = UnsentBatch::with_capacity(batch.frames.len(), batch.submitted.len());
                unsent.push_back(mem::replace(&mut batch, next));
                // Send reads early, so that the server works while the rest is encoded.
                if only_reads {
                    self.enqueue_batches::<O>(
                        unsent.drain(..),
                        call,
                        &mut pending,
                        &mut enqueue_error,
                    )?;
                }
            }
            only_reads &= op.is_read();
            let start = batch.frames.len();
            let submitted = self.encode_into(&mut batch.frames, &mut op)?;
            if batch.frames.len() > start {
                batch.submitted.push(submitted);
            } else {
                // The client answers this operation itself, so it needs a batch of its own.
                unsent.push_back(mem::replace(&mut batch, UnsentBatch::with_capacity(0, 0)));
                unsent.push_back(UnsentBatch {
                    frames: Buffer::default(),
                    submitted: vec![submitted],
                });
            }
        }
        unsent.push_back(batch);
        if !only_reads {
            pending.write_op =
                unsent.iter().flat_map(|it| it.submitted.first()).map(|it| it.op).next();
        }
        let call = &call.submitting::<O>(only_reads)?;
        self.enqueue_batches::<O>(unsent.drain(..), call, &mut pending, &mut enqueue_error)?;
        Ok(pending)
    }

    /// Reads the data and [`Stat`] of many nodes. Returns one result per node, in the order of
    /// `paths`. They are not a snapshot: they can show a part of another client's transaction.
    ///
    /// ```
    /// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
    /// let zk = zookeeper_blocking::Client::connect(connect_string)?;
    /// for (path, read) in ["/a", "/b"].iter().zip(zk.get_many(["/a", "/b"])?) {
    ///     match read {
    ///         Ok((data, stat)) => println!("{path}: {} bytes, version {}", data.len(), stat.version),
    ///         Err(error) => println!("{error}"),
    ///     }
    /// }
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    ///
    /// # Errors
    /// See [`submit_all`](Self::submit_all).
    ///
    /// # Blocking
    /// Up to the call timeout.
    ///
    /// # Reads in flight
    ///
    /// These limits apply to all reads of a client, also from separate threads.
    ///
    /// A heartbeat's reply waits behind all earlier replies, and the server keeps each reply until the
    /// client has taken it. So the client first sends 16 reads of unknown nodes, and their replies
    /// decide how many follow. Later requests wait behind the reads; heartbeats do not. If hundreds
    /// of threads share a client that holds a guard, and the server's disk is slow, each call can
    /// therefore queue behind several disk writes.
    ///
    /// | the client | replies in flight | extra round trips for more than 16 reads at once |
    /// |---|---|---|
    /// | holds a guard | about 4 MiB, and what arrives in about 1/16 of the session timeout | one for 100 small nodes, two for 1,000, three for 20,000; again after a pause of 0.1 s |
    /// | holds nothing | about 4 MiB | one, once for each connection |
    /// | holds nothing, and merges no reads | no limit | none |
    ///
    /// Before the client [merges](crate::guide::performance#merged-reads) a long batch, it asks for
    /// the sizes of some of its nodes. That costs one round trip too. Later reads wait for it, and
    /// writes do not.
    ///
    /// In two cases, replies can delay the heartbeats so much that a holder loses its guards:
    ///
    /// * Large nodes follow many small ones. The client expects them to be small too, so it sends
    ///   many of their reads at once, as other clients do. Their replies can exceed these bounds.
    /// * The link is too slow to carry 16 of the nodes within half the session timeout. The client
    ///   always allows 16 reads in flight.
    // A named type would hide that each read succeeds or fails independently.
    #[allow(clippy::type_complexity)]
    pub fn get_many<P: AsRef<str>>(
        &self,
        paths: impl IntoIterator<Item = P>,
    ) -> Result<Vec<Result<(Vec<u8>, Stat)>>> {
        let reads = paths.into_iter().map(|path| op::GetData::new(path.as_ref().to_owned()));
        let progress = CallProgress::default();
        let call = self.new_call(CallLabel::action("get_many"), "").bulk().resume(&progress);
        call.wait_all(self.submit_batches(&call, reads)?)
    }

    /// Appends the frame of `op`, unless it is a multi request without operations.
    fn encode_into<O: Operation>(
        &self,
        frames: &mut Buffer,
        op: &mut O,
    ) -> Result<SubmittedOp<O::DecodeState>> {
        let start = frames.len();
        let (encoded, decode_state) = op.encode(&self.scope.options, frames)?;
        let len = (frames.len() - start).saturating_sub(4);
        check_len(len, self.scope.max_request, O::NAME, op.path())?;
        if encoded.change.is_some() {
            let why = "operations on watches cannot be submitted in a batch";
            return Err(Error::invalid(O::NAME, op.path(), why));
        }
        if encoded.is_empty {
            frames.truncate(start);
        }
        Ok(SubmittedOp { op: encoded.op, decode_state, path: op.path().into() })
    }

    /// Sends these batches, and adds them to `pending`. Once `enqueue_error` is set, the remaining
    /// batches fail unsent, because each operation of a [pipeline](Self::pipeline) depends on the
    /// earlier operations.
    fn enqueue_batches<O: Operation>(
        &self,
        batches: impl Iterator<Item = UnsentBatch<O::DecodeState>>,
        call: &Call<'_>,
        pending: &mut PendingAll<O::Reply>,
        enqueue_error: &mut Option<Error>,
    ) -> Result<()> {
        for batch in batches.filter(|batch| !batch.submitted.is_empty()) {
            let len = batch.submitted.len();
            let queued = match enqueue_error {
                Some(why) => Err((why.clone(), batch.submitted)),
                None => self.enqueue_batch::<O>(batch, call),
            };
            let batch = match queued {
                Ok(batch) => batch,
                Err((why, _)) if pending.batches.is_empty() => return Err(why),
                // Some batches have already been sent, and their replies must be returned. So this
                // error becomes the result of the remaining operations.
                Err((why, submitted)) => {
                    if enqueue_error.is_none() && call.wait_policy() != WaitPolicy::Always {
                        // The caller may submit more requests before it sees this error.
                        self.end_pipeline();
                    }
                    *enqueue_error = Some(why.clone());
                    PendingBatch::refused::<O>(why, submitted)
                }
            };
            pending.batches.push_back(batch);
            pending.remaining_count += len;
        }
        Ok(())
    }

    fn enqueue_batch<O: Operation>(
        &self,
        batch: UnsentBatch<O::DecodeState>,
        call: &Call<'_>,
    ) -> Result<PendingBatch<O::Reply>, UnqueuedBatch<O::DecodeState>> {
        let UnsentBatch { frames, submitted } = batch;
        // A failure of the batch names its first operation. If that error becomes the result of
        // each operation, the path is replaced later.
        let path = submitted.first().map(|first| first.path.to_string()).unwrap_or_default();
        let epoch = match call.admit(self, submitted.len(), frames.len(), O::NAME, &path) {
            Ok(epoch) => epoch,
            Err(why) => {
                for SubmittedOp { path, .. } in &submitted {
                    call.report_unqueued(self, O::NAME, path, why.clone());
                }
                return Err((why, submitted));
            }
        };
        let mut slot = Slot::new();
        slot.is_pending = true;
        slot.lasting_effect = call.lasting_effect(false);
        let count = u32::try_from(submitted.len()).unwrap_or(u32::MAX);
        let op = submitted.first().map_or(OpCode::Ping, |first| first.op);
        let encoded = Encoded { is_empty: frames.is_empty(), ..Encoded::without_watch(op) };
        let token = Completion::slot(&slot);
        let admission = Admission::Admitted(call.wait_policy());
        if self.scope.queue(frames, count, encoded, token, epoch, admission).is_err() {
            return Err((self.ended_error(O::NAME, &path), submitted));
        }
        let reports = self.shared().monitor.as_ref().map(|monitor| {
            let begin = |it: &SubmittedOp<_>| RequestReport::begin(monitor, O::NAME, &it.path);
            submitted.iter().map(begin).collect::<Vec<_>>()
        });
        let decoder = move |waited, scope: &Scope| {
            let results = decode_all::<O>(waited, submitted, scope);
            let Some(reports) = reports else { return results };
            reports.iter().zip(results).map(|(report, result)| report.end(result)).collect()
        };
        Ok(PendingBatch { slot: Some(slot), decoder: Box::new(decoder) })
    }

    /// If this handle has a pipeline, makes all its later requests fail. To do so, queues a request
    /// that is already abandoned: a pipeline ends at the first request that is never sent.
    fn end_pipeline(&self) {
        if self.scope.pipeline.is_none() {
            return;
        }
        let slot = Slot::new();
        let token = Completion::slot(&slot);
        let encoded = Encoded::without_watch(OpCode::Ping);
        let _ = slot.abandon();
        self.shared().in_flight_limit.force_acquire(0);
        let (epoch, _) = self.shared().published.epoch_and_state();
        let admission = Admission::Admitted(WaitPolicy::AsConfigured);
        // If the IO thread has ended, nothing more is sent anyway.
        let _ = self.scope.queue(Buffer::default(), 1, encoded, token, epoch, admission);
    }
}

impl Call<'_> {
    /// Sends many reads together, without waiting for their replies.
    pub(crate) fn submit_all<O: Read>(
        &self,
        client: &Client,
        ops: impl IntoIterator<Item = O>,
    ) -> Result<PendingAll<O::Reply>> {
        client.submit_batches(self, ops)
    }

    /// Waits for all replies, until the deadline of this call.
    pub(crate) fn wait_all<T>(&self, mut pending: PendingAll<T>) -> Result<Vec<Result<T>>> {
        let sent = Instant::now();
        let mut results = Vec::new();
        while let Some(PendingBatch { slot, decoder }) = pending.batches.pop_front() {
            let wait = |slot| self.wait_for_reply(&pending.scope, &slot, sent, false);
            let replies = decoder(slot.map_or(Ok(UNQUEUED_OUTCOME), wait)?, &pending.scope);
            if results.is_empty() { results = replies } else { results.extend(replies) }
        }
        let refused = results.iter().find(|result| result.as_ref().is_err_and(Error::is_transient));
        if let Some(result) = refused.or_else(|| results.first()) {
            self.note_reply(result, sent);
        }
        Ok(results)
    }
}

/// A batch that has not been queued yet.
struct UnsentBatch<M> {
    frames: Buffer,
    submitted: Vec<SubmittedOp<M>>,
}

impl<M> UnsentBatch<M> {
    /// Returns an empty batch with these capacities.
    fn with_capacity(bytes: usize, operations: usize) -> Self {
        Self { frames: Buffer::with_capacity(bytes), submitted: Vec::with_capacity(operations) }
    }
}

/// The error that kept a batch from being queued, and the batch's operations.
type UnqueuedBatch<M> = (Error, Vec<SubmittedOp<M>>);

/// The part of an operation that is needed to decode its reply.
struct SubmittedOp<M> {
    op: OpCode,
    decode_state: M,
    path: Box<str>,
}

impl<M> SubmittedOp<M> {
    fn decode<O>(self, ended: BatchOutcome<'_>, scope: &Scope) -> Result<O::Reply>
    where
        O: Operation + Encode<DecodeState = M>,
    {
        let Self { op, decode_state, path } = self;
        match ended {
            BatchOutcome::Reply { code, zxid, body } => {
                let code = Code::from_raw(code);
                let chroot = &scope.options.chroot;
                let answer = Answer { op, code, zxid, body, chroot };
                O::decode(answer, decode_state).map_err(|reply_error| {
                    reply_error.into_error(At::new(O::NAME, path), &scope.options)
                })
            }
            BatchOutcome::Failed(failure) => {
                Err(failure_to_error(failure, At::new(O::NAME, path), &scope.shared))
            }
        }
    }
}

/// Decodes the replies of a batch.
fn decode_all<O: Operation>(
    waited: WaitOutcome,
    submitted: Vec<SubmittedOp<O::DecodeState>>,
    scope: &Scope,
) -> Vec<Result<O::Reply>> {
    let all = submitted.into_iter();
    let fail = |failure| BatchOutcome::Failed(failure);
    match waited {
        WaitOutcome::Outcome(Outcome::Batch(mut answers)) => all
            .zip(answers.take_each())
            .map(|(submitted, ended)| submitted.decode::<O>(ended, scope))
            .collect(),
        // A batch with one operation is sent as an ordinary request.
        WaitOutcome::Outcome(Outcome::Reply(Reply { code, zxid, body, .. })) => all
            .zip(std::iter::once(BatchOutcome::Reply { code, zxid, body }))
            .map(|(submitted, ended)| submitted.decode::<O>(ended, scope))
            .collect(),
        WaitOutcome::Outcome(Outcome::Failed(failure)) => {
            all.map(|submitted| submitted.decode::<O>(fail(failure), scope)).collect()
        }
        WaitOutcome::Forked => {
            let forked = |at| Error::Forked { at }.mark_maybe_applied();
            all.map(|submitted| Err(forked(At::new(O::NAME, submitted.path)))).collect()
        }
    }
}

type BatchDecoder<T> = Box<dyn FnOnce(WaitOutcome, &Scope) -> Vec<Result<T>> + Send>;

/// Operations that are answered together.
struct PendingBatch<T> {
    /// `None` if the batch was never queued. `decoder` then returns the error for each operation.
    slot: Option<Slot>,
    decoder: BatchDecoder<T>,
}

impl<T> PendingBatch<T> {
    fn refused<O: Operation<Reply = T>>(
        why: Error,
        submitted: Vec<SubmittedOp<O::DecodeState>>,
    ) -> Self {
        let decoder = move |_, _: &Scope| {
            let error = |submitted: SubmittedOp<O::DecodeState>| {
                Err(why.clone().with_at(At::new(O::NAME, submitted.path)))
            };
            submitted.into_iter().map(error).collect()
        };
        Self { slot: None, decoder: Box::new(decoder) }
    }
}

/// An iterator over the replies to operations that were
/// [submitted together](crate::Client::submit_all).
///
/// It yields the results in the order of the operations, blocking until the next reply arrives or
/// the call's deadline passes. Dropping it discards the remaining replies, just like dropping a
/// [`Pending`](crate::Pending).
#[must_use = "dropping it discards the replies, which may be errors"]
pub struct PendingAll<T> {
    batches: VecDeque<PendingBatch<T>>,
    decoded_results: vec::IntoIter<Result<T>>,
    /// The number of replies that have not been taken.
    remaining_count: usize,
    deadline: Option<Instant>,
    scope: Arc<Scope>,
    /// The opcode of the operations, unless they only read.
    write_op: Option<OpCode>,
}

impl<T> PendingAll<T> {
    /// Waits for all replies, up to the deadline that the operations were submitted with.
    /// Operations without a reply by then return [`Error::Timeout`].
    pub fn wait(self) -> Vec<Result<T>> {
        self.collect()
    }

    /// Whether all replies have arrived. If not, `task` is scheduled when the first incomplete
    /// batch has its replies.
    pub(in crate::client) fn is_ready_for(&self, task: &TaskRef) -> bool {
        self.batches.iter().flat_map(|batch| &batch.slot).all(|slot| slot.is_done_for(task))
    }
}

impl<T> Iterator for PendingAll<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        loop {
            if let Some(result) = self.decoded_results.next() {
                self.remaining_count = self.remaining_count.saturating_sub(1);
                return Some(result);
            }
            let PendingBatch { slot, decoder } = self.batches.pop_front()?;
            let waited = match &slot {
                Some(slot) => wait(slot, self.deadline, Instant::now(), &self.scope.shared),
                None => UNQUEUED_OUTCOME,
            };
            self.decoded_results = decoder(waited, &self.scope).into_iter();
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining_count, Some(self.remaining_count))
    }
}

impl<T> ExactSizeIterator for PendingAll<T> {}

impl<T> Drop for PendingAll<T> {
    fn drop(&mut self) {
        let shared = &self.scope.shared;
        let mut unread: Vec<_> = self.decoded_results.by_ref().filter_map(Result::err).collect();
        for PendingBatch { slot, decoder } in self.batches.drain(..) {
            match slot {
                Some(slot) => {
                    discard_outcome(&slot, self.write_op, "".into(), self.deadline, shared)
                }
                None => unread
                    .extend(decoder(UNQUEUED_OUTCOME, &self.scope).pop().and_then(Result::err)),
            }
        }
        if self.write_op.is_some() && !unread.is_empty() && !shared.is_forked() {
            unread.iter().for_each(|error| report_unread_failure(error, shared));
        }
    }
}

impl<T> fmt::Debug for PendingAll<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingAll").field("left", &self.remaining_count).finish_non_exhaustive()
    }
}

/// A placeholder for the outcome of a batch that was never queued.
const UNQUEUED_OUTCOME: WaitOutcome =
    WaitOutcome::Outcome(Outcome::Failed(Failure::Closed { sent: false }));

/// The maximum number of operations in one batch. The caller gets no reply of a batch until the
/// last reply has arrived.
const MAX_BATCH_LEN: usize = 256;

/// A new batch begins once the requests in the current batch total this many bytes.
const FULL_BATCH_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use super::*;
    use crate::WhenFull;
    use crate::deadline::Deadline;

    /// Returns a client that allows two requests in flight, and its server, which never answers.
    fn unanswered() -> (Client, TcpListener) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap().to_string();
        let builder = Client::builder(address.as_str()).max_in_flight(2).when_full(WhenFull::Fail);
        (builder.start().unwrap(), server)
    }

    fn reads(count: usize) -> impl Iterator<Item = op::GetData<'static>> {
        (0..count).map(|_| op::GetData::new("/a"))
    }

    fn is_full(client: &Client) -> bool {
        !client.shared().in_flight_limit.try_acquire(1, 0)
    }

    #[test]
    fn reads_are_queued_while_the_rest_is_encoded_and_writes_are_not() {
        fn is_queued_early<O: Operation>(ops: impl Iterator<Item = O>) -> bool {
            let (client, _server) = unanswered();
            let mut is_queued = false;
            let look = std::iter::from_fn(|| {
                is_queued = is_full(&client);
                None
            });
            drop(client.submit_all(ops.chain(look)));
            is_queued
        }
        assert!(is_queued_early(reads(3)));
        assert!(!is_queued_early((0..3).map(|_| op::Delete::new("/a"))));
    }

    #[test]
    fn long_call_waits_only_for_the_places_that_it_has_taken_itself() {
        let (client, _server) = unanswered();
        let call = client
            .new_call(CallLabel::action("test"), "")
            .bulk()
            .until(Deadline::after(Duration::ZERO));
        let submit = || call.run(|call| call.submit_all(&client, reads(3)));
        let first = submit().unwrap();
        let second = submit();
        assert!(matches!(second, Err(Error::Busy { .. })), "{second:?}");
        let last = first.last();
        assert!(matches!(last, Some(Err(Error::Timeout { sent: false, .. }))), "{last:?}");
    }

    #[test]
    fn batch_that_is_never_sent_ends_the_pipeline_unless_it_is_of_a_recipe() {
        let ends_pipeline = |count, submit: fn(&Client, usize) -> PendingAll<_>| {
            let (client, _server) = unanswered();
            let pipeline = client.pipeline();
            let _pending = submit(&pipeline, count);
            let _ = client.close();
            !pipeline.scope.pipeline.as_ref().unwrap().may_use(Some(1))
        };
        assert!(ends_pipeline(2, |zk, count| zk.submit_all(reads(count)).unwrap()));
        // Two are queued, and the third gets no permit.
        assert!(!ends_pipeline(3, |zk, count| {
            let call = zk
                .new_call(CallLabel::action("test"), "")
                .retry_until_deadline()
                .until(Deadline::after(Duration::from_secs(1)));
            call.run(|call| call.submit_all(zk, reads(count))).unwrap()
        }));
    }

    #[test]
    fn batch_is_marked_as_one_that_a_forked_child_may_wait_for() {
        let (client, _server) = unanswered();
        let pending = client.submit_all(reads(2)).unwrap();
        assert!(pending.batches[0].slot.as_ref().unwrap().is_pending);
    }
}
