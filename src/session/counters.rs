//! The counters behind [`Client::stats`](crate::Client::stats).
//!
//! Only the IO thread writes an [`IoCounter`], with a plain load and store. Any thread reads it at
//! any time. A request is counted before its outcome is delivered, so its caller always sees the
//! new count.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use crate::proto::code::Code;
use crate::proto::opcode::OpCode;
use crate::proto::{multi, reply};

/// How a request ended, as counted in statistics and metrics.
///
/// The [`Display`](std::fmt::Display) form is the variant's name in lowercase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RequestOutcome {
    /// The server performed it. This includes an `exists` for a missing node.
    Ok,
    /// The state of the tree did not permit it: [`Code::NoNode`], [`Code::NodeExists`],
    /// [`Code::BadVersion`], [`Code::NotEmpty`] or [`Code::NoWatcher`]. These are normal answers.
    Refused,
    /// The server replied with any other error, or the client cannot use the reply.
    Failed,
    /// It was sent, and no reply arrived. It may have been applied.
    Unknown,
    /// It was never sent.
    Unsent,
}

impl RequestOutcome {
    pub(crate) fn of_code(code: Code) -> Self {
        use Code::{BadVersion, NoNode, NoWatcher, NodeExists, NotEmpty};
        match code {
            Code::Ok => Self::Ok,
            NoNode | NodeExists | BadVersion | NotEmpty | NoWatcher => Self::Refused,
            _ => Self::Failed,
        }
    }

    #[inline]
    pub(crate) fn of_reply(op: OpCode, code: i32, body: &[u8]) -> Self {
        match op {
            OpCode::Multi | OpCode::AddWatch if code == 0 => Self::of_body(op, body),
            _ if code == 0 => Self::Ok,
            OpCode::Exists if code == Code::NoNode.raw() => Self::Ok,
            _ => Self::of_code(Code::from_raw(code)),
        }
    }

    /// Returns the outcome of a multi or an addWatch, whose replies have their error code in the
    /// body.
    fn of_body(op: OpCode, body: &[u8]) -> Self {
        Self::of_code(match op {
            OpCode::Multi => multi::refusal_code(body).unwrap_or(Code::Ok),
            _ => reply::decode_error_code(body).map_or(Code::MarshallingError, Code::from_raw),
        })
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
            Self::Unsent => "unsent",
        }
    }
}

impl std::fmt::Display for RequestOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A counter that only the IO thread changes.
#[derive(Debug, Default)]
pub(crate) struct IoCounter(AtomicU64);

impl IoCounter {
    #[inline]
    pub(crate) fn add(&self, n: u64) {
        self.0.store(self.get().wrapping_add(n), Relaxed);
    }

    #[inline]
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A counter that any thread may increment. Use it only for rare events: its atomic addition is
/// slower than [`IoCounter::add`].
#[derive(Debug, Default)]
pub(crate) struct CallerCounter(AtomicU64);

impl CallerCounter {
    pub(crate) fn increment(&self) {
        self.0.fetch_add(1, Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// The counters of one client. `Stats` describes each.
#[derive(Default)]
pub(crate) struct Counters {
    /// In the order of [`OPERATIONS`].
    pub(crate) operations: [OperationCounters; OPERATIONS.len()],
    pub(crate) connects: IoCounter,
    pub(crate) disconnects: IoCounter,
    pub(crate) expiries: IoCounter,
    pub(crate) losses: IoCounter,
    pub(crate) events: IoCounter,
    pub(crate) bytes_sent: IoCounter,
    pub(crate) bytes_received: IoCounter,
    pub(crate) timeouts: CallerCounter,
    pub(crate) busy: CallerCounter,
    pub(crate) retries: CallerCounter,
}

#[derive(Default)]
pub(crate) struct OperationCounters {
    outcomes: [IoCounter; RequestOutcome::Unsent as usize + 1],
    /// The number of replies in each latency bucket; see [`bucket_end_us`].
    pub(crate) buckets: [IoCounter; BUCKETS],
    pub(crate) sum_us: IoCounter,
}

impl OperationCounters {
    pub(crate) fn get(&self, outcome: RequestOutcome) -> u64 {
        self.outcomes.get(outcome as usize).map_or(0, IoCounter::get)
    }

    #[inline]
    fn add(&self, outcome: RequestOutcome, count: u64) {
        if let Some(counter) = self.outcomes.get(outcome as usize) {
            counter.add(count);
        }
    }
}

impl Counters {
    /// Counts requests that ended without a reply.
    pub(crate) fn unanswered(&self, op: OpCode, outcome: RequestOutcome, count: u32) {
        if let Some(counters) = self.of_operation(op) {
            counters.add(outcome, count.into());
        }
    }

    #[inline]
    fn of_operation(&self, op: OpCode) -> Option<&OperationCounters> {
        self.operations.get(usize::from(*OPERATION_INDICES.get(usize::from(op as u8))?))
    }
}

impl std::fmt::Debug for Counters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Counters").finish_non_exhaustive()
    }
}

/// Counts replies and their latencies. Consecutive replies mostly share their operation, outcome
/// and send time, so such a series is counted in one step.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    pub(crate) counters: Arc<Counters>,
    series: Option<ReplySeries>,
}

#[derive(Debug)]
struct ReplySeries {
    op: OpCode,
    outcome: RequestOutcome,
    sent: Instant,
    replied: Instant,
    count: u64,
}

impl Recorder {
    /// Counts a reply. `now` must stay the same until the next [`flush`](Self::flush).
    #[inline(always)]
    pub(crate) fn replied(
        &mut self,
        op: OpCode,
        outcome: RequestOutcome,
        sent: Instant,
        now: Instant,
    ) {
        if let Some(series) = &mut self.series {
            if series.op == op && series.outcome == outcome && series.sent == sent {
                series.count += 1;
                return;
            }
            self.flush();
        }
        self.series = Some(ReplySeries { op, outcome, sent, replied: now, count: 1 });
    }

    /// Adds the pending series to the counters. Call this before its replies are delivered.
    #[inline(never)]
    pub(crate) fn flush(&mut self) {
        let Some(ReplySeries { op, outcome, sent, replied, count }) = self.series.take() else {
            return;
        };
        let latency_us = replied.saturating_duration_since(sent).as_micros() as u64;
        let Some(counters) = self.counters.of_operation(op) else { return };
        counters.add(outcome, count);
        counters.sum_us.add(latency_us.wrapping_mul(count));
        if let Some(bucket) = counters.buckets.get(bucket_of(latency_us)) {
            bucket.add(count);
        }
    }
}

/// Defines the names of the operations, and the opcodes that each stands for.
macro_rules! operations {
    ($($name:literal = $first:ident $(| $other:ident)*;)+) => {
        pub(crate) const OPERATIONS: &[&str] = &[$($name),+];

        /// The index in [`OPERATIONS`] for the low byte of each opcode. The index is out of range
        /// for the opcodes that only the client itself sends.
        #[allow(clippy::indexing_slicing, reason = "the compiler evaluates it")]
        static OPERATION_INDICES: [u8; 256] = {
            enum OperationIndex { $($first),+ }
            let mut indices = [u8::MAX; 256];
            $(
                indices[OpCode::$first as usize] = OperationIndex::$first as u8;
                $(indices[OpCode::$other as usize] = OperationIndex::$first as u8;)*
            )+
            indices
        };
    };
}

operations! {
    "add_watch" = AddWatch;
    "check_watches" = CheckWatches;
    "commit" = Multi;
    "create" = Create | Create2 | CreateContainer | CreateTtl;
    "delete" = Delete;
    "exists" = Exists;
    "get_acl" = GetAcl;
    "get_all_children_number" = GetAllChildrenNumber;
    "get_children" = GetChildren;
    "get_children_with_stat" = GetChildren2;
    "get_data" = GetData;
    "get_ephemerals" = GetEphemerals;
    "multi_read" = MultiRead;
    "reconfig" = Reconfig;
    "remove_watches" = RemoveWatches;
    "set_acl" = SetAcl;
    "set_data" = SetData;
    "sync" = Sync;
    "who_am_i" = WhoAmI;
}

/// Returns the exclusive upper bound of a bucket's latencies. The last bucket has no bound.
pub(crate) fn bucket_end_us(bucket: usize) -> Option<u64> {
    if bucket + 1 < BUCKETS { Some(FIRST_BUCKET_END_US << bucket) } else { None }
}

#[inline]
fn bucket_of(latency_us: u64) -> usize {
    let doublings = u64::BITS - (latency_us / FIRST_BUCKET_END_US).leading_zeros();
    (doublings as usize).min(BUCKETS - 1)
}

/// The number of latency buckets. The highest bound is 16.8 s. A connection with the default
/// timeout never stays silent for that long.
pub(crate) const BUCKETS: usize = 20;
const FIRST_BUCKET_END_US: u64 = 64;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_bucket_ends_where_the_next_begins() {
        assert_eq!((bucket_of(0), bucket_of(u64::MAX)), (0, BUCKETS - 1));
        for bucket in 0..BUCKETS - 1 {
            let end = bucket_end_us(bucket).unwrap();
            assert_eq!((bucket_of(end - 1), bucket_of(end)), (bucket, bucket + 1));
        }
        assert_eq!(bucket_end_us(BUCKETS - 1), None);
    }

    #[test]
    fn each_reply_of_a_read_counts_with_its_own_operation_outcome_and_latency() {
        let mut recorder = Recorder::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let ok = RequestOutcome::Ok;
        let refused = RequestOutcome::Refused;
        for (op, outcome, sent) in [
            (OpCode::Create2, ok, 0),
            (OpCode::Create2, ok, 0),
            (OpCode::Create2, ok, 6),
            (OpCode::Create2, refused, 6),
            (OpCode::Delete, refused, 6),
            (OpCode::CloseSession, ok, 6),
        ] {
            recorder.replied(op, outcome, at(sent), at(10));
        }
        recorder.flush();
        recorder.flush();
        let create = recorder.counters.of_operation(OpCode::Create).unwrap();
        assert_eq!((create.get(ok), create.get(refused), create.sum_us.get()), (3, 1, 28_000));
        assert_eq!([4_000, 10_000].map(|us| create.buckets[bucket_of(us)].get()), [2, 2]);
        assert_eq!(recorder.counters.of_operation(OpCode::Delete).unwrap().get(refused), 1);
    }
}
