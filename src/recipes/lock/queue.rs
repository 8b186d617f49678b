//! The queue of contenders at one path, which locks and elections share.
//!
//! Each contender creates a node at the end of the queue and waits until nobody before it is in its
//! way. It watches only the last of those, so a release wakes one waiter (or the readers behind a
//! writer), and it reads the whole queue again before it claims its turn.

use std::fmt;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::op::{self, CreateMode};
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::error::{Error, RecipeError, Result};
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::call::Call;
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{NodeOptions, ProtectedNode, watch_other};
use crate::recipes::common::target::Target;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::revocation::REVOKE;
use crate::recipes::lock::role::Role;
use crate::recipes::lock::who_holds::{self, Decision, Rest};

/// A client that holds or waits for a lock, a semaphore's lease or the leadership of an election.
/// (For the members of a party, see [`Member`](crate::recipes::membership::Member).)
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Contender {
    /// The name of its node, without the recipe's path.
    pub node: String,
    /// The identifier that the client has chosen. Empty without permission to read it.
    pub identifier: Vec<u8>,
    /// The session that the node belongs to.
    pub session_id: i64,
    /// The [fence](crate::recipes::lock::Hold::fence) that the client has, or will have once it
    /// holds the lock. (After a [`downgrade`](crate::recipes::WriteLock::downgrade) the actual
    /// fence is smaller: it is still that of the write lock.)
    pub fence: i64,
}

impl Contender {
    /// Returns the identifier as text.
    pub fn identifier_text(&self) -> String {
        String::from_utf8_lossy(&self.identifier).into_owned()
    }

    /// The contender to which this node belongs.
    pub(crate) fn of(Child { name, data, stat, .. }: Child) -> Self {
        Self::new(name, data, &stat)
    }

    pub(crate) fn new(node: String, identifier: Vec<u8>, stat: &Stat) -> Self {
        Self { node, identifier, session_id: stat.ephemeral_owner, fence: stat.czxid }
    }
}

/// The queue at one path, and the options of the handle that uses it.
#[derive(Clone)]
pub(crate) struct LockQueue {
    pub(crate) target: Target,
    pub(crate) identifier: Arc<[u8]>,
    pub(crate) style: NameStyle,
    pub(crate) role: Role,
}

impl LockQueue {
    /// `recipe` is its name in errors.
    pub(crate) fn new(
        client: &Client,
        path: &str,
        role: Role,
        recipe: &'static str,
    ) -> Result<Self> {
        let target = Target::new(client, recipe, path)?;
        Ok(Self { target, identifier: [].into(), style: NameStyle::Kazoo, role })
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

    /// Waits for the turn of a new contender, up to the client's call timeout.
    pub(crate) fn acquire(&self, op: &'static str) -> Result<Hold> {
        self.acquire_until(self.target.deadline(), op)
    }

    pub(crate) fn acquire_timeout(&self, timeout: Duration, op: &'static str) -> Result<Hold> {
        self.acquire_until(Instant::now().checked_add(timeout), op)
    }

    fn acquire_until(&self, deadline: Option<Instant>, op: &'static str) -> Result<Hold> {
        let awaited = if self.role == Role::Candidate { "leadership" } else { "the lock" };
        self.target.run(deadline, (op, awaited), |call| self.acquire_by(call))
    }

    /// The hold, if nobody is in the way; else `None`.
    pub(crate) fn try_acquire(&self, op: &'static str) -> Result<Option<Hold>> {
        self.target.try_run(op, |call| self.acquire_by(call))
    }

    /// Waits for the turn of a new contender. If the session expires, it lines up again in the next
    /// one.
    pub(crate) fn acquire_by(&self, call: &Call<'_>) -> Result<Hold> {
        self.acquire_or(&ProtectedNode::delete_in_background, call, call)
    }

    /// As [`acquire_by`](Self::acquire_by). If the wait ends without success, `leave` deletes the
    /// contender's node. The node is created within `creating`; if that call ends first, the node
    /// is deleted in the background.
    pub(crate) fn acquire_or(
        &self,
        leave: Leave<'_>,
        creating: &Call<'_>,
        call: &Call<'_>,
    ) -> Result<Hold> {
        call.in_a_session(&self.target.client, |session| {
            self.acquire_in_or(session, leave, creating, call)
        })
    }

    /// Waits for the turn of a new contender in this session.
    pub(crate) fn acquire_in(&self, session: &Session, call: &Call<'_>) -> Result<Hold> {
        self.acquire_in_or(session, &ProtectedNode::delete_in_background, call, call)
    }

    fn acquire_in_or(
        &self,
        session: &Session,
        leave: Leave<'_>,
        creating: &Call<'_>,
        call: &Call<'_>,
    ) -> Result<Hold> {
        loop {
            if call.only_tries() {
                self.check_free(session, call)?;
            }
            if let Some(hold) = self.wait_for_turn(session, leave, creating, call)? {
                return Ok(hold);
            }
        }
    }

    /// Does `work` while holding. `None` from `work` says that the hold was lost meanwhile: then
    /// this lines up again, as it does when the session expires.
    pub(crate) fn while_held<T>(
        &self,
        call: &Call<'_>,
        mut work: impl FnMut(Hold) -> Result<Option<T>>,
    ) -> Result<T> {
        loop {
            match work(self.acquire_by(call)?) {
                Ok(Some(done)) => return Ok(done),
                Ok(None) | Err(Error::SessionExpired { .. }) => call.check()?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Ends a call that only tries if somebody is in its way. So it creates no node that could hold
    /// up others.
    fn check_free(&self, session: &Session, call: &Call<'_>) -> Result<()> {
        let is_free = |children: &ChildNames| !who_holds::is_any(children, self.role.rivals());
        let list = || call.ask(session, || op::GetChildren::new(self.path()));
        match self.target.find(call, is_free, list) {
            Ok(children) if !is_free(&children) => call.check_may_wait(),
            Err(error) if error.code() != Some(Code::NoNode) => Err(error),
            _ => Ok(()),
        }
    }

    /// Lines up once. `None` if the node was deleted, or its number is exhausted: then line up
    /// again.
    fn wait_for_turn(
        &self,
        session: &Session,
        leave: Leave<'_>,
        creating: &Call<'_>,
        call: &Call<'_>,
    ) -> Result<Option<Hold>> {
        let (own_node, mut listed) = self.create_node(session, creating)?;
        loop {
            let turn = self.look(&own_node, listed.take(), call);
            let watch = match turn {
                Ok(Turn::Held(hold)) => return Ok(Some(hold)),
                Ok(Turn::Again) => return Ok(None),
                Ok(Turn::Exhausted) => return self.renew_parent(&own_node, call).map(|()| None),
                Ok(Turn::Wait(watch)) => watch,
                Err(error) => {
                    leave(&own_node);
                    return Err(error);
                }
            };
            if let Err(busy) = call.check_may_wait() {
                self.leave(&own_node, call)?;
                return Err(busy);
            }
            if let Err(over) = call.wait_for(watch.as_ref().as_slice()) {
                leave(&own_node);
                return Err(over);
            }
        }
    }

    /// Creates a node at the end of the queue. Returns with it the queue, as listed right after.
    pub(crate) fn create_node(
        &self,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<(ProtectedNode, Option<ChildNames>)> {
        let options = NodeOptions {
            parent: self.path(),
            parent_data: &[],
            unique: self.style.unique(self.role.mark(self.style)),
            mode: CreateMode::EphemeralSequential,
            data: &self.identifier,
            acl: &self.target.acl,
        };
        ProtectedNode::create(session, &options, call)
    }

    /// Deletes a node that does not hold. Somebody else may have deleted it already.
    fn leave(&self, own_node: &ProtectedNode, call: &Call<'_>) -> Result<()> {
        match own_node.delete(call) {
            Err(Error::Recipe { why: RecipeError::NotHeld, .. }) => Ok(()),
            left => left,
        }
    }

    /// Decides from the queue what to do: as `listed`, or else as the server lists it now.
    ///
    /// The list has the own node in it, whose name is unique and whose owner was compared when it
    /// was created. That proves that the session was alive when the server made the list, so
    /// nothing more has to be read before claiming, unless that was long ago.
    fn look(
        &self,
        own_node: &ProtectedNode,
        mut listed: Option<ChildNames>,
        call: &Call<'_>,
    ) -> Result<Turn> {
        let session = &own_node.session;
        let ask = || call.ask(session, || op::GetChildren::new(self.path()));
        loop {
            let children = match listed.take().map_or_else(ask, Ok) {
                Err(error) if error.code() == Some(Code::NoNode) => return Ok(Turn::Again),
                children => children?,
            };
            match who_holds::decide(&children, own_node.name(), self.role.rivals(), 1) {
                Decision::Held => {}
                Decision::Missing => return Ok(Turn::Again),
                Decision::Exhausted => return Ok(Turn::Exhausted),
                Decision::Wait { predecessor } => {
                    return self.watch(predecessor, session, call).map(Turn::Wait);
                }
            }
            let own_node = own_node.refreshed();
            if own_node.session.is_sure() {
                return Ok(Turn::Held(Hold::new(own_node)));
            }
            // This process stood still since it asked, or the server has no quorum. The session may
            // have ended, and another client may hold.
            call.ask(session, || op::Sync::new(self.path()))?;
        }
    }

    /// Watches another contender. `None` if the caller has to look again at once.
    fn watch(&self, contender: &str, session: &Session, call: &Call<'_>) -> Result<Option<Watch>> {
        Ok(watch_other(session, self.path(), contender, call)?.map(|(_, _, watch)| watch))
    }

    /// Deletes the parent, whose sequence numbers are exhausted: it gives every new node the same
    /// number, and only a new parent counts from 0. That is possible only when it has no children.
    /// Contenders with valid numbers are waited for.
    fn renew_parent(&self, own_node: &ProtectedNode, call: &Call<'_>) -> Result<()> {
        self.leave(own_node, call)?;
        let path = self.path();
        log::warn!("{path}: the sequence numbers are exhausted, the node is created again");
        let session = &own_node.session;
        let (mut tries, mut before) = (0, ChildNames::default());
        while tries < RENEWALS {
            match call.ask(session, || op::Delete::new(path)) {
                Err(error) if error.code() == Some(Code::NotEmpty) => {}
                Err(error) if error.code() != Some(Code::NoNode) => return Err(error),
                _ => return Ok(()),
            }
            let mut children = match call.ask(session, || op::GetChildren::new(path)) {
                Err(error) if error.code() == Some(Code::NoNode) => return Ok(()),
                children => children?,
            };
            children.sort();
            match who_holds::rest(&children) {
                Rest::Other => break,
                Rest::Valid(last) => {
                    call.check_may_wait()?;
                    let watch = self.watch(last, session, call)?;
                    call.wait_for(watch.as_ref().as_slice())?;
                }
                // Other clients of this crate found the same just now and are about to leave. That
                // is the case as long as the list changes.
                Rest::Exhausted => {
                    tries = if children == before { tries + 1 } else { 1 };
                    before = children;
                    thread::sleep(RENEWAL_PAUSE.mul_f64(fastrand::f64()));
                }
            }
        }
        Err(call.error(RecipeError::SequenceExhausted))
    }

    /// All contenders, in the order in which they hold.
    pub(crate) fn contenders(&self) -> Result<Vec<Contender>> {
        self.target.run(self.target.deadline(), "contenders", |call| {
            let children = children::read_chosen(&self.target, call, |names| {
                who_holds::ordered(names, self.role.company())
            })?;
            Ok(children.into_iter().map(Contender::of).collect())
        })
    }

    /// Asks a contender to release what it holds.
    pub(crate) fn revoke(&self, contender: &Contender) -> Result<()> {
        let node = self.target.below(&contender.node);
        self.target.run(self.target.deadline(), "revoke", |call| {
            let set = || op::SetData::new(node.as_str(), REVOKE);
            call.write(&self.target.client, set).map(drop)
        })
    }
}

impl fmt::Debug for LockQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.target.fmt(f)
    }
}

/// How a contender deletes its node if it gives up.
pub(crate) type Leave<'a> = &'a dyn Fn(&ProtectedNode);

/// What a look at the queue showed.
enum Turn {
    /// The own node is gone: line up again.
    Again,
    /// The number of the own node is exhausted.
    Exhausted,
    Held(Hold),
    /// Wait for this watch, if there is one, and look again.
    Wait(Option<Watch>),
}

/// How often to try to delete an exhausted parent while the same nodes are in the way, whose
/// numbers are exhausted too. Clients of this crate leave at once, unless their machine is busy;
/// other clients stay. That makes two seconds in all.
const RENEWALS: usize = 200;

/// The longest pause between two tries. On average it is half as long.
const RENEWAL_PAUSE: Duration = Duration::from_millis(20);
