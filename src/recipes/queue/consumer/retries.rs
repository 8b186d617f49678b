//! When a consumer retries the items that have failed. This file sends no requests.
//!
//! **A failed item is due when both its own backoff and the consumer's backoff have ended.** Only a
//! failed retry extends the consumer's backoff, so other failures cannot hold a due item back. The
//! items behind a waiting item wait too, until it has failed for [`BRIEF_FAILURE`].
//!
//! * The waits behind a failed item take a quarter of the time at most. Other consumers, other
//!   threads and the rest of a batch may get ahead sooner, and so may the items behind an item that
//!   was passed or could not be removed.
//! * The consumer's backoff is a quarter of the time that the failures have lasted, up to 30 s. Newer
//!   items get more of the retries.
//! * Retries that fail take about half of the threads' time at most.
//!
//! A failed item gets a new name whenever a consumer requeues it. So an item is recognised by its
//! content. Its name is only a short cut that saves the read.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::recipes::common::worker::FAILURE_BACKOFF;
use crate::recipes::queue::calls::taker::{ReadItem, SkipPolicy};
use crate::recipes::queue::layout::kind::QueueEntry;

/// Identifies an item under all its names. Items with the same content and id have the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ItemKey(u64);

impl ItemKey {
    pub(crate) fn of_content(entry: &QueueEntry, data: &[u8]) -> Self {
        // In place of an id, a delayed item has its due time, which each requeue changes.
        let id = if entry.rank == 0 { entry.id() } else { "" };
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one((data, id)))
    }

    /// Returns the key of an item that cannot be read, and therefore keeps its name.
    pub(super) fn of_name(name: &str) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }
}

/// Why an item has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemFailure {
    /// The handler has failed, and the item moves to the end. Its first retry needs no backoff.
    Requeued,
    /// The item cannot be read or removed, and is still at the front.
    Stuck,
}

/// One consumer's record of the items that have failed.
#[derive(Debug)]
pub(super) struct Retries {
    threads: u32,
    items: HashMap<ItemKey, FailedItem>,
    /// The known names of these items.
    names: HashMap<String, ItemKey>,
    last_success: Instant,
    /// The end of the consumer's backoff.
    next_retry: Instant,
    /// The part of that backoff that a success does not end. It leaves half of the threads' time to
    /// other items.
    min_next_retry: Instant,
    /// The end of the last retry, if that has failed.
    failed_retry: Option<Instant>,
    /// Each wait behind a brief failure moves this time on by four times its length. That limits
    /// such waits to a quarter of the time.
    waits_paid_at: Instant,
    search: SearchPlan,
    may_have_failed_items: bool,
}

#[derive(Clone, Copy, Debug)]
struct FailedItem {
    first_failure: Instant,
    last_failure: Instant,
    backoff: Duration,
}

/// What one search skips.
#[derive(Debug)]
struct SearchPlan {
    time: Instant,
    /// After a failed retry, only this item is retried. Otherwise a batch would repeat all failing
    /// items at once, and the first priority would take all retries.
    only: Option<QueueEntry>,
    /// The item at which the search ends, because it has failed only briefly, and until when.
    end: Option<(QueueEntry, Instant)>,
}

impl Retries {
    pub(super) fn new(threads: u32, now: Instant) -> Self {
        Self {
            threads: threads.max(1),
            items: HashMap::new(),
            names: HashMap::new(),
            last_success: now,
            next_retry: now,
            min_next_retry: now,
            failed_retry: None,
            waits_paid_at: now,
            search: SearchPlan { time: now, only: None, end: None },
            may_have_failed_items: false,
        }
    }

    /// Records that an attempt that began at `started` has failed. Doubles the item's backoff.
    pub(super) fn note_failure(
        &mut self,
        key: ItemKey,
        failure: ItemFailure,
        started: Instant,
        now: Instant,
    ) {
        let is_known = self.items.contains_key(&key);
        let new = FailedItem { first_failure: now, last_failure: now, backoff: Duration::ZERO };
        let item = self.items.entry(key).or_insert(new);
        if !item.backoff.is_zero() {
            let latest = now + FAILURE_BACKOFF.max;
            let share = (now - started) * 2 / self.threads;
            self.min_next_retry = latest.min(self.min_next_retry.max(started) + share);
            // The consumer notices the end of an outage within a quarter of its length.
            let outage = now - item.first_failure.max(self.last_success);
            self.next_retry =
                self.next_retry.max(self.min_next_retry).max(now + outage / 4).min(latest);
            self.failed_retry = Some(now);
        }
        item.last_failure = now;
        if is_known || failure == ItemFailure::Stuck {
            item.backoff = FAILURE_BACKOFF.after(item.backoff);
        }
    }

    /// Records that the current search has failed, because this item cannot be read.
    pub(super) fn note_unreadable(&mut self, name: &str, now: Instant) {
        let key = ItemKey::of_name(name);
        self.note_failure(key, ItemFailure::Stuck, self.search.time, now);
        self.note_name(name, key);
    }

    /// Records that an item has left the queue.
    pub(super) fn note_success(&mut self, key: ItemKey, now: Instant) {
        if self.items.remove(&key).is_some_and(|item| !item.backoff.is_zero()) {
            self.failed_retry = None;
        }
        self.last_success = now;
        self.next_retry = self.min_next_retry;
    }

    /// Records that the item with this name has this key.
    pub(super) fn note_name(&mut self, name: &str, key: ItemKey) {
        if self.items.contains_key(&key) {
            self.names.insert(name.to_owned(), key);
        }
    }

    /// Whether the last search has met a failed item, or may have ended before one.
    pub(super) fn may_have_failed_items(&self) -> bool {
        self.may_have_failed_items
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Forgets records that a queue of `queue_len` items cannot need: other consumers remove and
    /// rename items too. Age alone proves nothing, because one pass can take hours.
    pub(super) fn forget_surplus(&mut self, queue_len: usize) {
        let kept = RECORDS_PER_ITEM * (queue_len + self.threads as usize);
        if self.items.len() > 2 * kept {
            let mut times = Vec::from_iter(self.items.values().map(|item| item.last_failure));
            let (_, &mut oldest_kept, _) = times.select_nth_unstable_by(kept, |a, b| b.cmp(a));
            self.items.retain(|_, item| item.last_failure >= oldest_kept);
        }
        if self.names.len() > 2 * kept {
            self.names.clear();
        }
    }

    /// Decides what a search for `max` of the `free` items skips. Returns the time from which a
    /// search would skip fewer items.
    pub(super) fn plan<'e>(
        &mut self,
        mut free: impl Iterator<Item = &'e QueueEntry>,
        max: usize,
        now: Instant,
    ) -> Option<Instant> {
        // The failed items that the search can reach.
        let mut failed = Vec::new();
        let mut others = 0;
        for entry in &mut free {
            match self.with_backoff(entry) {
                Some(item) => failed.push((entry, item)),
                None => others += 1,
            }
            if others >= max {
                break;
            }
        }
        self.may_have_failed_items =
            !failed.is_empty() || (!self.is_empty() && free.next().is_some());
        if let SearchPlan { time, end: Some((_, until)), .. } = self.search {
            self.waits_paid_at = self.waits_paid_at.max(time) + 4 * (now.min(until) - time);
        }
        self.search = SearchPlan { time: now, only: None, end: None };
        if self.failed_retry.is_some() {
            // Brief failures keep their order. Of the others, the item goes first that has waited
            // longest in proportion to how long it has failed. Items that have failed for a whole
            // round of retries take turns.
            let round = FAILURE_BACKOFF.max.mul_f64(failed.len() as f64);
            let due = failed.iter().filter(|(_, item)| self.due(*item) <= now);
            let first = due.min_by_key(|(_, item)| {
                if item.passed_from() > now {
                    None
                } else {
                    Some(item.failing_per_wait(round, now))
                }
            });
            self.search.only = first.map(|&(entry, _)| entry.clone());
        }
        // Behind an item that is passed, the order is lost anyway.
        let may_wait = self.waits_paid_at < now + 3 * BRIEF_FAILURE;
        match failed.iter().find(|(entry, _)| self.skips(entry)) {
            Some(&(entry, item)) if may_wait && item.passed_from() > now => {
                let until = self.due(item).min(item.passed_from());
                self.search.end = Some((entry.clone(), until));
                Some(until)
            }
            _ => failed.iter().map(|(_, item)| self.due(*item)).min(),
        }
    }

    pub(super) fn skips(&self, entry: &QueueEntry) -> bool {
        let SearchPlan { time, only, end } = &self.search;
        let is_other_chosen = only.as_ref().is_some_and(|only| only != entry);
        end.as_ref().is_some_and(|(end, _)| entry >= end)
            || self.with_backoff(entry).is_some_and(|it| self.due(it) > *time || is_other_chosen)
    }

    fn due(&self, item: FailedItem) -> Instant {
        let own = self.min_next_retry.max(item.last_failure + item.backoff);
        // A brief failure may have nothing to do with older ones, so only its own time counts.
        let shared = match self.failed_retry {
            Some(at) if item.passed_from() > self.search.time => at + (at - item.first_failure) / 4,
            _ => self.next_retry,
        };
        own.max(shared.min(self.next_retry))
    }

    fn with_backoff(&self, entry: &QueueEntry) -> Option<FailedItem> {
        self.items.get(self.names.get(&entry.name)?).copied().filter(|it| !it.backoff.is_zero())
    }
}

impl SkipPolicy for Mutex<Retries> {
    fn plan(&self, free: &mut dyn Iterator<Item = &QueueEntry>, max: usize) -> Option<Instant> {
        self.lock().plan(free, max, Instant::now())
    }

    fn skips(&self, entry: &QueueEntry) -> bool {
        self.lock().skips(entry)
    }

    fn note_read(&self, item: &ReadItem<'_>, queue_len: usize) {
        let mut retries = self.lock();
        if !retries.is_empty() {
            retries.forget_surplus(queue_len);
            retries.note_name(&item.entry.name, ItemKey::of_content(item.entry, item.payload));
        }
    }
}

impl FailedItem {
    /// Returns how long the item has failed, in thousandths of the time since its last attempt.
    fn failing_per_wait(self, max_failing: Duration, now: Instant) -> u128 {
        let failing = (self.last_failure - self.first_failure).min(max_failing);
        failing.as_micros() / (now - self.last_failure).as_millis().max(1)
    }

    fn passed_from(self) -> Instant {
        self.first_failure + BRIEF_FAILURE
    }
}

/// An item that has failed for less than this time is not passed.
const BRIEF_FAILURE: Duration = Duration::from_secs(3);

/// Outdated records must not displace the records of the items in the queue.
const RECORDS_PER_ITEM: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn entry(sequence: u32) -> QueueEntry {
        QueueEntry { rank: 0, sequence, name: sequence.to_string() }
    }

    fn fail(retries: &mut Retries, number: u32, started: Instant, now: Instant) {
        let key = ItemKey(number.into());
        retries.note_failure(key, ItemFailure::Stuck, started, now);
        retries.note_name(&entry(number).name, key);
    }

    /// Returns which of the items 0 to 3 a search may return.
    fn served(retries: &mut Retries, now: Instant) -> Vec<u32> {
        retries.plan([0, 1, 2, 3].map(entry).iter(), 4, now);
        (0..4).filter(|number| !retries.skips(&entry(*number))).collect()
    }

    #[test]
    fn backoff_follows_the_item_through_its_names() {
        let now = Instant::now();
        let mut retries = Retries::new(1, now);
        for (name, backoff) in [(1, None), (2, Some(100)), (3, Some(200))] {
            retries.note_failure(ItemKey(7), ItemFailure::Requeued, now, now);
            retries.note_name(&entry(name).name, ItemKey(7));
            let due = retries.plan([entry(name)].iter(), 1, now);
            assert_eq!(due, backoff.map(|ms| now + ms * MS), "{name}");
        }
    }

    #[test]
    fn item_is_passed_only_after_it_has_failed_for_a_while() {
        let start = Instant::now();
        let mut retries = Retries::new(1, start);
        fail(&mut retries, 1, start, start);
        assert_eq!(served(&mut retries, start), [0]);
        let later = start + BRIEF_FAILURE;
        fail(&mut retries, 1, later, later);
        fail(&mut retries, 2, later, later);
        assert_eq!(served(&mut retries, later), [0, 3]);
    }

    #[test]
    fn slow_retry_leaves_as_much_time_to_other_items_and_the_next_retry_to_another() {
        let start = Instant::now();
        let mut retries = Retries::new(1, start);
        fail(&mut retries, 0, start, start);
        fail(&mut retries, 1, start, start);
        fail(&mut retries, 0, start, start + 5_000 * MS);
        retries.note_success(ItemKey(9), start + 6_000 * MS);
        assert_eq!(served(&mut retries, start + 9_999 * MS), [2, 3]);
        assert_eq!(served(&mut retries, start + 10_000 * MS), [1, 2, 3]);
    }

    #[test]
    fn old_failure_neither_delays_a_new_one_nor_starves_behind_it() {
        let start = Instant::now();
        let at = |seconds: u32| start + seconds * 1_000 * MS;
        let mut retries = Retries::new(1, start);
        [0, 100, 200].into_iter().for_each(|time| fail(&mut retries, 0, at(time), at(time)));
        fail(&mut retries, 1, at(205), at(205));
        assert_eq!(served(&mut retries, at(206)), [1, 2, 3]);
        // The new failure goes first until it has lasted a round, which is a minute.
        for time in [230, 260] {
            assert_eq!(served(&mut retries, at(time)), [1, 2, 3]);
            fail(&mut retries, 1, at(time), at(time));
        }
        assert_eq!(served(&mut retries, at(290)), [0, 2, 3]);
    }

    #[test]
    fn series_of_brief_failures_holds_other_items_up_for_a_quarter_of_the_time() {
        let start = Instant::now();
        let mut retries = Retries::new(1, start);
        let is_held_up = |step: &u32| {
            let now = start + *step * 100 * MS;
            retries.note_success(ItemKey(0), now);
            fail(&mut retries, 0, now, now);
            served(&mut retries, now).is_empty()
        };
        assert!((250..300).contains(&(0..1_000).filter(is_held_up).count()));
    }

    #[test]
    fn items_that_have_left_the_queue_are_forgotten() {
        let start = Instant::now();
        let mut retries = Retries::new(1, start);
        (0..100).for_each(|number| fail(&mut retries, number, start, start + number * MS));
        retries.forget_surplus(100);
        assert_eq!(retries.items.len(), 100);
        retries.forget_surplus(1);
        assert!(retries.items.len() < 10 && retries.names.is_empty());
        assert!(retries.items.contains_key(&ItemKey(99)));
    }
}
