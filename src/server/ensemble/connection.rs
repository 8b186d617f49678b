//! Cuts the bytes of a connection into frames, and keeps its replies in order.
//!
//! A request can wait in two places. Before it is carried out, it waits in `stalled` while its
//! member cannot reach a leader with a quorum. Afterwards, its reply waits in `turns` until the
//! member has applied the transaction. Later requests wait behind it in both.

use std::collections::VecDeque;
use std::mem;
use std::net::SocketAddr;
use std::time::Instant;

use super::quorum::Status;
use super::{Effect, Ensemble, Timer};
use crate::proto::code::Code;
use crate::server::auth::Identities;
use crate::server::reply::Reply;
use crate::server::watches::ConnectionId;

const HANDSHAKE_MS: i64 = 10_000;

/// From here on, the driver should stop reading.
const BUSY_REQUESTS: usize = 1000;
const BUSY_BYTES: usize = 4 << 20;
/// Beyond this and one frame, the connection is closed.
const MAX_WAITING_BYTES: usize = 64 << 20;
/// What each waiting request counts beyond its own bytes.
const OVERHEAD: usize = 64;

pub(super) struct Connection {
    pub(super) member: usize,
    pub(super) peer: SocketAddr,
    pub(super) identities: Identities,
    pub(super) session: Option<i64>,
    /// The session timeout that was granted on this connection.
    pub(super) timeout: i64,
    /// When its last frame arrived.
    pub(super) heard: i64,
    /// Its last reply is on the way, and further input is ignored.
    pub(super) closing: bool,
    pub(super) counters: Counters,
    /// The beginning of the next frame.
    partial: Vec<u8>,
    /// Requests, and the codes that they are to be refused with.
    stalled: VecDeque<(Vec<u8>, Option<Code>)>,
    /// What is to be done once the member has applied a zxid.
    turns: VecDeque<(i64, Turn)>,
    waiting_bytes: usize,
}

/// What `cons` shows.
#[derive(Default)]
pub(super) struct Counters {
    pub(super) established_ms: i64,
    pub(super) received: u64,
    pub(super) sent: u64,
    pub(super) last_opcode: Option<i32>,
    pub(super) last_xid: Option<i32>,
}

pub(super) enum Turn {
    Reply(Reply),
    Frame(Vec<u8>),
    /// A request to answer from the member's database.
    Read(Vec<u8>),
    Close,
}

#[derive(PartialEq, Eq)]
pub(super) enum Progress {
    Done,
    /// Nothing has happened. The request is tried again when the members have changed.
    NeedsLeader,
}

impl Turn {
    fn weight(&self) -> usize {
        match self {
            Self::Reply(reply) => OVERHEAD + reply.len(),
            Self::Frame(bytes) | Self::Read(bytes) => OVERHEAD + bytes.len(),
            Self::Close => OVERHEAD,
        }
    }
}

impl Connection {
    pub(super) fn waiting_requests(&self) -> usize {
        self.stalled.len() + self.turns.len()
    }

    pub(super) fn has_turns(&self) -> bool {
        !self.turns.is_empty()
    }

    /// What the member must apply to send all replies.
    pub(super) fn needed_zxid(&self) -> i64 {
        self.turns.iter().map(|(after, _)| *after).max().unwrap_or(0)
    }
}

impl Ensemble {
    /// A member that is stopped, full or unknown closes the connection at once.
    pub(crate) fn accept(&mut self, member: usize, peer: SocketAddr, now: Instant) -> ConnectionId {
        self.tick(now);
        self.last_connection.0 += 1;
        let (id, limit) = (self.last_connection, self.settings.max_connections);
        let refusal = match self.members.get_mut(&member).filter(|it| it.status != Status::Stopped)
        {
            None => Some(format!("member {member} does not run")),
            Some(it) if it.connections.len() >= limit => {
                Some(format!("more than {limit} connections"))
            }
            Some(it) => {
                it.connections.insert(id);
                None
            }
        };
        if let Some(why) = refusal {
            self.effects.extend([Effect::Rejected(id, why), Effect::Close(id)]);
            return id;
        }
        let connection = Connection {
            member,
            peer,
            identities: Identities::new(peer.ip()),
            session: None,
            timeout: 0,
            heard: self.now,
            closing: false,
            counters: Counters { established_ms: self.unix_ms(), ..Counters::default() },
            partial: Vec::new(),
            stalled: VecDeque::new(),
            turns: VecDeque::new(),
            waiting_bytes: 0,
        };
        self.connections.insert(id, connection);
        self.timers.set(Timer::Handshake(id), self.now + HANDSHAKE_MS);
        id
    }

    /// Takes bytes in any pieces. Those of a connection that is closed are ignored.
    pub(crate) fn receive(&mut self, id: ConnectionId, bytes: &[u8], now: Instant) {
        self.input(id, bytes, None, now);
    }

    /// Takes one whole request with its length prefix, between whole frames. It is answered with
    /// `code` in its turn, and not carried out.
    pub(crate) fn refuse(&mut self, id: ConnectionId, frame: &[u8], code: Code, now: Instant) {
        self.input(id, frame, Some(code), now);
    }

    /// Whether the driver should go on reading from this connection.
    pub(crate) fn wants_input(&self, id: ConnectionId) -> bool {
        let has_room = |it: &Connection| {
            it.waiting_requests() < BUSY_REQUESTS && it.waiting_bytes < BUSY_BYTES
        };
        self.connections.get(&id).is_none_or(has_room)
    }

    /// The client or the driver has closed the connection. Its session lives on.
    pub(crate) fn disconnected(&mut self, id: ConnectionId, now: Instant) {
        self.forget(id);
        self.tick(now);
    }

    fn input(&mut self, id: ConnectionId, bytes: &[u8], refusal: Option<Code>, now: Instant) {
        self.tick(now);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut buffer = mem::take(&mut connection.partial);
        if buffer.is_empty() {
            buffer = self.take_frames(id, bytes, refusal).to_vec();
        } else {
            buffer.extend_from_slice(bytes);
            let rest = self.take_frames(id, &buffer, refusal);
            if rest.len() < buffer.len() {
                buffer = rest.to_vec();
            }
        }
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.partial = buffer;
        }
    }

    /// Handles all whole frames, and returns the beginning of the next one.
    fn take_frames<'a>(
        &mut self,
        id: ConnectionId,
        mut bytes: &'a [u8],
        refusal: Option<Code>,
    ) -> &'a [u8] {
        while let Some(connection) = self.connections.get(&id).filter(|it| !it.closing) {
            let Some((prefix, rest)) = bytes.split_first_chunk() else { return bytes };
            let is_first = connection.session.is_none() && connection.stalled.is_empty();
            if is_first && self.four_letter_word(id, prefix) {
                break;
            }
            let (len, limit) = (i32::from_be_bytes(*prefix), self.settings.max_frame);
            let Some(len) = usize::try_from(len).ok().filter(|len| *len <= limit) else {
                self.reject(id, format!("a frame of {len} bytes; the limit is {limit}"));
                break;
            };
            let Some((body, rest)) = rest.split_at_checked(len) else { return bytes };
            self.take_frame(id, body, refusal);
            bytes = rest;
        }
        &[]
    }

    fn take_frame(&mut self, id: ConnectionId, body: &[u8], refusal: Option<Code>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.heard = self.now;
        connection.counters.received += 1;
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.received += 1;
        }
        let is_next = connection.stalled.is_empty();
        self.renew(id);
        let is_done = is_next && self.dispatch(id, body, refusal) == Progress::Done;
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if !is_done {
            connection.waiting_bytes += OVERHEAD + body.len();
            connection.stalled.push_back((body.to_vec(), refusal));
        }
        if connection.waiting_bytes > MAX_WAITING_BYTES + self.settings.max_frame {
            self.reject(id, "too many requests wait".to_owned());
        }
    }

    /// Tries the stalled requests of all connections again.
    pub(super) fn resume_connections(&mut self) {
        let stalled = self.connections.iter().filter(|(_, it)| !it.stalled.is_empty());
        for id in stalled.map(|(id, _)| *id).collect::<Vec<_>>() {
            while self.resume(id).is_some() {}
        }
    }

    /// Returns `None` when the connection gets no further.
    fn resume(&mut self, id: ConnectionId) -> Option<()> {
        let (body, refusal) =
            self.connections.get_mut(&id).filter(|it| !it.closing)?.stalled.pop_front()?;
        let progress = self.dispatch(id, &body, refusal);
        let connection = self.connections.get_mut(&id)?;
        if progress == Progress::NeedsLeader {
            connection.stalled.push_front((body, refusal));
            return None;
        }
        connection.waiting_bytes -= OVERHEAD + body.len();
        Some(())
    }

    /// Does `turn` after the earlier ones, once the member has applied the zxid `after`.
    pub(super) fn enqueue(&mut self, id: ConnectionId, after: i64, turn: Turn) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let number = connection.member;
        let Some(member) = self.members.get_mut(&number) else { return };
        connection.closing |= matches!(turn, Turn::Close);
        if connection.turns.is_empty() && after <= member.zxid {
            let zxid = member.zxid;
            return self.take_turn(id, turn, zxid);
        }
        connection.waiting_bytes += turn.weight();
        connection.turns.push_back((after, turn));
        member.waiting.insert(id);
        self.apply_needed(number);
    }

    /// Does the turns that no longer wait for a transaction.
    pub(super) fn answer_waiting(&mut self, id: ConnectionId) {
        while let Some(connection) = self.connections.get_mut(&id) {
            let Some(member) = self.members.get_mut(&connection.member) else { return };
            let zxid = member.zxid;
            if connection.turns.front().is_some_and(|(after, _)| *after > zxid) {
                return;
            }
            let Some((_, turn)) = connection.turns.pop_front() else {
                member.waiting.remove(&id);
                return;
            };
            connection.waiting_bytes -= turn.weight();
            self.take_turn(id, turn, zxid);
        }
    }

    fn take_turn(&mut self, id: ConnectionId, turn: Turn, zxid: i64) {
        match turn {
            Turn::Reply(reply) => self.send(id, reply.finish(zxid)),
            Turn::Frame(frame) => self.send(id, frame),
            Turn::Read(body) => self.answer_late(id, &body),
            Turn::Close => self.close(id),
        }
    }

    pub(super) fn send(&mut self, id: ConnectionId, frame: Vec<u8>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.counters.sent += 1;
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.sent += 1;
        }
        self.effects.push_back(Effect::Send(id, frame));
    }

    pub(super) fn reject(&mut self, id: ConnectionId, why: String) {
        self.effects.push_back(Effect::Rejected(id, why));
        self.close(id);
    }

    pub(super) fn close(&mut self, id: ConnectionId) {
        if self.forget(id) {
            self.effects.push_back(Effect::Close(id));
        }
    }

    /// Returns whether the connection was open.
    fn forget(&mut self, id: ConnectionId) -> bool {
        let Some(connection) = self.connections.remove(&id) else { return false };
        self.timers.cancel(Timer::Handshake(id));
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.watches.remove_connection(id);
            member.connections.remove(&id);
            member.waiting.remove(&id);
            if let Some(session) = connection.session {
                member.sessions.remove(&session);
            }
        }
        true
    }
}
