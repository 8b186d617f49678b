//! When plain reads are merged into one multi_read, and how many.
//!
//! A server spends far more time on a request than on one more read in a multi_read. So a client
//! with many reads merges them. A client with few reads gains nothing, and its reads must not wait.
//! So, as in Nagle's algorithm, the first [few frames](NEAR_WINDOW) are sent at once, and further
//! reads are held back only while those frames are in flight. Reads are held back only if the
//! server is [near](NEAR_LATENCY), because a round trip to a distant server costs more than merging
//! saves. If the server answers as fast as a server on the [same machine](SAME_HOST_LATENCY), only
//! one frame is in flight: the wait is short, and the server may need the CPU of the callers.
//!
//! Any node may have grown by the time it is read, however small it was before. So the limits rest
//! on the largest possible result, with which merged reads cost a server more memory than single
//! ones in two ways:
//!
//! * The server holds a whole reply up to three times while it builds the reply. So the largest
//!   possible results of one frame add up to at most [`MAX_RESULTS_LEN`].
//! * Single reads of one node share a reply, but each record gets its own copy. So the records in
//!   flight that repeat another record are limited by [`MAX_COPIES_LEN`].
//!
//! The servers' limit for requests bounds the data of a node. Nothing bounds a list of children.
//! Lists are merged nevertheless, because walks and queues read thousands of empty lists. So a list
//! counts as large as a node's data, until the connection has received a larger list.
//!
//! Frames reach these limits only if recent replies have been small.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{Duration, Instant};

use crate::proto::opcode::OpCode;

/// How the reads of one connection are merged.
#[derive(Debug)]
pub(crate) struct MergePolicy {
    /// Whether merging is enabled. It needs a server that supports `multiRead`.
    is_on: bool,
    /// The expected size of the reply to one read. A larger reply raises it at once, and smaller
    /// replies lower it slowly.
    expected_reply_len: usize,
    /// The time of the last reply to a read.
    replied_at: Option<Instant>,
    /// How many frames may be in flight before reads wait for others to join them. This limit falls
    /// when a read is answered quickly.
    window: usize,
    /// The time until which the server counts as slow. A slow reply sets it, because a near server
    /// may have become slow.
    slow_until: Option<Instant>,
    /// The size limit for a frame of merged reads, in bytes.
    max_len: usize,
    /// For each read, the number of its records in the merged frames in flight.
    records_per_read: HashMap<ReadId, usize>,
    /// The total number of these records.
    record_count: usize,
    data: WorstCase,
    lists: WorstCase,
}

/// What the reads of one kind can cost a server.
#[derive(Clone, Copy, Debug)]
struct WorstCase {
    /// The size of the largest possible result.
    result_len: usize,
    /// The number of records in flight that repeat an earlier record.
    copies: usize,
}

impl WorstCase {
    fn copies_len(self) -> usize {
        self.copies.saturating_mul(self.result_len)
    }
}

/// A hash that identifies the read of a node. Collisions are rare. The lowest bit is set for a list
/// of children.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ReadId(u32);

impl ReadId {
    /// Returns the id of an encoded read.
    pub(crate) fn of(frame: &[u8]) -> Self {
        let mut hash = 0_u64;
        // Without the length and the xid.
        for chunk in frame.get(8..).unwrap_or_default().chunks(8) {
            let mut word = [0; 8];
            word.iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
            hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(HASH_MULTIPLIER);
            // A multiplication spreads differences only to the upper bits.
            hash ^= hash >> 32;
        }
        let is_list = frame.get(8..12) == Some(&OpCode::GetChildren.raw().to_be_bytes()[..]);
        Self(((hash.wrapping_mul(HASH_MULTIPLIER) >> 32) as u32 & !1) | u32::from(is_list))
    }

    fn is_list(self) -> bool {
        self.0 & 1 == 1
    }
}

impl MergePolicy {
    pub(crate) fn new() -> Self {
        Self {
            is_on: false,
            expected_reply_len: INITIAL_REPLY_LEN,
            replied_at: None,
            window: usize::MAX,
            slow_until: None,
            max_len: MAX_FRAME_LEN,
            records_per_read: HashMap::new(),
            record_count: 0,
            data: WorstCase { result_len: DEFAULT_RESULT_LEN, copies: 0 },
            lists: WorstCase { result_len: DEFAULT_RESULT_LEN, copies: 0 },
        }
    }

    /// Sets the size of the largest request that the server accepts.
    pub(crate) fn limit_frame_len(&mut self, max_request: usize) {
        self.max_len = MAX_FRAME_LEN.min(max_request.saturating_sub(MERGE_OVERHEAD));
        // A lower limit binds only this client's writes.
        if (DEFAULT_RESULT_LEN..NO_REQUEST_LIMIT).contains(&max_request) {
            self.data.result_len = max_request;
            self.lists.result_len = max_request;
        }
    }

    /// Notes the size of a result. It may prove that results can be larger than expected.
    pub(crate) fn note_result(&mut self, op: OpCode, len: usize) {
        let kind = match op {
            OpCode::GetData => &mut self.data,
            OpCode::GetChildren | OpCode::GetChildren2 => &mut self.lists,
            _ => return,
        };
        kind.result_len = kind.result_len.max(len);
    }

    /// Returns the size of the largest possible result of a read.
    #[inline]
    pub(crate) fn result_len(&self, read: ReadId) -> usize {
        if read.is_list() { self.lists.result_len } else { self.data.result_len }
    }

    fn worst_case_mut(&mut self, read: ReadId) -> &mut WorstCase {
        if read.is_list() { &mut self.lists } else { &mut self.data }
    }

    #[inline]
    pub(crate) fn max_len(&self) -> usize {
        self.max_len
    }

    pub(crate) fn start(&mut self) {
        self.is_on = true;
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns how many reads may be merged. Their replies arrive as one frame, which delays all
    /// later replies, so its expected size is limited.
    pub(crate) fn max_reads(&self) -> usize {
        (MAX_REPLY_LEN / self.expected_reply_len.max(1)).clamp(1, MAX_READS)
    }

    /// Whether to hold reads back for merging while `frames` frames are in flight. `frames`
    /// includes the frame of those reads.
    #[inline]
    pub(crate) fn should_hold(&self, frames: usize) -> bool {
        frames > self.window
    }

    /// Whether [`MAX_COPIES_LEN`] allows further reads to be merged.
    #[inline]
    pub(crate) fn allows_more_records(&self) -> bool {
        self.data.copies_len().saturating_add(self.lists.copies_len()) < MAX_COPIES_LEN
    }

    /// Whether new requests should wait for the next reply, which makes room to merge more reads.
    /// With a near and fast server, waiting is quicker than sending the requests now.
    #[inline]
    pub(crate) fn is_saturated(&self) -> bool {
        let is_busy = || {
            !self.allows_more_records() || self.record_count > SATURATING_FRAMES * self.max_reads()
        };
        self.record_count > 0
            && self.window <= NEAR_WINDOW
            && self.slow_until.is_none()
            && is_busy()
    }

    /// Counts a record of a merged frame.
    pub(crate) fn add_record(&mut self, read: ReadId) {
        let count = self.records_per_read.entry(read).or_default();
        *count += 1;
        if *count > 1 {
            self.worst_case_mut(read).copies += 1;
        }
        self.record_count += 1;
    }

    /// Notes that a record of a merged frame was answered.
    pub(crate) fn remove_record(&mut self, read: ReadId) {
        let Entry::Occupied(mut count) = self.records_per_read.entry(read) else { return };
        self.record_count -= 1;
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        } else {
            self.worst_case_mut(read).copies -= 1;
        }
    }

    /// After an idle period, expects larger replies again, because the nodes may have grown.
    pub(crate) fn forget_old_replies(&mut self, now: Instant) {
        if self.replied_at.take_if(|at| now > *at + REPLY_LEN_TTL).is_some() {
            self.expected_reply_len = self.expected_reply_len.max(INITIAL_REPLY_LEN);
        }
    }

    /// Notes the reply to merged reads that were sent at `sent`. Call this before
    /// [`on_read_reply`](Self::on_read_reply).
    pub(crate) fn on_merged_reply(&mut self, sent: Instant, now: Instant) {
        let is_slow = now > self.replied_at.map_or(sent, |last| last.max(sent)) + SLOW_LATENCY;
        if is_slow {
            self.slow_until = Some(now + SLOW_PERIOD);
        } else if self.slow_until.is_some_and(|until| now >= until) {
            self.slow_until = None;
        }
    }

    /// Notes the size of the reply to one read. `sent` is the read's send time, or `None` if the
    /// read was merged.
    #[inline]
    pub(crate) fn on_read_reply(&mut self, len: usize, sent: Option<Instant>, now: Instant) {
        self.expected_reply_len = len.max(self.expected_reply_len - self.expected_reply_len / 8);
        self.replied_at = Some(now);
        if self.window <= 1 {
            return;
        }
        if let Some(sent) = sent {
            let took = now.saturating_duration_since(sent);
            if took < SAME_HOST_LATENCY {
                self.window = 1;
            } else if took < NEAR_LATENCY {
                self.window = NEAR_WINDOW;
            }
        }
    }
}

/// How many frames may be in flight to a [near](NEAR_LATENCY) server before reads wait for others
/// to join them. The value makes no difference with many threads. With 8, a client with few threads
/// never delays a read.
const NEAR_WINDOW: usize = 8;

/// A server that answers within this time is near.
const NEAR_LATENCY: Duration = Duration::from_millis(2);

/// A server that answers within this time is probably on the same machine. With such a server, a
/// window of one frame instead of 8 gives 8 threads a quarter more reads per second. It is not
/// slower for any number of threads.
const SAME_HOST_LATENCY: Duration = Duration::from_micros(250);

/// The maximum number of reads in one frame, including duplicates, which have no record. It is high
/// because a [`GroupWait`](crate::io::handoff::group_wait::GroupWait) wakes many threads at once
/// only if most of them are answered together.
const MAX_READS: usize = 512;

/// The size of the largest result on a server with the default limit for requests.
pub(crate) const DEFAULT_RESULT_LEN: usize = 1024 * 1024;

/// No request can be this large. Such a limit turns the client's check off, and says nothing about
/// the servers.
const NO_REQUEST_LIMIT: usize = i32::MAX as usize;

/// The limit for the largest possible results of one frame together. A server doubles its buffer as
/// the reply grows, and 32 results of 1 MiB need one more doubling.
pub(crate) const MAX_RESULTS_LEN: usize = 31 * DEFAULT_RESULT_LEN;

/// The limit for the largest possible results of the records in flight that repeat an earlier
/// record.
const MAX_COPIES_LEN: usize = 32 * DEFAULT_RESULT_LEN;

/// A server that takes longer than this for the reply to merged reads counts as slow.
const SLOW_LATENCY: Duration = Duration::from_millis(5);

/// How long a server counts as slow. Meanwhile, requests do not wait for its replies.
const SLOW_PERIOD: Duration = Duration::from_secs(1);

/// This many frames in flight keep a near server busy.
const SATURATING_FRAMES: usize = 32;

/// An odd number whose bits are well mixed: 2^64 divided by the golden ratio.
const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// The size in bytes of the largest frame, unless the servers accept less.
const MAX_FRAME_LEN: usize = 16 * 1024;

/// A frame of merged reads is at most this many bytes larger than the same reads in separate
/// frames.
pub(crate) const MERGE_OVERHEAD: usize = 32;

/// The size in bytes that the reply to merged reads should not exceed.
const MAX_REPLY_LEN: usize = 256 * 1024;

/// The expected size of a reply if there is no recent reply. So at most seven of the first reads
/// are merged.
const INITIAL_REPLY_LEN: usize = MAX_REPLY_LEN / 7;

/// How long the size of a reply is used to estimate the next replies. A server accepts only a few
/// megabytes of writes in this time.
const REPLY_LEN_TTL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_replies_are_asked_for_in_small_numbers_for_a_while() {
        let mut policy = MergePolicy::new();
        let now = Instant::now();
        assert_eq!(policy.max_reads(), 7);
        policy.on_read_reply(100_000, None, now);
        assert_eq!(policy.max_reads(), 2);
        policy.on_read_reply(2_000_000, None, now);
        assert_eq!(policy.max_reads(), 1);
        let small = (0..).take_while(|_| {
            policy.on_read_reply(100, None, now);
            policy.max_reads() < MAX_READS
        });
        assert!((20..200).contains(&small.count()));
        policy.forget_old_replies(now + REPLY_LEN_TTL);
        assert_eq!(policy.max_reads(), MAX_READS);
        policy.forget_old_replies(now + REPLY_LEN_TTL * 2);
        assert_eq!(policy.max_reads(), 7);
    }

    #[test]
    fn reads_of_different_nodes_have_different_ids() {
        let id = |path: &str| ReadId::of(&[&[0; 12], path.as_bytes(), &[0]].concat());
        let mut ids: Vec<_> = (0..1_000).map(|n| id(&format!("/some/path/n{n:06}/x"))).collect();
        ids.sort_by_key(|id| id.0);
        ids.dedup();
        assert_eq!(ids.len(), 1_000);
    }

    #[test]
    fn reads_wait_only_for_a_server_that_is_near() {
        let mut policy = MergePolicy::new();
        let sent = Instant::now();
        policy.on_read_reply(100, Some(sent), sent + NEAR_LATENCY);
        assert!(!policy.should_hold(NEAR_WINDOW + 1));
        policy.on_read_reply(100, Some(sent), sent + NEAR_LATENCY / 2);
        policy.on_read_reply(100, Some(sent), sent + NEAR_LATENCY * 2);
        assert!(policy.should_hold(NEAR_WINDOW + 1) && !policy.should_hold(NEAR_WINDOW));
        policy.on_read_reply(100, Some(sent), sent + SAME_HOST_LATENCY / 2);
        policy.on_read_reply(100, Some(sent), sent + NEAR_LATENCY / 2);
        assert!(policy.should_hold(2) && !policy.should_hold(1));
    }
}
