//! One connection: its requests in flight, its unsent bytes and its timers.
//!
//! The server replies in the order of the requests. So the requests in flight form a queue with
//! consecutive xids, and a reply's position is its distance from the front, without a map. Only an
//! *error* may arrive early (for an unknown opcode, or a write to a read-only server). A successful
//! reply out of order means that the server is faulty, and ends the connection.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use crate::proto::frame;
use crate::proto::header::ReplyHeader;
use crate::proto::merged;
use crate::proto::opcode::OpCode;
use crate::session::batch::Answers;
use crate::session::failure::Failure;
use crate::session::heartbeat::Heartbeat;
use crate::session::merge::outgoing::{Outgoing, split_frame};
use crate::session::merge::policy::{MergePolicy, ReadId};
use crate::session::replays::Replays;
use crate::session::request::Change;
use crate::session::sasl::Mechanism;

/// The sender of a request.
#[derive(Debug)]
pub(crate) enum Owner<T> {
    User(T),
    /// SetWatches. If it is refused, watches are missing on the server.
    SetWatches,
    /// removeWatches and heartbeats, whose replies change nothing but the lease.
    Housekeeping,
    /// The `sync` that precedes the requests of a renewed session.
    CatchUp,
    /// The question how large the paths of the session's ephemeral nodes are.
    Ephemerals,
    CloseSession,
    /// A token of the SASL exchange.
    Sasl,
    /// The [probe](Probe), unless it is a ping.
    Probe,
    /// A request of a batch other than its last one, which holds the token of the batch.
    InBatch,
}

/// A request that was handed to the socket, or is about to be. It is small, since a hundred
/// thousand of them may be in flight.
#[derive(Debug)]
pub(crate) struct Sent<T> {
    pub(crate) owner: Owner<T>,
    pub(crate) op: OpCode,
    /// Whether this is the last request of a batch.
    pub(crate) ends_batch: bool,
    kind: Kind,
    /// Identifies a plain read while reads are merged.
    read: ReadId,
}

/// A request that was answered.
#[derive(Debug)]
pub(crate) struct Answered<T, W> {
    pub(crate) sent: Sent<T>,
    pub(crate) change: Option<Box<Change<W>>>,
    /// The earliest time at which it can have been sent.
    pub(crate) at: Instant,
}

/// What the link does for a request besides passing its reply on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    /// It has an entry in `changes`.
    Changes,
    /// It is the same merged read as the one before it. So it is not sent, and gets the result of
    /// that one.
    Repeats,
}

/// A request whose connection was lost.
#[derive(Debug)]
pub(crate) struct Lost<'a, T, W> {
    pub(crate) sent: Sent<T>,
    pub(crate) change: Option<Box<Change<W>>>,
    /// The request's frame, if the server cannot have received it.
    pub(crate) unsent: Option<Cow<'a, [u8]>>,
}

/// Requests that were sent at the same time.
#[derive(Debug)]
struct Sending {
    at: Instant,
    /// The number of these requests that are in flight.
    count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The ConnectRequest has been sent.
    Handshake,
    /// Connected, but not all credentials are acknowledged. Nothing else may be sent.
    Authenticating,
    Serving,
    /// closeSession has been sent.
    Closing,
}

/// The first request of a connection, which finds out what the server requires and supports. Its
/// reply completes the authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// It follows the credentials.
    Due(OpCode),
    Sent(OpCode),
    Answered,
}

#[derive(Debug)]
pub(crate) struct Link<T, W> {
    pub(crate) phase: Phase,
    pub(crate) beat: Heartbeat,
    /// The time at which the ConnectRequest was written.
    pub(crate) handshake_at: Instant,
    /// The deadline of the current step: the reply to the handshake, then the last reply of the
    /// SASL exchange, then the replies to the credentials and the probe.
    pub(crate) answer_by: Instant,
    /// The SASL exchange, until it is complete.
    pub(crate) sasl: Option<Box<dyn Mechanism>>,
    pub(crate) probe: Probe,
    /// Whether the server has lost its quorum.
    pub(crate) read_only: bool,
    /// The indices of the machine's credentials that were sent and are not acknowledged yet.
    pub(crate) auth_in_flight: VecDeque<usize>,
    /// Whether the server has accepted credentials or a SASL exchange.
    pub(crate) is_logged_in: bool,
    /// Whether the server looks like ClickHouse Keeper; see [`features`](super::features).
    pub(crate) is_keeper: bool,
    next_xid: i32,
    in_flight: VecDeque<Option<Sent<T>>>,
    /// The changes to watches by the requests in flight, oldest first. Most requests have none.
    changes: VecDeque<(i32, Box<Change<W>>)>,
    /// The times at which the requests in flight were sent, oldest first, with one entry per turn.
    sendings: VecDeque<Sending>,
    /// The replies received so far for the first batch in the queue.
    answers: Answers,
    /// Refusals that arrived early, for requests in batches and for merged reads. They wait for
    /// their turn.
    early: BTreeMap<i32, ReplyHeader>,
    /// Whether and how reads are merged, and the merged frames in flight, oldest first.
    pub(crate) merge_policy: MergePolicy,
    merged: VecDeque<Merged>,
    /// The number of merged reads in flight that have no frame of their own.
    joined: usize,
    pub(crate) replays: Replays,
    out: Outgoing,
}

/// Reads in one frame. They have consecutive xids, and the frame has the first one.
#[derive(Clone, Copy, Debug)]
struct Merged {
    xid: i32,
    reads: usize,
    /// The number of reads without those that [repeat](Kind::Repeats) the one before.
    records: usize,
}

impl<T> Sent<T> {
    pub(crate) fn new(owner: Owner<T>, op: OpCode) -> Self {
        Self { owner, op, ends_batch: false, kind: Kind::Plain, read: ReadId::default() }
    }

    /// Whether it was queued together with others.
    pub(crate) fn is_in_batch(&self) -> bool {
        self.ends_batch || matches!(self.owner, Owner::InBatch)
    }
}

/// The request that a reply belongs to.
#[derive(Debug)]
pub(crate) enum Match<T, W> {
    Found(Answered<T, W>),
    /// A successful reply that arrived out of order: the server is faulty.
    OutOfOrder,
    /// A refusal that arrived early, for a request in a batch or for merged reads. It is kept until
    /// its turn.
    Kept,
    /// There is no such request.
    Unknown,
}

impl<T, W> Link<T, W> {
    pub(crate) fn new(
        beat: Heartbeat,
        now: Instant,
        handshake_timeout: Duration,
        first_xid: i32,
    ) -> Self {
        Self {
            phase: Phase::Handshake,
            beat,
            handshake_at: now,
            answer_by: now + handshake_timeout,
            sasl: None,
            probe: Probe::Answered,
            read_only: false,
            auth_in_flight: VecDeque::new(),
            is_logged_in: false,
            is_keeper: false,
            next_xid: first_xid,
            in_flight: VecDeque::new(),
            changes: VecDeque::new(),
            sendings: VecDeque::new(),
            answers: Answers::default(),
            early: BTreeMap::new(),
            merge_policy: MergePolicy::new(),
            merged: VecDeque::new(),
            joined: 0,
            replays: Replays::default(),
            out: Outgoing::default(),
        }
    }

    /// Returns the bytes to write now. The last reads may wait for others to join them.
    ///
    /// The oldest request counts only if it is a read. A recipe sends its reads right behind a
    /// write or a `sync`, and they are meant to share its round trip.
    pub(crate) fn output(&self) -> &[u8] {
        let frames = self.in_flight.len().saturating_sub(self.joined);
        let policy = &self.merge_policy;
        let counts_oldest =
            || matches!(self.front_op(), Some(OpCode::GetData | OpCode::GetChildren));
        self.out.pending(policy.holds(frames) && (policy.holds(frames - 1) || counts_oldest()))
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
    pub(crate) fn send(
        &mut self,
        frame: &[u8],
        mut sent: Sent<T>,
        change: Option<Box<Change<W>>>,
        now: Instant,
    ) {
        let xid = self.next_xid;
        self.next_xid = after(xid);
        if let Some(change) = change {
            sent.kind = Kind::Changes;
            self.changes.push_back((xid, change));
            self.out.push(frame, xid);
        } else if self.merge_policy.is_on() && merged::is_plain_read(sent.op, frame) {
            sent.read = ReadId::of(frame);
            if self.send_read(frame, xid, sent.read, now) {
                sent.kind = Kind::Repeats;
            }
        } else {
            self.out.push(frame, xid);
        }
        self.in_flight.push_back(Some(sent));
        match self.sendings.back_mut() {
            Some(last) if last.at == now => last.count += 1,
            _ => self.sendings.push_back(Sending { at: now, count: 1 }),
        }
    }

    /// Queues a request of the client's own.
    pub(crate) fn send_own(
        &mut self,
        owner: Owner<T>,
        op: OpCode,
        now: Instant,
        body: impl FnOnce(&mut Vec<u8>),
    ) {
        let mut bytes = Vec::new();
        frame::request(&mut bytes, op, body);
        self.send(&bytes, Sent::new(owner, op), None, now);
    }

    /// Queues a read that others can join, or lets it join those before it. Returns whether it
    /// [repeats](Kind::Repeats) the last one.
    fn send_read(&mut self, frame: &[u8], xid: i32, read: ReadId, now: Instant) -> bool {
        // Only a faulty server answers what it has not received.
        if self.out.open_reads() > self.in_flight.len() {
            self.out.close();
        }
        if self.out.open_reads() == 1 {
            self.merge_policy.forget_old_replies(now);
        }
        let (reads, repeats) = self.out.push_read(frame, xid, read, &mut self.merge_policy);
        match self.merged.back_mut() {
            _ if reads == 1 => return false,
            Some(merged) if reads > 2 => {
                merged.reads = reads;
                merged.records += usize::from(!repeats);
            }
            _ => self.merged.push_back(Merged { xid: before(xid), reads, records: reads }),
        }
        self.joined += 1;
        repeats
    }

    /// Assigns the next xids to the frames in `batch` and queues them. `token` belongs to all of
    /// them.
    pub(crate) fn send_batch(
        &mut self,
        batch: &[u8],
        token: T,
        count: u32,
        op: OpCode,
        now: Instant,
    ) {
        let mut frames = batch;
        let mut token = Some(token);
        for left in (0..count).rev() {
            let ends_batch = left == 0;
            let owner = token.take_if(|_| ends_batch).map_or(Owner::InBatch, Owner::User);
            let (frame, rest) = split_frame(frames);
            frames = rest;
            self.send(frame, Sent { ends_batch, ..Sent::new(owner, op) }, None, now);
        }
    }

    /// Returns the buffer for the replies of the first batch in the queue.
    pub(crate) fn answers(&mut self) -> &mut Answers {
        &mut self.answers
    }

    /// Returns the replies of a batch whose last one has arrived.
    pub(crate) fn take_answers(&mut self) -> Box<Answers> {
        // The next batch probably has the same size.
        let next = Answers::with_room(self.answers.len());
        Box::new(std::mem::replace(&mut self.answers, next))
    }

    /// Returns a refusal that arrived early and whose turn has come.
    pub(crate) fn overdue(&mut self) -> Option<ReplyHeader> {
        if self.early.is_empty() {
            return None;
        }
        let front = self.front_xid();
        self.early.remove(&front)
    }

    /// Returns how many reads the reply with this xid answers, if it is the next one and they were
    /// merged.
    #[inline]
    pub(crate) fn merged_reads(&self, xid: i32) -> Option<usize> {
        let next = self.merged.front()?;
        (next.xid == xid && self.front_xid() == xid).then_some(next.reads)
    }

    /// Whether the reply with this xid answers merged reads, perhaps before its turn.
    pub(crate) fn is_merged(&self, xid: i32) -> bool {
        self.merged.iter().any(|merged| merged.xid == xid)
    }

    /// Returns how many reads the next reply answers.
    pub(crate) fn reads_answered_next(&self) -> usize {
        self.merged.front().and_then(|next| self.merged_reads(next.xid)).unwrap_or(1)
    }

    /// Notes that the merged reads at the front are being answered, one by one. Returns the number
    /// of results that their reply has.
    pub(crate) fn split_merged(&mut self, now: Instant) -> usize {
        let Some(merged) = self.merged.pop_front() else { return 0 };
        self.joined -= merged.reads - 1;
        self.merge_policy.merged_at(self.sent_at(0).unwrap_or(now), now);
        for sent in self.in_flight.iter().take(merged.reads).flatten() {
            if sent.kind != Kind::Repeats {
                self.merge_policy.remove_record(sent.read);
            }
        }
        merged.records
    }

    /// Whether the oldest request [repeats](Kind::Repeats) the one before it.
    #[inline]
    pub(crate) fn repeats_next(&self) -> bool {
        matches!(self.in_flight.front(), Some(Some(Sent { kind: Kind::Repeats, .. })))
    }

    /// Returns the kind of the oldest request.
    pub(crate) fn front_op(&self) -> Option<OpCode> {
        self.in_flight.front()?.as_ref().map(|sent| sent.op)
    }

    /// Removes the request that `header` answers from the queue.
    pub(crate) fn answer(&mut self, header: &ReplyHeader) -> Match<T, W> {
        match self.place(header.xid) {
            Some(0) => {}
            Some(place) => return self.answer_early(place, header),
            None => return Match::Unknown,
        }
        let found = self.in_flight.pop_front().flatten();
        let at = self.forget_oldest();
        // Remove the entries of requests that were answered early.
        while let Some(None) = self.in_flight.front() {
            self.in_flight.pop_front();
            self.forget_oldest();
        }
        self.answered(found, at, header.xid)
    }

    /// Like [`answer`](Self::answer), for a request that is not the oldest.
    #[cold]
    fn answer_early(&mut self, place: usize, header: &ReplyHeader) -> Match<T, W> {
        let is_merged = self.is_merged(header.xid);
        match self.in_flight.get_mut(place) {
            Some(Some(_)) if header.err == 0 => Match::OutOfOrder,
            Some(Some(sent)) if sent.is_in_batch() || is_merged => {
                match self.early.insert(header.xid, *header) {
                    None => Match::Kept,
                    Some(_) => Match::Unknown,
                }
            }
            Some(sent) => {
                let found = sent.take();
                self.answered(found, self.sent_at(place), header.xid)
            }
            None => Match::Unknown,
        }
    }

    #[inline]
    fn answered(&mut self, sent: Option<Sent<T>>, at: Option<Instant>, xid: i32) -> Match<T, W> {
        match (sent, at) {
            (Some(sent), Some(at)) => {
                let change = if sent.kind == Kind::Changes { self.take_change(xid) } else { None };
                Match::Found(Answered { sent, change, at })
            }
            _ => Match::Unknown,
        }
    }

    /// Returns the change to watches by the request `xid`. It is usually the first entry.
    fn take_change(&mut self, xid: i32) -> Option<Box<Change<W>>> {
        let at = self.changes.iter().position(|(of, _)| *of == xid)?;
        self.changes.remove(at).map(|(_, change)| change)
    }

    /// Returns the time at which the request at `place` was sent.
    fn sent_at(&self, mut place: usize) -> Option<Instant> {
        for sending in &self.sendings {
            match place.checked_sub(sending.count) {
                Some(later) => place = later,
                None => return Some(sending.at),
            }
        }
        None
    }

    /// Removes the oldest request, and returns the time at which it was sent.
    fn forget_oldest(&mut self) -> Option<Instant> {
        let oldest = self.sendings.front_mut()?;
        let at = oldest.at;
        oldest.count -= 1;
        if oldest.count == 0 {
            self.sendings.pop_front();
        }
        Some(at)
    }

    /// Whether a caller waits for the reply with this xid, and not the client itself.
    pub(crate) fn is_from_caller(&self, xid: i32) -> bool {
        let sent = self.place(xid).and_then(|place| self.in_flight.get(place)?.as_ref());
        sent.is_some_and(|sent| matches!(sent.owner, Owner::User(_) | Owner::InBatch))
    }

    /// Whether `xid` is in flight, for a frame whose body will not be read.
    pub(crate) fn expects(&self, xid: i32) -> bool {
        self.place(xid).is_some_and(|place| matches!(self.in_flight.get(place), Some(Some(_))))
    }

    /// See [`Outgoing::begun`].
    pub(crate) fn begun(&self) -> Option<usize> {
        self.out.begun()
    }

    /// Removes and returns everything in flight, oldest first.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = Lost<'_, T, W>> + '_ {
        let Self { out, in_flight, changes, sendings, merged, .. } = self;
        sendings.clear();
        let merged: HashSet<i32> = merged.drain(..).map(|merged| merged.xid).collect();
        let mut unsent: Vec<_> = out.unsent(|xid| merged.contains(&xid)).collect();
        // The last requests are those that the socket has not accepted completely. So their frames
        // are assigned from the last to the first.
        let frame_of = |sent: &Option<Sent<T>>| match sent {
            Some(Sent { kind: Kind::Repeats, .. }) => unsent.last().cloned(),
            _ => unsent.pop(),
        };
        let mut unsent: Vec<_> = in_flight.iter().rev().map(frame_of).collect();
        in_flight.drain(..).filter_map(move |sent| {
            let unsent = unsent.pop().flatten();
            let sent = sent?;
            let change = if sent.kind == Kind::Changes { changes.pop_front() } else { None };
            let change = change.map(|(_, change)| change);
            Some(Lost { sent, change, unsent })
        })
    }

    pub(crate) fn has_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(crate) fn in_flight_mut(&mut self) -> impl Iterator<Item = &mut Sent<T>> {
        self.in_flight.iter_mut().flatten()
    }

    fn front_xid(&self) -> i32 {
        let back = i64::try_from(self.in_flight.len()).unwrap_or(i64::MAX);
        let mut front = i64::from(self.next_xid) - back;
        if front < 1 {
            front += i64::from(i32::MAX);
        }
        i32::try_from(front).unwrap_or(i32::MAX)
    }

    fn place(&self, xid: i32) -> Option<usize> {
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
pub(crate) const LOST: Failure = Failure::ConnectionLoss { sent: true };

pub(crate) fn after(xid: i32) -> i32 {
    if xid == i32::MAX { 1 } else { xid + 1 }
}

fn before(xid: i32) -> i32 {
    if xid == 1 { i32::MAX } else { xid - 1 }
}

#[cfg(test)]
mod tests;
