//! The events that a server replays when the watches are restored.
//!
//! The server replays one event for each kind of one-shot watch on a node. So if a node had watches
//! on its data and on its children and was deleted in the meantime, its deletion is reported twice,
//! also to persistent watches.

use std::collections::HashMap;
use std::sync::Arc;

use crate::proto::event::EventKind;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Replays {
    /// The number of requests to restore watches that have no reply yet.
    requests: usize,
    /// The nodes with watches of both kinds, and whether their deletion has been reported. No other
    /// nodes are remembered, because a server could send deletions endlessly.
    deletions: HashMap<Arc<str>, bool>,
}

impl Replays {
    /// Records a request to restore watches.
    pub(crate) fn sent(&mut self) {
        self.requests += 1;
    }

    /// Records a node whose deletion may be replayed twice.
    pub(crate) fn expect_twice(&mut self, path: &Arc<str>) {
        self.deletions.insert(path.clone(), false);
    }

    /// Records the reply to a request, which follows the replayed events.
    pub(crate) fn answered(&mut self) {
        self.requests = self.requests.saturating_sub(1);
        if self.requests == 0 {
            self.deletions = HashMap::new();
        }
    }

    /// Whether the event was already reported.
    pub(crate) fn is_repeated(&mut self, event: EventKind, path: &str) -> bool {
        let is_deleted = event == EventKind::Deleted;
        if !is_deleted && event != EventKind::Created {
            return false;
        }
        let reported =
            self.deletions.get_mut(path).map(|known| std::mem::replace(known, is_deleted));
        is_deleted && reported == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deletions_that_may_come_twice_are_remembered() {
        let mut replays = Replays::default();
        let both = Arc::from("/both");
        replays.sent();
        replays.expect_twice(&both);
        for n in 0..100 {
            let other = format!("/{n}");
            assert!(!replays.is_repeated(EventKind::Deleted, &other));
            assert!(!replays.is_repeated(EventKind::Deleted, &other), "it was made again unseen");
        }
        assert!(!replays.is_repeated(EventKind::Deleted, &both));
        assert!(replays.is_repeated(EventKind::Deleted, &both));
        assert_eq!(replays.deletions.len(), 1);
    }
}
