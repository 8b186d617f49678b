//! A lock that stays closed for a while if its holder fails: Chubby's lock-delay.
//!
//! ```text
//! <path>/<32 hex>__lock__<10 digits>      as a Lock
//! <path>/lock-delay                       persistent, "<fence in hex> <milliseconds>", while held
//! ```
//!
//! When a holder fails, all that ZooKeeper shows is that its node is gone. It shows the same after
//! a normal release. To tell the two apart something has to outlive the session: a marker, which
//! the holder creates before it acts, and deletes in the same transaction that releases the lock.
//! The next holder knows from a marker that is still there that the one before it failed.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::call::wait::WakeReason;
use crate::client::op::{self, Version};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::recipes::common::stop::unless_silent;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::mutex::Lock;
use crate::recipes::lock::queue::LockQueue;

/// A [`Lock`] that stays locked for a while after its holder has failed.
///
/// Use it for resources that only the lock protects. When the holder's session has expired, work
/// that the holder began may still be running, in its process or on another machine. The delay
/// gives that work time to end. (If the resource can compare [fences](Hold::fence), use those
/// instead: they do not depend on time.)
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::time::Duration;
/// use zookeeper_blocking::{Client, recipes::{DelayedLock, Lock}};
///
/// let zk = Client::connect(connect_string)?;
/// let lock = Lock::new(&zk, "/app/tape")?.identifier("drive 2");
/// let lock = DelayedLock::new(lock, Duration::from_secs(10));
/// let guard = lock.acquire()?;
/// guard.release()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// The delay counts towards the timeout of `acquire`, so choose a delay that is clearly shorter
/// than that timeout.
///
/// # What it promises
/// * After [`release`](DelayedGuard::release), or if the guard is dropped and its client keeps
///   running, the next waiter gets the lock at once.
/// * If the session ends while the lock is held, the next waiter gets it no earlier than the delay
///   *that the failed holder chose* after ZooKeeper ended the session. This covers an expired
///   session, a dead process, and a closed client (even if the guard was its last handle). The
///   waiter starts to measure the delay, by its own clock, when it sees that the holder is gone. So
///   clocks need not agree.
/// * It is as fair as a [`Lock`], and its guards have fences.
///
/// # What it does not promise
/// * To open as soon as the delay is over. If nobody was waiting when the holder failed, or the
///   first waiter gives up, the next client waits for the whole delay again. Only the handle that
///   found the lock closed, and its clones, remember when the delay began. So keep the handle and
///   try again.
/// * To keep out clients that do not look for the marker node, `lock-delay`: a plain [`Lock`],
///   Kazoo's and Curator's locks.
/// * To open at once after a failed `acquire` whose client may not read the marker. The marker may
///   belong to a failed holder, so it stays, and the next client waits for its delay.
/// * To stay closed if somebody deletes the marker by hand. That opens the lock at once.
///
/// # Cost
/// Acquiring an uncontended lock costs two round trips, and releasing it costs one.
///
/// # Layout
///
/// ```text
/// <path>/<32 hex>__lock__<10 digits>      as a Lock, in its style
/// <path>/lock-delay                       the marker: "<fence in hex> <milliseconds>", persistent
/// ```
#[derive(Clone)]
#[doc(alias = "lock-delay")]
pub struct DelayedLock {
    queue: LockQueue,
    delay: Duration,
    found: Arc<Mutex<Option<Found>>>,
}

/// The marker of a failed holder, as it was found last.
#[derive(Clone, Copy)]
struct Found {
    /// The transaction that wrote it.
    mzxid: i64,
    /// When this handle first knew that the holder was gone.
    since: Instant,
}

impl DelayedLock {
    /// Wraps `lock`, so that it stays closed for `delay` if this handle's holder fails. The delay
    /// is rounded down to whole milliseconds.
    ///
    /// [`cancel`](Self::cancel) on this handle does not affect clones of `lock`.
    pub fn new(lock: impl Borrow<Lock>, delay: Duration) -> Self {
        let queue = lock.borrow().clone().queue();
        let queue =
            LockQueue { target: queue.target.with_own_cancel(), record: Some(MARKER), ..queue };
        Self { queue, delay, found: Arc::default() }
    }

    /// Returns the lock's path.
    pub fn path(&self) -> &str {
        self.queue.path()
    }

    /// Acquires the lock, after the delay if there is one. Waits up to the client's call timeout,
    /// 30 s by default.
    ///
    /// # Errors
    /// See [`Lock::acquire`].
    pub fn acquire(&self) -> Result<DelayedGuard> {
        self.acquire_until(self.queue.target.deadline(), "acquire")
    }

    /// Acquires the lock, after the delay if there is one. Waits up to `timeout`.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn acquire_timeout(&self, timeout: Duration) -> Result<DelayedGuard> {
        self.acquire_until(Deadline::after(timeout), "acquire_timeout")
    }

    /// Acquires the lock if it is free and no delay is running; otherwise returns `None`. Just
    /// after a guard was dropped, the lock is not free yet; [`release`](DelayedGuard::release)
    /// waits until it is.
    ///
    /// # Errors
    /// See [`Lock::try_acquire`].
    pub fn try_acquire(&self) -> Result<Option<DelayedGuard>> {
        self.queue.target.try_run("try_acquire", |call| self.acquire_by(call))
    }

    /// Ends all current waits on this handle and its clones, with [`RecipeError::Cancelled`].
    pub fn cancel(&self) {
        self.queue.target.cancel();
    }

    fn acquire_until(&self, deadline: Deadline, op: &'static str) -> Result<DelayedGuard> {
        self.queue.target.run(deadline, (op, "the lock"), |call| self.acquire_by(call))
    }

    fn acquire_by(&self, call: &Call<'_>) -> Result<DelayedGuard> {
        self.queue.while_held(call, |hold| {
            let mut guard = DelayedGuard::new(hold, self);
            if !self.mark(&mut guard, call)? {
                return Ok(None);
            }
            guard.marked = Marked::Yes;
            // The hold may have been lost while this waited for the end of a delay.
            Ok(guard.is_held().then_some(guard))
        })
    }

    /// Waits for the end of the delay if a failed holder left its marker, and creates the marker of
    /// this one. `false` if the lock was lost meanwhile.
    fn mark(&self, guard: &mut DelayedGuard, call: &Call<'_>) -> Result<bool> {
        // By now no earlier holder is left.
        let since = Instant::now();
        let session = guard.hold.session().clone();
        let (node, marker) = (guard.hold.path().to_owned(), guard.marker.clone());
        let own = guard.text.clone();
        let text = &*own;
        // If this succeeds, the server has confirmed that the lock is held.
        let held = || Transaction::new().check(node.as_str(), Version::Any);
        let write = |change| call.auxiliary().write(&session, change, Repeat::Idempotent);
        guard.marked = Marked::Maybe;
        loop {
            let acl = self.queue.target.acl.iter().cloned();
            let create = op::Create::new(&*marker).data(text).acl(acl);
            match write(held().op(create)) {
                Ok(_) => return Ok(true),
                Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => return Ok(false),
                Err(error) if error.is_node_exists() => {}
                Err(error) => return Err(error),
            }
            let read = |watcher| op::GetData::new(&*marker).watcher(watcher);
            let ((found, stat), watch) = match call.watch(&session, read) {
                Err(error) if error.is_no_node() => continue,
                read => read?,
            };
            if found == text.as_bytes() {
                return Ok(true);
            }
            // If somebody has deleted the node, the marker may be that of a later holder, which was
            // not gone at `since`.
            if !call.exists(&session, &node)?.exists() {
                return Ok(false);
            }
            let since = self.gone_since(stat.mzxid, since);
            // An unreadable marker still says that there is to be a delay.
            let until = Deadline(since.checked_add(delay_in(&found).unwrap_or(self.delay)));
            if !until.is_over() {
                call.check_may_wait()?;
            }
            if call.wait_for_until(&[&watch], until)? != WakeReason::Time {
                continue;
            }
            let version = stat.version;
            match write(held().set_data(&*marker, text, version)) {
                Ok(_) => return Ok(true),
                Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => return Ok(false),
                Err(Error::Transaction { code: Code::BadVersion | Code::NoNode, .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// When the holder that wrote this marker was gone, as far as this handle knows; `now` at the
    /// latest. Remembered, or a client that only tries, or gives up early, would never see the end
    /// of the delay.
    fn gone_since(&self, mzxid: i64, now: Instant) -> Instant {
        let mut found = self.found.lock();
        let known = found.filter(|found| found.mzxid == mzxid);
        found.insert(known.unwrap_or(Found { mzxid, since: now })).since
    }
}

/// A held [`DelayedLock`]. Its state (`is_held`, `fence`, …) is documented at [`Hold`].
///
/// Dropping it releases the lock in the background, with no delay for the next holder;
/// [`release`](Self::release) waits for the server.
#[must_use = "dropping the guard releases the lock"]
pub struct DelayedGuard {
    hold: Hold,
    /// The path of the marker.
    marker: Arc<str>,
    /// The marker's data, which no other guard writes.
    text: Box<str>,
    marked: Marked,
}

/// Whether the marker is that of a guard.
enum Marked {
    No,
    /// A request that writes it may have been sent.
    Maybe,
    Yes,
}

impl DelayedGuard {
    fn new(hold: Hold, lock: &DelayedLock) -> Self {
        let marker = lock.queue.target.below(MARKER).into();
        let text = format!("{:x} {}", hold.fence(), lock.delay.as_millis()).into();
        Self { hold, marker, text, marked: Marked::No }
    }

    /// Releases the lock, with no delay for the next holder, and waits for the server to confirm
    /// it. One round trip.
    ///
    /// # Errors
    /// See [`LockGuard::release`](crate::recipes::lock::LockGuard::release).
    ///
    /// # Blocking
    /// Up to the client's call timeout (30 s by default), and only while the session is not silent.
    pub fn release(mut self) -> Result<()> {
        let session = self.hold.session().clone();
        let node = self.hold.path().to_owned();
        let call = session.new_call("release", &node).retry_until_deadline();
        let released =
            call.run(|call| unless_silent(&session, call, |call| self.open(&session, &node, call)));
        // If this fails, the drop goes on in the background.
        released.map_err(Error::continued)
    }

    fn open(&mut self, session: &Session, node: &str, call: &Call<'_>) -> Result<()> {
        let open = opening(&self.marker, node);
        let left = match call.auxiliary().write(session, open, Repeat::Idempotent) {
            Ok(_) => Ok(()),
            // An attempt whose reply was lost has deleted both, and the marker may be that of the
            // next holder. Or somebody has deleted the marker by hand.
            Err(error) if error.is_no_node() && error.applied() == Applied::Unknown => {
                self.hold.leave(call).map_err(Error::unsure)
            }
            Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => {
                self.hold.own_node().delete(call)
            }
            Err(error) if error.is_no_node() => Err(call.error(RecipeError::NotHeld)),
            Err(error) => return Err(error),
        };
        self.marked = Marked::No;
        self.hold.disarm();
        left
    }
}

impl Deref for DelayedGuard {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        &self.hold
    }
}

impl Drop for DelayedGuard {
    fn drop(&mut self) {
        let text = match self.marked {
            Marked::No => return,
            Marked::Maybe => Some(self.text.clone()),
            Marked::Yes => None,
        };
        self.hold.disarm();
        let (background, node) = (Background::of(self.hold.session()), self.hold.path().into());
        match text {
            Some(text) => open_if_own(&background, node, self.marker.clone(), text),
            None => open_in_background(&background, node, self.marker.clone()),
        }
    }
}

/// Deletes the marker and the holder's node: both, or neither if the lock was lost. No other client
/// writes the marker while that node exists.
fn opening(marker: &str, node: &str) -> Transaction<'static> {
    Transaction::new().delete(marker.to_owned(), Version::Any).delete(node.to_owned(), Version::Any)
}

/// The same in the background.
fn open_in_background(background: &Background, node: String, marker: Arc<str>) {
    // It may be sent twice: once the holder's node is gone, the transaction does nothing.
    background.commit(opening(&marker, &node), |background, opened| match opened {
        Ok(_) => {}
        Err(ref error) if error.code() == Some(Code::NoAuth) => {
            background.continue_after(opened, |again| open_in_background(again, node, marker));
        }
        // One of the two is gone already. Delete at least the node.
        Err(_) => background.delete(node),
    });
}

/// The same if the marker has this `text`. The request that writes it may have been abandoned and
/// still be in a queue. The `sync` is answered after it, and then the marker is read.
///
/// A marker that this client may not read stays: it may be that of a failed holder. To wait for the
/// permission instead could block the lock for good.
fn open_if_own(background: &Background, node: String, marker: Arc<str>, text: Box<str>) {
    background.read(op::GetData::new(marker.to_string()), move |background, found| match found {
        Ok((found, _)) if found == text.as_bytes() => open_in_background(background, node, marker),
        _ => background.delete(node),
    });
}

/// The delay that a marker asks for.
fn delay_in(marker: &[u8]) -> Option<Duration> {
    let (_, ms) = std::str::from_utf8(marker).ok()?.split_once(' ')?;
    // `Duration::MAX` has more milliseconds than fit into 64 bits.
    let ms: u128 = ms.parse().ok()?;
    Some(Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX)))
}

/// Curator takes every child for a contender. This name sorts behind all real ones.
const MARKER: &str = "lock-delay";

impl fmt::Debug for DelayedLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelayedLock")
            .field("path", &self.path())
            .field("delay", &self.delay)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for DelayedGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DelayedGuard").field(&self.hold).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_says_how_long_and_junk_says_nothing() {
        assert_eq!(delay_in(b"10000002c 1500"), Some(Duration::from_millis(1_500)));
        for junk in [&b""[..], b"10000002c", b"10000002c -1", b"a b c", b"\xff 1"] {
            assert_eq!(delay_in(junk), None, "{junk:?}");
        }
    }
}
