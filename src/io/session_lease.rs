//! The time during which a session is certainly valid. Other threads can wait for its end.
//!
//! Everything that depends on a session shares one [`SessionLease`]. The IO thread ends the lease
//! when a server reports that the session has expired, when the client closes, or when the session
//! *may* have expired: no request sent within the last session timeout was answered. The local
//! clock decides this last case, without a server. The lease then ends a [`margin`] before the
//! timeout, and therefore before a server can give the session's locks to another client.
//!
//! A follower that is cut off from its leader keeps answering reads and pings until it notices
//! (`syncLimit` ticks), while the leader expires the session. So while the lease is in use, only
//! replies that come from the leader extend it, and the heartbeat is a `sync`. A leader that is cut
//! off answers a `sync` too. Such a leader steps down at most one tick after its followers stop
//! waiting for it, and the next leader restarts each session's timeout. The margin covers that tick
//! if the session timeout is at least four ticks.
//!
//! An ended lease never becomes valid again. If the session turns out to have survived, it gets a
//! new lease, and everything that depended on the old lease remains lost.
//!
//! [`margin`]: crate::session::timing::margin

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use crate::io::handoff::waiters::{Waiters, sleep};

/// Why a session, or a guard that belongs to it, can no longer be relied on.
///
/// Whatever the reason, stop the work that depended on it, since another client may take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum Loss {
    /// The client was closed.
    #[error("the client was closed")]
    Closed,
    /// A server reported that the session has expired, or the connection to ClickHouse Keeper was
    /// lost.
    #[error("the session expired")]
    Expired,
    /// The process was forked. The session belongs to the parent process.
    #[error("the process was forked, and the session belongs to its parent")]
    Forked,
    /// No server has confirmed the session for its timeout, minus a margin: none replied, or the
    /// one that did was cut off from the leader. The servers may have expired the session, and this
    /// client cannot know. If the session survives, a [lost guard](crate::recipes::lock::Hold#a-lost-guard)
    /// can block others.
    ///
    /// An overloaded server that [throttles](crate::ClientBuilder::sync_heartbeats) each heartbeat
    /// causes this loss too. Then the log and [`Health::last_failure`](crate::Health::last_failure)
    /// name that cause.
    #[error("no server replied within the session timeout")]
    Silence,
    /// The guard's node is gone: somebody has deleted it, or the servers have lost it. The end of
    /// the session can be the cause too, because a server can report the deletion before that end.
    /// Another client may be the holder already. Only guards report this.
    #[error("the holder's node was deleted")]
    NodeDeleted,
    /// The [`Latch`](crate::recipes::Latch) of this leadership was closed or dropped. The latch
    /// resigns when its listener returns. Until then, this loss does not pass the leadership to
    /// another candidate.
    #[error("the latch was closed")]
    LatchClosed,
    /// The leader has [stepped down](crate::recipes::election::Leadership::step_down), or the
    /// listener of its [`Latch`](crate::recipes::Latch) has panicked.
    #[error("the leader's work failed")]
    WorkFailed,
}

/// A period during which the session is certainly valid.
#[derive(Debug, Default)]
pub(crate) struct SessionLease {
    loss: OnceLock<Loss>,
    /// Woken when the IO thread ends the lease.
    pub(crate) waiters: Waiters,
    /// The number of [`HolderMark`]s.
    holder_count: AtomicUsize,
}

/// Shows the IO thread that a guard depends on the lease. A guard has an ephemeral node, so its
/// session is not local to one server.
#[derive(Debug)]
pub(crate) struct HolderMark(Arc<SessionLease>);

impl HolderMark {
    pub(crate) fn new(lease: &Arc<SessionLease>) -> Self {
        lease.holder_count.fetch_add(1, Ordering::Relaxed);
        Self(lease.clone())
    }
}

impl Drop for HolderMark {
    fn drop(&mut self) {
        self.0.holder_count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The IO thread's handle to the lease. Dropping the handle ends the lease.
#[derive(Debug, Default)]
pub(crate) struct LeaseGuard(pub(crate) Arc<SessionLease>);

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        // If no loss is recorded, the IO thread has died.
        self.0.lose(Loss::Closed);
        self.0.waiters.wake_all();
    }
}

impl SessionLease {
    /// Creates a lease that has already ended.
    pub(crate) fn ended(loss: Loss) -> Self {
        Self { loss: loss.into(), ..Self::default() }
    }

    pub(crate) fn has_holders(&self) -> bool {
        self.holder_count.load(Ordering::Relaxed) > 0
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        self.loss.get().copied()
    }

    /// Records the loss, unless a loss was recorded before. Returns the recorded loss.
    pub(crate) fn lose(&self, loss: Loss) -> Loss {
        *self.loss.get_or_init(|| loss)
    }

    /// Waits for the end of the lease until `deadline`.
    pub(crate) fn wait(&self, deadline: Instant) -> Option<Loss> {
        sleep([&self.waiters], Some(deadline), || self.loss())
    }
}
