//! The table of watches.
//!
//! When the connection is lost, the table keeps all watches, and [`Watches::build_set_watches`]
//! sets them again on the next connection. The server then reports the events that the one-shot
//! watches have missed. When the session ends, each watch gets its last event.
//!
//! The table maps paths to watchers and belongs to the IO thread. A watcher is added when the
//! server confirms its watch. It is removed when its last event arrives, when its handle is
//! dropped, or when the session ends. The table also knows which watches the *server* has
//! ([`entry`]), since servers before 3.9 confuse the watches of one path. [`Watches::before_send`]
//! handles the consequences for requests, and [`Watches::interpret`] the consequences for events.
//! No other code needs to know about that confusion.
//!
//! * `removeWatches` for one kind may remove another kind too. A watch is therefore removed on the
//!   server only if that cannot affect the remaining ones. Otherwise the watch stays, its events
//!   are ignored, and it is removed with the last watcher of the path
//!   ([`PathEntry::has_unneeded_watches`]).
//! * While a request that sets a watch on a path is in flight, no watch on that path is removed:
//!   the removal would reach the server after the request ([`PathEntry::adds_in_flight`]).

mod entry;
pub(super) mod id;
pub(super) mod kind;
mod small_list;

use std::collections::HashMap;
use std::sync::Arc;

use entry::{PathEntry, PersistentModes, SendAs, Watcher};
pub(crate) use id::WatchId;
pub(crate) use kind::WatchKind;

use crate::path;
use crate::proto::event::{EventKind, SetWatches};
use crate::proto::frame;
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::request::AddWatchRequest;
use crate::proto::watcher_type::WatcherType;
use crate::session::request::{Arming, Change};

/// What must be done on the server after a watcher was removed or a watch was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerRepair {
    Nothing,
    /// The server lacks watches that the client needs. Only a new connection sets them again.
    Reconnect,
    /// Send removeWatches with this `WatcherType`: 1 children, 2 data, 3 any. Servers before 3.9 do
    /// not know the more specific types 4 and 5.
    Remove(WatcherType),
}

/// The number of watchers.
#[derive(Clone, Copy, Debug, Default)]
struct WatcherCounts {
    all: usize,
    /// The number of persistent watchers, including the recursive watchers.
    persistent_count: usize,
    /// The number of recursive watchers. If it is 0, events need not check the parents of their
    /// path.
    recursive_count: usize,
}

impl WatcherCounts {
    fn add(&mut self, kind: WatchKind) {
        self.all += 1;
        self.persistent_count += usize::from(!kind.is_one_shot());
        self.recursive_count += usize::from(kind == WatchKind::Recursive);
    }

    fn remove(&mut self, kind: WatchKind) {
        self.all -= 1;
        self.persistent_count -= usize::from(!kind.is_one_shot());
        self.recursive_count -= usize::from(kind == WatchKind::Recursive);
    }
}

/// The table. `W` is an opaque token that is returned with each event.
#[derive(Debug)]
pub(crate) struct Watches<W> {
    entries: HashMap<Arc<str>, PathEntry<W>>,
    count: WatcherCounts,
    /// The path and zxid of a `ChildrenChanged` that the client has derived from the previous
    /// event, and that the server may still send.
    implied_event: Option<(Arc<str>, Option<i64>)>,
}

impl<W> Watches<W> {
    pub(crate) fn new() -> Self {
        Self { entries: HashMap::new(), count: WatcherCounts::default(), implied_event: None }
    }

    /// Returns the number of watchers.
    pub(crate) fn len(&self) -> usize {
        self.count.all
    }

    /// Rewrites a request that sets or removes a watch, so that it suits the watches that the
    /// server already has. Call this right before the request is sent.
    pub(crate) fn before_send(&mut self, change: &Change<W>, request: &mut Vec<u8>) {
        match change {
            Change::Arm(Arming { path, kind, .. }) => match self.begin_add(path, *kind) {
                SendAs::Unchanged => {}
                // A read that can set a watch ends with its watch flag.
                SendAs::WithoutWatch => request.last_mut().into_iter().for_each(|flag| *flag = 0),
                SendAs::WithRecursive => {
                    let mut both = SetWatches::new();
                    both.push(WatchKind::Persistent.list_index(), path);
                    both.push(WatchKind::Recursive.list_index(), path);
                    request.clear();
                    frame::append_request(request, OpCode::SetWatches2, |out| both.encode(out, 0));
                }
            },
            Change::Remove { path, watcher_type } => {
                let entry = self.entries.get_mut(path);
                if entry.is_some_and(|entry| entry.begin_remove(*watcher_type)) {
                    frame::set_op(request, OpCode::CheckWatches);
                }
            }
        }
    }

    /// Records that the connection was lost before the reply to a request.
    pub(crate) fn on_change_lost(&mut self, change: &Change<W>) {
        match change {
            Change::Arm(Arming { path, kind, .. }) => _ = self.on_add_failed(path, *kind),
            Change::Remove { .. } => {}
        }
    }

    /// Restores the original form of an unsent request that [`before_send`](Self::before_send) has
    /// rewritten.
    pub(crate) fn before_resend(change: &Change<W>, request: &mut Vec<u8>) {
        match change {
            Change::Arm(Arming { kind, .. }) if kind.is_one_shot() => {
                request.last_mut().into_iter().for_each(|flag| *flag = 1);
            }
            Change::Arm(Arming { path, kind, .. }) => {
                let mode = i32::from(*kind == WatchKind::Recursive);
                request.clear();
                frame::append_request(request, OpCode::AddWatch, |out| {
                    AddWatchRequest { path, mode }.encode(&mut Writer::new(out));
                });
            }
            Change::Remove { .. } => frame::set_op(request, OpCode::RemoveWatches),
        }
    }

    fn begin_add(&mut self, path: &Arc<str>, kind: WatchKind) -> SendAs {
        self.entries.entry(path.clone()).or_default().begin_add(kind)
    }

    /// Adds a watcher after the reply that set its watch. From here on it gets events.
    pub(crate) fn on_added(&mut self, path: &Arc<str>, kind: WatchKind, id: WatchId, sink: W) {
        self.count.add(kind);
        let entry = self.entries.entry(path.clone()).or_default();
        entry.on_added(kind);
        entry.watchers.push(Watcher { id, kind, sink });
    }

    /// Records that a request failed and set no watch. The server may now lack a watch on `path`.
    /// It may also have an unneeded watch, if a handle was dropped while this request was in
    /// flight. Returns how to repair the server's watches.
    pub(crate) fn on_add_failed(&mut self, path: &str, kind: WatchKind) -> ServerRepair {
        let Some(entry) = self.entries.get_mut(path) else { return ServerRepair::Nothing };
        if entry.on_add_refused(kind) {
            return ServerRepair::Reconnect;
        }
        self.remove_entry_if_unused(path)
    }

    fn remove_entry_if_unused(&mut self, path: &str) -> ServerRepair {
        match self.entries.get(path) {
            Some(entry) if entry.is_unused() => {
                let needs_removal = entry.has_unneeded_watches;
                self.entries.remove(path);
                if needs_removal {
                    ServerRepair::Remove(WatcherType::Any)
                } else {
                    ServerRepair::Nothing
                }
            }
            _ => ServerRepair::Nothing,
        }
    }

    pub(crate) fn find(&self, path: &str, id: WatchId) -> Option<(WatchKind, &W)> {
        let watcher = self.entries.get(path)?.watchers.get(id.0)?;
        Some((watcher.kind, &watcher.sink))
    }

    /// Removes a one-shot watcher, and leaves its watch on the server. But a persistent watch never
    /// ends by itself, so if its removal has waited for this watcher, that removal is returned.
    pub(crate) fn discard(&mut self, path: &str, id: WatchId) -> ServerRepair {
        let Some(entry) = self.entries.get_mut(path) else { return ServerRepair::Nothing };
        let Some(removed) = entry.watchers.remove(id.0) else { return ServerRepair::Nothing };
        self.count.remove(removed.kind);
        if entry.is_unused() {
            entry.has_unneeded_watches = entry.requested.any();
        }
        self.remove_entry_if_unused(path)
    }

    /// Removes a watcher, and returns it with what must be done on the server.
    pub(crate) fn remove(&mut self, path: &str, id: WatchId) -> Option<(W, ServerRepair)> {
        let entry = self.entries.get_mut(path)?;
        let removed = entry.watchers.remove(id.0)?;
        let kind = removed.kind;
        self.count.remove(kind);
        let is_still_needed =
            entry.any(|k| k == kind || (k != WatchKind::Child && kind.shares_table(k)));
        let persistent = entry.requested.any();
        let repair = if entry.adds_in_flight > 0 {
            entry.has_unneeded_watches = true;
            ServerRepair::Nothing
        } else if entry.is_unused() {
            let any = entry.has_unneeded_watches || persistent;
            self.entries.remove(path);
            ServerRepair::Remove(if any { WatcherType::Any } else { kind.watcher_type() })
        } else if is_still_needed || (kind.is_one_shot() && persistent) {
            ServerRepair::Nothing
        } else if kind.is_one_shot() && !entry.has_unneeded_watches {
            ServerRepair::Remove(kind.watcher_type())
        } else {
            entry.has_unneeded_watches = true;
            ServerRepair::Nothing
        };
        Some((removed.sink, repair))
    }

    /// Removes the watchers of a `WatcherType` from `path`, after the server has removed them or
    /// confirmed that they exist. If the server is left with an unneeded watch, returns
    /// `ServerRepair::Remove`.
    pub(crate) fn on_removed(
        &mut self,
        path: &str,
        watcher_type: WatcherType,
        removed: impl FnMut(&Arc<str>, WatchId, W),
    ) -> ServerRepair {
        let Some(entry) = self.entries.get_mut(path) else { return ServerRepair::Nothing };
        if watcher_type == WatcherType::Any {
            entry.confirmed = PersistentModes::NONE;
        }
        match self.take_entry(path, |kind| kind.is_of_type(watcher_type), removed) {
            Some(entry) if entry.has_unneeded_watches => ServerRepair::Remove(WatcherType::Any),
            _ => ServerRepair::Nothing,
        }
    }

    /// Records that the server refused to remove watches from `path`, for example because it is
    /// overloaded.
    pub(crate) fn on_remove_refused(&mut self, path: &str) {
        if let Some(entry) = self.entries.get_mut(path) {
            entry.on_remove_refused();
        }
    }

    /// Removes the watchers on `path` whose kind is `wanted`, without a request to the server.
    /// Returns their number.
    pub(crate) fn take(
        &mut self,
        path: &str,
        wanted: impl Fn(WatchKind) -> bool,
        removed: impl FnMut(&Arc<str>, WatchId, W),
    ) -> usize {
        let before = self.count.all;
        self.take_entry(path, wanted, removed);
        before - self.count.all
    }

    /// Like [`take`](Self::take), but returns the path's entry if that entry is now unused.
    fn take_entry(
        &mut self,
        path: &str,
        wanted: impl Fn(WatchKind) -> bool,
        mut removed: impl FnMut(&Arc<str>, WatchId, W),
    ) -> Option<PathEntry<W>> {
        let (path, mut entry) = self.entries.remove_entry(path)?;
        entry.watchers.take_if(
            |w| wanted(w.kind),
            |w| {
                self.count.remove(w.kind);
                removed(&path, w.id, w.sink);
            },
        );
        if entry.is_unused() {
            return Some(entry);
        }
        self.entries.insert(path, entry);
        None
    }

    /// Returns the events to report for an event of the server: the event itself, and the
    /// `ChildrenChanged` of the parent that it implies. If the previous event has already implied
    /// this event, returns nothing.
    ///
    /// For a path whose mode is recursive, servers before 3.9 send no `ChildrenChanged`, even if
    /// there are other watches on its children. So the client derives that event from the child's
    /// event. Later servers send the two events directly after each other, with the same zxid. But
    /// they send no second event after a replayed event, which has no zxid.
    pub(crate) fn interpret<'a>(
        &mut self,
        event: EventKind,
        path: &'a str,
        zxid: Option<i64>,
    ) -> [Option<(EventKind, &'a str)>; 2] {
        let reported = self.implied_event.take();
        if event == EventKind::ChildrenChanged
            && reported.is_some_and(|(of, at)| &*of == path && at == zxid && zxid.is_some())
        {
            return [None, None];
        }
        [Some((event, path)), self.derive_parent_event(event, path, zxid)]
    }

    fn derive_parent_event<'a>(
        &mut self,
        event: EventKind,
        path: &'a str,
        zxid: Option<i64>,
    ) -> Option<(EventKind, &'a str)> {
        if !matches!(event, EventKind::Created | EventKind::Deleted) {
            return None;
        }
        let parent = path::parent(path)?;
        let (key, entry) = self.entries.get_key_value(parent)?;
        let wanted = |kind| matches!(kind, WatchKind::Child | WatchKind::Persistent);
        if !entry.confirmed.recursive || !entry.any(wanted) {
            return None;
        }
        self.implied_event = Some((key.clone(), zxid));
        Some((EventKind::ChildrenChanged, parent))
    }

    /// Calls `notify(id, sink, path, is_last)` for each watcher that the event concerns, and
    /// removes the one-shot watchers. If the server is left with an unneeded watch on `path`,
    /// returns `ServerRepair::Remove`.
    pub(crate) fn fire(
        &mut self,
        event: EventKind,
        path: &str,
        mut notify: impl FnMut(WatchId, W, &Arc<str>, bool),
    ) -> ServerRepair
    where
        W: Clone,
    {
        let mut repair = ServerRepair::Nothing;
        // The path that the watchers get. It is shared with the table if the table has an entry.
        let mut name = None;
        // Most events concern a single one-shot watch, and end it. So remove the entry with one
        // lookup; the next read of the path adds a new entry. If the table has persistent watches,
        // the entry may stay, so check the entry first.
        let ends_one_shot = self.count.persistent_count == 0
            || self.entries.get(path).is_some_and(|e| e.any(|k| k.is_ended_by(event)));
        if ends_one_shot {
            if let Some((key, mut entry)) = self.entries.remove_entry(path) {
                for w in entry.watchers.iter() {
                    if !w.kind.is_one_shot() && w.kind.receives(event, true) {
                        notify(w.id, w.sink.clone(), &key, false);
                    }
                }
                entry.watchers.take_if(
                    |w| w.kind.is_ended_by(event),
                    |w| {
                        self.count.remove(w.kind);
                        notify(w.id, w.sink, &key, true);
                    },
                );
                name = Some(key.clone());
                if !entry.is_unused() {
                    self.entries.insert(key, entry);
                } else if entry.has_unneeded_watches {
                    repair = ServerRepair::Remove(WatcherType::Any);
                }
            }
        } else if let Some((key, entry)) = self.entries.get_key_value(path) {
            for w in entry.watchers.iter().filter(|w| w.kind.receives(event, true)) {
                notify(w.id, w.sink.clone(), key, false);
            }
            name = Some(key.clone());
        }
        if self.count.recursive_count > 0 {
            let name = name.unwrap_or_else(|| path.into());
            for at in ancestors(path) {
                let Some(entry) = self.entries.get(at) else { continue };
                for w in entry.watchers.iter() {
                    if w.kind == WatchKind::Recursive && w.kind.receives(event, false) {
                        notify(w.id, w.sink.clone(), &name, false);
                    }
                }
            }
        }
        repair
    }

    /// Visits every persistent watcher, since they may have missed events during a reconnect.
    pub(crate) fn each_persistent(&self, mut visit: impl FnMut(&Arc<str>, WatchId, &W)) {
        if self.count.persistent_count == 0 {
            return;
        }
        for (path, entry) in &self.entries {
            for w in entry.watchers.iter().filter(|w| !w.kind.is_one_shot()) {
                visit(path, w.id, &w.sink);
            }
        }
    }

    /// Visits each path that has both a one-shot data watch and a one-shot child watch. The server
    /// replays the deletion of such a node twice. Only persistent watches would see the second
    /// event.
    pub(crate) fn each_path_replayed_twice(&self, visit: impl FnMut(&Arc<str>)) {
        if self.count.persistent_count == 0 {
            return;
        }
        let is_both = |entry: &PathEntry<W>| {
            entry.any(|kind| kind == WatchKind::Data) && entry.any(|kind| kind == WatchKind::Child)
        };
        let both = self.entries.iter().filter(|(_, entry)| is_both(entry));
        both.map(|(path, _)| path).for_each(visit);
    }

    /// Visits every watcher.
    pub(crate) fn each(&self, mut visit: impl FnMut(&Arc<str>, WatchId, &W)) {
        for (path, entry) in &self.entries {
            entry.watchers.iter().for_each(|w| visit(path, w.id, &w.sink));
        }
    }

    /// Empties the table. Each watcher gets its last event.
    pub(crate) fn end(&mut self, mut visit: impl FnMut(&Arc<str>, WatchId, W)) {
        for (path, entry) in std::mem::take(&mut self.entries) {
            entry.watchers.into_each(|w| visit(&path, w.id, w.sink));
        }
        self.count = WatcherCounts::default();
    }

    /// Creates the SetWatches requests for a new connection. Each request that is passed to `send`
    /// has at most `max` bytes. Only a request with a single path may be larger.
    ///
    /// The server closes the connection if a frame exceeds its `jute.maxbuffer`. With a single
    /// request for all watches, a client with many watches could never reconnect.
    ///
    /// The paths are sent in the order in which they were first watched, which is probably their
    /// order in the server's memory. If 100,000 paths are sent in hash order instead, the server
    /// needs 50 % longer.
    pub(crate) fn build_set_watches(&mut self, max: usize, mut send: impl FnMut(&SetWatches)) {
        let mut batch = SetWatches::new();
        self.entries.values_mut().for_each(PathEntry::reset_for_new_connection);
        // The new server may be behind. Its replies are then older than the implied event, so that
        // event must be reported again.
        self.implied_event = None;
        let mut entries: Vec<_> = self
            .entries
            .iter()
            .filter_map(|(path, entry)| Some((entry.watchers.iter().next()?.id, path, entry)))
            .collect();
        entries.sort_unstable_by_key(|(id, ..)| *id);
        for (_, path, entry) in entries {
            let mut lists = [false; 5];
            for w in entry.watchers.iter() {
                if let Some(list) = lists.get_mut(w.kind.list_index()) {
                    *list = true;
                }
            }
            for (list, wanted) in lists.into_iter().enumerate() {
                if !wanted {
                    continue;
                }
                if !batch.is_empty() && batch.len_with(path) + REQUEST_HEADER_LEN > max {
                    send(&batch);
                    batch.clear();
                }
                batch.push(list, path);
            }
        }
        if !batch.is_empty() {
            send(&batch);
        }
    }
}

/// Returns the nodes above `path`, starting with its parent.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(path::parent(path), |path| path::parent(path))
}

/// The size of the header before the body of a request: xid and opcode.
const REQUEST_HEADER_LEN: usize = 8;

#[cfg(test)]
mod tests;
