//! Counts the items of a client's members of `Shards`, for its statistics and its monitors.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::io::job_counters::{Gauge, GaugeEntry};

/// The value of [`RecipeEvent::recipe`](crate::RecipeEvent::recipe) for these items.
pub(crate) const SHARDS_RECIPE: &str = "shards";

/// The items of all members of one client.
#[derive(Debug, Default)]
pub(crate) struct ShardCounters {
    owned: Gauge,
    moves: AtomicU64,
    failures: AtomicU64,
}

/// Item counts for all the [`Shards`](crate::recipes::Shards) members that use a client, found in
/// [`Stats::shards`](crate::Stats::shards).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardStats {
    /// The items that the members own now, including those whose work is stopping.
    pub owned: usize,
    /// How often an item has moved to one of the members. An item's first start counts too, and so
    /// does its return after a loss.
    pub moves: u64,
    /// How often the work on an item has failed. Each retry counts.
    pub failures: u64,
}

impl ShardCounters {
    /// Counts a move. The item counts as owned until the result is dropped.
    pub(crate) fn count_move(&self) -> GaugeEntry {
        self.moves.fetch_add(1, Ordering::Relaxed);
        self.owned.enter()
    }

    pub(crate) fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> ShardStats {
        ShardStats {
            owned: self.owned.get(),
            moves: self.moves.load(Ordering::Relaxed),
            failures: self.failures.load(Ordering::Relaxed),
        }
    }
}
