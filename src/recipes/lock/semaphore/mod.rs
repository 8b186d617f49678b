//! A semaphore: up to N leases at a time.
//!
//! Leases are taken under a [lock](crate::recipes::Lock). A client that gets the lock keeps it
//! while it waits for a free lease. So leases go to clients first come, first served, only one
//! client at a time watches them, and there are never more than the maximum.

mod limit;

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use crate::client::call::Call;
use crate::client::call::ensure_path::EnsurePath;
use crate::client::call::read::Read;
use crate::client::hold_report::WaitReport;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::watch::{Watch, Watcher};
use crate::client::{Client, Pending};
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::children;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{NodeOptions, ProtectedNode};
use crate::recipes::common::target::{Target, check_path};
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::queue::{Contender, LockQueue};
use crate::recipes::lock::role::Role;
use crate::recipes::lock::who_holds::{self, LEASES};
use limit::{Kept, Limit};

/// A semaphore: up to N holders at a time, first come, first served.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::Semaphore};
///
/// let zk = Client::connect(connect_string)?;
/// let workers = Semaphore::new(&zk, "/app/workers", 3)?.identifier("worker 7");
/// let lease = workers.acquire()?;
/// for holder in workers.holders()? {
///     println!("{} works", holder.identifier_text());
/// }
/// lease.release()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # What it does not promise
/// * To take leases back when the maximum is lowered. The holders keep their leases, and nobody
///   gets a new one until there are fewer than the new maximum.
/// * To stop a process that was paused and has lost its lease meanwhile: see [`Hold`]. The servers
///   never grant more leases than the maximum, but such a process does not know of the loss yet.
///
/// # Cost
/// Acquiring a lease costs three round trips, and releasing it costs one.
///
/// # Layout
///
/// ```text
/// Kazoo                                           Curator (InterProcessSemaphoreV2)
/// <path>              the maximum, as text        <path>/leases/_c_<uuid>-lease-<10 digits>   a lease
/// <path>/<32 hex>     a lease                     <path>/locks/…   the lock for taking leases
/// <path>-__lock__/…   the lock for taking leases
/// ```
///
/// Leases of Kazoo's and Curator's clients count too. In Kazoo's layout, so does any other child
/// whose name has 32 hex digits.
#[derive(Clone)]
#[doc(alias = "InterProcessSemaphoreV2")]
pub struct Semaphore {
    target: Target,
    limit: Limit,
    identifier: Arc<[u8]>,
    style: NameStyle,
}

impl Semaphore {
    /// Creates a handle for the semaphore at `path` with `max` leases. Sends nothing.
    ///
    /// As in Kazoo, the client that creates the node stores the maximum in it. Handles with another
    /// maximum fail, unless they [follow](Self::follow_max) the stored one. If you create the node
    /// yourself, for example to set its ACL, store the maximum in it as decimal text. Otherwise
    /// each handle uses its own maximum.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `path` is not a legal path, or is "/", or if `max` is 0 or above
    /// 2147483647.
    pub fn new(client: &Client, path: &str, max: u32) -> Result<Self> {
        let target = Target::new(client, "semaphore", path)?;
        Limit::check(max, "semaphore", path)?;
        if max == 0 {
            return Err(Error::invalid("semaphore", path, "the maximum is 0"));
        }
        let limit = Limit { own: max, kept: Kept::OnNode };
        Ok(Self { target, limit, identifier: [].into(), style: NameStyle::Kazoo })
    }

    /// Uses the maximum that is stored in the semaphore's node, and follows its changes. If the
    /// node does not exist, the handle's own maximum is stored. Kazoo's clients do not follow
    /// changes: they fail if the stored maximum differs from their own.
    ///
    /// The semaphore's node is then persistent even where the client [creates parents as
    /// containers](Client::with_container_parents), so that the maximum is not lost with the last
    /// lease. In Curator's layout, acquiring costs one more round trip.
    pub fn follow_max(mut self) -> Self {
        self.target.client = self.target.client.with_persistent_parents();
        self.limit.kept = Kept::OnNodeFollowed;
        self
    }

    /// Uses the number at `path`, a `SharedCount` of Curator, as the maximum, and follows its
    /// changes. If that node does not exist, the handle's own maximum is stored there.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `path` is not a legal path, or is "/".
    pub fn shared_count(mut self, path: &str) -> Result<Self> {
        check_path(path, "shared_count")?;
        self.limit.kept = Kept::SharedCount(path.into());
        Ok(self)
    }

    /// Sets the identifier, such as a host name, by which other clients can recognise this one in
    /// the list of [`holders`](Self::holders). Empty by default.
    pub fn identifier(mut self, identifier: impl AsRef<[u8]>) -> Self {
        self.identifier = identifier.as_ref().into();
        self
    }

    /// Sets the ACL of the nodes that this handle creates, parents included. Defaults to all
    /// permissions for everybody.
    pub fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.target.set_acl(acl);
        self
    }

    /// Sets which library's layout to use. Defaults to [`NameStyle::Kazoo`]. All clients of a
    /// semaphore must use the same.
    ///
    /// Curator's layout does not store the maximum. So create all handles with the same one, or use
    /// a [shared count](Self::shared_count).
    pub fn name_style(mut self, style: NameStyle) -> Self {
        self.limit.kept = match (style, self.limit.kept) {
            (NameStyle::Kazoo, Kept::Nowhere) => Kept::OnNode,
            (NameStyle::Curator, Kept::OnNode) => Kept::Nowhere,
            (_, kept) => kept,
        };
        self.style = style;
        self
    }

    /// Returns the semaphore's path.
    pub fn path(&self) -> &str {
        &self.target.path
    }

    /// Acquires a lease. Waits up to the client's call timeout, 30 s by default.
    ///
    /// A lost connection does not end the wait. If the session expires, the client loses its place
    /// in the queue, and joins the end of the queue in the next session.
    ///
    /// # Errors
    /// No node is left behind after any of these.
    /// * [`RecipeError::TimedOut`](crate::RecipeError::TimedOut) if there was no free lease by the
    ///   deadline.
    /// * [`RecipeError::Cancelled`](crate::RecipeError::Cancelled) after [`cancel`](Self::cancel).
    /// * [`RecipeError::LimitMismatch`](crate::RecipeError::LimitMismatch) if the stored maximum
    ///   differs from the handle's own.
    /// * Those of [`Lock::acquire`](crate::recipes::Lock::acquire).
    pub fn acquire(&self) -> Result<SemaphoreGuard> {
        self.acquire_until(1, self.target.deadline(), "acquire")
            .and_then(|leases| self.only(leases))
    }

    /// Acquires a lease. Waits up to `timeout`.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn acquire_timeout(&self, timeout: Duration) -> Result<SemaphoreGuard> {
        let deadline = Deadline::after(timeout);
        self.acquire_until(1, deadline, "acquire_timeout").and_then(|leases| self.only(leases))
    }

    /// Acquires a lease if one is free. Returns `None` if none is, or if another client is
    /// acquiring one at this moment.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn try_acquire(&self) -> Result<Option<SemaphoreGuard>> {
        let leases = self.target.try_run("try_acquire", |call| self.acquire_by(1, call))?;
        leases.map(|leases| self.only(leases)).transpose()
    }

    /// Acquires `count` leases, all or none. Waits up to the client's call timeout, 30 s by
    /// default. Clients that come later wait behind this one, even if they want fewer leases.
    ///
    /// # Errors
    /// Those of [`acquire`](Self::acquire), and [`Error::Invalid`] if `count` is 0 or above the
    /// maximum. A handle that follows a stored maximum waits for that to be raised instead.
    pub fn acquire_many(&self, count: u32) -> Result<Vec<SemaphoreGuard>> {
        self.acquire_until(count, self.target.deadline(), "acquire_many")
    }

    /// Acquires `count` leases, all or none. Waits up to `timeout`.
    ///
    /// # Errors
    /// See [`acquire_many`](Self::acquire_many).
    pub fn acquire_many_timeout(
        &self,
        count: u32,
        timeout: Duration,
    ) -> Result<Vec<SemaphoreGuard>> {
        self.acquire_until(count, Deadline::after(timeout), "acquire_many_timeout")
    }

    /// Acquires `count` leases if that many are free; otherwise acquires none and returns `None`.
    ///
    /// # Errors
    /// See [`acquire_many`](Self::acquire_many).
    pub fn try_acquire_many(&self, count: u32) -> Result<Option<Vec<SemaphoreGuard>>> {
        self.check_count(count, "try_acquire_many")?;
        self.target.try_run("try_acquire_many", |call| self.acquire_by(count, call))
    }

    /// Ends all current waits on this handle and its clones, with
    /// [`RecipeError::Cancelled`](crate::RecipeError::Cancelled). Later calls, and leases that are
    /// held, are not affected.
    pub fn cancel(&self) {
        self.target.cancel();
    }

    /// Returns the holders of leases, the oldest lease first. Clients that wait are not included.
    /// The list is empty if the semaphore was never used.
    ///
    /// # Errors
    /// Only the errors that every call can return; see [`Error`].
    pub fn holders(&self) -> Result<Vec<Contender>> {
        self.run("holders", |call| {
            let target = self.target.at(self.leases_path());
            let leases =
                children::read_chosen(&target, call, |names| self.leases(names).collect())?;
            let mut holders: Vec<_> = leases.into_iter().map(Contender::of).collect();
            holders.sort_by_key(|holder| holder.fence);
            Ok(holders)
        })
    }

    /// Returns the stored maximum, or the handle's own if none is stored.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn get_max(&self) -> Result<u32> {
        self.run("get_max", |call| {
            let Some(node) = self.limit.node(self.path()) else { return Ok(self.limit.own) };
            match call.read(&self.target.client, op::GetData::new(node)) {
                Err(error) if error.is_no_node() => Ok(self.limit.own),
                data => self.limit.read(&data?.0).map_err(|why| call.error(why)),
            }
        })
    }

    /// Stores a new maximum. If it is larger, waiting clients get leases at once. If it is smaller,
    /// nobody gets a lease until enough have been released. With 0, nobody gets a lease.
    ///
    /// # Errors
    /// [`Error::Invalid`] unless the handle [follows](Self::follow_max) the stored maximum or uses
    /// a [shared count](Self::shared_count), and for numbers above 2147483647.
    pub fn set_max(&self, max: u32) -> Result<()> {
        Limit::check(max, "set_max", self.path())?;
        let node = self.limit.node(self.path()).filter(|_| self.limit.is_followed());
        let Some(node) = node else {
            let why = "this handle does not follow a stored maximum (see `follow_max`)";
            return Err(Error::invalid("set_max", self.path(), why));
        };
        self.run("set_max", |call| {
            let bytes = self.limit.bytes(max);
            loop {
                let set = op::SetData::new(node, &bytes);
                match call.write(&self.target.client, set, Repeat::Idempotent) {
                    Err(error) if error.is_no_node() => {
                        self.limit_node(&bytes).create(call, &self.target.client, node)?;
                    }
                    set => return set.map(drop),
                }
            }
        })
    }

    /// Runs a call that waits for servers only.
    fn run<T>(&self, op: &'static str, work: impl FnOnce(&Call<'_>) -> Result<T>) -> Result<T> {
        self.target.run(self.target.deadline(), op, work)
    }

    fn acquire_until(
        &self,
        count: u32,
        deadline: Deadline,
        op: &'static str,
    ) -> Result<Vec<SemaphoreGuard>> {
        self.check_count(count, op)?;
        self.target.run(deadline, (op, "a lease"), |call| self.acquire_by(count, call))
    }

    fn acquire_by(&self, count: u32, call: &Call<'_>) -> Result<Vec<SemaphoreGuard>> {
        let mut report = WaitReport::begin(&self.target.client, "semaphore", self.path(), call);
        if self.style == NameStyle::Curator && matches!(self.limit.kept, Kept::OnNodeFollowed) {
            // Or the node would be created empty, as one above the lock and the leases.
            let Target { client, path, acl, .. } = &self.target;
            if !call.exists(client, path)?.exists() {
                let data = &self.limit.bytes(self.limit.own);
                EnsurePath { data, ..EnsurePath::parents(acl) }.create(
                    &call.auxiliary(),
                    client,
                    path,
                )?;
            }
        }
        if call.only_tries() {
            // Before it takes the lock too: its node there would hold up others for nothing.
            let view = call.in_a_session(&self.target.client, |session| {
                let read = || self.read_leases(session, call, false);
                call.find(session, |view| view.has_free(count), read)
            })?;
            if !view.has_free(count) {
                call.check_may_wait()?;
            }
        }
        let mut leases = self.lock().while_held(call, |lock| {
            // The first read sets no watches: mostly there are free leases.
            let mut view = self.read_leases(lock.session(), call, false)?;
            while !view.has_free(count) {
                call.check_may_wait()?;
                call.wait_for(&view.watches.iter().collect::<Vec<_>>())?;
                view = self.read_leases(lock.session(), call, true)?;
            }
            let leases = (0..count).map(|_| self.take_lease(&lock, call));
            let leases: Option<Vec<_>> = leases.collect::<Result<_>>()?;
            // They may have been lost while this waited for the answers.
            Ok(leases.filter(|leases| leases.iter().all(|lease| lease.is_held())))
        })?;
        leases.iter_mut().for_each(|lease| lease.0.report_acquired(&mut report));
        Ok(leases)
    }

    /// Takes a lease. `None` if somebody deleted the node of the `lock`: another client may have
    /// the lock now, and have seen the same free lease.
    fn take_lease(&self, lock: &Hold, call: &Call<'_>) -> Result<Option<SemaphoreGuard>> {
        let (mode, mark) = match self.style {
            NameStyle::Kazoo => (CreateMode::Ephemeral, ""),
            NameStyle::Curator => (CreateMode::EphemeralSequential, "lease-"),
        };
        let options = NodeOptions {
            parent: &self.leases_path(),
            parent_data: &self.leases_data(),
            unique: self.style.unique(mark),
            mode,
            data: &self.identifier,
            acl: &self.target.acl,
        };
        let own_node = ProtectedNode::create_under(lock.own_node(), &options, call)?;
        Ok(own_node.map(Hold::new).map(|mut hold| {
            hold.refresh();
            SemaphoreGuard(hold)
        }))
    }

    fn only(&self, leases: Vec<SemaphoreGuard>) -> Result<SemaphoreGuard> {
        let lease = leases.into_iter().next();
        lease.ok_or_else(|| Error::invalid("acquire", self.path(), "no lease"))
    }

    /// Counts the leases and reads the maximum, in one round trip. Sets watches if `armed`.
    fn read_leases(&self, client: &Client, call: &Call<'_>, armed: bool) -> Result<View> {
        let (leases_path, node) = (self.leases_path(), self.limit.node(self.path()));
        let list = |watcher| match watcher {
            Some(watcher) => op::GetChildren::new(&*leases_path).watcher(watcher),
            None => op::GetChildren::new(&*leases_path),
        };
        let read = |node| {
            submit(client, call, armed && self.limit.is_followed(), move |watcher| match watcher {
                Some(watcher) => op::GetData::new(node).watcher(watcher),
                None => op::GetData::new(node),
            })
        };
        // The number of children may include other nodes. If it is too high, a listing follows.
        let counts_only = !armed && !call.only_tries() && self.limit.own > FEW_LEASES;
        // Returns `None` if it had to create a node.
        let attempt = |client: &Client| {
            let listed = (!counts_only).then(|| submit(client, call, armed, list)).transpose()?;
            let count = || call.submit_exists(client, &leases_path, false);
            let counted = counts_only.then(count).transpose()?;
            let data = node.map(read).transpose()?;
            let (mut leased, mut watches) = (None, Vec::new());
            if let Some((children, watch)) = listed {
                watches.extend(watch);
                match call.wait(children) {
                    Err(error) if error.is_no_node() => {}
                    children => leased = Some(self.leases(&children?).count()),
                }
            } else if let Some(counted) = counted {
                let (found, _) = call.wait_exists(counted)?;
                let children = found.stat().map_or(i32::MAX, |stat| stat.num_children);
                leased = found.exists().then_some(children.unsigned_abs() as usize);
            }
            let Some(leased) = leased else {
                let (data, acl) = (&self.leases_data(), &self.target.acl);
                let parent = EnsurePath { data, ..EnsurePath::parents(acl) };
                return parent.create(&call.auxiliary(), client, &leases_path).map(|()| None);
            };
            let mut view = View { max: self.limit.own, leased, watches };
            if let (Some((data, watch)), Some(node)) = (data, node) {
                match call.wait(data) {
                    Err(error) if error.is_no_node() => {
                        let bytes = self.limit.bytes(self.limit.own);
                        let created =
                            self.limit_node(&bytes).create(&call.auxiliary(), client, node);
                        return created.map(|()| None);
                    }
                    data => view.max = self.limit.read(&data?.0).map_err(|why| call.error(why))?,
                }
                view.watches.extend(watch);
            }
            Ok(Some(view))
        };
        loop {
            if let Some(view) = call.repeat(client, Repeat::Read, attempt)? {
                return Ok(view);
            }
        }
    }

    /// Describes the node that stores the maximum. It is never a container.
    fn limit_node<'a>(&'a self, data: &'a [u8]) -> EnsurePath<'a> {
        EnsurePath {
            mode: Some(CreateMode::Persistent),
            data,
            ..EnsurePath::parents(&self.target.acl)
        }
    }

    /// The lock under which leases are taken.
    fn lock(&self) -> LockQueue {
        let path = match self.style {
            NameStyle::Kazoo => format!("{}-__lock__", self.path()),
            NameStyle::Curator => self.target.below("locks"),
        };
        let (target, identifier) = (self.target.at(path), self.identifier.clone());
        LockQueue { target, identifier, style: self.style, role: Role::Lock, record: None }
    }

    /// The parent of the leases.
    fn leases_path(&self) -> String {
        match self.style {
            NameStyle::Kazoo => self.path().to_owned(),
            NameStyle::Curator => self.target.below("leases"),
        }
    }

    /// The data of that node, should it have to be created.
    fn leases_data(&self) -> Vec<u8> {
        match self.limit.node(self.path()) {
            Some(node) if *node == *self.leases_path() => self.limit.bytes(self.limit.own),
            _ => Vec::new(),
        }
    }

    /// Those of the children that are leases. (Kazoo counts all children, so it may let in fewer
    /// clients than this crate, but never more.)
    fn leases<'c>(&self, children: &'c ChildNames) -> impl Iterator<Item = &'c str> + use<'c> {
        let style = self.style;
        children.iter().filter(move |name| match style {
            NameStyle::Kazoo => name.len() == 32 && name.bytes().all(|b| b.is_ascii_hexdigit()),
            NameStyle::Curator => who_holds::Contender::parse(name, LEASES).is_some(),
        })
    }

    fn check_count(&self, count: u32, op: &'static str) -> Result<()> {
        if count == 0 || (count > self.limit.own && !self.limit.is_followed()) {
            return Err(Error::invalid(op, self.path(), "there are never that many leases"));
        }
        Ok(())
    }
}

/// Sends a read, which sets a watch if `armed`.
fn submit<O: Read>(
    client: &Client,
    call: &Call<'_>,
    armed: bool,
    read: impl FnOnce(Option<Watcher>) -> O,
) -> Result<(Pending<O::Reply>, Option<Watch>)> {
    if armed {
        let watched = call.submit_watched(client, |watcher| read(Some(watcher)))?;
        return Ok((watched.0, Some(watched.1)));
    }
    Ok((call.submit(client, read(None))?, None))
}

/// A list of this many leases costs no more than their number.
const FEW_LEASES: u32 = 16;

/// What a look at the leases showed.
struct View {
    max: u32,
    leased: usize,
    /// Empty unless the look was armed.
    watches: Vec<Watch>,
}

impl View {
    fn has_free(&self, count: u32) -> bool {
        self.leased as u64 + u64::from(count) <= u64::from(self.max)
    }
}

impl fmt::Debug for Semaphore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Semaphore").field("path", &self.path()).finish_non_exhaustive()
    }
}

/// A held lease of a [`Semaphore`]. Its state (`is_held`, `fence`, …) is documented at [`Hold`].
///
/// Dropping it releases the lease in the background; [`release`](Self::release) waits for the
/// server. Its fence is larger than every earlier lease's fence.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lease"]
pub struct SemaphoreGuard(Hold);

impl SemaphoreGuard {
    /// Releases the lease and waits for the server to confirm it. One round trip.
    ///
    /// # Errors
    /// See [`LockGuard::release`](crate::recipes::lock::LockGuard::release).
    ///
    /// # Blocking
    /// Up to the client's call timeout (30 s by default).
    pub fn release(self) -> Result<()> {
        self.0.release("release")
    }
}

impl Deref for SemaphoreGuard {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        &self.0
    }
}
