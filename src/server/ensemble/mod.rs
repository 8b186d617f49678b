//! The state of the ensemble, its time, and the one place where transactions are committed.

mod connection;
mod dispatch;
mod four_letter;
pub(super) mod inspect;
mod leader;
pub(super) mod quorum;
mod response;
mod sessions;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use self::connection::ClientConnection;
use self::leader::RequestQueue;
use self::quorum::EnsembleMember;
use super::database::Database;
use super::settings::{Release, Result, ServerError, Settings, duration_from_millis, millis};
use super::storage;
use super::timers::Timers;
use super::transaction::{Change, Transaction};
use super::watches::{ConnectionId, NodeEvent, NodeEventKind};
use crate::proto::acl::Permissions;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// An action for the driver. The driver must perform effects in the order in which it gets them.
#[derive(PartialEq, Eq)]
pub(crate) enum Effect {
    /// One frame with its length prefix, or the whole answer to a four-letter word.
    Send(ConnectionId, Vec<u8>),
    /// Close the connection once its output is sent. The ensemble has already removed it.
    Close(ConnectionId),
    /// Store this transaction for [`Ensemble::restore`]. This effect comes before the `Send` of any
    /// frame that depends on the transaction.
    Committed(Vec<u8>),
    /// A client asked for a feature of Apache's server that this server lacks.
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

/// The state of all members, which are numbered from 1. Every method with a parameter `now` first
/// fires the expired timers.
pub(crate) struct Ensemble {
    settings: Settings,
    start: Instant,
    start_unix_ms: i64,
    /// Milliseconds since `start`. The timers use the same scale.
    now: i64,
    timers: Timers<Timer>,
    /// The committed nodes and sessions.
    database: Database,
    /// The zxid of the last transaction that is not the start of an epoch.
    last_write_zxid: i64,
    history: Vec<Transaction>,
    members: BTreeMap<usize, EnsembleMember>,
    leader: Option<usize>,
    /// The member that leads, or that has led last. Only its log has the `proposals`.
    last_leader: usize,
    /// The requests that the leader has ordered, and that wait for a quorum.
    proposals: RequestQueue,
    /// The member at which each session has connected last, as the leader knows it.
    session_owners: BTreeMap<i64, usize>,
    /// The sessions that have not created an ephemeral node yet, with the only member that accepts
    /// each of them. Empty without `upgrading_sessions`.
    sessions_to_upgrade: BTreeMap<i64, usize>,
    last_session_counter: i64,
    connections: BTreeMap<ConnectionId, ClientConnection>,
    last_connection_id: ConnectionId,
    effects: VecDeque<Effect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// A member has been without a leader or a quorum for `sync_limit` ticks.
    SyncLimit(usize),
    Session(i64),
    /// The expiry of a read-only member's session. This timer is the only record of the session.
    LocalSession(usize, i64),
    Handshake(ConnectionId),
    Sweep,
}

/// The request that caused a transaction.
#[derive(Clone, Copy)]
struct RequestOrigin {
    session: i64,
    xid: i32,
    opcode: i32,
    /// When the leader got the request, in milliseconds since 1970.
    time_ms: i64,
}

impl RequestOrigin {
    fn transaction(self, zxid: i64, code: Code, changes: Vec<Change>) -> Arc<Transaction> {
        let Self { session, xid, opcode, time_ms } = self;
        Arc::new(Transaction { zxid, time_ms, session, xid, opcode, code, changes })
    }
}

impl fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Ensemble");
        out.field("zxid", &self.database.zxid).field("leader", &self.leader).finish_non_exhaustive()
    }
}

impl Ensemble {
    /// Creates an ensemble whose last member leads. `unix_ms` is the wall-clock time at `now`.
    pub(crate) fn new(settings: Settings, now: Instant, unix_ms: i64) -> Result<Self> {
        settings.validate()?;
        let mut ensemble = Self {
            start: now,
            start_unix_ms: unix_ms,
            now: 0,
            timers: Timers::new(),
            database: Database::new(&settings),
            last_write_zxid: 0,
            history: Vec::new(),
            members: (1..=settings.members)
                .map(|number| (number, EnsembleMember::default()))
                .collect(),
            leader: None,
            last_leader: 0,
            proposals: RequestQueue::default(),
            session_owners: BTreeMap::new(),
            sessions_to_upgrade: BTreeMap::new(),
            last_session_counter: 0,
            connections: BTreeMap::new(),
            last_connection_id: ConnectionId(0),
            effects: VecDeque::new(),
            settings,
        };
        ensemble.reconcile_members();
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

    /// Returns when the next timer expires. The driver must call [`Self::tick`] at that time.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.start.checked_add(duration_from_millis(self.timers.earliest()?))
    }

    pub(crate) fn tick(&mut self, now: Instant) {
        self.now = self.now.max(millis(now.saturating_duration_since(self.start)));
        while let Some(timer) = self.timers.pop_due(self.now) {
            match timer {
                Timer::SyncLimit(number) => self.on_sync_limit(number),
                Timer::Session(id) => self.propose_expiry(id),
                Timer::LocalSession(number, id) => self.disconnect_session(number, id),
                Timer::Handshake(id) => self.reject(id, "no handshake in time".to_owned()),
                Timer::Sweep => self.propose_sweep(),
            }
        }
    }

    /// Deletes the containers and TTL nodes that are due, and returns how many. As on Apache's
    /// server, a container that this sweep empties stays until the next sweep.
    pub(crate) fn sweep(&mut self, now: Instant) -> Result<usize> {
        self.tick(now);
        self.require_quorum()?;
        Ok(self.commit_sweep(self.unix_ms()))
    }

    /// Sets the number of the next sequential child of a node.
    pub(crate) fn set_sequence(&mut self, path: &str, next: i32, now: Instant) -> Result<()> {
        self.tick(now);
        self.require_quorum()?;
        if path.is_empty() || self.database.node(path).is_none() {
            return Err(ServerError::NoNode(path.to_owned()));
        }
        self.commit(
            self.origin(0, 0, 0),
            Ok(vec![Change::SetSequence { path: path.into(), next }]),
        );
        Ok(())
    }

    /// Encodes the nodes, the sessions and the zxid, for [`Self::restore`].
    pub(crate) fn snapshot(&self) -> Vec<u8> {
        storage::encode_snapshot(&self.database)
    }

    /// Restarts all running members from a snapshot, or from an empty database, and replays the
    /// transactions of [`Effect::Committed`]. Skips the transactions that the snapshot already
    /// contains. On an error, nothing changes.
    pub(crate) fn restore<'a>(
        &mut self,
        snapshot: Option<&[u8]>,
        transactions: impl IntoIterator<Item = &'a [u8]>,
        now: Instant,
    ) -> Result<()> {
        self.tick(now);
        let database = storage::load_database(&self.settings, snapshot, transactions)?;
        self.restart_from(database);
        Ok(())
    }

    fn unix_ms(&self) -> i64 {
        self.start_unix_ms.saturating_add(self.now)
    }

    fn origin(&self, session: i64, xid: i32, opcode: i32) -> RequestOrigin {
        RequestOrigin { session, xid, opcode, time_ms: self.unix_ms() }
    }

    /// Deletes the nodes that were due at `time_ms`, and returns how many. There must be a quorum.
    fn commit_sweep(&mut self, time_ms: i64) -> usize {
        const DELETE_CONTAINER: i32 = 20;
        let due = self.database.due_for_sweep(time_ms);
        let count = due.len();
        for path in due {
            let origin = RequestOrigin { session: 0, xid: 0, opcode: DELETE_CONTAINER, time_ms };
            self.commit(origin, Ok(vec![Change::Delete { path }]));
        }
        self.schedule_sweep();
        count
    }

    fn schedule_sweep(&mut self) {
        match self.settings.sweep_interval.map(millis) {
            Some(interval) if self.database.has_sweepable_nodes() => {
                self.timers.set(Timer::Sweep, (self.now / interval + 1) * interval);
            }
            _ => self.timers.cancel(Timer::Sweep),
        }
    }

    /// Commits a write's changes, or its error code, under the next zxid. Requires a quorum.
    fn commit(
        &mut self,
        origin: RequestOrigin,
        outcome: std::result::Result<Vec<Change>, Code>,
    ) -> (Arc<Transaction>, Vec<Stat>) {
        let (code, changes) = match outcome {
            Ok(changes) => (Code::Ok, changes),
            Err(code) => (code, Vec::new()),
        };
        let transaction = origin.transaction(self.database.zxid + 1, code, changes);
        self.last_write_zxid = transaction.zxid;
        if self.settings.keep_history {
            self.history.push(Transaction::clone(&transaction));
        }
        let stats = self.apply_and_distribute(&transaction);
        (transaction, stats)
    }

    /// Applies a transaction to the committed database, and hands it to the members.
    fn apply_and_distribute(&mut self, transaction: &Arc<Transaction>) -> Vec<Stat> {
        if self.settings.report_commits {
            self.effects.push_back(Effect::Committed(storage::encode_transaction(transaction)));
        }
        let up_to_date = self.distribute_to_members(transaction);
        // Cannot fail, because the changes were validated against this database.
        let applied = self.database.apply(transaction).unwrap_or_default();
        for number in up_to_date {
            self.notify_clients(number, transaction, &applied.events);
        }
        if self.timers.get(Timer::Sweep).is_some() != self.database.has_sweepable_nodes() {
            self.schedule_sweep();
        }
        applied.stats
    }

    /// Notifies a member's clients of a transaction that the member has just applied.
    fn notify_clients(&mut self, number: usize, transaction: &Transaction, events: &[NodeEvent]) {
        let release = self.settings.release;
        let zxid = if release >= Release::V3_9 { transaction.zxid } else { -1 };
        for change in events {
            let withheld_from = self.withheld_from(number, transaction, change);
            let NodeEvent { event, path, acl } = change;
            let Some(member) = self.members.get_mut(&number) else { return };
            for id in member.watches.fire(*event, path) {
                if Some(id) == withheld_from {
                    continue;
                }
                let may_read = |to: &ClientConnection| {
                    to.identities.check_permission(acl, Permissions::READ).is_ok()
                };
                if release == Release::V3_4 || self.connections.get(&id).is_some_and(may_read) {
                    self.send(id, event.event_frame(path, zxid));
                }
            }
        }
        if let Some(Change::CloseSession { id }) = transaction.changes.last() {
            self.disconnect_session(number, *id);
        }
    }

    /// Returns the connection that does not get this event: its session has expired, and it has a
    /// child watch on a node that the expiry deletes, as a guard has.
    ///
    /// Apache's server may close the connection before it has sent such an event. Here it is always
    /// lost, so that a test can rely on the guard to report the expiry.
    fn withheld_from(
        &self,
        number: usize,
        transaction: &Transaction,
        change: &NodeEvent,
    ) -> Option<ConnectionId> {
        let Change::CloseSession { id: session } = transaction.changes.last()? else { return None };
        let member = self.members.get(&number)?;
        let id = *member.sessions.get(session)?;
        let is_expired = !self.connections.get(&id)?.is_closing;
        let is_guard_deleted = change.event == NodeEventKind::Deleted
            && member.watches.has_child_watch(id, &change.path);
        if is_expired && is_guard_deleted { Some(id) } else { None }
    }
}
