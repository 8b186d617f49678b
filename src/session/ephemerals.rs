//! Refuses the create after which the servers could not log the end of the session.
//!
//! Since 3.6, a server writes all ephemeral paths of a session into the log record that ends it. If
//! that record is too long to read, the server cannot start again (ZOOKEEPER-4306).
//!
//! The client does not know which of its nodes still exist, because any client may delete them. So
//! it keeps an upper bound: the last measured size, plus the paths that it has created since. A
//! create that would take the bound past the limit waits, with all requests behind it, until the
//! server has reported the real size. Only then is it refused.

use std::time::{Duration, Instant};

use crate::proto::code::Code;
use crate::proto::frame::REQUEST_BODY_OFFSET;
use crate::proto::jute::{DecodeError, Reader};
use crate::proto::opcode::OpCode;
use crate::session::failure::Failure;
use crate::session::merge::outgoing::split_frame;

/// The ephemeral paths of one session.
#[derive(Debug, Default)]
pub(crate) struct Ephemerals {
    /// The paths take at most this many bytes.
    max_bytes: usize,
    measurement: Measurement,
}

#[derive(Clone, Copy, Debug, Default)]
enum Measurement {
    #[default]
    Outdated,
    /// The server was asked, and these bytes were created since.
    InFlight { added_bytes: usize },
    /// Until that time, a create that does not fit gets this failure without a new measurement.
    Recent { until: Instant, failure: Failure },
}

/// What to do with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Send,
    /// Send a `getEphemerals`, and ask again after its reply.
    Measure,
    /// Ask again after the next reply.
    Wait,
    Refuse(Failure),
}

impl Ephemerals {
    /// For a session whose nodes another client has created.
    pub(crate) fn unknown() -> Self {
        Self { max_bytes: usize::MAX, measurement: Measurement::Outdated }
    }

    /// Decides on the requests in `frames`, and counts their paths if they may be sent. The servers
    /// read records of up to `max_record` bytes.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        op: OpCode,
        frames: &[u8],
        max_record: usize,
        now: Instant,
    ) -> Verdict {
        // A batch has the opcode of its first request, so each kind of create counts.
        let is_create = matches!(
            op,
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl
        );
        if !is_create && !matches!(op, OpCode::Delete | OpCode::Multi) {
            return Verdict::Send;
        }
        let bytes = if op == OpCode::Delete { 0 } else { created_bytes(op, frames) };
        let room = max_record.saturating_sub(RECORD_OVERHEAD).saturating_sub(self.max_bytes);
        if bytes <= room {
            self.max_bytes += bytes;
            match &mut self.measurement {
                Measurement::InFlight { added_bytes } => *added_bytes += bytes,
                // A persistent create changes nothing.
                _ if bytes == 0 && is_create => {}
                measurement => *measurement = Measurement::Outdated,
            }
            return Verdict::Send;
        }
        match self.measurement {
            Measurement::InFlight { .. } => Verdict::Wait,
            Measurement::Recent { until, failure } if now < until => Verdict::Refuse(failure),
            Measurement::Recent { .. } | Measurement::Outdated => {
                self.measurement = Measurement::InFlight { added_bytes: 0 };
                Verdict::Measure
            }
        }
    }

    /// Takes the reply to the `getEphemerals`. If the server has refused it, as an overloaded one
    /// does, the waiting creates get the same refusal.
    pub(crate) fn on_measured(&mut self, code: Code, bytes: usize, now: Instant) {
        let Measurement::InFlight { added_bytes } = self.measurement else { return };
        let mut failure = Failure::Refused(code);
        if code == Code::Ok {
            self.max_bytes = bytes.saturating_add(added_bytes);
            failure = Failure::TooManyEphemerals;
        }
        self.measurement = Measurement::Recent { until: now + MEASUREMENT_TTL, failure };
    }

    pub(crate) fn on_new_connection(&mut self) {
        self.measurement = Measurement::Outdated;
    }
}

/// Returns how many bytes these requests add to the list of ephemeral paths.
fn created_bytes(op: OpCode, mut frames: &[u8]) -> usize {
    let mut sum = 0;
    while !frames.is_empty() {
        let (frame, rest) = split_frame(frames);
        frames = rest;
        let mut body = Reader::new(frame.get(REQUEST_BODY_OFFSET..).unwrap_or_default());
        let added =
            if op == OpCode::Multi { bytes_of_multi(body) } else { bytes_of_create(&mut body) };
        sum += added.unwrap_or(0);
    }
    sum
}

/// Decodes a create request, and returns how many bytes it adds to the list of ephemeral paths.
fn bytes_of_create(r: &mut Reader<'_>) -> Result<usize, DecodeError> {
    let path = r.buffer()?.unwrap_or_default();
    r.buffer()?;
    for _ in 0..r.length()?.unwrap_or(0) {
        _ = (r.i32()?, r.buffer()?, r.buffer()?);
    }
    Ok(match r.i32()? {
        EPHEMERAL => 4 + path.len(),
        EPHEMERAL_SEQUENTIAL => 14 + path.len(),
        _ => 0,
    })
}

fn bytes_of_multi(mut r: Reader<'_>) -> Result<usize, DecodeError> {
    let mut added = 0;
    loop {
        let op = r.i32()?;
        let _done = r.bool()?;
        let _err = r.i32()?;
        match OpCode::from_raw(op) {
            Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer) => {
                added += bytes_of_create(&mut r)?;
            }
            Some(OpCode::CreateTtl) => _ = (bytes_of_create(&mut r)?, r.i64()?),
            Some(OpCode::SetData) => _ = (r.buffer()?, r.buffer()?, r.i32()?),
            Some(OpCode::Check | OpCode::Delete) => _ = (r.buffer()?, r.i32()?),
            _ => return Ok(added),
        }
    }
}

/// Room for the record's header and digest.
const RECORD_OVERHEAD: usize = 1024;

/// The reply has megabytes, so a loop of refused creates asks for it only this often.
const MEASUREMENT_TTL: Duration = Duration::from_secs(1);

/// The flags of a create.
const EPHEMERAL: i32 = 1;
const EPHEMERAL_SEQUENTIAL: i32 = 3;
