//! Leases: locks for a fixed time, which outlive sessions and processes.
//!
#![doc = include_str!("../lock/which.md")]
//!
//! A [`Lease`] has one holder at a time, a [`MultiLease`] up to N.
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use std::time::Duration;
//! use zookeeper_blocking::{Client, recipes::Lease};
//!
//! let zk = Client::connect(connect_string)?;
//! let hourly = Duration::from_secs(70 * 60);
//! let cleanup = Lease::new(&zk, "/app/leases/cleanup", hourly)?.identifier("worker 7");
//! if let Some(lease) = cleanup.try_acquire()? {
//!     println!("cleaning up, with fence {}", lease.fence());
//! }
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What they promise
//! * The holder keeps the lease until it ends or is released, whatever happens to the holder's
//!   session and process.
//! * All times come from the clock of the ensemble's leader, which the reply to each write
//!   contains. So a client with a wrong clock neither ends a lease early nor extends it.
//! * Each holder has a larger [fence](HeldLease::fence) than every earlier one.
//!
//! # What they do not promise
//! That clients are served in order, nor protection against Kazoo clients with wrong clocks; see
//! [`Lease`].
//!
//! # Layout
//!
//! | node | holds |
//! |---|---|
//! | `<path>/lease_holder` | persistent: `{"version": 1, "holder": "…", "end": "…"}` |
//! | `<path>/<32 hex>__lock__<10 digits>` | ephemeral: a lock, held while a client writes the lease |
//!
//! A [`MultiLease`] has one such path for each slot: `<path>/0`, `<path>/1` and so on. The layout
//! is that of Kazoo's leases, so Kazoo's clients can take part. They use their own clocks.

mod held;
mod multi;
mod record;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::repeat::Repeat;
use crate::client::op::{self, Operation, Version};
use crate::client::transaction::{OpResult, Transaction};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::clock;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::target::Target;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::queue::LockQueue;
use crate::recipes::lock::role::Role;
use record::{NoRecord, Record};

pub use held::HeldLease;
pub use multi::MultiLease;

/// A lock for a fixed time, for example for a cron job that only one of several hosts should run.
///
/// The holder keeps the lease until it ends, even if its session expires or its process dies.
/// Dropping the [`HeldLease`] does not release it either. To renew a lease, acquire it again with
/// the same [`identifier`](Self::identifier).
///
/// For a job that runs every hour, a lease of 70 minutes keeps the job on one host: that host
/// renews the lease each time, and if it dies, one run is left out. With a lease of 50 minutes, the
/// first host to ask runs the job each time.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::time::Duration;
/// use zookeeper_blocking::{Client, recipes::Lease};
///
/// let zk = Client::connect(connect_string)?;
/// let hourly = Duration::from_secs(70 * 60);
/// let cleanup = Lease::new(&zk, "/app/leases/cleanup", hourly)?.identifier("worker 7");
/// if let Some(lease) = cleanup.try_acquire()? {
///     println!("cleaning up, with fence {}", lease.fence());
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// Acquiring a lease costs four round trips, and renewing it three. An attempt on a lease that
/// another client holds costs two, and cannot delay that client.
///
/// # What it does not promise
/// * That there is only one holder at a time if Kazoo clients with wrong clocks take part, or if
///   two processes have the same identifier: then the later one takes over. Their
///   [fences](HeldLease::fence) differ.
/// * That the clock of the ensemble's leader is right, or agrees with that of the next leader.
/// * That [`HeldLease::is_held`] is right after the machine was suspended: on some systems its
///   clock stands still meanwhile.
/// * That any time is left when the lease is returned. It runs from the request, and an outage can
///   delay the reply. So check [`HeldLease::is_held`] before you start.
/// * That a renewal never waits for another client. Clients that find the lease free, and those of
///   Kazoo at every attempt, hold a lock for a moment. If one fails in that moment, the lock is
///   blocked until its session expires. If you must rule that out, renew more than a session
///   timeout before the end.
/// * First come, first served. For that, use a [`Lock`](crate::recipes::Lock).
#[derive(Clone)]
#[doc(alias = "NonBlockingLease")]
pub struct Lease {
    /// The lock under which the record is read and written.
    queue: LockQueue,
    identifier: String,
    duration: Duration,
    memory: Arc<Mutex<Memory>>,
}

/// What a handle, its clones and their guards have done.
#[derive(Debug, Default)]
struct Memory {
    /// The end of the lease that they have acquired last, unless they have released it.
    end: Option<Instant>,
    releases: u64,
}

/// The holder of a [`Lease`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseHolder {
    /// The identifier that the holder has chosen.
    pub identifier: String,
    #[doc(hidden)]
    #[deprecated = "use `identifier`"]
    pub holder: String,
    /// The end of the lease, in seconds since the Unix epoch.
    pub end_s: i64,
    /// The holder's fence.
    pub fence: i64,
}

impl Lease {
    /// Creates a handle for the lease at `path`, which lasts for `duration`. Its end is rounded
    /// down to whole seconds. Sends nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `path` is not a legal path, or is "/", or if `duration` is less than a
    /// second or more than a hundred years.
    pub fn new(client: &Client, path: &str, duration: Duration) -> Result<Self> {
        let queue = LockQueue::new(client, path, Role::Lock, "lease")?;
        let queue = LockQueue { record: Some(RECORD), ..queue };
        if duration < Duration::from_secs(1) || duration > HUNDRED_YEARS {
            return Err(Error::invalid("lease", path, "less than 1 s, or more than 100 years"));
        }
        Ok(Self { queue, identifier: String::new(), duration, memory: Arc::default() }
            .identifier(""))
    }

    /// Sets the identifier of the holder. A client with the same identifier renews the lease
    /// instead of waiting for it, even after a restart.
    ///
    /// By default, or if it is empty, the identifier is random, and only this handle and its clones
    /// have it.
    pub fn identifier(mut self, identifier: impl AsRef<str>) -> Self {
        self.identifier = match identifier.as_ref() {
            "" => NameStyle::Kazoo.unique(""),
            identifier => identifier.to_owned(),
        };
        self.queue = self.queue.identifier(&self.identifier);
        self.memory = Arc::default();
        self
    }

    /// Sets the ACL of the nodes that this handle creates, parents included. Defaults to all
    /// permissions for everybody.
    pub fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.queue = self.queue.acl(acl);
        self
    }

    /// The same lease at another path. A cancel ends the waits of both.
    fn at(&self, path: String) -> Self {
        let mut lease = self.clone();
        lease.queue.target = lease.queue.target.at(path);
        lease
    }

    /// Returns the lease's path.
    pub fn path(&self) -> &str {
        self.queue.path()
    }

    /// Acquires the lease. Waits up to the client's call timeout, 30 s by default. When the lease
    /// ends or is released, all waiting clients wake up, and one of them gets it.
    ///
    /// # Errors
    /// * [`RecipeError::TimedOut`] if another client still holds it at the deadline.
    /// * [`RecipeError::Cancelled`] after [`cancel`](Self::cancel).
    /// * Those of [`try_acquire`](Self::try_acquire).
    pub fn acquire(&self) -> Result<HeldLease> {
        self.acquire_until(self.queue.target.deadline(), "acquire")
    }

    /// Acquires the lease. Waits up to `timeout`.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn acquire_timeout(&self, timeout: Duration) -> Result<HeldLease> {
        self.acquire_until(Deadline::after(timeout), "acquire_timeout")
    }

    /// Acquires the lease if it is free, has ended, or is held with the same identifier. Returns
    /// `None` if another client holds it, or if its record has a newer version of the layout.
    ///
    /// If other clients try at the same moment, it waits for their requests, up to the client's
    /// call timeout.
    ///
    /// # Errors
    /// * [`RecipeError::Unreadable`] if the node does not hold a lease.
    /// * [`Error::Timeout`] and others. If [`Error::applied`] returns
    ///   [`Unknown`](crate::Applied::Unknown), this client may have the lease, which then runs to
    ///   its end. Try again: the holder gets it at once.
    /// * Those of [`Lock::acquire`](crate::recipes::Lock::acquire).
    pub fn try_acquire(&self) -> Result<Option<HeldLease>> {
        self.run(self.queue.target.deadline(), "try_acquire", |call| {
            Ok(self.take(None, false, call)?.ok())
        })
    }

    /// Ends all current waits on this handle and its clones, with [`RecipeError::Cancelled`].
    /// Leases that are held are not affected.
    pub fn cancel(&self) {
        self.queue.target.cancel();
    }

    /// Returns the holder of the lease, or the last one if the lease has ended. Returns `None` if
    /// it never had a holder, if it was released, or if its record has a newer version of the
    /// layout.
    ///
    /// # Errors
    /// [`RecipeError::Unreadable`], and the errors that every call can return; see [`Error`].
    pub fn holder(&self) -> Result<Option<LeaseHolder>> {
        self.run(self.queue.target.deadline(), "holder", |call| self.read_holder(call))
    }

    fn read_holder(&self, call: &Call<'_>) -> Result<Option<LeaseHolder>> {
        match call.read(&self.queue.target.client, op::GetData::new(self.node())) {
            Err(error) if error.is_no_node() => Ok(None),
            read => {
                let (data, stat) = read?;
                let record = known(&data, call)?;
                Ok(record.map(|Record { holder: identifier, end: end_s }| LeaseHolder {
                    #[allow(deprecated)]
                    holder: identifier.clone(),
                    identifier,
                    end_s,
                    fence: stat.czxid,
                }))
            }
        }
    }

    /// Whether the record has this handle's identifier, even if the lease is over.
    fn is_own(&self, call: &Call<'_>) -> Result<bool> {
        match self.read_holder(call) {
            Err(Error::Recipe { why: RecipeError::Unreadable, .. }) => Ok(false),
            holder => Ok(holder?.is_some_and(|holder| holder.identifier == self.identifier)),
        }
    }

    fn acquire_until(&self, deadline: Deadline, op: &'static str) -> Result<HeldLease> {
        self.run(deadline, op, |call| acquire_first(call, || Ok(std::iter::once(self.clone()))))
    }

    fn run<T>(
        &self,
        deadline: Deadline,
        op: &'static str,
        work: impl FnOnce(&Call<'_>) -> Result<T>,
    ) -> Result<T> {
        self.queue.target.run(deadline, (op, "the lease"), work)
    }

    /// Takes the lease if this holder may have it. To renew a lease, `renewed` is its guard: then
    /// only that one is taken. A refusal has a watch if `armed`.
    fn take(
        &self,
        renewed: Option<&HeldLease>,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Result<HeldLease, Refusal>> {
        let is_holder = self.memory.lock().end.is_some_and(|end| Instant::now() < end);
        if renewed.is_none() && !is_holder {
            if let Some((fence, over)) = self.find_other_holder(call)? {
                return self.refusal(fence, over, armed, call).map(Err);
            }
        }
        let taken = self.queue.while_held(call, |lock| {
            match self.take_under(&lock, renewed, armed, call) {
                // The renewal may have been done. Another attempt would see its new fence, and take
                // the lease for another client's.
                Err(error @ Error::SessionExpired { .. }) if renewed.is_some() => {
                    Ok(Some(Err(error)))
                }
                taken => taken.map(|taken| taken.map(Ok)),
            }
        });
        taken.and_then(|taken| taken)
    }

    /// Returns the fence and the end of another client's lease, if one is certainly running. This
    /// does not take the lock: a client that failed while it held the lock would keep the holder
    /// from renewing.
    fn find_other_holder(&self, call: &Call<'_>) -> Result<Option<(Option<i64>, Instant)>> {
        let Target { client, acl, .. } = &self.queue.target;
        let end_after = |data: &[u8], now_ms| {
            let record =
                Record::decode(data).ok().filter(|record| record.holder != self.identifier);
            record.map(|record| record.end * 1000).filter(|end_ms| *end_ms > now_ms)
        };
        // Neither a lagging server nor a wrong clock does harm here: the lock is taken needlessly.
        let read = |client: &Client| call.wait(call.submit(client, op::GetData::new(self.node()))?);
        match call.repeat(client, Repeat::Read, read) {
            Ok((data, _)) if end_after(&data, clock::now_ms()).is_some() => {}
            Err(error) if !error.is_no_node() => return Err(error),
            _ => return Ok(None),
        }
        // No other client ever sees this node.
        let path = self.queue.target.below(&NameStyle::Kazoo.unique("__clock__"));
        let create = op::Create::new(path.as_str()).acl(acl.iter().cloned());
        let stamp = Transaction::new().op(create).set_data(&*path, "", 0).delete(&*path, 1);
        let time = |results: Vec<OpResult>| Some(results.get(1)?.stat()?.mtime_ms);
        Ok(self.read_with_time(client, stamp, time, call)?.and_then(|seen| {
            let end_ms = end_after(&seen.data, seen.now_ms)?;
            Some((seen.stat.map(|stat| stat.czxid), seen.until(end_ms)))
        }))
    }

    /// `None` if the lock was lost meanwhile.
    fn take_under(
        &self,
        lock: &Hold,
        renewed: Option<&HeldLease>,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Option<Result<HeldLease, Refusal>>> {
        let mut sent: Option<(Vec<u8>, Instant)> = None;
        let mut before = None;
        loop {
            // This write changes nothing.
            let stamp = op::SetData::new(lock.path(), &*self.queue.identifier);
            let seen =
                self.read_with_time(lock.session(), stamp, |stat| Some(stat.mtime_ms), call)?;
            let Some(seen) = seen else { return Ok(None) };
            call.resolved();
            let fence = seen.stat.map(|stat| stat.czxid);
            if let Some((data, until)) = sent.take() {
                // The write whose answer was lost had been done: nobody else writes under this
                // lock.
                if fence != before && data == seen.data {
                    return Ok(fence.map(|fence| Ok(self.held(fence, data, until))));
                }
            }
            let record = match seen.stat {
                Some(_) => Some(known(&seen.data, call)?),
                None => None,
            };
            let may_take = match (&record, renewed) {
                (_, Some(renewed)) => match &seen.stat {
                    Some(stat) => renewed.owns(&seen.data, stat, lock, call)?,
                    None => false,
                },
                (None, None) => true,
                (Some(None), None) => false,
                (Some(Some(record)), None) => {
                    record.holder == self.identifier || record.end * 1000 <= seen.now_ms
                }
            };
            if !may_take {
                let end = record.flatten().map_or(i64::MAX, |record| record.end * 1000);
                return self.refusal(fence, seen.until(end), armed, call).map(|it| Some(Err(it)));
            }
            // Cut to the second, as Kazoo does. So it is never longer than asked for.
            let end_ms = seen.now_ms.saturating_add(millis(self.duration));
            let record = Record { holder: self.identifier.clone(), end: end_ms.div_euclid(1000) };
            let until = seen.until(record.end * 1000);
            let data = record.encode().into_bytes();
            match self.write(lock, &seen, &data, call) {
                Ok(Some(fence)) => return Ok(Some(Ok(self.held(fence, data, until)))),
                Ok(None) => return Ok(None),
                Err(error) if is_overtaken(&error) => return Ok(None),
                Err(error) if error.is_transient() => (sent, before) = (Some((data, until)), fence),
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads the record and the leader's clock, in one round trip. The `time` is in the reply to
    /// the write `stamp`. `None` if that finds no node.
    fn read_with_time<O: Operation + Clone>(
        &self,
        client: &Client,
        stamp: O,
        time: impl Fn(O::Reply) -> Option<i64>,
        call: &Call<'_>,
    ) -> Result<Option<Seen>> {
        let node = self.node();
        call.repeat(client, Repeat::Read, |session| {
            let asked = Instant::now();
            let stamp = call.submit_auxiliary(session, stamp.clone())?;
            let read = call.submit(session, op::GetData::new(node.as_str()))?;
            let now_ms = match call.wait(stamp) {
                Err(error) if error.is_no_node() => None,
                stamp => time(stamp?),
            };
            let Some(now_ms) = now_ms else { return Ok(None) };
            let (data, stat) = match call.wait(read) {
                Err(error) if error.is_no_node() => (Vec::new(), None),
                read => read.map(|(data, stat)| (data, Some(stat)))?,
            };
            Ok(Some(Seen { data, stat, now_ms, asked }))
        })
    }

    /// Replaces the record that was seen, and returns the fence of the new one.
    fn write(&self, lock: &Hold, seen: &Seen, data: &[u8], call: &Call<'_>) -> Result<Option<i64>> {
        let node = self.node();
        let mut change = Transaction::new().check(lock.path(), Version::Any);
        if let Some(stat) = seen.stat {
            change = change.delete(node.as_str(), stat.version);
        }
        let create = op::Create::new(node.as_str()).data(data);
        let change = change.op(create.acl(self.queue.target.acl.iter().cloned()));
        let results = call.write(lock.session(), change, Repeat::IfNotApplied)?;
        Ok(results.iter().find_map(OpResult::created).map(|created| created.zxid))
    }

    /// What to wait for after the record with this `fence` refused the lease until `over`.
    fn refusal(
        &self,
        fence: Option<i64>,
        over: Instant,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Refusal> {
        if !armed {
            return Ok(Refusal { over, watch: None });
        }
        let node = self.node();
        let read = |watcher| op::GetData::new(node.as_str()).watcher(watcher);
        match call.watch(&self.queue.target.client, read) {
            Ok(((_, stat), watch)) if Some(stat.czxid) == fence => {
                return Ok(Refusal { over, watch: Some(watch) });
            }
            Err(error) if !error.is_no_node() => {
                return Err(error);
            }
            _ => {}
        }
        // The record may have changed since: look again at once.
        Ok(Refusal { over: Instant::now(), watch: None })
    }

    fn held(&self, fence: i64, record: Vec<u8>, until: Instant) -> HeldLease {
        let mut lease = self.clone();
        // A cancel of the waits for a lease does not affect a holder that releases it.
        lease.queue.target = lease.queue.target.apart();
        HeldLease::new(lease, fence, record, until)
    }

    fn node(&self) -> String {
        self.queue.target.below(RECORD)
    }
}

/// Waits until one of the leases can be taken. `leases` lists them for each attempt.
fn acquire_first<L: Iterator<Item = Lease>>(
    call: &Call<'_>,
    leases: impl Fn() -> Result<L>,
) -> Result<HeldLease> {
    loop {
        let (mut over, mut watches) = (Instant::now() + HUNDRED_YEARS, Vec::new());
        for lease in leases()? {
            match lease.take(None, true, call)? {
                Ok(held) => return Ok(held),
                Err(refusal) => {
                    over = over.min(refusal.over);
                    watches.extend(refusal.watch);
                }
            }
        }
        // All clients wait for the same moment. This spreads them.
        let until = over + SPREAD.mul_f64(fastrand::f64());
        call.wait_for_until(&watches.iter().collect::<Vec<_>>(), Deadline(Some(until)))?;
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease")
            .field("path", &self.path())
            .field("identifier", &self.identifier)
            .finish_non_exhaustive()
    }
}

/// The record, and the leader's time.
struct Seen {
    data: Vec<u8>,
    /// `None` if there is no record.
    stat: Option<Stat>,
    /// The leader's clock, some time after `asked`.
    now_ms: i64,
    asked: Instant,
}

impl Seen {
    /// The earliest moment at which the leader's clock can show `ms`.
    fn until(&self, ms: i64) -> Instant {
        // The time in a reply is rounded down.
        let now_ms = self.now_ms.saturating_add(1);
        let left = u64::try_from(ms.saturating_sub(now_ms)).unwrap_or(0);
        let left = Duration::from_millis(left).min(HUNDRED_YEARS);
        self.asked.checked_add(left).unwrap_or(self.asked)
    }
}

/// Another client has the lease.
struct Refusal {
    /// When to try again if nothing happens before.
    over: Instant,
    /// Has an event when the record changes.
    watch: Option<Watch>,
}

/// Whether a transaction was refused because the lock was lost, or because somebody wrote the
/// record without the lock.
fn is_overtaken(error: &Error) -> bool {
    let code = error.code();
    matches!(error, Error::Transaction { .. })
        && matches!(code, Some(Code::NoNode | Code::BadVersion | Code::NodeExists))
}

/// Parses the record. `None` if it has a newer version of the layout.
fn known(data: &[u8], call: &Call<'_>) -> Result<Option<Record>> {
    match Record::decode(data) {
        Ok(record) => Ok(Some(record)),
        Err(NoRecord::Foreign) => Ok(None),
        Err(NoRecord::Unreadable) => Err(call.error(RecipeError::Unreadable)),
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Kazoo's name of the record.
const RECORD: &str = "lease_holder";

const HUNDRED_YEARS: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The time over which the clients spread that wait for the end of the same lease.
const SPREAD: Duration = Duration::from_millis(20);
