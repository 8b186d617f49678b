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
pub(super) struct UnreadableNodes {
    paths: BTreeSet<Arc<str>>,
    backoff: Duration,
    /// When to read the nodes again.
    pub(super) retry_at: Option<Instant>,
}

impl UnreadableNodes {
    /// Adds a node. Returns whether it is new.
    pub(super) fn add(&mut self, path: &Arc<str>) -> bool {
        let is_new = self.paths.insert(path.clone());
        if is_new || self.retry_at.is_none() {
            self.backoff = if is_new { UNREADABLE_BACKOFF.first } else { self.backoff };
            // A new node must not delay the retry of the other nodes.
            let at = Instant::now().checked_add(self.backoff);
            self.retry_at = self.retry_at.into_iter().chain(at).min();
        }
        is_new
    }

    /// Removes a node that was read, or no longer exists. Returns whether it was in the set.
    pub(super) fn remove(&mut self, path: &str) -> bool {
        !self.paths.is_empty() && self.paths.remove(path)
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &Arc<str>> {
        self.paths.iter()
    }

    /// Whether an ancestor of `path` is unreadable.
    pub(super) fn has_ancestor_of(&self, path: &str) -> bool {
        !self.paths.is_empty()
            && successors(path::parent(path), |above| path::parent(above))
                .any(|above| self.paths.contains(above))
    }

    /// If a retry is due, returns all unreadable nodes and schedules the next retry. Otherwise
    /// returns no nodes.
    pub(super) fn start_retry_if_due(&mut self, now: Instant) -> Vec<Arc<str>> {
        if self.retry_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.backoff = UNREADABLE_BACKOFF.after(self.backoff);
        self.retry_at = if self.paths.is_empty() { None } else { now.checked_add(self.backoff) };
        self.paths.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_nodes_are_due_after_pauses_that_grow_and_begin_anew_with_a_new_one() {
        let mut nodes = UnreadableNodes::default();
        let one = Arc::from("/a");
        let other = Arc::from("/b");
        assert!(nodes.start_retry_if_due(Instant::now() + UNREADABLE_BACKOFF.max).is_empty());
        assert!(nodes.add(&one) && !nodes.add(&one));
        assert!(nodes.start_retry_if_due(Instant::now()).is_empty());
        let mut now = Instant::now();
        for backoff in [1, 2, 4, 8, 16, 30, 30] {
            now += Duration::from_secs(backoff);
            assert_eq!(nodes.start_retry_if_due(now).len(), 1, "after {backoff} s");
            assert!(nodes.start_retry_if_due(now).is_empty());
            nodes.add(&one);
        }
        assert!(nodes.add(&other));
        assert_eq!(nodes.start_retry_if_due(Instant::now() + UNREADABLE_BACKOFF.first).len(), 2);
        assert!(nodes.remove("/a") && nodes.remove("/b") && !nodes.remove("/b"));
        assert!(nodes.start_retry_if_due(now + UNREADABLE_BACKOFF.max * 2).is_empty());
        assert_eq!(nodes.retry_at, None);
    }
}
