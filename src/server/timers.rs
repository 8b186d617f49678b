//! Deadlines that can be moved and cancelled, in milliseconds.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct Timers<K> {
    by_key: BTreeMap<K, i64>,
    by_time: BTreeSet<(i64, K)>,
}

impl<K: Copy + Ord> Timers<K> {
    pub(super) fn new() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }

    pub(super) fn get(&self, key: K) -> Option<i64> {
        self.by_key.get(&key).copied()
    }

    pub(super) fn set(&mut self, key: K, due: i64) {
        if self.get(key) != Some(due) {
            self.cancel(key);
            self.by_key.insert(key, due);
            self.by_time.insert((due, key));
        }
    }

    pub(super) fn cancel(&mut self, key: K) {
        if let Some(due) = self.by_key.remove(&key) {
            self.by_time.remove(&(due, key));
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(K) -> bool) {
        self.by_key.retain(|key, _| keep(*key));
        self.by_time.retain(|(_, key)| keep(*key));
    }

    pub(super) fn earliest(&self) -> Option<i64> {
        self.by_time.first().map(|(due, _)| *due)
    }

    /// Removes the earliest timer that is due.
    pub(super) fn pop_due(&mut self, now: i64) -> Option<K> {
        let &(_, key) = self.by_time.first().filter(|(due, _)| *due <= now)?;
        self.cancel(key);
        Some(key)
    }
}
