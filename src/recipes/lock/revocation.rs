//! Revocation: another client asks the holder of a lock to release it.
//!
//! ```text
//! <path>/<the holder's node>      its data becomes __REVOKE__
//! ```
//!
//! Source: Curator `Revoker.java`, `LockInternals.java`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::client::call::cancel::Cancel;
use crate::client::call::wait::Signal;
use crate::client::call::{Call, CallLabel};
use crate::client::deleted_flag::DeletedFlag;
use crate::client::op;
use crate::client::rules::reread::{Reread, WatchCoverage};
use crate::client::session::Session;
use crate::client::task::request::WatchRequest;
use crate::client::task::{Polled, Suspend, Task, TaskHandle, Turn};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::io::handoff::waiters::Waiters;
use crate::proto::stat::Stat;
use crate::recipes::common::held_node::HeldNode;

/// The data of a node whose owner is asked to release the lock.
pub(crate) const REVOKE: &[u8] = b"__REVOKE__";

/// Reports whether another client has [asked](crate::recipes::Lock::revoke) the holder to release
/// its lock.
///
/// A holder that is willing to make way for others gets one from
/// [`LockGuard::revocation`](crate::recipes::lock::LockGuard::revocation). A request never takes
/// the lock away: the holder decides whether to release it, and one that does not check for
/// requests keeps it.
///
/// The guard's `should_stop` also reports the request, one round trip after the server's
/// notification. For that, the client's [shared thread](crate::recipes#the-shared-thread) watches
/// the holder's node, and reads it every 20 s, until the guard is dropped.
pub struct Revocation {
    session: Session,
    /// The path of the holder's node.
    path: String,
    node_deleted: Arc<DeletedFlag>,
    watch: Watch,
    is_requested: bool,
    /// When to read the node again without an event.
    reread: Reread,
}

impl Revocation {
    /// Reads the node and sets a watch.
    pub(crate) fn new(held: &HeldNode, path: &str) -> Result<Self> {
        let session = &held.session;
        let node_deleted = held.deletion().clone();
        let call = session.new_call(CallLabel::action("revocation"), path).retry_until_deadline();
        let (watch, is_requested) =
            call.run(|call| read_revocation_request(session, path, &node_deleted, call))?;
        listen(held, path, is_requested)?;
        Ok(Self {
            session: session.clone(),
            path: path.to_owned(),
            node_deleted,
            watch,
            is_requested,
            reread: session.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect),
        })
    }

    /// Whether a request has arrived.
    ///
    /// # Errors
    /// See [`wait_requested`](Self::wait_requested).
    pub fn is_requested(&mut self) -> Result<bool> {
        self.wait("is_requested", CallLabel::action, Duration::ZERO)
    }

    /// Waits up to `timeout` for a request. Returns whether there is one.
    ///
    /// # Errors
    /// * [`RecipeError::NotHeld`] or [`Error::SessionExpired`](crate::Error::SessionExpired): the
    ///   lock was lost.
    /// * [`RecipeError::Cancelled`] by a [token](crate::Client::with_cancellation).
    pub fn wait_requested(&mut self, timeout: Duration) -> Result<bool> {
        self.wait("wait_requested", CallLabel::wait, timeout)
    }

    fn wait(
        &mut self,
        op: &'static str,
        label: fn(&'static str) -> CallLabel,
        timeout: Duration,
    ) -> Result<bool> {
        let session = self.session.clone();
        let path = self.path.clone();
        session.check_fork(op, &path)?;
        // This fails if the session has ended, even if there is no time to wait.
        session.session()?;
        let until = Deadline::after(timeout);
        let call = session.new_call(label(op), &path).until(Deadline::NEVER);
        call.run_cancellable(&Cancel::default(), |call| {
            while !self.is_requested {
                let has_read = self.wait_and_read(until, &call.interrupted_by(&session));
                // The caller learns of a loss here, even if no server replies.
                if session.loss().is_some() {
                    return Err(call.error(RecipeError::NotHeld));
                }
                if !has_read? {
                    break;
                }
            }
            Ok(self.is_requested)
        })
    }

    /// Waits until a read of the node is due, and reads it. Returns false if no read was due before
    /// the time `until`.
    fn wait_and_read(&mut self, until: Deadline, call: &Call<'_>) -> Result<bool> {
        call.wait_for_reread(&[&self.watch], self.reread, until)?;
        let scope = self.session.scope();
        let has_event = self.watch.has_news();
        if scope.reread_reason(&self.reread, has_event).is_none() {
            return Ok(false);
        }
        // After an event, the read gets a whole call timeout, even if the wait is almost over.
        let deadline =
            if has_event { self.session.call_deadline() } else { Deadline::after(REREAD_TIMEOUT) };
        match read_revocation_request(
            &self.session,
            &self.path,
            &self.node_deleted,
            &call.until(deadline),
        ) {
            Ok((watch, is_requested)) => {
                self.watch = watch;
                self.is_requested = is_requested;
            }
            Err(Error::Timeout { .. }) if !has_event => {}
            Err(error) => return Err(error),
        }
        self.reread = scope.schedule_reread(WatchCoverage::ChangesUntilReconnect);
        Ok(true)
    }
}

/// Makes the guard's `should_stop` report a request at the node `path`.
pub(super) fn listen(held: &HeldNode, path: &str, is_requested: bool) -> Result<()> {
    held.set_stop_signal(Arc::new(RevokeSignal::start(&held.session, path, is_requested)?));
    Ok(())
}

/// Reads and watches the holder's node. Also returns whether the node contains the request.
fn read_revocation_request(
    session: &Session,
    path: &str,
    node_deleted: &DeletedFlag,
    call: &Call<'_>,
) -> Result<(Watch, bool)> {
    match call.watch(session, |watcher| op::GetData::new(path).watcher(watcher)) {
        Err(error) if error.is_no_node() => {
            node_deleted.report();
            Err(call.error(RecipeError::NotHeld))
        }
        read => read.map(|((data, _), watch)| (watch, data == REVOKE)),
    }
}

/// Reports the request to a guard's `should_stop`. A task reads the node, so that a holder which
/// asks rarely gets a current answer.
struct RevokeSignal {
    flag: Arc<RevokeFlag>,
    /// Dropping it ends the task.
    _task: TaskHandle,
}

/// Whether the task has found the request.
struct RevokeFlag {
    is_requested: AtomicBool,
    waiters: Waiters,
}

impl RevokeSignal {
    fn start(session: &Session, path: &str, is_requested: bool) -> Result<Self> {
        let path = Arc::<str>::from(path);
        let flag =
            Arc::new(RevokeFlag { is_requested: is_requested.into(), waiters: Waiters::default() });
        let task = RevokeTask {
            path: path.clone(),
            flag: flag.clone(),
            request: WatchRequest::default(),
            watch: None,
            reread: None,
        };
        Ok(Self { flag, _task: TaskHandle::start(session, "revocation", &path, task)? })
    }
}

impl Signal for RevokeSignal {
    fn is_set(&self) -> bool {
        self.flag.is_requested.load(Ordering::SeqCst)
    }

    fn waiters(&self) -> &Waiters {
        &self.flag.waiters
    }
}

/// Follows the holder's node until it contains the request.
struct RevokeTask {
    path: Arc<str>,
    flag: Arc<RevokeFlag>,
    request: WatchRequest<(Vec<u8>, Stat)>,
    /// The watch of the last read, unless that read has failed.
    watch: Option<Watch>,
    /// When to read the node again without an event. `None` while a read is due.
    reread: Option<Reread>,
}

impl Task for RevokeTask {
    fn run(&mut self, turn: &mut Turn<'_>) -> Result<Deadline> {
        loop {
            match self.read_when_due(turn) {
                Ok(()) => {}
                Err(Suspend::Wait(until)) => return Ok(until),
                Err(Suspend::Failed(error)) => return Err(error),
            }
        }
    }

    // The guard itself reports the end of its session.
    fn end(&mut self, _: Option<Error>) {}
}

impl RevokeTask {
    /// Succeeds after each read. Fails when the holder's session has ended.
    fn read_when_due(&mut self, turn: &mut Turn<'_>) -> Polled<()> {
        let session = turn.session()?;
        if self.flag.is_requested.load(Ordering::SeqCst) {
            return Err(Suspend::Wait(Deadline::NEVER));
        }
        if let Some(reread) = &self.reread {
            let has_event = self.watch.as_ref().is_some_and(Watch::has_news);
            if session.scope().reread_reason(reread, has_event).is_none() {
                return Err(Suspend::Wait(reread.deadline()));
            }
        }
        self.reread = None;
        let read = |watcher| op::GetData::new(&*self.path).watcher(watcher);
        self.watch = match self.request.watch(turn, &session, read)? {
            Ok(((data, _), _)) if data == REVOKE => {
                self.flag.is_requested.store(true, Ordering::SeqCst);
                self.flag.waiters.wake_all();
                None
            }
            Ok((_, watch)) => Some(watch),
            // The node may become readable again, or return with a restore.
            Err(_) => None,
        };
        self.reread = Some(session.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect));
        Ok(())
    }
}

/// The timeout of a reread that no watch event has triggered. It limits the caller's delay.
const REREAD_TIMEOUT: Duration = Duration::from_secs(1);

impl fmt::Debug for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Revocation").field("path", &self.path).finish_non_exhaustive()
    }
}
