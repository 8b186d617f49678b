//! The bytes that the socket has not accepted yet, as whole frames.
//!
//! Consecutive plain reads are merged into one multi_read, which a server answers in little more
//! time than a single read. A read can join the last frame as long as no byte of that frame is
//! written. While enough requests are in flight, that frame is [held back](Outgoing::pending), so
//! that more reads can join it. Any other request ends the merging, so the order of the requests is
//! preserved. The exception is a read that may [overtake](Outgoing::overtake) the frame.

use std::borrow::Cow;

use zeroize::Zeroize;

use crate::proto::jute::Reader;
use crate::proto::merged;
use crate::session::merge::policy::{MAX_READS, MERGE_OVERHEAD, MergePolicy};
use crate::session::merge::read_id::ReadId;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    bytes: Vec<u8>,
    written_len: usize,
    /// The last frame, or `None` if no read can be merged into it.
    open: Option<OpenFrame>,
    /// Whether the memory of `bytes` contains a secret.
    has_secret: bool,
}

#[derive(Clone, Copy, Debug)]
struct OpenFrame {
    start: usize,
    xid: i32,
    reads: usize,
    /// The number of reads that are encoded in the frame. A duplicate of the preceding read is not
    /// encoded.
    records: usize,
    /// Whether the frame has reached its limit, so that no further read may join.
    is_full: bool,
    last_read: ReadId,
    may_be_overtaken: bool,
    /// The number of reads that have overtaken the frame.
    overtaking_count: usize,
}

impl Outgoing {
    /// Returns the bytes to write now. If `hold` is true and further reads can join the last frame,
    /// that frame is left out.
    pub(crate) fn pending(&self, hold: bool) -> &[u8] {
        let end = match self.open {
            Some(OpenFrame { start, is_full: false, .. }) if hold => start,
            _ => self.bytes.len(),
        };
        self.bytes.get(self.written_len..end).unwrap_or_default()
    }

    pub(crate) fn wrote(&mut self, n: usize) {
        self.written_len += n;
        if self.open.is_some_and(|open| self.written_len > open.start) {
            self.open = None;
        }
        if self.written_len >= self.bytes.len() {
            self.zeroize_secret();
            self.bytes.clear();
            self.written_len = 0;
            // Free the memory of a large write, which would otherwise stay allocated until the
            // connection ends.
            if self.bytes.capacity() > MAX_IDLE_CAPACITY {
                self.bytes.shrink_to(MAX_IDLE_CAPACITY);
            }
        } else if self.written_len >= MAX_IDLE_CAPACITY && self.written_len * 2 >= self.bytes.len()
        {
            // On a slow connection, the buffer may never become empty. So remove the written frames
            // now. Half of the buffer is written, so this moves about one byte per written byte at
            // most.
            let written =
                frames(&self.bytes).take_while(|frame| frame.end <= self.written_len).last();
            let end = written.map_or(0, |frame| frame.end);
            self.bytes.drain(..end);
            self.written_len -= end;
            self.open = self.open.map(|open| OpenFrame { start: open.start - end, ..open });
        }
    }

    /// Reserves space for `len` bytes that contain a secret. The buffer is zeroized as soon as
    /// everything is written, or when it is dropped.
    pub(crate) fn make_room_for_secret(&mut self, len: usize) {
        self.has_secret = true;
        self.reserve_if_secret(len);
    }

    /// If the buffer holds a secret, reserves space for `len` more bytes. A normal reallocation
    /// would leave a copy of the secret in the old memory.
    #[inline]
    fn reserve_if_secret(&mut self, len: usize) {
        if self.has_secret {
            self.grow_and_zeroize(len);
        }
    }

    /// Grows the buffer, and zeroizes its old memory. Cold, because only the first requests of a
    /// connection need it.
    #[cold]
    fn grow_and_zeroize(&mut self, len: usize) {
        if self.bytes.capacity() - self.bytes.len() < len {
            let mut larger = Vec::with_capacity(2 * self.bytes.len() + len.max(MIN_CAPACITY));
            larger.extend_from_slice(&self.bytes);
            std::mem::replace(&mut self.bytes, larger).zeroize();
        }
    }

    #[inline]
    fn zeroize_secret(&mut self) {
        if self.has_secret {
            self.has_secret = false;
            self.bytes.zeroize();
        }
    }

    /// Appends frames without an ordinary xid: handshake, ping, credentials.
    pub(crate) fn write_raw(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.open = None;
        self.reserve_if_secret(PING_LEN);
        write(&mut self.bytes);
    }

    /// Appends the frame of a request.
    #[inline]
    pub(crate) fn push(&mut self, frame: &[u8], xid: i32) {
        self.open = None;
        self.append(frame, xid);
    }

    /// Returns the number of reads in the frame that further reads can join.
    pub(crate) fn open_frame_reads(&self) -> usize {
        self.open.map_or(0, |open| open.reads)
    }

    /// Closes the last frame, so that no further read joins it.
    pub(crate) fn close(&mut self) {
        self.open = None;
    }

    /// Keeps all later requests behind the last frame.
    #[inline]
    pub(crate) fn forbid_overtaking(&mut self) {
        if let Some(open) = &mut self.open {
            open.may_be_overtaken = false;
        }
    }

    /// Returns the number of reads that have overtaken the frame that further reads can join.
    #[inline]
    pub(crate) fn overtaking_count(&self) -> usize {
        self.open.map_or(0, |open| open.overtaking_count)
    }

    /// Inserts a read before the last frame, if further reads can join that frame and it may be
    /// overtaken. The read takes the frame's xid. Returns the frame's new xid.
    #[inline]
    pub(crate) fn overtake(&mut self, frame: &[u8], next_xid: fn(i32) -> i32) -> Option<i32> {
        let mut open = self.open?;
        if !open.may_be_overtaken || open.is_full || open.overtaking_count >= MAX_READS {
            return None;
        }
        self.append(frame, open.xid);
        self.bytes.get_mut(open.start..).unwrap_or_default().rotate_right(frame.len());
        open.start += frame.len();
        open.xid = next_xid(open.xid);
        open.overtaking_count += 1;
        self.set_xid(open.start, open.xid);
        self.open = Some(open);
        Some(open.xid)
    }

    /// Appends a plain read, or merges it with the reads before it as far as `policy` allows.
    /// Returns the number of reads in the last frame, and whether this read was left out as a
    /// duplicate of the preceding read. The frame has the xid of its first read.
    pub(crate) fn push_read(
        &mut self,
        frame: &[u8],
        xid: i32,
        read: ReadId,
        policy: &mut MergePolicy,
    ) -> (usize, bool) {
        if let Some(open) = &mut self.open {
            // Compare the id first, because that is quick. Different reads seldom have the same id.
            if open.last_read == read
                && !open.is_full
                && merged::ends_with(&self.bytes, open.start, frame)
            {
                open.reads += 1;
                open.is_full = open.reads >= MAX_READS;
                return (open.reads, true);
            }
        }
        let room = policy.max_len().saturating_sub(frame.len());
        self.reserve_if_secret(frame.len() + MERGE_OVERHEAD);
        match &mut self.open {
            Some(open)
                if !open.is_full
                    && policy.allows_more_records()
                    && self.bytes.len() - open.start <= room =>
            {
                merged::merge(&mut self.bytes, open.start, frame);
                if open.records == 1 {
                    policy.add_record(open.last_read);
                }
                policy.add_record(read);
                open.reads += 1;
                open.records += 1;
                open.last_read = read;
                open.is_full = open.reads >= MAX_READS || open.records >= policy.max_records();
                (open.reads, false)
            }
            _ => {
                self.open = Some(OpenFrame {
                    start: self.bytes.len(),
                    xid,
                    reads: 1,
                    records: 1,
                    is_full: policy.max_records() <= 1,
                    last_read: read,
                    may_be_overtaken: true,
                    overtaking_count: 0,
                });
                self.append(frame, xid);
                (1, false)
            }
        }
    }

    #[inline]
    fn append(&mut self, frame: &[u8], xid: i32) {
        self.reserve_if_secret(frame.len());
        let start = self.bytes.len();
        self.bytes.extend_from_slice(frame);
        self.set_xid(start, xid);
    }

    /// Sets the xid of the frame that begins at `start`.
    #[inline]
    fn set_xid(&mut self, start: usize, xid: i32) {
        if let Some(field) = self.bytes.get_mut(start + 4..start + 8) {
            field.copy_from_slice(&xid.to_be_bytes());
        }
    }

    /// Returns the size of the request that is partly written, if any.
    pub(crate) fn partial_write_len(&self) -> Option<usize> {
        let frame = frames(&self.bytes).find(|frame| frame.end > self.written_len)?;
        let start = frame.end - frame.bytes.len();
        if start < self.written_len && frame.xid > 0 { Some(frame.bytes.len()) } else { None }
    }

    /// Returns the ordinary requests that the server cannot have received, each in a frame of its
    /// own. `is_merged` tells from its xid whether a frame consists of merged reads.
    pub(crate) fn unsent(
        &self,
        is_merged: impl Fn(i32) -> bool,
    ) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let unsent = |frame: &Frame<'_>| frame.end > self.written_len && frame.xid > 0;
        frames(&self.bytes).filter(unsent).flat_map(move |frame| {
            if is_merged(frame.xid) {
                merged::separate(frame.bytes).map(Cow::Owned).collect()
            } else {
                vec![Cow::Borrowed(frame.bytes)]
            }
        })
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.zeroize_secret();
    }
}

struct Frame<'a> {
    /// The handshake has 0 in place of an xid.
    xid: i32,
    bytes: &'a [u8],
    /// The offset of the frame's end in the buffer.
    end: usize,
}

fn frames(out: &[u8]) -> impl Iterator<Item = Frame<'_>> {
    let mut rest = out;
    std::iter::from_fn(move || {
        let (bytes, later) = split_frame(rest);
        rest = later;
        let xid = Reader::new(bytes.get(4..)?).i32().ok()?;
        Some(Frame { xid, bytes, end: out.len() - later.len() })
    })
}

/// Splits off the first frame.
pub(crate) fn split_frame(frames: &[u8]) -> (&[u8], &[u8]) {
    let mut reader = Reader::new(frames);
    let len = reader.i32().ok().and_then(|len| usize::try_from(len).ok());
    len.and_then(|len| frames.split_at_checked(4 + len)).unwrap_or((frames, &[]))
}

/// The size of a ping.
const PING_LEN: usize = 12;

/// The capacity that the buffer keeps after a large write.
const MAX_IDLE_CAPACITY: usize = 256 * 1024;

/// The first size of the buffer: enough for the handshake and ordinary requests.
const MIN_CAPACITY: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::frame;
    use crate::proto::jute::Writer;
    use crate::proto::opcode::OpCode;

    fn get(path: &str) -> Vec<u8> {
        let mut get = Vec::new();
        frame::append_request(&mut get, OpCode::GetData, |out| {
            Writer::new(out).string(path);
            out.push(0);
        });
        get
    }

    /// Appends a read, and returns how many its frame has now.
    fn read(out: &mut Outgoing, path: &str, policy: &mut MergePolicy) -> usize {
        let get = get(path);
        out.push_read(&get, 1, ReadId::of(OpCode::GetData, &get), policy).0
    }

    fn ping(out: &mut Outgoing) {
        out.write_raw(|out| frame::append_request(out, OpCode::Ping, |_| {}));
    }

    #[test]
    fn what_was_written_is_given_back_though_more_is_waiting() {
        let mut out = Outgoing::default();
        let mut frame = vec![7; 100_000];
        frame[..4].copy_from_slice(&99_996_i32.to_be_bytes());
        let mut written = 0;
        for xid in 1..=1_000 {
            out.push(&frame, xid);
            // The socket accepts everything except the last bytes.
            let n = out.pending(false).len() - 50_000;
            out.wrote(n);
            written += n;
            assert_eq!(out.pending(false).len(), 50_000);
            assert!(
                out.bytes.capacity() < 4 * MAX_IDLE_CAPACITY,
                "{} after {written}",
                out.bytes.capacity()
            );
        }
    }

    #[test]
    fn memory_of_a_large_write_is_given_back() {
        let mut out = Outgoing::default();
        out.write_raw(|out| out.resize(8 * MAX_IDLE_CAPACITY, 7));
        out.wrote(8 * MAX_IDLE_CAPACITY);
        assert!(out.bytes.capacity() <= MAX_IDLE_CAPACITY, "{}", out.bytes.capacity());
        out.write_raw(|out| out.resize(100, 7));
        let memory = out.bytes.as_ptr();
        out.wrote(100);
        out.write_raw(|out| out.resize(100, 7));
        assert_eq!(out.bytes.as_ptr(), memory, "a small one is used again");
    }

    #[test]
    fn read_can_still_be_joined_after_a_large_write_before_it_was_given_back() {
        let mut alone = Outgoing::default();
        let mut behind = Outgoing::default();
        let mut write = Vec::new();
        frame::append_request(&mut write, OpCode::SetData, |out| {
            out.extend_from_slice(&vec![7; MAX_IDLE_CAPACITY])
        });
        behind.push(&write, 1);
        for out in [&mut alone, &mut behind] {
            read(out, "/a", &mut MergePolicy::new());
            out.wrote(out.pending(true).len());
            read(out, "/b", &mut MergePolicy::new());
            assert_eq!(out.open_frame_reads(), 2);
        }
        assert!(behind.bytes == alone.bytes);
    }

    #[test]
    fn buffer_with_a_secret_never_grows_by_itself() {
        let appends: [fn(&mut Outgoing); 4] = [
            |out| out.make_room_for_secret(1),
            |out| out.push(&get("/b"), 2),
            |out| _ = read(out, "/b", &mut MergePolicy::new()),
            ping,
        ];
        for (n, append) in appends.into_iter().enumerate() {
            let mut out = Outgoing::default();
            out.make_room_for_secret(1);
            read(&mut out, "/a", &mut MergePolicy::new());
            out.bytes.shrink_to_fit();
            append(&mut out);
            // A normal reallocation would only have doubled the capacity.
            assert!(out.bytes.capacity() > MIN_CAPACITY, "{n}");
        }
    }

    #[test]
    fn secret_is_gone_when_it_is_forgotten() {
        let mut out = Outgoing::default();
        out.make_room_for_secret(6);
        out.write_raw(|out| out.extend_from_slice(b"secret"));
        out.zeroize_secret();
        assert!(out.bytes.iter().all(|byte| *byte == 0));
    }

    #[test]
    fn ping_ends_the_merging() {
        let mut out = Outgoing::default();
        let mut policy = MergePolicy::new();
        read(&mut out, "/a", &mut policy);
        ping(&mut out);
        assert_eq!(read(&mut out, "/b", &mut policy), 1);
    }

    #[test]
    fn frame_has_no_more_reads_than_the_policy_allows_also_if_they_repeat() {
        for (last, most) in [(1, MAX_READS), (1_000, 31)] {
            let mut out = Outgoing::default();
            let mut policy = MergePolicy::new();
            let reads =
                (0..1_000).map(|n| read(&mut out, &format!("/{}", last.min(n)), &mut policy));
            assert_eq!(reads.max(), Some(most), "{last}");
        }
    }

    #[test]
    fn only_a_partly_written_request_is_reported() {
        let mut out = Outgoing::default();
        let frame = get("/a");
        // The handshake has 0 in place of an xid.
        (0..3).for_each(|xid| out.push(&frame, xid));
        for expected in [None, Some(frame.len()), Some(frame.len())] {
            assert_eq!(out.partial_write_len(), None);
            out.wrote(1);
            assert_eq!(out.partial_write_len(), expected);
            out.wrote(frame.len() - 1);
        }
    }
}
