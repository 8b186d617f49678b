//! Estimates the results of a batch from the stats of some of its nodes.
//!
//! `exists` shows a node's size, but cannot be merged. So only one node of each [`GROUP_LEN`] is
//! asked for, at random. The batch is merged if all of those are small.
//!
//! A run of 15 large nodes is always found. Scattered ones are found by chance, however the nodes are
//! named or ordered: on average at most 7 are merged before one is found, and more than 50 once in
//! 900 times. A node that is found counts for its whole group in the read window, so further reads
//! wait. Each client draws for itself, so a fleet stays near the average.

use fastrand::Rng;

use super::outgoing::split_frame;
use super::{Estimate, MAX_SMALL_LEN};
use crate::proto::code::Code;
use crate::proto::jute::Reader;
use crate::proto::merged;
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct SizeSample {
    /// The kind of the batch's reads.
    op: OpCode,
    asked_count: usize,
    answered_count: usize,
    total_len: usize,
    is_small: bool,
}

impl SizeSample {
    /// Chooses among the `count` reads in `frames`, and passes each chosen path to `ask`.
    pub(crate) fn draw(
        op: OpCode,
        mut frames: &[u8],
        count: usize,
        mut generator: Rng,
        mut ask: impl FnMut(&[u8]),
    ) -> Self {
        for first in (0..count).step_by(GROUP_LEN) {
            let group_len = GROUP_LEN.min(count - first);
            let chosen = generator.usize(..group_len);
            for index in 0..group_len {
                let (frame, rest) = split_frame(frames);
                if index == chosen {
                    ask(merged::path_of(frame));
                }
                frames = rest;
            }
        }
        let asked_count = count.div_ceil(GROUP_LEN);
        Self { op, asked_count, answered_count: 0, total_len: 0, is_small: true }
    }

    /// Notes the reply to an `exists`.
    pub(crate) fn on_reply(&mut self, code: i32, body: &[u8]) {
        let len = match Code::from_raw(code) {
            Code::Ok => Stat::decode(&mut Reader::new(body)).ok().and_then(|it| self.len_of(&it)),
            // The read will fail too.
            Code::NoNode | Code::NoAuth => Some(0),
            _ => None,
        };
        self.answered_count += 1;
        self.is_small &= len.is_some_and(|len| len <= MAX_SMALL_LEN);
        self.total_len = self.total_len.saturating_add(len.unwrap_or(MAX_SMALL_LEN));
    }

    fn len_of(&self, stat: &Stat) -> Option<usize> {
        if self.op == OpCode::GetChildren {
            Some(usize::try_from(stat.num_children).ok()?.saturating_mul(PRESUMED_NAME_LEN))
        } else {
            Some(usize::try_from(stat.data_length).ok()?.saturating_add(4 + Stat::LEN))
        }
    }

    pub(crate) fn missing_count(&self) -> usize {
        self.asked_count.saturating_sub(self.answered_count)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing_count() == 0
    }

    /// Returns the estimate for each read of the batch, or `None` until the sample is complete.
    pub(crate) fn estimate(&self) -> Option<Estimate> {
        let len = self.total_len / self.asked_count.max(1);
        self.is_complete().then_some(Estimate { len, may_merge: self.is_small })
    }
}

const GROUP_LEN: usize = 8;

/// A stat does not show the length of the children's names. The recipes' names have up to 70 bytes.
const PRESUMED_NAME_LEN: usize = 100;
