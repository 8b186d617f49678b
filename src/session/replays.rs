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
    /// The number of SetWatches requests in flight.
    requests_in_flight: usize,
    /// The nodes with both a data watch and a child watch, and whether their deletion has been
    /// reported. No other nodes are remembered, because a server could send deletions endlessly.
    deletions: HashMap<Arc<str>, bool>,
}

impl Replays {
    /// Records that a SetWatches request was sent.
    pub(crate) fn on_request_sent(&mut self) {
        self.requests_in_flight += 1;
    }

    /// Records a node whose deletion may be replayed twice.
    pub(crate) fn expect_repeated_deletion(&mut self, path: &Arc<str>) {
        self.deletions.insert(path.clone(), false);
    }

    /// Records the reply to a SetWatches request. The reply arrives after the replayed events.
    pub(crate) fn on_reply(&mut self) {
        self.requests_in_flight = self.requests_in_flight.saturating_sub(1);
        if self.requests_in_flight == 0 {
            self.deletions = HashMap::new();
        }
    }

    /// Records an event. Returns true if it repeats a replayed deletion, and must not be reported
    /// again.
    pub(crate) fn note_event(&mut self, event: EventKind, path: &str) -> bool {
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
        replays.on_request_sent();
        replays.expect_repeated_deletion(&both);
        for n in 0..100 {
            let other = format!("/{n}");
            assert!(!replays.note_event(EventKind::Deleted, &other));
            assert!(!replays.note_event(EventKind::Deleted, &other), "it was made again unseen");
        }
        assert!(!replays.note_event(EventKind::Deleted, &both));
        assert!(replays.note_event(EventKind::Deleted, &both));
        assert_eq!(replays.deletions.len(), 1);
    }
}
