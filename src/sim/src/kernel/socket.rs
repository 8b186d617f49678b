//! The state of one end of a TCP connection.

use std::collections::VecDeque;
use std::net::SocketAddr;

use libc::{ECONNREFUSED, ECONNRESET};

use super::clock::Nanos;
use super::fd::{Errno, Fd};

pub(super) enum Segment {
    Connect,
    Accept,
    Data(Vec<u8>),
    End,
    Reset,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum SocketState {
    #[default]
    New,
    Connecting,
    Connected,
    Failed(Errno),
}

#[derive(Default)]
pub(crate) struct Socket {
    pub(super) state: SocketState,
    pub(super) address: Option<SocketAddr>,
    pub(super) peer: Option<Fd>,
    /// The segments in transit to this socket, each with its earliest time of arrival.
    pub(super) in_flight: VecDeque<(Nanos, Segment)>,
    /// Nothing arrives before this time.
    pub(super) stalled_until: Nanos,
    pub(super) arrived: VecDeque<u8>,
    /// The number of bytes that are in transit or have arrived, and were not read.
    pub(super) unread: usize,
    pub(super) has_read_end: bool,
    pub(super) has_sent_end: bool,
}

impl Socket {
    pub(super) fn fail(&mut self) {
        self.state = match self.state {
            SocketState::Connecting => SocketState::Failed(ECONNREFUSED),
            SocketState::New | SocketState::Connected => SocketState::Failed(ECONNRESET),
            failed @ SocketState::Failed(_) => failed,
        };
    }
}
