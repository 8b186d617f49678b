//! Authentication on a new connection.
//!
//! ```text
//! Handshake ─▶ SASL exchange ─▶ credentials of `auth` ─▶ probe ─▶ Serving
//!              (if configured)  (if there are any)       (if there is something to find out)
//! ```
//!
//! Before a SASL exchange is complete, nothing else is sent: a server that requires SASL answers a
//! ping with an error and closes the connection.
//!
//! If a client has no SASL, such a server accepts the session but refuses the first request.
//! Servers before 3.6 do not know multi_read, and close the connection on which it is sent. So the
//! client sends a first request that changes nothing (the probe), and waits for the reply before it
//! reports itself as connected. The probe is a multi_read of one node, or a ping if the server is
//! known to be old. The probe costs no round trip: it goes out together with the handshake, or with
//! the credentials, which some servers accept in place of SASL.
//!
//! If a server refuses the probe of a client without credentials, the caller may still add
//! credentials. So the client connects again, without a probe: see [`LoginState`].
//!
//! In a renewed session, a `sync` precedes the probe, so that the client reads nothing older than
//! what it has already seen.
//!
//! Until the first write after an election, the leader reports the start of its epoch as its zxid,
//! and the followers refuse a client that has seen that zxid. So such a client offers its last real
//! zxid in the handshake, and a transaction that changes nothing precedes the probe. The zxid of
//! the reply shows whether the server has reached the epoch. A `sync` could not show that: it
//! leaves a follower's zxid as it is, and a former leader answers it too.

use std::time::{Duration, Instant};

use super::internal_requests::send_probe;
use super::{Auth, Effects, FailedLogins, LoginState, Machine, protocol_error};
use crate::proto::body::Body;
use crate::proto::code::Code;
use crate::proto::frame;
use crate::proto::header::{self, ReplyHeader, XID_AUTH};
use crate::proto::jute::{Reader, Writer};
use crate::proto::opcode::OpCode;
use crate::proto::request::AuthRequest;
use crate::secret::Secret;
use crate::session::effect::{Disconnect, Effect};
use crate::session::link::{Link, LinkPhase, Owner, ProbeState, Sent};
use crate::session::outcome::{Outcome, Reply};
use crate::session::sasl::{self, Mechanism, SaslStep};
use crate::session::state::SessionState;
use crate::session::timing::Timing;

impl<T, W: Clone> Machine<T, W> {
    /// Sets the SASL mechanism for the next connection.
    pub(crate) fn authenticate_by(&mut self, mechanism: Box<dyn Mechanism>) {
        self.mechanism = Some(mechanism);
    }

    /// Sets whether reads are merged on the next connection, if the server knows multi_read.
    pub(crate) fn merge_reads(&mut self, merge: bool) {
        self.merge_reads = merge;
    }

    /// Whether the server has confirmed that it supports multi_read.
    pub(crate) fn merges_reads(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.merge_policy.is_on())
    }

    /// Whether the server has accepted the session, but has not answered the multi_read probe yet.
    pub(crate) fn awaits_multi_read(&self) -> bool {
        let awaits = ProbeState::Sent(OpCode::MultiRead);
        self.link.as_ref().is_some_and(|link| {
            // A failed check of the epoch says nothing about multi_read.
            link.phase != LinkPhase::Handshake && link.probe == awaits && !link.needs_epoch_check
        })
    }

    /// Whether the state is `Expired` because the client could not log in, and not because of a
    /// server's report.
    pub(crate) fn was_locked_out(&self) -> bool {
        self.was_locked_out
    }

    /// Whether credentials that are added now are also sent on this connection.
    pub(crate) fn takes_auth(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.phase != LinkPhase::Handshake)
    }

    /// Whether the credentials contain a password that is sent in plain text.
    pub(crate) fn sends_password(&self) -> bool {
        self.auths.iter().any(|auth| auth.scheme == "digest")
    }

    /// Adds credentials. The call `token` completes when a server first acknowledges them.
    pub(crate) fn add_auth(&mut self, scheme: String, credential: Secret, token: Option<T>) {
        let known = |auth: &Auth<T>| auth.scheme == scheme && auth.credential == credential;
        // If the credentials are already known, they are sent again now, but only once on each
        // later connection.
        let index = match self.auths.iter().position(known) {
            Some(index) => index,
            None => {
                self.auths.push(Auth { scheme, credential, tokens: Vec::new() });
                self.auths.len() - 1
            }
        };
        if let Some(auth) = self.auths.get_mut(index) {
            auth.tokens.extend(token);
        }
        // During the handshake and the SASL exchange, only store the credentials. `send_auths`
        // sends them afterwards.
        let is_ready =
            |link: &&mut Link<T, W>| link.phase != LinkPhase::Handshake && link.sasl.is_none();
        if let Some(link) = self.link.as_mut().filter(is_ready) {
            link.finish_batches();
            send_auth(link, &self.auths, index);
        }
    }

    /// Returns the calls that wait for an acknowledgement, so that the IO thread can check the
    /// deadlines of their callbacks.
    pub(crate) fn auth_tokens_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.auths.iter_mut().flat_map(|auth| &mut auth.tokens)
    }

    /// Removes the calls that wait for an acknowledgement. The credentials stay.
    pub(crate) fn take_auth_tokens(&mut self) -> Vec<T> {
        self.auths.iter_mut().flat_map(|auth| std::mem::take(&mut auth.tokens)).collect()
    }

    /// Starts the authentication, after the server has accepted the session.
    pub(super) fn authenticate(&mut self, now: Instant, effects: &mut Effects<T, W>) {
        let has_lease = self.lease_until().is_some_and(|until| now < until);
        let Some(link) = &mut self.link else { return };
        link.phase = LinkPhase::Authenticating;
        match &mut link.sasl {
            Some(mechanism) => {
                let first = mechanism.first();
                // A peer that is not authenticated yet may have granted any timeout.
                let timeout = self.timing.timeout.min(self.options.timeout.max(MAX_RAISED_TIMEOUT));
                let Timing { handshake_time, max_silence, .. } = Timing::of(timeout);
                // This server gets only a share of the timeout, so that time remains for the other
                // servers. The share is smaller while the lease lasts. But even after a slow
                // handshake, the SASL exchange gets a third of the timeout.
                let share = if has_lease { handshake_time } else { max_silence };
                link.reply_deadline = (link.handshake_at + share).max(now + handshake_time);
                send_token(link, &first, now);
            }
            None => self.on_server_trusted(now, effects),
        }
    }

    /// Continues after the server has authenticated itself, or at once without SASL. Only now does
    /// the handshake show that the session is alive.
    fn on_server_trusted(&mut self, now: Instant, effects: &mut Effects<T, W>) {
        let Some(link) = &self.link else { return };
        // A server without a quorum does not know whether the session has ended.
        self.may_have_ended &= link.read_only;
        self.extend_lease(link.handshake_at);
        self.send_auths(now, effects);
    }

    /// If `link` ended during its authentication, counts a failed login. Returns true if the
    /// session has to be given up.
    ///
    /// Each handshake renews the session on the servers, even if the login then fails or is not
    /// answered. A client that kept trying would keep its locks for ever, without being able to use
    /// or release them.
    pub(super) fn count_failed_login(&mut self, link: &Link<T, W>) -> bool {
        let has_served = self.state == SessionState::Disconnected && self.lease_start.is_some();
        let has_nodes = has_served || self.is_attaching;
        if link.phase != LinkPhase::Authenticating || link.read_only || !has_nodes {
            return false;
        }
        let now = link.handshake_at;
        let failed = match self.failed_logins {
            Some(FailedLogins { first_at, last_at, count })
                if now <= last_at + 2 * self.timing.timeout =>
            {
                FailedLogins { first_at, last_at: now, count: count.saturating_add(1) }
            }
            // After a long gap, the earlier handshakes were not what kept the session alive.
            _ => FailedLogins { first_at: now, last_at: now, count: 1 },
        };
        self.failed_logins = Some(failed);
        failed.count >= MIN_FAILED_LOGINS && now >= failed.first_at + self.timing.timeout
    }

    fn send_auths(&mut self, now: Instant, effects: &mut Effects<T, W>) {
        let Some(link) = &mut self.link else { return };
        // The heartbeat gives a silent server the same time.
        link.reply_deadline = now + self.timing.max_silence;
        for index in 0..self.auths.len() {
            send_auth(link, &self.auths, index);
        }
        send_probe(link, self.previous_session_zxid > 0, now);
        self.establish_if_authenticated(now, effects);
    }

    /// If the server has answered all credentials, the probe and every other request, establishes
    /// the connection.
    fn establish_if_authenticated(&mut self, now: Instant, effects: &mut Effects<T, W>) {
        let is_authenticated = |link: &Link<T, W>| {
            link.phase == LinkPhase::Authenticating
                && link.auth_in_flight.is_empty()
                && link.probe == ProbeState::Answered
                && !link.has_in_flight()
        };
        if self.link.as_ref().is_some_and(is_authenticated) {
            self.may_need_sasl = false;
            self.establish(now, effects);
        }
    }

    /// Handles the reply to a SASL token.
    pub(super) fn on_sasl(
        &mut self,
        header: &ReplyHeader,
        body: &[u8],
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        let Some(link) = &mut self.link else { return Ok(()) };
        let Some(mechanism) = &mut link.sasl else {
            return Err(protocol_error("a SASL token after the end of the exchange"));
        };
        let reply = match Code::from_raw(header.err) {
            Code::Ok => {
                Ok(Reader::new(body).buffer().map_err(|e| protocol_error(&e.to_string()))?)
            }
            code => Err(code),
        };
        match mechanism.answer(reply) {
            Ok(SaslStep::Send(token)) => send_token(link, &token, now),
            Ok(SaslStep::Done) => {
                link.sasl = None;
                link.is_logged_in = true;
                self.on_server_trusted(now, effects);
            }
            Err(reason) => return Err(Disconnect::Unusable(reason)),
        }
        Ok(())
    }

    pub(super) fn on_pong(
        &mut self,
        header: &ReplyHeader,
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        // The leader refuses pings too while it ends the session.
        self.check_reply(OpCode::Ping, header.err, &[])?;
        let Some(link) = &mut self.link else { return Ok(()) };
        if link.probe == ProbeState::Sent(OpCode::Ping) {
            link.probe = ProbeState::Answered;
            self.establish_if_authenticated(now, effects);
        } else if let Some(at) = link.heartbeat.on_pong() {
            self.extend_lease_after_reply(OpCode::Ping, header.err, at, now);
        }
        Ok(())
    }

    /// Handles the reply to the `sync` of a renewed session. A server without a quorum refuses the
    /// `sync`, but still reports its last zxid.
    pub(super) fn on_caught_up(
        &mut self,
        header: &ReplyHeader,
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        self.check_reply(OpCode::Sync, header.err, &[])?;
        if header.err == 0 {
            // From now on, the zxid in the handshake keeps the client away from servers that are
            // behind. A session that began on a read-only server already has such a zxid. Keep that
            // older zxid, so that the session's watches report the changes after it.
            if self.last_zxid == 0 {
                self.last_zxid = header.zxid.max(0);
            }
            self.previous_session_zxid = 0;
        } else if header.zxid < self.previous_session_zxid {
            return Err(protocol_error("the server is behind what this client has seen"));
        }
        self.establish_if_authenticated(now, effects);
        Ok(())
    }

    /// Handles the reply to the transaction of a client that has seen the start of an epoch. The
    /// last zxid stays, so that the watches report the changes after it.
    pub(super) fn on_epoch_checked(
        &mut self,
        header: &ReplyHeader,
        body: &[u8],
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        self.check_reply(OpCode::Multi, header.err, body)?;
        if header.zxid < self.last_zxid {
            return Err(protocol_error("the server is behind what this client has seen"));
        }
        if let Some(link) = &mut self.link {
            link.needs_epoch_check = false;
        }
        self.establish_if_authenticated(now, effects);
        Ok(())
    }

    /// Handles the reply to the multi_read probe.
    pub(super) fn on_probe(
        &mut self,
        header: &ReplyHeader,
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        let Some(link) = &mut self.link else { return Ok(()) };
        // A refusal answers the probe too. It does not mean that the server is old.
        link.probe = ProbeState::Answered;
        self.check_reply(OpCode::MultiRead, header.err, &[])?;
        let Some(link) = &mut self.link else { return Ok(()) };
        match Code::from_raw(header.err) {
            Code::Unimplemented => return Err(Disconnect::NoMultiRead),
            Code::Ok => link.merge_policy.start(),
            // Another error, such as an overload, says nothing about multi_read.
            _ => {}
        }
        self.establish_if_authenticated(now, effects);
        Ok(())
    }

    /// Notes that the server requires a login that the client lacks. Later connections probe for
    /// that requirement before they are reported as connected, except while the caller may still
    /// log in.
    pub(super) fn login_required(&mut self) -> Disconnect {
        self.may_need_sasl = true;
        if let Some(link) = &self.link
            && !link.is_logged_in
            && self.login != LoginState::Settled
        {
            self.login = LoginState::Awaited;
            if link.phase == LinkPhase::Authenticating {
                return Disconnect::AwaitsLogin;
            }
        }
        Disconnect::Unusable(sasl::required())
    }

    pub(super) fn on_auth(
        &mut self,
        header: &ReplyHeader,
        now: Instant,
        effects: &mut Effects<T, W>,
    ) -> Result<(), Disconnect> {
        let Some(link) = &mut self.link else {
            return Ok(());
        };
        let Some(index) = link.auth_in_flight.pop_front() else {
            return Err(protocol_error("the server acknowledged credentials that were not sent"));
        };
        if header.err != 0 {
            self.terminate(SessionState::AuthFailed, effects);
            return Err(Disconnect::AuthFailed);
        }
        link.auth_reply_count = link.auth_reply_count.wrapping_add(1);
        link.is_logged_in = true;
        if self.login == LoginState::Awaited {
            self.login = LoginState::Settled;
            link.heartbeat.restart_interval(link.handshake_at);
        }
        let waiting = self.auths.get_mut(index).map(|auth| std::mem::take(&mut auth.tokens));
        for token in waiting.into_iter().flatten() {
            let reply =
                Reply { op: OpCode::Auth, code: 0, zxid: header.zxid, body: Body::borrowed(&[]) };
            effects.push(Effect::Done {
                token,
                outcome: Outcome::Reply(reply),
                count: 1,
                armed: None,
            });
        }
        self.establish_if_authenticated(now, effects);
        Ok(())
    }
}

fn send_auth<T, W>(link: &mut Link<T, W>, auths: &[Auth<T>], index: usize) {
    let Some(auth) = auths.get(index) else { return };
    let request = AuthRequest { scheme: &auth.scheme, credential: auth.credential.expose() };
    link.make_room_for_secret(request.len() + 4);
    link.write_raw(|out| {
        let start = frame::begin_frame(out);
        header::append_request_header(out, XID_AUTH, OpCode::Auth);
        request.encode(&mut Writer::new(out));
        frame::end_frame(out, start);
    });
    link.auth_in_flight.push_back(index);
}

fn send_token<T, W>(link: &mut Link<T, W>, token: &Secret, now: Instant) {
    let mut frame = zeroize::Zeroizing::new(Vec::with_capacity(token.expose().len() + 16));
    frame::append_request(&mut frame, OpCode::Sasl, |out| {
        Writer::new(out).buffer(Some(token.expose()));
    });
    link.make_room_for_secret(frame.len());
    link.send(&frame, Sent::new(Owner::Sasl, OpCode::Sasl), None, now);
}

/// Servers raise a short session timeout to two of their ticks, which is 4 s by default. The
/// deadline of a login uses the negotiated timeout, capped at this value or the requested timeout,
/// whichever is larger.
const MAX_RAISED_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of failed logins in a row after which the session may be given up. Fewer failures may
/// just be connections that were closed before and after an outage.
const MIN_FAILED_LOGINS: u32 = 3;
