//! What a search does after a *short round*: a read that has found too few items, although the
//! cache has further names. This file sends no requests.
//!
//! The missing items may have been gone for long, or a rival may have just taken them. The first
//! case needs more reads or a listing, and only the second case needs a backoff.

use crate::recipes::queue::reader::{ItemFilter, QueueReader};
use crate::recipes::queue::store::MAX_BATCH_LEN;

#[derive(Clone, Copy)]
pub(super) struct ShortRound {
    pub(super) has_items: bool,
    /// Whether an earlier round of this search was short too.
    pub(super) is_repeated: bool,
    /// Whether the caller competes with others for a free item.
    pub(super) may_have_lost_race: bool,
    /// Whether any client has taken or held an item since the previous round.
    pub(super) has_rival: bool,
}

/// The first matching names, whose items may be gone.
#[derive(Clone, Copy, Default)]
pub(super) struct StaleNames {
    pub(super) count: usize,
    /// How many of them are more than a guess.
    pub(super) likely_count: usize,
}

impl StaleNames {
    /// Returns how many names a round only [checks](super::fetch). It reads the last likely name
    /// with its data, because a checked item that exists costs another round.
    pub(super) fn checked_count(self) -> usize {
        self.likely_count.saturating_sub(1)
    }
}

pub(super) enum AfterShortRound {
    /// Return the items that the round has found.
    AcceptBatch,
    /// Let the caller list the queue.
    List,
    /// Read the wanted names, behind these names.
    ReadAgain(StaleNames),
    /// Find out which of this many further names are stale, without their data. Then read the wanted names.
    CheckNames { stale_count: usize },
    /// Let the caller back off, because other consumers were faster.
    ReportConflict,
}

impl QueueReader<'_> {
    pub(super) fn after_short_round(
        &self,
        filter: ItemFilter<'_>,
        round: ShortRound,
    ) -> AfterShortRound {
        if self.has_many_stale_names() {
            return AfterShortRound::List;
        }
        // After a second short round, other consumers probably take items at the same time. Then a
        // full batch may never come, so one item is enough.
        if round.is_repeated && round.has_items && filter == ItemFilter::Ready {
            return AfterShortRound::AcceptBatch;
        }
        // Other clients can keep each round short for ever, whereas a listing answers at once.
        if round.is_repeated && !round.may_have_lost_race {
            return AfterShortRound::List;
        }

        let estimate = match filter {
            ItemFilter::Ready | ItemFilter::Any => self.cache.stale_at_front(),
            ItemFilter::Id(id) => self.stale_with_id(id),
        };
        if estimate > self.max_single_reads() {
            return AfterShortRound::List;
        }
        // This guess causes no listing, because ordinary races raise it too.
        let guess = if filter == ItemFilter::Ready { self.cache.rest_of_stale_run() } else { 0 };
        let stale_count = estimate.max(guess).min(MAX_BATCH_LEN);
        // Stale names explain a short round if nobody has taken an item meanwhile, or if one round
        // cannot read them all.
        let is_explained = (stale_count > 0 && !round.has_rival) || stale_count == MAX_BATCH_LEN;
        if round.is_repeated && !is_explained {
            return AfterShortRound::ReportConflict;
        }
        // The estimate may be too high, which matters among large items. The guess can reach
        // hundreds of items beyond the run, whose size is unknown.
        let guessed_count = stale_count.saturating_sub(estimate);
        if stale_count > 0 && !self.cache.contention.are_extra_reads_cheap(guessed_count) {
            return AfterShortRound::CheckNames { stale_count };
        }
        // The count for an id includes the names that are wanted.
        let is_id = matches!(filter, ItemFilter::Id(_));
        let likely_count = if is_id { 0 } else { estimate.min(stale_count) };
        AfterShortRound::ReadAgain(StaleNames { count: stale_count, likely_count })
    }

    /// Estimates how many of the first names with this id are stale. Consumers take from the front
    /// of the queue, but a `remove` of another handle may have deleted all of them.
    fn stale_with_id(&self, id: &str) -> usize {
        let count = self.matching(ItemFilter::Id(id)).count();
        if self.cache.contention.are_extra_reads_cheap(count) {
            return count;
        }
        let front = self.cache.entries.iter().take(self.cache.stale_names());
        front.filter(|entry| entry.id() == id).count()
    }

    /// Whether a listing is cheaper than finding the stale names by reads, wherever they are. The
    /// batch of one other consumer is no reason for a listing.
    fn has_many_stale_names(&self) -> bool {
        self.cache.stale_names() > (self.cache.entries.len() / NAMES_PER_READ).max(MAX_BATCH_LEN)
    }

    /// Returns how many nodes can be read one by one before a listing is cheaper. The reads must
    /// also fit into one round trip.
    fn max_single_reads(&self) -> usize {
        let max_in_flight = self.client.shared().in_flight_limit.limit();
        (self.cache.entries.len() / NAMES_PER_READ).min(max_in_flight)
    }
}

/// One read costs about as much as this many names in a listing. So a consumer that is far behind
/// lists the queue, instead of reading thousands of nodes one by one.
const NAMES_PER_READ: usize = 8;
