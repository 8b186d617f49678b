//! One direction of a connection: the bytes in transit, and when they arrive.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The capacity that an empty pipe keeps.
const MAX_IDLE_CAPACITY: usize = 128 * 1024;

#[derive(Debug, Default)]
pub(super) struct Pipe {
    bytes: Vec<u8>,
    /// The bytes before this position have been taken.
    taken_len: usize,
    /// When each delayed piece arrives, and its length. A piece of length 0 marks the end of the
    /// stream.
    delayed_pieces: VecDeque<(Instant, usize)>,
    /// The total length of the delayed pieces.
    delayed_len: usize,
    is_closed: bool,
}

impl Pipe {
    /// Adds bytes that arrive after `delay`, but not before the earlier bytes.
    pub(super) fn push(&mut self, bytes: &[u8], delay: Duration, now: Instant) {
        self.bytes.extend_from_slice(bytes);
        if !delay.is_zero() || !self.delayed_pieces.is_empty() {
            self.delayed_pieces.push_back((now + delay, bytes.len()));
            self.delayed_len += bytes.len();
        }
    }

    /// Ends the stream. The end arrives after `delay`, like any bytes.
    pub(super) fn close(&mut self, delay: Duration, now: Instant) {
        self.push(&[], delay, now);
        self.is_closed = true;
    }

    /// Delivers the delayed pieces that are due.
    pub(super) fn deliver_due(&mut self, now: Instant) {
        while let Some(&(_, len)) = self.delayed_pieces.front().filter(|(due, _)| *due <= now) {
            self.delayed_len -= len;
            self.delayed_pieces.pop_front();
        }
    }

    /// Delivers all delayed pieces.
    pub(super) fn deliver_all(&mut self) {
        self.delayed_pieces.clear();
        self.delayed_len = 0;
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.delayed_pieces.front().map(|(due, _)| *due)
    }

    /// Returns the bytes that have arrived and were not taken.
    pub(super) fn arrived_bytes(&self) -> &[u8] {
        self.bytes.get(self.taken_len..self.bytes.len() - self.delayed_len).unwrap_or_default()
    }

    /// Removes up to `len` bytes that have arrived.
    pub(super) fn take(&mut self, len: usize) {
        self.taken_len += len.min(self.arrived_bytes().len());
        if self.taken_len >= self.len() {
            self.bytes.drain(..self.taken_len);
            self.taken_len = 0;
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
        self.bytes.len() - self.taken_len
    }

    /// Whether the sender has ended the stream.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether the end of the stream has arrived. Some bytes may not have been taken yet.
    pub(super) fn has_ended(&self) -> bool {
        self.is_closed && self.delayed_pieces.is_empty()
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
        pipe.deliver_due(now);
        assert_eq!((pipe.arrived_bytes(), pipe.deadline()), (&b"ab"[..], Some(now + second)));
        pipe.take(5);
        pipe.deliver_due(now + second);
        assert_eq!((pipe.arrived_bytes(), pipe.has_ended()), (&b"cdef"[..], false));
        pipe.deliver_due(now + 2 * second);
        assert!(pipe.has_ended());
    }
}
