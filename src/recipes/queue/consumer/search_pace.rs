//! Bounds the traffic of a consumer whose items keep being deferred. This file sends no requests,
//! and reads no clock.
//!
//! Each search lists all holds, and each deferred item that is due causes a search. With 1,500 such
//! items, that would be 10 MB a second. So while no item succeeds, a search that finds no new item
//! delays the next one in proportion to the holds. That leaves about 50 kB a second for the searches.

use std::time::{Duration, Instant};

#[derive(Default)]
pub(super) struct SearchPace {
    /// The searches since the last success that have found no new item.
    fruitless_count: u32,
    next_search: Option<Instant>,
}

impl SearchPace {
    /// Records a search that has listed `hold_count` holds, and has found no new item.
    pub(super) fn note_fruitless_search(&mut self, hold_count: usize, now: Instant) {
        self.fruitless_count = self.fruitless_count.saturating_add(1);
        if self.fruitless_count > UNPACED_SEARCHES {
            let hold_count = u32::try_from(hold_count).unwrap_or(u32::MAX);
            self.next_search = Some(now + PAUSE_PER_HOLD.saturating_mul(hold_count).min(MAX_PAUSE));
        }
    }

    /// Ends the pause. Returns whether there may have been one.
    pub(super) fn note_success(&mut self) -> bool {
        std::mem::take(self).next_search.is_some()
    }

    /// Returns the end of the pause, if there is one at `now`.
    pub(super) fn pause_end(&self, now: Instant) -> Option<Instant> {
        self.next_search.filter(|time| *time > now)
    }
}

/// After a success, a consumer needs a few searches to find the queue empty and set its watches. The
/// next item must not wait for those.
const UNPACED_SEARCHES: u32 = 4;

/// A hold's name takes about 24 bytes in a listing.
const PAUSE_PER_HOLD: Duration = Duration::from_micros(500);

/// Bounds how long a new item waits.
const MAX_PAUSE: Duration = Duration::from_secs(1);
