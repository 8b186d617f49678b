//! The changes of a `Glob` that have no place in the order of transactions.
//!
//! A caller's zxid does not show whether it has got such a change. So each change gets a number,
//! and each clone of the `Glob` has a [`Position`] among those numbers. A change is kept until all
//! clones have passed it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::proto::stat::Stat;

#[derive(Debug, Default)]
pub(super) struct OutOfOrderChanges {
    /// The number of the newest change.
    last_number: u64,
    /// At most [`MAX_PENDING_DELETIONS`].
    deletions: NumberedPaths<Stat>,
    /// The number of the last deletion whose path is forgotten or was never known.
    last_unknown_deletion: u64,
    /// The changes that were found after their transaction was settled. The value is the number of
    /// the change that has found the node new, or 0.
    late_changes: NumberedPaths<u64>,
    /// How often the servers have lost settled transactions.
    losses: u64,
    /// The furthest position of any clone. A new clone starts there.
    latest: Position,
    /// The earlier numbers that clones may still be at, in ascending order.
    earlier_numbers: Vec<Arc<u64>>,
}

/// What one clone of a `Glob` has reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Position {
    /// The number of the last change. Its reference count shows whether a clone is still there.
    number: Arc<u64>,
    losses: u64,
}

/// The changes that one clone has not reported, sorted by path.
pub(super) struct Unreported {
    pub(super) has_unknown_deletions: bool,
    pub(super) deletions: BTreeMap<Arc<str>, Stat>,
    /// The value is `true` if the node is new.
    pub(super) late_changes: BTreeMap<Arc<str>, bool>,
}

impl OutOfOrderChanges {
    pub(super) fn add_deletion(&mut self, path: &Arc<str>, stat: Stat) {
        self.last_number += 1;
        self.deletions.insert(self.last_number, path, stat);
        // Limit the memory, in case a clone never asks for the deletions.
        if self.deletions.numbers.len() > MAX_PENDING_DELETIONS {
            let forgotten = self.deletions.remove_oldest().unwrap_or_default();
            self.last_unknown_deletion = self.last_unknown_deletion.max(forgotten);
        }
    }

    pub(super) fn add_unknown_deletion(&mut self) {
        self.last_number += 1;
        self.last_unknown_deletion = self.last_number;
    }

    pub(super) fn remove_deletion(&mut self, path: &str) {
        self.deletions.remove(path);
    }

    pub(super) fn add_late_change(&mut self, path: &Arc<str>, is_new: bool) {
        self.last_number += 1;
        let earlier_creation = self.late_changes.remove(path).unwrap_or_default();
        let creation = if is_new { self.last_number } else { earlier_creation };
        self.late_changes.insert(self.last_number, path, creation);
    }

    pub(super) fn remove_late_change(&mut self, path: &str) {
        self.late_changes.remove(path);
    }

    /// Notes that the servers have lost settled transactions. Every node is then reported again.
    pub(super) fn add_loss(&mut self) {
        self.losses += 1;
        self.late_changes = NumberedPaths::default();
    }

    pub(super) fn latest_position(&self) -> Position {
        self.latest.clone()
    }

    /// Returns whether there was a loss after `position`, and moves the position past it.
    pub(super) fn take_loss(&mut self, position: &mut Position) -> bool {
        self.latest.losses = self.losses;
        std::mem::replace(&mut position.losses, self.losses) < self.losses
    }

    /// Returns the changes after `position`, and moves the position past them.
    pub(super) fn take_changes(&mut self, position: &mut Position) -> Unreported {
        let passed = *position.number;
        let late = self.late_changes.after(passed);
        let unreported = Unreported {
            has_unknown_deletions: self.last_unknown_deletion > passed,
            deletions: self.deletions.after(passed).collect(),
            late_changes: late.map(|(path, creation)| (path, creation > passed)).collect(),
        };
        if *self.latest.number < self.last_number {
            let earlier = std::mem::replace(&mut self.latest.number, Arc::new(self.last_number));
            self.earlier_numbers.push(earlier);
        }
        position.number = self.latest.number.clone();
        self.earlier_numbers.retain(|number| Arc::strong_count(number) > 1);
        let passed_by_all = self.earlier_numbers.first().map_or(self.last_number, |it| **it);
        self.deletions.remove_up_to(passed_by_all);
        self.late_changes.remove_up_to(passed_by_all);
        unreported
    }
}

/// At most one value for each path, in the order of the changes' numbers.
#[derive(Debug, Default)]
struct NumberedPaths<T> {
    entries: BTreeMap<u64, (Arc<str>, T)>,
    numbers: BTreeMap<Arc<str>, u64>,
}

impl<T: Copy> NumberedPaths<T> {
    fn insert(&mut self, number: u64, path: &Arc<str>, value: T) {
        self.remove(path);
        self.numbers.insert(path.clone(), number);
        self.entries.insert(number, (path.clone(), value));
    }

    fn after(&self, number: u64) -> impl Iterator<Item = (Arc<str>, T)> {
        self.entries.range(number + 1..).map(|(_, entry)| entry.clone())
    }

    fn remove(&mut self, path: &str) -> Option<T> {
        let number = self.numbers.remove(path)?;
        self.entries.remove(&number).map(|(_, value)| value)
    }

    /// Returns the number of the removed entry.
    fn remove_oldest(&mut self) -> Option<u64> {
        let (number, (path, _)) = self.entries.pop_first()?;
        self.numbers.remove(&path);
        Some(number)
    }

    fn remove_up_to(&mut self, number: u64) {
        while self.entries.first_key_value().is_some_and(|(oldest, _)| *oldest <= number) {
            self.remove_oldest();
        }
    }
}

/// How many deletions are remembered until every clone has asked.
const MAX_PENDING_DELETIONS: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn delete(changes: &mut OutOfOrderChanges, name: usize) {
        changes.add_deletion(&format!("/{name}").into(), Stat::default());
    }

    #[test]
    fn deletion_is_kept_until_each_clone_has_taken_it_or_is_dropped() {
        let mut changes = OutOfOrderChanges::default();
        let [mut first, mut second, idle] = [(); 3].map(|()| changes.latest_position());
        delete(&mut changes, 1);
        for position in [&mut first, &mut second] {
            assert_eq!(changes.take_changes(position).deletions.len(), 1);
            assert!(changes.take_changes(position).deletions.is_empty());
        }
        assert!(changes.take_changes(&mut changes.latest_position()).deletions.is_empty());
        assert_eq!(changes.deletions.entries.len(), 1);
        drop(idle);
        changes.take_changes(&mut first);
        assert!(changes.deletions.entries.is_empty() && changes.deletions.numbers.is_empty());
    }

    #[test]
    fn only_the_clone_that_lags_beyond_the_limit_has_unknown_deletions() {
        let mut changes = OutOfOrderChanges::default();
        let [mut busy, mut idle] = [(); 2].map(|()| changes.latest_position());
        for name in 0..=MAX_PENDING_DELETIONS {
            delete(&mut changes, name);
            let taken = changes.take_changes(&mut busy);
            assert!(taken.deletions.len() == 1 && !taken.has_unknown_deletions);
        }
        assert_eq!(changes.earlier_numbers.len(), 1);
        let taken = changes.take_changes(&mut idle);
        assert!(taken.has_unknown_deletions);
        assert_eq!(taken.deletions.len(), MAX_PENDING_DELETIONS);
        assert!(!changes.take_changes(&mut idle).has_unknown_deletions);
    }

    #[test]
    fn late_node_is_new_only_to_the_clones_that_have_not_reported_it() {
        let mut changes = OutOfOrderChanges::default();
        let [mut first, mut second] = [(); 2].map(|()| changes.latest_position());
        let path = "/a".into();
        changes.add_late_change(&path, true);
        assert!(changes.take_changes(&mut first).late_changes[&path]);
        changes.add_late_change(&path, false);
        assert!(!changes.take_changes(&mut first).late_changes[&path]);
        assert!(changes.take_changes(&mut second).late_changes[&path]);
    }

    #[test]
    fn each_clone_learns_of_a_loss_once() {
        let mut changes = OutOfOrderChanges::default();
        let positions = [(); 2].map(|()| changes.latest_position());
        changes.add_loss();
        for mut position in positions {
            assert!(changes.take_loss(&mut position));
            assert!(!changes.take_loss(&mut position));
        }
        assert!(!changes.take_loss(&mut changes.latest_position()));
    }
}
