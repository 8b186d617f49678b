//! Watching from outside who leads.

use std::fmt;
use std::time::Duration;

use crate::client::call::Call;
use crate::client::op;
use crate::client::rules::reread::{Coverage, Reread};
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::proto::child_names::ChildNames;
use crate::recipes::common::freshness::{Freshness, Reading};
use crate::recipes::common::protected_node::watch_other;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::lock::queue::{Contender, LockQueue};
use crate::recipes::lock::who_holds::{self, Decision};
use crate::recipes::watch::try_recv::TryRecv;

/// Reports the leader of an [`Election`](crate::recipes::Election), and every change.
///
/// A change is a new leader, no leader, or a new value that the leader has
/// [proclaimed](crate::recipes::election::Leadership::proclaim). The last change is always
/// reported; if several follow each other quickly, earlier ones may be skipped. An observer has
/// only one watch, on the leader's node, and survives an expired session.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// # let zk = zookeeper_blocking::Client::connect(connect_string)?;
/// use std::time::Duration;
/// use zookeeper_blocking::recipes::Election;
///
/// let observer = Election::new(&zk, "/app/leader")?.observe();
/// loop {
///     match observer.recv_timeout(Duration::MAX)? {
///         Some(leader) => println!("{} leads", leader.identifier_text()),
///         None => println!("nobody leads"),
///     }
///     # break;
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
pub struct Observer {
    queue: LockQueue,
    memory: Waitable<Option<Memory>>,
    /// Not in the memory, which a waiting thread has.
    freshness: Freshness,
}

#[derive(Default)]
struct Memory {
    /// The leader that was returned last; `None` before the first.
    reported: Option<Option<Contender>>,
    /// Has an event once there may be a change.
    watch: Option<Watch>,
    /// `None` before the first read.
    reread: Option<Reread>,
}

impl Observer {
    pub(super) fn new(queue: LockQueue) -> Self {
        Self {
            queue,
            memory: Waitable::new(Some(Memory::default())),
            freshness: Freshness::default(),
        }
    }

    /// The first call returns the current leader. Later calls wait for the next change, up to the
    /// client's call timeout, 30 s by default. `None` means that nobody leads.
    ///
    /// # Errors
    /// * [`RecipeError::TimedOut`](crate::RecipeError::TimedOut) if there was no change by the
    ///   deadline. The next call continues to wait.
    /// * [`RecipeError::Cancelled`](crate::RecipeError::Cancelled) after the election's
    ///   [`cancel`](crate::recipes::Election::cancel).
    pub fn recv(&self) -> Result<Option<Contender>> {
        self.recv_until(self.queue.target.deadline(), "recv")
    }

    /// Like [`recv`](Self::recv), but waits up to `timeout`.
    ///
    /// # Errors
    /// See [`recv`](Self::recv).
    pub fn recv_timeout(&self, timeout: Duration) -> Result<Option<Contender>> {
        self.recv_until(Deadline::after(timeout), "recv_timeout")
    }

    /// Like [`recv`](Self::recv), but does not wait for a change. [`TryRecv::Absent`] means that
    /// nobody leads.
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`].
    pub fn try_recv(&self) -> Result<TryRecv<Contender>> {
        self.queue.target.try_run("try_recv", |call| self.recv_by(call)).map(TryRecv::of)
    }

    /// Whether the client is connected, and no change was announced since the leader that was
    /// returned last; see [`DataWatch::is_fresh`](crate::recipes::DataWatch::is_fresh).
    pub fn is_fresh(&self) -> bool {
        self.freshness.is_fresh(&self.queue.target.client)
    }

    fn recv_until(&self, deadline: Deadline, op: &'static str) -> Result<Option<Contender>> {
        self.queue.target.run(deadline, (op, "another leader"), |call| self.recv_by(call))
    }

    fn recv_by(&self, call: &Call<'_>) -> Result<Option<Contender>> {
        self.memory.lend(call, |memory| self.next_leader(memory, call))
    }

    fn next_leader(&self, memory: &mut Memory, call: &Call<'_>) -> Result<Option<Contender>> {
        let scope = self.queue.target.client.scope();
        loop {
            if let Some((watch, reread)) = memory.watch.as_ref().zip(memory.reread) {
                if scope.reread_reason(&reread, watch.has_news()).is_none() {
                    call.check_may_wait()?;
                    call.wait_for_reread(&[watch], reread, Deadline::NEVER)?;
                }
            }
            // Kept until there is a new one, so that a check without an event leaves it fresh.
            let _last = memory.watch.take();
            let session = call.session(&self.queue.target.client)?;
            let needs_sync =
                memory.reread.is_some_and(|last| last.needs_sync(session.scope().connection()));
            let caught_up = if needs_sync { call.catch_up(&session) } else { Ok(()) };
            match caught_up.and_then(|()| watch_leader(&self.queue, &session, call)) {
                Err(Error::SessionExpired { .. }) => call.check()?,
                Ok(None) => {}
                Ok(Some((leader, watch))) => {
                    let events = watch.events().clone();
                    self.freshness
                        .prepare(Some(Reading { events, connection: scope.connection().number }));
                    self.freshness.publish();
                    memory.watch = Some(watch);
                    memory.reread = Some(session.scope().schedule_reread(Coverage::Changes));
                    if memory.reported.as_ref() != Some(&leader) {
                        memory.reported = Some(leader.clone());
                        return Ok(leader);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// Who leads, and a watch that has an event once that may change. `None` if the caller has to look
/// again at once.
fn watch_leader(
    queue: &LockQueue,
    session: &Session,
    call: &Call<'_>,
) -> Result<Option<(Option<Contender>, Watch)>> {
    let path = queue.path();
    let children = match call.read(session, op::GetChildren::new(path)) {
        Err(error) if error.is_no_node() => {
            let (found, watch) = call.watch_exists(session, path)?;
            return Ok(watch.filter(|_| !found.exists()).map(|watch| (None, watch)));
        }
        children => children?,
    };
    let Some(name) = leader_among(queue, &children) else {
        let read = |watcher| op::GetChildren::new(path).watcher(watcher);
        let listed = call.watch(session, read);
        let nobody = |children: &ChildNames| leader_among(queue, children).is_none();
        return without_leader(listed.map(|(children, watch)| (nobody(&children), watch)));
    };
    // No later candidate can come before the leader, so its own node is all that has to be watched.
    let watched = watch_other(session, path, name, call)?;
    Ok(watched.map(|(leader, watch)| (Some(Contender::of(leader)), watch)))
}

/// No leader, if that was still so (`true`) when the watch was set.
fn without_leader(seen: Result<(bool, Watch)>) -> Result<Option<(Option<Contender>, Watch)>> {
    match seen {
        Ok((true, watch)) => Ok(Some((None, watch))),
        Ok((false, _)) => Ok(None),
        // The parent was created or deleted in between.
        Err(error) if error.is_no_node() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn leader_among<'c>(queue: &LockQueue, children: &'c ChildNames) -> Option<&'c str> {
    let first = who_holds::ordered(children, queue.role.company()).first().copied()?;
    // A candidate whose number is exhausted never leads.
    let decision = who_holds::decide(children, first, queue.role.rivals(), 1);
    (decision == Decision::Held).then_some(first)
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer").field("path", &self.queue.path()).finish_non_exhaustive()
    }
}
