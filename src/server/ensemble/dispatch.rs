//! Decides who carries out a request: the member by itself, or the leader.

use super::connection::{Progress, Turn};
use super::quorum::Status;
use super::{Effect, Ensemble, Origin, Timer};
use crate::proto::code::Code;
use crate::proto::header::XID_PING;
use crate::proto::jute::{DecodeError, Reader, Writer};
use crate::proto::opcode::OpCode;
use crate::server::read::Reading;
use crate::server::reply::Reply;
use crate::server::request::{Read, Request, Write};
use crate::server::transaction::Change;
use crate::server::watches::ConnectionId;
use crate::server::write::{self, Draft};

impl Ensemble {
    pub(super) fn dispatch(
        &mut self,
        id: ConnectionId,
        body: &[u8],
        refusal: Option<Code>,
    ) -> Progress {
        let Some(connection) = self.connections.get(&id) else { return Progress::Done };
        let (number, must_wait) = (connection.member, connection.has_turns());
        let Some(session) = connection.session else { return self.handshake(id, number, body) };
        let (xid, opcode, request) = match self.decode(body) {
            Ok(decoded) => decoded,
            Err(error) => {
                self.reject(id, format!("bad request: {error}"));
                return Progress::Done;
            }
        };
        self.count(id, xid, opcode);
        let origin = Origin { session, xid, opcode };
        let read_only = self.is_read_only(number);
        let can_commit = || self.is_linked(number) && self.has_quorum();
        let empty = |code| Turn::Reply(Reply::empty(xid, code));
        if let Some(code) = refusal {
            self.enqueue(id, 0, empty(code));
            return Progress::Done;
        }
        match request {
            Request::Unimplemented => self.unimplemented(id, origin),
            Request::Auth { scheme, credentials } => {
                self.authenticate(id, xid, &scheme, credentials)
            }
            // A follower does not know that a session has moved, but the leader does.
            Request::Read(_) if self.leader == Some(number) && self.has_moved(session, number) => {
                self.enqueue(id, 0, Turn::Close);
            }
            Request::Read(_) if must_wait => self.enqueue(id, 0, Turn::Read(body.to_vec())),
            Request::Read(read) => self.answer(id, xid, &read),
            Request::Write(_) | Request::Sync(_) if read_only => {
                self.enqueue(id, 0, empty(Code::NotReadOnly));
            }
            Request::CloseSession if read_only => {
                self.timers.cancel(Timer::LocalSession(number, session));
                self.enqueue(id, 0, empty(Code::Ok));
                self.enqueue(id, 0, Turn::Close);
            }
            Request::Sync(path) => return self.sync(id, number, xid, &path),
            Request::Write(_) | Request::CloseSession if !can_commit() => {
                return Progress::NeedsLeader;
            }
            Request::Write(write) => self.write(id, origin, &write),
            Request::CloseSession => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.closing = true;
                }
                self.end_session(session, xid);
                self.enqueue(id, self.database.zxid, empty(Code::Ok));
                self.enqueue(id, 0, Turn::Close);
            }
        }
        Progress::Done
    }

    fn decode<'a>(&self, body: &'a [u8]) -> Result<(i32, i32, Request<'a>), DecodeError> {
        let mut r = Reader::new(body);
        let (xid, opcode) = (r.i32()?, r.i32()?);
        Ok((xid, opcode, Request::decode(opcode, &mut r, self.settings.release)?))
    }

    fn count(&mut self, id: ConnectionId, xid: i32, opcode: i32) {
        if let Some(counters) = self.connections.get_mut(&id).map(|it| &mut it.counters) {
            counters.last_opcode = Some(opcode);
            counters.last_xid = if xid >= 0 { Some(xid) } else { counters.last_xid };
        }
    }

    fn has_moved(&self, session: i64, number: usize) -> bool {
        self.owners.get(&session).is_some_and(|owner| *owner != number)
    }

    fn unimplemented(&mut self, id: ConnectionId, Origin { xid, opcode, .. }: Origin) {
        let release = self.settings.release;
        self.effects.push_back(Effect::Unimplemented(match OpCode::from_raw(opcode) {
            Some(OpCode::Sasl) => "SASL is not implemented".to_owned(),
            Some(op) => format!("the operation {op:?} is not implemented in {}", release.number()),
            None => format!("the operation {opcode} is not implemented"),
        }));
        self.enqueue(id, 0, Turn::Frame(Reply::empty(xid, Code::Unimplemented).finish(-1)));
        self.enqueue(id, 0, Turn::Close);
    }

    /// As on Apache's server, the reply has no zxid, and does not wait for earlier ones.
    fn authenticate(&mut self, id: ConnectionId, xid: i32, scheme: &str, secret: Option<&[u8]>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let outcome = connection.identities.add(scheme, secret, &self.settings);
        self.send(id, Reply::new(xid, |_| outcome).finish(0));
        if outcome.is_err() {
            self.reject(id, "authentication failed; the schemes are digest and ip".to_owned());
        }
    }

    /// Answers a read that had to wait.
    pub(super) fn answer_late(&mut self, id: ConnectionId, body: &[u8]) {
        if let Ok((xid, _, Request::Read(read))) = self.decode(body) {
            self.answer(id, xid, &read);
        }
    }

    fn answer(&mut self, id: ConnectionId, xid: i32, read: &Read<'_>) {
        let Some(connection) = self.connections.get(&id) else { return };
        let Some(member) = self.members.get_mut(&connection.member) else { return };
        let mut reading = Reading {
            settings: &self.settings,
            database: member.copy.as_ref().unwrap_or(&self.database),
            watches: &mut member.watches,
            connection: id,
            session: connection.session.unwrap_or(0),
            identities: &connection.identities,
            events: Vec::new(),
        };
        let xid = if matches!(read, Read::Ping) { XID_PING } else { xid };
        let reply = Reply::new(xid, |out| reading.answer(read, out)).finish(member.zxid);
        let (events, limit) = (reading.events, self.settings.max_watches);
        if member.watches.count(id) > limit {
            return self.reject(id, format!("more than {limit} paths are watched"));
        }
        for frame in events.into_iter().chain([reply]) {
            self.send(id, frame);
        }
    }

    /// A sync asks no quorum. So a leader answers it even after another has been elected.
    fn sync(&mut self, id: ConnectionId, number: usize, xid: i32, path: &str) -> Progress {
        let after = match self.status(number) {
            Status::Outdated { was_leader: true } => 0,
            _ if self.is_linked(number) => self.database.zxid,
            _ => return Progress::NeedsLeader,
        };
        let reply = Reply::new(xid, |out| {
            Writer::new(out).string(path);
            Ok(())
        });
        self.enqueue(id, after, Turn::Reply(reply));
        Progress::Done
    }

    fn write(&mut self, id: ConnectionId, origin: Origin, request: &Write<'_>) {
        let Some(connection) = self.connections.get(&id) else { return };
        let Origin { session, xid, opcode } = origin;
        if self.has_moved(session, connection.member) {
            self.commit(origin, Err(Code::SessionMoved));
            return self.enqueue(id, self.database.zxid, Turn::Close);
        }
        let draft = Draft::new(&self.settings, &self.database, session, &connection.identities);
        let is_alive = self.database.sessions.contains_key(&session);
        let outcome =
            if is_alive { draft.prepare(request) } else { Err(Code::SessionExpired.into()) };
        let reply = match outcome {
            Ok(changes) => {
                if changes.iter().any(sets_quota) {
                    self.effects.push_back(Effect::Unimplemented(NO_QUOTAS.to_owned()));
                }
                let (transaction, stats) = self.commit(origin, Ok(changes));
                Reply::new(xid, |out| {
                    write::success(request, &transaction.changes, &stats, &mut Writer::new(out));
                    Ok(())
                })
            }
            Err(refusal) => {
                if opcode == OpCode::Reconfig.raw() {
                    self.effects.push_back(Effect::Unimplemented(NO_RECONFIG.to_owned()));
                }
                self.commit(origin, Err(refusal.code));
                Reply::new(xid, |out| write::failure(request, refusal, &mut Writer::new(out)))
            }
        };
        self.enqueue(id, self.database.zxid, Turn::Reply(reply));
    }
}

const NO_QUOTAS: &str = "quotas are not implemented: they are stored, but nothing is counted";
const NO_RECONFIG: &str = "reconfiguration is not implemented, and is refused as disabled";

fn sets_quota(change: &Change) -> bool {
    matches!(change, Change::Create { path, .. }
        if path.starts_with("/zookeeper/quota/") && path.ends_with("/zookeeper_limits"))
}
