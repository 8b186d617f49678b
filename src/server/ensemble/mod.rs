//! The state of the ensemble, its time, and the one place where transactions are committed.

mod connection;
mod dispatch;
mod four_letter;
pub(super) mod inspect;
pub(super) mod quorum;
mod sessions;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use self::connection::Connection;
use self::quorum::Member;
use super::database::Database;
use super::settings::{Release, Result, ServerError, Settings, duration, millis};
use super::storage;
use super::timers::Timers;
use super::transaction::{Change, Transaction};
use super::watches::{ConnectionId, Trigger};
use crate::proto::acl::Permissions;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// What the driver has to do, in this order.
#[derive(PartialEq, Eq)]
pub(crate) enum Effect {
    /// One frame with its length prefix, or the whole answer to a four-letter word.
    Send(ConnectionId, Vec<u8>),
    /// Close it once everything is sent. The ensemble has forgotten it already.
    Close(ConnectionId),
    /// A transaction for [`Ensemble::restore`]. It comes before any frame that shows it.
    Committed(Vec<u8>),
    /// A client asked for something that Apache's server has and this one lacks.
    Unimplemented(String),
    /// Why the connection is about to be closed.
    Rejected(ConnectionId, String),
}

/// Leaves out the bytes, which may hold passwords.
impl fmt::Debug for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Send(id, bytes) => write!(f, "Send({id:?}, {} bytes)", bytes.len()),
            Self::Close(id) => write!(f, "Close({id:?})"),
            Self::Committed(bytes) => write!(f, "Committed({} bytes)", bytes.len()),
            Self::Unimplemented(what) => write!(f, "Unimplemented({what:?})"),
            Self::Rejected(id, why) => write!(f, "Rejected({id:?}, {why:?})"),
        }
    }
}

/// Members are numbered from 1. Every method that takes the time first does what is due by then.
pub(crate) struct Ensemble {
    settings: Settings,
    start: Instant,
    start_unix_ms: i64,
    /// Milliseconds since the start, as are all times of timers.
    now: i64,
    timers: Timers<Timer>,
    /// Everything that is committed.
    database: Database,
    history: Vec<Transaction>,
    members: BTreeMap<usize, Member>,
    leader: Option<usize>,
    /// The member at which each session has connected last, as the leader knows it.
    owners: BTreeMap<i64, usize>,
    last_session: i64,
    connections: BTreeMap<ConnectionId, Connection>,
    last_connection: ConnectionId,
    effects: VecDeque<Effect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// A member has been out of touch for too long.
    GiveUp(usize),
    Session(i64),
    /// A session of a read-only member. It exists as long as its timer does.
    LocalSession(usize, i64),
    Handshake(ConnectionId),
    Sweep,
}

/// Who asked for a transaction.
#[derive(Clone, Copy, Default)]
struct Origin {
    session: i64,
    xid: i32,
    opcode: i32,
}

impl fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Ensemble");
        out.field("zxid", &self.database.zxid).field("leader", &self.leader).finish_non_exhaustive()
    }
}

impl Ensemble {
    /// `unix_ms` is the wall clock at `now`. The last member leads.
    pub(crate) fn new(settings: Settings, now: Instant, unix_ms: i64) -> Result<Self> {
        settings.validate()?;
        let mut ensemble = Self {
            start: now,
            start_unix_ms: unix_ms,
            now: 0,
            timers: Timers::new(),
            database: Database::new(&settings),
            history: Vec::new(),
            members: (1..=settings.members).map(|number| (number, Member::default())).collect(),
            leader: None,
            owners: BTreeMap::new(),
            last_session: 0,
            connections: BTreeMap::new(),
            last_connection: ConnectionId(0),
            effects: VecDeque::new(),
            settings,
        };
        ensemble.settle();
        // Every ensemble begins with the first epoch, so a journal need not record it.
        ensemble.effects.clear();
        Ok(ensemble)
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// When [`Self::tick`] has something to do.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.start.checked_add(duration(self.timers.earliest()?))
    }

    pub(crate) fn tick(&mut self, now: Instant) {
        self.now = self.now.max(millis(now.saturating_duration_since(self.start)));
        while let Some(timer) = self.timers.pop(self.now) {
            match timer {
                Timer::GiveUp(number) => self.give_up(number),
                Timer::Session(id) if self.has_quorum() => self.end_session(id, 0),
                Timer::Session(_) => self.timers.set(timer, self.now + self.settings.tick_ms()),
                Timer::LocalSession(number, id) => self.disconnect_session(number, id),
                Timer::Handshake(id) => self.reject(id, "no handshake in time".to_owned()),
                // Without a quorum there is no sweep, and the next commit plans one again.
                Timer::Sweep => drop(self.sweep_now()),
            }
        }
    }

    /// Deletes the containers and TTL nodes that are due, and returns how many. As on Apache's
    /// server, a container that becomes empty by this stays until the next sweep.
    pub(crate) fn sweep(&mut self, now: Instant) -> Result<usize> {
        self.tick(now);
        self.sweep_now()
    }

    /// Sets the number of the next sequential child of a node.
    pub(crate) fn set_sequence(&mut self, path: &str, next: i32, now: Instant) -> Result<()> {
        self.tick(now);
        self.require_quorum()?;
        if path.is_empty() || self.database.node(path).is_none() {
            return Err(ServerError::NoNode(path.to_owned()));
        }
        self.commit(Origin::default(), Ok(vec![Change::SetSequence { path: path.into(), next }]));
        Ok(())
    }

    /// The nodes, the sessions and the zxid, for [`Self::restore`].
    pub(crate) fn snapshot(&self) -> Vec<u8> {
        storage::snapshot(&self.database)
    }

    /// Starts all running members again from a snapshot, or from nothing, and the transactions
    /// of [`Effect::Committed`]. Those that the snapshot holds already are skipped. After an
    /// error, nothing has changed.
    pub(crate) fn restore<'a>(
        &mut self,
        snapshot: Option<&[u8]>,
        transactions: impl IntoIterator<Item = &'a [u8]>,
        now: Instant,
    ) -> Result<()> {
        self.tick(now);
        let database = storage::load(&self.settings, snapshot, transactions)?;
        self.restart_from(database);
        Ok(())
    }

    fn unix_ms(&self) -> i64 {
        self.start_unix_ms.saturating_add(self.now)
    }

    fn sweep_now(&mut self) -> Result<usize> {
        const DELETE_CONTAINER: i32 = 20;
        self.require_quorum()?;
        let due = self.database.due_for_sweep(self.unix_ms());
        let count = due.len();
        for path in due {
            let origin = Origin { opcode: DELETE_CONTAINER, ..Origin::default() };
            self.commit(origin, Ok(vec![Change::Delete { path }]));
        }
        self.plan_sweep();
        Ok(count)
    }

    fn plan_sweep(&mut self) {
        match self.settings.sweep_interval.map(millis).filter(|_| self.database.has_sweepable()) {
            Some(interval) => self.timers.set(Timer::Sweep, (self.now / interval + 1) * interval),
            None => self.timers.cancel(Timer::Sweep),
        }
    }

    /// Commits changes or a refusal under the next zxid. There must be a quorum.
    fn commit(
        &mut self,
        origin: Origin,
        outcome: std::result::Result<Vec<Change>, Code>,
    ) -> (Arc<Transaction>, Vec<Stat>) {
        let (code, changes) = outcome.map_or_else(|code| (code, Vec::new()), |all| (Code::Ok, all));
        let transaction = Arc::new(self.transaction(self.database.zxid + 1, origin, code, changes));
        if self.settings.history {
            self.history.push(Transaction::clone(&transaction));
        }
        let stats = self.append(&transaction);
        (transaction, stats)
    }

    fn transaction(
        &self,
        zxid: i64,
        from: Origin,
        code: Code,
        changes: Vec<Change>,
    ) -> Transaction {
        let Origin { session, xid, opcode } = from;
        Transaction { zxid, time_ms: self.unix_ms(), session, xid, opcode, code, changes }
    }

    /// Applies a transaction to the committed database, and hands it to the members.
    fn append(&mut self, transaction: &Arc<Transaction>) -> Vec<Stat> {
        if self.settings.journal {
            self.effects.push_back(Effect::Committed(storage::transaction(transaction)));
        }
        let up_to_date = self.distribute(transaction);
        // The changes were checked against this database, so they fit.
        let applied = self.database.apply(transaction).unwrap_or_default();
        for number in up_to_date {
            self.announce(number, transaction, &applied.triggers);
        }
        if self.timers.get(Timer::Sweep).is_some() != self.database.has_sweepable() {
            self.plan_sweep();
        }
        applied.stats
    }

    /// Lets the clients of a member see a transaction that it has just applied.
    fn announce(&mut self, number: usize, transaction: &Transaction, triggers: &[Trigger]) {
        let release = self.settings.release;
        let zxid = if release >= Release::V3_9 { transaction.zxid } else { -1 };
        for Trigger { event, path, acl } in triggers {
            let Some(member) = self.members.get_mut(&number) else { return };
            for id in member.watches.fire(*event, path) {
                let may_read =
                    |to: &Connection| to.identities.check(acl, Permissions::READ).is_ok();
                if release == Release::V3_4 || self.connections.get(&id).is_some_and(may_read) {
                    self.send(id, event.frame(path, zxid));
                }
            }
        }
        if let Some(Change::CloseSession { id }) = transaction.changes.last() {
            self.disconnect_session(number, *id);
        }
    }
}
