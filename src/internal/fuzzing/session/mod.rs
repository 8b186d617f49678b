//! Tests the whole session machine: connections, requests, watches and the clock in any order,
//! against a server that may send anything.
//!
//! The input is a script, and each step is a decision of the IO thread or of the server. [`Model`]
//! records which outcomes the machine must deliver, and [`HostileServer`] records which requests
//! the machine has sent.

mod model;
mod server;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::model::{Model, RequestToken};
use self::server::HostileServer;
use super::BASE_ALLOCATION;
use super::script::FuzzInput;
use crate::proto::code::Code;
use crate::proto::frame::{self, FrameBuffer, Piece};
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::request::{AddWatchRequest, RemoveWatchesRequest, WatchedRead};
use crate::proto::watcher_type::WatcherType;
use crate::session::state::SessionState;
use crate::session::watches::{WatchId, WatchKind};
use crate::session::{Arming, Change, Disconnect, Handover, Machine, Options, Request};

/// Runs the script. The first byte selects the options, the others are steps.
///
/// Each step checks that nothing panics, that every change of state is valid, that the effects of
/// one cause are in order, that no session uses an xid twice, and that memory use depends only on
/// the received bytes. At the end, each request must have had exactly one outcome, and each watch
/// must have ended exactly once.
pub fn session(data: &[u8], allow: &dyn Fn(usize)) {
    let mut script = FuzzInput(data);
    let options = script.byte();
    let first_xid = if options & 1 == 0 { 1 } else { i32::MAX - 2 };
    let max_reply = if options & 2 == 0 { 1 << 20 } else { 100 };
    let mut machine = Machine::new(Options {
        timeout: Duration::from_secs(10),
        read_only: options & 4 != 0,
        first_xid,
        may_need_sasl: options & 16 != 0,
        max_reply,
        max_request: 1 << 20,
        max_log_record: 2 << 20,
    });
    if options & 32 != 0 {
        machine.merge_reads(true);
    }
    if options & 8 != 0 {
        machine.attach(Handover::new(7, [7; 16]));
    }
    let mut run = SessionHarness {
        machine,
        now: Instant::now(),
        max_reply,
        connection: None,
        used_xids: HashSet::new(),
        model: Model::default(),
        auth_count: 0,
        has_ended: false,
        allow,
    };
    while !script.is_over() && !run.has_ended {
        run.step(&mut script);
        run.apply_effects();
    }
    run.machine.terminate(SessionState::Closed, &mut run.model.effects);
    run.model.apply_effects();
    run.model.assert_complete();
    assert_eq!(run.machine.watch_count(), 0);
}

struct SessionHarness<'a> {
    machine: Machine<RequestToken, WatchId>,
    now: Instant,
    max_reply: usize,
    connection: Option<ScriptedConnection>,
    /// The xids that servers have received in the current session.
    used_xids: HashSet<i32>,
    model: Model,
    auth_count: usize,
    /// Whether the IO thread has ended: the machine is in a terminal state.
    has_ended: bool,
    allow: &'a dyn Fn(usize),
}

/// The IO thread's state for one connection, and the server at its other end.
struct ScriptedConnection {
    frames: FrameBuffer,
    server: HostileServer,
}

impl SessionHarness<'_> {
    fn step(&mut self, script: &mut FuzzInput<'_>) {
        match script.byte() % 20 {
            0 => self.connect(),
            1 => self.disconnect(),
            2 => self.tick(u64::from(script.byte()) * 40),
            3 | 4 => self.send_request(script),
            5 => self.add_auth(script),
            6 => self.unwatch(script),
            7 => {
                let path = script.pick(&PATHS);
                self.machine.end_watches(
                    path,
                    script.pick(&WATCHER_TYPES),
                    &mut self.model.effects,
                );
            }
            8 => drop(self.machine.close_session(self.now)),
            9 => self.write(usize::from(script.byte()) + 1),
            10 => self.write(usize::MAX),
            11 => {
                let len = script.byte();
                if let Some(ScriptedConnection { server, .. }) = &mut self.connection {
                    server.is_valid = false;
                    self.model.has_forged_reply = true;
                }
                self.receive(&[script.bytes(usize::from(len))]);
            }
            12 => {
                // The IO thread closes the connection before it gives up the session.
                self.disconnect();
                self.machine.give_up_session(&mut self.model.effects);
                self.renew_after_expiry();
            }
            13 => match script.byte() % 8 {
                0 => {
                    self.machine.terminate(SessionState::Closed, &mut self.model.effects);
                    self.has_ended = true;
                }
                1..5 => self.send_batch(script),
                _ => {}
            },
            n => {
                let Some(ScriptedConnection { server, .. }) = &mut self.connection else { return };
                let bytes = match n {
                    14 => server.handshake(script, self.machine.session_id()),
                    15 | 16 => server.answer(script, self.max_reply),
                    17 => server.notification(script),
                    18 => server.ping_or_auth_reply(script),
                    _ => server.oversized_frame(script, self.max_reply),
                };
                for (member, what, in_order) in server.responses.drain(..) {
                    self.model.record(member, what, in_order);
                }
                self.model.has_forged_reply |= server.has_forged_reply;
                let cut = usize::from(script.byte()).min(bytes.len());
                let (now, later) = bytes.split_at(cut);
                self.receive(&[now, later]);
                if self.connection.as_ref().is_some_and(|c| c.server.is_valid) {
                    self.model.mark_all_arrived();
                }
            }
        }
    }

    fn connect(&mut self) {
        let connecting_states = [SessionState::Connecting, SessionState::Disconnected];
        if self.connection.is_some() || !connecting_states.contains(&self.machine.state()) {
            return;
        }
        if self.machine.session_id() == 0 {
            self.used_xids.clear();
        }
        self.machine.connected(self.now, Duration::from_secs(1));
        let frames = FrameBuffer::new(self.max_reply);
        self.connection = Some(ScriptedConnection { frames, server: HostileServer::new() });
        self.model.reset_for_new_server();
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.machine.disconnected(&mut self.model.effects);
        assert_eq!(self.machine.output(), [0_u8; 0]);
        assert_eq!(self.machine.deadline(), None);
    }

    fn tick(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        if self.machine.tick(self.now).is_err() {
            return self.disconnect();
        }
        let due = self.machine.deadline().is_some_and(|at| at <= self.now);
        assert!(!due, "a deadline that the tick did not move: the driver would spin");
    }

    fn send_request(&mut self, script: &mut FuzzInput<'_>) {
        let (op, kind, watcher_type) = script.pick(&REQUESTS);
        let path = script.pick(&PATHS);
        if !self.machine.is_serving() {
            return;
        }
        let watch = kind.is_some();
        let mut frame = Vec::new();
        frame::append_request(&mut frame, op, |out| {
            let mut w = Writer::new(out);
            match op {
                OpCode::AddWatch => AddWatchRequest { path, mode: 0 }.encode(&mut w),
                OpCode::RemoveWatches => {
                    let kind = watcher_type.map_or(0, WatcherType::raw);
                    RemoveWatchesRequest { path, kind }.encode(&mut w);
                }
                _ => WatchedRead { path, watch }.encode(&mut w),
            }
        });
        let path: Arc<str> = path.into();
        let change = match kind {
            Some(kind) => {
                let id = self.model.new_watch();
                Some(Box::new(Change::Arm(Arming { path, kind, id, sink: id })))
            }
            None => {
                watcher_type.map(|watcher_type| Box::new(Change::Remove { path, watcher_type }))
            }
        };
        let token = self.model.new_request();
        self.machine.send(Request { frame: frame.into(), count: 1, op, change, token }, self.now);
    }

    fn send_batch(&mut self, script: &mut FuzzInput<'_>) {
        let count = script.pick(&[2, 3, 5, 40]);
        if !self.machine.is_serving() {
            return;
        }
        let (token, members) = self.model.new_batch(count);
        let mut frame = Vec::new();
        let op = OpCode::GetData;
        for member in members {
            frame::append_request(&mut frame, op, |out| {
                WatchedRead { path: &member.path(), watch: false }.encode(&mut Writer::new(out));
            });
        }
        self.machine
            .send(Request { frame: frame.into(), count, op, change: None, token }, self.now);
    }

    /// Adds credentials, at most eight times, because all of them are sent again on each
    /// connection.
    fn add_auth(&mut self, script: &mut FuzzInput<'_>) {
        let credential = script.bytes(2).to_vec();
        if self.auth_count < 8 {
            self.auth_count += 1;
            let token =
                if script.byte().is_multiple_of(2) { Some(self.model.new_auth()) } else { None };
            self.machine.add_auth("digest".into(), credential.into(), token);
        }
    }

    fn unwatch(&mut self, script: &mut FuzzInput<'_>) {
        let path = script.pick(&PATHS);
        let id = WatchId(u64::from(script.byte()));
        self.machine.unwatch(path, id, self.now, &mut self.model.effects);
    }

    /// The socket accepts up to `max_len` bytes, and the server receives them.
    fn write(&mut self, max_len: usize) {
        let Some(connection) = &mut self.connection else { return };
        let output = self.machine.output();
        let (taken, _) = output.split_at(max_len.min(output.len()));
        let n = taken.len();
        if n > 0 {
            connection.server.receive(taken);
            for xid in connection.server.received_xids.drain(..) {
                assert!(self.used_xids.insert(xid), "the session has used xid {xid} before");
            }
            self.machine.wrote(n);
        }
    }

    /// Receives bytes from the socket, with one read for each slice.
    fn receive(&mut self, reads: &[&[u8]]) {
        for bytes in reads {
            let mut rest = *bytes;
            while !rest.is_empty() {
                let Some(ScriptedConnection { frames, .. }) = &mut self.connection else { return };
                let space = frames.space();
                let n = rest.len().min(space.len());
                let (now, later) = rest.split_at(n);
                if let Some(space) = space.get_mut(..n) {
                    space.copy_from_slice(now);
                }
                frames.filled(n);
                rest = later;
                self.machine.received(n, self.now);
                if let Err(reason) = self.handle_frames() {
                    return self.on_disconnect(&reason);
                }
            }
        }
    }

    fn handle_frames(&mut self) -> Result<(), Disconnect> {
        let held = 512 * (1 + self.model.len() + self.auth_count) + 2 * self.machine.output().len();
        let Some(ScriptedConnection { frames, .. }) = &mut self.connection else { return Ok(()) };
        loop {
            frames.set_max_frame(self.machine.largest_reply());
            let piece = frames.next().map_err(|error| Disconnect::Protocol(error.to_string()))?;
            let Some(piece) = piece else { return Ok(()) };
            let (Piece::Frame(bytes) | Piece::Oversize { head: bytes, .. }) = piece;
            let zxid = self.machine.last_zxid();
            // A renewed session begins with a `sync` of its own. Its reply moves the zxid, although
            // no caller gets it.
            let catches_up = self.machine.epoch() > 1 && !self.machine.is_serving();

            (self.allow)(BASE_ALLOCATION / 4 + 16 * bytes.len() + held);
            let done = self.machine.on_piece(piece, self.now, &mut self.model.effects);
            (self.allow)(usize::MAX);

            let moved = self.machine.last_zxid() != zxid && !catches_up;
            let expired = self.machine.state() == SessionState::Expired;
            assert!(!moved || expired || self.model.has_reply(), "only replies move the zxid");
            self.model.apply_effects();
            done?;
        }
    }

    /// Reacts like the IO thread.
    fn on_disconnect(&mut self, reason: &Disconnect) {
        self.model.apply_effects();
        match reason {
            Disconnect::Protocol(why) => {
                let is_valid = self.connection.as_ref().is_some_and(|c| c.server.is_valid);
                assert!(!is_valid, "a sound server was left: {why}");
                self.disconnect();
            }
            // A server may refuse any request with the code for missing SASL.
            Disconnect::Unusable(_) | Disconnect::AwaitsLogin | Disconnect::NoMultiRead => {
                self.disconnect()
            }
            Disconnect::Expired => {
                self.disconnect();
                self.renew_after_expiry();
            }
            Disconnect::AuthFailed => {
                assert_eq!(self.machine.state(), SessionState::AuthFailed);
                self.has_ended = true;
            }
            Disconnect::Closed => {
                self.machine.terminate(SessionState::Closed, &mut self.model.effects);
                self.has_ended = true;
            }
        }
    }

    fn renew_after_expiry(&mut self) {
        self.apply_effects();
        if self.machine.state() == SessionState::Expired {
            assert_eq!(self.machine.watch_count(), 0, "a watch outlived its session");
            assert_eq!((self.machine.session_id(), self.machine.last_zxid()), (0, 0));
            self.machine.renew(&mut self.model.effects);
        }
    }

    fn apply_effects(&mut self) {
        self.model.apply_effects();
        assert_eq!(self.machine.watch_count(), self.model.confirmed_watch_count());
        assert_eq!(self.machine.state(), self.model.state());
        if let Some(until) = self.machine.lease_until() {
            assert!(until <= self.now + self.machine.timeout(), "a lease from the future");
        }
    }
}

/// The requests to choose from: the opcode, the kind of watch to set, and the type of watches to
/// remove.
const REQUESTS: [(OpCode, Option<WatchKind>, Option<WatcherType>); 13] = [
    (OpCode::GetData, None, None),
    (OpCode::GetData, Some(WatchKind::Data), None),
    (OpCode::Exists, Some(WatchKind::Data), None),
    (OpCode::GetChildren2, Some(WatchKind::Child), None),
    (OpCode::AddWatch, Some(WatchKind::Persistent), None),
    (OpCode::AddWatch, Some(WatchKind::Recursive), None),
    (OpCode::RemoveWatches, None, Some(WatcherType::Children)),
    (OpCode::RemoveWatches, None, Some(WatcherType::Data)),
    (OpCode::RemoveWatches, None, Some(WatcherType::Any)),
    (OpCode::RemoveWatches, None, Some(WatcherType::Persistent)),
    (OpCode::RemoveWatches, None, Some(WatcherType::Recursive)),
    (OpCode::Multi, None, None),
    (OpCode::Sync, None, None),
];

const PATHS: [&str; 7] = ["/", "/a", "/a/b", "/a/b/c", "/b", "/é", "/zookeeper/config"];
const WATCHER_TYPES: [WatcherType; 6] = [
    WatcherType::Any,
    WatcherType::Children,
    WatcherType::Data,
    WatcherType::Persistent,
    WatcherType::Recursive,
    WatcherType::Any,
];
const ERROR_CODES: [i32; 10] = [
    0,
    0,
    0,
    Code::NoNode.raw(),
    Code::NoWatcher.raw(),
    Code::SessionExpired.raw(),
    Code::SessionMoved.raw(),
    Code::AuthFailed.raw(),
    Code::MarshallingError.raw(),
    i32::MIN,
];
const EVENT_KINDS: [i32; 6] = [1, 2, 3, 4, 0, -1];
