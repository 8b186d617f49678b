//! The requests that callers pass to the session.

use std::sync::Arc;

use crate::proto::buffer::Buffer;
use crate::proto::opcode::OpCode;
use crate::proto::watcher_type::WatcherType;
use crate::session::watches::id::WatchId;
use crate::session::watches::kind::WatchKind;

/// A request to be sent, or a batch of requests. `T` is returned with the outcome, and `W` with the
/// events of its watch.
#[derive(Debug)]
pub(crate) struct Request<T, W> {
    /// The encoded frames: length, xid, opcode and body of each. The xids are filled in when they
    /// are sent.
    pub(crate) frame: Buffer,
    /// The number of frames. If there are several, all have the same opcode, and none has a
    /// `change`.
    pub(crate) count: u32,
    pub(crate) op: OpCode,
    pub(crate) change: Option<Box<Change<W>>>,
    pub(crate) token: T,
}

/// What a request changes in the watch table, once it has been answered.
#[derive(Debug)]
pub(crate) enum Change<W> {
    Arm(Arming<W>),
    /// Removes every watch of a `WatcherType` from the path.
    Remove {
        path: Arc<str>,
        watcher_type: WatcherType,
    },
}

/// The watch that a request sets.
#[derive(Debug)]
pub(crate) struct Arming<W> {
    pub(crate) path: Arc<str>,
    /// An `exists` request has `Data` here. If the node is missing, the reply turns that into
    /// `Exist`.
    pub(crate) kind: WatchKind,
    pub(crate) id: WatchId,
    pub(crate) sink: W,
}
