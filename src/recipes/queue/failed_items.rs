//! The items that a [consumer](super::consumer) skips for a while, because they have failed.
//!
//! A failed item gets a new name whenever a consumer requeues it. So an item is recognised by its
//! content. Its name is only a short cut that saves the read. This file sends no requests, and
//! reads no clock.
//!
//! Three rules delay a retry:
//! * The item has its own backoff.
//! * After a retry, no item is retried for as long as that retry took. So good items get half of
//!   the time.
//! * Each item is retried once in a *round*, so that no priority takes all retries. The round ends
//!   after a search that was allowed to retry an item, and found none.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

use crate::recipes::common::worker::FAILURE_BACKOFF;

/// Identifies an item under all its names. Items with the same content and id have the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ItemKey(u64);

impl ItemKey {
    pub(crate) fn of_content(data: &[u8], id: &str) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one((data, id)))
    }

    /// Returns the key of an item that cannot be read, and therefore keeps its name.
    fn of_name(name: &str) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }
}

/// Why an item has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemFailure {
    /// The handler has failed, and the item has moved to the end. Its first retry needs no backoff.
    Requeued,
    /// The item cannot be read or removed, and is still at the front.
    Stuck,
}

/// One consumer's record of the items that have failed.
#[derive(Debug, Default)]
pub(crate) struct FailedItems {
    items: HashMap<ItemKey, FailedItem>,
    /// The known names of these items, with the time at which each name was learnt.
    names: HashMap<String, (ItemKey, Instant)>,
    /// No item is retried before this time, so that retries take at most half of the time.
    next_retry: Option<Instant>,
    /// The time at which the current search began. An item is skipped or not for a whole search.
    search_time: Option<Instant>,
    round: u64,
    /// Whether the current search may retry an item, and no retry has failed yet.
    has_unused_retry: bool,
    last_clean_up: Option<Instant>,
}

#[derive(Debug)]
struct FailedItem {
    failed_at: Instant,
    backoff: Duration,
    /// The round of the last failure.
    round: u64,
}

impl FailedItems {
    /// Begins a search for items.
    pub(crate) fn begin_search(&mut self, now: Instant) {
        self.search_time = Some(now);
        self.round += u64::from(self.has_unused_retry);
        self.has_unused_retry = self.next_retry.is_none_or(|at| at <= now);
    }

    /// Now and then, forgets the oldest records that a queue of `queue_len` items cannot need. Age
    /// alone proves nothing: one round can take hours.
    pub(crate) fn forget_old(&mut self, queue_len: usize, now: Instant) {
        if now.duration_since(*self.last_clean_up.get_or_insert(now)) < CLEAN_UP_INTERVAL {
            return;
        }
        self.last_clean_up = Some(now);
        let max_len = RECORDS_PER_ITEM * queue_len;
        keep_newest(&mut self.items, max_len, |item| item.failed_at);
        keep_newest(&mut self.names, max_len, |(_, learnt_at)| *learnt_at);
    }

    /// Returns the time until which the item with this name is skipped, or `None` if the current
    /// search may return the item.
    pub(crate) fn skipped_until(&self, name: &str) -> Option<Instant> {
        let (key, _) = self.names.get(name)?;
        let item = self.items.get(key).filter(|item| !item.backoff.is_zero())?;
        let retry_at = self.next_retry.max(Some(item.failed_at + item.backoff));
        // For an item that only waits for the next round, this time has already passed.
        if retry_at > self.search_time || item.round == self.round { retry_at } else { None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Records that the item with this name has this key.
    pub(crate) fn note_name(&mut self, name: &str, key: ItemKey, now: Instant) {
        if self.items.contains_key(&key) {
            self.names.insert(name.to_owned(), (key, now));
        }
    }

    /// Records that an attempt that began at `started` has failed. Doubles the item's backoff.
    pub(crate) fn note_failure(
        &mut self,
        key: ItemKey,
        failure: ItemFailure,
        started: Instant,
        now: Instant,
    ) {
        let last_backoff = self.items.get(&key).map(|item| item.backoff);
        let backoff = match (last_backoff, failure) {
            (None, ItemFailure::Requeued) => Duration::ZERO,
            _ => FAILURE_BACKOFF.after(last_backoff.unwrap_or_default()),
        };
        if last_backoff.is_some() {
            let attempt_time = now.duration_since(started).min(FAILURE_BACKOFF.max);
            self.next_retry = Some(now + attempt_time);
            self.has_unused_retry = false;
        }
        self.items.insert(key, FailedItem { failed_at: now, backoff, round: self.round });
    }

    /// Records that the current search has failed, because the item with this name cannot be read.
    pub(crate) fn note_unreadable(&mut self, name: &str, now: Instant) {
        let key = ItemKey::of_name(name);
        self.note_failure(key, ItemFailure::Stuck, self.search_time.unwrap_or(now), now);
        self.note_name(name, key, now);
    }

    /// Records that the item has left the queue.
    pub(crate) fn note_removed(&mut self, key: ItemKey) {
        self.items.remove(&key);
    }
}

/// Removes the oldest records, so that at most `max_len` remain.
fn keep_newest<K, V>(records: &mut HashMap<K, V>, max_len: usize, time_of: fn(&V) -> Instant) {
    let mut times: Vec<_> = records.values().map(time_of).collect();
    times.sort_unstable();
    if let Some(newest_removed) = times.iter().rev().nth(max_len) {
        records.retain(|_, record| time_of(record) > *newest_removed);
    }
}

const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(60);

/// Some records belong to items that other consumers have removed, and some names are out of date.
/// They must not displace the records of the items in the queue.
const RECORDS_PER_ITEM: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn fail(failed: &mut FailedItems, name: &str, failure: ItemFailure, now: Instant) {
        let key = ItemKey::of_content(&name.as_bytes()[..1], "");
        failed.note_failure(key, failure, now, now);
        failed.note_name(name, key, now);
        failed.begin_search(now);
    }

    #[test]
    fn backoff_follows_the_item_through_its_names() {
        let mut failed = FailedItems::default();
        let now = Instant::now();
        for (name, backoff) in [("a1", None), ("a2", Some(100)), ("a3", Some(200)), ("b4", None)] {
            fail(&mut failed, name, ItemFailure::Requeued, now);
            assert_eq!(failed.skipped_until(name), backoff.map(|ms| now + ms * MS), "{name}");
        }
        fail(&mut failed, "c5", ItemFailure::Stuck, now);
        assert_eq!(failed.skipped_until("c5"), Some(now + 100 * MS));
        failed.begin_search(now + 100 * MS);
        assert_eq!(failed.skipped_until("c5"), None);
    }

    #[test]
    fn slow_retry_delays_the_next_retry_by_its_own_time() {
        let mut failed = FailedItems::default();
        let start = Instant::now();
        fail(&mut failed, "a", ItemFailure::Stuck, start);
        fail(&mut failed, "b", ItemFailure::Stuck, start);
        let end = start + 5_000 * MS;
        failed.note_failure(ItemKey::of_content(b"a", ""), ItemFailure::Stuck, start, end);
        failed.begin_search(end);
        assert_eq!(failed.skipped_until("b"), Some(end + 5_000 * MS));
    }

    #[test]
    fn item_is_retried_again_only_after_the_other_items() {
        let mut failed = FailedItems::default();
        let start = Instant::now();
        let after = |seconds: u32| start + seconds * 1_000 * MS;
        fail(&mut failed, "a", ItemFailure::Stuck, start);
        fail(&mut failed, "b", ItemFailure::Stuck, start);
        failed.begin_search(after(1));
        failed.note_failure(ItemKey::of_content(b"a", ""), ItemFailure::Stuck, after(1), after(2));
        failed.begin_search(after(10));
        assert_eq!((failed.skipped_until("a"), failed.skipped_until("b")), (Some(after(3)), None));
        failed.begin_search(after(10));
        assert_eq!(failed.skipped_until("a"), None);
    }

    #[test]
    fn items_that_have_left_the_queue_are_forgotten() {
        let mut failed = FailedItems::default();
        let now = Instant::now();
        fail(&mut failed, "a", ItemFailure::Stuck, now);
        failed.forget_old(1, now);
        failed.forget_old(1, now + 100 * CLEAN_UP_INTERVAL);
        assert!(!failed.is_empty(), "the item may still be in the queue");
        failed.forget_old(0, now + 101 * CLEAN_UP_INTERVAL);
        assert!(failed.is_empty() && failed.names.is_empty());
    }
}
