//! The types of watches that removeWatches and checkWatches select.

/// The type of watches to remove or to check.
///
/// [`Persistent`](Self::Persistent) and [`Recursive`](Self::Recursive) require ZooKeeper 3.9.
/// Source: `Watcher.WatcherType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum WatcherType {
    /// One-shot watches on children.
    Children,
    /// One-shot watches on data and existence.
    Data,
    /// All watches.
    Any,
    /// Watches set with [`WatchMode::Persistent`](crate::WatchMode::Persistent).
    Persistent,
    /// Watches set with [`WatchMode::Recursive`](crate::WatchMode::Recursive).
    Recursive,
}

impl WatcherType {
    pub(crate) fn raw(self) -> i32 {
        match self {
            Self::Children => 1,
            Self::Data => 2,
            Self::Any => 3,
            Self::Persistent => 4,
            Self::Recursive => 5,
        }
    }
}
