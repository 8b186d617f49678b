//! `AtomicValue`: bytes in one node, updated by compare-and-set.
//!
//! # A write is never made twice
//!
//! The reply to a write can be lost with its connection. Writing again could apply the change
//! twice; giving up is not needed if the write never reached the servers. So the node is read
//! again, after a `sync`: once this session has another connection, or has ended, the servers
//! accept nothing from the old connection (`SESSIONMOVED`, `SESSIONEXPIRED`). If the node is as it
//! was before the write, the write was not made and never will be. If it differs, nobody can tell
//! whose change that is, and the error says so.

use std::fmt;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::op::{self, Version};
use crate::client::rules::retry::Repeat;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::target::Target;
use crate::recipes::lock::mutex::Lock;
use crate::recipes::value::turns::Turns;
use crate::recipes::watch::snapshot::is_same_data;

/// Bytes that many processes update by compare-and-set. This is Curator's `DistributedAtomicValue`.
///
/// For numbers use a [`Counter`](super::Counter).
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::AtomicValue};
///
/// let zk = Client::connect(connect_string)?;
/// let value = AtomicValue::new(&zk, "/app/members")?;
/// let change = value.update(|old| Some([old, &b"worker 7\n"[..]].concat()))?;
/// println!("{} bytes now", change.after.len());
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # What it promises
/// Each update is computed from the value that it replaces, and is never applied twice. If the
/// reply is lost, and the client cannot find out whether the update was applied, the error's
/// [`applied`](crate::Error::applied) returns [`Applied::Unknown`].
///
/// # What it does not promise
/// * Fairness: the first to write wins, and the others read again.
/// * To notice that the node was deleted and created again: if its version happens to be the same,
///   the update succeeds.
///
/// # Cost
/// An update costs two round trips, and two more each time another process was faster. After its
/// second conflict, an update backs off: at first for a few round trips, later for less than 1 s.
/// Threads of one client that conflict take turns. If a turn lasts 50 ms, the other threads stop
/// waiting for it.
#[doc(alias("DistributedAtomicValue", "SharedValue"))]
#[derive(Clone)]
pub struct AtomicValue {
    target: Target,
    promotion: Option<Promotion>,
}

/// After how many lost attempts an update goes on under a lock.
#[derive(Clone)]
struct Promotion {
    lock: Lock,
    tries: u32,
}

/// The result of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change<T> {
    /// The value before.
    pub before: T,
    /// The value after; the same if the update did not change it.
    pub after: T,
    /// How many times another process was faster.
    pub lost: u32,
}

impl<T> Change<T> {
    pub(crate) fn parse<U>(self, parse: impl Fn(T) -> Result<U>) -> Result<Change<U>> {
        Ok(Change { before: parse(self.before)?, after: parse(self.after)?, lost: self.lost })
    }
}

impl AtomicValue {
    /// Creates a handle for the value at `path`. Sends nothing; the first update creates the node.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `path` is not a legal path, or is "/".
    pub fn new(client: &Client, path: &str) -> Result<Self> {
        Self::of(client, "atomic", path)
    }

    /// Creates the handle for `recipe`, whose errors name it.
    pub(crate) fn of(client: &Client, recipe: &'static str, path: &str) -> Result<Self> {
        Ok(Self { target: Target::new(client, recipe, path)?, promotion: None })
    }

    /// Sets the ACL of the nodes that this creates, parents included. Defaults to all permissions
    /// for everybody.
    pub fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.target.set_acl(acl);
        if let Some(promotion) = &mut self.promotion {
            promotion.lock = promotion.lock.clone().acl(self.target.acl.iter().cloned());
        }
        self
    }

    /// Makes an update acquire the lock at `lock_path` after `tries` conflicts. This is Curator's
    /// promotion to a mutex. It helps if many processes update the value and all of them use the
    /// lock. The lock's nodes have Curator's names, because Curator ignores others. Defaults to no
    /// lock.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `lock_path` is not a legal path, or is "/".
    pub fn promote_to_lock(mut self, lock_path: &str, tries: u32) -> Result<Self> {
        let lock = Lock::new(&self.target.client, lock_path)?
            .acl(self.target.acl.iter().cloned())
            .name_style(NameStyle::Curator);
        self.promotion = Some(Promotion { lock, tries });
        Ok(self)
    }

    /// Returns the path of the node.
    pub fn path(&self) -> &str {
        &self.target.path
    }

    /// Returns the value, which is empty if the node does not exist. The connected server may lag a
    /// little behind the others.
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`].
    pub fn get(&self) -> Result<Vec<u8>> {
        self.target.run(self.target.deadline(), "get", |call| self.read(call).map(|(data, _)| data))
    }

    /// Reads the value, passes it to `change` and writes the result, provided that nobody else has
    /// written in the meantime. Otherwise it starts over, up to the client's call timeout, 30 s by
    /// default. If `change` returns `None`, the value is left as it is.
    ///
    /// # Errors
    /// * [`Error::ConnectionLoss`],
    ///   [`Error::Timeout`],
    ///   [`Error::SessionExpired`]: see
    ///   [`Error::applied`].
    /// * [`RecipeError::TimedOut`](crate::RecipeError::TimedOut) if others were faster every time.
    ///   Its [`applied`](crate::Error::applied) returns [`Unknown`](crate::Applied::Unknown) if the
    ///   time ended during a write.
    /// * [`RecipeError::Cancelled`](crate::RecipeError::Cancelled) after [`cancel`](Self::cancel);
    ///   nothing was written.
    /// * [`Error::Invalid`] if the node's version is -1, after about 2^32
    ///   writes: the servers would overwrite it without comparing versions.
    /// * [`Code::NoAuth`].
    pub fn update(&self, change: impl FnMut(&[u8]) -> Option<Vec<u8>>) -> Result<Change<Vec<u8>>> {
        self.update_until("update", self.target.deadline(), infallible(change))
    }

    /// Like [`update`](Self::update), but tries for up to `timeout`.
    ///
    /// # Errors
    /// See [`update`](Self::update).
    pub fn update_timeout(
        &self,
        timeout: Duration,
        change: impl FnMut(&[u8]) -> Option<Vec<u8>>,
    ) -> Result<Change<Vec<u8>>> {
        self.update_until("update", Deadline::after(timeout), infallible(change))
    }

    /// Like [`update`](Self::update), but tries only once: returns `None` if another process was
    /// faster.
    ///
    /// # Errors
    /// See [`update`](Self::update).
    pub fn try_update(
        &self,
        change: impl FnMut(&[u8]) -> Option<Vec<u8>>,
    ) -> Result<Option<Change<Vec<u8>>>> {
        self.update_once("try_update", infallible(change))
    }

    /// Sets the value, whatever it was before.
    ///
    /// # Errors
    /// See [`update`](Self::update).
    pub fn set(&self, value: impl AsRef<[u8]>) -> Result<()> {
        let value = value.as_ref();
        self.target.run(self.target.deadline(), "set", |call| {
            loop {
                let set = op::SetData::new(&*self.target.path, value);
                match call.write(&self.target.client, set, Repeat::IfNotApplied) {
                    Err(error) if error.is_no_node() => {}
                    done => return done.map(drop),
                }
                match self.create(value, call) {
                    Err(error) if error.is_node_exists() => {}
                    done => return done.map(drop),
                }
            }
        })
    }

    /// Creates the node with this value if it does not exist. Returns whether it did. This is
    /// Curator's `initialize`, and Kazoo's default value.
    ///
    /// # Errors
    /// See [`update`](Self::update).
    pub fn initialize(&self, value: impl AsRef<[u8]>) -> Result<bool> {
        self.target.run(self.target.deadline(), "initialize", |call| {
            match self.create(value.as_ref(), call) {
                Err(error) if error.is_node_exists() => Ok(false),
                done => done.map(|_| true),
            }
        })
    }

    /// Ends all current updates of this handle and its clones. An update whose write was already
    /// sent still waits for the reply.
    pub fn cancel(&self) {
        self.target.cancel();
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.target.deadline()
    }

    pub(crate) fn update_until(
        &self,
        op: &'static str,
        deadline: Deadline,
        change: impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<Change<Vec<u8>>> {
        self.run_update(op, deadline, |call| self.update_by(call, change))
    }

    /// Runs `work` as a call that other writers may keep waiting.
    pub(super) fn run_update<T>(
        &self,
        op: &'static str,
        deadline: Deadline,
        work: impl FnOnce(&Call<'_>) -> Result<T>,
    ) -> Result<T> {
        self.target.run(deadline, (op, "a moment without other writers"), work)
    }

    pub(super) fn update_by(
        &self,
        call: &Call<'_>,
        mut change: impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<Change<Vec<u8>>> {
        let turns = self.target.shared_state::<Turns>();
        let (mut lost, mut turn, mut guard, mut is_synced) = (0_u32, None, None, false);
        loop {
            if turn.is_none() && !self.is_promoted() && (lost > 0 || turns.are_taken()) {
                turn = Some(turns.wait(call));
            }
            let began = Instant::now();
            if let Some(change) = self.attempt(call, &mut is_synced, &mut change)? {
                return Ok(Change { lost, ..change });
            }
            lost = lost.saturating_add(1);
            match &self.promotion {
                Some(Promotion { lock, tries }) if lost >= *tries && guard.is_none() => {
                    // In the same call: a cancel before this wait began ends it too.
                    guard = Some(lock.clone().queue().acquire_by(call)?);
                }
                _ => pause(lost, began.elapsed(), call)?,
            }
        }
    }

    /// Whether an update may wait for a lock. No other update may wait for such an update.
    pub(super) fn is_promoted(&self) -> bool {
        self.promotion.is_some()
    }

    pub(super) fn target(&self) -> &Target {
        &self.target
    }

    pub(crate) fn update_once(
        &self,
        op: &'static str,
        mut change: impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<Option<Change<Vec<u8>>>> {
        self.target
            .run(self.target.deadline(), op, |call| self.attempt(call, &mut false, &mut change))
    }

    /// Reads, changes and writes once. `None` if somebody else wrote in between, or if the write
    /// was certainly not made.
    ///
    /// `is_synced` makes it read up to date. It is set once `change` has left a value as it is, or
    /// has failed.
    fn attempt(
        &self,
        call: &Call<'_>,
        is_synced: &mut bool,
        change: &mut impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<Option<Change<Vec<u8>>>> {
        let read = || self.read(call);
        let (before, stat) =
            if *is_synced { call.up_to_date(&self.target.client, read)? } else { read()? };
        let changed = change(&before);
        if let Ok(Some(after)) = changed {
            let written = self.write_over(stat.as_ref(), &after, Repeat::IfNotApplied, call)?;
            return Ok(written.map(|_| Change { before, after, lost: 0 }));
        }
        // No write finds out whether this value is an old one.
        let may_be_old = !std::mem::replace(is_synced, true);
        if may_be_old && call.up_to_date(&self.target.client, read)?.0 != before {
            return Ok(None);
        }
        changed.map(|_| Some(Change { after: before.clone(), before, lost: 0 }))
    }

    /// Replaces the value that was read with `stat`, and returns the new stat. Of a new node, that
    /// has only the transaction. `None` if the write was certainly not made.
    pub(super) fn write_over(
        &self,
        stat: Option<&Stat>,
        value: &[u8],
        repeat: Repeat,
        call: &Call<'_>,
    ) -> Result<Option<Stat>> {
        let written = match stat {
            Some(stat) => {
                let version = Version::Exactly(stat.version);
                let set = op::SetData::new(&*self.target.path, value).version(version);
                call.write(&self.target.client, set, repeat)
            }
            None => self.create(value, call).map(|mzxid| Stat { mzxid, ..Stat::default() }),
        };
        let error = match written {
            Ok(stat) => return Ok(Some(stat)),
            Err(error) => error,
        };
        match error.code() {
            Some(Code::BadVersion | Code::NodeExists | Code::NoNode) => Ok(None),
            _ if error.applied() == Applied::No => Err(error),
            _ => self.resolve(error, stat, call).map(|()| None),
        }
    }

    /// Succeeds if the write over `stat`, which lost its reply with `error`, was not made.
    pub(super) fn resolve(&self, error: Error, stat: Option<&Stat>, call: &Call<'_>) -> Result<()> {
        // Why it could not be found out does not matter to the caller.
        if error.is_terminal() || !self.is_untouched(stat, call).unwrap_or(false) {
            return Err(error);
        }
        call.resolved();
        Ok(())
    }

    /// Replaces the value that was `read`; `false` if somebody else has written since.
    pub(crate) fn try_set(&self, read: &Stat, value: &[u8]) -> Result<bool> {
        self.target.run(self.target.deadline(), "try_set", |call| {
            loop {
                if self.write_over(Some(read), value, Repeat::IfNotApplied, call)?.is_some() {
                    return Ok(true);
                }
                // Perhaps it was not written only because the connection broke.
                match self.read(call)? {
                    (_, Some(now)) if is_same_data(&now, read) => {}
                    _ => return Ok(false),
                }
            }
        })
    }

    /// Returns the value and the node's stat. Creates the node with `seed` if it is missing.
    pub(crate) fn get_or_create(&self, seed: &[u8]) -> Result<(Vec<u8>, Stat)> {
        self.target.run(self.target.deadline(), "get", |call| {
            loop {
                if let (value, Some(stat)) = self.read(call)? {
                    return Ok((value, stat));
                }
                match self.create(seed, &call.auxiliary()) {
                    Err(error) if error.is_node_exists() => {}
                    // Whether it was this create that made the node does not matter.
                    Err(error) if self.target.client.scope().is_retryable(&error) => {}
                    made => made.map(drop)?,
                }
            }
        })
    }

    /// Whether the node is as it was when it was read, and no earlier write of this session can
    /// still change it.
    fn is_untouched(&self, then: Option<&Stat>, call: &Call<'_>) -> Result<bool> {
        let exists = || call.exists(&self.target.client, &self.target.path);
        let now = call.up_to_date(&self.target.client, exists)?;
        Ok(match (then, now) {
            (None, Existence::Absent) => true,
            (Some(then), Existence::Present(now)) => is_same_data(then, &now),
            _ => false,
        })
    }

    pub(super) fn read(&self, call: &Call<'_>) -> Result<(Vec<u8>, Option<Stat>)> {
        match call.read(&self.target.client, op::GetData::new(&*self.target.path)) {
            Ok((data, stat)) => Ok((data, Some(stat))),
            Err(error) if error.is_no_node() => Ok((Vec::new(), None)),
            Err(error) => Err(error),
        }
    }

    /// Returns the id of the transaction.
    fn create(&self, value: &[u8], call: &Call<'_>) -> Result<i64> {
        loop {
            let acl = self.target.acl.iter().cloned();
            let create = op::Create::new(&*self.target.path).data(value).acl(acl);
            match call.write(&self.target.client, create, Repeat::IfNotApplied) {
                Err(error) if error.is_no_node() => {
                    self.target.ensure_above(call, &self.target.path)?;
                }
                done => return done.map(|created| created.zxid),
            }
        }
    }
}

fn infallible(
    mut change: impl FnMut(&[u8]) -> Option<Vec<u8>>,
) -> impl FnMut(&[u8]) -> Result<Option<Vec<u8>>> {
    move |old| Ok(change(old))
}

/// From the second loss on, a random pause spreads the rivals. It grows with the time that the lost
/// attempt `took`, which reflects both the distance to the servers and the number of rivals.
pub(super) fn pause(lost: u32, took: Duration, call: &Call<'_>) -> Result<()> {
    let most = match lost {
        0 | 1 => return Ok(()),
        2..=32 => took.saturating_mul(4).clamp(SHORTEST_STEP, LONGEST_STEP) * lost,
        // The rivals do not seem to pause, so only frequent attempts can find a gap.
        _ => Duration::from_millis(20),
    };
    call.back_off(most.mul_f64(fastrand::f64()))
}

const SHORTEST_STEP: Duration = Duration::from_micros(500);
const LONGEST_STEP: Duration = Duration::from_millis(25);

impl fmt::Debug for AtomicValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AtomicValue").field("path", &self.target.path).finish_non_exhaustive()
    }
}
