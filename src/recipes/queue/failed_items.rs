//! The items that a [consumer](super::consumer) skips for a while, because they have failed.
//!
//! A failed item gets a new name whenever a consumer requeues it. So an item is recognised by its
//! content. Its name is only a short cut that saves the read. This file sends no requests, and
//! reads no clock.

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
    pub(crate) fn of_name(name: &str) -> Self {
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
    last_clean_up: Option<Instant>,
}

#[derive(Debug)]
struct FailedItem {
    failed_at: Instant,
    backoff: Duration,
}

impl FailedItems {
    /// Begins a search for items. Now and then it forgets the items that are probably gone.
    pub(crate) fn begin_search(&mut self, now: Instant) {
        self.search_time = Some(now);
        if now.duration_since(*self.last_clean_up.get_or_insert(now)) >= MEMORY_TIME {
            self.last_clean_up = Some(now);
            self.items.retain(|_, item| now.duration_since(item.failed_at) < MEMORY_TIME);
            self.names.retain(|_, (_, learnt_at)| now.duration_since(*learnt_at) < MEMORY_TIME);
        }
    }

    /// Returns the time until which the item with this name is skipped, or `None` if the current
    /// search may return the item.
    pub(crate) fn skipped_until(&self, name: &str) -> Option<Instant> {
        let (key, _) = self.names.get(name)?;
        let item = self.items.get(key).filter(|item| !item.backoff.is_zero())?;
        let retry_at = self.next_retry.max(Some(item.failed_at + item.backoff));
        if retry_at > self.search_time { retry_at } else { None }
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
        }
        self.items.insert(key, FailedItem { failed_at: now, backoff });
    }

    /// Records that the item has left the queue.
    pub(crate) fn note_removed(&mut self, key: ItemKey) {
        self.items.remove(&key);
    }
}

/// A record is kept for at least this long, and at most twice as long. It is well above the longest
/// backoff, so a record that has not been renewed belongs to an item that is gone.
const MEMORY_TIME: Duration = Duration::from_secs(300);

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
    fn items_that_never_come_again_are_forgotten() {
        let mut failed = FailedItems::default();
        let now = Instant::now();
        fail(&mut failed, "a", ItemFailure::Stuck, now);
        failed.begin_search(now + MEMORY_TIME);
        assert!(failed.is_empty() && failed.names.is_empty());
    }
}
