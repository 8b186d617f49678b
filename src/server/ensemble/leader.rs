//! The way of a request from its member to its commit.
//!
//! ```text
//! connection ──▶ the member's `forwarded` ──▶ the leader's `proposals` ──▶ commit
//!                waits for the leader         waits for a quorum
//! ```
//!
//! Both queues are empty in a healthy ensemble. A request that has left its connection no longer
//! depends on the connection: as on Apache's servers, it takes effect even if its client has given
//! up. A forwarded request is lost when its member stops following the leader. A proposal is lost
//! when another member becomes the leader.

use std::collections::VecDeque;

use super::response::{REQUEST_OVERHEAD_BYTES, Response};
use super::{Ensemble, RequestOrigin, Timer};
use crate::proto::code::Code;
use crate::proto::opcode::OpCode;
use crate::secret::Secret;
use crate::server::auth::Identities;
use crate::server::watches::ConnectionId;

/// A queue of this size takes no further request. The limits of a connection do not bound a queue,
/// because the requests outlive their connections.
const MAX_QUEUE_BYTES: usize = 128 << 20;

pub(super) struct LeaderRequest {
    member: usize,
    origin: RequestOrigin,
    action: LeaderAction,
}

/// A handshake that its member has admitted.
pub(super) struct Handshake {
    pub(super) connection: ConnectionId,
    /// The session timeout to grant.
    pub(super) timeout: i64,
    pub(super) password: Secret,
    pub(super) has_read_only_flag: bool,
}

pub(super) enum LeaderAction {
    OpenSession(Handshake),
    /// Moves the session to the request's member. It needs no quorum.
    ResumeSession(Handshake),
    /// A close or an expiry.
    EndSession,
    /// The body of a write, and the identities that its connection had when the write arrived.
    Write(ConnectionId, Vec<u8>, Identities),
    /// A write that has reached the leader after its session has moved to another member.
    RefuseMoved(ConnectionId),
    /// Holds back a response, and all later responses, until the earlier proposals are committed.
    Barrier(ConnectionId, Response),
    Sweep,
}

#[derive(Default)]
pub(super) struct RequestQueue {
    requests: VecDeque<LeaderRequest>,
    bytes: usize,
}

impl LeaderAction {
    fn queued_size(&self) -> usize {
        match self {
            Self::OpenSession(handshake) | Self::ResumeSession(handshake) => {
                REQUEST_OVERHEAD_BYTES + handshake.password.expose().len()
            }
            Self::Write(_, body, _) => REQUEST_OVERHEAD_BYTES + body.len(),
            Self::Barrier(_, response) => response.queued_size(),
            Self::EndSession | Self::RefuseMoved(_) | Self::Sweep => REQUEST_OVERHEAD_BYTES,
        }
    }
}

impl RequestQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    fn push(&mut self, request: LeaderRequest) {
        self.bytes += request.action.queued_size();
        self.requests.push_back(request);
    }

    fn pop(&mut self) -> Option<LeaderRequest> {
        let request = self.requests.pop_front()?;
        self.bytes -= request.action.queued_size();
        Some(request)
    }
}

impl Ensemble {
    /// Sends a request of a connection to the leader.
    pub(super) fn forward(
        &mut self,
        id: ConnectionId,
        origin: RequestOrigin,
        action: LeaderAction,
    ) {
        let Some(number) = self.connections.get(&id).map(|it| it.member) else { return };
        let reaches_leader = self.reaches_leader(number);
        let Some(member) = self.members.get(&number) else { return };
        let queue = if reaches_leader { &self.proposals } else { &member.forwarded };
        if queue.bytes >= MAX_QUEUE_BYTES {
            return self.reject(id, "too many requests wait for a quorum".to_owned());
        }
        if matches!(action, LeaderAction::Write(..) | LeaderAction::Barrier(..)) {
            self.enqueue(id, 0, Response::Pending(action.queued_size()));
        }
        let request = LeaderRequest { member: number, origin, action };
        if reaches_leader {
            self.receive_at_leader(request);
        } else if let Some(member) = self.members.get_mut(&number) {
            member.forwarded.push(request);
        }
    }

    /// Commits the proposals, and then passes on the forwarded requests, as far as the members
    /// reach one another.
    pub(super) fn deliver_requests(&mut self) {
        self.commit_proposals();
        for number in 1..=self.members.len() {
            while self.reaches_leader(number) {
                let member = self.members.get_mut(&number);
                let Some(request) = member.and_then(|it| it.forwarded.pop()) else { break };
                self.receive_at_leader(request);
            }
        }
    }

    /// Lets the leader decide that a session has expired. It needs no quorum for the decision.
    pub(super) fn propose_expiry(&mut self, session: i64) {
        let origin = self.origin(session, 0, OpCode::CloseSession.raw());
        let action = LeaderAction::EndSession;
        self.receive_at_leader(LeaderRequest { member: self.last_leader, origin, action });
    }

    /// Lets the leader decide on a sweep. The commit of the sweep schedules the next sweep, and so
    /// does an election.
    pub(super) fn propose_sweep(&mut self) {
        let Some(member) = self.leader else { return };
        if self.database.due_for_sweep(self.unix_ms()).is_empty() {
            return self.schedule_sweep();
        }
        let origin = self.origin(0, 0, 0);
        self.receive_at_leader(LeaderRequest { member, origin, action: LeaderAction::Sweep });
    }

    /// Whether the member has seen a write of this session that is not committed yet. The leader
    /// sees all proposals.
    pub(super) fn has_uncommitted_write(&self, number: usize, session: i64) -> bool {
        self.proposals.requests.iter().any(|request| {
            matches!(request.action, LeaderAction::Write(..))
                && request.origin.session == session
                && (request.member == number || self.leader == Some(number))
        })
    }

    /// Whether the leader has decided to end the session, but has not committed that yet.
    pub(super) fn is_ending(&self, session: i64) -> bool {
        self.database.sessions.contains_key(&session)
            && self.timers.get(Timer::Session(session)).is_none()
    }

    /// Takes the decisions that need no quorum, and proposes the rest.
    fn receive_at_leader(&mut self, mut request: LeaderRequest) {
        request.origin.time_ms = self.unix_ms();
        let session = request.origin.session;
        match request.action {
            LeaderAction::ResumeSession(_) => return self.execute(request),
            LeaderAction::Barrier(..) if self.proposals.is_empty() => return self.execute(request),
            LeaderAction::Write(id, ..) if self.has_session_moved(session, request.member) => {
                request.action = LeaderAction::RefuseMoved(id);
            }
            LeaderAction::EndSession => self.timers.cancel(Timer::Session(session)),
            _ => {}
        }
        self.proposals.push(request);
        self.commit_proposals();
    }

    pub(super) fn commit_proposals(&mut self) {
        while self.has_quorum() {
            let Some(request) = self.proposals.pop() else { return };
            self.execute(request);
        }
    }

    fn execute(&mut self, LeaderRequest { member, origin, action }: LeaderRequest) {
        match action {
            LeaderAction::OpenSession(handshake) => self.open_session(member, origin, &handshake),
            LeaderAction::ResumeSession(handshake) => {
                self.resume_session(member, origin, &handshake);
            }
            LeaderAction::EndSession => self.end_session(origin),
            LeaderAction::Write(id, body, identities) => self.write(id, origin, &body, &identities),
            LeaderAction::RefuseMoved(id) => {
                self.commit(origin, Err(Code::SessionMoved));
                self.complete(id, Response::Close);
            }
            LeaderAction::Barrier(id, response) => self.complete(id, response),
            LeaderAction::Sweep => _ = self.commit_sweep(origin.time_ms),
        }
    }
}
