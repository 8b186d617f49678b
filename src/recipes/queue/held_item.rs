//! An item that a consumer holds: consume it, requeue it, or give it back.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::call::wait::Signal;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::{ClientTransaction, OpResult, Transaction};
use crate::error::{Applied, Error, RecipeError, Result};
use crate::io::session_lease::Loss;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::clock;
use crate::recipes::common::held_node::HeldNode;
use crate::recipes::common::named_node::NamedNode;
use crate::recipes::common::stop::{StopRequest, unless_silent};
use crate::recipes::common::target::Target;
use crate::recipes::queue::item::Item;
use crate::recipes::queue::kind::{Entry, QueueKind, due_prefix};
use crate::recipes::queue::renewal::renew_if_due;

/// An item of a [`LockingQueue`](super::LockingQueue) that this process holds.
///
/// Call [`consume`](Self::consume) when the work is done. Dropping the `HeldItem` returns the item
/// to the queue in the background; this is repeated until a server confirms it or the session ends.
/// [`release`](Self::release) does the same and waits.
///
/// # How a lost hold is noticed
/// Every transaction of the hold fails if the item was changed, or if somebody has deleted the
/// hold's ephemeral node and another consumer has the item. For this check, a consumer writes the
/// hold's node and the item's node once more when it gets the item, so that each hold has its own
/// versions. The consumer does not write an item that is larger than 64 KiB or that it may not
/// write. The check then cannot distinguish two holds of this crate.
#[must_use = "dropping it returns the item to the queue"]
#[derive(Debug)]
pub struct HeldItem {
    pub(crate) target: Target,
    pub(crate) hold: NamedNode,
    pub(crate) hold_version: i32,
    /// Whether `hold` is still held.
    pub(crate) held: HeldNode,
    pub(crate) path: String,
    /// The version of the item's node since it is held.
    pub(crate) version: i32,
    pub(crate) entry: Entry,
    pub(crate) kind: QueueKind,
    pub(crate) item: Item,
    /// What stays in the node when this item is removed from it, if it is not alone there.
    pub(crate) rest: Option<Vec<u8>>,
    /// That of the consumer whose handler has the item.
    pub(crate) stop: Option<Arc<StopRequest>>,
}

impl HeldItem {
    /// Returns the item's content.
    pub fn data(&self) -> &[u8] {
        &self.item.data
    }

    /// Returns the item as it was put: its content, and its priority, time or id.
    pub fn item(&self) -> &Item {
        &self.item
    }

    /// Returns the path of the item's node.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the session that holds the item.
    pub fn session(&self) -> &Session {
        &self.hold.session
    }

    /// Returns a number that is larger for each later hold of this item: the id of the transaction
    /// that created the hold's node (czxid).
    pub fn fence(&self) -> i64 {
        self.hold.czxid
    }

    /// Whether this process still holds the item. Returns false as soon as a server has reported
    /// the session expired, or no server has replied for three quarters of the session timeout.
    /// Does not wait for a server. If somebody deletes the hold's node, it finds out
    /// [as the guard of a lock does](crate::recipes::lock::Hold#if-the-node-is-deleted).
    pub fn is_held(&self) -> bool {
        self.lost().is_none()
    }

    /// Returns the time until which the item is certainly held, even if no server replies any more.
    /// Each reply extends it. Returns `None` if the hold is lost.
    pub fn deadline(&self) -> Option<Instant> {
        self.held.poll_deadline()
    }

    /// Returns why the hold was lost, or `None` if the item is held.
    pub fn lost(&self) -> Option<Loss> {
        self.held.poll_loss()
    }

    /// Waits up to `timeout` for the loss of the hold. Returns `None` if the item is still held.
    pub fn wait_lost(&self, timeout: Duration) -> Option<Loss> {
        self.held.wait_lost(timeout)
    }

    /// Whether the work on the item should end: the hold is lost, or the
    /// [`Consumer`](super::Consumer) whose handler has the item was closed or dropped. Once true,
    /// it stays true. Does not wait for a server.
    ///
    /// A consumer that is closed still holds the item. If the handler returns `Ok`, the item is
    /// consumed. So a handler that leaves its work unfinished must return an error, and then
    /// [`ErrorMode`](super::ErrorMode) decides.
    pub fn should_stop(&self) -> bool {
        self.held.poll_stop()
    }

    /// Waits up to `timeout` until the work [should stop](Self::should_stop), and returns whether
    /// it should. Use it to sleep between two steps.
    pub fn wait_stop(&self, timeout: Duration) -> bool {
        self.held.wait_stop(timeout)
    }

    /// Lets a consumer ask for the end of the work on this item.
    pub(crate) fn stop_at(&mut self, stop: &Arc<StopRequest>) {
        self.held.stop_at(stop.clone());
        self.stop = Some(stop.clone());
    }

    /// Begins a transaction that succeeds only while the item is held: its operations 0 and 1 check
    /// that.
    pub fn transaction(&self) -> ClientTransaction<'_> {
        let transaction = self.hold.session.transaction();
        let deletion = self.held.deletion();
        let transaction = transaction.check_hold(&*self.path, self.version, deletion);
        transaction.check_hold(&*self.hold.path, self.hold_version, deletion)
    }

    /// Removes the item from the queue. Waits up to the client's call timeout.
    ///
    /// If the reply is lost, the client checks whether the hold and the item are gone. So it also
    /// reports success if somebody has deleted the hold's node and another client has consumed the
    /// item.
    ///
    /// # Errors
    /// * [`RecipeError::NotHeld`]: the hold was lost, or the item was changed. Nothing was removed;
    ///   another consumer has the item or will get it.
    /// * [`Error::SessionExpired`]: the hold ended with its session. If [`applied`](Error::applied)
    ///   returns [`Unknown`](Applied::Unknown), the item may have been consumed.
    /// * [`Error::Timeout`]: no reply within the client's call timeout.
    pub fn consume(self) -> Result<()> {
        self.consume_with(Transaction::new())
    }

    /// Consumes the item and applies `more`, in one transaction: both or neither. Use it to write
    /// the result of the work. The indexes of the operations in `more` start at 2.
    ///
    /// # Errors
    /// Those of [`consume`](Self::consume), and [`Error::Transaction`] if an operation in `more`
    /// was refused. Then nothing was applied, and the item returns to the queue.
    pub fn consume_with(self, more: Transaction<'_>) -> Result<()> {
        self.finish("consume", more).map(drop)
    }

    /// Removes the item and the hold in one transaction with `more`. Returns its results, or none
    /// if the answer was lost.
    fn finish(mut self, op: &'static str, more: Transaction<'_>) -> Result<Vec<OpResult>> {
        let (target, session) = (self.target.clone(), self.hold.session.clone());
        let (stop, mut lost) = (self.stop.take(), None);
        target.run(target.deadline(), op, |call| {
            let mut remove = |call: &Call<'_>| self.remove(&more, &mut lost, call);
            let Some(stop) = &stop else { return remove(call) };
            // A silent session may survive, but a consumer that is closed does not wait for that.
            if !stop.is_set() {
                match remove(&call.interrupted_by(&**stop)) {
                    Err(error) if error.recipe() == Some(&RecipeError::Cancelled) => {}
                    removed => return removed,
                }
            }
            unless_silent(&session, call, remove)
        })
    }

    /// Does the work of [`finish`](Self::finish), and can be called again after a cancel. `lost` is
    /// the error of an attempt whose outcome is not known.
    fn remove(
        &mut self,
        more: &Transaction<'_>,
        lost: &mut Option<Error>,
        call: &Call<'_>,
    ) -> Result<Vec<OpResult>> {
        let session = self.hold.session.clone();
        let (item, hold) = (self.path.as_str(), &*self.hold.path);
        let error = loop {
            // If the hold is still there, the transaction was not applied. Otherwise it must not be
            // repeated: the next hold may have the same versions.
            if let Some(error) = lost {
                if !self.has_node(call)? {
                    break error.clone();
                }
                call.resolved();
                *lost = None;
            }
            let own = match &self.rest {
                Some(rest) => Transaction::new().set_data(item, rest.as_slice(), self.version),
                None => Transaction::new().delete(item, self.version),
            };
            let consume = own.delete(hold, self.hold_version).and(more.clone());
            match call.write(&session, consume, Repeat::IfNotApplied) {
                Ok(results) => {
                    self.hold.disarm();
                    renew_if_due(&self.target.client, &self.path);
                    return Ok(results);
                }
                Err(error) if is_of_another(&error) => return Err(call.error(RecipeError::NotHeld)),
                Err(error) if error.applied() != Applied::No && error.is_transient() => {
                    *lost = Some(error);
                }
                Err(error) => return Err(error),
            }
        };
        // A node that is younger than the hold is another item of the same name.
        let left = call.exists(&session, item)?;
        if left == Existence::Hidden {
            return Err(error);
        }
        let left = left.stat().filter(|left| left.czxid < self.hold.czxid);
        if left.is_some_and(|left| self.rest.is_none() || left.version == self.version) {
            call.resolved();
            return Err(call.error(RecipeError::NotHeld));
        }
        self.hold.disarm();
        Ok(Vec::new())
    }

    /// Moves the item to the end of the queue, or of the items with its priority or time, under a
    /// new name. Any consumer can then get it. (Curator's consumers do the same after a failure,
    /// but the item loses its priority or time.)
    ///
    /// The new node gets the [ACL](super::LockingQueue::acl) of the consumer's handle, not the old
    /// node's ACL. So give consumers of private items the same ACL as their producers.
    ///
    /// # Errors
    /// See [`consume`](Self::consume).
    pub fn requeue(self) -> Result<()> {
        let prefix = self.entry.prefix().to_owned();
        self.move_to(&prefix).map(drop)
    }

    /// As [`requeue`](Self::requeue), but an item of a delay queue is due from now on: with its old
    /// time it would be the first again.
    pub(crate) fn move_to_end(self) -> Result<Option<String>> {
        let prefix = match self.kind {
            QueueKind::Delay => due_prefix(clock::now_ms()),
            _ => self.entry.prefix().to_owned(),
        };
        self.move_to(&prefix)
    }

    /// Moves the item to a node whose name begins with `prefix`. Returns its path, if it is known.
    fn move_to(self, prefix: &str) -> Result<Option<String>> {
        let prefix = path::join(path::parent(&self.path).unwrap_or("/"), prefix);
        let create = op::Create::new(prefix).mode(CreateMode::PersistentSequential);
        let create = create.data(self.kind.pack(&self.item.data).into_owned());
        let create = create.acl(self.target.acl.iter().cloned());
        let results = self.finish("requeue", Transaction::new().op(create))?;
        Ok(results.into_iter().find_map(|result| Some(result.created()?.path.clone())))
    }

    /// Returns the item to its place in the queue and waits for the server to confirm it, up to the
    /// client's call timeout. Does not wait once the session is [silent](Loss::Silence).
    ///
    /// # Errors
    /// * [`RecipeError::NotHeld`]: the hold had already been lost.
    /// * [`Error::SessionExpired`]: the hold ended with its session.
    /// * [`Error::Timeout`]: no server confirmed it in time. The release continues in the
    ///   background.
    pub fn release(mut self) -> Result<()> {
        let (target, session) = (self.target.clone(), self.hold.session.clone());
        // If this fails, the drop of the hold goes on in the background.
        let released = target.run(target.deadline(), "release", |call| {
            unless_silent(&session, call, |call| self.delete_hold(call))
        });
        released.map_err(Error::continued)
    }

    fn delete_hold(&mut self, call: &Call<'_>) -> Result<()> {
        loop {
            let own = Transaction::new().check(self.path.as_str(), self.version);
            let own = own.delete(&*self.hold.path, self.hold_version);
            // If this ends early, the drop of the hold goes on.
            match call.auxiliary().write(&self.hold.session, own, Repeat::IfNotApplied) {
                Ok(_) => break,
                Err(error) if is_of_another(&error) => {
                    return Err(call.error(RecipeError::NotHeld));
                }
                // If it was applied, the next hold may have the same versions.
                Err(error) if error.is_transient() => {
                    let is_unsure = error.applied() == Applied::Unknown;
                    if !self.has_node(call).map_err(|error| error.with_unsure(is_unsure))? {
                        break;
                    }
                }
                Err(error) => return Err(error),
            }
        }
        self.hold.disarm();
        Ok(())
    }

    /// Whether the node of this very hold exists, after all earlier requests.
    fn has_node(&self, call: &Call<'_>) -> Result<bool> {
        let NamedNode { session, path, czxid, .. } = &self.hold;
        let found = call.up_to_date(session, || call.exists(session, path))?;
        Ok(found.may_be(*czxid))
    }
}

/// Whether a transaction was refused because the hold no longer exists.
fn is_of_another(error: &Error) -> bool {
    matches!(error, Error::Transaction { index: 0 | 1, code: Code::NoNode | Code::BadVersion, .. })
}
