//! What every recipe is made of: a client, a path, the ACL of the nodes it creates, and its calls.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use crate::client::Client;
use crate::client::op::{self, Operation};
use crate::client::session::Session;
use crate::client::watch::{Watch, Watcher};
use crate::error::{Applied, Error, Result};
use crate::path;
use crate::proto::acl::Acl;
use crate::recipes::common::call::{Call, Calls, Task};
use crate::recipes::common::protected_node::ensure_parent;

/// A client, a path, and the calls under way there, which can be cancelled together.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) client: Client,
    pub(crate) path: Arc<str>,
    pub(crate) acl: Arc<[Acl]>,
    calls: Calls,
}

impl Target {
    /// Sends nothing. `Invalid` if `path` is not a legal path, or is "/".
    pub(crate) fn new(client: &Client, recipe: &'static str, path: &str) -> Result<Self> {
        check_path(path, recipe)?;
        Ok(Self {
            client: client.clone(),
            path: path.into(),
            acl: [Acl::open()].into(),
            calls: Calls::default(),
        })
    }

    /// With a path that was checked before.
    pub(crate) fn of(client: Client, path: Arc<str>, acl: Arc<[Acl]>) -> Self {
        Self { client, path, acl, calls: Calls::default() }
    }

    pub(crate) fn set_acl(&mut self, acl: impl IntoIterator<Item = Acl>) {
        self.acl = acl.into_iter().collect();
    }

    /// The same client and ACL at another path. A cancel ends the calls of both.
    pub(crate) fn at(&self, path: String) -> Self {
        Self { path: path.into(), ..self.clone() }
    }

    /// The same client, path and ACL. A cancel of one does not end the calls of the other.
    pub(crate) fn apart(&self) -> Self {
        Self { calls: Calls::default(), ..self.clone() }
    }

    /// The same, for a thread of this crate: see [`Client::non_owning`].
    pub(crate) fn non_owning(&self) -> Self {
        Self { client: self.client.non_owning(), ..self.clone() }
    }

    /// The path of a node below.
    pub(crate) fn below(&self, name: &str) -> String {
        path::join(&self.path, name)
    }

    /// How many operations on nodes below, with names of this length, fit into one transaction. Half
    /// of the request remains free for data.
    pub(crate) fn most_at_once(&self, name: usize) -> usize {
        let scope = self.client.scope();
        let path = scope.chroot.prefix().len() + self.path.len() + name;
        scope.max_request / 2 / (path + BESIDE_PATH)
    }

    /// The deadline of a call that begins now, by the client's call timeout.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.client.deadline(Instant::now())
    }

    /// Ends the calls under way.
    pub(crate) fn cancel(&self) {
        self.calls.cancel();
    }

    /// Runs `work` as one call, which ends at `deadline` or with a cancel.
    pub(crate) fn run<T>(
        &self,
        deadline: Option<Instant>,
        task: impl Into<Task>,
        work: impl FnOnce(&Call<'_>) -> Result<T>,
    ) -> Result<T> {
        self.calls.run(&self.client, deadline, task, &self.path, work)
    }

    /// Runs the `work` of a `try_` method: see [`Calls::try_run`].
    pub(crate) fn try_run<T>(
        &self,
        op: &'static str,
        work: impl FnOnce(&Call<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        self.calls.try_run(&self.client, op, &self.path, work)
    }

    /// The current session. Waits for one while there is none.
    pub(crate) fn session(&self, call: &Call<'_>) -> Result<Session> {
        call.session(&self.client)
    }

    /// Whether a call goes on in the next session. A handle that is pinned to a session has no next
    /// one.
    pub(crate) fn may_renew(&self) -> bool {
        self.client.scope().pin.is_none()
    }

    /// Sends a read again until it is answered, in this session or the next.
    pub(crate) fn ask<O: Operation>(
        &self,
        call: &Call<'_>,
        op: impl Fn() -> O,
    ) -> Result<O::Reply> {
        call.ask_across_sessions(&self.client, op)
    }

    /// As [`ask`](Self::ask), and sets a watch.
    pub(crate) fn watch<O: Operation>(
        &self,
        call: &Call<'_>,
        read: impl Fn(Watcher) -> O,
    ) -> Result<(O::Reply, Watch)> {
        loop {
            match look(&self.client, call, &read) {
                Err(Error::SessionExpired { .. }) if self.may_renew() => {}
                result => return result,
            }
        }
    }

    /// Does `look`, which only reads, once the server has applied all transactions of before. For
    /// reads that decide that nothing has to be done: what another client did just now must not be
    /// missed. Costs no further round trip.
    pub(crate) fn up_to_date<T>(&self, call: &Call<'_>, look: impl Fn() -> Result<T>) -> Result<T> {
        let epoch = || self.client.shared().epoch_and_state().0;
        loop {
            let before = epoch();
            // The server answers in order.
            let synced = call.submit(&self.client, op::Sync::new(&*self.path));
            let looked = look();
            match synced.and_then(|synced| call.wait(synced)?) {
                Err(error) if self.client.scope().goes_on(&error) => call.check()?,
                // The read may have been repeated in the next session, with another server.
                Ok(_) if self.may_renew() && epoch() != before => call.check()?,
                synced => return synced.and(looked),
            }
        }
    }

    /// Calls `look`, which only reads. If the caller does not want the result, calls it once more,
    /// [up to date](Self::up_to_date).
    pub(crate) fn find<T>(
        &self,
        call: &Call<'_>,
        is_wanted: impl Fn(&T) -> bool,
        look: impl Fn() -> Result<T>,
    ) -> Result<T> {
        let found = look()?;
        if is_wanted(&found) { Ok(found) } else { self.up_to_date(call, look) }
    }

    /// Writes once. Sends the request again only if it was not done; if the answer was lost, the
    /// error says so.
    ///
    /// A cancel does not end the wait for the answer: the caller needs to know whether the write
    /// was done.
    pub(crate) fn write<O: Operation>(
        &self,
        client: &Client,
        call: &Call<'_>,
        op: impl Fn() -> O,
    ) -> Result<O::Reply> {
        loop {
            call.check()?;
            match call.wait_uncancelled(call.submit(client, op())?) {
                Err(error) if error.applied() == Applied::No && error.is_transient() => {}
                Err(error @ Error::SessionExpired { .. })
                    if error.applied() == Applied::No && client.scope().pin.is_none() => {}
                result => return result,
            }
        }
    }

    /// Creates the node at `path`, as a parent of others, and the nodes above it, where they are
    /// missing. All are empty.
    pub(crate) fn ensure(&self, call: &Call<'_>, path: &str) -> Result<()> {
        ensure_parent(&self.client, path, &[], &self.acl, call)
    }

    /// Creates what is missing above `path`, the chroot included.
    pub(crate) fn ensure_above(&self, call: &Call<'_>, path: &str) -> Result<()> {
        self.ensure(call, path::parent(path).unwrap_or("/"))
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

/// Reads and sets a watch. Sends the read again until it is answered.
pub(crate) fn look<O: Operation>(
    client: &Client,
    call: &Call<'_>,
    read: impl Fn(Watcher) -> O,
) -> Result<(O::Reply, Watch)> {
    loop {
        call.check()?;
        match call.watch(client, &read)? {
            Err(error) if error.is_transient() => {}
            read => return read,
        }
    }
}

/// What an operation takes beside its path, with an ordinary ACL.
const BESIDE_PATH: usize = 100;

/// Refuses "/" and illegal paths.
pub(crate) fn check_path(path: &str, recipe: &'static str) -> Result<()> {
    if path == "/" {
        let why = format!("the root node cannot be used as a {}", recipe.replace('_', " "));
        return Err(Error::invalid(recipe, path, why));
    }
    path::validate(path).map_err(|why| Error::invalid(recipe, path, why))
}
