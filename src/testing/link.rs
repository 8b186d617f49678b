//! One connection between a client and a member, and what it can do next.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::fault::{Conditions, FaultHit, FaultId};
use super::pipe::Pipe;
use super::reply::ReplyFault;
use crate::proto::jute::Reader;
use crate::server::{self, ConnectionId};

/// The number of input bytes to buffer, unless the next request is larger.
const READ_AHEAD_BYTES: usize = 64 * 1024;
/// Backpressure: requests wait while the client has this many unread bytes.
const BACKPRESSURE_BYTES: usize = 1 << 20;
/// The time that a client has for reading the rest, after the server has closed the connection.
const LINGER_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies a proxy. Never reused.
pub(super) type ProxyId = u64;

/// Where a listening port leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) member: usize,
    pub(super) proxy: Option<ProxyId>,
}

/// The state of a link's connection at the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkState {
    /// The ensemble has not accepted the connection yet.
    New,
    Open(ConnectionId),
    Closed {
        since: Instant,
    },
}

/// What a link can do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkStep {
    Open,
    /// Pass on a frame of this length.
    Frame(ConnectionId, usize),
    /// Pass on all bytes: they are a four-letter word, or the ensemble will reject them.
    Other(ConnectionId),
    /// The client has closed the connection, and all its requests have been passed on.
    End,
}

/// What the length prefix at the start of the input announces.
enum NextFrame {
    /// The prefix has not arrived yet.
    Unknown,
    /// A frame of this size, including the prefix.
    Len(usize),
    /// The prefix is negative or exceeds the limit, so the bytes are not a frame.
    Invalid,
}

#[derive(Debug)]
pub(super) struct ClientLink {
    pub(super) route: Route,
    pub(super) peer: SocketAddr,
    /// A copy of the proxy's conditions.
    pub(super) conditions: Conditions,
    pub(super) stage: LinkState,
    pub(super) input: Pipe,
    pub(super) output: Pipe,
    /// Whether the first frame, the handshake, has been passed on.
    pub(super) has_handshake: bool,
    /// Whether the ensemble has sent its first frame.
    pub(super) has_replied: bool,
    /// Whether the client's side is gone, so that output is discarded.
    pub(super) is_broken: bool,
    /// The faults that hit the next request, or `None` until the triggers have been checked.
    pub(super) hits: Option<Vec<FaultHit>>,
    /// The actions of the test for which the next request waits.
    pub(super) actions: Vec<FaultId>,
    /// The faults for outstanding replies: the xid, the fault, and the ids to mark as happened.
    pub(super) reply_faults: Vec<(i32, ReplyFault, Vec<FaultId>)>,
}

impl ClientLink {
    pub(super) fn new(route: Route, peer: SocketAddr, conditions: Conditions) -> Self {
        Self {
            route,
            peer,
            conditions,
            stage: LinkState::New,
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

    /// Classifies the start of the input by its length prefix.
    fn next_frame(&self, max_frame: usize) -> NextFrame {
        let Ok(len) = Reader::new(self.input.arrived()).i32() else { return NextFrame::Unknown };
        match usize::try_from(len) {
            Ok(len) if len <= max_frame => NextFrame::Len(len + 4),
            _ => NextFrame::Invalid,
        }
    }

    pub(super) fn wants_input(&self, max_frame: usize) -> bool {
        let wanted = match self.next_frame(max_frame) {
            NextFrame::Len(len) => len.max(READ_AHEAD_BYTES),
            NextFrame::Unknown | NextFrame::Invalid => READ_AHEAD_BYTES,
        };
        !self.input.is_closed() && self.input.len() < wanted
    }

    pub(super) fn next_step(&self, ensemble: &server::Ensemble) -> Option<LinkStep> {
        if self.conditions.to_server.is_held || !self.actions.is_empty() {
            return None;
        }
        let connection = match self.stage {
            LinkState::New => return Some(LinkStep::Open),
            LinkState::Open(connection) => connection,
            LinkState::Closed { .. } => return None,
        };
        let step = match self.next_frame(ensemble.settings().max_frame) {
            NextFrame::Invalid => LinkStep::Other(connection),
            NextFrame::Len(len) if len <= self.input.arrived().len() => {
                LinkStep::Frame(connection, len)
            }
            _ if self.input.has_ended() => return Some(LinkStep::End),
            _ => return None,
        };
        if self.output.len() >= BACKPRESSURE_BYTES || !ensemble.wants_input(connection) {
            return None;
        }
        Some(step)
    }

    /// Returns the bytes that the client can be sent now.
    pub(super) fn sendable(&self) -> &[u8] {
        if self.conditions.to_client.is_held { &[] } else { self.output.arrived() }
    }

    /// Whether the link has nothing to do until the client or the ensemble sends something.
    pub(super) fn is_idle(&self) -> bool {
        let is_empty = self.input.len() == 0 && self.output.len() == 0;
        matches!(self.stage, LinkState::Open(_)) && is_empty && !self.input.is_closed()
    }

    /// Returns when to drop a closed link whose client does not read the remaining output.
    fn linger_deadline(&self) -> Option<Instant> {
        let LinkState::Closed { since } = self.stage else { return None };
        let flow = self.conditions.to_client;
        if flow.is_held { None } else { Some(since + flow.delay + LINGER_TIMEOUT) }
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
        matches!(self.stage, LinkState::Closed { .. })
            && (self.is_broken || is_delivered || is_late)
    }
}
