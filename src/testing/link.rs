//! One connection between a client and a member, and what it can do next.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::fault::{FaultHit, FaultId, NetworkConditions};
use super::pipe::Pipe;
use super::reply::ReplyFault;
use crate::proto::jute::Reader;
use crate::server::{self, ConnectionId};

/// The number of input bytes to buffer, unless the next request is larger.
const READ_AHEAD_BYTES: usize = 64 * 1024;
/// Backpressure: requests wait while the client has this many unread bytes.
const BACKPRESSURE_BYTES: usize = 1 << 20;
/// How long a client may take to read the remaining output after the server closes the connection.
const LINGER_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies a proxy. Never reused.
pub(super) type ProxyId = u64;

/// The member that a listening port serves, and the proxy that owns the port, if any.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) member: usize,
    pub(super) proxy: Option<ProxyId>,
}

/// The state of a link, as the ensemble sees it.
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
    /// Pass a frame of this length to the ensemble.
    Frame(ConnectionId, usize),
    /// Pass all input to the ensemble. It is a four-letter word, or garbage that will be rejected.
    Unframed(ConnectionId),
    /// The client has closed the connection, and all its requests have been passed on.
    Close,
}

/// The size of the next frame in the input, according to its length prefix.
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
    pub(super) conditions: NetworkConditions,
    pub(super) state: LinkState,
    pub(super) input: Pipe,
    pub(super) output: Pipe,
    /// Whether the first frame, the handshake, has been passed on.
    pub(super) has_handshake: bool,
    /// Whether the ensemble has sent its first frame.
    pub(super) has_replied: bool,
    /// Whether the client's side is gone, so that output is discarded.
    pub(super) is_broken: bool,
    /// The faults that hit the next request, or `None` until the triggers have been checked.
    pub(super) next_request_hits: Option<Vec<FaultHit>>,
    /// The `Proxy::before` actions that must finish before the next request is passed on.
    pub(super) awaited_actions: Vec<FaultId>,
    /// The faults to apply to future replies. Each entry has the reply's xid, the fault, and the
    /// ids of the faults that count as happened once the reply arrives.
    pub(super) reply_faults: Vec<(i32, ReplyFault, Vec<FaultId>)>,
}

impl ClientLink {
    pub(super) fn new(route: Route, peer: SocketAddr, conditions: NetworkConditions) -> Self {
        Self {
            route,
            peer,
            conditions,
            state: LinkState::New,
            input: Pipe::default(),
            output: Pipe::default(),
            has_handshake: false,
            has_replied: false,
            is_broken: false,
            next_request_hits: None,
            awaited_actions: Vec::new(),
            reply_faults: Vec::new(),
        }
    }

    /// Classifies the start of the input by its length prefix.
    fn next_frame(&self, max_frame_bytes: usize) -> NextFrame {
        let Ok(len) = Reader::new(self.input.arrived_bytes()).i32() else {
            return NextFrame::Unknown;
        };
        match usize::try_from(len) {
            Ok(len) if len <= max_frame_bytes => NextFrame::Len(len + 4),
            _ => NextFrame::Invalid,
        }
    }

    pub(super) fn wants_input(&self, max_frame_bytes: usize) -> bool {
        let wanted = match self.next_frame(max_frame_bytes) {
            NextFrame::Len(len) => len.max(READ_AHEAD_BYTES),
            NextFrame::Unknown | NextFrame::Invalid => READ_AHEAD_BYTES,
        };
        !self.input.is_closed() && self.input.len() < wanted
    }

    pub(super) fn next_step(&self, ensemble: &server::Ensemble) -> Option<LinkStep> {
        if self.conditions.to_server.is_held || !self.awaited_actions.is_empty() {
            return None;
        }
        let connection = match self.state {
            LinkState::New => return Some(LinkStep::Open),
            LinkState::Open(connection) => connection,
            LinkState::Closed { .. } => return None,
        };
        let step = match self.next_frame(ensemble.settings().max_frame_bytes) {
            NextFrame::Invalid => LinkStep::Unframed(connection),
            NextFrame::Len(len) if len <= self.input.arrived_bytes().len() => {
                LinkStep::Frame(connection, len)
            }
            _ if self.input.has_ended() => return Some(LinkStep::Close),
            _ => return None,
        };
        if self.output.len() >= BACKPRESSURE_BYTES || !ensemble.wants_input(connection) {
            return None;
        }
        Some(step)
    }

    /// Returns the bytes that the client can be sent now.
    pub(super) fn sendable_bytes(&self) -> &[u8] {
        if self.conditions.to_client.is_held { &[] } else { self.output.arrived_bytes() }
    }

    /// Whether the link has nothing to do until the client or the ensemble sends something.
    pub(super) fn is_idle(&self) -> bool {
        let is_empty = self.input.len() == 0 && self.output.len() == 0;
        matches!(self.state, LinkState::Open(_)) && is_empty && !self.input.is_closed()
    }

    /// For a closed link, returns when to drop it even if the client has not read all output.
    fn linger_deadline(&self) -> Option<Instant> {
        let LinkState::Closed { since } = self.state else { return None };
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
        matches!(self.state, LinkState::Closed { .. })
            && (self.is_broken || is_delivered || is_late)
    }
}
