//! What a consumer does if others take the first item before it.
//!
//! Items leave a queue in order, so only one of the consumers that ask for the first item gets it.
//! If all losers tried again at once, each item would cost a request of every consumer. So a loser
//! tries the next item, which it has read as a spare, and pauses if it loses that too. The pauses
//! grow until about two consumers are active, which is enough to keep the server busy.

use std::time::{Duration, Instant};

use crate::backoff::Backoff;

/// What the last races of a consumer imply for its next one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Contention {
    /// The last pause. It shrinks with each item that the consumer gets.
    pause: Duration,
    /// Whether the last attempt was lost, and no pause has followed.
    has_lost: bool,
    won_at: Option<Instant>,
    /// How many items to read beyond those that are wanted.
    spare: usize,
    has_large_items: bool,
}

impl Contention {
    /// Records that a call begins. A consumer that has been away competes like a new one.
    pub(crate) fn begin(&mut self) {
        if self.won_at.take().is_none_or(|at| at.elapsed() > self.pause) {
            self.end_pauses();
        }
    }

    pub(crate) fn end_pauses(&mut self) {
        (self.pause, self.has_lost) = (Duration::ZERO, false);
    }

    pub(crate) fn spare(&self) -> usize {
        if self.has_large_items { 0 } else { self.spare }
    }

    /// Whether it is cheaper to read this many items in vain than to spend a round trip.
    pub(crate) fn may_read_in_vain(&self, count: usize) -> bool {
        !self.has_large_items && count <= MOST_SPARE
    }

    /// Records a read of items: the size of the largest, or `None` if all of them were gone.
    pub(crate) fn note_read(&mut self, largest: Option<usize>) {
        match largest {
            Some(len) => {
                self.has_large_items = len > LARGE;
                self.spare = self.spare.saturating_sub(1);
            }
            // Those that are gone cost little, whatever their size was.
            None => {
                self.has_large_items &= self.spare < MOST_SPARE;
                self.spare = (self.spare * 2).clamp(SPARE, MOST_SPARE);
            }
        }
    }

    pub(crate) fn note_won(&mut self) {
        self.pause -= self.pause / WINS_PER_DOUBLING;
        (self.has_lost, self.won_at) = (false, Some(Instant::now()));
    }

    /// Records that an attempt was lost, which `took` this time. Returns the pause before the next
    /// one, or `None` if that may follow at once.
    pub(crate) fn lose(&mut self, took: Duration) -> Option<Duration> {
        self.spare = self.spare.max(SPARE);
        self.has_lost = !self.has_lost;
        if self.has_lost {
            return None;
        }
        self.pause = Backoff::new(took.saturating_mul(2), LONGEST_PAUSE).after(self.pause);
        Some(self.pause)
    }
}

/// Each return from a pause costs a dozen requests or more. So the pauses must grow with the number
/// of consumers, and only a large crowd should reach this limit.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// A pause shrinks by this part with each item. So it settles where a consumer gets about eleven
/// items between two pauses.
const WINS_PER_DOUBLING: u32 = 16;

const SPARE: usize = 4;

/// About as many reads are merged into one request.
const MOST_SPARE: usize = 24;

/// Larger items are not read as spares.
const LARGE: usize = 16 * 1024;
