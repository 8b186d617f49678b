//! One connection: its requests in flight, its unsent bytes and its timers.
//!
//! The server replies in the order of the requests. So the requests in flight form a queue with
//! consecutive xids, and a reply's position is its distance from the front, without a map. Only an
//! *error* may arrive early (for an unknown opcode, or a write to a read-only server). A successful
//! reply out of order means that the server is faulty, and ends the connection.

mod open_batches;
mod reads;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use fastrand::Rng;
use open_batches::OpenBatch;
pub(crate) use reads::Origin;

use crate::proto::frame;
use crate::proto::header::ReplyHeader;
use crate::proto::merged;
use crate::proto::opcode::OpCode;
use crate::session::batch_replies::BatchReplies;
use crate::session::failure::Failure;
use crate::session::heartbeat::Heartbeat;
use crate::session::merge::known_sizes::KnownSizes;
use crate::session::merge::outgoing::Outgoing;
use crate::session::merge::policy::MergePolicy;
use crate::session::merge::read_id::ReadId;
use crate::session::read_window::ReadWindow;
use crate::session::replays::Replays;
use crate::session::request::Change;
use crate::session::sasl::Mechanism;

/// The sender of a request.
#[derive(Debug)]
pub(crate) enum Owner<T> {
    User(T),
    /// SetWatches. If the server refuses it, the client's watches are not restored.
    SetWatches,
    /// removeWatches, whose reply changes nothing but the lease.
    Housekeeping,
    /// The `sync` that is sent in place of a ping.
    Heartbeat,
    /// The `sync` that precedes the requests of a renewed session.
    CatchUp,
    /// The `sync` that precedes the requests after an attach, or after an event without a zxid.
    CatchUpInSession,
    /// The write that shows whether the server has reached the epoch that the client has seen.
    EpochCheck,
    /// The getEphemerals that measures the total size of the session's ephemeral paths.
    Ephemerals,
    /// An `exists` of a batch's [sample](super::merge::sample).
    SizeSample,
    CloseSession,
    /// A token of the SASL exchange.
    Sasl,
    /// The [probe](ProbeState), unless it is a ping.
    Probe,
    /// Any request of a batch except the last, which holds the batch's token.
    InBatch,
}

/// A request that was handed to the socket, or is about to be. This struct is kept small, since a
/// hundred thousand requests may be in flight.
#[derive(Debug)]
pub(crate) struct Sent<T> {
    pub(crate) owner: Owner<T>,
    pub(crate) op: OpCode,
    /// Whether this is the last request of a batch.
    pub(crate) ends_batch: bool,
    kind: SentKind,
    /// The id of the read, if the request is a plain read and merging is on.
    read: Option<ReadId>,
}

/// A request that was answered.
#[derive(Debug)]
pub(crate) struct AnsweredRequest<T, W> {
    pub(crate) sent: Sent<T>,
    pub(crate) change: Option<Box<Change<W>>>,
    /// The earliest time at which the request can have been sent.
    pub(crate) at: Instant,
}

/// What the link does for a request besides passing its reply on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SentKind {
    Plain,
    /// The request changes watches, and has an entry in `changes`.
    ChangesWatches,
    /// The request is a duplicate of the merged read before it. It is not sent, and gets that
    /// read's result.
    Duplicate,
    /// The request is a read that may be merged although its node may be large.
    Unmeasured,
}

/// A request whose connection was lost.
#[derive(Debug)]
pub(crate) struct LostRequest<'a, T, W> {
    pub(crate) sent: Sent<T>,
    pub(crate) change: Option<Box<Change<W>>>,
    /// The request's frame, or `None` if the server may have received the request.
    pub(crate) unsent: Option<Cow<'a, [u8]>>,
}

/// Requests that were sent at the same time.
#[derive(Debug)]
struct SendGroup {
    at: Instant,
    /// The number of these requests that are in flight.
    count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkPhase {
    /// The ConnectRequest has been sent.
    Handshake,
    /// Connected, but not all credentials are acknowledged. Nothing else may be sent.
    Authenticating,
    Serving,
    /// closeSession has been sent.
    Closing,
}

/// The state of the probe: the first request of a connection, which finds out what the server
/// requires and supports. Its reply completes the authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeState {
    /// The probe will be sent after the credentials.
    Due(OpCode),
    Sent(OpCode),
    Answered,
}

#[derive(Debug)]
pub(crate) struct Link<T, W> {
    pub(crate) phase: LinkPhase,
    pub(crate) heartbeat: Heartbeat,
    /// The time at which the ConnectRequest was written.
    pub(crate) handshake_at: Instant,
    /// The deadline of the current step. The steps are the handshake, the whole SASL exchange, and
    /// the credentials together with the probe.
    pub(crate) reply_deadline: Instant,
    /// The SASL exchange, until it is complete.
    pub(crate) sasl: Option<Box<dyn Mechanism>>,
    /// Draws the samples of batches. Its seed is the session's id, so no two clients draw alike.
    pub(crate) rng: Rng,
    pub(crate) probe: ProbeState,
    /// Whether an [`Owner::EpochCheck`] precedes the probe, and has not passed yet.
    pub(crate) needs_epoch_check: bool,
    /// Whether the server has lost its quorum.
    pub(crate) read_only: bool,
    /// The indices of the machine's credentials that were sent and are not acknowledged yet.
    pub(crate) auth_in_flight: VecDeque<usize>,
    /// The number of acknowledged credentials. It wraps around.
    pub(crate) auth_reply_count: u32,
    /// Whether the server has accepted credentials or a SASL exchange.
    pub(crate) is_logged_in: bool,
    /// Whether the server looks like ClickHouse Keeper; see [`features`](super::features).
    pub(crate) is_keeper: bool,
    next_xid: i32,
    in_flight: VecDeque<Option<Sent<T>>>,
    /// The xid and the watch change of each request in flight that has such a change, oldest first.
    /// Most requests have none.
    changes: VecDeque<(i32, Box<Change<W>>)>,
    /// The times at which the requests in flight were sent, oldest first, with one entry per
    /// iteration of the IO loop.
    send_groups: VecDeque<SendGroup>,
    /// The replies received so far for the first batch in the queue.
    batch_replies: BatchReplies,
    /// Refusals that arrived out of order, for requests in batches and for merged reads. Each waits
    /// here until its request is the oldest.
    early_refusals: BTreeMap<i32, ReplyHeader>,
    /// Whether and how reads are merged.
    pub(crate) merge_policy: MergePolicy,
    /// The merged frames in flight, oldest first.
    merged: VecDeque<MergedFrame>,
    /// The number of merged reads in flight that have no frame of their own.
    joined_read_count: usize,
    /// The number of [`SentKind::Unmeasured`] reads in flight.
    unmeasured_count: usize,
    /// The number of plain reads in flight, if merging is on.
    plain_read_count: usize,
    pub(crate) replays: Replays,
    pub(crate) read_window: ReadWindow,
    pub(crate) known_sizes: KnownSizes,
    open_batches: VecDeque<OpenBatch<T>>,
    /// The number of [`Owner::SizeSample`] in flight that no batch waits for.
    obsolete_sample_replies: usize,
    /// Whether a sample has been given up, and the known sizes have been trusted since.
    has_given_up_sample: bool,
    out: Outgoing,
}

/// Reads in one frame. They have consecutive xids, and the frame has the xid of the first read.
#[derive(Clone, Copy, Debug)]
struct MergedFrame {
    xid: i32,
    reads: usize,
    /// The number of reads without [duplicates](SentKind::Duplicate).
    records: usize,
}

impl<T> Sent<T> {
    pub(crate) fn new(owner: Owner<T>, op: OpCode) -> Self {
        Self { owner, op, ends_batch: false, kind: SentKind::Plain, read: None }
    }

    /// Whether the request belongs to a batch.
    pub(crate) fn is_in_batch(&self) -> bool {
        self.ends_batch || matches!(self.owner, Owner::InBatch)
    }
}

/// The request that a reply belongs to.
#[derive(Debug)]
pub(crate) enum ReplyMatch<T, W> {
    Found(AnsweredRequest<T, W>),
    /// A successful reply that arrived out of order: the server is faulty.
    OutOfOrder,
    /// A refusal that arrived out of order, for a request in a batch or for merged reads. It is
    /// handled when its request is the oldest.
    Deferred,
    /// There is no such request.
    Unknown,
}

impl<T, W> Link<T, W> {
    pub(crate) fn new(
        heartbeat: Heartbeat,
        now: Instant,
        handshake_timeout: Duration,
        first_xid: i32,
    ) -> Self {
        Self {
            phase: LinkPhase::Handshake,
            heartbeat,
            handshake_at: now,
            reply_deadline: now + handshake_timeout,
            sasl: None,
            rng: Rng::with_seed(0),
            probe: ProbeState::Answered,
            needs_epoch_check: false,
            read_only: false,
            auth_in_flight: VecDeque::new(),
            auth_reply_count: 0,
            is_logged_in: false,
            is_keeper: false,
            next_xid: first_xid,
            in_flight: VecDeque::new(),
            changes: VecDeque::new(),
            send_groups: VecDeque::new(),
            batch_replies: BatchReplies::default(),
            early_refusals: BTreeMap::new(),
            merge_policy: MergePolicy::new(),
            merged: VecDeque::new(),
            joined_read_count: 0,
            unmeasured_count: 0,
            plain_read_count: 0,
            replays: Replays::default(),
            read_window: ReadWindow::new(now),
            known_sizes: KnownSizes::new(now),
            open_batches: VecDeque::new(),
            obsolete_sample_replies: 0,
            has_given_up_sample: false,
            out: Outgoing::default(),
        }
    }

    /// Returns the bytes to write now. The last reads may be held back, so that more reads can be
    /// merged with them.
    ///
    /// Reads are held back if enough frames are in flight, and one of them has a plain read. A
    /// recipe sends its read right behind its writes, its watches or a `sync`, so that all of them
    /// share one round trip. Reads that have overtaken the held reads do not count, or a stream of
    /// such reads would hold them back for ever.
    pub(crate) fn output(&self) -> &[u8] {
        let overtaking = self.out.overtaking_count();
        let frames = self.in_flight.len().saturating_sub(self.joined_read_count + overtaking);
        let follows_read = || self.plain_read_count > self.out.open_frame_reads() + overtaking;
        self.out.pending(self.merge_policy.should_delay(frames) && follows_read())
    }

    pub(crate) fn wrote(&mut self, n: usize) {
        self.out.wrote(n);
    }

    /// See [`Outgoing::make_room_for_secret`].
    pub(crate) fn make_room_for_secret(&mut self, len: usize) {
        self.out.make_room_for_secret(len);
    }

    /// Appends bytes without an ordinary xid: handshake, ping, credentials.
    pub(crate) fn write_raw(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.out.write_raw(write);
    }

    /// Assigns the next xid to `frame` and queues it. `change` is its effect on watches.
    #[inline]
    pub(crate) fn send(
        &mut self,
        frame: &[u8],
        sent: Sent<T>,
        change: Option<Box<Change<W>>>,
        now: Instant,
    ) {
        self.send_from(frame, sent, change, Origin::Other, now);
    }

    /// Like [`send`](Self::send), for a request of which more is known.
    pub(crate) fn send_from(
        &mut self,
        frame: &[u8],
        mut sent: Sent<T>,
        change: Option<Box<Change<W>>>,
        origin: Origin,
        now: Instant,
    ) {
        let xid = self.next_xid;
        self.next_xid = next_xid(xid);
        if change.is_none() && self.merge_policy.is_on() && merged::is_plain_read(sent.op, frame) {
            self.send_plain_read(frame, xid, sent, origin, now);
        } else {
            if let Some(change) = change {
                sent.kind = SentKind::ChangesWatches;
                self.changes.push_back((xid, change));
            }
            if ReadWindow::counts(sent.op) {
                self.read_window.on_read_sent(None, now);
            }
            self.out.push(frame, xid);
            self.in_flight.push_back(Some(sent));
        }
        match self.send_groups.back_mut() {
            Some(last) if last.at == now => last.count += 1,
            _ => self.send_groups.push_back(SendGroup { at: now, count: 1 }),
        }
    }

    /// Queues a request that the client sends without a caller.
    pub(crate) fn send_internal(
        &mut self,
        owner: Owner<T>,
        op: OpCode,
        now: Instant,
        body: impl FnOnce(&mut Vec<u8>),
    ) {
        let mut bytes = Vec::new();
        frame::append_request(&mut bytes, op, body);
        self.send(&bytes, Sent::new(owner, op), None, now);
    }

    /// Returns the buffer for the replies of the first batch in the queue.
    pub(crate) fn batch_replies(&mut self) -> &mut BatchReplies {
        &mut self.batch_replies
    }

    /// Returns the replies of a batch whose last reply has arrived.
    pub(crate) fn take_batch_replies(&mut self) -> Box<BatchReplies> {
        // The next batch probably has the same size.
        let next = BatchReplies::with_capacity(self.batch_replies.len());
        Box::new(std::mem::replace(&mut self.batch_replies, next))
    }

    /// If the refusal of the oldest request has arrived early, removes and returns that refusal.
    pub(crate) fn take_due_refusal(&mut self) -> Option<ReplyHeader> {
        if self.early_refusals.is_empty() {
            return None;
        }
        let front = self.front_xid();
        self.early_refusals.remove(&front)
    }

    /// If `xid` is the oldest request and starts a frame of merged reads, returns the number of
    /// those reads.
    #[inline]
    pub(crate) fn merged_read_count(&self, xid: i32) -> Option<usize> {
        let next = self.merged.front()?;
        if next.xid == xid && self.front_xid() == xid { Some(next.reads) } else { None }
    }

    /// Whether the reply with this xid answers merged reads, in order or not.
    pub(crate) fn is_merged(&self, xid: i32) -> bool {
        self.merged.iter().any(|merged| merged.xid == xid)
    }

    /// Returns how many reads the next reply answers.
    pub(crate) fn reads_answered_next(&self) -> usize {
        self.merged.front().and_then(|next| self.merged_read_count(next.xid)).unwrap_or(1)
    }

    /// Removes the oldest merged frame, whose reads the caller then answers one by one. Returns the
    /// number of results in the frame's reply.
    pub(crate) fn split_merged(&mut self, now: Instant) -> usize {
        let Some(merged) = self.merged.pop_front() else { return 0 };
        self.joined_read_count -= merged.reads - 1;
        self.merge_policy.on_merged_reply(self.sent_at(0).unwrap_or(now), now);
        for sent in self.in_flight.iter().take(merged.reads).flatten() {
            if let Some(read) = sent.read.filter(|_| sent.kind != SentKind::Duplicate) {
                self.merge_policy.remove_record(read);
            }
        }
        merged.records
    }

    /// Whether the oldest request is a [duplicate](SentKind::Duplicate) of the read before it.
    #[inline]
    pub(crate) fn is_front_duplicate(&self) -> bool {
        matches!(self.in_flight.front(), Some(Some(Sent { kind: SentKind::Duplicate, .. })))
    }

    /// Returns the opcode of the oldest request.
    pub(crate) fn front_op(&self) -> Option<OpCode> {
        self.in_flight.front()?.as_ref().map(|sent| sent.op)
    }

    /// Removes the request that `header` answers from the queue.
    pub(crate) fn match_reply(&mut self, header: &ReplyHeader) -> ReplyMatch<T, W> {
        match self.position(header.xid) {
            Some(0) => {}
            Some(position) => return self.match_early_reply(position, header),
            None => return ReplyMatch::Unknown,
        }
        let found = self.in_flight.pop_front().flatten();
        let at = self.pop_send_time();
        // Remove the entries of requests that were answered early.
        while let Some(None) = self.in_flight.front() {
            self.in_flight.pop_front();
            self.pop_send_time();
        }
        self.build_reply_match(found, at, header.xid)
    }

    /// Like [`match_reply`](Self::match_reply), for a request that is not the oldest.
    #[cold]
    fn match_early_reply(&mut self, position: usize, header: &ReplyHeader) -> ReplyMatch<T, W> {
        let is_merged = self.is_merged(header.xid);
        match self.in_flight.get_mut(position) {
            Some(Some(_)) if header.err == 0 => ReplyMatch::OutOfOrder,
            Some(Some(sent)) if sent.is_in_batch() || is_merged => {
                match self.early_refusals.insert(header.xid, *header) {
                    None => ReplyMatch::Deferred,
                    Some(_) => ReplyMatch::Unknown,
                }
            }
            Some(sent) => {
                let found = sent.take();
                self.build_reply_match(found, self.sent_at(position), header.xid)
            }
            None => ReplyMatch::Unknown,
        }
    }

    #[inline]
    fn build_reply_match(
        &mut self,
        sent: Option<Sent<T>>,
        at: Option<Instant>,
        xid: i32,
    ) -> ReplyMatch<T, W> {
        match (sent, at) {
            (Some(sent), Some(at)) => {
                let change = if sent.kind == SentKind::ChangesWatches {
                    self.take_change(xid)
                } else {
                    None
                };
                ReplyMatch::Found(AnsweredRequest { sent, change, at })
            }
            _ => ReplyMatch::Unknown,
        }
    }

    /// Removes and returns the watch change of request `xid`, usually the first in `changes`.
    fn take_change(&mut self, xid: i32) -> Option<Box<Change<W>>> {
        let at = self.changes.iter().position(|(of, _)| *of == xid)?;
        self.changes.remove(at).map(|(_, change)| change)
    }

    /// Returns the time at which the request at `position` was sent.
    pub(crate) fn sent_at(&self, mut position: usize) -> Option<Instant> {
        for group in &self.send_groups {
            match position.checked_sub(group.count) {
                Some(later) => position = later,
                None => return Some(group.at),
            }
        }
        None
    }

    /// Removes the send time of the oldest request, and returns that time.
    fn pop_send_time(&mut self) -> Option<Instant> {
        let oldest = self.send_groups.front_mut()?;
        let at = oldest.at;
        oldest.count -= 1;
        if oldest.count == 0 {
            self.send_groups.pop_front();
        }
        Some(at)
    }

    /// Whether the request with this xid comes from a caller, and not from the client itself.
    pub(crate) fn is_from_caller(&self, xid: i32) -> bool {
        let sent = self.position(xid).and_then(|position| self.in_flight.get(position)?.as_ref());
        sent.is_some_and(|sent| matches!(sent.owner, Owner::User(_) | Owner::InBatch))
    }

    /// Whether request `xid` is in flight. This check is for a reply that is too large to read.
    pub(crate) fn is_in_flight(&self, xid: i32) -> bool {
        self.position(xid)
            .is_some_and(|position| matches!(self.in_flight.get(position), Some(Some(_))))
    }

    /// See [`Outgoing::partial_write_len`].
    pub(crate) fn partial_write_len(&self) -> Option<usize> {
        self.out.partial_write_len()
    }

    /// Removes and returns everything in flight, oldest first.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = LostRequest<'_, T, W>> + '_ {
        self.finish_batches();
        let Self { out, in_flight, changes, send_groups, merged, .. } = self;
        send_groups.clear();
        let merged: HashSet<i32> = merged.drain(..).map(|merged| merged.xid).collect();
        let mut unsent: Vec<_> = out.unsent(|xid| merged.contains(&xid)).collect();
        // The unsent frames belong to the newest requests. So match frames and requests from the
        // back.
        let frame_of = |sent: &Option<Sent<T>>| match sent {
            Some(Sent { kind: SentKind::Duplicate, .. }) => unsent.last().cloned(),
            _ => unsent.pop(),
        };
        let mut unsent: Vec<_> = in_flight.iter().rev().map(frame_of).collect();
        in_flight.drain(..).filter_map(move |sent| {
            let unsent = unsent.pop().flatten();
            let sent = sent?;
            let change =
                if sent.kind == SentKind::ChangesWatches { changes.pop_front() } else { None };
            let change = change.map(|(_, change)| change);
            Some(LostRequest { sent, change, unsent })
        })
    }

    pub(crate) fn has_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(crate) fn oldest_write_sent_at(&self) -> Option<Instant> {
        let is_write = |op: OpCode| op.reaches_leader() && op != OpCode::Sync;
        let oldest =
            self.in_flight.iter().position(|it| it.as_ref().is_some_and(|it| is_write(it.op)));
        self.sent_at(oldest?)
    }

    /// Returns a counter that advances when credentials or the oldest request are answered.
    pub(crate) fn reply_count(&self) -> u32 {
        self.auth_reply_count.wrapping_add_signed(self.front_xid())
    }

    /// Returns the tokens of the callers' requests, in flight or in open batches.
    pub(crate) fn tokens_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let in_flight = self.in_flight.iter_mut().flatten();
        let sent = in_flight.filter_map(|sent| match &mut sent.owner {
            Owner::User(token) => Some(token),
            _ => None,
        });
        sent.chain(self.open_batches.iter_mut().map(|batch| &mut batch.token))
    }

    /// Returns the first xid that this connection has not used.
    pub(crate) fn next_xid(&self) -> i32 {
        self.next_xid
    }

    fn front_xid(&self) -> i32 {
        let back = i64::try_from(self.in_flight.len()).unwrap_or(i64::MAX);
        let mut front = i64::from(self.next_xid) - back;
        if front < 1 {
            front += i64::from(i32::MAX);
        }
        i32::try_from(front).unwrap_or(i32::MAX)
    }

    fn position(&self, xid: i32) -> Option<usize> {
        if xid < 1 {
            return None;
        }
        let ahead = i64::try_from(self.in_flight.len()).ok()?;
        // The xids are 1..=i32::MAX, so there are i32::MAX of them, and they wrap around past zero.
        let mut back = i64::from(self.next_xid) - i64::from(xid);
        if back <= 0 {
            back += i64::from(i32::MAX);
        }
        usize::try_from(ahead - back).ok()
    }
}

/// The failure of a request whose connection was lost.
pub(crate) const CONNECTION_LOST: Failure = Failure::ConnectionLoss { sent: true };

/// Returns the xid that follows `xid`. Xids wrap from `i32::MAX` to 1.
pub(crate) fn next_xid(xid: i32) -> i32 {
    if xid == i32::MAX { 1 } else { xid + 1 }
}

fn previous_xid(xid: i32) -> i32 {
    if xid == 1 { i32::MAX } else { xid - 1 }
}

#[cfg(test)]
mod tests;
