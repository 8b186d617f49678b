//! When plain reads are merged into one multi_read, and how many.
//!
//! A server spends 40 to 50 µs on each request, whatever it asks, and about 1 µs on each further
//! read of a multi_read. So a client with many reads merges them. A client with few gains nothing,
//! and its reads must not wait for others. So the first [few frames](AT_ONCE) are sent at once, and
//! reads are held back only while those are being answered, as in Nagle's algorithm; and only if
//! the server is [near](NEAR), since another round trip to a distant one costs more than it saves.
//! If it answers as fast as one on the [same machine](SAME_HOST), only one frame is in flight: the
//! wait is short, and the server may need the CPU of the callers.
//!
//! The server holds the whole reply in memory, up to three times, and sends nothing else meanwhile.
//! A hundred merged reads of a node of 1 MB may exhaust it. As single requests they cost little,
//! because the server shares one copy of the reply among them. So only nodes whose last reply was
//! [small](SMALL) are merged in large numbers.

use std::time::Duration;

/// How the reads of one connection are merged.
#[derive(Debug)]
pub(crate) struct MergePolicy {
    /// Whether the server knows multi_read.
    is_on: bool,
    /// The size of recent replies to one read. It rises at once and falls slowly.
    reply_len: usize,
    /// How many frames may be in flight before reads wait for others to join them. It falls when a
    /// request is answered quickly.
    at_once: usize,
    /// The size of the largest frame of merged reads.
    max_len: usize,
    /// The reads whose last reply was small, in a table indexed by their hash. Empty while there is
    /// nothing to merge.
    small: Vec<ReadId>,
    /// How many replies in a row were small.
    small_in_a_row: u32,
}

/// A hash that identifies the read of a node. Collisions are rare.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
        // 0 stands for none.
        Self((hash.wrapping_mul(FACTOR) >> 32) as u32 | 1)
    }

    /// Returns a number below [`MAX_KNOWN`].
    pub(crate) fn place(self) -> usize {
        (self.0 / 2) as usize % MAX_KNOWN
    }
}

impl MergePolicy {
    pub(crate) fn new() -> Self {
        Self {
            is_on: false,
            reply_len: FIRST_REPLY,
            at_once: usize::MAX,
            max_len: MAX_LEN,
            small: Vec::new(),
            small_in_a_row: 0,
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

    /// Whether the last reply to this read was small.
    #[inline]
    pub(crate) fn is_small(&self, read: ReadId) -> bool {
        self.small.get(read.place()) == Some(&read)
    }

    /// Returns the weight of a read whose reply size is unknown. It is lower after many small
    /// replies: a client that walks a tree of small nodes reads each for the first time.
    #[inline]
    pub(crate) fn weight_of_unknown(&self) -> usize {
        if self.small_in_a_row >= MANY { UNKNOWN_WEIGHT / 2 } else { UNKNOWN_WEIGHT }
    }

    /// Whether reads wait for others to join them while `frames` requests are in flight, their own
    /// included.
    #[inline]
    pub(crate) fn holds(&self, frames: usize) -> bool {
        frames > self.at_once
    }

    /// Prepares for merging: from now on, small replies are remembered.
    pub(crate) fn learn(&mut self) {
        if self.small.is_empty() {
            self.small.resize(MAX_KNOWN, ReadId::default());
        }
    }

    /// Notes the size of the reply to this read.
    #[inline]
    pub(crate) fn note(&mut self, read: ReadId, len: usize) {
        if let Some(known) = self.small.get_mut(read.place()) {
            if len <= SMALL {
                *known = read;
                self.small_in_a_row = self.small_in_a_row.saturating_add(1);
            } else {
                self.small_in_a_row = 0;
                if *known == read {
                    *known = ReadId::default();
                }
            }
        }
    }

    /// Notes the size of the reply to one read, and how long it took.
    #[inline]
    pub(crate) fn replied(&mut self, len: usize, took: impl FnOnce() -> Duration) {
        self.reply_len = len.max(self.reply_len - self.reply_len / 8);
        if self.at_once > 1 {
            let took = took();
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

/// The most reads in one frame. A server is hardly faster with more than 128, but a large number of
/// waiting threads is woken together only if most of them are answered together
/// ([`GroupWait`](crate::io::handoff::group_wait::GroupWait)).
pub(crate) const MAX_READS: usize = 512;

/// The weight of a read whose reply size is unknown, since a node may hold up to 1 MB. It is halved
/// after [`MANY`] small replies.
const UNKNOWN_WEIGHT: usize = MAX_READS / 32;

/// After how many small replies in a row the next one is probably small too.
const MANY: u32 = 1024;

/// The size in bytes up to which a reply is small.
const SMALL: usize = 2 * 1024;

/// An odd number whose bits are well mixed: 2^64 divided by the golden ratio.
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// How many small replies are remembered at most.
const MAX_KNOWN: usize = 1024;

/// The size in bytes of the largest frame, unless the servers accept less.
const MAX_LEN: usize = 16 * 1024;

/// By how many bytes a frame of merged reads may be larger than their own frames together.
pub(crate) const MERGED_HEADERS: usize = 32;

/// The size in bytes that the reply to merged reads should not exceed.
const REPLY_MAX: usize = 256 * 1024;

/// The expected size of a reply before the first one has arrived. So the first reads are merged in
/// small numbers, and large replies do no harm.
const FIRST_REPLY: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_replies_are_asked_for_in_small_numbers_for_a_while() {
        let mut policy = MergePolicy::new();
        let quick = || Duration::from_micros(100);
        assert_eq!(policy.max_reads(), 16);
        policy.replied(100_000, quick);
        assert_eq!(policy.max_reads(), 2);
        policy.replied(2_000_000, quick);
        assert_eq!(policy.max_reads(), 1);
        let small = (0..).take_while(|_| {
            policy.replied(100, quick);
            policy.max_reads() < MAX_READS
        });
        assert!((20..200).contains(&small.count()));
    }

    #[test]
    fn unknown_replies_count_less_after_many_small_ones() {
        let mut policy = MergePolicy::new();
        policy.learn();
        (0..MANY).for_each(|n| policy.note(ReadId(n), SMALL));
        assert_eq!(policy.weight_of_unknown(), UNKNOWN_WEIGHT / 2);
        policy.note(ReadId(1), SMALL + 1);
        assert_eq!(policy.weight_of_unknown(), UNKNOWN_WEIGHT);
    }

    #[test]
    fn reads_of_different_nodes_have_different_ids_and_places() {
        let id = |path: &str| ReadId::of(&[&[0; 12], path.as_bytes(), &[0]].concat());
        let mut ids: Vec<_> = (0..1_000).map(|n| id(&format!("/some/path/n{n:06}/x"))).collect();
        let mut places: Vec<_> = ids.iter().map(|id| id.place()).collect();
        ids.sort_by_key(|id| id.0);
        ids.dedup();
        places.sort_unstable();
        places.dedup();
        assert!(ids.len() == 1_000 && places.len() > 550, "{} in {}", ids.len(), places.len());
    }

    #[test]
    fn reads_wait_only_for_a_server_that_is_near() {
        let mut policy = MergePolicy::new();
        policy.replied(100, || NEAR);
        assert!(!policy.holds(AT_ONCE + 1));
        policy.replied(100, || NEAR / 2);
        policy.replied(100, || NEAR * 2);
        assert!(policy.holds(AT_ONCE + 1) && !policy.holds(AT_ONCE));
        policy.replied(100, || SAME_HOST / 2);
        policy.replied(100, || NEAR / 2);
        assert!(policy.holds(2) && !policy.holds(1));
    }

    #[test]
    fn node_that_has_grown_is_no_longer_small() {
        let mut policy = MergePolicy::new();
        policy.learn();
        policy.note(ReadId(1), SMALL);
        assert!(policy.is_small(ReadId(1)));
        policy.note(ReadId(1), SMALL + 1);
        assert!(!policy.is_small(ReadId(1)));
    }
}
