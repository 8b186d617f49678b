//! One direction of a connection: the bytes in transit, and when they arrive.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The capacity that an empty pipe keeps.
const MAX_IDLE_CAPACITY: usize = 128 * 1024;

#[derive(Debug, Default)]
pub(super) struct Pipe {
    bytes: Vec<u8>,
    /// The bytes before this position have been taken.
    start: usize,
    /// When each delayed piece arrives, and its length. The end of the stream has the length 0.
    delayed: VecDeque<(Instant, usize)>,
    /// The total length of the delayed pieces.
    delayed_len: usize,
    is_closed: bool,
}

impl Pipe {
    /// Adds bytes that arrive after `delay`, but not before the earlier bytes.
    pub(super) fn push(&mut self, bytes: &[u8], delay: Duration, now: Instant) {
        self.bytes.extend_from_slice(bytes);
        if !delay.is_zero() || !self.delayed.is_empty() {
            self.delayed.push_back((now + delay, bytes.len()));
            self.delayed_len += bytes.len();
        }
    }

    /// Ends the stream. The end is delayed as bytes are.
    pub(super) fn close(&mut self, delay: Duration, now: Instant) {
        self.push(&[], delay, now);
        self.is_closed = true;
    }

    /// Delivers the delayed pieces that are due.
    pub(super) fn advance(&mut self, now: Instant) {
        while let Some(&(_, len)) = self.delayed.front().filter(|(due, _)| *due <= now) {
            self.delayed_len -= len;
            self.delayed.pop_front();
        }
    }

    /// Delivers all delayed pieces.
    pub(super) fn end_delays(&mut self) {
        self.delayed.clear();
        self.delayed_len = 0;
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.delayed.front().map(|(due, _)| *due)
    }

    /// Returns the bytes that have arrived and were not taken.
    pub(super) fn arrived(&self) -> &[u8] {
        self.bytes.get(self.start..self.bytes.len() - self.delayed_len).unwrap_or_default()
    }

    /// Removes up to `len` bytes that have arrived.
    pub(super) fn take(&mut self, len: usize) {
        self.start += len.min(self.arrived().len());
        if self.start >= self.len() {
            self.bytes.drain(..self.start);
            self.start = 0;
            if self.bytes.is_empty() {
                self.bytes.shrink_to(MAX_IDLE_CAPACITY);
            }
        }
    }

    /// Drops all bytes, including the delayed bytes.
    pub(super) fn discard(&mut self) {
        *self = Self { is_closed: self.is_closed, ..Self::default() };
    }

    /// Returns the number of bytes, including the delayed bytes.
    pub(super) fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Whether the sender has ended the stream.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether the end has arrived. There may be bytes before it.
    pub(super) fn has_ended(&self) -> bool {
        self.is_closed && self.delayed.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_overtakes_delayed_bytes() {
        let mut pipe = Pipe::default();
        let now = Instant::now();
        let second = Duration::from_secs(1);
        pipe.push(b"ab", Duration::ZERO, now);
        pipe.push(b"cd", second, now);
        pipe.push(b"ef", Duration::ZERO, now);
        pipe.close(2 * second, now);
        pipe.advance(now);
        assert_eq!((pipe.arrived(), pipe.deadline()), (&b"ab"[..], Some(now + second)));
        pipe.take(5);
        pipe.advance(now + second);
        assert_eq!((pipe.arrived(), pipe.has_ended()), (&b"cdef"[..], false));
        pipe.advance(now + 2 * second);
        assert!(pipe.has_ended());
    }
}
