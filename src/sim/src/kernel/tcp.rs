//! TCP between simulated processes: the segments in transit, and when they arrive.

use std::collections::VecDeque;
use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;

use libc::{
    EADDRINUSE, EADDRNOTAVAIL, EAGAIN, ECONNREFUSED, ECONNRESET, EINVAL, EISCONN, ENETUNREACH,
    ENOTCONN, ENOTSOCK, EPIPE, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP,
};

use super::clock::{NEVER, Nanos};
use super::fd::{Errno, FIRST_FD, Fd, Result};
use super::files::File;
use super::socket::{Segment, Socket, SocketState};
use super::{Kernel, ProcessId};

/// How many bytes may be sent to a socket and not yet read.
const WINDOW_BYTES: usize = 256 << 10;

/// The size of the segments on a link of limited bandwidth.
const SLOW_SEGMENT_BYTES: usize = 16 << 10;

/// The faults of one direction of a process's connections.
#[derive(Clone, Copy, Default)]
pub(crate) struct FlowFaults {
    pub(crate) held_until: Nanos,
    pub(crate) delay: Nanos,
    pub(crate) delayed_until: Nanos,
    pub(crate) bytes_per_second: Option<NonZeroU64>,
    /// When the bytes that were sent so far have passed the limited link.
    busy_until: Nanos,
}

impl FlowFaults {
    /// Puts `len` bytes on the link at the time `at`, and returns when they have passed it.
    fn occupy(&mut self, len: usize, at: Nanos) -> Nanos {
        let Some(rate) = self.bytes_per_second else { return at };
        self.busy_until = self.busy_until.max(at) + len as u64 * 1_000_000_000 / rate;
        self.busy_until
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct LinkFaults {
    pub(crate) outgoing: FlowFaults,
    pub(crate) incoming: FlowFaults,
    /// Until this time, nothing passes between the process and an ensemble.
    pub(crate) ensembles_held_until: Nanos,
}

impl Kernel {
    /// Returns a socket, even if it is closed.
    fn socket(&mut self, fd: Fd) -> Result<&mut Socket> {
        match &mut self.any_descriptor(fd).file {
            File::Socket(socket) => Ok(socket),
            _ => Err(ENOTSOCK),
        }
    }

    fn socket_if_open(&mut self, fd: Fd) -> Result<&mut Socket> {
        self.descriptor(fd)?;
        self.socket(fd)
    }

    fn find_listener(&self, port: u16) -> Option<Fd> {
        let mut all = (FIRST_FD..).zip(&self.files).filter(|(_, it)| it.ref_count > 0);
        let listens =
            |file: &File| matches!(file, File::Listener(address, _) if address.port() == port);
        all.find(|(_, it)| listens(&it.file)).map(|(fd, _)| fd)
    }

    /// Whether a listener has the port, or a socket that is only bound.
    fn is_bound(&self, port: u16) -> bool {
        self.files.iter().filter(|it| it.ref_count > 0).any(|it| match &it.file {
            File::Listener(address, _)
            | File::Socket(Socket { state: SocketState::New, address: Some(address), .. }) => {
                address.port() == port
            }
            _ => false,
        })
    }

    /// Returns the ensemble's process that has listened on this port.
    fn ensemble_of_port(&self, port: u16) -> Option<ProcessId> {
        let listeners = self
            .files
            .iter()
            .filter(|it| matches!(it.file, File::Listener(address, _) if address.port() == port));
        listeners.map(|it| it.owner).find(|id| self.is_ensemble(*id))
    }

    fn is_ensemble(&self, process: ProcessId) -> bool {
        process != super::SCENARIO_PROCESS && !self.processes[process].is_under_test
    }

    fn next_free_port(&mut self) -> u16 {
        loop {
            self.last_port = self.last_port.checked_add(1).unwrap_or(10_000);
            if !self.is_bound(self.last_port) {
                return self.last_port;
            }
        }
    }

    /// Binds a socket to a local address. All processes share one range of ports.
    pub(crate) fn bind(&mut self, fd: Fd, mut address: SocketAddr) -> Result<()> {
        if !is_local(address) {
            return Err(EADDRNOTAVAIL);
        } else if address.port() == 0 {
            address.set_port(self.next_free_port());
        } else if self.is_bound(address.port()) {
            return Err(EADDRINUSE);
        } else if let Some(ensemble) = self.ensemble_of_port(address.port()) {
            // Whoever stops a member binds its port again. The port must not share that caller's
            // faults.
            self.descriptor(fd)?.owner = ensemble;
        }
        self.socket_if_open(fd)?.address = Some(address);
        Ok(())
    }

    pub(crate) fn listen(&mut self, fd: Fd) -> Result<()> {
        let address = self.socket_if_open(fd)?.address.ok_or(EINVAL)?;
        self.any_descriptor(fd).file = File::Listener(address, VecDeque::new());
        Ok(())
    }

    pub(crate) fn accept(&mut self, fd: Fd) -> Result<Fd> {
        match &mut self.descriptor(fd)?.file {
            File::Listener(_, backlog) => backlog.pop_front().ok_or(EAGAIN),
            _ => Err(EINVAL),
        }
    }

    /// Begins to connect.
    pub(crate) fn connect(&mut self, fd: Fd, to: SocketAddr) -> Result<()> {
        if self.socket_if_open(fd)?.state != SocketState::New {
            return Err(EISCONN);
        } else if !is_local(to) {
            return Err(ENETUNREACH);
        }
        let far = Socket { address: Some(to), peer: Some(fd), ..Socket::default() };
        let far = self.open(File::Socket(far), false);
        let owner = self
            .find_listener(to.port())
            .map_or(super::SCENARIO_PROCESS, |fd| self.any_descriptor(fd).owner);
        // The far socket counts as closed until the connection reaches a listener.
        self.any_descriptor(far).owner = owner;
        self.any_descriptor(far).ref_count = 0;
        let address = SocketAddr::new(to.ip(), self.next_free_port());
        let near = self.socket(fd)?;
        near.state = SocketState::Connecting;
        near.peer = Some(far);
        near.address.get_or_insert(address);
        self.transmit(fd, Segment::Connect)
    }

    /// Returns `Ok` if the socket is connected, and otherwise the `errno` that says why not.
    pub(crate) fn check_connected(&mut self, fd: Fd) -> Result<()> {
        match self.socket_if_open(fd)?.state {
            SocketState::New => Err(ENOTCONN),
            SocketState::Connecting => Err(EAGAIN),
            SocketState::Connected => Ok(()),
            SocketState::Failed(errno) => Err(errno),
        }
    }

    /// Returns the value of `SO_ERROR`.
    pub(crate) fn socket_error(&mut self, fd: Fd) -> Errno {
        let failed = |errno: &Errno| matches!(*errno, ECONNREFUSED | ECONNRESET);
        self.check_connected(fd).err().filter(failed).unwrap_or(0)
    }

    pub(crate) fn local_address(&mut self, fd: Fd) -> Result<SocketAddr> {
        match &self.descriptor(fd)?.file {
            File::Listener(address, _) | File::Socket(Socket { address: Some(address), .. }) => {
                Ok(*address)
            }
            _ => Ok((Ipv4Addr::UNSPECIFIED, 0).into()),
        }
    }

    pub(crate) fn peer_address(&mut self, fd: Fd) -> Result<SocketAddr> {
        let peer = self.socket_if_open(fd)?.peer.ok_or(ENOTCONN)?;
        self.socket(peer)?.address.ok_or(ENOTCONN)
    }

    pub(super) fn send(&mut self, fd: Fd, bytes: &[u8]) -> Result<usize> {
        self.check_connected(fd)?;
        let socket = self.socket(fd)?;
        if socket.has_sent_fin {
            return Err(EPIPE);
        }
        let peer = socket.peer.ok_or(EPIPE)?;
        let is_slow = self.flow_faults(fd, peer).iter().any(|it| it.bytes_per_second.is_some());
        let peer = self.socket(peer)?;
        let len = bytes.len().min(WINDOW_BYTES - peer.unread_bytes);
        if len == 0 {
            return if bytes.is_empty() { Ok(0) } else { Err(EAGAIN) };
        }
        peer.unread_bytes += len;
        self.add_bytes_to_digest(&bytes[..len]);
        if !is_heartbeat(bytes) {
            self.count_message();
        }
        for segment in bytes[..len].chunks(if is_slow { SLOW_SEGMENT_BYTES } else { len }) {
            self.transmit(fd, Segment::Data(segment.to_vec()))?;
        }
        Ok(len)
    }

    pub(super) fn receive(&mut self, fd: Fd, into: &mut [u8], peek: bool) -> Result<usize> {
        let socket = self.socket_if_open(fd)?;
        if socket.receive_buffer.is_empty() {
            let is_over = socket.is_read_closed || into.is_empty();
            return if is_over { Ok(0) } else { self.check_connected(fd).and(Err(EAGAIN)) };
        }
        let len = (&*socket.receive_buffer.make_contiguous()).read(into).unwrap_or(0);
        if !peek {
            socket.receive_buffer.drain(..len);
            let was_full = socket.unread_bytes == WINDOW_BYTES;
            socket.unread_bytes -= len;
            if was_full && let Some(peer) = socket.peer {
                self.notify(peer);
            }
        }
        Ok(len)
    }

    pub(crate) fn shutdown(&mut self, fd: Fd, how: i32) -> Result<()> {
        self.check_connected(fd).map_err(|_| ENOTCONN)?;
        self.socket(fd)?.is_read_closed |= how != libc::SHUT_WR;
        self.notify(fd);
        if how == libc::SHUT_RD { Ok(()) } else { self.send_fin(fd) }
    }

    fn send_fin(&mut self, fd: Fd) -> Result<()> {
        let has_sent_fin = std::mem::replace(&mut self.socket(fd)?.has_sent_fin, true);
        if has_sent_fin { Ok(()) } else { self.transmit(fd, Segment::Fin) }
    }

    /// Notifies the other side that a file was closed.
    pub(super) fn disconnect(&mut self, fd: Fd) {
        match &mut self.any_descriptor(fd).file {
            File::Listener(_, backlog) => {
                std::mem::take(backlog).into_iter().for_each(|fd| _ = self.close(fd));
            }
            File::Socket(socket) if !socket.receive_buffer.is_empty() => {
                socket.receive_buffer = VecDeque::new();
                _ = self.transmit(fd, Segment::Reset);
            }
            _ => _ = self.send_fin(fd),
        }
    }

    pub(super) fn socket_readiness(&mut self, fd: Fd) -> i32 {
        let Ok(socket) = self.socket(fd) else { return 0 };
        let input = match socket.state {
            SocketState::New | SocketState::Connecting => return 0,
            SocketState::Failed(_) => return EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | EPOLLERR,
            SocketState::Connected if socket.is_read_closed => EPOLLIN | EPOLLRDHUP,
            SocketState::Connected if socket.receive_buffer.is_empty() => 0,
            SocketState::Connected => EPOLLIN,
        };
        let peer = socket.peer.and_then(|peer| self.socket(peer).ok());
        if peer.is_some_and(|peer| peer.unread_bytes < WINDOW_BYTES) {
            input | EPOLLOUT
        } else {
            input
        }
    }

    /// Returns the faults on the way from one socket to another.
    fn flow_faults(&mut self, from: Fd, to: Fd) -> [FlowFaults; 2] {
        let from = self.any_descriptor(from).owner;
        let to = self.any_descriptor(to).owner;
        if from == to {
            return Default::default();
        }
        let towards = |other, link: &LinkFaults, mut flow: FlowFaults| {
            if self.is_ensemble(other) {
                flow.held_until = flow.held_until.max(link.ensembles_held_until);
            }
            flow
        };
        let sender = &self.processes[from].link_faults;
        let receiver = &self.processes[to].link_faults;
        [towards(to, sender, sender.outgoing), towards(from, receiver, receiver.incoming)]
    }

    /// Returns when a segment that is sent now has passed the links of limited bandwidth.
    fn occupy_links(&mut self, from: Fd, to: Fd, segment: &Segment) -> Nanos {
        let from = self.any_descriptor(from).owner;
        let to = self.any_descriptor(to).owner;
        match segment {
            Segment::Data(bytes) if from != to => {
                let sent = self.processes[from].link_faults.outgoing.occupy(bytes.len(), self.now);
                self.processes[to].link_faults.incoming.occupy(bytes.len(), sent)
            }
            _ => self.now,
        }
    }

    fn transmit(&mut self, from: Fd, segment: Segment) -> Result<()> {
        let to = self.socket(from)?.peer.ok_or(ENOTCONN)?;
        let passed = self.occupy_links(from, to, &segment);
        let mut due = passed + self.network_rng.u64(self.max_latency / 8..self.max_latency);
        for flow in self.flow_faults(from, to) {
            due = due.saturating_add(if self.now < flow.delayed_until { flow.delay } else { 0 });
        }
        self.socket(to)?.in_flight.push_back((due, segment));
        if !self.receiving_sockets.contains(&to) {
            self.receiving_sockets.push(to);
        }
        Ok(())
    }

    fn next_arrival(&mut self, fd: Fd) -> Option<Nanos> {
        let socket = self.socket(fd).ok()?;
        let due = socket.in_flight.front()?.0.max(socket.stalled_until);
        let peer = socket.peer?;
        Some(self.flow_faults(peer, fd).iter().fold(due, |due, flow| due.max(flow.held_until)))
    }

    /// Delivers the segments that are due, and returns when the next segment is due.
    pub(super) fn deliver_due_segments(&mut self) -> Nanos {
        let mut index = 0;
        let mut earliest = NEVER;
        while let Some(&fd) = self.receiving_sockets.get(index) {
            match self.next_arrival(fd) {
                None => _ = self.receiving_sockets.remove(index),
                Some(due) if due > self.now => {
                    index += 1;
                    earliest = earliest.min(due);
                }
                Some(_) => {
                    let _ = self.deliver_next_segment(fd);
                    // Start over, because the arrival may have sent a reply to a socket earlier in
                    // the list.
                    index = 0;
                    earliest = NEVER;
                }
            }
        }
        earliest
    }

    fn deliver_next_segment(&mut self, fd: Fd) -> Result<()> {
        let is_closed = self.any_descriptor(fd).ref_count == 0;
        let socket = self.socket(fd)?;
        let is_gone = is_closed || matches!(socket.state, SocketState::Failed(_));
        match socket.in_flight.pop_front().ok_or(EAGAIN)?.1 {
            Segment::Connect => return self.deliver_to_listener(fd),
            Segment::Data(_) if is_gone => return self.transmit(fd, Segment::Reset),
            _ if is_gone => return Ok(()),
            Segment::Accept => socket.state = SocketState::Connected,
            Segment::Data(bytes) => socket.receive_buffer.extend(bytes),
            Segment::Fin => socket.is_read_closed = true,
            Segment::Reset => socket.fail(),
        }
        self.notify(fd);
        Ok(())
    }

    fn deliver_to_listener(&mut self, fd: Fd) -> Result<()> {
        let port = self.socket(fd)?.address.ok_or(EINVAL)?.port();
        let Some(listener) = self.find_listener(port) else {
            return self.transmit(fd, Segment::Reset);
        };
        if let File::Listener(_, backlog) = &mut self.any_descriptor(listener).file {
            backlog.push_back(fd);
        }
        self.any_descriptor(fd).owner = self.any_descriptor(listener).owner;
        self.any_descriptor(fd).ref_count = 1;
        self.socket(fd)?.state = SocketState::Connected;
        self.notify(listener);
        self.transmit(fd, Segment::Accept)
    }

    // ---- faults ----

    /// Returns each connection from `process` to another process, as `[own end, other end]`.
    fn connections_of(&mut self, process: ProcessId) -> Vec<[Fd; 2]> {
        let descriptors = self.descriptors_of(process);
        let ends = |fd| {
            let peer = self.socket(fd).ok()?.peer?;
            if self.any_descriptor(peer).owner == process { None } else { Some([fd, peer]) }
        };
        descriptors.into_iter().filter_map(ends).collect()
    }

    /// Holds back all segments on the existing connections of `process` until the time `until`.
    pub(crate) fn stall(&mut self, process: ProcessId, until: Nanos) {
        for fd in self.connections_of(process).into_iter().flatten() {
            if let Ok(socket) = self.socket(fd) {
                socket.stalled_until = socket.stalled_until.max(until);
            }
        }
    }

    /// Resets the connections of a process. If `loses_sent` is true, the segments that the process
    /// has sent and that are still in transit are lost. Otherwise they arrive before the reset.
    pub(crate) fn cut(&mut self, process: ProcessId, loses_sent: bool) {
        for [near, far] in self.connections_of(process) {
            if loses_sent && let Ok(far) = self.socket(far) {
                far.in_flight.clear();
            }
            if let Ok(near) = self.socket(near) {
                near.fail();
            }
            let _ = self.transmit(near, Segment::Reset);
            self.notify(near);
        }
    }

    /// Ends all faults of the network.
    pub(crate) fn heal_network(&mut self) {
        self.processes.iter_mut().for_each(|process| process.link_faults = LinkFaults::default());
        let latest = self.now + self.max_latency;
        for descriptor in &mut self.files {
            if let File::Socket(socket) = &mut descriptor.file {
                socket.stalled_until = 0;
                socket.in_flight.iter_mut().for_each(|(due, _)| *due = latest.min(*due));
            }
        }
    }
}

fn is_local(address: SocketAddr) -> bool {
    address.ip().is_loopback() || address.ip().is_unspecified()
}

/// Whether these bytes are a ping of ZooKeeper, or the `sync` that the client sends in its place.
fn is_heartbeat(bytes: &[u8]) -> bool {
    bytes == b"\0\0\0\x08\xff\xff\xff\xfe\0\0\0\x0b" || bytes.ends_with(b"\0\0\0\x0a/zookeeper")
}
