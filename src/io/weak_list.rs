//! A list of weak references that does not grow with the values that have been dropped.

use std::sync::Weak;

/// Adds `new` to `list`. If the list is full, first removes the references to dropped values.
pub(crate) fn push_weak<T: ?Sized>(list: &mut Vec<Weak<T>>, new: Weak<T>) {
    if list.len() == list.capacity() {
        list.retain(|value| value.strong_count() > 0);
        // This leaves so much room that the sweeps take amortized constant time.
        list.reserve(list.len());
    }
    list.push(new);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn list_keeps_live_values_and_does_not_grow_with_dropped_ones() {
        let live = Vec::from_iter((0..100).map(Arc::new));
        let mut list = Vec::new();
        live.iter().for_each(|value| push_weak(&mut list, Arc::downgrade(value)));
        for _ in 0..10_000 {
            push_weak(&mut list, Arc::downgrade(&Arc::new(-1)));
        }
        assert_eq!(Vec::from_iter(list.iter().filter_map(Weak::upgrade)), live);
        assert!(list.len() <= 4 * live.len(), "{}", list.len());
    }
}
