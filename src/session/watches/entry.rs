//! One path: its watchers in this client, and the watches that the server has for this connection.
//!
//! Servers before 3.9 have one mode per connection, path and table, and each request replaces the
//! previous mode. So this file decides what to request:
//!
//! * A one-shot read on a path with a persistent watch requests no watch, because the persistent
//!   watch delivers its event.
//! * A persistent watch on a path with a recursive watch is requested together with the recursive
//!   watch, in one request. With two requests, the server would miss the changes below the path
//!   that happen between them. The recursive mode then remains until the last watcher of the path
//!   is removed.
//! * One-shot watches are not removed on the server while there is a persistent one, because the
//!   request would remove both.
//!
//! The server processes requests in order. So when the client sends a request, it knows the mode
//! that the server will have when the request arrives ([`PathEntry::requested`]). And the last
//! reply before an event shows the mode that the server had when it sent the event
//! ([`PathEntry::confirmed`]).

use super::id::WatchId;
use super::kind::WatchKind;
use super::small_list::{Keyed, SmallList};
use crate::proto::watcher_type::WatcherType;

#[derive(Debug)]
pub(super) struct Watcher<W> {
    pub(super) id: WatchId,
    pub(super) kind: WatchKind,
    pub(super) sink: W,
}

impl<W> Keyed for Watcher<W> {
    fn key(&self) -> u64 {
        self.id.0
    }
}

#[derive(Debug)]
pub(super) struct PathEntry<W> {
    pub(super) watchers: SmallList<Watcher<W>>,
    /// The number of requests in flight that set a watch on this path.
    pub(super) adds_in_flight: u32,
    /// How many of those requests add a persistent watch for a caller.
    persistent_adds_in_flight: u32,
    /// The mode that the server will have once it has processed all requests sent so far.
    pub(super) requested: PersistentModes,
    /// The mode that the server had at its last reply.
    pub(super) confirmed: PersistentModes,
    /// Whether a one-shot read requested no watch, because it relies on a persistent watch that is
    /// not confirmed yet.
    relies_on_unconfirmed: bool,
    /// Whether a request in flight asks for a persistent watch [together
    /// with](SendAs::WithRecursive) the recursive watch.
    has_paired_request: bool,
    /// Whether the server has more watches than `watchers` need.
    pub(super) has_unneeded_watches: bool,
}

/// The persistent watches that the server has on a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PersistentModes {
    pub(super) persistent: bool,
    pub(super) recursive: bool,
}

/// How to send a request that sets a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendAs {
    Unchanged,
    /// Without requesting the watch.
    WithoutWatch,
    /// Together with the recursive watch. On servers before 3.9, a persistent watch alone would
    /// replace the recursive watch.
    WithRecursive,
}

impl PersistentModes {
    pub(super) const NONE: Self = Self { persistent: false, recursive: false };

    pub(super) fn any(self) -> bool {
        self.persistent || self.recursive
    }

    fn add(&mut self, kind: WatchKind) {
        self.persistent |= kind == WatchKind::Persistent;
        self.recursive |= kind == WatchKind::Recursive;
    }

    /// Whether these persistent watches already deliver the event that a one-shot watch of `kind`
    /// waits for. A recursive watch does not report changes of the children's names.
    pub(super) fn covers(self, kind: WatchKind) -> bool {
        self.persistent || self.recursive && kind != WatchKind::Child
    }
}

impl<W> PathEntry<W> {
    pub(super) fn any(&self, wanted: impl Fn(WatchKind) -> bool) -> bool {
        self.watchers.iter().any(|w| wanted(w.kind))
    }

    pub(super) fn is_unused(&self) -> bool {
        matches!(self.watchers, SmallList::None) && self.adds_in_flight == 0
    }

    /// Notes that a request for a watch of `kind` is about to be sent.
    pub(super) fn begin_add(&mut self, kind: WatchKind) -> SendAs {
        self.adds_in_flight += 1;
        if kind.is_one_shot() {
            let covered = self.requested.covers(kind);
            self.relies_on_unconfirmed |= covered && !self.confirmed.any();
            return if covered { SendAs::WithoutWatch } else { SendAs::Unchanged };
        }
        self.persistent_adds_in_flight += 1;
        self.requested.add(kind);
        if kind == WatchKind::Recursive || !self.requested.recursive {
            return SendAs::Unchanged;
        }
        self.has_paired_request = true;
        SendAs::WithRecursive
    }

    /// Notes that the server has set the watch.
    pub(super) fn on_added(&mut self, kind: WatchKind) {
        self.finish_add(kind);
        self.confirmed.add(kind);
        self.relies_on_unconfirmed &= !self.confirmed.any();
    }

    /// Notes that the server has set no watch. Returns true if later requests relied on that watch.
    /// Only a new connection then repairs the server's watches.
    pub(super) fn on_add_refused(&mut self, kind: WatchKind) -> bool {
        // A later request for a persistent watch may include this recursive watch, and would set it
        // although it was refused.
        let was_paired =
            self.has_paired_request && kind == WatchKind::Recursive && !self.confirmed.recursive;
        self.finish_add(kind);
        if kind.is_one_shot() {
            return false;
        }
        // A one-shot read relied on the refused watch. Even if a later request sets a watch, the
        // events until then are missed.
        if std::mem::take(&mut self.relies_on_unconfirmed) && !self.is_unused() {
            return true;
        }
        if self.persistent_adds_in_flight == 0 {
            self.requested = self.confirmed;
            return false;
        }
        was_paired
    }

    fn finish_add(&mut self, kind: WatchKind) {
        self.adds_in_flight = self.adds_in_flight.saturating_sub(1);
        if !kind.is_one_shot() {
            self.persistent_adds_in_flight = self.persistent_adds_in_flight.saturating_sub(1);
            self.has_paired_request &= self.persistent_adds_in_flight > 0;
        }
    }

    /// Notes that a removeWatches for `watcher_type` is about to be sent. Returns true if
    /// checkWatches must be sent instead, because the removal would affect other watches.
    pub(super) fn begin_remove(&mut self, watcher_type: WatcherType) -> bool {
        if watcher_type == WatcherType::Any {
            self.requested = PersistentModes::NONE;
            self.has_unneeded_watches = false;
            return false;
        }
        let only_checks = self.requested.any();
        self.has_unneeded_watches |= only_checks;
        only_checks
    }

    /// Records that a removal was refused, so the server still has the same watches as before.
    pub(super) fn on_remove_refused(&mut self) {
        self.requested.persistent |= self.confirmed.persistent;
        self.requested.recursive |= self.confirmed.recursive;
    }

    /// Resets the entry for a new connection, on which the server has exactly the watches that are
    /// needed.
    pub(super) fn reset_for_new_connection(&mut self) {
        let mut needed = PersistentModes::NONE;
        self.watchers.iter().for_each(|w| needed.add(w.kind));
        self.requested = needed;
        self.confirmed = needed;
        self.relies_on_unconfirmed = false;
        self.has_paired_request = false;
        self.has_unneeded_watches = false;
    }
}

impl<W> Default for PathEntry<W> {
    fn default() -> Self {
        Self {
            watchers: SmallList::None,
            adds_in_flight: 0,
            persistent_adds_in_flight: 0,
            requested: PersistentModes::NONE,
            confirmed: PersistentModes::NONE,
            relies_on_unconfirmed: false,
            has_paired_request: false,
            has_unneeded_watches: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::WatchKind::{Persistent, Recursive};
    use super::*;

    #[test]
    fn refused_recursive_watch_matters_only_while_a_request_paired_with_it_is_in_flight() {
        let mut entry = PathEntry::<()>::default();
        for kind in [Persistent, Recursive, Persistent] {
            entry.begin_add(kind);
        }
        entry.on_added(Persistent);
        assert!(entry.on_add_refused(Recursive), "the last request would set it");
        assert!(!entry.on_add_refused(Persistent));

        entry.begin_add(Recursive);
        entry.begin_add(Recursive);
        assert!(!entry.on_add_refused(Recursive));
    }
}
