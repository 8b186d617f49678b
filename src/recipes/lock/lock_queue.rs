//! The queue of contenders at one path, which locks and elections share.
//!
//! Each contender creates a node at the end of the queue, and waits until no rival is before it.
//! Its *predecessor* is the last rival before it. It watches one rival at a time: first the rival
//! before its predecessor, and then the predecessor; see [`look_ahead`](super::look_ahead). So a
//! release wakes two waiters, however many there are, or the readers behind two writers. If events
//! have no zxid, as before ZooKeeper 3.9, it watches only its predecessor, and lists the contenders
//! afterwards.
//!
//! Consecutive contenders of one client need neither the watch nor the listing: see
//! [`hand_over`](super::hand_over).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::call::{Call, CallLabel};
use crate::client::hold_report::WaitReport;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::io::session_lease::Loss;
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::lost_guards;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{NodeOptions, ProtectedNode};
use crate::recipes::common::target::Target;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::hand_over::{PendingSibling, SiblingWait};
use crate::recipes::lock::look_ahead::{PredecessorWait, WaitingContender, list_contenders};
use crate::recipes::lock::renewal::ExhaustedParent;
use crate::recipes::lock::revocation::REVOKE;
use crate::recipes::lock::role::ContenderRole;
use crate::recipes::lock::who_holds::{
    self, ContenderName, EXCLUSIVE, LockDecision, LookAhead, NamePattern,
};
use crate::recipes::lock::{curator_order, foreign_nodes};

/// A client that holds or waits for a lock, a semaphore's lease or the leadership of an election.
/// (For the members of a party, see [`Member`](crate::recipes::membership::Member).)
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Contender {
    /// The name of its node, without the recipe's path.
    pub node: String,
    /// The identifier that the client has chosen. Empty without permission to read it.
    pub identifier: Vec<u8>,
    /// The session that the node belongs to. 0 without permission to read the node, since ZooKeeper
    /// 3.8.4 and 3.9.2.
    pub session_id: i64,
    /// The [fencing token](crate::recipes::lock::Hold::fence) that the client has, or will have
    /// once it holds the lock. (After a [`downgrade`](crate::recipes::WriteLock::downgrade) the
    /// actual token is smaller, because it is still the write lock's.) 0 if the session is not
    /// known.
    pub fence: i64,
}

impl Contender {
    /// Returns the identifier as text.
    pub fn identifier_text(&self) -> String {
        String::from_utf8_lossy(&self.identifier).into_owned()
    }

    /// Returns the contender that owns this node.
    pub(crate) fn of(Child { name, data, stat, .. }: Child) -> Self {
        Self { node: name, identifier: data, session_id: stat.ephemeral_owner, fence: stat.czxid }
    }
}

/// The queue at one path, and the options of the handle that uses it.
#[derive(Clone)]
pub(crate) struct LockQueue {
    pub(crate) target: Target,
    pub(crate) identifier: Arc<[u8]>,
    pub(crate) style: NameStyle,
    pub(crate) role: ContenderRole,
    /// The name of a persistent child in which the recipe stores data. If the parent is replaced,
    /// this child is copied to the new parent.
    pub(crate) record_child: Option<&'static str>,
}

/// The next step of a contender on its way to the lock.
enum AcquireStep {
    /// List the contenders.
    List,
    /// Decide from these contenders who holds the lock.
    Decide(ChildNames),
    /// Wait until the node with the name `predecessor` is gone.
    WaitFor { predecessor: String, look_ahead: LookAhead },
    /// The contender is first in line. Check that its session is alive, and take the lock.
    Claim,
    /// The contender's node is gone, so the caller needs a new node.
    StartOver,
}

impl LockQueue {
    /// Creates a handle whose errors name `recipe`.
    pub(crate) fn new(
        client: &Client,
        path: &str,
        role: ContenderRole,
        recipe: &'static str,
    ) -> Result<Self> {
        let target = Target::new(client, recipe, path)?;
        Ok(Self {
            target,
            identifier: [].into(),
            style: NameStyle::Kazoo,
            role,
            record_child: None,
        })
    }

    pub(crate) fn identifier(mut self, identifier: impl AsRef<[u8]>) -> Self {
        self.identifier = identifier.as_ref().into();
        self
    }

    pub(crate) fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.target.set_acl(acl);
        self
    }

    pub(crate) fn name_style(mut self, style: NameStyle) -> Self {
        self.style = style;
        self
    }

    pub(crate) fn path(&self) -> &str {
        &self.target.path
    }

    /// Acquires the lock. Waits up to `timeout`, or up to the call timeout if that is `None`.
    pub(crate) fn acquire(&self, timeout: Option<Duration>, op: &'static str) -> Result<Hold> {
        let deadline = timeout.map_or_else(|| self.target.deadline(), Deadline::after);
        let awaited = if self.role == ContenderRole::Candidate { "leadership" } else { "the lock" };
        self.target
            .run_wait(deadline, CallLabel::wait_for(op, awaited), |call| self.acquire_in_call(call))
    }

    /// Acquires the lock if no rival holds it or waits for it.
    pub(crate) fn try_acquire(&self, op: &'static str) -> Result<Option<Hold>> {
        self.target.try_run(op, |call| self.acquire_in_call(call))
    }

    /// Acquires the lock within a running call. If the session expires, the contender queues again
    /// in the next session.
    pub(crate) fn acquire_in_call(&self, call: &Call<'_>) -> Result<Hold> {
        call.in_a_session(&self.target.client, |session| self.acquire_after(&[], session, call))
    }

    /// Acquires the lock in this session.
    pub(crate) fn acquire_in_session(&self, session: &Session, call: &Call<'_>) -> Result<Hold> {
        self.acquire_after(&[], session, call)
    }

    /// Acquires the lock in this session. If that needs a wait, the `earlier` locks are watched, so
    /// that the caller learns if an operator breaks one of them meanwhile.
    pub(crate) fn acquire_after(
        &self,
        earlier: &[Hold],
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Hold> {
        let parents = [(&**session, self.path())];
        lost_guards::acquire(parents, call, |call| self.queue_up(earlier, session, call))
    }

    fn queue_up(&self, earlier: &[Hold], session: &Session, call: &Call<'_>) -> Result<Hold> {
        loop {
            if call.is_try_only() {
                self.end_try_if_contended(session, call)?;
            }
            let pending = PendingSibling::new(&self.target, self.role);
            let expects_hand_over = !call.is_try_only()
                && pending.as_ref().is_some_and(PendingSibling::is_likely_behind_sibling);
            let (own_node, children) = ProtectedNode::create_and_maybe_list(
                session,
                &self.node_options(),
                !expects_hand_over,
                call,
            )?;
            let mut hold = Hold::new(own_node);
            hold.sibling = pending.and_then(|pending| pending.register(hold.own_node().name()));
            let is_first = |all: &ChildNames| {
                let own = hold.own_node().name();
                who_holds::decide(all, own, self.role.rivals(), 1) == LockDecision::Held
            };
            if !earlier.is_empty() && !children.as_ref().is_some_and(is_first) {
                earlier.iter().for_each(|hold| _ = hold.held_node().watch());
            }
            if self.wait_until_unblocked(&mut hold, children, call)? {
                return Ok(hold);
            }
        }
    }

    /// Acquires the lock and calls `work`. Starts over if the session expires, or if `work` returns
    /// `None`, which means that it has found the lock lost.
    pub(crate) fn while_held<T>(
        &self,
        call: &Call<'_>,
        mut work: impl FnMut(Hold) -> Result<Option<T>>,
    ) -> Result<T> {
        loop {
            match work(self.acquire_in_call(call)?) {
                Ok(Some(done)) => return Ok(done),
                Ok(None) | Err(Error::SessionExpired { .. }) => call.check()?,
                Err(error) => return Err(error),
            }
        }
    }

    /// If a rival holds the lock or waits for it, ends a `try_` call early. The call then creates
    /// no node, which could delay other contenders.
    fn end_try_if_contended(&self, session: &Session, call: &Call<'_>) -> Result<()> {
        let is_free =
            |children: &ChildNames| !who_holds::has_contender(children, self.role.rivals());
        let list = || call.read(session, op::GetChildren::new(self.path()));
        match call.read_with_sync_fallback(session, is_free, list) {
            Ok(children) if !is_free(&children) => {
                self.warn_of_foreign_nodes(&children, None);
                call.check_may_wait()
            }
            Err(error) if !error.is_no_node() => Err(error),
            _ => Ok(()),
        }
    }

    /// Waits until the node of `hold` is first in line. `children` is a listing of the contenders,
    /// if the caller has one. Returns false if the node is gone, and the caller needs a new node.
    pub(crate) fn wait_until_unblocked(
        &self,
        hold: &mut Hold,
        children: Option<ChildNames>,
        call: &Call<'_>,
    ) -> Result<bool> {
        let session = hold.session().clone();
        let mut report = WaitReport::begin(&session, self.role.recipe_name(), self.path(), call);
        let mut step = match children {
            Some(children) => AcquireStep::Decide(children),
            None => wait_for_previous_sibling(hold, &session, call)?,
        };
        loop {
            step = match step {
                AcquireStep::List => {
                    AcquireStep::Decide(list_contenders(&self.target, &session, call)?)
                }
                AcquireStep::Decide(children) => self.decide(hold, children, call)?,
                AcquireStep::WaitFor { predecessor, look_ahead } => {
                    self.wait_for_predecessor(hold, &predecessor, look_ahead, &session, call)?
                }
                AcquireStep::Claim => {
                    hold.ignore_past_silence();
                    match hold.known_loss() {
                        None => break,
                        Some(Loss::NodeDeleted) => AcquireStep::StartOver,
                        // This process was paused after the read, or the server has no quorum. The
                        // session may have ended, and another client may hold the lock.
                        Some(_) => {
                            call.sync(&session)?;
                            AcquireStep::List
                        }
                    }
                }
                AcquireStep::StartOver => return Ok(false),
            };
        }
        if let Some(sibling) = &hold.sibling {
            sibling.note_acquired();
        }
        hold.report_acquired(&mut report);
        Ok(true)
    }

    /// Turns a listing into the next step. The listing is freed before any wait; otherwise n
    /// waiters would keep n² names in memory.
    fn decide(
        &self,
        hold: &mut Hold,
        children: ChildNames,
        call: &Call<'_>,
    ) -> Result<AcquireStep> {
        let own = hold.own_node().name();
        self.warn_of_foreign_nodes(&children, Some(own));
        let rivals = self.role.rivals();
        let decision = who_holds::decide(&children, own, rivals, 1);
        if matches!(decision, LockDecision::Wait { .. })
            && !call.is_try_only()
            && let Some(name) = curator_order::second_name(&children, own, self.role)
        {
            return self.queue_again(hold, name, call);
        }
        match decision {
            LockDecision::Held => Ok(AcquireStep::Claim),
            LockDecision::Wait { predecessor } => {
                let look_ahead = if may_hide_downgrade(predecessor, self.role) {
                    LookAhead::Never
                } else {
                    who_holds::look_ahead(&children, own, rivals)
                };
                Ok(AcquireStep::WaitFor { predecessor: predecessor.to_owned(), look_ahead })
            }
            LockDecision::Missing => {
                hold.skip_delete_on_drop();
                Ok(AcquireStep::StartOver)
            }
            LockDecision::Exhausted => {
                let parent =
                    ExhaustedParent { target: &self.target, record_child: self.record_child };
                parent.renew(hold, children, call)?;
                Ok(AcquireStep::StartOver)
            }
        }
    }

    /// Replaces the node of `hold` by one at the end of the queue. The new hold is no sibling, so
    /// the next contender of this client lists the queue, and finds Curator's contender too.
    fn queue_again(&self, hold: &mut Hold, name: String, call: &Call<'_>) -> Result<AcquireStep> {
        hold.skip_delete_on_drop();
        hold.own_node().delete_in_background();
        let options = NodeOptions { unique_name: name, ..self.node_options() };
        let (node, children) = ProtectedNode::create(hold.session(), &options, call)?;
        *hold = Hold::new(node);
        Ok(children.map_or(AcquireStep::List, AcquireStep::Decide))
    }

    fn warn_of_foreign_nodes(&self, children: &ChildNames, own_name: Option<&str>) {
        foreign_nodes::warn_once(&self.target, children, self.role.name_mark(self.style), own_name);
    }

    /// Waits until `predecessor` hands the lock over or may have left. A `try_` call does not wait:
    /// if the predecessor still exists, the call deletes its own node and ends.
    fn wait_for_predecessor(
        &self,
        hold: &mut Hold,
        predecessor: &str,
        look_ahead: LookAhead,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<AcquireStep> {
        if call.is_try_only() {
            // The predecessor may have left since the listing.
            if call.exists(session, &self.target.below(predecessor))?.exists() {
                hold.delete_node(call)?;
                call.check_may_wait()?;
            }
            return Ok(AcquireStep::List);
        }
        if let Some(sibling) = &hold.sibling {
            match sibling.wait_for_listed(predecessor, session, call)? {
                SiblingWait::HandedOver => return Ok(AcquireStep::Claim),
                SiblingWait::MustList => return Ok(AcquireStep::List),
                SiblingWait::MustWatch => {}
            }
        }
        let waiter = WaitingContender {
            target: &self.target,
            rivals: self.role.rivals(),
            hold,
            predecessor,
        };
        Ok(match waiter.wait(look_ahead, call)? {
            PredecessorWait::HandedOver => AcquireStep::Claim,
            PredecessorWait::Listed(children) => AcquireStep::Decide(children),
            PredecessorWait::MustList => AcquireStep::List,
        })
    }

    /// Describes a new contender's node.
    pub(crate) fn node_options(&self) -> NodeOptions<'_> {
        NodeOptions {
            parent: self.path(),
            parent_data: &[],
            unique_name: curator_order::first_name(self.style, self.role),
            mode: CreateMode::EphemeralSequential,
            data: &self.identifier,
            acl: &self.target.acl,
        }
    }

    /// Returns all contenders, in the order in which they get the lock.
    pub(crate) fn contenders(&self) -> Result<Vec<Contender>> {
        self.target.run_action("contenders", |call| {
            let children = children::read_chosen(&self.target, call, |names| {
                who_holds::ordered(names, self.role.listed_patterns())
            })?;
            Ok(children.into_iter().map(Contender::of).collect())
        })
    }

    /// Asks a contender to release what it holds.
    pub(crate) fn revoke(&self, contender: &Contender) -> Result<()> {
        let node = self.target.below(&contender.node);
        self.target.run_action("revoke", |call| {
            let set = op::SetData::new(node.as_str(), REVOKE);
            call.write(&self.target.client, set, Repeat::Idempotent).map(drop)
        })
    }
}

impl fmt::Debug for LockQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.target.fmt(f)
    }
}

/// If the contender with the previous number is a sibling, waits for it without a listing. Returns
/// the next step.
fn wait_for_previous_sibling(
    hold: &Hold,
    session: &Session,
    call: &Call<'_>,
) -> Result<AcquireStep> {
    let Some(sibling) = &hold.sibling else { return Ok(AcquireStep::List) };
    if call.is_try_only() {
        return Ok(AcquireStep::List);
    }
    Ok(match sibling.wait_for_previous(session, call)? {
        SiblingWait::HandedOver => AcquireStep::Claim,
        // `MustWatch` leads to a listing too: only `wait_for_predecessor` sets the watch, and it
        // takes the predecessor's name from a listing.
        SiblingWait::MustList | SiblingWait::MustWatch => AcquireStep::List,
    })
}

/// Whether a contender of this `role` has to list the contenders again after `predecessor` has gone,
/// because that may have been a downgrade which looks like a release. A downgrade by 0.1.23 does, and
/// so does a downgrade by a writer without the permission WRITE.
fn may_hide_downgrade(predecessor: &str, role: ContenderRole) -> bool {
    let writers = match role {
        ContenderRole::Writer => EXCLUSIVE,
        ContenderRole::Reader => &[],
        // 0.1.23 has no such names. This keeps the quick hand-over among default locks.
        _ if curator_order::is_first_name(predecessor) => &[],
        _ => &[NamePattern::KAZOO_LOCK, NamePattern::CURATOR_WRITE],
    };
    ContenderName::parse(predecessor, writers).is_some()
}
