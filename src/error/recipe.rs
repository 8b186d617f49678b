//! The reasons why recipes give up.

#[cfg(doc)]
use crate::error::Error;

/// Why a recipe, such as a lock or a queue, gave up. `Error::recipe` extracts it from an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecipeError {
    /// A recipe's `cancel` or a [token](crate::Client::with_cancellation) has ended the call.
    #[doc(alias("CancelledError"))]
    #[error("cancelled")]
    Cancelled,
    /// The wait timed out although the server was reachable: another client holds the lock, the
    /// queue is empty, the barrier is closed, other callers win every race. If the connection was
    /// the problem, the error is [`Error::Timeout`].
    #[doc(alias("LockTimeout"))]
    #[error("timed out waiting for {awaited}")]
    #[non_exhaustive]
    TimedOut {
        /// What the recipe was waiting for, in words: `the lock`.
        awaited: &'static str,
    },
    /// The semaphore's node stores a different number of leases than this handle was created with.
    #[error(
        "the semaphore has {stored} leases; this handle was created with {own}. A program can use \
         the stored maximum with `follow_max`, and then change it with `set_max`"
    )]
    #[non_exhaustive]
    LimitMismatch {
        /// The number stored on the semaphore's node.
        stored: i64,
        /// The number that this handle was created with.
        own: u32,
    },
    /// 2^31 nodes were created under the recipe's node, so the sequence numbers of new nodes no
    /// longer show their order. The recipe could not re-create its node, because the node still has
    /// children or a permission is missing. Re-creating needs CREATE and DELETE on the node's
    /// parent, and also ADMIN on the node if its ACL has `digest` entries. Stop all users of the
    /// node. Then move them to a new path, or re-create the node with the same ACL and [leave it
    /// empty for a while](crate::guide::ensemble_limits#a-parent-that-is-created-again).
    #[error("the sequence numbers of the parent node are exhausted")]
    SequenceExhausted,
    /// The lock, lease or item is no longer held: it was released, or its session has expired.
    #[error("no longer held")]
    NotHeld,
    /// The result would exceed the range of the node's number format. Nothing was written.
    #[error("the value would be out of range")]
    Overflow,
    /// The caller's check rejected the node's value.
    #[error("the node's value was rejected: {reason}")]
    #[non_exhaustive]
    Refused {
        /// The reason that the check returned.
        reason: Box<str>,
    },
    /// The node's data is not in the format that this recipe writes.
    #[error("the node's data is not in this recipe's format")]
    Unreadable,
    /// The listener of a leading [`Latch`](crate::recipes::Latch) has panicked or stepped down.
    #[error("the leader's work failed: {reason}")]
    #[non_exhaustive]
    WorkFailed {
        /// The reason that the listener gave, or `the listener panicked`.
        reason: Box<str>,
    },
    /// The path of a queue or of [`Shards`](crate::recipes::Shards) is protected, but this client may
    /// not read its ACL or the digests in it. A new node would therefore be open; see [protected
    /// queues](crate::recipes::queue#protected-queues).
    #[error(
        "the path is protected, but this client cannot see its ACL; use credentials with ADMIN, \
         or name the ACL with `acl`, listing all its accounts"
    )]
    HiddenAcl,
}
