//! The batches that are not fully queued yet: they wait for their sample, or for the read window.
//!
//! No request of a caller overtakes an open batch. Heartbeats do. If every request waited for the
//! samples before it, 100 batches between writes would take 100 round trips. So:
//!
//! | behind a batch that waits for its sample | what happens |
//! |---|---|
//! | a batch of reads, also of stats or ACLs | it is opened too, so the samples share a round trip |
//! | a single read of data or children, without a watch | it waits among the open batches |
//! | any other request | the batches go without their samples, as separate reads would |
//!
//! Beside busy writers, nearly every sample would be given up, after the server has got its
//! requests. So once that has happened, a batch of known nodes asks for none. Its reads are merged as
//! separate reads would be. That ends when the [known sizes](crate::session::merge::known_sizes) are
//! no longer trusted, as after a pause.

use std::iter::successors;
use std::time::Instant;

use super::{Link, Origin, Owner, Sent};
use crate::proto::buffer::Buffer;
use crate::proto::jute::Writer;
use crate::proto::merged;
use crate::proto::opcode::OpCode;
use crate::session::merge::outgoing::split_frame;
use crate::session::merge::policy::MIN_SAMPLED_READS;
use crate::session::merge::read_id::ReadId;
use crate::session::merge::sample::SizeSample;
use crate::session::read_window::ReadWindow;
use crate::session::request::Request;

#[derive(Debug)]
pub(super) struct OpenBatch<T> {
    frames: Buffer,
    /// The size of the frames that are queued already.
    queued_len: usize,
    /// The number of all frames.
    count: u32,
    /// The number of the frames that are not queued yet.
    left: u32,
    sizes: BatchSizes,
    op: OpCode,
    pub(super) token: T,
}

/// What a batch knows about the sizes of its results.
#[derive(Debug)]
enum BatchSizes {
    /// Only what the connection knows about each node.
    Unknown,
    /// The batch is too short for a sample. The rest of a long read, which is behind open batches,
    /// does not count: it would gain little.
    Short,
    Sampled(SizeSample),
}

impl BatchSizes {
    fn origin(&self) -> Origin {
        match self {
            Self::Unknown => Origin::Other,
            Self::Short => Origin::ShortBatch,
            Self::Sampled(sample) => sample.estimate().map_or(Origin::Other, Origin::SampledBatch),
        }
    }

    fn awaits_sample(&self) -> bool {
        matches!(self, Self::Sampled(sample) if !sample.is_complete())
    }
}

impl<T, W> Link<T, W> {
    /// Whether `request` may be open beside the open batches.
    #[inline]
    pub(crate) fn may_join_batches(&self, request: &Request<T, W>) -> bool {
        let is_counted = ReadWindow::counts(request.op);
        if request.count > 1 {
            is_counted || matches!(request.op, OpCode::Exists | OpCode::GetAcl)
        } else {
            is_counted && self.awaits_sample() && request.change.is_none()
        }
    }

    #[inline]
    fn awaits_sample(&self) -> bool {
        self.open_batches.iter().any(|batch| batch.sizes.awaits_sample())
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
        let shares_round_trip = self.awaits_sample();
        let may_merge =
            count > 1 && self.merge_policy.is_on() && merged::is_plain_read(op, &frames);
        let sizes = if !may_merge || self.skips_sample(op, &frames, count, now) {
            BatchSizes::Unknown
        } else if count >= self.merge_policy.min_sampled_reads(shares_round_trip) {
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
        } else if count < MIN_SAMPLED_READS && self.open_batches.is_empty() {
            BatchSizes::Short
        } else {
            BatchSizes::Unknown
        };
        let batch = OpenBatch { frames, queued_len: 0, count, left: count, sizes, op, token };
        self.open_batches.push_back(batch);
    }

    /// Whether a long batch with these reads asks for no sample; see the [module](self).
    fn skips_sample(&mut self, op: OpCode, frames: &[u8], count: u32, now: Instant) -> bool {
        if count < MIN_SAMPLED_READS {
            return false;
        }
        self.has_given_up_sample &=
            self.obsolete_sample_replies > 0 || self.known_sizes.trusts(count as usize, now);
        let first = split_frame(frames);
        let mut reads =
            successors(Some(first), |(_, rest)| (!rest.is_empty()).then(|| split_frame(rest)));
        self.has_given_up_sample
            && reads.all(|(frame, _)| self.known_sizes.contains(ReadId::of(op, frame)))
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

    /// Queues as many frames as the read window allows, if `request` would otherwise wait for a
    /// sample.
    #[inline]
    pub(crate) fn make_way_for(&mut self, request: &Request<T, W>, is_holder: bool, now: Instant) {
        if self.open_batches.is_empty() || self.may_join_batches(request) {
            return;
        }
        while !self.open_batches.is_empty() && !self.is_window_full(is_holder) {
            self.queue_first_batch_until(|link| link.is_window_full(is_holder), now);
        }
    }

    /// Queues the rest of the open batches, before a request that must not overtake them. Reads that
    /// lack their sample, or exceed the window, are not merged.
    #[inline]
    pub(crate) fn finish_batches(&mut self) {
        while !self.open_batches.is_empty() {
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
            is_waiting && ReadWindow::counts(batch.op) && has_left(&batch.token)
        })?;
        self.open_batches.remove(index).map(|batch| (batch.op, batch.left))
    }

    fn queue_first_batch_until(&mut self, must_wait: impl Fn(&Self) -> bool, now: Instant) {
        let Some(mut batch) = self.open_batches.pop_front() else { return };
        let origin = batch.sizes.origin();
        while !must_wait(self) {
            let (frame, _) = split_frame(batch.frames.get(batch.queued_len..).unwrap_or_default());
            if batch.left <= 1 {
                if let BatchSizes::Sampled(sample) = &batch.sizes {
                    self.obsolete_sample_replies += sample.missing_count();
                    self.has_given_up_sample |= !sample.is_complete();
                }
                let mut last = Sent::new(Owner::User(batch.token), batch.op);
                last.ends_batch = batch.count > 1;
                return self.send_from(frame, last, None, origin, now);
            }
            self.send_from(frame, Sent::new(Owner::InBatch, batch.op), None, origin, now);
            batch.queued_len += frame.len();
            batch.left -= 1;
        }
        self.open_batches.push_front(batch);
    }

    #[inline]
    fn is_window_full(&self, is_holder: bool) -> bool {
        self.read_window.is_full(is_holder, self.merge_policy.is_on())
    }

    /// Whether a new request should wait until some of the reads in flight are answered.
    #[inline]
    pub(crate) fn must_wait(&self, request: &Request<T, W>, is_holder: bool) -> bool {
        let may_be_sent = if self.may_join_batches(request) {
            self.open_batches.len() < MAX_OPEN_BATCHES
        } else {
            self.open_batches.is_empty() && !self.is_window_full(is_holder)
        };
        !may_be_sent || self.merge_policy.is_saturated()
    }
}

/// The samples of this many batches can be in flight. That is 4,096 reads of a cache.
const MAX_OPEN_BATCHES: usize = 32;
