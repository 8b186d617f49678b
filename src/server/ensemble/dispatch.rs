//! Routes a request: the member answers reads, and the leader commits writes.

use super::leader::LeaderAction;
use super::quorum::MemberStatus;
use super::response::Response;
use super::{Effect, Ensemble, RequestOrigin, Timer};
use crate::proto::code::Code;
use crate::proto::header::XID_PING;
use crate::proto::jute::{DecodeError, Reader, Writer};
use crate::proto::opcode::OpCode;
use crate::server::auth::Identities;
use crate::server::read::ReadContext;
use crate::server::reply::ReplyFrame;
use crate::server::request::{ClientRequest, ReadRequest};
use crate::server::transaction::Change;
use crate::server::watches::ConnectionId;
use crate::server::write::{self, TransactionDraft};

impl Ensemble {
    /// Handles a request of a connection that has a session.
    pub(super) fn dispatch(&mut self, id: ConnectionId, body: &[u8], refusal: Option<Code>) {
        let Some(connection) = self.connections.get(&id) else { return };
        let Some(session) = connection.session else { return };
        let number = connection.member;
        let must_wait = connection.has_queued_responses();
        let (xid, opcode, request) = match self.decode_request(body) {
            Ok(decoded) => decoded,
            Err(error) => return self.reject(id, format!("bad request: {error}")),
        };
        self.record_request(id, xid, opcode);
        let origin = self.origin(session, xid, opcode);
        let read_only = self.is_read_only(number);
        let is_leader = self.leader == Some(number);
        let empty = |code| Response::Reply(ReplyFrame::empty(xid, code));
        if let Some(code) = refusal {
            return self.enqueue(id, 0, empty(code));
        }
        match request {
            ClientRequest::Unimplemented => self.refuse_unimplemented(id, origin),
            ClientRequest::Auth { scheme, credentials } => {
                self.authenticate(id, xid, &scheme, credentials)
            }
            // Apache's leader drops the request. The commit of the session's end closes the
            // connection.
            _ if is_leader && self.is_ending(session) => {
                self.forward(id, origin, LeaderAction::Barrier(id, Response::Nothing));
            }
            // A follower does not know that a session has moved, but the leader does.
            ClientRequest::Read(_) | ClientRequest::Sync(_)
                if is_leader && self.has_session_moved(session, number) =>
            {
                self.enqueue(id, 0, Response::Close);
            }
            ClientRequest::Read(_) if must_wait => {
                self.enqueue(id, 0, Response::PendingRead(body.to_vec()))
            }
            ClientRequest::Read(read) => self.answer_read(id, xid, &read),
            ClientRequest::Write(_) | ClientRequest::Sync(_) if read_only => {
                self.enqueue(id, 0, empty(Code::NotReadOnly));
            }
            ClientRequest::CloseSession if read_only => {
                self.timers.cancel(Timer::LocalSession(number, session));
                self.enqueue(id, 0, empty(Code::Ok));
                self.enqueue(id, 0, Response::Close);
            }
            ClientRequest::Sync(path) => self.handle_sync(id, number, origin, &path),
            ClientRequest::Write(_) => {
                let Some(connection) = self.connections.get(&id) else { return };
                let write = LeaderAction::Write(id, body.to_vec(), connection.identities.clone());
                self.forward(id, origin, write);
            }
            ClientRequest::CloseSession => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.is_closing = true;
                }
                self.forward(id, origin, LeaderAction::EndSession);
                self.forward(id, origin, LeaderAction::Barrier(id, empty(Code::Ok)));
                self.enqueue(id, 0, Response::Close);
            }
        }
    }

    fn decode_request<'a>(
        &self,
        body: &'a [u8],
    ) -> Result<(i32, i32, ClientRequest<'a>), DecodeError> {
        let mut r = Reader::new(body);
        let xid = r.i32()?;
        let opcode = r.i32()?;
        Ok((xid, opcode, ClientRequest::decode(opcode, &mut r, self.settings.release)?))
    }

    fn record_request(&mut self, id: ConnectionId, xid: i32, opcode: i32) {
        if let Some(stats) = self.connections.get_mut(&id).map(|it| &mut it.stats) {
            stats.last_opcode = Some(opcode);
            if xid >= 0 {
                stats.last_xid = Some(xid);
            }
        }
    }

    pub(super) fn has_session_moved(&self, session: i64, number: usize) -> bool {
        self.session_owners.get(&session).is_some_and(|owner| *owner != number)
    }

    fn refuse_unimplemented(
        &mut self,
        id: ConnectionId,
        RequestOrigin { xid, opcode, .. }: RequestOrigin,
    ) {
        let release = self.settings.release;
        self.effects.push_back(Effect::Unimplemented(match OpCode::from_raw(opcode) {
            Some(OpCode::Sasl) => "SASL is not implemented".to_owned(),
            Some(op) => {
                format!("the operation {op:?} is not implemented in {}", release.version_string())
            }
            None => format!("the operation {opcode} is not implemented"),
        }));
        self.enqueue(
            id,
            0,
            Response::Frame(ReplyFrame::empty(xid, Code::Unimplemented).finish(-1)),
        );
        self.enqueue(id, 0, Response::Close);
    }

    /// Handles an auth packet. As on Apache's server, the reply has no zxid, and overtakes the
    /// queued replies.
    fn authenticate(&mut self, id: ConnectionId, xid: i32, scheme: &str, secret: Option<&[u8]>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let outcome = connection.identities.add_credentials(scheme, secret, &self.settings);
        self.send(id, ReplyFrame::new(xid, |_| outcome).finish(0));
        if outcome.is_err() {
            self.reject(id, "authentication failed; the schemes are digest and ip".to_owned());
        }
    }

    /// Answers a read that was queued behind earlier responses.
    pub(super) fn answer_queued_read(&mut self, id: ConnectionId, body: &[u8]) {
        if let Ok((xid, _, ClientRequest::Read(read))) = self.decode_request(body) {
            self.answer_read(id, xid, &read);
        }
    }

    fn answer_read(&mut self, id: ConnectionId, xid: i32, read: &ReadRequest<'_>) {
        let Some(connection) = self.connections.get(&id) else { return };
        let Some(member) = self.members.get_mut(&connection.member) else { return };
        let mut context = ReadContext {
            settings: &self.settings,
            database: member.own_database.as_ref().unwrap_or(&self.database),
            watches: &mut member.watches,
            connection: id,
            session: connection.session.unwrap_or(0),
            identities: &connection.identities,
            missed_event_frames: Vec::new(),
        };
        let xid = if matches!(read, ReadRequest::Ping) { XID_PING } else { xid };
        let reply =
            ReplyFrame::new(xid, |out| context.answer(read, out)).finish(member.reported_zxid);
        let events = context.missed_event_frames;
        let limit = self.settings.max_watches;
        if member.watches.watched_path_count(id) > limit {
            return self.reject(id, format!("more than {limit} paths are watched"));
        }
        for frame in events.into_iter().chain([reply]) {
            self.send(id, frame);
        }
    }

    /// A leader answers a sync without a quorum, and so does a deposed leader. A follower's sync
    /// waits for the leader, and for the leader's proposals.
    fn handle_sync(&mut self, id: ConnectionId, number: usize, origin: RequestOrigin, path: &str) {
        let reply = Response::Reply(ReplyFrame::new(origin.xid, |out| {
            Writer::new(out).string(path);
            Ok(())
        }));
        if self.leader == Some(number) {
            self.enqueue(id, self.database.zxid, reply);
        } else if self.status(number) == (MemberStatus::Outdated { was_leader: true }) {
            self.enqueue(id, 0, reply);
        } else {
            self.forward(id, origin, LeaderAction::Barrier(id, reply));
        }
    }

    /// Commits a write or its refusal, even if the connection has closed. There must be a quorum.
    pub(super) fn write(
        &mut self,
        id: ConnectionId,
        origin: RequestOrigin,
        body: &[u8],
        identities: &Identities,
    ) {
        let Ok((_, _, ClientRequest::Write(request))) = &self.decode_request(body) else { return };
        let RequestOrigin { session, xid, opcode, .. } = origin;
        let draft = TransactionDraft::new(&self.settings, &self.database, session, identities);
        let is_alive = self.database.sessions.contains_key(&session);
        let outcome =
            if is_alive { draft.prepare(request) } else { Err(Code::SessionExpired.into()) };
        let reply = match outcome {
            Ok(changes) => {
                if changes.iter().any(sets_quota) {
                    self.effects.push_back(Effect::Unimplemented(NO_QUOTAS_MESSAGE.to_owned()));
                }
                let (transaction, stats) = self.commit(origin, Ok(changes));
                self.upgrade_session(session);
                ReplyFrame::new(xid, |out| {
                    write::encode_success(
                        request,
                        &transaction.changes,
                        &stats,
                        &mut Writer::new(out),
                    );
                    Ok(())
                })
            }
            Err(refusal) => {
                if opcode == OpCode::Reconfig.raw() {
                    self.effects.push_back(Effect::Unimplemented(NO_RECONFIG_MESSAGE.to_owned()));
                }
                self.commit(origin, Err(refusal.code));
                ReplyFrame::new(xid, |out| {
                    write::encode_failure(request, refusal, &mut Writer::new(out))
                })
            }
        };
        self.complete(id, Response::Reply(reply));
    }
}

const NO_QUOTAS_MESSAGE: &str =
    "quotas are not implemented: they are stored, but nothing is counted";
const NO_RECONFIG_MESSAGE: &str = "reconfiguration is not implemented, and is rejected as disabled";

fn sets_quota(change: &Change) -> bool {
    matches!(change, Change::Create { path, .. }
        if path.starts_with("/zookeeper/quota/") && path.ends_with("/zookeeper_limits"))
}
