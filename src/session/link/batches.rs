//! The batches that are not fully queued yet: they wait for their sample, or for the read window.
//!
//! Several batches of reads can be open, so that their samples share a round trip. No other request
//! of a caller overtakes an open batch. Heartbeats do.

use std::time::Instant;

use super::{Link, Owner, Sent};
use crate::proto::buffer::Buffer;
use crate::proto::jute::Writer;
use crate::proto::merged;
use crate::proto::opcode::OpCode;
use crate::session::merge::Estimate;
use crate::session::merge::outgoing::split_frame;
use crate::session::merge::sample::SizeSample;
use crate::session::read_window::ReadWindow;

#[derive(Debug)]
pub(super) struct OpenBatch<T> {
    frames: Buffer,
    /// The size of the frames that are queued already.
    queued_len: usize,
    /// The number of the other frames.
    left: u32,
    sizes: BatchSizes,
    op: OpCode,
    token: T,
}

/// What a batch knows about the sizes of its results.
#[derive(Debug)]
enum BatchSizes {
    /// Only what the connection knows about each node.
    Unknown,
    /// The batch is so short that it is merged at any size.
    Harmless(Estimate),
    Sampled(SizeSample),
}

impl BatchSizes {
    fn estimate(&self) -> Option<Estimate> {
        match self {
            Self::Unknown => None,
            Self::Harmless(estimate) => Some(*estimate),
            Self::Sampled(sample) => sample.estimate(),
        }
    }

    fn awaits_sample(&self) -> bool {
        matches!(self, Self::Sampled(sample) if !sample.is_complete())
    }
}

impl<T, W> Link<T, W> {
    /// Whether a request of `count` frames is a batch that may be open beside others.
    #[inline]
    pub(crate) fn is_read_batch(op: OpCode, count: u32) -> bool {
        count > 1 && ReadWindow::counts(op)
    }

    /// Begins a batch, whose `count` frames [`continue_batches`](Self::continue_batches) then
    /// queues. `token` belongs to the whole batch.
    pub(crate) fn begin_batch(
        &mut self,
        frames: Buffer,
        token: T,
        count: u32,
        op: OpCode,
        now: Instant,
    ) {
        let policy = &self.merge_policy;
        let is_alone = self.read_window.in_flight() == 0 && self.open_batches.is_empty();
        let shares_round_trip = self.open_batches.back().is_some_and(|it| it.sizes.awaits_sample());
        let sizes = if !policy.is_on() || !merged::is_plain_read(op, &frames) {
            BatchSizes::Unknown
        } else if count >= policy.min_sampled_reads(shares_round_trip) {
            BatchSizes::Sampled(SizeSample::draw(
                op,
                &frames,
                count as usize,
                self.rng.fork(),
                |path| {
                    self.send_internal(Owner::SizeSample, OpCode::Exists, now, |out| {
                        Writer::new(out).buffer(Some(path));
                        out.push(0);
                    });
                },
            ))
        } else {
            let estimate = policy.worst_case(count).filter(|_| is_alone);
            estimate.map_or(BatchSizes::Unknown, BatchSizes::Harmless)
        };
        let batch = OpenBatch { frames, queued_len: 0, left: count, sizes, op, token };
        self.open_batches.push_back(batch);
    }

    /// Passes the reply to an `exists` to the oldest sample that is not complete.
    pub(crate) fn on_sample_reply(&mut self, code: i32, body: &[u8]) {
        // The batches of these replies were queued without them.
        if self.obsolete_sample_replies > 0 {
            self.obsolete_sample_replies -= 1;
            return;
        }
        let mut all = self.open_batches.iter_mut().map(|batch| &mut batch.sizes);
        if let Some(BatchSizes::Sampled(sample)) = all.find(|sizes| sizes.awaits_sample()) {
            sample.on_reply(code, body);
        }
    }

    /// Queues as many frames of the open batches as their samples and the read window allow.
    #[inline]
    pub(crate) fn continue_batches(&mut self, is_holder: bool, now: Instant) {
        while self.open_batches.front().is_some_and(|batch| !batch.sizes.awaits_sample())
            && !self.is_window_full(is_holder)
        {
            self.queue_first_batch_until(|link| link.is_window_full(is_holder), now);
        }
    }

    /// Queues the rest of the open batches, before a request that must not overtake them. Reads that
    /// lack their sample, or exceed the window, are not merged.
    #[inline]
    pub(crate) fn finish_batches(&mut self) {
        while let Some(batch) = self.open_batches.front() {
            if let BatchSizes::Sampled(sample) = &batch.sizes {
                self.obsolete_sample_replies += sample.missing_count();
            }
            // An earlier time than the true one only shortens the lease.
            let at = self.send_groups.back().map_or(self.handshake_at, |group| group.at);
            self.queue_first_batch_until(|_| false, at);
        }
    }

    /// Removes a batch of reads that has not begun and whose caller `has_left`, if there is one.
    /// Returns the opcode and the number of its reads.
    #[inline]
    pub(crate) fn withdraw_batch(
        &mut self,
        has_left: impl Fn(&T) -> bool,
    ) -> Option<(OpCode, u32)> {
        let index = self.open_batches.iter().position(|batch| {
            let is_waiting = batch.queued_len == 0 && !batch.sizes.awaits_sample();
            is_waiting && Self::is_read_batch(batch.op, batch.left) && has_left(&batch.token)
        })?;
        self.open_batches.remove(index).map(|batch| (batch.op, batch.left))
    }

    fn queue_first_batch_until(&mut self, must_wait: impl Fn(&Self) -> bool, now: Instant) {
        let Some(mut batch) = self.open_batches.pop_front() else { return };
        let estimate = batch.sizes.estimate();
        while !must_wait(self) {
            let (frame, _) = split_frame(batch.frames.get(batch.queued_len..).unwrap_or_default());
            if batch.left <= 1 {
                let last =
                    Sent { ends_batch: true, ..Sent::new(Owner::User(batch.token), batch.op) };
                return self.send_estimated(frame, last, None, estimate, now);
            }
            self.send_estimated(frame, Sent::new(Owner::InBatch, batch.op), None, estimate, now);
            batch.queued_len += frame.len();
            batch.left -= 1;
        }
        self.open_batches.push_front(batch);
    }

    #[inline]
    fn is_window_full(&self, is_holder: bool) -> bool {
        self.read_window.is_full(is_holder, self.merge_policy.is_on())
    }

    /// Whether a new request of `count` frames should wait until some of the reads in flight are
    /// answered.
    #[inline]
    pub(crate) fn must_wait(&self, op: OpCode, count: u32, is_holder: bool) -> bool {
        let has_its_turn = if Self::is_read_batch(op, count) {
            self.open_batches.len() < MAX_OPEN_BATCHES
        } else {
            self.open_batches.is_empty() && !self.is_window_full(is_holder)
        };
        !has_its_turn || self.merge_policy.is_saturated()
    }
}

/// The samples of this many batches, or about 4,000 reads, can be in flight.
const MAX_OPEN_BATCHES: usize = 16;
