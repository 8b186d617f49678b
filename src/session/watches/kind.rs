//! The kinds of watches, and how the server stores them.

use crate::proto::event::EventKind;
use crate::proto::watcher_type::WatcherType;

/// The kind of a watch, as the client must remember it for a reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchKind {
    /// One-shot, on a node that exists.
    Data,
    /// One-shot, on a node that does not exist.
    Exist,
    /// One-shot, on the children.
    Child,
    /// Persistent, on the node and the names of its children.
    Persistent,
    /// Persistent, on the node and everything below it.
    Recursive,
}

impl WatchKind {
    pub(crate) fn is_one_shot(self) -> bool {
        matches!(self, Self::Data | Self::Exist | Self::Child)
    }

    /// Returns the index of this kind's list of paths in a SetWatches2 request.
    pub(super) fn list_index(self) -> usize {
        match self {
            Self::Data => 0,
            Self::Exist => 1,
            Self::Child => 2,
            Self::Persistent => 3,
            Self::Recursive => 4,
        }
    }

    /// Whether `event`, on the watched path itself, ends a one-shot watch.
    pub(super) fn is_ended_by(self, event: EventKind) -> bool {
        self.is_one_shot() && self.receives(event, true)
    }

    pub(super) fn receives(self, event: EventKind, same_path: bool) -> bool {
        match self {
            Self::Data | Self::Exist => {
                same_path
                    && matches!(
                        event,
                        EventKind::Created | EventKind::Deleted | EventKind::DataChanged
                    )
            }
            Self::Child => {
                same_path && matches!(event, EventKind::Deleted | EventKind::ChildrenChanged)
            }
            Self::Persistent => same_path && event != EventKind::Resync,
            // A recursive watch reports children through their own events, never through
            // ChildrenChanged.
            Self::Recursive => !matches!(event, EventKind::ChildrenChanged | EventKind::Resync),
        }
    }

    /// Whether the server stores `self` and `other` in one table, as it does for data and exist
    /// watches.
    pub(super) fn shares_table(self, other: Self) -> bool {
        matches!(self, Self::Data | Self::Exist) && matches!(other, Self::Data | Self::Exist)
    }

    /// Whether the server's `WatcherType` includes this kind.
    pub(crate) fn is_of_type(self, watcher_type: WatcherType) -> bool {
        match watcher_type {
            WatcherType::Children => self == Self::Child,
            WatcherType::Data => matches!(self, Self::Data | Self::Exist),
            WatcherType::Any => true,
            WatcherType::Persistent => self == Self::Persistent,
            WatcherType::Recursive => self == Self::Recursive,
        }
    }

    pub(super) fn watcher_type(self) -> WatcherType {
        match self {
            Self::Child => WatcherType::Children,
            Self::Data | Self::Exist => WatcherType::Data,
            Self::Persistent | Self::Recursive => WatcherType::Any,
        }
    }
}
