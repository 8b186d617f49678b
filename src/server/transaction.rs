//! The entries of the transaction log.

use std::sync::Arc;
use std::time::Duration;

use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::secret::Secret;

/// The kind of a node, which decides when the server deletes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NodeKind {
    /// Only a client deletes the node.
    Persistent,
    /// The node is deleted when the session with this id ends.
    Ephemeral(i64),
    /// A sweep deletes the node once it has had children and has none left.
    Container,
    /// A sweep deletes the node once it has no children and has not been written for this long.
    Ttl(Duration),
}

/// A write that the leader has ordered.
///
/// A rejected write also uses up a zxid, as it does on Apache's server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// Its position in the log. The upper 32 bits are the epoch of the leader.
    pub zxid: i64,
    /// When the leader ordered it, in milliseconds since 1970.
    pub time_ms: i64,
    /// The session that it belongs to, or 0 if the server acted by itself.
    pub session: i64,
    /// The number that the client gave to the request, or 0.
    pub xid: i32,
    /// The operation of the request, as on the wire. -10 opens a session, -11 ends a session, 20 is
    /// the delete of a sweep, and 0 sets a sequence counter.
    pub opcode: i32,
    /// [`Code::Ok`], or why the write was rejected.
    pub code: Code,
    /// What it changed, in order. A rejected write changes nothing.
    pub changes: Vec<Change>,
}

/// One step of a [`Transaction`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A node was created.
    Create {
        /// The node's path, including the number of a sequential node.
        path: String,
        /// The data. `None` is null, which differs from empty.
        data: Option<Arc<[u8]>>,
        /// The ACL, with entries of the scheme `auth` expanded.
        acl: Arc<[Acl]>,
        /// The node's kind.
        kind: NodeKind,
    },
    /// A node was deleted.
    Delete {
        /// The node's path.
        path: String,
    },
    /// The data of a node was written.
    SetData {
        /// The node's path.
        path: String,
        /// The data. `None` is null, which differs from empty.
        data: Option<Arc<[u8]>>,
    },
    /// The ACL of a node was written.
    SetAcl {
        /// The node's path.
        path: String,
        /// The ACL, with entries of the scheme `auth` expanded.
        acl: Arc<[Acl]>,
    },
    /// A test set the counter for the sequential children of a node.
    SetSequence {
        /// The parent.
        path: String,
        /// The number of the next child.
        next: i32,
    },
    /// A session began.
    OpenSession {
        /// The session's id.
        id: i64,
        /// The timeout that the server granted.
        timeout: Duration,
        /// The password that a client needs to resume the session.
        password: Secret,
    },
    /// A session was closed or expired. The deletes of its ephemeral nodes come before this.
    CloseSession {
        /// The session's id.
        id: i64,
    },
}
