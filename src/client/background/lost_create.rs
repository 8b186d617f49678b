//! Which nodes a create without a reply may have left behind.
//!
//! Such a create can be applied after the client has searched for its node in vain. It may have
//! waited in a stalled follower, together with a handshake that gives the session back to that
//! follower. Behind a load balancer the client cannot avoid that, so it searches once more, later.

use std::time::Duration;

use crate::io::handoff::primitives::Instant;

/// A create of a uniquely named node, whose outcome is unknown.
#[derive(Debug)]
pub(crate) struct LostCreate {
    pub(crate) parent: String,
    /// The unique start of the name.
    pub(crate) prefix: String,
    /// The name of the node that a later attempt has created for the caller.
    pub(crate) kept: Option<String>,
    /// The number of the connection of the first attempt.
    pub(crate) connection: u64,
    /// The time after which the create can no longer arrive; `None` before the first search.
    pub(crate) arrives_by: Option<Instant>,
}

impl LostCreate {
    /// Whether this child of the parent is a node of the create that nobody uses.
    pub(crate) fn has_made(&self, name: &str) -> bool {
        name.starts_with(&self.prefix) && self.kept.as_deref() != Some(name)
    }
}

/// The leader drops a stalled follower after `syncLimit`, usually 10 s.
pub(crate) const MAX_STALL: Duration = Duration::from_secs(20);
