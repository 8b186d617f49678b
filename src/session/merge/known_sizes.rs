//! The sizes of the small results that a connection has received lately.
//!
//! A node may have grown since. Three rules limit what that can cost a server:
//!
//! * An event for a node makes its size unknown.
//! * A size is forgotten after one to two times [`GENERATION_TIME`].
//! * After a pause, or a node that has grown, only [`MIN_TRUSTED_READS`] reads in flight are merged.
//!   Each reply that confirms a size allows one more. Further reads are sent alone, without delay.

use std::mem::take;
use std::time::{Duration, Instant};

use super::read_id::{ReadId, ReadMap};
use super::{Estimate, MAX_SMALL_LEN};
use crate::proto::opcode::OpCode;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct KnownSizes {
    current: ReadMap<u16>,
    previous: ReadMap<u16>,
    current_since: Instant,
    /// The number of replies that have confirmed a size since the last pause or growth.
    confirmed_count: usize,
    replied_at: Instant,
}

impl KnownSizes {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            current: ReadMap::default(),
            previous: ReadMap::default(),
            current_since: now,
            confirmed_count: 0,
            replied_at: now,
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.current.is_empty() && self.previous.is_empty()
    }

    pub(crate) fn contains(&self, read: ReadId) -> bool {
        self.current.contains_key(&read) || self.previous.contains_key(&read)
    }

    /// Whether this many reads of known nodes may be merged at once.
    #[inline]
    pub(crate) fn trusts(&mut self, count: usize, now: Instant) -> bool {
        self.expire(now);
        count <= MIN_TRUSTED_READS + self.confirmed_count
    }

    /// Returns what is known of a read, while `merged_count` merged reads are in flight.
    pub(crate) fn estimate(
        &mut self,
        read: ReadId,
        merged_count: usize,
        now: Instant,
    ) -> Option<Estimate> {
        let may_merge = self.trusts(merged_count + 1, now);
        let len = *self.current.get(&read).or_else(|| self.previous.get(&read))?;
        Some(Estimate { len: len.into(), may_merge })
    }

    /// Notes the size of a result.
    pub(crate) fn on_reply(&mut self, read: ReadId, len: usize, now: Instant) {
        self.expire(now);
        self.replied_at = now;
        match u16::try_from(len) {
            Ok(small) if len <= MAX_SMALL_LEN => {
                let known = self.current.insert(read, small);
                if known.is_some() || self.previous.contains_key(&read) {
                    self.confirmed_count = self.confirmed_count.saturating_add(1).min(MAX_SIZES);
                }
                if self.current.len() >= MAX_SIZES {
                    self.begin_generation(now);
                }
            }
            _ if self.remove(read) => self.confirmed_count = 0,
            _ => {}
        }
    }

    /// Notes an event for a node.
    #[inline]
    pub(crate) fn forget(&mut self, path: &str) {
        if !self.is_empty() {
            for op in [OpCode::GetData, OpCode::GetChildren] {
                self.remove(ReadId::new(op, path.as_bytes()));
            }
        }
    }

    /// Returns whether the size was known.
    fn remove(&mut self, read: ReadId) -> bool {
        self.current.remove(&read).is_some() | self.previous.remove(&read).is_some()
    }

    #[inline]
    fn expire(&mut self, now: Instant) {
        // The reads and replies of one iteration have the same time.
        if now == self.replied_at {
            return;
        }
        if now > self.replied_at + MAX_PAUSE {
            self.confirmed_count = 0;
        }
        let end = self.current_since + GENERATION_TIME;
        if now >= end + GENERATION_TIME {
            *self = Self::new(now);
        } else if now >= end {
            self.begin_generation(end);
        }
    }

    #[cold]
    fn begin_generation(&mut self, since: Instant) {
        self.previous = take(&mut self.current);
        self.current_since = since;
    }
}

/// The most sizes in one generation. They fit into a table of 65,536 entries, or 0.6 MB.
const MAX_SIZES: usize = 57_000;

const GENERATION_TIME: Duration = Duration::from_secs(10);

/// A server accepts only a few megabytes of writes in this time.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// This many nodes that have grown to 1 MiB fill the read window.
const MIN_TRUSTED_READS: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> ReadId {
        ReadId::new(OpCode::GetData, format!("/{number}").as_bytes())
    }

    #[test]
    fn memory_is_bounded_and_keeps_the_latest_sizes() {
        let now = Instant::now();
        let mut sizes = KnownSizes::new(now);
        (0..300_000).for_each(|number| sizes.on_reply(id(number), 100, now));
        assert!(sizes.current.capacity() + sizes.previous.capacity() <= 2 * 65_536);
        assert!((250_000..300_000).all(|number| sizes.estimate(id(number), 0, now).is_some()));
        assert_eq!(sizes.estimate(id(0), 0, now), None);
    }

    #[test]
    fn size_is_forgotten_unless_the_node_is_read_again() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut sizes = KnownSizes::new(start);
        sizes.on_reply(id(1), 100, at(1));
        sizes.on_reply(id(2), 100, at(1));
        sizes.on_reply(id(2), 100, at(19));
        assert!(sizes.estimate(id(1), 0, at(19)).is_some());
        assert!(sizes.estimate(id(1), 0, at(20)).is_none());
        assert!(sizes.estimate(id(2), 0, at(29)).is_some());
        assert!(sizes.estimate(id(2), 0, at(3_600)).is_none());
    }
}
