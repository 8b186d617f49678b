//! The reads of a call.
//!
//! A server may lag behind the leader, and not have a node that another client has just created. So
//! a recipe's read reports a missing node only if the call has sent a `sync` or a write before.
//! Otherwise it sends a `sync` and reads again. The leading server answers a `sync` without
//! catching up, so a decision that must not miss any write uses [`Call::read_after_catch_up`].
//!
//! Since ZooKeeper 3.8.4 and 3.9.2, `exists` needs the permission READ. `NoAuth` implies that the
//! node exists, so [`Call::exists`] returns [`Existence::Hidden`].

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::pending::Pending;
use crate::client::chroot::Chroot;
use crate::client::op::{self, Operation, Version};
use crate::client::rules::existence::Existence;
use crate::client::rules::reread::{must_confirm_absence, tolerate_refused_sync};
use crate::client::rules::retry::Repeat;
use crate::client::transaction::Transaction;
use crate::client::watch::watch_queue::WatchQueue;
use crate::client::watch::{ArmedWatch, Watch, Watcher};
use crate::error::{Error, Result};
use crate::path;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// An operation that changes no node, so that it can always be repeated.
pub(crate) trait Read: Operation {}

impl Read for op::AddWatch<'_> {}
impl Read for op::Exists<'_> {}
impl Read for op::GetAcl<'_> {}
impl Read for op::GetChildren<'_> {}
impl Read for op::GetChildrenWithStat<'_> {}
impl Read for op::GetData<'_> {}
impl Read for op::GetEphemerals<'_> {}

/// An `exists` that was sent without waiting.
pub(crate) struct PendingExists(Pending<Option<Stat>>, Option<Watch>);

impl Call<'_> {
    /// Finds out whether a node exists.
    pub(crate) fn exists(&self, client: &Client, path: &str) -> Result<Existence> {
        let read = || Existence::of(self.request(client, &mut op::Exists::new(path)));
        self.confirm_absence(client, |found| matches!(found, Ok(Existence::Absent)), read)
    }

    /// Finds out whether a node exists, and sets a watch that reports its creation or deletion. For
    /// a hidden node, it watches the parent's children instead. It sets no watch if this client may
    /// not read the parent either.
    pub(crate) fn watch_exists(
        &self,
        client: &Client,
        path: &str,
    ) -> Result<(Existence, Option<Watch>)> {
        let attempt = |client: &Client| self.wait_exists(self.submit_exists(client, path, true)?);
        loop {
            let (found, watch) = self.repeat(client, Repeat::Read, attempt)?;
            if found != Existence::Hidden {
                return Ok((found, watch));
            }
            let Some(parent) = path::parent(path) else { return Ok((found, None)) };
            match self.watch(client, |watcher| op::GetChildren::new(parent).watcher(watcher)) {
                Ok((names, watch)) if names.contains(path::name(path)) => {
                    return Ok((Existence::Hidden, Some(watch)));
                }
                Err(error) if error.is_no_auth() => return Ok((found, None)),
                Err(error) if !error.is_no_node() => return Err(error),
                // The node was deleted between the two reads.
                _ => {}
            }
        }
    }

    /// Sends an `exists` once, without waiting for its reply.
    pub(crate) fn submit_exists(
        &self,
        client: &Client,
        path: &str,
        sets_watch: bool,
    ) -> Result<PendingExists> {
        let mut exists = op::Exists::new(path);
        if !sets_watch {
            return Ok(PendingExists(self.submit_pending(client, &mut exists)?.0, None));
        }
        let (watcher, events) = Watcher::handle();
        let (pending, armed) = self.submit_pending(client, &mut exists.watcher(watcher))?;
        Ok(PendingExists(pending, Some(client.make_watch_handle("exists", path, events, armed)?)))
    }

    /// Waits for the reply to [`submit_exists`](Self::submit_exists). A hidden node has no watch.
    pub(crate) fn wait_exists(&self, exists: PendingExists) -> Result<(Existence, Option<Watch>)> {
        let PendingExists(reply, watch) = exists;
        match Existence::of(self.wait(reply))? {
            Existence::Hidden => Ok((Existence::Hidden, None)),
            found => Ok((found, watch)),
        }
    }

    /// Whether the node is an ephemeral node of the client's session. This needs no permission, so
    /// it works for hidden nodes. It needs ZooKeeper 3.6.
    pub(crate) fn owns_ephemeral(&self, client: &Client, path: &str) -> Result<bool> {
        Ok(self.read(client, op::GetEphemerals::new(path))?.iter().any(|own| own == path))
    }

    /// Performs a read.
    pub(crate) fn read<O: Read>(&self, client: &Client, mut op: O) -> Result<O::Reply> {
        self.confirm_absence(client, is_no_node, || self.request(client, &mut op))
    }

    /// Performs a read that sets a watch.
    pub(crate) fn watch<O: Read>(
        &self,
        client: &Client,
        read: impl Fn(Watcher) -> O,
    ) -> Result<(O::Reply, Watch)> {
        let attempt = |client: &Client| {
            let (pending, watch) = self.submit_watched(client, &read)?;
            Ok((self.wait(pending)?, watch))
        };
        self.confirm_absence(client, is_no_node, || self.repeat(client, Repeat::Read, attempt))
    }

    /// Calls `read`, which must not write. If `is_wanted` rejects the result, the server may be
    /// lagging, so this sends a `sync` and reads again. Use it for a decision such as "the queue is
    /// empty" or "the lock is taken".
    pub(crate) fn read_with_sync_fallback<T>(
        &self,
        client: &Client,
        is_wanted: impl Fn(&T) -> bool,
        mut read: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let found = read()?;
        if is_wanted(&found) || self.is_synced(client) {
            Ok(found)
        } else {
            self.read_after_sync(client, read)
        }
    }

    /// Sends a `sync` and then calls `read`, so that `read` sees what the leader has applied.
    /// `read` must not write. The `sync` costs no extra round trip.
    pub(crate) fn read_after_sync<T>(
        &self,
        client: &Client,
        read: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        self.read_after(client, "/", false, read)
    }

    /// Like [`read_after_sync`](Self::read_after_sync), but `read` sees every completed write, also
    /// on the leading server and on a former one. This adds a record to each server's log, so no
    /// loop that polls may use it.
    pub(crate) fn read_after_catch_up<T>(
        &self,
        client: &Client,
        read: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        self.read_after(client, "/", true, read)
    }

    /// Waits until the server has applied every completed write; see [`Client::sync`].
    pub(crate) fn catch_up(&self, client: &Client, path: &str) -> Result<()> {
        self.read_after(client, path, true, || Ok(()))
    }

    /// Sends a `sync` of `path`, and then calls `read`. With `catches_up`, a transaction that only
    /// checks comes between them. It passes the quorum like a write, even if its check fails.
    fn read_after<T>(
        &self,
        client: &Client,
        path: &str,
        catches_up: bool,
        mut read: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        self.repeat(client, Repeat::Read, |client| {
            let (epoch, _) = client.shared().published.epoch_and_state();
            // The server handles requests in order, so `read` need not wait for these replies.
            let synced = self.submit_auxiliary(client, op::Sync::new(path))?;
            let mut checked = None;
            // Keeper passes each `sync` through its log anyway.
            if catches_up && !client.is_keeper() {
                let root = client.scoped(|scope| scope.options.chroot = Chroot::new(""));
                let check = Transaction::new().check("/zookeeper", Version::Any);
                checked = Some(self.submit_auxiliary(&root, check)?);
            }
            let found = read();
            self.wait(synced)?;
            if let Some(Err(error)) = checked.map(|checked| self.wait(checked)) {
                match error.code() {
                    Some(Code::NoAuth | Code::NoNode) => {}
                    Some(code) => return Err(Error::Refused { code, at: self.at() }),
                    None => return Err(error.with_at(self.at())),
                }
            }
            // If the session has changed, the read may have been repeated on a server that never
            // got the `sync`.
            if client.scope.pinned_epoch.is_none()
                && client.shared().published.epoch_and_state().0 != epoch
            {
                return Err(Error::SessionExpired { sent: false, at: self.at() });
            }
            Ok(found)
        })?
    }

    /// Waits until the server has applied all earlier transactions.
    pub(crate) fn sync(&self, client: &Client) -> Result<()> {
        self.read_after_sync(client, || Ok(()))
    }

    /// Like [`sync`](Self::sync), but also succeeds if the server refuses to sync; see
    /// [`tolerate_refused_sync`].
    pub(crate) fn sync_if_possible(&self, client: &Client) -> Result<()> {
        self.repeat(client, Repeat::Read, |client| {
            tolerate_refused_sync(self.wait(self.submit_auxiliary(client, op::Sync::new("/"))?))
        })
    }

    /// Sends a read once, without waiting for its reply.
    pub(crate) fn submit<O: Read>(&self, client: &Client, mut op: O) -> Result<Pending<O::Reply>> {
        self.submit_pending(client, &mut op).map(|(pending, _)| pending)
    }

    /// Like [`submit`](Self::submit), for a read that sets a watch. Drop the watch if the read
    /// fails.
    pub(crate) fn submit_watched<O: Read>(
        &self,
        client: &Client,
        read: impl FnOnce(Watcher) -> O,
    ) -> Result<(Pending<O::Reply>, Watch)> {
        let (watcher, events) = Watcher::handle();
        let (pending, armed) = self.submit_pending(client, &mut read(watcher))?;
        Ok((pending, client.make_watch_handle(O::NAME, "", events, armed)?))
    }

    /// Like [`submit_watched`](Self::submit_watched), but the event goes to a queue that several
    /// watches share.
    pub(crate) fn submit_with_watch_queue<O: Operation>(
        &self,
        client: &Client,
        queue: &WatchQueue,
        read: impl FnOnce(Watcher) -> O,
    ) -> Result<(Pending<O::Reply>, Option<ArmedWatch>)> {
        let (pending, armed) = self.submit_pending(client, &mut read(queue.watcher()))?;
        Ok((pending, armed.map(|(path, id)| ArmedWatch::new(path, id, client.shared().clone()))))
    }

    /// Records that this call is sending a `sync` or a write. Both go through the leader, so later
    /// reads see what the leader has applied. A lost reply or a temporary refusal clears the
    /// record.
    pub(super) fn note_synced(&self, client: &Client) {
        self.progress.synced_session.set(Some(session_key(client)));
    }

    pub(in crate::client) fn is_synced(&self, client: &Client) -> bool {
        self.progress.synced_session.get() == Some(session_key(client))
    }

    fn request<O: Operation>(&self, client: &Client, op: &mut O) -> Result<O::Reply> {
        let attempt = |client: &Client| self.attempt(client, op, Repeat::Read);
        self.repeat(client, Repeat::Read, attempt).map(|(reply, _)| reply)
    }

    fn confirm_absence<T>(
        &self,
        client: &Client,
        is_absent: impl Fn(&Result<T>) -> bool,
        mut read: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let found = read();
        let needs_confirmation = self.retries_until_deadline()
            && is_absent(&found)
            && must_confirm_absence(self.is_synced(client), client.published_state());
        if needs_confirmation { self.read_after_sync(client, read) } else { found }
    }
}

fn is_no_node<T>(reply: &Result<T>) -> bool {
    reply.as_ref().is_err_and(Error::is_no_node)
}

/// Identifies the current session by client and epoch. One call may use several clients, as a
/// `MultiLock` does.
fn session_key(client: &Client) -> (usize, u64) {
    (std::sync::Arc::as_ptr(client.shared()).addr(), client.shared().published.epoch_and_state().0)
}
