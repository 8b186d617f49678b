//! The handle of a running member.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::call::CallLabel;
use crate::deadline::Deadline;
use crate::error::{At, Error, RecipeError, Result};
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::common::worker::Worker;
use crate::recipes::membership::shards::coordinator::Coordinator;
use crate::recipes::membership::shards::settings::{Settings, Status};
use crate::recipes::membership::shards::shares::read_owners;
use crate::recipes::membership::shards::work::{ItemThreads, WorkFn, is_item_thread_of};

/// A running member of a fleet of [`Shards`](super::Shards).
///
/// Dropping it leaves the fleet like [`close`](Self::close), but waits only up to the client's
/// [close timeout](crate::ClientBuilder::close_timeout), 2 s by default. If your work can take longer
/// to stop, call `close` before you close the client, because the end of the session passes the
/// items to other members immediately.
#[must_use = "dropping the member leaves the fleet"]
pub struct ShardMember {
    target: Target,
    status: Arc<Waitable<Status>>,
    worker: Worker,
}

impl ShardMember {
    pub(super) fn start(settings: Settings, work: Arc<WorkFn>) -> Result<Self> {
        let target = settings.target.with_own_cancel();
        let status = Arc::<Waitable<Status>>::default();
        let settings = Settings { target: target.non_owning(), ..settings };
        let coordinator = Coordinator::new(settings, ItemThreads::new(work, status.clone()));
        let worker = Worker::start("zk-shards", &target.client, |it| coordinator.run(it))?;
        Ok(Self { target, status, worker })
    }

    /// Waits until the member is listed, or has failed.
    pub(super) fn wait_joined(&self) -> Result<()> {
        self.target.run(self.target.deadline(), CallLabel::wait("join"), |call| {
            call.wait_until(&[&self.status.waiters, self.worker.waiters()], || {
                if self.status.lock().has_joined { Some(Ok(())) } else { self.failure().map(Err) }
            })?
        })
    }

    /// Returns the fleet's path.
    pub fn path(&self) -> &str {
        &self.target.path
    }

    /// Returns the items that this member is working on, sorted as text. That includes items whose
    /// work is stopping or waits for a retry. Sends nothing.
    pub fn items(&self) -> Vec<String> {
        // In a forked child, the status may be locked forever.
        if self.target.client.shared().is_forked() {
            return Vec::new();
        }
        self.status.lock().working.iter().cloned().collect()
    }

    /// Reads the name of each item's owner from the servers, like
    /// [`Shards::owners`](super::Shards::owners).
    ///
    /// # Errors
    /// See [`Shards::shares`](super::Shards::shares).
    pub fn owners(&self) -> Result<BTreeMap<String, String>> {
        read_owners(&self.target)
    }

    /// Returns why this member [cannot take items](super::Shards#if-a-member-cannot-work), such as
    /// [`Code::NoAuth`](crate::Code::NoAuth), or the error that has ended it, such as
    /// [`Error::Closed`]. Sends nothing.
    ///
    /// An outage does not count, and neither does work that fails. So a health check that uses this
    /// method does not let one bad item restart all members in turn.
    pub fn failure(&self) -> Option<Error> {
        // The worker reports a fork, after which the status may be locked forever.
        self.worker.failure().or_else(|| self.status.lock().failure.clone())
    }

    /// Leaves the fleet, asks all work to stop, and waits until it has returned. Each item passes to
    /// its next owner as soon as its own work has returned, so a slow item delays no other.
    ///
    /// If you call this from inside the work, it returns without waiting.
    ///
    /// # Errors
    /// * [`RecipeError::TimedOut`] if some work is still running at the deadline. Its item stays
    ///   owned until the work returns or the client is closed.
    /// * [`Error::Timeout`] if the work has ended, but no server has confirmed that the member has
    ///   left. The client keeps trying in the background.
    /// * The error that had already ended the member, such as [`Error::Closed`].
    ///
    /// # Blocking
    /// Up to the client's call timeout (30 s by default). It waits for a server only while the
    /// session is not [silent](crate::Loss::Silence).
    #[doc(alias("leave"))]
    pub fn close(self) -> Result<()> {
        self.close_until(self.target.deadline())
    }

    /// Like [`close`](Self::close), but waits up to `timeout`.
    ///
    /// # Errors
    /// See [`close`](Self::close).
    pub fn close_timeout(self, timeout: Duration) -> Result<()> {
        self.close_until(Deadline::after(timeout))
    }

    fn close_until(&self, deadline: Deadline) -> Result<()> {
        self.worker.close();
        if is_item_thread_of(&self.status) {
            return Ok(());
        }
        match self.worker.wait_end(deadline, AWAITED, self.path()) {
            Err(Error::Timeout { .. }) if !self.items().is_empty() => {
                let why = RecipeError::TimedOut { awaited: AWAITED };
                let at = At::new("close", self.path());
                Err(Error::Recipe { why, at }.continued_in_background())
            }
            closed => closed,
        }
    }
}

impl Drop for ShardMember {
    fn drop(&mut self) {
        // The work may have handles of the client. If the member's thread dropped them after `main`
        // has returned, the session would stay.
        if !self.worker.is_closed() {
            let _ = self.close_until(self.target.client.close_deadline());
        }
    }
}

impl fmt::Debug for ShardMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardMember").field("path", &self.path()).finish_non_exhaustive()
    }
}

const AWAITED: &str = "the work to stop";
