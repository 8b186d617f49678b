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

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::call::wait::Signal;
use crate::client::deletion::DeletedFlag;
use crate::client::op;
use crate::client::rules::reread::{Reread, WatchCoverage};
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::watch::queue::WatchQueue;
use crate::client::watch::{ArmedWatch, Watch};
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::io::handoff::waiters::Waiters;
use crate::recipes::common::held_node::HeldNode;

/// The data of a node whose owner is asked to release the lock.
pub(crate) const REVOKE: &[u8] = b"__REVOKE__";

/// Reports whether another client has [asked](crate::recipes::Lock::revoke) for the lock to be
/// released. Returned by [`LockGuard::revocation`](crate::recipes::lock::LockGuard::revocation).
///
/// This is only a request. The holder decides whether to release the lock, and a holder that does
/// not listen keeps it.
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
        let call = session.new_call("revocation", path).retry_until_deadline();
        let (watch, is_requested) =
            call.run(|call| read_revocation_request(session, path, &node_deleted, call))?;
        held.set_stop_signal(Arc::new(RevokeSignal::new(session, path, is_requested)));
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
        self.wait("is_requested", Duration::ZERO)
    }

    /// Waits up to `timeout` for a request. Returns whether there is one.
    ///
    /// # Errors
    /// [`RecipeError::NotHeld`] or [`Error::SessionExpired`](crate::Error::SessionExpired): the
    /// lock was lost.
    pub fn wait_requested(&mut self, timeout: Duration) -> Result<bool> {
        self.wait("wait_requested", timeout)
    }

    fn wait(&mut self, op: &'static str, timeout: Duration) -> Result<bool> {
        let session = self.session.clone();
        let path = self.path.clone();
        session.check_fork(op, &path)?;
        // This fails if the session has ended, even if there is no time to wait.
        session.session()?;
        let until = Deadline::after(timeout);
        session.new_call(op, &path).retry_until_deadline().until(Deadline::NEVER).run(|call| {
            while !self.is_requested {
                let has_read = self.wait_and_read(until, &call.interrupted_by(&session));
                // Report a lost lock here, even if no server answers.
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

/// Makes a guard's `should_stop` report a revocation request. The signal reads the node in the
/// background, and only while the holder polls or waits.
struct RevokeSignal {
    background: Background,
    path: String,
    events: WatchQueue,
    /// The watch, and when to read the node again without an event.
    watch_and_schedule: Mutex<(Option<ArmedWatch>, Reread)>,
    flags: Arc<RevokeFlags>,
}

/// The results of the background reads, which the IO thread sets.
struct RevokeFlags {
    is_requested: AtomicBool,
    /// Whether the node has not been read yet, or the last read has failed.
    needs_read: AtomicBool,
}

impl RevokeSignal {
    fn new(session: &Session, path: &str, is_requested: bool) -> Self {
        Self {
            background: Background::of(session),
            path: path.to_owned(),
            events: WatchQueue::new(),
            watch_and_schedule: Mutex::new((
                None,
                session.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect),
            )),
            flags: Arc::new(RevokeFlags {
                is_requested: is_requested.into(),
                needs_read: true.into(),
            }),
        }
    }

    fn read(&self) -> Option<ArmedWatch> {
        let flags = self.flags.clone();
        let events = self.events.events().clone();
        let background = self.background.clone();
        let path = self.path.clone();
        let read = op::GetData::new(self.path.clone()).watcher(self.events.watcher());
        let report = move |flag: &AtomicBool| {
            flag.store(true, Ordering::SeqCst);
            events.waiters().wake_all();
        };
        self.background.watch(read, move |read| match read {
            Ok((data, _)) if data == REVOKE => report(&flags.is_requested),
            // `Background` does not retry a read with a watch, but it retries `exists`. The reply
            // to `exists` shows that a server is available for the next read.
            Err(error) if error.is_transient() => {
                background.exists(path, move |_, _| report(&flags.needs_read));
            }
            _ => {}
        })
    }
}

impl Signal for RevokeSignal {
    fn is_set(&self) -> bool {
        self.flags.is_requested.load(Ordering::SeqCst)
    }

    fn refresh(&self) -> Deadline {
        if self.is_set() {
            return Deadline::NEVER;
        }
        let scope = self.background.scope();
        let (watch, reread) = &mut *self.watch_and_schedule.lock();
        let has_event = std::iter::from_fn(|| self.events.try_recv()).count() > 0;
        let needs_read = self.flags.needs_read.swap(false, Ordering::SeqCst);
        if needs_read || scope.reread_reason(reread, has_event).is_some() {
            *reread = scope.schedule_reread(WatchCoverage::ChangesUntilReconnect);
            *watch = self.read();
        }
        reread.deadline()
    }

    fn waiters(&self) -> &Waiters {
        self.events.events().waiters()
    }
}

/// The timeout of a reread that no watch event has triggered. It limits the caller's delay.
const REREAD_TIMEOUT: Duration = Duration::from_secs(1);

impl fmt::Debug for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Revocation").field("path", &self.path).finish_non_exhaustive()
    }
}
