//! A list from which each value is removed by its key, without a search.

use std::mem;

/// Values keep their places, and a new value takes the place that was freed last. So the list is as
/// long as the most values that it has held since it was last empty.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    entries: Vec<Entry<T>>,
    /// The head of the chain of free entries, which ends at `entries.len()`.
    first_free: usize,
    len: usize,
}

#[derive(Debug)]
enum Entry<T> {
    Free { next: usize },
    Used(T),
}

impl<T> Slab<T> {
    /// Adds `value`, and returns its key.
    pub(crate) fn insert(&mut self, value: T) -> usize {
        let key = self.first_free;
        if let Some(entry) = self.entries.get_mut(key)
            && let Entry::Free { next } = *entry
        {
            *entry = Entry::Used(value);
            self.first_free = next;
        } else {
            self.entries.push(Entry::Used(value));
            self.first_free = self.entries.len();
        }
        self.len += 1;
        key
    }

    /// Removes the value that has this `key`. Call it only once, because keys are used again.
    pub(crate) fn remove(&mut self, key: usize) {
        self.len -= 1;
        if self.len == 0 {
            self.entries.clear();
            self.first_free = 0;
        } else if let Some(entry) = self.entries.get_mut(key) {
            *entry = Entry::Free { next: mem::replace(&mut self.first_free, key) };
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.entries.iter_mut().filter_map(|entry| match entry {
            Entry::Free { .. } => None,
            Entry::Used(value) => Some(value),
        })
    }
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { entries: Vec::new(), first_free: 0, len: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries every sequence of eight steps that insert a value, or remove the oldest or the newest.
    #[test]
    fn slab_keeps_the_values_that_were_not_removed_and_reuses_their_places() {
        for sequence in 0..3_u32.pow(8) {
            let mut slab = Slab::default();
            let mut expected = Vec::new();
            let mut peak = 0_usize;
            for step in 0..8 {
                match sequence / 3_u32.pow(step) % 3 {
                    1 if !expected.is_empty() => slab.remove(key_of(expected.remove(0))),
                    2 if let Some(newest) = expected.pop() => slab.remove(key_of(newest)),
                    _ => expected.push((slab.insert(step), step)),
                }
                peak = if expected.is_empty() { 0 } else { peak.max(expected.len()) };
                assert_eq!((slab.len(), slab.entries.len()), (expected.len(), peak));
                let mut values = Vec::from_iter(slab.iter_mut().map(|value| *value));
                values.sort_unstable();
                assert!(values.iter().eq(expected.iter().map(|(_, value)| value)), "{sequence}");
            }
        }
    }

    fn key_of((key, _): (usize, u32)) -> usize {
        key
    }
}
