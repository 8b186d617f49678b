//! When plain reads are merged into one multi_read, and how many.
//!
//! A server spends far more time on a request, whatever it asks, than on a further read in a
//! multi_read. So a client with many reads merges them. A client with few gains nothing, and its
//! reads must not wait for others. So the first [few frames](AT_ONCE) are sent at once, and reads
//! are held back only while those are being answered, as in Nagle's algorithm; and only if the
//! server is [near](NEAR), since another round trip to a distant one costs more than it saves. If
//! it answers as fast as one on the [same machine](SAME_HOST), only one frame is in flight: the
//! wait is short, and the server may need the CPU of the callers.
//!
//! Any node may have 1 MB by the time it is read, however small it was before. So the limits rest
//! on that worst case, in which merged reads cost a server more memory than single ones in two ways:
//!
//! * It holds a whole reply up to three times while it builds it. So a frame has at most
//!   [`MAX_RECORDS`] records.
//! * Single reads of one node share a reply, but each record gets its own copy. So at most
//!   [`MAX_COPIES`] records in flight read a node that another one reads too.
//!
//! Frames are smaller still, unless replies have just been small.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{Duration, Instant};

/// How the reads of one connection are merged.
#[derive(Debug)]
pub(crate) struct MergePolicy {
    /// Whether the server knows multi_read.
    is_on: bool,
    /// The size of recent replies to one read. It rises at once and falls slowly.
    reply_len: usize,
    /// The time of the last of these replies.
    replied_at: Option<Instant>,
    /// How many frames may be in flight before reads wait for others to join them. It falls when a
    /// request is answered quickly.
    at_once: usize,
    /// Set for a while after a reply has taken long: a near server may have become slow.
    slow_until: Option<Instant>,
    /// The size of the largest frame of merged reads.
    max_len: usize,
    /// How many records of merged frames in flight have each read.
    in_flight: HashMap<ReadId, usize>,
    /// The number of these records.
    records: usize,
}

/// A hash that identifies the read of a node. Collisions are rare.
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
            hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(FACTOR);
            // A multiplication spreads differences only to the upper bits.
            hash ^= hash >> 32;
        }
        Self((hash.wrapping_mul(FACTOR) >> 32) as u32)
    }
}

impl MergePolicy {
    pub(crate) fn new() -> Self {
        Self {
            is_on: false,
            reply_len: FIRST_REPLY,
            replied_at: None,
            at_once: usize::MAX,
            slow_until: None,
            max_len: MAX_LEN,
            in_flight: HashMap::new(),
            records: 0,
        }
    }

    /// Sets the size of the largest request that the server accepts.
    pub(crate) fn limit_len(&mut self, max_request: usize) {
        self.max_len = MAX_LEN.min(max_request.saturating_sub(MERGED_HEADERS));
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

    /// Returns how many reads may be merged. Their replies arrive together, and others have to wait
    /// for them.
    pub(crate) fn max_reads(&self) -> usize {
        (REPLY_MAX / self.reply_len.max(1)).clamp(1, MAX_READS)
    }

    /// Whether reads wait for others to join them while `frames` requests are in flight, their own
    /// included.
    #[inline]
    pub(crate) fn holds(&self, frames: usize) -> bool {
        frames > self.at_once
    }

    /// Whether further reads may be merged, as far as the copies in flight are concerned.
    #[inline]
    pub(crate) fn has_room(&self) -> bool {
        self.records - self.in_flight.len() < MAX_COPIES
    }

    /// Whether further requests should wait for a reply, after which more reads may be merged. That
    /// is quicker than sending them now, unless the server is distant or slow.
    #[inline]
    pub(crate) fn is_saturated(&self) -> bool {
        let is_busy = || !self.has_room() || self.records > ENOUGH_FRAMES * self.max_reads();
        self.records > 0 && self.at_once <= AT_ONCE && self.slow_until.is_none() && is_busy()
    }

    /// Counts a record of a merged frame.
    pub(crate) fn add_record(&mut self, read: ReadId) {
        *self.in_flight.entry(read).or_default() += 1;
        self.records += 1;
    }

    /// Notes that a record of a merged frame was answered.
    pub(crate) fn remove_record(&mut self, read: ReadId) {
        let Entry::Occupied(mut count) = self.in_flight.entry(read) else { return };
        self.records -= 1;
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }

    /// Expects larger replies again after a pause, in which the nodes may have grown.
    pub(crate) fn forget_old_replies(&mut self, now: Instant) {
        if self.replied_at.take_if(|at| now > *at + RECENT).is_some() {
            self.reply_len = self.reply_len.max(FIRST_REPLY);
        }
    }

    /// Notes when the merged reads were sent whose reply has arrived. Call it before
    /// [`replied`](Self::replied).
    pub(crate) fn merged_at(&mut self, sent: Instant, now: Instant) {
        let is_slow = now > self.replied_at.map_or(sent, |last| last.max(sent)) + SLOW;
        self.slow_until =
            is_slow.then(|| now + SLOW_FOR).or(self.slow_until).filter(|at| now < *at);
    }

    /// Notes the size of the reply to one read, and when it was sent if it was sent alone.
    #[inline]
    pub(crate) fn replied(&mut self, len: usize, sent: Option<Instant>, now: Instant) {
        self.reply_len = len.max(self.reply_len - self.reply_len / 8);
        self.replied_at = Some(now);
        if let Some(sent) = sent.filter(|_| self.at_once > 1) {
            let took = now.saturating_duration_since(sent);
            if took < SAME_HOST {
                self.at_once = 1;
            } else if took < NEAR {
                self.at_once = AT_ONCE;
            }
        }
    }
}

/// How many frames may be in flight to a [near](NEAR) server before reads wait for others to join
/// them. The value makes no difference with many threads. With 8, a client with few threads never
/// delays a read.
const AT_ONCE: usize = 8;

/// A server that answers within this time is near.
const NEAR: Duration = Duration::from_millis(2);

/// A server that answers within this time is probably on the same machine. With one frame in flight
/// instead of 8, 8 threads get a quarter more reads per second there, and no number of threads gets
/// fewer.
const SAME_HOST: Duration = Duration::from_micros(250);

/// The most reads in one frame, with those that repeat the one before them and have no record. A
/// large number of waiting threads is woken together only if most of them are answered together
/// ([`GroupWait`](crate::io::handoff::group_wait::GroupWait)).
const MAX_READS: usize = 512;

/// The most records in one frame. A server doubles its buffer as the reply grows, and 32 records of
/// equal size need one step more.
pub(crate) const MAX_RECORDS: usize = 31;

/// The most records in flight that read the same node as an earlier one.
const MAX_COPIES: usize = 32;

/// A server that sends nothing for so long is not worth waiting for, for the following time.
const SLOW: Duration = Duration::from_millis(5);
const SLOW_FOR: Duration = Duration::from_secs(1);

/// So many frames keep a near server busy.
const ENOUGH_FRAMES: usize = 32;

/// An odd number whose bits are well mixed: 2^64 divided by the golden ratio.
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// The size in bytes of the largest frame, unless the servers accept less.
const MAX_LEN: usize = 16 * 1024;

/// By how many bytes a frame of merged reads may be larger than their own frames together.
pub(crate) const MERGED_HEADERS: usize = 32;

/// The size in bytes that the reply to merged reads should not exceed.
const REPLY_MAX: usize = 256 * 1024;

/// The expected size of a reply if there is no recent one. So the first reads are merged in sevens.
const FIRST_REPLY: usize = REPLY_MAX / 7;

/// For how long the size of a reply says something about the next ones. A server takes a few
/// megabytes of writes in this time.
const RECENT: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_replies_are_asked_for_in_small_numbers_for_a_while() {
        let mut policy = MergePolicy::new();
        let now = Instant::now();
        assert_eq!(policy.max_reads(), 7);
        policy.replied(100_000, None, now);
        assert_eq!(policy.max_reads(), 2);
        policy.replied(2_000_000, None, now);
        assert_eq!(policy.max_reads(), 1);
        let small = (0..).take_while(|_| {
            policy.replied(100, None, now);
            policy.max_reads() < MAX_READS
        });
        assert!((20..200).contains(&small.count()));
        policy.forget_old_replies(now + RECENT);
        assert_eq!(policy.max_reads(), MAX_READS);
        policy.forget_old_replies(now + RECENT * 2);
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
        policy.replied(100, Some(sent), sent + NEAR);
        assert!(!policy.holds(AT_ONCE + 1));
        policy.replied(100, Some(sent), sent + NEAR / 2);
        policy.replied(100, Some(sent), sent + NEAR * 2);
        assert!(policy.holds(AT_ONCE + 1) && !policy.holds(AT_ONCE));
        policy.replied(100, Some(sent), sent + SAME_HOST / 2);
        policy.replied(100, Some(sent), sent + NEAR / 2);
        assert!(policy.holds(2) && !policy.holds(1));
    }
}
