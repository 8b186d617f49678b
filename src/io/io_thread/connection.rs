//! The current connection: its handshake, what is written and read, and how it ends.

use std::io::ErrorKind;
use std::time::Instant;

use super::{Arrived, Connection, IoThread};
use crate::error::Reason;
use crate::io::log_targets::OUTAGE;
use crate::io::logging::client_log;
use crate::io::net::dial::Dialed;
use crate::io::net::transport;
use crate::io::when_disconnected::WhenDisconnected;
use crate::proto::frame::FrameBuffer;
use crate::session::search::Cause;
use crate::session::state::SessionState;
use crate::session::{Disconnect, sasl};

impl IoThread {
    pub(super) fn greet(&mut self, dialed: Dialed, now: Instant) {
        let Dialed { token, host, transport, mechanism } = dialed;
        let merge_reads = self.merge_reads && !self.machine.missing.multi_read.contains(&host, now);
        let frames = FrameBuffer::new(self.max_reply.max(LEAST_FRAME));
        self.connections += 1;
        self.connection = Some(Connection {
            token,
            host,
            transport,
            frames,
            writable: true,
            // The event for the connection may also have been the one for its first bytes or its
            // end.
            readable: true,
            at_end: false,
            leaving: None,
        });
        let left = self.machine.lease_until().map(|until| until.saturating_duration_since(now));
        let patience = self.dialer.search.handshake_timeout(left, self.machine.timeout());
        self.add_auths(true);
        if let Some(mechanism) = mechanism {
            self.machine.authenticate_by(mechanism);
        }
        self.machine.merge_reads(merge_reads);
        self.machine.connected(now, patience);
        self.write(now);
    }

    /// Writes everything that is queued, with one system call.
    pub(super) fn write(&mut self, now: Instant) {
        loop {
            let Some(connection) = &mut self.connection else {
                return;
            };
            let bytes = self.machine.output();
            let is_behind = connection.transport.is_behind();
            if bytes.is_empty() && !is_behind || !connection.writable {
                return;
            }
            let len = bytes.len();
            let mut taken = 0;
            let written = connection.transport.write(bytes, &mut taken);
            if written.is_ok() || taken > 0 {
                // Also before an error: what the server may have received must not be sent again.
                self.machine.wrote(taken);
            }
            match written {
                Ok(()) if taken == 0 && !is_behind => {
                    return self.hang_up(Cause::Cut, "the socket accepts no more bytes", now);
                }
                // The poll reports when a full socket accepts bytes again. TLS is behind only after
                // `WouldBlock`.
                Ok(()) => {
                    let is_full = IS_EDGE_TRIGGERED && taken < len;
                    connection.writable = !is_full && !connection.transport.is_behind();
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    connection.writable = false;
                    return;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return self.hang_up(Cause::Cut, transport::reason(&error), now),
            }
            if !self.backlog.is_empty() {
                self.send_backlog(now);
            }
        }
    }

    /// Reads what has arrived, and passes each frame to the machine. If the poll is
    /// [edge-triggered](IS_EDGE_TRIGGERED), a read that does not fill the buffer is the last,
    /// unless the stream has ended, which has no event of its own. The number of reads is limited,
    /// so that a server that never pauses cannot prevent pings and requests from being sent.
    pub(super) fn read_socket(&mut self, now: Instant) -> Arrived {
        let mut arrived = Arrived::Nothing;
        for _ in 0..MAX_READS {
            let Some(connection) = &mut self.connection else {
                break;
            };
            if !connection.readable {
                break;
            }
            let space = connection.frames.space();
            let room = space.len();
            match connection.transport.read(space) {
                Ok(0) => {
                    let (cause, why) = why_closed(connection, self.machine.awaits_handshake());
                    self.lost(cause, why, now);
                    return Arrived::End;
                }
                Ok(n) => {
                    arrived = Arrived::Bytes;
                    connection.frames.filled(n);
                    connection.readable = !IS_EDGE_TRIGGERED || n == room || connection.at_end;
                    self.machine.received(n, now);
                    if let Err(drop) = self.handle_frames(now) {
                        self.on_drop(drop, now);
                        return Arrived::End;
                    }
                    self.store_deliveries(now);
                    self.apply_effects(now);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    connection.readable = false;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.lost(Cause::Cut, transport::reason(&error), now);
                    return Arrived::End;
                }
            }
        }
        arrived
    }

    fn handle_frames(&mut self, now: Instant) -> Result<(), Disconnect> {
        loop {
            let awaits_handshake = self.machine.awaits_handshake();
            if awaits_handshake {
                // Credentials that were added during the handshake. They must be sent before the
                // requests that wait for its end.
                self.add_auths(true);
            }
            let Some(connection) = &mut self.connection else {
                return Ok(());
            };
            connection.frames.set_max_frame(self.machine.largest_reply().max(LEAST_FRAME));
            match connection.frames.next() {
                Ok(Some(piece)) => {
                    self.progressed = true;
                    if awaits_handshake {
                        let id = self.machine.session_id();
                        self.dialer.check_handshake(&piece, id).map_err(Disconnect::Unusable)?;
                    }
                    self.machine.on_piece(piece, now, &mut self.effects)?;
                    if awaits_handshake {
                        // It contained the session's password.
                        connection.frames.forget_returned();
                    }
                    if self.effects.len() >= STORED_TOGETHER {
                        self.store_deliveries(now);
                    }
                }
                Ok(None) => return Ok(()),
                Err(error) => return Err(Disconnect::Protocol(error.to_string())),
            }
        }
    }

    pub(super) fn on_drop(&mut self, drop: Disconnect, now: Instant) {
        match drop {
            Disconnect::Protocol(why) => {
                // The reply with the expiry has not been stored yet. Its caller must not find the
                // session still valid.
                self.check_lease(now);
                self.lost(Cause::Useless, why, now);
            }
            Disconnect::Unusable(reason) => self.lost(Cause::Useless, reason, now),
            Disconnect::NoMultiRead => {
                self.note_old_server(false, now);
                self.lost(Cause::Again, "the server cannot answer multi_read", now);
            }
            Disconnect::AwaitsLogin => {
                client_log!(
                    Info,
                    self.shared.label,
                    "the server requires authentication, and the client has none yet"
                );
                self.lost(Cause::Again, sasl::required(), now);
            }
            Disconnect::Expired => {
                self.note_expiry(now);
                self.lost(Cause::Useless, "the server reports that the session has expired", now);
            }
            Disconnect::AuthFailed => {
                client_log!(Warn, self.shared.label,
                    target: OUTAGE,
                    "the server rejected the credentials; the client is closed"
                );
            }
            Disconnect::Closed => {
                // A server without a quorum can end only a session of its own, which has no id
                // here.
                let is_alone = self.machine.state() == SessionState::ReadOnly;
                if !is_alone || self.machine.session_id() == 0 {
                    self.shared.publish_session_ended();
                }
                self.ended = true;
            }
        }
    }

    /// Closes a connection on which nothing more can be sent, after reading what has arrived. The
    /// server may have answered before it closed the connection, or while this process was stopped.
    pub(super) fn hang_up(&mut self, cause: Cause, why: impl Into<Reason>, now: Instant) {
        if let Some(connection) = &mut self.connection {
            connection.readable = true;
        }
        // Limited, in case the server has just started to send without a pause.
        for _ in 0..MAX_READS {
            if self.read_socket(now) != Arrived::Bytes {
                break;
            }
        }
        self.lost(cause, why, now);
    }

    /// Remembers that the server does not know multi_read. See
    /// [`OldServers::add`](crate::session::features::OldServers::add).
    fn note_old_server(&mut self, is_unsure: bool, now: Instant) {
        if let Some(connection) = &self.connection {
            self.machine.missing.multi_read.add(&connection.host, is_unsure, now);
        }
    }

    /// Closes a connection that can no longer be used.
    pub(super) fn lost(&mut self, cause: Cause, why: impl Into<Reason>, now: Instant) {
        if self.machine.awaits_multi_read() {
            self.note_old_server(true, now);
        }
        let mut reason = why.into();
        if let Some(op) = (cause == Cause::Cut).then(|| self.machine.hung_up(now)).flatten() {
            reason.why += &format!("; ClickHouse Keeper does that if it does not know {op:?}");
        }
        let why = &reason.why;
        let Some(Connection { host, leaving, .. }) = self.connection.take() else {
            return;
        };
        // The server that was about to be left may no longer be in the list. So it is not tried
        // again, even if it was the one that closed the connection.
        let cause = if leaving.is_some() { Cause::Left } else { cause };
        let served = self.machine.state().is_connected();
        if served {
            let target = if cause == Cause::Left { module_path!() } else { OUTAGE };
            client_log!(Warn, self.shared.label, target: target, "{host}: connection lost: {why}");
            if cause != Cause::Left {
                self.shared.publish_failure(format!("{host}: connection lost: {why}"));
            }
            self.ended_connection = Some((host.to_string(), why.clone()));
        } else {
            client_log!(Debug, self.shared.label, "{host}: {why}");
        }
        self.dialer.search.lost(cause, reason, self.machine.timeout(), now);
        self.machine.disconnected(&mut self.effects);
        if self.when_disconnected == WhenDisconnected::Fail {
            self.refuse_sent_auths();
        }
        self.shared.publish_server(None);
        if self.closing.as_ref().is_some_and(|closing| closing.asked) {
            self.ended = true;
        }
        self.apply_effects(now);
    }
}

/// Describes how the server closed the connection.
fn why_closed(connection: &Connection, awaits_handshake: bool) -> (Cause, &'static str) {
    let Connection { transport, frames, .. } = connection;
    if awaits_handshake && frames.is_tls_alert() {
        return (Cause::Useless, "the port requires TLS");
    }
    let why = match frames.is_empty() {
        false => "the server closed the connection in the middle of a frame",
        true if awaits_handshake && !transport.is_tls() => {
            "the server closed the connection without an answer: it may not be ready, or the port \
             may require TLS or not be a ZooKeeper client port"
        }
        true => "the server closed the connection",
    };
    (Cause::Cut, why)
}

/// Whether the poll reports each change of a socket by itself, as epoll and kqueue do. Then a short
/// read or write is enough to show that the socket is empty or full, which saves a system call.
/// mio's other backends (Windows, poll(2)) arm a socket again only when a call returns
/// `WouldBlock`.
const IS_EDGE_TRIGGERED: bool = cfg!(all(
    any(target_os = "android", target_os = "freebsd", target_os = "linux", target_os = "macos"),
    not(mio_unsupported_force_poll_poll)
));

/// The number of replies that are decoded and delivered together, while they are in the CPU cache.
/// Callers are woken only after all replies of a read have been delivered.
const STORED_TOGETHER: usize = 32;

/// Frames up to this size are read even if the limit for replies is lower. An event contains a
/// path, and the servers accept requests of up to 1 MiB.
const LEAST_FRAME: usize = 1024 * 1024;

/// The most reads in one turn.
const MAX_READS: usize = 16;
