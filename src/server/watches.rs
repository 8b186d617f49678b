//! The watches that the connections of one member have set.
//!
//! Apache's server has one table for data watches and one for child watches. A persistent watch is
//! in both tables. Before 3.9, a recursive watch is in both too. This module keeps one bit mask for
//! each connection and path, with a group of bits for each table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::settings::Release;
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::event::WatcherEvent;
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::header::{ReplyHeader, XID_NOTIFICATION};
use crate::proto::jute::Writer;

/// Identifies a client's connection. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// What a watch at the server waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum WatchKind {
    /// The next create, write or delete of the node. `exists` and `getData` set it.
    Data,
    /// The next change of its children, or its delete.
    Children,
    /// Every change of the node and of its list of children.
    Persistent,
    /// Every create, write and delete at or below the path.
    Recursive,
}

/// The discriminants are the numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeEventKind {
    Created = 1,
    Deleted = 2,
    DataChanged = 3,
    ChildrenChanged = 4,
}

/// A change to a node, which may trigger watches.
#[derive(Debug)]
pub(super) struct NodeEvent {
    pub(super) event: NodeEventKind,
    pub(super) path: String,
    /// The node's ACL. Only clients that may read the node get the event.
    pub(super) acl: Arc<[Acl]>,
}

#[derive(Debug, Default)]
pub(super) struct WatchTable {
    by_path: BTreeMap<Arc<str>, BTreeMap<ConnectionId, ModeMask>>,
    by_connection: BTreeMap<ConnectionId, BTreeSet<Arc<str>>>,
    /// The number of recursive watches. While it is 0, `fire` skips the ancestors of a path.
    recursive_count: usize,
}

type ModeMask = u8;
const DATA: ModeMask = 1;
const PERSISTENT_DATA: ModeMask = 2;
const RECURSIVE: ModeMask = 4;
const CHILDREN: ModeMask = 8;
const PERSISTENT_CHILDREN: ModeMask = 16;
const RECURSIVE_CHILDREN: ModeMask = 32;
const ANY_RECURSIVE: ModeMask = RECURSIVE | RECURSIVE_CHILDREN;
const DATA_TABLE: ModeMask = DATA | PERSISTENT_DATA | RECURSIVE;
const CHILD_TABLE: ModeMask = CHILDREN | PERSISTENT_CHILDREN | RECURSIVE_CHILDREN;
const ALL_MODES: ModeMask = DATA_TABLE | CHILD_TABLE;

impl WatchKind {
    fn modes(self) -> ModeMask {
        match self {
            Self::Data => DATA,
            Self::Children => CHILDREN,
            Self::Persistent => PERSISTENT_DATA | PERSISTENT_CHILDREN,
            Self::Recursive => ANY_RECURSIVE,
        }
    }
}

impl NodeEventKind {
    pub(super) fn event_frame(self, path: &str, zxid: i64) -> Vec<u8> {
        const CONNECTED: i32 = 3;
        let mut out = Vec::with_capacity(32 + path.len());
        let start = begin_frame(&mut out);
        let mut w = Writer::new(&mut out);
        ReplyHeader { xid: XID_NOTIFICATION, zxid, err: 0 }.encode(&mut w);
        WatcherEvent { kind: self as i32, state: CONNECTED, path: path.into() }.encode(&mut w);
        end_frame(&mut out, start);
        out
    }
}

impl WatchTable {
    pub(super) fn add(&mut self, id: ConnectionId, path: &str, kind: WatchKind, release: Release) {
        // Before 3.9, a table has one mode for each connection and path.
        let (replaced, added) = match kind {
            _ if release >= Release::V3_9 => (0, kind.modes() & !RECURSIVE_CHILDREN),
            WatchKind::Data => (DATA_TABLE, DATA),
            WatchKind::Children => (CHILD_TABLE, CHILDREN),
            WatchKind::Persistent | WatchKind::Recursive => (ALL_MODES, kind.modes()),
        };
        self.set_modes(id, path, self.modes_of(id, path) & !replaced | added);
    }

    /// Answers `checkWatches`. `watcher_type` is the number in the request.
    pub(super) fn check(
        &self,
        id: ConnectionId,
        path: &str,
        watcher_type: i32,
        release: Release,
    ) -> Result<(), Code> {
        let wanted = modes_of_watcher_type(watcher_type, release)?;
        let present = if release >= Release::V3_9 {
            self.modes_of(id, path)
        } else if path.is_empty() {
            0
        } else {
            // Older servers do not check which connection owns the watch. If a table has recursive
            // watches but no watch on the path, those servers search the path's ancestors. That
            // search fails for a relative path.
            let present = self.watchers(path).fold(0, |all, (_, modes)| all | modes);
            let searches_ancestors = |table: ModeMask| {
                let has_recursive = || self.entries().any(|it| it.2 & table & ANY_RECURSIVE != 0);
                wanted & table != 0 && present & table == 0 && has_recursive()
            };
            let fails = || {
                !path.contains('/')
                    || searches_ancestors(DATA_TABLE)
                    || searches_ancestors(CHILD_TABLE)
            };
            if !path.starts_with('/') && fails() {
                return Err(Code::MarshallingError);
            }
            present
        };
        if present & wanted == 0 { Err(Code::NoWatcher) } else { Ok(()) }
    }

    /// Answers `removeWatches`. `watcher_type` is the number in the request.
    pub(super) fn remove(
        &mut self,
        id: ConnectionId,
        path: &str,
        watcher_type: i32,
        release: Release,
    ) -> Result<(), Code> {
        let wanted = modes_of_watcher_type(watcher_type, release)?;
        let present = self.modes_of(id, path);
        self.set_modes(id, path, present & !wanted);
        if present & wanted == 0 { Err(Code::NoWatcher) } else { Ok(()) }
    }

    pub(super) fn remove_connection(&mut self, id: ConnectionId) {
        for path in self.by_connection.remove(&id).unwrap_or_default() {
            self.set_modes(id, &path, 0);
        }
    }

    /// Removes the one-time watches that fire, and returns the connections that get the event.
    pub(super) fn fire(&mut self, event: NodeEventKind, path: &str) -> BTreeSet<ConnectionId> {
        let tables = match event {
            NodeEventKind::Created | NodeEventKind::DataChanged => DATA_TABLE,
            NodeEventKind::ChildrenChanged => CHILDREN | PERSISTENT_CHILDREN,
            NodeEventKind::Deleted => ALL_MODES,
        };
        let mut fired: BTreeSet<_> = self.matching_connections(path, tables).collect();
        for &id in &fired {
            self.set_modes(id, path, self.modes_of(id, path) & !(tables & (DATA | CHILDREN)));
        }
        if self.recursive_count > 0 && event != NodeEventKind::ChildrenChanged {
            for ancestor in std::iter::successors(path::parent(path), |path| path::parent(path)) {
                fired.extend(self.matching_connections(ancestor, tables & ANY_RECURSIVE));
            }
        }
        fired
    }

    /// Whether the connection has a one-time watch on the node's children.
    pub(super) fn has_child_watch(&self, id: ConnectionId, path: &str) -> bool {
        self.modes_of(id, path) & CHILDREN != 0
    }

    /// How many paths the connection watches.
    pub(super) fn watched_path_count(&self, id: ConnectionId) -> usize {
        self.by_connection.get(&id).map_or(0, BTreeSet::len)
    }

    pub(super) fn all_watches(&self) -> impl Iterator<Item = (&str, ConnectionId, WatchKind)> {
        use WatchKind::*;
        self.entries().flat_map(|(path, id, modes)| {
            let kinds = [Data, Children, Persistent, Recursive].into_iter();
            kinds.filter(move |kind| modes & kind.modes() != 0).map(move |kind| (path, id, kind))
        })
    }

    /// Returns the watches that Apache's server keeps in its data table. `wchs`, `wchc` and `wchp`
    /// show only these watches.
    pub(super) fn data_table_entries(&self) -> impl Iterator<Item = (&str, ConnectionId)> {
        let entries = self.entries().filter(|(_, _, modes)| modes & DATA_TABLE != 0);
        entries.map(|(path, id, _)| (path, id))
    }

    /// Returns the number of entries in the data table plus the number in the child table.
    pub(super) fn len(&self) -> usize {
        let children = self.entries().filter(|(_, _, modes)| modes & CHILD_TABLE != 0);
        self.data_table_entries().count() + children.count()
    }

    fn entries(&self) -> impl Iterator<Item = (&str, ConnectionId, ModeMask)> {
        self.by_path.iter().flat_map(|(path, watchers)| {
            watchers.iter().map(move |(id, modes)| (&**path, *id, *modes))
        })
    }

    fn watchers(&self, path: &str) -> impl Iterator<Item = (&ConnectionId, &ModeMask)> {
        self.by_path.get(path).into_iter().flatten()
    }

    fn matching_connections(
        &self,
        path: &str,
        wanted: ModeMask,
    ) -> impl Iterator<Item = ConnectionId> {
        self.watchers(path).filter(move |(_, modes)| *modes & wanted != 0).map(|(id, _)| *id)
    }

    fn modes_of(&self, id: ConnectionId, path: &str) -> ModeMask {
        self.by_path.get(path).and_then(|watchers| watchers.get(&id)).copied().unwrap_or(0)
    }

    /// Sets a connection's watch modes on a path; 0 removes them. All changes go through this
    /// function, so that `by_path` and `by_connection` stay consistent.
    fn set_modes(&mut self, id: ConnectionId, path: &str, modes: ModeMask) {
        self.recursive_count += usize::from(modes & ANY_RECURSIVE != 0);
        self.recursive_count -= usize::from(self.modes_of(id, path) & ANY_RECURSIVE != 0);
        if modes != 0 {
            let known = self.by_path.get_key_value(path);
            let path = known.map_or_else(|| path.into(), |(path, _)| Arc::clone(path));
            self.by_connection.entry(id).or_default().insert(Arc::clone(&path));
            self.by_path.entry(path).or_default().insert(id, modes);
        } else if let Some(watchers) = self.by_path.get_mut(path) {
            watchers.remove(&id);
            if watchers.is_empty() {
                self.by_path.remove(path);
            }
            if let Some(paths) = self.by_connection.get_mut(&id) {
                paths.remove(path);
            }
        }
    }
}

fn modes_of_watcher_type(watcher_type: i32, release: Release) -> Result<ModeMask, Code> {
    match (watcher_type, release >= Release::V3_9) {
        (1, true) => Ok(CHILDREN),
        (1, false) => Ok(CHILD_TABLE),
        (2, true) => Ok(DATA),
        (2, false) => Ok(DATA_TABLE),
        (3, _) => Ok(ALL_MODES),
        (4, true) => Ok(WatchKind::Persistent.modes()),
        (5, true) => Ok(RECURSIVE),
        _ => Err(Code::MarshallingError),
    }
}
