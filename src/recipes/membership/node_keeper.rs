//! Keeps one node present: a thread that creates it, watches it, and creates it again.
//!
//! ```text
//!          ┌───────────── the node was deleted, the session ended ──────────────┐
//!          ▼                                                                    │
//!  wait for a session ─▶ create ─▶ watch it, report that it exists ─▶ wait ─▶ an event
//!                          │                                           ▲
//!                          └─ another session has the name: watch that ┘
//! ```
//!
//! It is a thread of its own because callbacks may block the event thread, and the node has to come
//! back all the same. It sleeps until something happens, for up to 20 s, and does not keep the
//! client alive.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::read::{Existence, UNKNOWN_CZXID};
use crate::client::call::repeat::Repeat;
use crate::client::call::wait::{CHECK_AFTER, Signal, UNREPORTED};
use crate::client::op::{self, CreateMode, Operation, Version};
use crate::client::session::Session;
use crate::client::transaction::{OpResult, Transaction};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::recipes::common::monitor::Monitor;
use crate::recipes::common::target::Target;
use crate::recipes::common::worker::{Work, Worker};
use crate::recipes::membership::leftover::{Leftover, PersistentRecord, is_of_session};

/// How long the node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Ephemeral,
    Persistent,
    /// A container with a child that expires unless it is touched.
    Ttl(Duration),
}

/// What the keeper and the handle of the node share.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) path: Arc<str>,
    pub(crate) acl: Arc<[Acl]>,
    pub(crate) kind: Kind,
    pub(crate) state: Monitor<State>,
}

#[derive(Debug)]
pub(crate) struct State {
    /// What the node has to hold.
    pub(crate) data: Arc<[u8]>,
    /// Counts the changes of `data`.
    pub(crate) given: u64,
    /// Which of them the node holds.
    pub(crate) written: Option<u64>,
    /// The last of them that may have reached the node.
    pub(crate) sent: Option<u64>,
    /// The data written last: restored if the servers refuse newer data.
    pub(crate) before: Arc<[u8]>,
    /// The last data that the servers refused, by its count, and the reason.
    pub(crate) refused: Option<(u64, Error)>,
    /// `None` while the node does not exist, as far as is known.
    pub(crate) node: Option<Node>,
    /// A session in which a create was sent, or is about to be, whose answer is not known yet.
    pub(crate) lost_write: Option<Session>,
    /// A persistent node of ours is on the servers, whatever became of the session that created it.
    pub(crate) outlives: bool,
    /// The keeper has created the node, or `keep` has returned it. Until then, a persistent node
    /// is another client's.
    pub(crate) is_own: bool,
    /// How many times the node was created.
    pub(crate) made: u64,
    /// The node that was created last, by its czxid.
    pub(crate) last_made: Option<i64>,
    /// Whether that node is [hidden](Existence::Hidden).
    pub(crate) is_hidden: bool,
    /// Another session has the name.
    pub(crate) is_taken: bool,
    /// Why the last attempt to create the node failed.
    pub(crate) failed: Option<Error>,
    /// The handle was dropped: whoever takes `node` out last deletes it.
    pub(crate) is_dropped: bool,
    /// The thread has ended.
    pub(crate) is_ended: bool,
}

/// The node as it was created.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) session: Session,
    pub(crate) czxid: i64,
}

impl Kept {
    pub(crate) fn new(target: &Target, kind: Kind, data: Arc<[u8]>) -> Arc<Self> {
        Arc::new(Self {
            path: target.path.clone(),
            acl: target.acl.clone(),
            kind,
            state: Monitor::new(State {
                before: data.clone(),
                refused: None,
                data,
                given: 0,
                written: None,
                sent: None,
                node: None,
                lost_write: None,
                outlives: false,
                is_own: false,
                made: 0,
                last_made: None,
                is_hidden: false,
                is_taken: false,
                failed: None,
                is_dropped: false,
                is_ended: false,
            }),
        })
    }

    /// Takes over the duty to delete the node, if there is one of ours or may be. Until the keeper
    /// has ended it may still create one, which it deletes itself.
    pub(crate) fn take_leftover(&self, client: &Client) -> Option<Leftover> {
        let (kind, path) = (self.kind, self.path.clone());
        self.state.change(|state| {
            let lost_write = if state.is_ended { state.lost_write.take() } else { None };
            let may_be_own = state.is_own || lost_write.is_some();
            let czxid =
                state.last_made.filter(|made| lost_write.is_none() && *made != UNKNOWN_CZXID);
            let session = state.node.take().map(|node| node.session).or(lost_write);
            let outlives = std::mem::take(&mut state.outlives);
            match kind {
                Kind::Ephemeral => session.map(|session| Leftover::Ephemeral { session, path }),
                Kind::Persistent if !may_be_own => None,
                Kind::Persistent if outlives || session.is_some() => {
                    let node = PersistentRecord { path, czxid, is_hidden: state.is_hidden };
                    Some(Leftover::Persistent { client: client.clone(), node })
                }
                Kind::Persistent | Kind::Ttl(_) => None,
            }
        })
    }

    /// If `error` says that the servers refuse new data, goes back to the data before, so that the
    /// node is kept. Returns whether it did.
    fn gives_up(&self, plan: &Plan, error: &Error) -> bool {
        is_refusal(error)
            && self.state.change(|state| {
                let is_new = state.made > 0 && state.written != Some(plan.given);
                if is_new {
                    let was_sent = state.sent == Some(plan.given);
                    let error = if was_sent { error.clone().unsure() } else { error.clone() };
                    state.refused = Some((plan.given, error));
                }
                if is_new && state.given == plan.given {
                    (state.data, state.written) = (state.before.clone(), Some(plan.given));
                }
                is_new
            })
    }
}

/// Starts the keeper. It also ends with the client.
pub(crate) fn start(kept: Arc<Kept>, target: &Target) -> Result<Worker> {
    let keeper = NodeKeeper { kept, target: target.apart().non_owning() };
    Worker::start("zk-keeper", &target.client.shared().clean_ups, move |work| {
        let failed = keeper.run(work).err();
        let is_dropped = keeper.kept.state.change(|state| {
            (state.is_ended, state.failed) = (true, failed.or_else(|| state.failed.take()));
            state.is_dropped
        });
        let leftover = is_dropped.then(|| keeper.kept.take_leftover(&keeper.target.client));
        if let Some(leftover) = leftover.flatten() {
            leftover.remove_behind();
        }
        Ok(())
    })
}

struct NodeKeeper {
    kept: Arc<Kept>,
    target: Target,
}

/// What the node has to be, at the start of a round.
struct Plan {
    data: Arc<[u8]>,
    given: u64,
    /// Whether the node held this data when it was last created or written.
    is_written: bool,
    /// The node that exists, by its czxid.
    known: Option<i64>,
}

/// The result of an attempt to create the node.
enum Made {
    /// The node exists; the watch reports when it changes.
    Exists { czxid: i64, is_hidden: bool, watch: Option<Watch> },
    /// Another session has the name; the watch reports when it is free. `false` if it may not,
    /// because this client may not read the node.
    Taken(Option<Watch>, bool),
    /// It was deleted right away: try again.
    Again,
}

impl NodeKeeper {
    fn run(&self, work: &Work) -> Result<()> {
        let Target { client, path, .. } = &self.target;
        while !work.is_closed() {
            let round = work.until_closed(client, "keep", path, |call| {
                call.in_a_session(client, |session| self.round(session, &call.auxiliary()))
            });
            let is_final = |error: &Error| error.is_terminal() || error.is_lost();
            if let Some(error) =
                round.as_ref().err().filter(|error| !work.is_closed() && !is_final(error))
            {
                log::warn!("cannot keep {path}: {error}");
                let never_made = self.kept.state.change(|state| {
                    // It may still exist, and then has to be deleted in the end. A persistent one
                    // is known by its czxid.
                    let session = state.node.take().map(|node| node.session);
                    let session = session.filter(|_| self.kept.kind == Kind::Ephemeral);
                    state.lost_write = session.or_else(|| state.lost_write.take());
                    state.failed = Some(error.clone());
                    state.made == 0
                });
                // The caller still waits for the first node, and gets the error.
                if never_made {
                    break;
                }
            }
            work.after_round(round, self.target.may_renew())?;
        }
        Ok(())
    }

    /// Creates the node if it is missing, and waits until there is a reason to read it again.
    fn round(&self, session: &Session, call: &Call<'_>) -> Result<()> {
        let kept = &self.kept;
        let plan = {
            let state = kept.state.lock();
            Plan {
                data: state.data.clone(),
                given: state.given,
                is_written: state.written == Some(state.given),
                known: state.node.as_ref().map(|node| node.czxid),
            }
        };
        let made = match self.make(session, &plan, call) {
            Err(error) if kept.gives_up(&plan, &error) => return Ok(()),
            made => made?,
        };
        let (watch, pause) = match made {
            Made::Again => return Ok(()),
            Made::Taken(watch, is_reported) => {
                kept.state.change(|state| (state.is_taken, state.lost_write) = (true, None));
                (watch, if is_reported { CHECK_AFTER } else { UNREPORTED })
            }
            Made::Exists { czxid, is_hidden, watch } => {
                let node = Node { session: session.clone(), czxid };
                kept.state.change(|state| {
                    // A persistent node is still the same in the next session.
                    let last_made = state.last_made.replace(czxid);
                    state.made += u64::from(last_made != Some(czxid));
                    state.is_hidden = is_hidden;
                    state.is_own |= state.lost_write.is_some();
                    (state.node, state.lost_write, state.outlives) = (Some(node), None, true);
                    (state.is_taken, state.failed) = (false, None);
                    (state.written, state.before) = (Some(plan.given), plan.data.clone());
                });
                let pause = match kept.kind {
                    Kind::Ttl(ttl) => ttl / 2,
                    _ => CHECK_AFTER,
                };
                (watch, pause)
            }
        };
        let pause = if watch.is_some() { pause } else { pause.min(UNREPORTED) };
        let has_news = || watch.iter().any(Watch::is_set) || kept.state.lock().given != plan.given;
        let lists: Vec<_> = watch.iter().map(Watch::waiters).chain([&kept.state.waiters]).collect();
        let woken = call.sleep(&lists, Deadline::after(pause), || has_news().then_some(()));
        // The watch of a hidden node is on its parent's children.
        let may_remain = |kind| matches!(kind, EventKind::DataChanged | EventKind::ChildrenChanged);
        if !watch.iter().flat_map(Watch::try_iter).all(|event| may_remain(event.kind)) {
            kept.state.change(|state| state.node = None);
        }
        woken.map(drop)
    }

    fn make(&self, session: &Session, plan: &Plan, call: &Call<'_>) -> Result<Made> {
        let mut created = None;
        if plan.known.is_none() {
            // If the keeper is closed here, it has sent nothing. It may only be awake because the
            // node was deleted with its handle.
            call.throttle(session)?;
            created = self.create(session, plan, call)?;
        }
        let (found, watch) = call.watch_exists(session, &self.kept.path)?;
        if !found.exists() {
            self.kept.state.change(|state| (state.node, state.lost_write) = (None, None));
            return Ok(Made::Again);
        }
        let made = |found: Existence, watch| {
            let last = || {
                let state = self.kept.state.lock();
                // A create whose reply was lost may have replaced the last one.
                let is_new = self.kept.kind == Kind::Persistent && state.lost_write.is_some();
                created.or_else(|| state.last_made.filter(|_| !is_new)).unwrap_or(UNKNOWN_CZXID)
            };
            let czxid = found.stat().map_or_else(last, |stat| stat.czxid);
            Made::Exists { czxid, is_hidden: found == Existence::Hidden, watch }
        };
        let is_taken = match self.kept.kind {
            Kind::Ephemeral => !is_of_session(found, session, &self.kept.path, call)?,
            Kind::Persistent | Kind::Ttl(_) => found.stat().is_some_and(|stat| stat.is_ephemeral()),
        };
        if is_taken {
            self.kept.state.change(|state| state.node = None);
            let read = |watcher| op::GetData::new(&*self.kept.path).watcher(watcher);
            return match call.watch(session, read) {
                Ok((_, watch)) => Ok(Made::Taken(Some(watch), true)),
                Err(error) if error.is_no_node() => Ok(Made::Again),
                Err(error) if error.code() == Some(Code::NoAuth) => Ok(Made::Taken(watch, false)),
                Err(error) => Err(error),
            };
        }
        if let (Kind::Ttl(ttl), None) = (self.kept.kind, created) {
            self.touch(session, ttl, call)?;
        }
        if plan.is_written || created.is_some() {
            return Ok(made(found, watch));
        }
        drop(watch);
        // The version keeps a request that is late from replacing newer data.
        let version = found.stat().map_or(Version::Any, |stat| stat.version.into());
        let set = op::SetData::new(&*self.kept.path, &*plan.data).version(version);
        match self.write(session, set, plan, call) {
            Err(error) if error.is_no_node() || error.code() == Some(Code::BadVersion) => {
                return Ok(Made::Again);
            }
            set => set?,
        };
        let czxid = found.stat().map_or(UNKNOWN_CZXID, |stat| stat.czxid);
        let (found, watch) = call.watch_exists(session, &self.kept.path)?;
        Ok(if found.may_be(czxid) { made(found, watch) } else { Made::Again })
    }

    /// Performs a write that carries the data of `plan`.
    fn write<O: Operation>(
        &self,
        session: &Session,
        op: O,
        plan: &Plan,
        call: &Call<'_>,
    ) -> Result<O::Reply> {
        let written = call.write(session, op, Repeat::Idempotent);
        if !written.as_ref().is_err_and(|error| error.applied() == Applied::No) {
            self.kept.state.lock().sent = Some(plan.given);
        }
        written
    }

    /// Returns the transaction that created the node; `None` if there is one of this name.
    fn create(&self, session: &Session, plan: &Plan, call: &Call<'_>) -> Result<Option<i64>> {
        // A persistent node that exists already is taken over. If that fails, it must not be
        // deleted. So look first: after a create without an answer, nobody knows whose node it is.
        if self.kept.kind == Kind::Persistent {
            let exists = || call.exists(session, &self.kept.path);
            if call.up_to_date(session, exists)?.exists() {
                return Ok(None);
            }
        }
        let earlier = self.kept.state.change(|state| state.lost_write.replace(session.clone()));
        let error = loop {
            match self.request_create(session, plan, call) {
                Err(error) if error.is_no_node() => {
                    match self.target.ensure_above(call, &self.kept.path) {
                        Ok(()) => {}
                        Err(error) => break error,
                    }
                }
                Err(error) => break error,
                created => return created,
            }
        };
        // Servers check the ACL first, so a refusal does not say that an earlier create has failed.
        // An ephemeral node that exists is known by its session.
        let may_be_own = error.is_node_exists() && self.kept.kind == Kind::Ephemeral;
        if is_refusal(&error) && error.applied() == Applied::No && !may_be_own {
            self.kept.state.change(|state| state.lost_write = earlier);
        }
        if error.is_node_exists() { Ok(None) } else { Err(error) }
    }

    fn request_create(
        &self,
        session: &Session,
        plan: &Plan,
        call: &Call<'_>,
    ) -> Result<Option<i64>> {
        let create = op::Create::new(&*self.kept.path).data(&*plan.data);
        let create = create.acl(self.kept.acl.iter().cloned());
        let mode = match self.kept.kind {
            Kind::Ephemeral => CreateMode::Ephemeral,
            Kind::Persistent => CreateMode::Persistent,
            Kind::Ttl(ttl) => {
                // Servers keep a container that has never had a child.
                let both = Transaction::new().op(create.mode(CreateMode::Container));
                let results = self.write(session, both.op(self.child(ttl)), plan, call);
                let results = results.map_err(|error| match error {
                    Error::Transaction { code, at, .. } => Error::Refused { code, at },
                    error => error,
                })?;
                return Ok(results.iter().find_map(OpResult::created).map(|created| created.zxid));
            }
        };
        self.write(session, create.mode(mode), plan, call).map(|created| Some(created.zxid))
    }

    /// Describes the child with the TTL.
    fn child(&self, ttl: Duration) -> op::Create<'static> {
        let path = path::join(&self.kept.path, TOUCHED);
        op::Create::new(path).ttl(ttl).acl(self.kept.acl.iter().cloned())
    }

    /// Writes to the child with the TTL, which keeps the container alive.
    fn touch(&self, session: &Session, ttl: Duration, call: &Call<'_>) -> Result<()> {
        let touched = path::join(&self.kept.path, TOUCHED);
        loop {
            match call.write(
                session,
                op::SetData::new(touched.as_str(), &b""[..]),
                Repeat::Idempotent,
            ) {
                Err(error) if error.is_no_node() => {}
                set => return set.map(drop),
            }
            match call.write(session, self.child(ttl), Repeat::Idempotent) {
                Err(error) if error.is_node_exists() => {}
                // The container has expired: the next round creates it again.
                Err(error) if error.is_no_node() => return Ok(()),
                created => return created.map(drop),
            }
        }
    }
}

/// Whether a server or this client has refused a request as it is.
pub(crate) fn is_refusal(error: &Error) -> bool {
    matches!(error, Error::Refused { .. } | Error::Invalid { .. })
}

/// The name that Curator's `PersistentTtlNode` uses.
const TOUCHED: &str = "touch";
