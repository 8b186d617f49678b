//! The queue of contenders at one path, which locks and elections share.
//!
//! Each contender creates a node at the end of the queue and waits until nobody before it is in its
//! way. It watches only the last of those, so a release wakes one waiter (or the readers behind a
//! writer), and it reads the whole queue again before it claims its turn. Contenders of one client
//! that follow each other need neither: see [`hand_over`](super::hand_over).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::hold_report::WaitReport;
use crate::client::op::{self, CreateMode, Version};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::io::logging::client_log;
use crate::io::session_lease::Loss;
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{NodeOptions, ProtectedNode, wait_for_other};
use crate::recipes::common::renewal::NodeCopy;
use crate::recipes::common::target::Target;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::hand_over::{Place, Siblings, Waited};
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
    /// The session that the node belongs to. 0 without permission to read the node, since ZooKeeper
    /// 3.8.4 and 3.9.2.
    pub session_id: i64,
    /// The [fence](crate::recipes::lock::Hold::fence) that the client has, or will have once it
    /// holds the lock. (After a [`downgrade`](crate::recipes::WriteLock::downgrade) the actual
    /// fence is smaller: it is still that of the write lock.) 0 if the session is not known.
    pub fence: i64,
}

impl Contender {
    /// Returns the identifier as text.
    pub fn identifier_text(&self) -> String {
        String::from_utf8_lossy(&self.identifier).into_owned()
    }

    /// The contender to which this node belongs.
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
    pub(crate) role: Role,
    /// The name of a persistent child that belongs to the recipe. A new parent gets a copy of it.
    pub(crate) record: Option<&'static str>,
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
        Ok(Self { target, identifier: [].into(), style: NameStyle::Kazoo, role, record: None })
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

    /// Waits for `timeout`, or without one for the call timeout.
    pub(crate) fn acquire(&self, timeout: Option<Duration>, op: &'static str) -> Result<Hold> {
        let deadline = timeout.map_or_else(|| self.target.deadline(), Deadline::after);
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
        call.in_a_session(&self.target.client, |session| self.acquire_in(session, call))
    }

    /// Waits for the turn of a new contender in this session.
    pub(crate) fn acquire_in(&self, session: &Session, call: &Call<'_>) -> Result<Hold> {
        loop {
            if call.only_tries() {
                self.check_free(session, call)?;
            }
            let siblings = Siblings::of(&self.target, self.role);
            let lists = call.only_tries() || !siblings.as_ref().is_some_and(Siblings::are_in_line);
            let (own_node, listed) =
                ProtectedNode::create_with(session, &self.new_node(), lists, call)?;
            let mut hold = Hold::new(own_node);
            hold.place = siblings.and_then(|siblings| siblings.join(hold.own_node().name()));
            if self.wait_for_turn(&mut hold, listed, call)? {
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
        let list = || call.read(session, op::GetChildren::new(self.path()));
        match call.find(session, is_free, list) {
            Ok(children) if !is_free(&children) => call.check_may_wait(),
            Err(error) if !error.is_no_node() => Err(error),
            _ => Ok(()),
        }
    }

    /// Waits until the node of `hold` is first in line. `listed` are the contenders, if they are
    /// known. Returns false if the node no longer exists, and the caller needs a new one.
    pub(crate) fn wait_for_turn(
        &self,
        hold: &mut Hold,
        mut listed: Option<ChildNames>,
        call: &Call<'_>,
    ) -> Result<bool> {
        let (session, path, rivals) = (hold.session().clone(), self.path(), self.role.rivals());
        let mut report = WaitReport::begin(&session, self.role.recipe(), path, call);
        let mut waited = match &hold.place {
            Some(place) if listed.is_none() && !call.only_tries() => {
                place.wait_for_previous(&session, call)?
            }
            _ => Waited::MustList,
        };
        loop {
            let list = || call.read(&session, op::GetChildren::new(path));
            let is_first = std::mem::replace(&mut waited, Waited::MustList) == Waited::First;
            let children = match (!is_first).then(|| listed.take().map_or_else(list, Ok)) {
                Some(Err(error)) if !error.is_no_node() => return Err(error),
                children => children.and_then(Result::ok).unwrap_or_default(),
            };
            let decide = || who_holds::decide(&children, hold.own_node().name(), rivals, 1);
            match if is_first { Decision::Held } else { decide() } {
                Decision::Held => {
                    hold.refresh();
                    match hold.lost() {
                        None => {
                            hold.place.iter().for_each(|place| place.claim());
                            hold.report_acquired(&mut report);
                            return Ok(true);
                        }
                        Some(Loss::NodeDeleted) => return Ok(false),
                        Some(_) => {}
                    }
                    // This process stood still since the read, or the server has no quorum. The
                    // session may have ended, and another client may hold.
                    call.sync(&session)?;
                }
                Decision::Missing => {
                    hold.disarm();
                    return Ok(false);
                }
                Decision::Exhausted => {
                    return self.renew_parent(hold, children, call).map(|()| false);
                }
                Decision::Wait { predecessor } if call.only_tries() => {
                    // It may have left since the list was made.
                    if call.exists(&session, &self.target.below(predecessor))?.exists() {
                        hold.leave(call)?;
                        call.check_may_wait()?;
                    }
                }
                Decision::Wait { predecessor } => {
                    // Or all waiters together would keep the square of their number in names.
                    let predecessor = &predecessor.to_owned();
                    drop(children);
                    let wait = |place: &Place| place.wait_for(predecessor, &session, call);
                    waited = hold.place.as_deref().map_or(Ok(Waited::MustWatch), wait)?;
                    if waited == Waited::MustWatch {
                        wait_for_other(&session, path, predecessor, call)?;
                    }
                }
            }
        }
    }

    /// Describes a new contender's node.
    pub(crate) fn new_node(&self) -> NodeOptions<'_> {
        NodeOptions {
            parent: self.path(),
            parent_data: &[],
            unique: self.style.unique(self.role.mark(self.style)),
            mode: CreateMode::EphemeralSequential,
            data: &self.identifier,
            acl: &self.target.acl,
        }
    }

    /// Replaces the parent, whose sequence numbers are exhausted: every new child gets the same
    /// number, and only a new parent counts from 0. That is possible when `hold` is the only
    /// contender among its `children`. Returns when the caller is to try again with a new node.
    fn renew_parent(
        &self,
        hold: &mut Hold,
        mut children: ChildNames,
        call: &Call<'_>,
    ) -> Result<()> {
        let (session, own) = (hold.session().clone(), hold.own_node().name().to_owned());
        let (mut tries, mut before) = (0, ChildNames::default());
        while tries < RENEWALS {
            children.sort();
            let names = || children.iter().filter(|name| Some(*name) != self.record);
            let (rest, first) = (who_holds::rest(names()), names().next());
            // Of several clients that find the same, the one with the first name stays.
            if children.contains(&own) && (rest != Rest::Exhausted || first != Some(&own)) {
                hold.leave(call)?;
            }
            match rest {
                Rest::Other => break,
                Rest::Valid(last) => {
                    call.check_may_wait()?;
                    return wait_for_other(&session, self.path(), last, call);
                }
                Rest::Exhausted if first.is_none() => return Ok(()),
                Rest::Exhausted if names().eq([own.as_str()]) => {
                    let record = self.record.filter(|name| children.contains(name));
                    match self.replace_parent(hold, record, call) {
                        // Another client was in between, or the reply to an attempt was lost.
                        Err(error) if is_overtaken(&error) => {}
                        Err(error) if error.code() == Some(Code::NoAuth) => break,
                        Ok(false) => break,
                        replaced => return replaced.map(|_| hold.disarm()),
                    }
                }
                // The others are about to leave, if they are clients of this crate. That is the
                // case as long as the list changes.
                Rest::Exhausted => {}
            }
            tries = if children == before { tries + 1 } else { 1 };
            before = children;
            call.pause(RENEWAL_PAUSE.mul_f64(fastrand::f64()))?;
            children = match call.read(&session, op::GetChildren::new(self.path())) {
                Err(error) if error.is_no_node() => return Ok(()),
                children => children?,
            };
        }
        hold.leave(call)?;
        Err(call.error(RecipeError::SequenceExhausted))
    }

    /// Replaces the parent and its `record` with copies. Returns false if there can be no true
    /// copy. The same transaction deletes the node of `hold`: while that exists, no other client
    /// can replace the parent and outdate the copies.
    fn replace_parent(&self, hold: &Hold, record: Option<&str>, call: &Call<'_>) -> Result<bool> {
        let session = hold.session();
        let copy = |path: String| -> Result<_> {
            let node = call.read(session, op::GetData::new(path.as_str()))?;
            let (acl, _) = call.read(session, op::GetAcl::new(path.as_str()))?;
            Ok(NodeCopy::new(path, node, acl))
        };
        let record = record.map(|name| copy(self.target.below(name))).transpose()?;
        let replace = match (copy(self.path().to_owned())?, record) {
            (None, _) | (_, Some(None)) => return Ok(false),
            (Some(parent), record) => parent.replace(record.flatten()),
        };
        let both = Transaction::new().delete(hold.path().to_owned(), Version::Any).and(replace);
        call.auxiliary().write(session, both, Repeat::Idempotent)?;
        client_log!(
            Warn,
            session.label(),
            "{}: the sequence numbers were exhausted, and start again",
            self.path()
        );
        Ok(true)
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

fn is_overtaken(error: &Error) -> bool {
    matches!(error.code(), Some(Code::NotEmpty | Code::NoNode | Code::BadVersion))
}

/// How often to look at an exhausted parent while the same nodes are in the way, whose
/// numbers are exhausted too. Clients of this crate leave at once, unless their machine is busy;
/// other clients stay. That makes two seconds in all.
const RENEWALS: usize = 200;

/// The longest pause between two tries. On average it is half as long.
const RENEWAL_PAUSE: Duration = Duration::from_millis(20);
