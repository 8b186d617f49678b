//! The table of watches.
//!
//! When the connection is lost, the table keeps all watches, and [`Watches::batches`] sets them
//! again on the next connection. The server then reports the events that the one-shot watches have
//! missed. When the session ends, each watch gets its last event.
//!
//! The table maps paths to watchers and belongs to the IO thread. A watcher is added by the reply
//! that set its watch on the server, and removed by its event, with its handle, or with the
//! session. The table also knows which watches the *server* has ([`entry`]), since servers before
//! 3.9 confuse the watches of one path. [`Watches::before_send`] handles the consequences for
//! requests, and [`Watches::interpret`] the consequences for events. No other code needs to know
//! about them.
//!
//! * `removeWatches` for one kind may remove another kind too. A watch is therefore removed on the
//!   server only if that cannot affect the remaining ones. Otherwise it stays, its events are
//!   ignored, and it is removed with the last watcher of the path ([`PathEntry::stale`]).
//! * While a request that sets a watch on a path is in flight, no watch on that path is removed:
//!   the removal would reach the server after the request ([`PathEntry::arming`]).

mod entry;
pub(super) mod id;
pub(super) mod kind;
mod small_list;

use std::collections::HashMap;
use std::sync::Arc;

use entry::{Modes, PathEntry, SendAs, Watcher};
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
pub(crate) enum Disarm {
    Nothing,
    /// The server lacks watches. Only a new connection sets them again.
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
    persistent: usize,
    /// The number of recursive watchers. If it is 0, events need not check the parents of their
    /// path.
    recursive: usize,
}

impl WatcherCounts {
    fn add(&mut self, kind: WatchKind) {
        self.all += 1;
        self.persistent += usize::from(!kind.is_one_shot());
        self.recursive += usize::from(kind == WatchKind::Recursive);
    }

    fn remove(&mut self, kind: WatchKind) {
        self.all -= 1;
        self.persistent -= usize::from(!kind.is_one_shot());
        self.recursive -= usize::from(kind == WatchKind::Recursive);
    }
}

/// The table. `W` is an opaque token that is returned with each event.
#[derive(Debug)]
pub(crate) struct Watches<W> {
    entries: HashMap<Arc<str>, PathEntry<W>>,
    count: WatcherCounts,
    /// The path and transaction of a `ChildrenChanged` that was reported before the server sent it.
    implied: Option<(Arc<str>, Option<i64>)>,
}

impl<W> Watches<W> {
    pub(crate) fn new() -> Self {
        Self { entries: HashMap::new(), count: WatcherCounts::default(), implied: None }
    }

    /// Returns the number of watchers.
    pub(crate) fn len(&self) -> usize {
        self.count.all
    }

    /// Adapts a request that changes watches to the watches that the server has, right before it is
    /// sent.
    pub(crate) fn before_send(&mut self, change: &Change<W>, request: &mut Vec<u8>) {
        match change {
            Change::Arm(Arming { path, kind, .. }) => match self.arming(path, *kind) {
                SendAs::Unchanged => {}
                // The watch flag is the last byte of the reads that have one.
                SendAs::WithoutWatch => request.last_mut().into_iter().for_each(|flag| *flag = 0),
                SendAs::WithRecursive => {
                    let mut both = SetWatches::new();
                    both.push(WatchKind::Persistent.list(), path);
                    both.push(WatchKind::Recursive.list(), path);
                    request.clear();
                    frame::append_request(request, OpCode::SetWatches2, |out| both.encode(out, 0));
                }
            },
            Change::Remove { path, watcher_type } => {
                let entry = self.entries.get_mut(path);
                if entry.is_some_and(|entry| entry.removing(*watcher_type)) {
                    frame::set_op(request, OpCode::CheckWatches);
                }
            }
        }
    }

    /// Records that the connection was lost before the reply to a request.
    pub(crate) fn on_change_lost(&mut self, change: &Change<W>) {
        match change {
            Change::Arm(Arming { path, kind, .. }) => _ = self.on_arm_failed(path, *kind),
            Change::Remove { .. } => {}
        }
    }

    /// Undoes what [`before_send`](Self::before_send) has adapted in a request that was not sent.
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

    fn arming(&mut self, path: &Arc<str>, kind: WatchKind) -> SendAs {
        self.entries.entry(path.clone()).or_default().arming(kind)
    }

    /// Adds a watcher after the reply that set its watch. From here on it gets events.
    pub(crate) fn armed(&mut self, path: &Arc<str>, kind: WatchKind, id: WatchId, sink: W) {
        self.count.add(kind);
        let entry = self.entries.entry(path.clone()).or_default();
        entry.armed(kind);
        entry.watchers.push(Watcher { id, kind, sink });
    }

    /// Records that a request failed and set no watch. The server may now have an unneeded watch on
    /// `path`, whose handle was dropped while this request was in flight, or may lack a watch.
    /// Returns how to repair that.
    pub(crate) fn on_arm_failed(&mut self, path: &str, kind: WatchKind) -> Disarm {
        let Some(entry) = self.entries.get_mut(path) else { return Disarm::Nothing };
        if entry.refused(kind) {
            return Disarm::Reconnect;
        }
        self.drop_unused(path)
    }

    fn drop_unused(&mut self, path: &str) -> Disarm {
        match self.entries.get(path) {
            Some(entry) if entry.is_unused() => {
                let stale = entry.stale;
                self.entries.remove(path);
                if stale { Disarm::Remove(WatcherType::Any) } else { Disarm::Nothing }
            }
            _ => Disarm::Nothing,
        }
    }

    /// Removes a watcher, and returns it with what must be done on the server.
    pub(crate) fn remove(&mut self, path: &str, id: WatchId) -> Option<(W, Disarm)> {
        let entry = self.entries.get_mut(path)?;
        let removed = entry.watchers.remove(id.0)?;
        let kind = removed.kind;
        self.count.remove(kind);
        let is_still_needed =
            entry.any(|k| k == kind || (k != WatchKind::Child && kind.shares_table(k)));
        let persistent = entry.requested.any();
        let disarm = if entry.arming > 0 {
            entry.stale = true;
            Disarm::Nothing
        } else if entry.is_unused() {
            let any = entry.stale || persistent;
            self.entries.remove(path);
            Disarm::Remove(if any { WatcherType::Any } else { kind.watcher_type() })
        } else if is_still_needed || (kind.is_one_shot() && persistent) {
            Disarm::Nothing
        } else if kind.is_one_shot() && !entry.stale {
            Disarm::Remove(kind.watcher_type())
        } else {
            entry.stale = true;
            Disarm::Nothing
        };
        Some((removed.sink, disarm))
    }

    /// Removes the watchers of a `WatcherType` from `path`, after the server has removed them or
    /// confirmed that they exist. Returns whether the server now has a watch that is not needed.
    pub(crate) fn removed(
        &mut self,
        path: &str,
        watcher_type: WatcherType,
        removed: impl FnMut(&Arc<str>, WatchId, W),
    ) -> Disarm {
        let Some(entry) = self.entries.get_mut(path) else { return Disarm::Nothing };
        if watcher_type == WatcherType::Any {
            entry.confirmed = Modes::NONE;
        }
        match self.take_entry(path, |kind| kind.is_of_type(watcher_type), removed) {
            Some(entry) if entry.stale => Disarm::Remove(WatcherType::Any),
            _ => Disarm::Nothing,
        }
    }

    /// Records that the server refused to remove watches from `path`, for example because it is
    /// overloaded.
    pub(crate) fn on_remove_refused(&mut self, path: &str) {
        if let Some(entry) = self.entries.get_mut(path) {
            entry.on_remove_refused();
        }
    }

    /// Removes the watchers on `path` that are `wanted`, without a request to the server.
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

    /// Like [`take`](Self::take), and returns the entry if it is no longer needed.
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
    /// `ChildrenChanged` of the parent that it implies. Returns nothing if the event was already
    /// reported as implied by the previous event.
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
        let reported = self.implied.take();
        if event == EventKind::ChildrenChanged
            && reported.is_some_and(|(of, at)| &*of == path && at == zxid && zxid.is_some())
        {
            return [None, None];
        }
        [Some((event, path)), self.implied(event, path, zxid)]
    }

    fn implied<'a>(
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
        self.implied = Some((key.clone(), zxid));
        Some((EventKind::ChildrenChanged, parent))
    }

    /// Calls `notify(id, sink, path, is_last)` for each watcher that the event concerns, and
    /// removes the one-shot watchers. Returns whether the server now has a watch on `path` that is
    /// not needed.
    pub(crate) fn fire(
        &mut self,
        event: EventKind,
        path: &str,
        mut notify: impl FnMut(WatchId, W, &Arc<str>, bool),
    ) -> Disarm
    where
        W: Clone,
    {
        let mut disarm = Disarm::Nothing;
        // The path that the watchers get. It is shared with the table if the table has an entry.
        let mut name = None;
        // Most events concern a single one-shot watch, and end it. So remove the entry with one
        // lookup; the next read of the path adds a new entry. Only if there are persistent watches,
        // check the entry first.
        let ends_one_shot = self.count.persistent == 0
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
                } else if entry.stale {
                    disarm = Disarm::Remove(WatcherType::Any);
                }
            }
        } else if let Some((key, entry)) = self.entries.get_key_value(path) {
            for w in entry.watchers.iter().filter(|w| w.kind.receives(event, true)) {
                notify(w.id, w.sink.clone(), key, false);
            }
            name = Some(key.clone());
        }
        if self.count.recursive > 0 {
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
        disarm
    }

    /// Visits every persistent watcher, since they may have missed events during a reconnect.
    pub(crate) fn each_persistent(&self, mut visit: impl FnMut(&Arc<str>, WatchId, &W)) {
        if self.count.persistent == 0 {
            return;
        }
        for (path, entry) in &self.entries {
            for w in entry.watchers.iter().filter(|w| !w.kind.is_one_shot()) {
                visit(path, w.id, &w.sink);
            }
        }
    }

    /// Visits each path with one-shot watches on its data and on its children, whose deletion is
    /// replayed for both. Only persistent watches notice that.
    pub(crate) fn each_replayed_twice(&self, visit: impl FnMut(&Arc<str>)) {
        if self.count.persistent == 0 {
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
    /// has at most `max` bytes, unless it contains a single path.
    ///
    /// The server closes the connection if a frame exceeds its `jute.maxbuffer`. With a single
    /// request for all watches, a client with many watches could never reconnect.
    ///
    /// The paths are sent in the order in which they were first watched, which is probably their
    /// order in the server's memory. In the order of the table's hashes, the server needs 50 %
    /// longer for 100,000 paths.
    pub(crate) fn batches(&mut self, max: usize, mut send: impl FnMut(&SetWatches)) {
        let mut batch = SetWatches::new();
        self.entries.values_mut().for_each(PathEntry::renew);
        // The new server may be behind. Its replies are then older than the event, and the event
        // must be reported again.
        self.implied = None;
        let mut entries: Vec<_> = self
            .entries
            .iter()
            .filter_map(|(path, entry)| Some((entry.watchers.iter().next()?.id, path, entry)))
            .collect();
        entries.sort_unstable_by_key(|(id, ..)| *id);
        for (_, path, entry) in entries {
            let mut lists = [false; 5];
            for w in entry.watchers.iter() {
                if let Some(list) = lists.get_mut(w.kind.list()) {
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
