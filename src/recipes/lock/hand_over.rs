//! Passes a lock from one contender of a client to the next, without a watch or a listing.
//!
//! *Siblings* are contenders of one client at one path, with the same role and on the same
//! connection. Each sibling has its own node, number and fence, so other clients see no difference.
//!
//! 1. Each sibling registers under the sequence number of its node. The server assigns the numbers
//!    without gaps. So if a sibling has the previous number, that sibling is the predecessor.
//!    Otherwise a listing shows who the predecessor is.
//! 2. A contender whose predecessor is a sibling signs up as its *successor*, and waits in memory.
//! 3. The holder releases the lock with one transaction, which deletes the holder's node and checks
//!    that the successor's node exists.
//! 4. If the transaction succeeds, the successor holds the lock: no node was before the holder's,
//!    and a new node never gets a lower number. A restore can bring an old node back, but it also
//!    breaks the connection. That is why siblings must be on the same connection.
//!
//! In every other case the successor stops waiting and lists the contenders: if its predecessor
//! stops waiting, if the transaction fails, or if the client reconnects.
//!
//! An operator may delete the holder's node, and only a watch reports that. So the successor sets a
//! watch once the lock has been held for [`WATCH_DELAY`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::background::Background;
use crate::client::call::Call;
use crate::client::call::wait::{Signal, WakeReason};
use crate::client::op::Version;
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::io::handoff::waiters::Waiters;
use crate::io::registry::Registered;
use crate::io::shared::Shared;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::protected_node::{HandOverOutcome, ProtectedNode};
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::lock::role::ContenderRole;
use crate::recipes::lock::who_holds::{ContenderName, EXCLUSIVE};

/// A contender whose node is being created, so that it has no sequence number yet.
pub(crate) struct PendingSibling {
    siblings: Siblings,
}

/// A contender's registration among its siblings. Dropping it wakes the contender's successor.
pub(crate) struct SiblingHandle {
    siblings: Siblings,
    number: i32,
    own_entry: Arc<Sibling>,
}

/// How the wait for a predecessor has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiblingWait {
    /// The predecessor has passed the lock on: the caller's node exists and is first in line.
    HandedOver,
    /// The predecessor is not a sibling, or has held the lock for [`WATCH_DELAY`].
    MustWatch,
    /// Only a listing can show who is first.
    MustList,
}

/// All contenders of one client at one path, except readers.
#[derive(Default)]
struct LocalContenders {
    by_number: Mutex<BTreeMap<i32, Arc<Sibling>>>,
    /// The number of [`PendingSibling`]s. The waiters are woken only when it drops to 0.
    pending_count: Waitable<usize>,
}

/// The local contenders that have one role and one connection.
#[derive(Clone)]
struct Siblings {
    contenders: Arc<Registered<LocalContenders>>,
    role: ContenderRole,
    connection: u64,
}

/// The part of a contender that its siblings can see.
struct Sibling {
    /// The name of the contender's node.
    name: Arc<str>,
    role: ContenderRole,
    connection: u64,
    state: Waitable<SiblingState>,
}

struct SiblingState {
    stage: SiblingStage,
    /// The node name of the sibling that waits for this contender. It does not change once the
    /// release has begun.
    successor: Option<Arc<str>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SiblingStage {
    Waiting,
    Holding {
        since: Instant,
    },
    /// The transaction that hands the lock over is in flight.
    Releasing,
    HandedOver,
    /// The contender has released the lock or stopped waiting, without a hand-over.
    Left,
}

impl PendingSibling {
    /// Counts a new contender as pending. Returns `None` for a reader, because readers share the
    /// lock and have nothing to hand over.
    pub(crate) fn new(target: &Target, role: ContenderRole) -> Option<Self> {
        if role == ContenderRole::Reader {
            return None;
        }
        let contenders = target.shared_state::<LocalContenders>();
        *contenders.pending_count.lock() += 1;
        let connection = target.client.shared().published.connection();
        Some(Self { siblings: Siblings { contenders, role, connection } })
    }

    /// Whether the predecessor of this contender will probably be a sibling.
    pub(crate) fn is_likely_behind_sibling(&self) -> bool {
        let contenders = &self.siblings.contenders;
        if *contenders.pending_count.lock() > 1 {
            return true;
        }
        let by_number = contenders.by_number.lock();
        by_number.values().next_back().is_some_and(|last| self.siblings.includes(last))
    }

    /// Registers the contender under the number in its node's `name`. Returns `None` if the number
    /// is exhausted, because such a number does not show the order.
    pub(crate) fn register(self, name: &str) -> Option<Box<SiblingHandle>> {
        let number = valid_sequence_number(name)?;
        let siblings = self.siblings.clone();
        let own_entry = Arc::new(Sibling {
            name: name.into(),
            role: siblings.role,
            connection: siblings.connection,
            state: Waitable::new(SiblingState { stage: SiblingStage::Waiting, successor: None }),
        });
        siblings.contenders.by_number.lock().insert(number, own_entry.clone());
        // This drop lowers the pending count. It must follow the insert, because `find_previous`
        // takes a count of 0 to mean that all siblings are in `by_number`.
        drop(self);
        // The sibling with the next number may be waiting for this registration. The drop has woken
        // it only if no other sibling is pending.
        if let Some(next) = siblings.with_number(number + 1) {
            next.state.waiters.wake_all();
        }
        Some(Box::new(SiblingHandle { siblings, number, own_entry }))
    }
}

impl Drop for PendingSibling {
    fn drop(&mut self) {
        let pending = &self.siblings.contenders.pending_count;
        let mut count = pending.lock();
        *count -= 1;
        if *count == 0 {
            pending.waiters.wake_all();
        }
    }
}

/// The successor's side of a hand-over.
impl SiblingHandle {
    /// Waits for the contender with the previous number, if that contender is a sibling.
    pub(crate) fn wait_for_previous(
        &self,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<SiblingWait> {
        match self.find_previous(call)? {
            Some(previous) => self.wait_as_successor(&previous, session, call),
            None => Ok(SiblingWait::MustList),
        }
    }

    /// Waits for the `predecessor` that a listing has shown, if that contender is a sibling.
    pub(crate) fn wait_for_listed(
        &self,
        predecessor: &str,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<SiblingWait> {
        match valid_sequence_number(predecessor)
            .and_then(|number| self.siblings.with_number(number))
        {
            Some(sibling) if *sibling.name == *predecessor => {
                self.wait_as_successor(&sibling, session, call)
            }
            _ => Ok(SiblingWait::MustWatch),
        }
    }

    /// Returns the sibling with the previous number, if there is one. That sibling's thread may not
    /// have seen the reply to its create yet. So while any sibling is pending, this waits up to
    /// [`WATCH_DELAY`].
    fn find_previous(&self, call: &Call<'_>) -> Result<Option<Arc<Sibling>>> {
        let pending = &self.siblings.contenders.pending_count;
        let mut previous = None;
        let is_decided = || {
            // The count is read first, because a sibling registers before it lowers the count.
            let are_all_registered = *pending.lock() == 0;
            previous = self.siblings.with_number(self.number - 1);
            if previous.is_some() || are_all_registered { Some(()) } else { None }
        };
        let waiters = [&pending.waiters, &self.own_entry.state.waiters];
        call.sleep(&waiters, Deadline::after(WATCH_DELAY), is_decided)?;
        Ok(previous)
    }

    fn wait_as_successor(
        &self,
        predecessor: &Sibling,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<SiblingWait> {
        predecessor.set_successor(&self.own_entry.name);
        let waited = self.wait_for_release(predecessor, session, call);
        predecessor.remove_successor(&self.own_entry.name);
        waited
    }

    fn wait_for_release(
        &self,
        predecessor: &Sibling,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<SiblingWait> {
        loop {
            let state = predecessor.state.lock();
            let stage = state.stage;
            let is_successor = state.successor.as_ref() == Some(&self.own_entry.name);
            drop(state);
            if !session.is_alive() {
                return Ok(SiblingWait::MustList);
            }
            let watch_from = match stage {
                SiblingStage::HandedOver if is_successor => return Ok(SiblingWait::HandedOver),
                SiblingStage::HandedOver | SiblingStage::Left => return Ok(SiblingWait::MustList),
                SiblingStage::Holding { since } => Deadline(since.checked_add(WATCH_DELAY)),
                // No timer is needed. The predecessor wakes this thread when it acquires the lock,
                // and when its `SiblingHandle` is dropped. That drop happens however its wait or
                // its release ends.
                SiblingStage::Waiting | SiblingStage::Releasing => Deadline::NEVER,
            };
            let change = StageChange { sibling: predecessor, old_stage: stage, session };
            match call.wait_for_signals(&[&change], watch_from)? {
                WakeReason::Event => {}
                WakeReason::Deadline => return Ok(SiblingWait::MustWatch),
                WakeReason::RereadDue => return Ok(SiblingWait::MustList),
            }
        }
    }
}

/// The holder's side of a hand-over.
impl SiblingHandle {
    /// Records that this contender holds the lock from now on.
    pub(crate) fn note_acquired(&self) {
        let since = Instant::now();
        self.own_entry.state.change(|state| state.stage = SiblingStage::Holding { since });
    }

    /// If there is a successor, tries to pass the lock to it with a transaction that deletes
    /// `node`. Whatever the outcome, `self` is dropped, and that drop wakes the successor.
    pub(crate) fn try_hand_over(self, node: &ProtectedNode, call: &Call<'_>) -> HandOverOutcome {
        let Some(hand_over) = self.begin_release(node) else { return HandOverOutcome::MustDelete };
        match call.auxiliary().write(&node.session, hand_over, Repeat::Idempotent) {
            Ok(_) => {
                self.finish_hand_over(node.session.shared());
                HandOverOutcome::NodeDeleted
            }
            // If an earlier attempt lost its reply, that attempt has deleted the node.
            Err(error @ Error::Transaction { index: 0, code: Code::NoNode, .. }) => {
                if error.applied() == Applied::Unknown {
                    HandOverOutcome::NodeDeleted
                } else {
                    HandOverOutcome::MustDelete
                }
            }
            failed => {
                // The call does not record auxiliary writes by itself. If this write lost its
                // reply, it may have deleted the node. So if the caller's delete fails too, the
                // error must say that the release may have been applied.
                call.note_write(&failed);
                HandOverOutcome::MustDelete
            }
        }
    }

    /// Deletes `node` in the background, and passes the lock to the successor if there is one.
    pub(crate) fn release_in_background(self, node: &ProtectedNode) {
        let Some(hand_over) = self.begin_release(node) else {
            node.delete_in_background();
            return;
        };
        let path = node.path.clone();
        let shared = node.session.shared().clone();
        Background::of(&node.session).commit(hand_over, move |background, result| match result {
            Ok(_) => self.finish_hand_over(&shared),
            Err(_) => background.delete(path),
        });
    }

    /// Returns the transaction that hands the lock over. Returns `None` if this contender does not
    /// hold the lock, or has no successor.
    fn begin_release(&self, node: &ProtectedNode) -> Option<Transaction<'static>> {
        self.unregister();
        let mut state = self.own_entry.state.lock();
        if !matches!(state.stage, SiblingStage::Holding { .. }) {
            return None;
        }
        let successor = path::join(path::parent(&node.path)?, state.successor.as_ref()?);
        // The successor is not woken: it can do nothing until the reply arrives.
        state.stage = SiblingStage::Releasing;
        let delete = Transaction::new().delete(node.path.clone(), Version::Any);
        Some(delete.check(successor, Version::Any))
    }

    /// Records that the transaction has succeeded, and wakes the successor. After a reconnect the
    /// success does not prove that the successor is first in line. Then the hand-over is not
    /// recorded, and the successor lists the contenders.
    fn finish_hand_over(self, shared: &Shared) {
        if shared.published.connection() == self.own_entry.connection {
            self.own_entry.state.lock().stage = SiblingStage::HandedOver;
        }
        // Setting the stage has woken nobody. The drop wakes the successor.
        drop(self);
    }

    fn unregister(&self) {
        let mut by_number = self.siblings.contenders.by_number.lock();
        // If the parent was created again, another sibling may have the same number by now.
        if by_number.get(&self.number).is_some_and(|sibling| Arc::ptr_eq(sibling, &self.own_entry))
        {
            by_number.remove(&self.number);
        }
    }
}

impl Drop for SiblingHandle {
    fn drop(&mut self) {
        self.unregister();
        self.own_entry.state.change(|state| {
            if state.stage != SiblingStage::HandedOver {
                state.stage = SiblingStage::Left;
            }
        });
    }
}

impl Siblings {
    fn with_number(&self, number: i32) -> Option<Arc<Sibling>> {
        let by_number = self.contenders.by_number.lock();
        by_number.get(&number).filter(|contender| self.includes(contender)).cloned()
    }

    /// Whether `contender` is one of these siblings.
    fn includes(&self, contender: &Sibling) -> bool {
        contender.role == self.role && contender.connection == self.connection
    }
}

impl Sibling {
    fn set_successor(&self, name: &Arc<str>) {
        let mut state = self.state.lock();
        if state.is_before_release() {
            state.successor = Some(name.clone());
        }
    }

    fn remove_successor(&self, name: &Arc<str>) {
        let mut state = self.state.lock();
        if state.is_before_release() && state.successor.as_ref() == Some(name) {
            state.successor = None;
        }
    }
}

impl SiblingState {
    fn is_before_release(&self) -> bool {
        matches!(self.stage, SiblingStage::Waiting | SiblingStage::Holding { .. })
    }
}

/// Signals that `sibling` has left `old_stage`, or that the session has ended.
struct StageChange<'a> {
    sibling: &'a Sibling,
    old_stage: SiblingStage,
    session: &'a Session,
}

impl Signal for StageChange<'_> {
    fn is_set(&self) -> bool {
        self.sibling.state.lock().stage != self.old_stage || !self.session.is_alive()
    }

    fn waiters(&self) -> &Waiters {
        &self.sibling.state.waiters
    }
}

/// Returns the sequence number in a contender's node name, or `None` if the number is exhausted.
fn valid_sequence_number(name: &str) -> Option<i32> {
    let contender = ContenderName::parse(name, EXCLUSIVE)?;
    if contender.is_exhausted() { None } else { Some(contender.sequence) }
}

/// How long a sibling may hold the lock before its successor sets a watch on the holder's node. It
/// also limits how long a new contender waits for pending siblings to register.
const WATCH_DELAY: Duration = Duration::from_millis(10);
