//! Handshakes, and the creation, renewal and expiry of sessions.
//!
//! Only the leader expires sessions. A client's requests renew its session only while its member is
//! connected to the leader, so a leader that is cut off expires the sessions of the other members.

use std::time::Instant;

use super::leader::{Handshake, LeaderAction};
use super::response::Response;
use super::{Ensemble, RequestOrigin, Timer};
use crate::proto::code::Code;
use crate::proto::connect::{ConnectRequest, ConnectResponse};
use crate::proto::frame::{begin_frame, end_frame};
use crate::secret::Secret;
use crate::server::database::shuffled;
use crate::server::reply::ReplyFrame;
use crate::server::request;
use crate::server::settings::{Release, Result, ServerError, duration_from_millis, millis};
use crate::server::transaction::Change;
use crate::server::watches::ConnectionId;

const CREATE_SESSION_OPCODE: i32 = -10;
const PASSWORD_LEN: usize = 16;

impl Ensemble {
    /// Expires a session now. The client sees the same as with Apache's server: the connection
    /// closes, and the next handshake is refused.
    pub(crate) fn expire(&mut self, session: i64, now: Instant) -> Result<()> {
        self.tick(now);
        for number in 1..=self.members.len() {
            if self.timers.get(Timer::LocalSession(number, session)).is_some() {
                self.timers.cancel(Timer::LocalSession(number, session));
                self.disconnect_session(number, session);
                return Ok(());
            }
        }
        if !self.database.sessions.contains_key(&session) {
            return Err(ServerError::NoSession(session));
        }
        self.require_quorum()?;
        self.propose_expiry(session);
        Ok(())
    }

    pub(super) fn handshake(&mut self, id: ConnectionId, number: usize, body: &[u8]) {
        let (request, has_read_only_flag) = match self.check_handshake(number, body) {
            Ok(admitted) => admitted,
            Err(why) => return self.reject(id, why),
        };
        let session = request.session_id;
        let (min, max) = self.settings.session_timeout_range_ms();
        let handshake = Handshake {
            connection: id,
            timeout: i64::from(request.timeout_ms).clamp(min, max),
            password: request.password.to_vec().into(),
            has_read_only_flag,
        };
        // Apache's server closes the old connection before it checks the password.
        self.close_connection_of(number, session);
        let origin = self.origin(session, 0, CREATE_SESSION_OPCODE);
        if self.is_read_only(number) {
            self.read_only_handshake(number, session, &handshake);
        } else if session == 0 {
            self.forward(id, origin, LeaderAction::OpenSession(handshake));
        } else {
            self.forward(id, origin, LeaderAction::ResumeSession(handshake));
        }
    }

    /// Commits a new session, even if its connection has closed. There must be a quorum.
    pub(super) fn open_session(
        &mut self,
        number: usize,
        origin: RequestOrigin,
        handshake: &Handshake,
    ) {
        let id = self.new_session_id(number);
        let password = self.password_of(id);
        let timeout = duration_from_millis(handshake.timeout);
        let change = Change::OpenSession { id, timeout, password: password.clone() };
        self.commit(RequestOrigin { session: id, ..origin }, Ok(vec![change]));
        self.session_owners.insert(id, number);
        if self.settings.upgrading_sessions {
            self.sessions_to_upgrade.insert(id, number);
        }
        self.timers.set(Timer::Session(id), self.expiry_time(self.now, handshake.timeout));
        self.answer_handshake(handshake, Some((id, &password)), self.database.zxid);
    }

    /// Moves a session to a member and renews it, even if the connection has closed.
    pub(super) fn resume_session(
        &mut self,
        number: usize,
        origin: RequestOrigin,
        handshake: &Handshake,
    ) {
        let id = origin.session;
        let record = self.database.sessions.get(&id);
        let is_unknown = record.is_none_or(|it| it.password != handshake.password)
            || self.sessions_to_upgrade.get(&id).is_some_and(|first| *first != number);
        if self.is_ending(id) || is_unknown {
            return self.answer_handshake(handshake, None, 0);
        }
        self.session_owners.insert(id, number);
        self.timers.set(Timer::Session(id), self.expiry_time(self.now, handshake.timeout));
        // An earlier handshake of this session may have waited for the leader too.
        self.close_connection_of(number, id);
        self.answer_handshake(handshake, Some((id, &handshake.password)), 0);
        // Apache's server keeps the order of a session's requests across its connections.
        if self.has_uncommitted_write(number, id) {
            let barrier = LeaderAction::Barrier(handshake.connection, Response::Nothing);
            self.forward(handshake.connection, origin, barrier);
        }
    }

    /// Lets every member accept the session, if it has an ephemeral node.
    pub(super) fn upgrade_session(&mut self, id: i64) {
        if self.database.sessions.get(&id).is_some_and(|it| !it.ephemerals.is_empty()) {
            self.sessions_to_upgrade.remove(&id);
        }
    }

    /// Opens or resumes a session that only this member knows.
    fn read_only_handshake(&mut self, number: usize, session: i64, handshake: &Handshake) {
        let is_new = session == 0;
        if is_new && !self.settings.local_sessions && self.settings.release > Release::V3_4 {
            // Apache's server sends a reply header in place of the handshake, and does not close.
            let refusal = Response::Reply(ReplyFrame::empty(0, Code::NotReadOnly));
            return self.enqueue(handshake.connection, 0, refusal);
        }
        let id = if is_new { self.new_session_id(number) } else { session };
        let password = self.password_of(id);
        let timer = Timer::LocalSession(number, id);
        if is_new || self.timers.get(timer).is_some() && password == handshake.password {
            self.timers.set(timer, self.expiry_time(self.now, handshake.timeout));
            self.answer_handshake(handshake, Some((id, &password)), 0);
        } else {
            self.answer_handshake(handshake, None, 0);
        }
    }

    /// Grants a session, or reports it as expired, once the member has applied the zxid `after`.
    fn answer_handshake(
        &mut self,
        handshake: &Handshake,
        granted: Option<(i64, &Secret)>,
        after: i64,
    ) {
        let id = handshake.connection;
        let Some(number) = self.connections.get(&id).map(|it| it.member) else { return };
        let read_only = self.is_read_only(number);
        let mut response = ConnectResponse {
            timeout_ms: 0,
            session_id: 0,
            password: vec![0; PASSWORD_LEN],
            read_only: if handshake.has_read_only_flag { Some(read_only) } else { None },
        };
        if let Some((session, password)) = granted {
            response.timeout_ms = i32::try_from(handshake.timeout).unwrap_or(i32::MAX);
            response.session_id = session;
            response.password = password.expose().to_vec();
            self.attach_session(id, number, session, handshake.timeout);
        }
        let mut frame = Vec::new();
        let start = begin_frame(&mut frame);
        response.encode(&mut frame);
        end_frame(&mut frame, start);
        self.enqueue(id, after, Response::Frame(frame));
        if granted.is_none() {
            self.enqueue(id, after, Response::Close);
        }
    }

    /// Decodes a handshake, or returns why the member closes the connection without a reply.
    fn check_handshake<'a>(
        &self,
        number: usize,
        body: &'a [u8],
    ) -> std::result::Result<(ConnectRequest<'a>, bool), String> {
        let read_only = self.is_read_only(number);
        let member = self.members.get(&number).filter(|member| member.is_serving() || read_only);
        let member = member.ok_or("the member has no quorum")?;
        let (request, has_read_only_flag) =
            request::decode_handshake(body).map_err(|error| format!("bad handshake: {error}"))?;
        let client_zxid = request.last_zxid;
        let zxid = member.reported_zxid;
        if read_only && !request.read_only {
            Err("the member is read-only, and the client does not accept that".to_owned())
        } else if client_zxid > zxid {
            Err(format!("the client has seen zxid {client_zxid:#x}, and the member only {zxid:#x}"))
        } else if read_only && self.database_of(member).sessions.contains_key(&request.session_id) {
            Err("a read-only member cannot continue a session of the ensemble".to_owned())
        } else {
            Ok((request, has_read_only_flag))
        }
    }

    fn new_session_id(&mut self, number: usize) -> i64 {
        // As in Apache's ids, the member is in the first byte, and the time in the next five. So a
        // restarted server does not reuse the ids of its last run.
        loop {
            self.last_session_counter =
                (self.last_session_counter + 1).max((self.unix_ms() << 16) & SESSION_COUNTER_MASK);
            let id = (number as i64) << 56 | self.last_session_counter & SESSION_COUNTER_MASK;
            if !self.database.sessions.contains_key(&id) {
                return id;
            }
        }
    }

    fn password_of(&self, session: i64) -> Secret {
        let input = [self.settings.seed.to_be_bytes(), session.to_be_bytes()];
        let hash = sha1_smol::Sha1::from(input.as_flattened()).digest().bytes();
        hash.into_iter().take(PASSWORD_LEN).collect::<Vec<_>>().into()
    }

    fn close_connection_of(&mut self, number: usize, session: i64) {
        if let Some(id) = self.members.get(&number).and_then(|it| it.sessions.get(&session)) {
            self.close(*id);
        }
    }

    fn attach_session(&mut self, id: ConnectionId, number: usize, session: i64, timeout: i64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let Some(member) = self.members.get_mut(&number) else { return };
        connection.session = Some(session);
        connection.session_timeout_ms = timeout;
        member.sessions.insert(session, id);
        self.timers.cancel(Timer::Handshake(id));
    }

    fn session_timer(&self, number: usize, id: i64) -> Timer {
        if self.is_read_only(number) { Timer::LocalSession(number, id) } else { Timer::Session(id) }
    }

    /// Returns when a session expires. Rounds up to a tick, so that a session never expires before
    /// its timeout.
    fn expiry_time(&self, last_frame_at: i64, timeout: i64) -> i64 {
        let tick = self.settings.tick_ms();
        ((last_frame_at + timeout) / tick + 1) * tick
    }

    /// If the member reaches the leader or is read-only, restarts the session's timeout from the
    /// time of the connection's last frame.
    pub(super) fn renew_session(&mut self, id: ConnectionId) {
        let Some(connection) = self.connections.get(&id) else { return };
        let Some(session) = connection.session else { return };
        let timer = self.session_timer(connection.member, session);
        let due = self.expiry_time(connection.last_frame_at, connection.session_timeout_ms);
        let can_renew =
            self.reaches_leader(connection.member) || self.is_read_only(connection.member);
        if can_renew && self.timers.get(timer).is_some_and(|old| old < due) {
            self.timers.set(timer, due);
        }
    }

    /// Renews the sessions of a member that has reconnected to the leader.
    pub(super) fn renew_sessions_of(&mut self, number: usize) {
        let connections = self.members.get(&number).map(|member| member.connections.clone());
        for id in connections.unwrap_or_default() {
            self.renew_session(id);
        }
    }

    /// Restarts each session's timer with its original timeout, as a new leader does.
    pub(super) fn restart_session_timers(&mut self) {
        for (id, session) in &self.database.sessions {
            self.timers
                .set(Timer::Session(*id), self.expiry_time(self.now, millis(session.timeout)));
        }
    }

    /// Cancels the sessions' timers, because no session expires without a leader.
    pub(super) fn cancel_session_timers(&mut self) {
        self.timers.retain(|timer| !matches!(timer, Timer::Session(_)));
        self.session_owners.clear();
    }

    /// Ends a session and deletes its nodes, in one transaction. There must be a quorum.
    pub(super) fn end_session(&mut self, origin: RequestOrigin) {
        let id = origin.session;
        self.session_owners.remove(&id);
        self.sessions_to_upgrade.remove(&id);
        let nodes = self.database.sessions.get(&id).into_iter().flat_map(|it| &it.ephemerals);
        let deletes = nodes.map(|path| Change::Delete { path: path.to_string() });
        let mut changes = shuffled(deletes, self.settings.seed, self.database.zxid);
        changes.push(Change::CloseSession { id });
        self.commit(origin, Ok(changes));
    }

    /// Closes the connection of an ended session. A connection that is already closing stays open
    /// until its last reply is sent.
    pub(super) fn disconnect_session(&mut self, number: usize, session: i64) {
        let id = self.members.get(&number).and_then(|member| member.sessions.get(&session));
        if let Some(id) = id.filter(|id| self.connections.get(id).is_some_and(|it| !it.is_closing))
        {
            self.close(*id);
        }
    }
}

const SESSION_COUNTER_MASK: i64 = (1 << 56) - 1;
