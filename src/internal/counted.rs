//! Entry points for the instruction-count benchmarks in `scripts/bench/gates`. They are not part of
//! the API.
//!
//! They perform the single steps of a request like the client does, but without threads, sockets or
//! the kernel. The cost of each step can thus be counted exactly, in instructions.

use std::time::{Duration, Instant};

use crate::client::op::sealed::{Answer, Encode};
use crate::client::op::{Create, GetData, Operation, SetData};
use crate::client::request_options::RequestOptions;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::slot::Slot;
use crate::proto::body::Body;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;
use crate::proto::frame::{FrameBuffer, Piece};
use crate::proto::opcode::OpCode;
use crate::session::{Machine, Options, Outcome, Reply, Request};

/// Encodes and decodes for a client without a chroot.
#[derive(Debug)]
pub struct Codec(RequestOptions);

impl Default for Codec {
    fn default() -> Self {
        Self(RequestOptions::new(""))
    }
}

impl Codec {
    /// Encodes a request and returns its length.
    pub fn get(&self, path: &str) -> usize {
        self.encode(GetData::new(path))
    }

    /// Like [`get`](Self::get).
    pub fn set(&self, path: &str, data: &[u8]) -> usize {
        self.encode(SetData::new(path, data))
    }

    /// Like [`get`](Self::get).
    pub fn create(&self, path: &str, data: &[u8]) -> usize {
        self.encode(Create::new(path).data(data))
    }

    fn encode(&self, mut op: impl Operation) -> usize {
        let mut out = Buffer::default();
        Encode::encode(&mut op, &self.0, &mut out).map_or(0, |_| out.len())
    }

    /// Decodes the body of a `getData` reply, and returns the length of the data.
    pub fn got(&self, body: &[u8]) -> usize {
        let op = OpCode::GetData;
        let body = Body::copy_of(op, body);
        let answer = Answer { op, code: Code::Ok, zxid: 1, body, chroot: &self.0.chroot };
        GetData::decode(answer, ()).map_or(0, |(data, _)| data.len())
    }
}

/// Passes an outcome through a slot within one thread. Returns true if the outcome arrived.
pub fn hand_off() -> bool {
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let sent = completion.claim();
    let reply = Reply { op: OpCode::Sync, code: 0, zxid: 1, body: Body::borrowed(&[]) };
    let finished = completion.complete(Outcome::Reply(reply)).is_ok();
    sent && finished && slot.try_take().is_some()
}

/// Splits a stream into frames, in pieces of the size that a socket would deliver.
#[derive(Debug)]
pub struct Cutter(FrameBuffer);

impl Default for Cutter {
    fn default() -> Self {
        Self(FrameBuffer::new(1024 * 1024))
    }
}

impl Cutter {
    /// Returns the number of frames.
    pub fn cut(&mut self, stream: &[u8]) -> usize {
        let mut frames = 0;
        feed(&mut self.0, stream, |_| frames += 1);
        frames
    }
}

/// The session machine: the work of the IO thread for a request and its reply, without the socket.
#[derive(Debug)]
pub struct Session {
    machine: Machine<u32, ()>,
    frames: FrameBuffer,
    now: Instant,
}

impl Session {
    /// `handshake` is the server's reply to the ConnectRequest.
    pub fn new(handshake: &[u8]) -> Self {
        let timeout = Duration::from_secs(30);
        let options = Options {
            timeout,
            read_only: false,
            first_xid: 1,
            may_need_sasl: false,
            max_reply: 1024 * 1024,
            max_request: 1024 * 1024,
            max_log_record: 2 << 20,
        };
        let now = Instant::now();
        let frames = FrameBuffer::new(1024 * 1024);
        let mut session = Self { machine: Machine::new(options), frames, now };
        session.machine.connected(now, timeout);
        session.wrote();
        session.answers(handshake);
        assert!(session.machine.is_serving());
        session
    }

    /// Sends a get for `path`.
    pub fn get(&mut self, path: &str, codec: &Codec) {
        let mut frame = Buffer::default();
        if let Ok((encoded, ())) = GetData::new(path).encode(&codec.0, &mut frame) {
            let request = Request { frame, count: 1, op: encoded.op, change: None, token: 0 };
            self.machine.send(request, self.now);
        }
    }

    /// Marks the whole output as written, and returns its length.
    pub fn wrote(&mut self) -> usize {
        let len = self.machine.output().len();
        self.machine.wrote(len);
        len
    }

    /// Processes the replies of a server, and returns how many effects they had.
    pub fn answers(&mut self, stream: &[u8]) -> usize {
        let machine = &mut self.machine;
        let now = self.now;
        let mut effects = Vec::new();
        machine.received(stream.len(), now);
        feed(&mut self.frames, stream, |piece| {
            let taken = machine.on_piece(piece, now, &mut effects);
            assert!(taken.is_ok(), "{taken:?}");
        });
        effects.len()
    }
}

/// Feeds `stream` into `frames` in reads that fill the free space, and calls `each` for every
/// frame.
fn feed(frames: &mut FrameBuffer, mut stream: &[u8], mut each: impl FnMut(Piece<'_>)) {
    while !stream.is_empty() {
        let space = frames.space();
        let n = space.len().min(stream.len());
        let (now, later) = stream.split_at(n);
        if let Some(space) = space.get_mut(..n) {
            space.copy_from_slice(now);
        }
        frames.filled(n);
        stream = later;
        while let Ok(Some(piece)) = frames.next() {
            each(piece);
        }
    }
}
