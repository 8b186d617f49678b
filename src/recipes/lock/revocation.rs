//! Requests to a holder to release its lock.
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
use crate::client::deletion::Deletion;
use crate::client::op;
use crate::client::rules::reread::{Coverage, Reread};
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
    deletion: Arc<Deletion>,
    watch: Watch,
    requested: bool,
    /// When to read the node again without an event.
    reread: Reread,
}

impl Revocation {
    /// Reads the node and sets a watch.
    pub(crate) fn new(held: &HeldNode, path: &str) -> Result<Self> {
        let (session, deletion) = (&held.session, held.deletion().clone());
        let (watch, requested) = session
            .new_call("revocation", path)
            .retry_until_deadline()
            .run(|call| read(session, path, &deletion, call))?;
        held.stop_at(Arc::new(RevokeSignal::new(session, path, requested)));
        let reread = session.scope().schedule_reread(Coverage::Changes);
        Ok(Self {
            session: session.clone(),
            path: path.to_owned(),
            deletion,
            watch,
            requested,
            reread,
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
        let Self { session, path, deletion, watch, requested, reread } = self;
        // Fails if the session has ended, even if there is no time to wait.
        session.session()?;
        let until = Deadline::after(timeout);
        session.new_call(op, path).retry_until_deadline().until(Deadline::NEVER).run(|call| {
            while !*requested {
                let while_sure = call.interrupted_by(session);
                let waited = while_sure.wait_for_reread(&[&*watch], *reread, until);
                let has_event = watch.has_news();
                let is_due = session.scope().reread_reason(reread, has_event).is_some();
                // After an event, the read has the time of a call, however little is left of the
                // wait.
                let limit =
                    if has_event { session.call_deadline() } else { Deadline::after(CHECK_TIME) };
                let found = waited.and_then(|_| {
                    is_due
                        .then(|| read(session, path, deletion, &while_sure.until(limit)))
                        .transpose()
                });
                match found {
                    // The caller learns of the loss here, even if no server replies.
                    _ if session.loss().is_some() => return Err(call.error(RecipeError::NotHeld)),
                    Ok(None) => return Ok(false),
                    Ok(Some(found)) => (*watch, *requested) = found,
                    Err(Error::Timeout { .. }) if !has_event => {}
                    Err(error) => return Err(error),
                }
                *reread = session.scope().schedule_reread(Coverage::Changes);
            }
            Ok(true)
        })
    }
}

/// Reads and watches the holder's node. Also returns whether it is asked to release the lock.
fn read(
    session: &Session,
    path: &str,
    deletion: &Deletion,
    call: &Call<'_>,
) -> Result<(Watch, bool)> {
    match call.watch(session, |watcher| op::GetData::new(path).watcher(watcher)) {
        Err(error) if error.is_no_node() => {
            deletion.report();
            Err(call.error(RecipeError::NotHeld))
        }
        read => read.map(|((data, _), watch)| (watch, data == REVOKE)),
    }
}

/// The request as the stop signal of a guard. It reads the node in the background, and only while
/// somebody asks.
struct RevokeSignal {
    background: Background,
    path: String,
    events: WatchQueue,
    /// The watch, and when to read the node again without an event.
    armed: Mutex<(Option<ArmedWatch>, Reread)>,
    replies: Arc<Replies>,
}

/// What the IO thread has found.
struct Replies {
    is_requested: AtomicBool,
    /// Whether there is no read yet, or the last one has to be repeated.
    is_unread: AtomicBool,
}

impl RevokeSignal {
    fn new(session: &Session, path: &str, is_requested: bool) -> Self {
        Self {
            background: Background::of(session),
            path: path.to_owned(),
            events: WatchQueue::new(),
            armed: Mutex::new((None, session.scope().schedule_reread(Coverage::Changes))),
            replies: Arc::new(Replies {
                is_requested: is_requested.into(),
                is_unread: true.into(),
            }),
        }
    }

    fn read(&self) -> Option<ArmedWatch> {
        let (replies, events) = (self.replies.clone(), self.events.events().clone());
        let (background, path) = (self.background.clone(), self.path.clone());
        let read = op::GetData::new(self.path.clone()).watcher(self.events.watcher());
        let report = move |flag: &AtomicBool| {
            flag.store(true, Ordering::SeqCst);
            events.waiters().wake_all();
        };
        self.background.watch(read, move |read| match read {
            Ok((data, _)) if data == REVOKE => report(&replies.is_requested),
            // A read with a watch is sent only once. This request is repeated until a server
            // serves.
            Err(error) if error.is_transient() => {
                background.exists(path, move |_, _| report(&replies.is_unread));
            }
            _ => {}
        })
    }
}

impl Signal for RevokeSignal {
    fn is_set(&self) -> bool {
        self.replies.is_requested.load(Ordering::SeqCst)
    }

    fn refresh(&self) -> Deadline {
        if self.is_set() {
            return Deadline::NEVER;
        }
        let scope = self.background.scope();
        let (watch, reread) = &mut *self.armed.lock();
        let has_event = std::iter::from_fn(|| self.events.try_recv()).count() > 0;
        let is_unread = self.replies.is_unread.swap(false, Ordering::SeqCst);
        if is_unread || scope.reread_reason(reread, has_event).is_some() {
            *reread = scope.schedule_reread(Coverage::Changes);
            *watch = self.read();
        }
        reread.deadline()
    }

    fn waiters(&self) -> &Waiters {
        self.events.events().waiters()
    }
}

/// How long a read without an event may delay the caller.
const CHECK_TIME: Duration = Duration::from_secs(1);

impl fmt::Debug for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Revocation").field("path", &self.path).finish_non_exhaustive()
    }
}
