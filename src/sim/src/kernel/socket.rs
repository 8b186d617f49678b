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
    Fin,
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
    pub(super) receive_buffer: VecDeque<u8>,
    /// The number of bytes that were sent to this socket and not yet read, including those in
    /// transit.
    pub(super) unread_bytes: usize,
    pub(super) is_read_closed: bool,
    pub(super) has_sent_fin: bool,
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
