//! Leader election, quorum and replication lag.
//!
//! There is no protocol between the members. A command changes the state of one member, and
//! [`Ensemble::reconcile_members`] updates the others at once. The exception is an isolated member:
//! as in Apache's ensemble, it notices its isolation only after `sync_limit` ticks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::leader::RequestQueue;
use super::{Ensemble, Timer};
use crate::proto::code::Code;
use crate::server::database::Database;
use crate::server::settings::{Result, ServerError};
use crate::server::transaction::Transaction;
use crate::server::watches::{ConnectionId, WatchTable};

/// How a member lags behind the leader. A lagging member answers reads from old data, and its
/// watches fire late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Lag {
    /// When the member gets a write, a sync or a new session, it applies all transactions up to
    /// that request. Then it continues to lag.
    UntilNeeded,
    /// Writes, syncs and new sessions at this member take effect, but their replies wait until the
    /// test lets the member catch up. The later requests and pings of those clients wait too.
    Held,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MemberStatus {
    Stopped,
    /// It runs, and has no leader.
    #[default]
    Looking,
    /// It is the current leader, or follows it.
    Joined,
    /// It is isolated, and does not know yet that its epoch has ended.
    Outdated {
        was_leader: bool,
    },
}

#[derive(Default)]
pub(super) struct EnsembleMember {
    pub(super) status: MemberStatus,
    pub(super) isolated: bool,
    pub(super) lag: Option<Lag>,
    /// The last transaction that it has applied.
    pub(super) zxid: i64,
    /// The zxid that it shows to clients. As on Apache's servers, the start of an epoch raises it
    /// only at the leader.
    pub(super) reported_zxid: i64,
    /// The member's own database, while it may be behind the committed database.
    pub(super) own_database: Option<Database>,
    /// The committed transactions that are not yet applied to `own_database`.
    backlog: VecDeque<Arc<Transaction>>,
    /// The requests that it has sent to a leader which it cannot reach.
    pub(super) forwarded: RequestQueue,
    pub(super) watches: WatchTable,
    pub(super) connections: BTreeSet<ConnectionId>,
    pub(super) sessions: BTreeMap<i64, ConnectionId>,
    /// The connections whose next reply waits for the leader or the backlog.
    pub(super) waiting_connections: BTreeSet<ConnectionId>,
    pub(super) packets_received: u64,
    pub(super) packets_sent: u64,
}

impl EnsembleMember {
    pub(super) fn is_serving(&self) -> bool {
        matches!(self.status, MemberStatus::Joined | MemberStatus::Outdated { .. })
    }

    fn is_reachable(&self) -> bool {
        self.status != MemberStatus::Stopped && !self.isolated
    }
}

impl Ensemble {
    /// Stops the member from applying transactions, until it catches up, stops or sees an election.
    pub(crate) fn lag(&mut self, member: usize, lag: Lag, now: Instant) -> Result<()> {
        self.update_member(member, now, |member| {
            if !member.is_serving() {
                return Err(ServerError::WrongMemberState(
                    "a member that does not serve cannot lag",
                ));
            }
            member.lag = Some(lag);
            Ok(())
        })
    }

    /// Lets a lagging member apply up to `count` transactions. It continues to lag.
    pub(crate) fn advance(&mut self, member: usize, count: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |_| Ok(()))?;
        if !self.reaches_leader(member) {
            return Err(ServerError::WrongMemberState("the member is not in touch with a leader"));
        }
        self.apply_backlog(member, count, i64::MAX);
        Ok(())
    }

    pub(crate) fn catch_up(&mut self, member: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |member| {
            member.lag = None;
            Ok(())
        })
    }

    /// Stops a member. If it was the leader and a majority is left, another member leads at once.
    pub(crate) fn stop(&mut self, member: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |_| Ok(()))?;
        self.reset_member(member, MemberStatus::Stopped);
        self.reconcile_members();
        Ok(())
    }

    /// Starts a member, unless it is running.
    pub(crate) fn start(&mut self, member: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |member| {
            if member.status == MemberStatus::Stopped {
                member.status = MemberStatus::Looking;
                member.packets_received = 0;
                member.packets_sent = 0;
            }
            Ok(())
        })
    }

    /// Cuts a member off from the others, but not from its clients.
    pub(crate) fn isolate(&mut self, member: usize, now: Instant) -> Result<()> {
        let is_alone = self.members.len() == 1;
        self.update_member(member, now, |member| {
            if is_alone {
                return Err(ServerError::WrongMemberState(
                    "a standalone server has no members to lose",
                ));
            }
            member.isolated = true;
            Ok(())
        })
    }

    pub(crate) fn rejoin(&mut self, member: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |member| {
            member.isolated = false;
            Ok(())
        })
    }

    /// Begins a new epoch with this member as the leader. All reachable members close their
    /// connections. A standalone server has no epochs, and only closes its connections.
    pub(crate) fn elect(&mut self, member: usize, now: Instant) -> Result<()> {
        self.update_member(member, now, |member| {
            if !member.is_reachable() {
                return Err(ServerError::WrongMemberState(
                    "a member that is stopped or isolated cannot lead",
                ));
            }
            Ok(())
        })?;
        if !self.is_majority(|_, member| member.is_reachable()) {
            return Err(ServerError::NoQuorum);
        }
        self.end_epoch();
        self.begin_epoch(member);
        self.reconcile_members();
        Ok(())
    }

    fn update_member(
        &mut self,
        number: usize,
        now: Instant,
        change: impl FnOnce(&mut EnsembleMember) -> Result<()>,
    ) -> Result<()> {
        self.tick(now);
        change(self.members.get_mut(&number).ok_or(ServerError::NoMember(number))?)?;
        self.reconcile_members();
        Ok(())
    }

    /// Whether the member is the leader, or connected to the leader.
    pub(super) fn reaches_leader(&self, number: usize) -> bool {
        let is_connected =
            |number| self.members.get(&number).is_some_and(|member| !member.isolated);
        self.status(number) == MemberStatus::Joined
            && self.leader.is_some_and(|leader| {
                leader == number || is_connected(leader) && is_connected(number)
            })
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.is_majority(|number, _| self.reaches_leader(number))
    }

    pub(super) fn require_quorum(&self) -> Result<()> {
        if self.has_quorum() { Ok(()) } else { Err(ServerError::NoQuorum) }
    }

    pub(super) fn status(&self, number: usize) -> MemberStatus {
        self.members.get(&number).map_or(MemberStatus::Stopped, |member| member.status)
    }

    pub(super) fn is_read_only(&self, number: usize) -> bool {
        self.settings.read_only && self.status(number) == MemberStatus::Looking
    }

    fn is_majority(&self, counts: impl Fn(usize, &EnsembleMember) -> bool) -> bool {
        let count = self.members.iter().filter(|(number, member)| counts(**number, member)).count();
        2 * count > self.members.len()
    }

    /// Updates the leader, the followers and the timers after a member's state has changed.
    pub(super) fn reconcile_members(&mut self) {
        let leader_left =
            self.leader.is_some_and(|leader| self.status(leader) != MemberStatus::Joined);
        if leader_left || !self.is_majority(|_, member| member.status != MemberStatus::Stopped) {
            self.end_epoch();
        }
        if self.leader.is_none()
            && self.is_majority(|_, member| member.is_reachable())
            && let Some(winner) = self.election_winner()
        {
            self.begin_epoch(winner);
        }
        self.admit_members();
        for number in 1..=self.members.len() {
            self.update_sync_timer(number);
            self.apply_backlog_as_allowed(number);
        }
        self.deliver_requests();
        self.schedule_sweep();
        self.retry_all_stalled_requests();
    }

    /// Returns the reachable member with the longest log. Proposals count as part of a log.
    fn election_winner(&self) -> Option<usize> {
        let has_proposals = |number| number == self.last_leader && !self.proposals.is_empty();
        let reachable = self.members.iter().filter(|(_, member)| member.is_reachable());
        let winner = reachable.max_by_key(|(n, member)| (has_proposals(**n), member.zxid, **n));
        winner.map(|(number, _)| *number)
    }

    /// Makes each member that can reach the leader a follower, and brings it up to date.
    fn admit_members(&mut self) {
        for number in 1..=self.members.len() {
            let reachable =
                |number| self.members.get(&number).is_some_and(EnsembleMember::is_reachable);
            let joins = self.status(number) != MemberStatus::Joined
                && reachable(number)
                && self.leader.is_some_and(reachable);
            if joins {
                self.reset_member(number, MemberStatus::Joined);
                if let Some(member) = self.members.get_mut(&number) {
                    member.own_database = None;
                    member.zxid = self.database.zxid;
                    member.reported_zxid = member.reported_zxid.max(self.last_write_zxid);
                }
            }
        }
    }

    /// If a member has lost the leader or the quorum, starts its sync limit timer. If the member
    /// has recovered, cancels the timer.
    fn update_sync_timer(&mut self, number: usize) {
        let timer = Timer::SyncLimit(number);
        let is_healthy = match self.status(number) {
            MemberStatus::Stopped | MemberStatus::Looking => true,
            _ if self.leader == Some(number) => self.has_quorum(),
            _ => self.reaches_leader(number),
        };
        let is_timer_set = self.timers.get(timer).is_some();
        if is_healthy && is_timer_set {
            self.timers.cancel(timer);
            self.renew_sessions_of(number);
        } else if !is_healthy && !is_timer_set {
            let timeout = self.settings.tick_ms() * i64::from(self.settings.sync_limit);
            self.timers.set(timer, self.now + timeout);
        }
    }

    pub(super) fn on_sync_limit(&mut self, number: usize) {
        self.reset_member(number, MemberStatus::Looking);
        self.reconcile_members();
    }

    /// Sets a member's status, closes its connections, and clears the state of its former role.
    fn reset_member(&mut self, number: usize, status: MemberStatus) {
        let Some(member) = self.members.get_mut(&number) else { return };
        member.status = status;
        member.lag = None;
        member.backlog = VecDeque::new();
        member.forwarded = RequestQueue::default();
        if !self.settings.read_only {
            member.own_database = None;
        }
        for id in member.connections.clone() {
            self.close(id);
        }
        self.timers.cancel(Timer::SyncLimit(number));
        self.timers.retain(|timer| !matches!(timer, Timer::LocalSession(of, _) if of == number));
    }

    fn end_epoch(&mut self) {
        let leader = self.leader.take();
        for number in 1..=self.members.len() {
            let joined =
                self.members.get_mut(&number).filter(|it| it.status == MemberStatus::Joined);
            match joined {
                Some(member) if member.isolated => {
                    member.status = MemberStatus::Outdated { was_leader: leader == Some(number) };
                    member.backlog.clear();
                }
                Some(_) => self.reset_member(number, MemberStatus::Looking),
                None => {}
            }
        }
        self.cancel_session_timers();
    }

    fn begin_epoch(&mut self, leader: usize) {
        if leader != self.last_leader {
            self.proposals = RequestQueue::default();
        }
        self.leader = Some(leader);
        self.last_leader = leader;
        self.admit_members();
        // The proposals belong to the old epoch.
        self.commit_proposals();
        if self.members.len() > 1 {
            let zxid = ((self.database.zxid >> 32) + 1) << 32;
            self.apply_and_distribute(&self.origin(0, 0, 0).transaction(
                zxid,
                Code::Ok,
                Vec::new(),
            ));
            if let Some(member) = self.members.get_mut(&leader) {
                member.reported_zxid = zxid;
            }
        }
        self.restart_session_timers();
    }

    pub(super) fn restart_from(&mut self, database: Database) {
        for number in 1..=self.members.len() {
            let is_stopped = self.status(number) == MemberStatus::Stopped;
            self.reset_member(
                number,
                if is_stopped { MemberStatus::Stopped } else { MemberStatus::Looking },
            );
        }
        self.end_epoch();
        for member in self.members.values_mut() {
            member.own_database = None;
            member.zxid = database.zxid;
            member.reported_zxid = database.zxid;
        }
        self.last_write_zxid = database.zxid;
        self.proposals = RequestQueue::default();
        self.database = database;
        self.reconcile_members();
    }

    /// Hands a transaction to the members, and returns those that apply it at once. Any other
    /// member that may still answer reads keeps its own copy of the database, without the
    /// transaction.
    pub(super) fn distribute_to_members(&mut self, transaction: &Arc<Transaction>) -> Vec<usize> {
        let mut up_to_date = Vec::new();
        for (number, member) in &mut self.members {
            let is_joined = member.status == MemberStatus::Joined;
            if is_joined
                && !member.isolated
                && member.lag.is_none()
                && member.own_database.is_none()
            {
                member.zxid = transaction.zxid;
                member.reported_zxid = member.reported_zxid.max(self.last_write_zxid);
                up_to_date.push(*number);
            } else if member.is_serving() || self.settings.read_only {
                member.own_database.get_or_insert_with(|| self.database.clone());
                if is_joined {
                    member.backlog.push_back(Arc::clone(transaction));
                }
            }
        }
        up_to_date
    }

    /// Applies as much of a member's backlog as its [`Lag`] allows.
    pub(super) fn apply_backlog_as_allowed(&mut self, number: usize) {
        let Some(member) = self.members.get(&number) else { return };
        if member.own_database.is_none() || !self.reaches_leader(number) {
            return;
        }
        match member.lag {
            Some(Lag::Held) => {}
            Some(Lag::UntilNeeded) => {
                let waiting =
                    member.waiting_connections.iter().filter_map(|id| self.connections.get(id));
                let needed = waiting.map(|waiting| waiting.needed_zxid()).fold(0, i64::max);
                self.apply_backlog(number, usize::MAX, needed);
            }
            None => {
                self.apply_backlog(number, usize::MAX, i64::MAX);
                if let Some(member) = self.members.get_mut(&number) {
                    member.own_database = None;
                    member.backlog = VecDeque::new();
                }
            }
        }
    }

    /// Applies at most `count` transactions, and stops at the zxid `through`. Sends the queued
    /// responses after each transaction, so that a read does not see the later writes of its own
    /// session.
    fn apply_backlog(&mut self, number: usize, count: usize, through: i64) {
        for _ in 0..count {
            let member = self.members.get_mut(&number).filter(|member| member.zxid < through);
            let Some(member) = member else { return };
            let Some(next) = member.backlog.pop_front() else { return };
            let Some(own_database) = &mut member.own_database else { return };
            let applied = own_database.apply(&next).unwrap_or_default();
            member.zxid = next.zxid;
            member.reported_zxid = next.zxid;
            let waiting = member.waiting_connections.clone();
            self.notify_clients(number, &next, &applied.events);
            for id in waiting {
                self.send_ready_responses(id);
            }
        }
    }
}
