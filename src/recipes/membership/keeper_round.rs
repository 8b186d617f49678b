//! One round of a [keeper](super::node_keeper): creates the node if it is missing, writes its data
//! if that is new, and waits until there is a reason to read it again.
//!
//! Each [`Step`] performs one request, and chooses the next step by the reply.

use std::sync::Arc;
use std::time::Duration;

use crate::client::call::read::{Existence, UNKNOWN_CZXID};
use crate::client::call::wait::Signal;
use crate::client::op::{self, CreateMode, Operation, Version};
use crate::client::rules::reread::{REREAD_INTERVAL, UNREADABLE_POLL_INTERVAL};
use crate::client::session::Session;
use crate::client::task::parents::MissingParents;
use crate::client::task::{Polled, Stop, Turn};
use crate::client::transaction::{OpResult, Transaction};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::io::logging::client_log;
use crate::path;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::recipes::membership::node_keeper::{Kept, Kind, Node, Plan, is_refusal};

pub(super) struct Round {
    kept: Arc<Kept>,
    session: Session,
    pub(super) plan: Plan,
    step: Step,
    /// The [lost write](super::node_keeper::State::lost_write) before this round's create.
    earlier: Option<Session>,
    /// While parents have to be created before the node.
    parents: Option<MissingParents>,
    /// The transaction in which this round has created the node.
    created: Option<i64>,
    /// The node that this round has written to, by its czxid.
    written_to: Option<i64>,
    /// What the last look has found, and its watch.
    found: Existence,
    watch: Option<Watch>,
}

#[derive(Clone, Copy)]
enum Step {
    Begin,
    /// Looks for a persistent node to take over.
    FindExisting,
    Create,
    /// Looks at the node, and watches it.
    Watch,
    /// Watches the parent's children instead, because the node is hidden.
    WatchParent,
    /// Asks whether the hidden node belongs to this session.
    FindOwner,
    /// Watches the node of another session.
    WatchOther,
    /// Writes to the child with the TTL, which keeps the container alive.
    Touch(Duration),
    CreateChild(Duration),
    Write,
    Sleep(Deadline),
    Done,
}

impl Round {
    pub(super) fn new(kept: &Arc<Kept>, session: Session) -> Self {
        Self {
            plan: kept.plan(),
            kept: kept.clone(),
            session,
            step: Step::Begin,
            earlier: None,
            parents: None,
            created: None,
            written_to: None,
            found: Existence::Absent,
            watch: None,
        }
    }

    /// Succeeds when the round is over.
    pub(super) fn run(&mut self, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            self.step = match self.step {
                Step::Begin if self.plan.known.is_some() => Step::Watch,
                Step::Begin if self.kept.kind == Kind::Persistent => Step::FindExisting,
                Step::Begin => self.begin_create(turn)?,
                // If taking over fails, the node must not be deleted. So look first: after a create
                // without an answer, nobody knows whose node it is.
                Step::FindExisting => match turn.exists(&self.session, &self.kept.path)?? {
                    Existence::Absent => self.begin_create(turn)?,
                    _ => Step::Watch,
                },
                Step::Create => self.create(turn)?,
                Step::Watch => self.watch(turn)?,
                Step::WatchParent => self.watch_parent(turn)?,
                Step::FindOwner => {
                    let path = &*self.kept.path;
                    let own = turn.request(&self.session, || op::GetEphemerals::new(path))??;
                    self.after_owner(!own.iter().any(|own| own == path))
                }
                Step::WatchOther => self.watch_other(turn)?,
                Step::Touch(ttl) => {
                    let touch = || op::SetData::new(self.child_path(), &b""[..]);
                    match turn.request(&self.session, touch)? {
                        Err(error) if error.is_no_node() => Step::CreateChild(ttl),
                        touched => touched.map(|_| self.after_touch())?,
                    }
                }
                Step::CreateChild(ttl) => match turn.request(&self.session, || self.child(ttl))? {
                    Err(error) if error.is_node_exists() => Step::Touch(ttl),
                    // The container has expired: the next round creates it again.
                    Err(error) if error.is_no_node() => self.after_touch(),
                    created => created.map(|_| self.after_touch())?,
                },
                Step::Write => self.write_data(turn)?,
                Step::Sleep(until) => self.sleep(until)?,
                Step::Done => return Ok(()),
            };
        }
    }

    fn begin_create(&mut self, turn: &Turn<'_>) -> Result<Step> {
        // If the keeper is closed here, it has sent nothing.
        turn.call.throttle(&self.session)?;
        self.earlier = self.kept.state.lock().lost_write.replace(self.session.clone());
        Ok(Step::Create)
    }

    fn create(&mut self, turn: &mut Turn<'_>) -> Polled<Step> {
        let error = loop {
            if let Some(parents) = &mut self.parents {
                let created = parents.create(turn)?;
                self.parents = None;
                if let Err(error) = created {
                    break error;
                }
            }
            match self.request_create(turn)? {
                Err(error) if error.is_no_node() => {
                    let Kept { path, acl, .. } = &*self.kept;
                    self.parents = Some(MissingParents::above(&self.session, path, acl));
                }
                Err(error) => break error,
                Ok(created) => {
                    self.created = created;
                    return Ok(Step::Watch);
                }
            }
        };
        // Servers check the ACL first, so a refusal does not say that an earlier create has failed.
        // An ephemeral node that exists is known by its session.
        let may_be_own = error.is_node_exists() && self.kept.kind == Kind::Ephemeral;
        if is_refusal(&error) && error.applied() == Applied::No && !may_be_own {
            self.kept.state.change(|state| state.lost_write = self.earlier.take());
        }
        if error.is_node_exists() { Ok(Step::Watch) } else { Err(error.into()) }
    }

    /// Returns the transaction that created the node.
    fn request_create(&self, turn: &mut Turn<'_>) -> Polled<Result<Option<i64>>> {
        let create = |mode| {
            let create = op::Create::new(&*self.kept.path).data(&*self.plan.data).mode(mode);
            create.acl(self.kept.acl.iter().cloned())
        };
        let mode = match self.kept.kind {
            Kind::Ephemeral => CreateMode::Ephemeral,
            Kind::Persistent => CreateMode::Persistent,
            Kind::Ttl(ttl) => {
                // Servers keep a container that has never had a child.
                let both =
                    || Transaction::new().op(create(CreateMode::Container)).op(self.child(ttl));
                return Ok(match self.write(turn, both)? {
                    Ok(results) => Ok(results.iter().find_map(OpResult::created).map(|it| it.zxid)),
                    Err(Error::Transaction { code, at, .. }) => Err(Error::Refused { code, at }),
                    Err(error) => Err(error),
                });
            }
        };
        Ok(self.write(turn, || create(mode))?.map(|created| Some(created.zxid)))
    }

    /// Performs a write that carries the data of the plan.
    fn write<O: Operation>(
        &self,
        turn: &mut Turn<'_>,
        op: impl Fn() -> O,
    ) -> Polled<Result<O::Reply>> {
        let written = turn.request(&self.session, op)?;
        if !written.as_ref().is_err_and(|error| error.applied() == Applied::No) {
            self.kept.state.lock().sent = Some(self.plan.given);
        }
        Ok(written)
    }

    fn watch(&mut self, turn: &mut Turn<'_>) -> Polled<Step> {
        let exists = |watcher| op::Exists::new(&*self.kept.path).watcher(watcher);
        (self.found, self.watch) = match turn.watch(&self.session, exists)? {
            Ok((stat, watch)) => (Existence::of(Ok(stat))?, Some(watch)),
            Err(error) => (Existence::of(Err(error))?, None),
        };
        Ok(if self.found == Existence::Hidden { Step::WatchParent } else { self.after_look() })
    }

    fn watch_parent(&mut self, turn: &mut Turn<'_>) -> Polled<Step> {
        let (parent, name) = (path::parent(&self.kept.path), path::name(&self.kept.path));
        let list = |watcher| op::GetChildren::new(parent.unwrap_or("/")).watcher(watcher);
        match turn.watch(&self.session, list)? {
            Ok((names, watch)) if names.contains(name) => self.watch = Some(watch),
            Err(error) if error.code() == Some(Code::NoAuth) => {}
            Err(error) if !error.is_no_node() => return Err(error.into()),
            // It was deleted in between.
            _ => return Ok(Step::Watch),
        }
        Ok(self.after_look())
    }

    fn after_look(&mut self) -> Step {
        if let Some(czxid) = self.written_to {
            return if self.found.may_be(czxid) { self.report_present() } else { Step::Done };
        }
        match (self.found, self.kept.kind) {
            (Existence::Absent, _) => {
                self.kept.state.change(|state| (state.node, state.lost_write) = (None, None));
                Step::Done
            }
            (Existence::Hidden, Kind::Ephemeral) => Step::FindOwner,
            (Existence::Present(stat), Kind::Ephemeral) => {
                self.after_owner(stat.ephemeral_owner != self.session.id())
            }
            (found, _) => self.after_owner(found.stat().is_some_and(|stat| stat.is_ephemeral())),
        }
    }

    fn after_owner(&mut self, is_taken: bool) -> Step {
        if is_taken {
            self.kept.state.change(|state| state.node = None);
            return Step::WatchOther;
        }
        match (self.kept.kind, self.created) {
            (Kind::Ttl(ttl), None) => Step::Touch(ttl),
            _ => self.after_touch(),
        }
    }

    fn after_touch(&mut self) -> Step {
        if self.plan.is_written || self.created.is_some() {
            return self.report_present();
        }
        self.watch = None;
        Step::Write
    }

    fn watch_other(&mut self, turn: &mut Turn<'_>) -> Polled<Step> {
        let read = |watcher| op::GetData::new(&*self.kept.path).watcher(watcher);
        let pause = match turn.watch(&self.session, read)? {
            Ok((_, watch)) => {
                self.watch = Some(watch);
                REREAD_INTERVAL
            }
            Err(error) if error.is_no_node() => return Ok(Step::Done),
            // The watch may not report when the name is free.
            Err(error) if error.code() == Some(Code::NoAuth) => UNREADABLE_POLL_INTERVAL,
            Err(error) => return Err(error.into()),
        };
        self.kept.state.change(|state| {
            (state.is_taken, state.lost_write, state.failed) = (true, None, None);
        });
        Ok(Step::Sleep(Deadline::after(pause)))
    }

    fn write_data(&mut self, turn: &mut Turn<'_>) -> Polled<Step> {
        // The version keeps a request that is late from replacing newer data.
        let version = self.found.stat().map_or(Version::Any, |stat| stat.version.into());
        let set = || op::SetData::new(&*self.kept.path, &*self.plan.data).version(version);
        let written = match self.write(turn, set)? {
            Err(error) if error.is_no_node() || error.code() == Some(Code::BadVersion) => {
                return Ok(Step::Done);
            }
            set => set?,
        };
        // No condition of a write can check whose node it is.
        if written.is_ephemeral() && written.ephemeral_owner != self.session.id() {
            client_log!(
                Warn,
                self.session.label(),
                "{} was deleted during a write, which has replaced the data of session 0x{:x}; \
                 delete the node again",
                self.kept.path,
                written.ephemeral_owner
            );
        }
        self.written_to = Some(self.found.stat().map_or(UNKNOWN_CZXID, |stat| stat.czxid));
        Ok(Step::Watch)
    }

    /// Reports that the node exists, with the data of the plan.
    fn report_present(&self) -> Step {
        let Self { kept, plan, found, .. } = self;
        kept.state.change(|state| {
            // A create whose reply was lost may have replaced the last one.
            let is_new = kept.kind == Kind::Persistent && state.lost_write.is_some();
            let last = self.created.or_else(|| state.last_made.filter(|_| !is_new));
            let czxid = found.stat().map(|stat| stat.czxid).or(last).unwrap_or(UNKNOWN_CZXID);
            // A persistent node is still the same in the next session.
            state.made += u64::from(state.last_made.replace(czxid) != Some(czxid));
            state.is_hidden = *found == Existence::Hidden;
            state.is_own |= state.lost_write.is_some() || !kept.is_awaited;
            state.node = Some(Node { session: self.session.clone(), czxid });
            (state.lost_write, state.outlives) = (None, true);
            (state.is_taken, state.failed) = (false, None);
            (state.written, state.before) = (Some(plan.given), plan.data.clone());
        });
        let pause = if let Kind::Ttl(ttl) = kept.kind { ttl / 2 } else { REREAD_INTERVAL };
        Step::Sleep(Deadline::after(if self.watch.is_some() {
            pause
        } else {
            pause.min(UNREADABLE_POLL_INTERVAL)
        }))
    }

    fn sleep(&self, until: Deadline) -> Polled<Step> {
        let has_new_data = self.kept.state.lock().given != self.plan.given;
        if !self.watch.iter().any(Watch::is_set) && !has_new_data && !until.is_over() {
            return Err(Stop::Wait(until));
        }
        // The watch of a hidden node is on its parent's children.
        let may_remain = |kind| matches!(kind, EventKind::DataChanged | EventKind::ChildrenChanged);
        if !self.watch.iter().flat_map(Watch::try_iter).all(|event| may_remain(event.kind)) {
            self.kept.state.change(|state| state.node = None);
        }
        Ok(Step::Done)
    }

    fn child_path(&self) -> String {
        path::join(&self.kept.path, TOUCHED)
    }

    /// Describes the child with the TTL.
    fn child(&self, ttl: Duration) -> op::Create<'static> {
        op::Create::new(self.child_path()).ttl(ttl).acl(self.kept.acl.iter().cloned())
    }
}

/// The name that Curator's `PersistentTtlNode` uses.
const TOUCHED: &str = "touch";
