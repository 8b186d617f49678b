//! One connection between a client and a member, and what it can do next.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::fault::{Conditions, FaultId, Hit};
use super::pipe::Pipe;
use super::reply::ReplyFault;
use crate::proto::jute::Reader;
use crate::server::{self, ConnectionId};

/// Input is read ahead up to here, or to the end of a larger request.
const READ_AHEAD: usize = 64 * 1024;
/// Requests wait while the client has so many bytes to read.
const OUTPUT_PAUSE: usize = 1 << 20;
/// The time that a client has for reading the rest, after the server has closed the connection.
const LINGER: Duration = Duration::from_secs(10);

/// Identifies a proxy. Never reused.
pub(super) type ProxyId = u64;

/// Where a listening port leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) member: usize,
    pub(super) proxy: Option<ProxyId>,
}

/// How the ensemble sees a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It has not heard of it.
    New,
    Open(ConnectionId),
    Closed {
        since: Instant,
    },
}

/// What a link can do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Open,
    /// Pass on a frame of this length.
    Frame(ConnectionId, usize),
    /// Pass on all bytes: they are a four-letter word, or the ensemble will reject them.
    Other(ConnectionId),
    /// The client has closed the connection, and all its requests have been passed on.
    End,
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) route: Route,
    pub(super) peer: SocketAddr,
    /// A copy of the proxy's.
    pub(super) conditions: Conditions,
    pub(super) stage: Stage,
    pub(super) input: Pipe,
    pub(super) output: Pipe,
    /// Whether the first frame, the handshake, has been passed on.
    pub(super) has_handshake: bool,
    /// Whether the ensemble has sent its first frame.
    pub(super) has_replied: bool,
    /// Whether the client's side is gone, so that output is discarded.
    pub(super) is_broken: bool,
    /// The faults that have hit the next request, once the triggers have seen it.
    pub(super) hits: Option<Vec<Hit>>,
    /// The actions of the test for which that request waits.
    pub(super) actions: Vec<FaultId>,
    /// By xid, each with the faults that have happened once it is applied.
    pub(super) reply_faults: Vec<(i32, ReplyFault, Vec<FaultId>)>,
}

impl Link {
    pub(super) fn new(route: Route, peer: SocketAddr, conditions: Conditions) -> Self {
        Self {
            route,
            peer,
            conditions,
            stage: Stage::New,
            input: Pipe::default(),
            output: Pipe::default(),
            has_handshake: false,
            has_replied: false,
            is_broken: false,
            hits: None,
            actions: Vec::new(),
            reply_faults: Vec::new(),
        }
    }

    /// Returns the size of the next frame with its length field, or 0 for bytes that are no frame.
    fn frame_len(&self, max_frame: usize) -> Option<usize> {
        let len = Reader::new(self.input.arrived()).i32().ok()?;
        Some(usize::try_from(len).ok().filter(|len| *len <= max_frame).map_or(0, |len| len + 4))
    }

    pub(super) fn wants_input(&self, max_frame: usize) -> bool {
        let wanted = self.frame_len(max_frame).unwrap_or(0).max(READ_AHEAD);
        !self.input.is_closed() && self.input.len() < wanted
    }

    pub(super) fn next_step(&self, ensemble: &server::Ensemble) -> Option<Step> {
        if self.conditions.to_server.is_held || !self.actions.is_empty() {
            return None;
        }
        let connection = match self.stage {
            Stage::New => return Some(Step::Open),
            Stage::Open(connection) => connection,
            Stage::Closed { .. } => return None,
        };
        let step = match self.frame_len(ensemble.settings().max_frame) {
            Some(0) => Step::Other(connection),
            Some(len) if len <= self.input.arrived().len() => Step::Frame(connection, len),
            _ => return self.input.has_ended().then_some(Step::End),
        };
        (self.output.len() < OUTPUT_PAUSE && ensemble.wants_input(connection)).then_some(step)
    }

    /// Returns the bytes that the client can be sent now.
    pub(super) fn sendable(&self) -> &[u8] {
        if self.conditions.to_client.is_held { &[] } else { self.output.arrived() }
    }

    /// Whether the link has nothing to do until the client or the ensemble sends something.
    pub(super) fn is_idle(&self) -> bool {
        let is_empty = self.input.len() == 0 && self.output.len() == 0;
        matches!(self.stage, Stage::Open(_)) && is_empty && !self.input.is_closed()
    }

    /// Returns when a client that does not read the rest is given up.
    fn linger_deadline(&self) -> Option<Instant> {
        let Stage::Closed { since } = self.stage else { return None };
        let flow = self.conditions.to_client;
        (!flow.is_held).then(|| since + flow.delay + LINGER)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let times = [self.input.deadline(), self.output.deadline(), self.linger_deadline()];
        times.into_iter().flatten().min()
    }

    /// Whether the socket can be closed, and the link forgotten.
    pub(super) fn is_finished(&self, now: Instant) -> bool {
        let is_delivered =
            self.output.len() == 0 && self.output.has_ended() && !self.conditions.to_client.is_held;
        let is_late = self.linger_deadline().is_some_and(|deadline| deadline <= now);
        matches!(self.stage, Stage::Closed { .. }) && (self.is_broken || is_delivered || is_late)
    }
}
