//! Handshakes, and the creation, renewal and expiry of sessions.
//!
//! Only the leader expires sessions. A client's requests renew its session only while its member is
//! connected to the leader.

use std::time::Instant;

use super::connection::{DispatchOutcome, Response};
use super::{Ensemble, RequestOrigin, Timer};
use crate::proto::connect::{ConnectRequest, ConnectResponse};
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::opcode::OpCode;
use crate::secret::Secret;
use crate::server::database::shuffled;
use crate::server::request;
use crate::server::settings::{Result, ServerError, duration_from_millis, millis};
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
        self.end_session(session, 0);
        Ok(())
    }

    pub(super) fn handle_handshake(
        &mut self,
        id: ConnectionId,
        number: usize,
        body: &[u8],
    ) -> DispatchOutcome {
        let (request, has_read_only_flag) = match self.check_handshake(number, body) {
            Ok(admitted) => admitted,
            Err(why) => {
                self.reject(id, why);
                return DispatchOutcome::Done;
            }
        };
        let is_new = request.session_id == 0;
        let read_only = self.is_read_only(number);
        if !(read_only || self.reaches_leader(number) && (!is_new || self.has_quorum())) {
            return DispatchOutcome::NeedsLeader;
        }
        let (min, max) = self.settings.session_timeout_range_ms();
        let timeout = i64::from(request.timeout_ms).clamp(min, max);
        let granted = if is_new {
            Some(self.open_session(number, timeout))
        } else {
            // Apache's server closes the old connection before it checks the password.
            let member = self.members.get(&number);
            if let Some(old) = member.and_then(|member| member.sessions.get(&request.session_id)) {
                self.close(*old);
            }
            self.find_session(number, &request)
        };
        let mut response = ConnectResponse {
            timeout_ms: 0,
            session_id: 0,
            password: vec![0; PASSWORD_LEN],
            read_only: if has_read_only_flag { Some(read_only) } else { None },
        };
        if let Some((session, password)) = &granted {
            response.timeout_ms = i32::try_from(timeout).unwrap_or(i32::MAX);
            response.session_id = *session;
            response.password = password.expose().to_vec();
            self.attach_session(id, number, *session, timeout);
        }
        let mut frame = Vec::new();
        let start = begin_frame(&mut frame);
        response.encode(&mut frame);
        end_frame(&mut frame, start);
        let after = if is_new && !read_only { self.database.zxid } else { 0 };
        self.enqueue(id, after, Response::Frame(frame));
        if granted.is_none() {
            self.enqueue(id, after, Response::Close);
        }
        DispatchOutcome::Done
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
        let zxid = member.zxid;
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

    fn open_session(&mut self, number: usize, timeout: i64) -> (i64, Secret) {
        // As in Apache's ids, the member is in the first byte, and the time in the next five. So a
        // restarted server does not reuse the ids of its last run.
        let id = loop {
            self.last_session_counter =
                (self.last_session_counter + 1).max((self.unix_ms() << 16) & SESSION_COUNTER_MASK);
            let id = (number as i64) << 56 | self.last_session_counter & SESSION_COUNTER_MASK;
            if !self.database.sessions.contains_key(&id) {
                break id;
            }
        };
        let password = self.password_of(id);
        if !self.is_read_only(number) {
            let timeout = duration_from_millis(timeout);
            let password = password.clone();
            let origin = RequestOrigin { session: id, xid: 0, opcode: CREATE_SESSION_OPCODE };
            self.commit(origin, Ok(vec![Change::OpenSession { id, timeout, password }]));
        }
        (id, password)
    }

    fn password_of(&self, session: i64) -> Secret {
        let input = [self.settings.seed.to_be_bytes(), session.to_be_bytes()];
        let hash = sha1_smol::Sha1::from(input.as_flattened()).digest().bytes();
        hash.into_iter().take(PASSWORD_LEN).collect::<Vec<_>>().into()
    }

    fn find_session(&self, number: usize, request: &ConnectRequest<'_>) -> Option<(i64, Secret)> {
        let id = request.session_id;
        let password = if self.is_read_only(number) {
            self.timers.get(Timer::LocalSession(number, id)).map(|_| self.password_of(id))?
        } else {
            self.database.sessions.get(&id)?.password.clone()
        };
        if password.expose() == request.password { Some((id, password)) } else { None }
    }

    fn attach_session(&mut self, id: ConnectionId, number: usize, session: i64, timeout: i64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let Some(member) = self.members.get_mut(&number) else { return };
        connection.session = Some(session);
        connection.session_timeout_ms = timeout;
        member.sessions.insert(session, id);
        if !self.is_read_only(number) {
            self.session_owners.insert(session, number);
        }
        self.timers.cancel(Timer::Handshake(id));
        self.timers.set(self.session_timer(number, session), self.expiry_time(self.now, timeout));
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
    pub(super) fn end_session(&mut self, id: i64, xid: i32) {
        self.timers.cancel(Timer::Session(id));
        self.session_owners.remove(&id);
        let nodes = self.database.sessions.get(&id).into_iter().flat_map(|it| &it.ephemerals);
        let deletes = nodes.map(|path| Change::Delete { path: path.to_string() });
        let mut changes = shuffled(deletes, self.settings.seed, self.database.zxid);
        changes.push(Change::CloseSession { id });
        self.commit(
            RequestOrigin { session: id, xid, opcode: OpCode::CloseSession.raw() },
            Ok(changes),
        );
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
