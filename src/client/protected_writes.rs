//! Writes with a definite outcome: creates that find their own node after a lost reply, and deletes
//! that are repeated in the background.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use crate::client::Client;
use crate::client::bulk::tree::is_over;
use crate::client::call::Limits;
use crate::client::call::background::Background;
use crate::client::op::{self, Created, Operation, Version};
use crate::client::refusal_pause::RefusalPause;
use crate::client::unique_create::{Ask, UniqueCreate};
use crate::error::{At, Error, Result};
use crate::io::random;
use crate::path;

impl Client {
    /// Creates a node with a unique name, so that it can be found again if the reply is lost. This
    /// is Curator's `withProtection`.
    ///
    /// The prefix `_c_<uuid>-` is added to the name: `/workers/worker-` becomes
    /// `/workers/_c_<uuid>-worker-`, followed by the number if the node is sequential. The result
    /// contains the full path. After a lost reply, the client searches the parent's children for
    /// that name (after a `sync`) and creates the node again only if it is missing. So the node is
    /// created once or not at all. (An ephemeral node of an earlier session does not count, because
    /// it is about to be deleted.)
    ///
    /// **Do not use it for nodes that other clients delete**, such as the items of a queue: a node
    /// that was deleted before the search is missing too, and is created a second time. A
    /// [`Queue`](crate::recipes::Queue) does not put an item twice.
    ///
    /// If the call's deadline passes first, the node may still have been created. Then the client
    /// deletes it in the background, and repeats that until it succeeds or the client is closed.
    ///
    /// ```no_run
    /// use zookeeper_blocking::{Client, CreateMode, op};
    ///
    /// let zk = Client::connect("localhost:2181")?;
    /// let create = op::Create::new("/workers/worker-").mode(CreateMode::EphemeralSequential);
    /// let created = zk.create_protected(create)?;
    /// println!("created exactly once: {}", created.path);
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    ///
    /// # Errors
    /// * Those of [`op::Create`]. The node does not exist, unless [`Error::applied`] returns
    ///   [`Applied::Unknown`](crate::Applied::Unknown): then a reply was lost, and the client has no
    ///   permission to list the parent's children and search for the node.
    /// * [`Error::Timeout`] or [`Error::ConnectionLoss`], but only at the deadline.
    /// * [`Error::Closed`] and the other errors of an ended client.
    ///
    /// # Blocking
    /// Up to the call timeout (30 s by default), even while there is no connection. Costs one round
    /// trip, or four after a lost reply.
    #[doc(alias("withProtection"))]
    pub fn create_protected(&self, create: op::Create<'_>) -> Result<Created> {
        let deadline = self.deadline(Instant::now());
        create.check()?;
        let (parent, name) = create.path_ref().rsplit_once('/').unwrap_or_default();
        let (parent, name) = (if parent.is_empty() { "/" } else { parent }, name.to_owned());
        let parent = parent.to_owned();
        // If a session ended, its node is about to be deleted, so use a new name.
        loop {
            let unique = curator_name("");
            let create = create.clone().at(path::join(&parent, &format!("{unique}{name}")));
            match self.create_as(&create, &parent, &unique, deadline)? {
                Some(created) => return Ok(created),
                None if is_over(deadline) => {
                    let at = At::new("create_protected", create.path_ref());
                    return Err(Error::Timeout { sent: false, at });
                }
                None => {}
            }
        }
    }

    /// Returns `None` if there is a node with that name from another session.
    fn create_as(
        &self,
        create: &op::Create<'_>,
        parent: &str,
        unique: &str,
        deadline: Option<Instant>,
    ) -> Result<Option<Created>> {
        // Unless the node is ephemeral, it outlives a session that this handle is bound to.
        let outlives = self.scope().pin.is_some() && !create.is_ephemeral();
        let unbound = outlives.then(|| self.scoped(|scope| scope.pin = None));
        let cleaner = unbound.as_ref().unwrap_or(self);
        let mut attempts = UniqueCreate::begin(cleaner, parent, unique);
        let requests = Requests { client: self, deadline, refusal_pause: RefusalPause::default() };
        loop {
            let created = match requests.send(create.clone()) {
                Ok(created) => Some(created),
                Err(error) => {
                    let found = attempts.recover(error, &requests);
                    let found =
                        found.map_err(|error| error.after_write(attempts.unsure.clone()))?;
                    let Some((path, stat)) = found else { continue };
                    let is_own = stat.ephemeral_owner == self.session_id();
                    let created = Created { path, zxid: stat.czxid, stat: Some(stat) };
                    (is_own || !create.is_ephemeral()).then_some(created)
                }
            };
            attempts.finish();
            return Ok(created);
        }
    }

    /// Deletes a node. If no reply arrives, this call returns the error, but repeats the deletion
    /// in the background until a server replies or the client is closed. This is Curator's
    /// `guaranteed`.
    ///
    /// The background deletion continues after reconnects, and also in the next session, unless the
    /// handle is [bound to a session](Client::session). It ends with the process. It deletes the
    /// node that has this *name* at the time: if another client has created a new one in the
    /// meantime, that one is deleted. Pass a `version` to prevent that if the versions differ.
    ///
    /// # Errors
    /// See [`delete`](Self::delete). After [`Error::ConnectionLoss`], [`Error::Timeout`] and
    /// [`Error::SessionExpired`] the deletion continues in the background, so [`Error::applied`]
    /// returns [`Applied::Unknown`](crate::Applied::Unknown) even if the request was not sent. The
    /// result of the background deletion is not reported; if a server refuses it, the client logs
    /// that.
    ///
    /// # Blocking
    /// Up to the call timeout.
    #[doc(alias("guaranteed"))]
    pub fn delete_guaranteed(&self, path: &str, version: impl Into<Version>) -> Result<()> {
        let version = version.into();
        let deleted = self.delete(path, version);
        deleted.map_err(|error| {
            if !self.scope().goes_on(&error) {
                return error;
            }
            Background::of(self).delete(path.to_owned(), version);
            // The node will be deleted, even if this request was not sent.
            error.unsure()
        })
    }
}

/// The requests of one call, which end at its deadline.
struct Requests<'a> {
    client: &'a Client,
    deadline: Option<Instant>,
    refusal_pause: RefusalPause,
}

impl Requests<'_> {
    /// Makes a request, after the pause that earlier refusals require.
    fn send<O: Operation>(&self, op: O) -> Result<O::Reply> {
        if let Some(pause) = self.refusal_pause.next_pause() {
            pause.wait(self.client, self.deadline);
        }
        let limits = Limits::of_recipe(self.deadline, &|| false);
        let asked = self.client.submit_until(op, limits);
        let answer = asked.and_then(|pending| pending.wait_or_give_up(self.deadline));
        self.refusal_pause.note(&answer);
        answer
    }
}

impl Ask for Requests<'_> {
    fn ask<O: Operation>(&self, op: impl Fn() -> O) -> Result<O::Reply> {
        loop {
            match self.send(op()) {
                Err(error) => self.go_on_after(error)?,
                answer => return answer,
            }
        }
    }

    fn go_on_after(&self, error: Error) -> Result<()> {
        let goes_on = self.client.scope().goes_on(&error) && !is_over(self.deadline);
        if goes_on { Ok(()) } else { Err(error) }
    }
}

/// Returns bits that distinguish a name from all others: random bits, and a counter that separates
/// two names of one process whatever the random bits are.
pub(crate) fn unique_bits() -> (u128, u32) {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed) as u32;
    let random = u128::from(random::bits()) << 64 | u128::from(random::bits());
    (random >> 32, count)
}

/// Returns `_c_<uuid>-` and `mark`, the format of Curator's protected nodes.
pub(crate) fn curator_name(mark: &str) -> String {
    format!("_c_{}-{mark}", uuid())
}

/// Returns a unique id of 32 hex digits in five groups.
pub(crate) fn uuid() -> String {
    let (random, count) = unique_bits();
    let [a, b, c, d] = [random >> 64, random >> 48, random >> 32, random >> 16];
    let part = |bits: u128| bits & 0xffff;
    let first = a & 0xffff_ffff;
    let (b, c, d, e) = (part(b), part(c), part(d), part(random));
    format!("{first:08x}-{b:04x}-{c:04x}-{d:04x}-{e:04x}{count:08x}")
}
