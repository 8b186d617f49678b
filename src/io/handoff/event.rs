//! The tasks of the event thread, and the callbacks in them.

use crate::io::handoff::primitives::Instant;
use crate::session::Outcome;
use crate::session::event::WatchedEvent;
use crate::session::state::SessionState;
use crate::session::watches::WatchId;
use crossbeam_channel::Sender;

/// The callback of a watch.
pub(crate) type WatchCallback = Box<dyn FnMut(WatchedEvent) + Send>;

/// A state listener. It gets the values of [`Event::State`].
pub(crate) type StateCallback = Box<dyn FnMut(SessionState) + Send>;

/// The tasks of the event thread.
pub(crate) enum Event {
    /// Register a watch's callback. A caller sends this before the request that sets the watch.
    Watch(WatchId, WatchCallback),
    Fire {
        id: WatchId,
        event: WatchedEvent,
        last: bool,
    },
    /// Call a callback that is not registered, such as a shared watcher.
    FireShared(Box<dyn FnOnce() + Send>),
    Forget(WatchId),
    Complete {
        run: Box<dyn Callback>,
        outcome: Outcome,
    },
    Listen(ListenerId, StateCallback),
    Unlisten(ListenerId),
    State(SessionState),
    /// Call this every few seconds, until it returns false.
    Repeat(Box<dyn FnMut() -> bool + Send>),
    /// A warning from a background request, logged on the event thread.
    Warn(String),
    /// The last event: the event thread ends.
    Last,
}

/// The id of a state listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ListenerId(pub(crate) u64);

impl std::fmt::Debug for Event {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = match self {
            Self::Watch(..) => "Watch",
            Self::Fire { .. } => "Fire",
            Self::FireShared(..) => "FireShared",
            Self::Forget(..) => "Forget",
            Self::Complete { .. } => "Complete",
            Self::Listen(..) => "Listen",
            Self::Unlisten(..) => "Unlisten",
            Self::State(..) => "State",
            Self::Repeat(..) => "Repeat",
            Self::Warn(..) => "Warn",
            Self::Last => "Last",
        };
        f.write_str(name)
    }
}

/// A callback that waits for an outcome.
pub(crate) trait Callback: Send {
    /// Returns the call's deadline. The IO thread enforces it, because no thread waits for a
    /// callback.
    fn deadline(&self) -> Option<Instant>;

    /// Returns the queue of the event thread, if the callback runs there.
    fn events(&self) -> Option<&Sender<Event>>;

    /// Calls the callback, on the event thread or on the IO thread.
    fn run(self: Box<Self>, outcome: Outcome);
}

impl std::fmt::Debug for dyn Callback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Callback").field("deadline", &self.deadline()).finish_non_exhaustive()
    }
}
