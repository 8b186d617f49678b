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

use crate::client::call::Limits;
use crate::client::call::pending::{Waited, failed, give_up, wait, wait_until};
use crate::client::op::sealed::{Answer, Encode};
use crate::client::op::{self, Operation};
use crate::client::short_path::ShortPath;
use crate::client::{Client, Scope};
use crate::error::{At, Error, Result};
use crate::io::command::{Command, Submit};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::slot::Slot;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;
use crate::session::batch::Ended;
use crate::session::{Failure, Outcome, Reply, Request};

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
    /// ```no_run
    /// # let zk = zookeeper_blocking::Client::connect("localhost:2181")?;
    /// use zookeeper_blocking::{CreateMode, op};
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
        let deadline = self.deadline(Instant::now());
        self.submit_all_within(ops, Limits::of_call(deadline))
    }

    /// Sends many operations, for a recipe as [`submit_until`](Self::submit_until) sends one.
    pub(crate) fn submit_all_within<O: Operation>(
        &self,
        ops: impl IntoIterator<Item = O>,
        limits: Limits<'_>,
    ) -> Result<PendingAll<O::Reply>> {
        let most = MOST_REQUESTS.min(self.shared().in_flight_limit.limit());
        let mut pending = PendingAll {
            left: 0,
            parts: VecDeque::new(),
            ready: Vec::new().into_iter(),
            deadline: limits.deadline,
            scope: self.scope.clone(),
        };
        let mut unsent = VecDeque::new();
        let mut part = Unsent::<O::DecodeState>::like(0, 0);
        let mut only_reads = true;
        let mut refusal = None;
        for mut op in ops {
            if part.asked.len() >= most || part.frames.len() >= ENOUGH_BYTES {
                // Most batches are as large as the one before.
                let next = Unsent::like(part.frames.len(), part.asked.len());
                unsent.push_back(mem::replace(&mut part, next));
                // The server reads while the rest is being encoded.
                if only_reads {
                    self.enqueue_parts::<O>(unsent.drain(..), limits, &mut pending, &mut refusal)?;
                }
            }
            only_reads &= op.is_read();
            self.encode_into(&mut part, &mut op)?;
        }
        unsent.push_back(part);
        self.enqueue_parts::<O>(unsent.drain(..), limits, &mut pending, &mut refusal)?;
        Ok(pending)
    }

    /// Reads the data and [`Stat`] of many nodes. Returns one result per node, in the order of
    /// `paths`.
    ///
    /// ```no_run
    /// # let zk = zookeeper_blocking::Client::connect("localhost:2181")?;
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
    // A named type would hide that each read succeeds or fails independently.
    #[allow(clippy::type_complexity)]
    pub fn get_many<P: AsRef<str>>(
        &self,
        paths: impl IntoIterator<Item = P>,
    ) -> Result<Vec<Result<(Vec<u8>, Stat)>>> {
        let reads = paths.into_iter().map(|path| op::GetData::new(path.as_ref().to_owned()));
        let limits = Limits::of_long_call(self.deadline(Instant::now()));
        self.submit_all_within(reads, limits).map(PendingAll::wait)
    }

    fn encode_into<O: Operation>(
        &self,
        part: &mut Unsent<O::DecodeState>,
        op: &mut O,
    ) -> Result<()> {
        let start = part.frames.len();
        let (encoded, decode_state) = op.encode(&self.scope.chroot, &mut part.frames)?;
        self.check_len(part.frames.len() - start, O::NAME, op.path())?;
        if encoded.change.is_some() {
            let why = "operations on watches cannot be submitted in a batch";
            return Err(Error::invalid(O::NAME, op.path(), why));
        }
        part.asked.push(Asked { op: encoded.op, decode_state, path: op.path().into() });
        Ok(())
    }

    /// Sends these batches, and adds them to `pending`. After a `refusal`, it sends none: the
    /// operations of a [pipeline](Self::pipeline) depend on those before them.
    fn enqueue_parts<O: Operation>(
        &self,
        parts: impl Iterator<Item = Unsent<O::DecodeState>>,
        limits: Limits<'_>,
        pending: &mut PendingAll<O::Reply>,
        refusal: &mut Option<Error>,
    ) -> Result<()> {
        for part in parts.filter(|part| !part.asked.is_empty()) {
            let len = part.asked.len();
            let limits = if pending.parts.is_empty() { limits.of_first() } else { limits };
            let queued = match refusal {
                Some(why) => Err((why.clone(), part.asked)),
                None => self.enqueue_part::<O>(part, limits),
            };
            let part = match queued {
                Ok(part) => part,
                Err((why, _)) if pending.parts.is_empty() => return Err(why),
                // Some batches have already been sent, and their replies must be returned. So this
                // error becomes the result of the remaining operations.
                Err((why, asked)) => {
                    if refusal.is_none() && !limits.is_patient() {
                        // The caller may submit more before it reads the results.
                        self.end_pipeline();
                    }
                    *refusal = Some(why.clone());
                    Part::refused::<O>(why, asked)
                }
            };
            pending.parts.push_back(part);
            pending.left += len;
        }
        Ok(())
    }

    fn enqueue_part<O: Operation>(
        &self,
        part: Unsent<O::DecodeState>,
        limits: Limits<'_>,
    ) -> Result<Part<O::Reply>, Refused<O::DecodeState>> {
        let Unsent { frames, asked } = part;
        // The error names the first operation. If all operations fail, each result gets its own
        // path.
        let path = asked.first().map(|first| first.path.to_string()).unwrap_or_default();
        let epoch = match self.enter(asked.len(), frames.len(), limits, O::NAME, &path) {
            Ok(epoch) => epoch,
            Err(why) => return Err((why, asked)),
        };
        let mut slot = Slot::take();
        slot.is_pending = true;
        let request = Request {
            frame: frames,
            count: u32::try_from(asked.len()).unwrap_or(u32::MAX),
            op: asked.first().map_or(OpCode::Ping, |first| first.op),
            change: None,
            token: Completion::slot(&slot),
        };
        let pipeline = self.scope.pipeline.clone().filter(|_| !limits.is_patient());
        let submit = Submit { request, epoch, patient: limits.is_patient(), pipeline };
        if self.shared().command(Command::Submit(submit)).is_err() {
            return Err((self.ended(O::NAME, &path), asked));
        }
        let read = move |waited, scope: &Scope| read_all::<O>(waited, asked, scope);
        Ok(Part { slot: Some(slot), read: Box::new(read) })
    }
}

/// A batch that has not been queued yet.
struct Unsent<M> {
    frames: Buffer,
    asked: Vec<Asked<M>>,
}

impl<M> Unsent<M> {
    /// Returns an empty batch with these capacities.
    fn like(bytes: usize, operations: usize) -> Self {
        Self { frames: Buffer::with_room(bytes), asked: Vec::with_capacity(operations) }
    }
}

/// Why a batch was not queued, and its operations.
type Refused<M> = (Error, Vec<Asked<M>>);

/// The part of an operation that is needed to decode its reply.
struct Asked<M> {
    op: OpCode,
    decode_state: M,
    path: ShortPath,
}

impl<M> Asked<M> {
    fn decode<O>(self, ended: Ended<'_>, scope: &Scope) -> Result<O::Reply>
    where
        O: Operation + Encode<DecodeState = M>,
    {
        let Self { op, decode_state, path } = self;
        match ended {
            Ended::Reply { code, zxid, body } => {
                let (code, chroot) = (Code::from_raw(code), &scope.chroot);
                let answer = Answer { op, code, zxid, body, chroot };
                O::decode(answer, decode_state).map_err(|unread| {
                    unread.into_error(At::new(O::NAME, path), chroot, &scope.identities)
                })
            }
            Ended::Failed(failure) => Err(failed(failure, At::new(O::NAME, path))),
        }
    }
}

/// Decodes the replies of a batch.
fn read_all<O: Operation>(
    waited: Waited,
    asked: Vec<Asked<O::DecodeState>>,
    scope: &Scope,
) -> Vec<Result<O::Reply>> {
    let all = asked.into_iter();
    let fail = |failure| Ended::Failed(failure);
    match waited {
        Waited::Outcome(Outcome::Batch(answers)) => {
            all.zip(answers.each()).map(|(asked, ended)| asked.decode::<O>(ended, scope)).collect()
        }
        // A batch with one operation is sent as an ordinary request.
        Waited::Outcome(Outcome::Reply(Reply { code, zxid, body, .. })) => all
            .zip(std::iter::once(Ended::Reply { code, zxid, body }))
            .map(|(asked, ended)| asked.decode::<O>(ended, scope))
            .collect(),
        Waited::Outcome(Outcome::Failed(failure)) => {
            all.map(|asked| asked.decode::<O>(fail(failure), scope)).collect()
        }
        Waited::Forked => {
            let forked = |at| Error::Forked { at }.unsure();
            all.map(|asked| Err(forked(At::new(O::NAME, asked.path)))).collect()
        }
    }
}

type Read<T> = Box<dyn FnOnce(Waited, &Scope) -> Vec<Result<T>> + Send>;

/// Operations that are answered together.
struct Part<T> {
    /// `None` if the batch was never queued. Then the decoder knows the reason.
    slot: Option<Slot>,
    read: Read<T>,
}

impl<T> Part<T> {
    fn refused<O: Operation<Reply = T>>(why: Error, asked: Vec<Asked<O::DecodeState>>) -> Self {
        let read = move |_, _: &Scope| {
            let error = |asked: Asked<O::DecodeState>| {
                Err(why.clone().moved_to(At::new(O::NAME, asked.path)))
            };
            asked.into_iter().map(error).collect()
        };
        Self { slot: None, read: Box::new(read) }
    }
}

/// The pending replies of operations that were [submitted together](crate::Client::submit_all), in
/// the order of the operations.
///
/// This is an iterator. Each step waits until the next reply has arrived or the call's deadline has
/// passed. Dropping it discards the remaining replies. It does not cancel requests that were
/// already sent, but the others are not sent any more.
#[must_use = "dropping it discards the replies, and the requests that have not been sent yet"]
pub struct PendingAll<T> {
    parts: VecDeque<Part<T>>,
    ready: vec::IntoIter<Result<T>>,
    /// The number of replies that have not been taken.
    left: usize,
    deadline: Option<Instant>,
    scope: Arc<Scope>,
}

impl<T> PendingAll<T> {
    /// Waits for all replies, up to the deadline that the operations were submitted with.
    /// Operations without a reply by then return [`Error::Timeout`].
    pub fn wait(self) -> Vec<Result<T>> {
        self.collect()
    }

    /// Waits until another deadline than the one that the operations were submitted with.
    pub(crate) fn until(self, deadline: Option<Instant>) -> Self {
        let mut later = self;
        later.deadline = deadline;
        later
    }

    /// Waits for the next reply, up to `until`. Returns whether it has arrived, or will not arrive.
    pub(crate) fn is_next_here(&mut self, until: Instant) -> bool {
        while self.ready.as_slice().is_empty() {
            let Some(Part { slot: Some(slot), .. }) = self.parts.front() else { break };
            let now = Instant::now();
            let Some(waited) = wait_until(slot, Some(until), now, &self.scope.shared) else {
                return false;
            };
            if let Some(part) = self.parts.pop_front() {
                self.ready = (part.read)(waited, &self.scope).into_iter();
            }
        }
        true
    }
}

impl<T> Iterator for PendingAll<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        loop {
            if let Some(result) = self.ready.next() {
                self.left = self.left.saturating_sub(1);
                return Some(result);
            }
            let Part { slot, read } = self.parts.pop_front()?;
            let waited = match &slot {
                Some(slot) => wait(slot, self.deadline, Instant::now(), &self.scope.shared),
                None => Waited::Outcome(Outcome::Failed(Failure::Closed { sent: false })),
            };
            self.ready = read(waited, &self.scope).into_iter();
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<T> ExactSizeIterator for PendingAll<T> {}

impl<T> Drop for PendingAll<T> {
    fn drop(&mut self) {
        for slot in self.parts.iter().filter_map(|part| part.slot.as_ref()) {
            let _ = give_up(slot, &self.scope.shared);
        }
    }
}

impl<T> fmt::Debug for PendingAll<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingAll").field("left", &self.left).finish_non_exhaustive()
    }
}

/// The most operations in one batch. Its replies become available only when the last one has
/// arrived.
const MOST_REQUESTS: usize = 256;

/// The size in bytes of the requests after which a batch is closed.
const ENOUGH_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use super::*;
    use crate::WhenFull;

    /// Returns a client with two places for requests, and its server, which never answers.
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
        !client.shared().in_flight_limit.try_enter(1, 0)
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
        let limits = Limits::of_long_call(Some(Instant::now()));
        let first = client.submit_all_within(reads(3), limits).unwrap();
        let second = client.submit_all_within(reads(3), limits);
        assert!(matches!(second, Err(Error::Busy { .. })), "{second:?}");
        let last = first.last();
        assert!(matches!(last, Some(Err(Error::Timeout { sent: false, .. }))), "{last:?}");
    }

    #[test]
    fn batch_that_is_never_sent_ends_the_pipeline_unless_it_is_of_a_recipe() {
        let ends_pipeline = |count, limits: Limits<'_>| {
            let (client, _server) = unanswered();
            let pipeline = client.pipeline();
            let _pending = pipeline.submit_all_within(reads(count), limits).unwrap();
            let _ = client.close();
            !pipeline.scope.pipeline.as_ref().unwrap().may_use(Some(1))
        };
        assert!(ends_pipeline(2, Limits::of_call(None)));
        // Two are queued, and the third finds no place.
        assert!(!ends_pipeline(3, Limits::of_recipe(Some(Instant::now()), &|| false)));
    }

    #[test]
    fn next_reply_is_here_only_when_its_batch_has_ended() {
        let (client, _server) = unanswered();
        let mut pending = client.submit_all(reads(2)).unwrap();
        assert!(!pending.is_next_here(Instant::now()));
        let _ = client.close();
        assert!(pending.is_next_here(Instant::now() + Duration::from_secs(60)));
        assert_eq!(pending.count(), 2);
    }

    #[test]
    fn deadline_of_pending_replies_can_be_replaced() {
        let (client, _server) = unanswered();
        let deadline = Some(Instant::now());
        assert_eq!(client.submit_all(reads(2)).unwrap().until(deadline).deadline, deadline);
    }

    #[test]
    fn batch_is_marked_as_one_that_a_forked_child_may_wait_for() {
        let (client, _server) = unanswered();
        let pending = client.submit_all(reads(2)).unwrap();
        assert!(pending.parts[0].slot.as_ref().unwrap().is_pending);
    }
}
