//! Nodes below the root that this client may not read.
//!
//! Anybody who may create a node can give it an ACL of their own, which must not end the caches of
//! others. So the cache skips such a node and everything below it. No event reports a new ACL: the
//! cache tries again now and then.

use std::collections::BTreeSet;
use std::iter::successors;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::rules::reread::UNREADABLE_BACKOFF;
use crate::path;

#[derive(Default)]
pub(super) struct Unreadable {
    paths: BTreeSet<Arc<str>>,
    pause: Duration,
    /// When to try them again.
    pub(super) at: Option<Instant>,
}

impl Unreadable {
    /// Adds a node. Returns whether it is new.
    pub(super) fn add(&mut self, path: &Arc<str>) -> bool {
        let is_new = self.paths.insert(path.clone());
        if is_new || self.at.is_none() {
            self.pause = if is_new { UNREADABLE_BACKOFF.first } else { self.pause };
            // A new node must not put off the others.
            let at = Instant::now().checked_add(self.pause);
            self.at = self.at.into_iter().chain(at).min();
        }
        is_new
    }

    /// Removes a node that was read, or no longer exists. Returns whether it was here.
    pub(super) fn remove(&mut self, path: &str) -> bool {
        !self.paths.is_empty() && self.paths.remove(path)
    }

    /// Whether one of the nodes is above `path`.
    pub(super) fn is_above(&self, path: &str) -> bool {
        !self.paths.is_empty()
            && successors(path::parent(path), |above| path::parent(above))
                .any(|above| self.paths.contains(above))
    }

    /// The nodes to try again now.
    pub(super) fn due(&mut self, now: Instant) -> Vec<Arc<str>> {
        if self.at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.pause = UNREADABLE_BACKOFF.after(self.pause);
        self.at = if self.paths.is_empty() { None } else { now.checked_add(self.pause) };
        self.paths.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_nodes_are_due_after_pauses_that_grow_and_begin_anew_with_a_new_one() {
        let mut nodes = Unreadable::default();
        let (one, other) = (Arc::from("/a"), Arc::from("/b"));
        assert!(nodes.due(Instant::now() + UNREADABLE_BACKOFF.longest).is_empty());
        assert!(nodes.add(&one) && !nodes.add(&one));
        assert!(nodes.due(Instant::now()).is_empty());
        let mut now = Instant::now();
        for pause in [1, 2, 4, 8, 16, 30, 30] {
            now += Duration::from_secs(pause);
            assert_eq!(nodes.due(now).len(), 1, "after {pause} s");
            assert!(nodes.due(now).is_empty());
            nodes.add(&one);
        }
        assert!(nodes.add(&other));
        assert_eq!(nodes.due(Instant::now() + UNREADABLE_BACKOFF.first).len(), 2);
        assert!(nodes.remove("/a") && nodes.remove("/b") && !nodes.remove("/b"));
        assert!(nodes.due(now + UNREADABLE_BACKOFF.longest * 2).is_empty());
        assert_eq!(nodes.at, None);
    }
}
