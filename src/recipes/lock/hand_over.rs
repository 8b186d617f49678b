//! Passing a lock from one contender of a client to the next, without a watch or a listing.
//!
//! Each contender keeps its own node, number and fence, so other clients see no difference.
//!
//! * **Who is next?** The server numbers the nodes without gaps. If the previous number is that of
//!   a contender of this client, nobody is in between. Otherwise a listing shows it.
//! * **The release** is one transaction, which deletes the holder's node and checks the next one.
//!   If it succeeds, the next contender is first in line: nobody was before the holder, and a new
//!   node never gets an earlier place. A restore can bring one back, so all of this counts only
//!   within one connection.
//! * **Everything else** ends the wait, and the contender asks the servers: its predecessor gives
//!   up, the transaction fails, or the client reconnects.
//! * **An operator** may delete the holder's node, which only a watch reports. So the next
//!   contender sets one as soon as the lock has been held for [`UNWATCHED`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::call::wait::{Signal, WakeReason};
use crate::client::op::Version;
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::io::handoff::waiters::Waiters;
use crate::io::registry::Registered;
use crate::io::shared::Shared;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::protected_node::ProtectedNode;
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::lock::role::Role;
use crate::recipes::lock::who_holds::{Contender, EXCLUSIVE};

/// The contenders of one client at one path.
#[derive(Default)]
struct Contenders {
    by_number: Mutex<BTreeMap<i32, Arc<Entry>>>,
    /// How many have no number yet. Only the change to 0 wakes the waiters.
    creating: Waitable<usize>,
}

/// What a new contender knows of the others in its client, from before its create.
pub(crate) struct Siblings {
    contenders: Arc<Registered<Contenders>>,
    role: Role,
    connection: u64,
    is_creating: bool,
}

/// A contender's place among its siblings. Dropping it wakes the next one.
pub(crate) struct Place {
    siblings: Siblings,
    number: i32,
    entry: Arc<Entry>,
}

/// What siblings see of a contender.
struct Entry {
    name: Arc<str>,
    role: Role,
    connection: u64,
    state: Waitable<State>,
}

struct State {
    stage: Stage,
    /// The sibling that waits for this one. It does not change once the release has begun.
    next: Option<Arc<str>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Waiting,
    Holding { since: Instant },
    Releasing,
    HandedOver,
    Left,
}

/// How a wait for a sibling has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waited {
    /// The own node exists, and is first in line.
    First,
    /// The predecessor is no sibling, or it holds the lock for long.
    MustWatch,
    /// Only a listing can show who is first.
    MustList,
}

impl Siblings {
    /// `None` for readers, which do not hold one after the other.
    pub(crate) fn of(target: &Target, role: Role) -> Option<Self> {
        (role != Role::Reader).then(|| {
            let contenders = target.shared_state::<Contenders>();
            *contenders.creating.lock() += 1;
            Self {
                contenders,
                role,
                connection: target.client.shared().connection(),
                is_creating: true,
            }
        })
    }

    /// Whether a new node will probably follow that of a sibling.
    pub(crate) fn are_in_line(&self) -> bool {
        let Contenders { by_number, creating } = &**self.contenders;
        let are_creating = *creating.lock() > 1;
        are_creating || by_number.lock().values().next_back().is_some_and(|it| self.includes(it))
    }

    /// Adds the contender with the node `name`. `None` if its number says nothing of its place.
    pub(crate) fn join(mut self, name: &str) -> Option<Box<Place>> {
        let number = number_of(name)?;
        let (role, connection) = (self.role, self.connection);
        let state = Waitable::new(State { stage: Stage::Waiting, next: None });
        let entry = Arc::new(Entry { name: name.into(), role, connection, state });
        self.contenders.by_number.lock().insert(number, entry.clone());
        self.end_create();
        self.get(number + 1).inspect(|next| next.state.waiters.wake_all());
        Some(Box::new(Place { siblings: self, number, entry }))
    }

    fn end_create(&mut self) {
        if std::mem::take(&mut self.is_creating) {
            let mut creating = self.contenders.creating.lock();
            *creating -= 1;
            if *creating == 0 {
                self.contenders.creating.waiters.wake_all();
            }
        }
    }

    /// Roles differ in whom they wait for, so the turn of one proves nothing for another.
    fn includes(&self, entry: &Entry) -> bool {
        entry.role == self.role && entry.connection == self.connection
    }

    fn get(&self, number: i32) -> Option<Arc<Entry>> {
        self.contenders.by_number.lock().get(&number).filter(|entry| self.includes(entry)).cloned()
    }
}

impl Drop for Siblings {
    fn drop(&mut self) {
        self.end_create();
    }
}

impl Place {
    /// Waits for the sibling with the previous number, if there is one.
    pub(crate) fn wait_for_previous(&self, session: &Session, call: &Call<'_>) -> Result<Waited> {
        // Its thread may not have seen the reply to its create yet.
        let creating = &self.siblings.contenders.creating;
        let find = || {
            let are_all_known = *creating.lock() == 0;
            self.siblings.get(self.number - 1).map(Some).or(are_all_known.then_some(None))
        };
        let lists = [&creating.waiters, &self.entry.state.waiters];
        let previous = call.sleep(&lists, Deadline::after(UNWATCHED), find)?.flatten();
        previous.map_or(Ok(Waited::MustList), |previous| self.wait(&previous, session, call))
    }

    /// Waits for the `predecessor` that a listing has shown, if it is a sibling.
    pub(crate) fn wait_for(
        &self,
        predecessor: &str,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Waited> {
        match number_of(predecessor).and_then(|number| self.siblings.get(number)) {
            Some(sibling) if *sibling.name == *predecessor => self.wait(&sibling, session, call),
            _ => Ok(Waited::MustWatch),
        }
    }

    /// Records that this contender holds the lock.
    pub(crate) fn claim(&self) {
        self.entry.state.change(|state| state.stage = Stage::Holding { since: Instant::now() });
    }

    /// Deletes `node` and passes the lock on. Returns false if the caller has to delete the node.
    pub(crate) fn hand_over(self, node: &ProtectedNode, call: &Call<'_>) -> bool {
        let Some(release) = self.begin_release(node) else { return false };
        match call.auxiliary().write(&node.session, release, Repeat::Idempotent) {
            Ok(_) => {
                self.confirm(node.session.shared());
                true
            }
            // An attempt whose reply was lost has deleted it.
            Err(error @ Error::Transaction { index: 0, code: Code::NoNode, .. }) => {
                error.applied() == Applied::Unknown
            }
            failed => {
                call.note_write(&failed);
                false
            }
        }
    }

    /// Deletes `node` in the background, and passes the lock on if a sibling waits for it.
    pub(crate) fn release_in_background(self, node: &ProtectedNode) {
        let Some(release) = self.begin_release(node) else { return node.delete_in_background() };
        let (path, shared) = (node.path.clone(), node.session.shared().clone());
        Background::of(&node.session).commit(release, move |background, released| match released {
            Ok(_) => self.confirm(&shared),
            Err(_) => background.delete(path),
        });
    }

    /// Returns the transaction that releases `node`, if it holds the lock and a sibling waits.
    fn begin_release(&self, node: &ProtectedNode) -> Option<Transaction<'static>> {
        self.unlist();
        let mut state = self.entry.state.lock();
        let is_held = matches!(state.stage, Stage::Holding { .. });
        let next = path::join(path::parent(&node.path)?, state.next.as_ref().filter(|_| is_held)?);
        // The sibling need not wake up for this.
        state.stage = Stage::Releasing;
        Some(Transaction::new().delete(node.path.clone(), Version::Any).check(next, Version::Any))
    }

    /// Records that the transaction has succeeded. The drop wakes the sibling.
    fn confirm(&self, shared: &Shared) {
        if shared.connection() == self.entry.connection {
            self.entry.state.lock().stage = Stage::HandedOver;
        }
    }

    fn wait(&self, sibling: &Entry, session: &Session, call: &Call<'_>) -> Result<Waited> {
        let own = Some(self.entry.name.clone());
        sibling.unless_releasing(|next| next.clone_from(&own));
        let waited = loop {
            let (stage, is_next) = {
                let state = sibling.state.lock();
                (state.stage, state.next == own)
            };
            let until = match stage {
                _ if !session.is_alive() => break Ok(Waited::MustList),
                Stage::HandedOver if is_next => break Ok(Waited::First),
                Stage::HandedOver | Stage::Left => break Ok(Waited::MustList),
                Stage::Holding { since } => Deadline(since.checked_add(UNWATCHED)),
                Stage::Waiting | Stage::Releasing => Deadline::NEVER,
            };
            match call.wait_for_signals(&[&NextStage { sibling, stage, session }], until) {
                Ok(WakeReason::Event) => {}
                Ok(WakeReason::Time) => break Ok(Waited::MustWatch),
                waited => break waited.map(|_| Waited::MustList),
            }
        };
        sibling.unless_releasing(|next| drop(next.take_if(|next| *next == self.entry.name)));
        waited
    }

    fn unlist(&self) {
        let mut contenders = self.siblings.contenders.by_number.lock();
        // Below a parent that was created again, another sibling may have the number.
        if contenders.get(&self.number).is_some_and(|entry| Arc::ptr_eq(entry, &self.entry)) {
            contenders.remove(&self.number);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.unlist();
        self.entry.state.change(|state| {
            if state.stage != Stage::HandedOver {
                state.stage = Stage::Left;
            }
        });
    }
}

impl Entry {
    fn unless_releasing(&self, change_next: impl FnOnce(&mut Option<Arc<str>>)) {
        let mut state = self.state.lock();
        if matches!(state.stage, Stage::Waiting | Stage::Holding { .. }) {
            change_next(&mut state.next);
        }
    }
}

/// A sibling has left `stage`, or the session has ended.
struct NextStage<'a> {
    sibling: &'a Entry,
    stage: Stage,
    session: &'a Session,
}

impl Signal for NextStage<'_> {
    fn is_set(&self) -> bool {
        self.sibling.state.lock().stage != self.stage || !self.session.is_alive()
    }

    fn waiters(&self) -> &Waiters {
        &self.sibling.state.waiters
    }
}

fn number_of(name: &str) -> Option<i32> {
    let contender = Contender::parse(name, EXCLUSIVE)?;
    (!contender.is_exhausted()).then_some(contender.sequence)
}

/// How long a sibling may hold the lock before the next one watches its node.
const UNWATCHED: Duration = Duration::from_millis(10);
