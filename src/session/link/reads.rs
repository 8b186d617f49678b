//! Queues plain reads: decides whether each is [merged](crate::session::merge), and where it goes.
//!
//! A read that cannot be merged would end the unsent frame of the reads before it. If half of the
//! nodes are unknown, hardly any frame would have more than two reads. So such a read *overtakes*
//! that frame, if the frame has only blocking calls. Their threads cannot have made the new read,
//! so no caller can tell which of them came first.

use std::time::Instant;

use super::{Link, MergedFrame, Sent, SentKind, next_xid, previous_xid};
use crate::proto::opcode::OpCode;
use crate::session::merge::read_id::ReadId;
use crate::session::merge::{Estimate, MAX_SMALL_LEN};
use crate::session::read_window::ReadWindow;

/// Where a read comes from. That decides whether it may be merged, and whether it may be overtaken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A submitted read, or a batch that knows nothing about its nodes.
    Other,
    /// The caller's thread does nothing else until the reply has arrived.
    BlockingCall,
    /// The batch is too short for a sample, so a few of its nodes may be merged at any size.
    ShortBatch,
    SampledBatch(Estimate),
}

impl<T, W> Link<T, W> {
    /// Queues a plain read, and adds it to the requests in flight. `xid` is the newest xid.
    #[inline]
    pub(super) fn send_plain_read(
        &mut self,
        frame: &[u8],
        xid: i32,
        mut sent: Sent<T>,
        origin: Origin,
        now: Instant,
    ) {
        // If the unsent frame holds more reads than are in flight, a faulty server has answered
        // reads that were never sent.
        if self.out.open_frame_reads() > self.in_flight.len() {
            self.out.close();
        }
        let read = *sent.read.insert(ReadId::of(sent.op, frame));
        self.plain_read_count += 1;
        let estimate = match origin {
            Origin::SampledBatch(estimate) => Some(estimate),
            _ if self.known_sizes.is_empty() => None,
            _ => {
                let merged_count = self.merge_policy.record_count();
                let trusted_count = merged_count.saturating_sub(self.unmeasured_count);
                self.known_sizes.estimate(read, trusted_count, now)
            }
        };
        let is_safe = if sent.op == OpCode::GetChildren {
            // A server never shares this reply, so merging adds no copy.
            estimate.is_none_or(|it| it.len <= MAX_SMALL_LEN)
        } else {
            estimate.is_some_and(|it| it.may_merge)
        };
        let may_be_large = origin == Origin::ShortBatch
            && self.unmeasured_count < self.merge_policy.max_unmeasured_reads();
        // A close or new credentials send the waiting reads past the window.
        let may_merge = (is_safe || may_be_large) && !self.read_window.has_max_bytes();
        self.read_window.on_read_sent(estimate.map(|it| it.len), now);
        if !may_merge {
            return self.send_unmerged(frame, xid, sent);
        }
        sent.kind = self.merge_read(frame, xid, read);
        if !is_safe && sent.kind == SentKind::Plain {
            sent.kind = SentKind::Unmeasured;
            self.unmeasured_count += 1;
        }
        if origin != Origin::BlockingCall {
            self.out.forbid_overtaking();
        }
        self.in_flight.push_back(Some(sent));
    }

    /// Queues a read in a frame of its own.
    #[inline]
    fn send_unmerged(&mut self, frame: &[u8], xid: i32, sent: Sent<T>) {
        let reads = self.out.open_frame_reads();
        let Some(open_xid) = self.out.overtake(frame, next_xid) else {
            self.out.push(frame, xid);
            return self.in_flight.push_back(Some(sent));
        };
        match self.merged.back_mut() {
            Some(merged) if reads > 1 => merged.xid = open_xid,
            _ => {}
        }
        self.in_flight.insert(self.in_flight.len().saturating_sub(reads), Some(sent));
    }

    /// Queues a read, and merges it with the reads before it if possible.
    fn merge_read(&mut self, frame: &[u8], xid: i32, read: ReadId) -> SentKind {
        let (reads, is_duplicate) = self.out.push_read(frame, xid, read, &mut self.merge_policy);
        match self.merged.back_mut() {
            _ if reads == 1 => return SentKind::Plain,
            Some(merged) if reads > 2 => {
                merged.reads = reads;
                merged.records += usize::from(!is_duplicate);
            }
            _ => {
                self.merged.push_back(MergedFrame { xid: previous_xid(xid), reads, records: reads })
            }
        }
        self.joined_read_count += 1;
        if is_duplicate { SentKind::Duplicate } else { SentKind::Plain }
    }

    /// Lets the size of a reply guide the later reads. Its request was sent at `at`.
    #[inline]
    pub(crate) fn note_reply_len(&mut self, sent: &Sent<T>, len: usize, at: Instant, now: Instant) {
        if !ReadWindow::counts(sent.op) {
            return self.read_window.on_other_reply(now);
        }
        self.unmeasured_count -= usize::from(sent.kind == SentKind::Unmeasured);
        self.plain_read_count -= usize::from(sent.read.is_some());
        // A client that reads one node at a time has no use for sizes.
        let keeps_sizes = self.read_window.in_flight() > 1 || !self.known_sizes.is_empty();
        if let Some(read) = sent.read.filter(|_| keeps_sizes) {
            self.known_sizes.on_reply(read, len, now);
        }
        self.read_window.on_read_reply(len, at, now);
    }
}
