//! Splits the bytes of a connection into frames, and keeps its replies in order.
//!
//! Each response waits in `responses` until the earlier responses are sent, and until the member
//! has applied its transaction. A request that is on its way to the leader keeps its place there.

use std::collections::VecDeque;
use std::mem;
use std::net::SocketAddr;
use std::time::Instant;

use super::quorum::MemberStatus;
use super::response::{REQUEST_OVERHEAD_BYTES, Response};
use super::{Effect, Ensemble, Timer};
use crate::proto::code::Code;
use crate::server::auth::Identities;
use crate::server::watches::ConnectionId;

const HANDSHAKE_TIMEOUT_MS: i64 = 10_000;

/// Backpressure: with this many queued requests or bytes, the driver should stop reading.
const BACKPRESSURE_REQUESTS: usize = 1000;
const BACKPRESSURE_BYTES: usize = 4 << 20;
/// The connection is closed if its queues exceed this size by more than one frame.
const MAX_WAITING_BYTES: usize = 64 << 20;

pub(super) struct ClientConnection {
    pub(super) member: usize,
    pub(super) peer: SocketAddr,
    pub(super) identities: Identities,
    /// Whether the first frame has arrived.
    has_handshake: bool,
    pub(super) session: Option<i64>,
    /// The session timeout that was granted on this connection.
    pub(super) session_timeout_ms: i64,
    /// When the last frame arrived.
    pub(super) last_frame_at: i64,
    /// Whether the connection closes after its queued replies. If true, further input is ignored.
    pub(super) is_closing: bool,
    pub(super) stats: ConnectionStats,
    /// The received bytes of a frame that is not complete yet.
    partial_frame: Vec<u8>,
    /// The requests that wait for the answer to the handshake, each with its injected error code,
    /// if any.
    early_requests: VecDeque<(Vec<u8>, Option<Code>)>,
    /// The queued responses, each with the zxid that the member must apply first.
    responses: VecDeque<(i64, Response)>,
    waiting_bytes: usize,
}

/// The statistics that the four-letter word `cons` shows.
#[derive(Default)]
pub(super) struct ConnectionStats {
    pub(super) established_ms: i64,
    pub(super) packets_received: u64,
    pub(super) packets_sent: u64,
    pub(super) last_opcode: Option<i32>,
    pub(super) last_xid: Option<i32>,
}

impl ClientConnection {
    pub(super) fn waiting_request_count(&self) -> usize {
        self.early_requests.len() + self.responses.len()
    }

    pub(super) fn has_queued_responses(&self) -> bool {
        !self.responses.is_empty()
    }

    /// Returns the zxid that the member must apply before it can send all queued responses.
    pub(super) fn needed_zxid(&self) -> i64 {
        self.responses.iter().map(|(after, _)| *after).max().unwrap_or(0)
    }
}

impl Ensemble {
    /// Accepts a connection. If the member is stopped, full or unknown, the connection is closed at
    /// once.
    pub(crate) fn accept(&mut self, member: usize, peer: SocketAddr, now: Instant) -> ConnectionId {
        self.tick(now);
        self.last_connection_id.0 += 1;
        let id = self.last_connection_id;
        let limit = self.settings.max_connections;
        let refusal =
            match self.members.get_mut(&member).filter(|it| it.status != MemberStatus::Stopped) {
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
        let connection = ClientConnection {
            member,
            peer,
            identities: Identities::new(peer.ip()),
            has_handshake: false,
            session: None,
            session_timeout_ms: 0,
            last_frame_at: self.now,
            is_closing: false,
            stats: ConnectionStats { established_ms: self.unix_ms(), ..ConnectionStats::default() },
            partial_frame: Vec::new(),
            early_requests: VecDeque::new(),
            responses: VecDeque::new(),
            waiting_bytes: 0,
        };
        self.connections.insert(id, connection);
        self.timers.set(Timer::Handshake(id), self.now + HANDSHAKE_TIMEOUT_MS);
        id
    }

    /// Handles input, which may end in the middle of a frame. Ignores a closed connection.
    pub(crate) fn receive(&mut self, id: ConnectionId, bytes: &[u8], now: Instant) {
        self.handle_input(id, bytes, None, now);
    }

    /// Answers a request with `code` instead of executing it. The reply keeps its place in the
    /// order. `frame` is one whole request with its length prefix, and the earlier input must have
    /// ended at a frame boundary.
    pub(crate) fn refuse(&mut self, id: ConnectionId, frame: &[u8], code: Code, now: Instant) {
        self.handle_input(id, frame, Some(code), now);
    }

    /// Whether the driver should keep reading from this connection.
    pub(crate) fn wants_input(&self, id: ConnectionId) -> bool {
        let has_capacity = |it: &ClientConnection| {
            it.waiting_request_count() < BACKPRESSURE_REQUESTS
                && it.waiting_bytes < BACKPRESSURE_BYTES
        };
        self.connections.get(&id).is_none_or(has_capacity)
    }

    /// The client or the driver has closed the connection. The session stays open, and the
    /// requests that are on their way to the leader still take effect.
    pub(crate) fn disconnected(&mut self, id: ConnectionId, now: Instant) {
        self.remove_connection(id);
        self.tick(now);
    }

    fn handle_input(
        &mut self,
        id: ConnectionId,
        bytes: &[u8],
        refusal: Option<Code>,
        now: Instant,
    ) {
        self.tick(now);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut buffer = mem::take(&mut connection.partial_frame);
        if buffer.is_empty() {
            buffer = self.handle_frames(id, bytes, refusal).to_vec();
        } else {
            buffer.extend_from_slice(bytes);
            let rest = self.handle_frames(id, &buffer, refusal);
            if rest.len() < buffer.len() {
                buffer = rest.to_vec();
            }
        }
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.partial_frame = buffer;
        }
    }

    /// Handles all whole frames, and returns the remaining bytes, which are an incomplete frame.
    fn handle_frames<'a>(
        &mut self,
        id: ConnectionId,
        mut bytes: &'a [u8],
        refusal: Option<Code>,
    ) -> &'a [u8] {
        while let Some(connection) = self.connections.get(&id).filter(|it| !it.is_closing) {
            let Some((prefix, rest)) = bytes.split_first_chunk() else { return bytes };
            if !connection.has_handshake && self.try_answer_four_letter_word(id, prefix) {
                break;
            }
            let len = i32::from_be_bytes(*prefix);
            let limit = self.settings.max_frame_bytes;
            let Some(len) = usize::try_from(len).ok().filter(|len| *len <= limit) else {
                self.reject(id, format!("a frame of {len} bytes; the limit is {limit}"));
                break;
            };
            let Some((body, rest)) = rest.split_at_checked(len) else { return bytes };
            self.handle_frame(id, body, refusal);
            bytes = rest;
        }
        &[]
    }

    fn handle_frame(&mut self, id: ConnectionId, body: &[u8], refusal: Option<Code>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.last_frame_at = self.now;
        connection.stats.packets_received += 1;
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.packets_received += 1;
        }
        let number = connection.member;
        if !mem::replace(&mut connection.has_handshake, true) {
            self.handshake(id, number, body);
        } else if connection.session.is_none() {
            connection.waiting_bytes += REQUEST_OVERHEAD_BYTES + body.len();
            connection.early_requests.push_back((body.to_vec(), refusal));
        } else {
            self.renew_session(id);
            self.dispatch(id, body, refusal);
        }
        let Some(connection) = self.connections.get(&id) else { return };
        if connection.waiting_bytes > MAX_WAITING_BYTES + self.settings.max_frame_bytes {
            self.reject(id, "too many requests wait".to_owned());
        }
    }

    /// Dispatches the early requests of the connections that have got their sessions.
    pub(super) fn retry_all_stalled_requests(&mut self) {
        let is_ready =
            |it: &ClientConnection| it.session.is_some() && !it.early_requests.is_empty();
        let ready = self.connections.iter().filter(|(_, it)| is_ready(it));
        for id in ready.map(|(id, _)| *id).collect::<Vec<_>>() {
            while let Some(connection) = self.connections.get_mut(&id).filter(|it| !it.is_closing) {
                let Some((body, refusal)) = connection.early_requests.pop_front() else { break };
                connection.waiting_bytes -= REQUEST_OVERHEAD_BYTES + body.len();
                self.dispatch(id, &body, refusal);
            }
        }
    }

    /// Sends `response` after the earlier responses, once the member has applied the zxid `after`.
    pub(super) fn enqueue(&mut self, id: ConnectionId, after: i64, response: Response) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let number = connection.member;
        let Some(member) = self.members.get_mut(&number) else { return };
        connection.is_closing |= matches!(response, Response::Close);
        if connection.responses.is_empty() && after <= member.zxid && !response.is_pending() {
            let zxid = member.reported_zxid;
            return self.respond(id, response, zxid);
        }
        connection.waiting_bytes += response.queued_size();
        connection.responses.push_back((after, response));
        member.waiting_connections.insert(id);
        self.apply_backlog_as_allowed(number);
    }

    /// Puts the leader's response in the first pending place. The response is sent once the member
    /// has applied all that is committed now.
    pub(super) fn complete(&mut self, id: ConnectionId, response: Response) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let Some(place) = connection.responses.iter_mut().find(|(_, it)| it.is_pending()) else {
            return;
        };
        let number = connection.member;
        connection.is_closing |= matches!(response, Response::Close);
        connection.waiting_bytes += response.queued_size();
        connection.waiting_bytes -= place.1.queued_size();
        *place = (self.database.zxid, response);
        self.send_ready_responses(id);
        self.apply_backlog_as_allowed(number);
    }

    /// Sends the queued responses whose transactions the member has applied.
    pub(super) fn send_ready_responses(&mut self, id: ConnectionId) {
        while let Some(connection) = self.connections.get_mut(&id) {
            let Some(member) = self.members.get_mut(&connection.member) else { return };
            let applied = member.zxid;
            if connection
                .responses
                .front()
                .is_some_and(|(after, it)| *after > applied || it.is_pending())
            {
                return;
            }
            let Some((_, response)) = connection.responses.pop_front() else {
                member.waiting_connections.remove(&id);
                return;
            };
            connection.waiting_bytes -= response.queued_size();
            let zxid = member.reported_zxid;
            self.respond(id, response, zxid);
        }
    }

    fn respond(&mut self, id: ConnectionId, response: Response, zxid: i64) {
        match response {
            Response::Reply(reply) => self.send(id, reply.finish(zxid)),
            Response::Frame(frame) => self.send(id, frame),
            Response::PendingRead(body) => self.answer_queued_read(id, &body),
            Response::Close => self.close(id),
            Response::Pending(_) | Response::Nothing => {}
        }
    }

    pub(super) fn send(&mut self, id: ConnectionId, frame: Vec<u8>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.stats.packets_sent += 1;
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.packets_sent += 1;
        }
        self.effects.push_back(Effect::Send(id, frame));
    }

    pub(super) fn reject(&mut self, id: ConnectionId, why: String) {
        self.effects.push_back(Effect::Rejected(id, why));
        self.close(id);
    }

    pub(super) fn close(&mut self, id: ConnectionId) {
        if self.remove_connection(id) {
            self.effects.push_back(Effect::Close(id));
        }
    }

    /// Returns whether the connection was open.
    fn remove_connection(&mut self, id: ConnectionId) -> bool {
        let Some(connection) = self.connections.remove(&id) else { return false };
        self.timers.cancel(Timer::Handshake(id));
        if let Some(member) = self.members.get_mut(&connection.member) {
            member.watches.remove_connection(id);
            member.connections.remove(&id);
            member.waiting_connections.remove(&id);
            if let Some(session) = connection.session {
                member.sessions.remove(&session);
            }
        }
        true
    }
}
