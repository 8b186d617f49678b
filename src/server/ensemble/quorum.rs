//! Who leads, who serves, and who is behind.
//!
//! There is no protocol between the members. A verb changes what is true of one member, and
//! [`Ensemble::settle`] draws the consequences, which take no time. Only a member that is cut off
//! takes `sync_limit` ticks to notice, as Apache's do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use super::{Ensemble, Origin, Timer};
use crate::proto::code::Code;
use crate::server::database::Database;
use crate::server::settings::{Result, ServerError};
use crate::server::transaction::Transaction;
use crate::server::watches::{ConnectionId, Watches};

/// How a member lags. It answers reads from old data, and its watches fire late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Lag {
    /// A write, a sync or a new session at this member makes it apply everything up to that
    /// point. Then it lags on.
    UntilNeeded,
    /// Writes, syncs and new sessions at this member take effect, but their replies wait until the
    /// test lets it catch up. So do the later requests and the pings of these clients.
    Held,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Status {
    Stopped,
    /// It runs, and has no leader.
    #[default]
    Looking,
    /// It is the current leader, or follows it.
    Joined,
    /// It is cut off, and does not know yet that its epoch has ended.
    Outdated {
        was_leader: bool,
    },
}

#[derive(Default)]
pub(super) struct Member {
    pub(super) status: Status,
    pub(super) isolated: bool,
    pub(super) lag: Option<Lag>,
    /// The last transaction that it has applied.
    pub(super) zxid: i64,
    /// Its own database, if it may have to answer from another than the committed one.
    pub(super) copy: Option<Database>,
    /// What is committed, and not yet applied to the copy.
    backlog: VecDeque<Arc<Transaction>>,
    pub(super) watches: Watches,
    pub(super) connections: BTreeSet<ConnectionId>,
    pub(super) sessions: BTreeMap<i64, ConnectionId>,
    /// The connections whose next reply waits for the backlog.
    pub(super) waiting: BTreeSet<ConnectionId>,
    pub(super) received: u64,
    pub(super) sent: u64,
}

impl Member {
    pub(super) fn is_serving(&self) -> bool {
        matches!(self.status, Status::Joined | Status::Outdated { .. })
    }

    fn is_reachable(&self) -> bool {
        self.status != Status::Stopped && !self.isolated
    }
}

impl Ensemble {
    /// The member applies nothing more, until it catches up, stops or sees an election.
    pub(crate) fn lag(&mut self, member: usize, lag: Lag, now: Instant) -> Result<()> {
        self.change_member(member, now, |member| {
            if !member.is_serving() {
                return Err(ServerError::State("a member that does not serve cannot lag"));
            }
            member.lag = Some(lag);
            Ok(())
        })
    }

    /// A member that lags applies at most so many transactions, and lags on.
    pub(crate) fn advance(&mut self, member: usize, count: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |_| Ok(()))?;
        if !self.is_linked(member) {
            return Err(ServerError::State("the member is not in touch with a leader"));
        }
        self.apply_backlog(member, count, i64::MAX);
        Ok(())
    }

    pub(crate) fn catch_up(&mut self, member: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |member| {
            member.lag = None;
            Ok(())
        })
    }

    /// Closes its connections. If it led, and a majority is left, another one leads at once.
    pub(crate) fn stop(&mut self, member: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |_| Ok(()))?;
        self.leave(member, Status::Stopped);
        self.settle();
        Ok(())
    }

    /// Does nothing to a member that runs.
    pub(crate) fn start(&mut self, member: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |member| {
            if member.status == Status::Stopped {
                (member.status, member.received, member.sent) = (Status::Looking, 0, 0);
            }
            Ok(())
        })
    }

    /// Cuts a member off from the others, but not from its clients.
    pub(crate) fn isolate(&mut self, member: usize, now: Instant) -> Result<()> {
        let is_alone = self.members.len() == 1;
        self.change_member(member, now, |member| {
            if is_alone {
                return Err(ServerError::State("a standalone server has no members to lose"));
            }
            member.isolated = true;
            Ok(())
        })
    }

    pub(crate) fn rejoin(&mut self, member: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |member| {
            member.isolated = false;
            Ok(())
        })
    }

    /// Begins a new epoch under this member. All members that hear of it close their connections.
    /// A standalone server has no epochs, and only closes its connections.
    pub(crate) fn elect(&mut self, member: usize, now: Instant) -> Result<()> {
        self.change_member(member, now, |member| {
            let refusal = ServerError::State("a member that is stopped or isolated cannot lead");
            member.is_reachable().then_some(()).ok_or(refusal)
        })?;
        if !self.is_majority(|_, member| member.is_reachable()) {
            return Err(ServerError::NoQuorum);
        }
        self.end_epoch();
        self.begin_epoch(member);
        self.settle();
        Ok(())
    }

    fn change_member(
        &mut self,
        number: usize,
        now: Instant,
        change: impl FnOnce(&mut Member) -> Result<()>,
    ) -> Result<()> {
        self.tick(now);
        change(self.members.get_mut(&number).ok_or(ServerError::NoMember(number))?)?;
        self.settle();
        Ok(())
    }

    /// Whether the member is the leader, or in touch with it.
    pub(super) fn is_linked(&self, number: usize) -> bool {
        let hears = |number| self.members.get(&number).is_some_and(|member| !member.isolated);
        self.status(number) == Status::Joined
            && self.leader.is_some_and(|leader| leader == number || hears(leader) && hears(number))
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.is_majority(|number, _| self.is_linked(number))
    }

    pub(super) fn require_quorum(&self) -> Result<()> {
        if self.has_quorum() { Ok(()) } else { Err(ServerError::NoQuorum) }
    }

    pub(super) fn status(&self, number: usize) -> Status {
        self.members.get(&number).map_or(Status::Stopped, |member| member.status)
    }

    pub(super) fn is_read_only(&self, number: usize) -> bool {
        self.settings.read_only && self.status(number) == Status::Looking
    }

    fn is_majority(&self, counts: impl Fn(usize, &Member) -> bool) -> bool {
        let count = self.members.iter().filter(|(number, member)| counts(**number, member)).count();
        2 * count > self.members.len()
    }

    /// Draws the consequences of what is true of the members now.
    pub(super) fn settle(&mut self) {
        let leader_left = self.leader.is_some_and(|leader| self.status(leader) != Status::Joined);
        if leader_left || !self.is_majority(|_, member| member.status != Status::Stopped) {
            self.end_epoch();
        }
        if self.leader.is_none() && self.is_majority(|_, member| member.is_reachable()) {
            let reachable = self.members.iter().filter(|(_, member)| member.is_reachable());
            if let Some((_, winner)) = reachable.map(|(n, member)| (member.zxid, *n)).max() {
                self.begin_epoch(winner);
            }
        }
        self.admit_members();
        for number in 1..=self.members.len() {
            self.watch_over(number);
            self.apply_needed(number);
        }
        self.plan_sweep();
        self.resume_connections();
    }

    /// The members that can reach the leader join it, with all that is committed.
    fn admit_members(&mut self) {
        for number in 1..=self.members.len() {
            let reachable = |number| self.members.get(&number).is_some_and(Member::is_reachable);
            let joins = self.status(number) != Status::Joined
                && reachable(number)
                && self.leader.is_some_and(reachable);
            if joins {
                self.leave(number, Status::Joined);
                if let Some(member) = self.members.get_mut(&number) {
                    (member.copy, member.zxid) = (None, self.database.zxid);
                }
            }
        }
    }

    /// Starts or stops the time after which a member that is out of touch gives up.
    fn watch_over(&mut self, number: usize) {
        let timer = Timer::GiveUp(number);
        let is_content = match self.status(number) {
            Status::Stopped | Status::Looking => true,
            _ if self.leader == Some(number) => self.has_quorum(),
            _ => self.is_linked(number),
        };
        match (is_content, self.timers.get(timer)) {
            (true, Some(_)) => {
                self.timers.cancel(timer);
                self.report_sessions(number);
            }
            (false, None) => {
                let patience = self.settings.tick_ms() * i64::from(self.settings.sync_limit);
                self.timers.set(timer, self.now + patience);
            }
            _ => {}
        }
    }

    pub(super) fn give_up(&mut self, number: usize) {
        self.leave(number, Status::Looking);
        self.settle();
    }

    /// The member closes its connections, and forgets all that belongs to its role.
    fn leave(&mut self, number: usize, status: Status) {
        let Some(member) = self.members.get_mut(&number) else { return };
        (member.status, member.lag, member.backlog) = (status, None, VecDeque::new());
        if !self.settings.read_only {
            member.copy = None;
        }
        for id in member.connections.clone() {
            self.close(id);
        }
        self.timers.cancel(Timer::GiveUp(number));
        self.timers.retain(|timer| !matches!(timer, Timer::LocalSession(of, _) if of == number));
    }

    fn end_epoch(&mut self) {
        let leader = self.leader.take();
        for number in 1..=self.members.len() {
            let joined = self.members.get_mut(&number).filter(|it| it.status == Status::Joined);
            match joined {
                Some(member) if member.isolated => {
                    member.status = Status::Outdated { was_leader: leader == Some(number) };
                    member.backlog.clear();
                }
                Some(_) => self.leave(number, Status::Looking),
                None => {}
            }
        }
        self.forget_sessions();
    }

    fn begin_epoch(&mut self, leader: usize) {
        self.leader = Some(leader);
        self.admit_members();
        if self.members.len() > 1 {
            let zxid = ((self.database.zxid >> 32) + 1) << 32;
            self.append(&Arc::new(self.transaction(zxid, Origin::default(), Code::Ok, Vec::new())));
        }
        self.adopt_sessions();
    }

    pub(super) fn restart_from(&mut self, database: Database) {
        for number in 1..=self.members.len() {
            let is_stopped = self.status(number) == Status::Stopped;
            self.leave(number, if is_stopped { Status::Stopped } else { Status::Looking });
        }
        self.end_epoch();
        for member in self.members.values_mut() {
            (member.copy, member.zxid) = (None, database.zxid);
        }
        self.database = database;
        self.settle();
    }

    /// Returns the members that apply the transaction at once. The others keep the database as it
    /// is before it, if they may still answer reads.
    pub(super) fn distribute(&mut self, transaction: &Arc<Transaction>) -> Vec<usize> {
        let mut up_to_date = Vec::new();
        for (number, member) in &mut self.members {
            let is_joined = member.status == Status::Joined;
            if is_joined && !member.isolated && member.lag.is_none() && member.copy.is_none() {
                member.zxid = transaction.zxid;
                up_to_date.push(*number);
            } else if member.is_serving() || self.settings.read_only {
                member.copy.get_or_insert_with(|| self.database.clone());
                member.backlog.extend(is_joined.then(|| Arc::clone(transaction)));
            }
        }
        up_to_date
    }

    /// The member applies as much as its lag allows.
    pub(super) fn apply_needed(&mut self, number: usize) {
        let Some(member) = self.members.get(&number) else { return };
        if member.copy.is_none() || !self.is_linked(number) {
            return;
        }
        match member.lag {
            Some(Lag::Held) => {}
            Some(Lag::UntilNeeded) => {
                let waiting = member.waiting.iter().filter_map(|id| self.connections.get(id));
                let needed = waiting.map(|waiting| waiting.needed_zxid()).fold(0, i64::max);
                self.apply_backlog(number, usize::MAX, needed);
            }
            None => {
                self.apply_backlog(number, usize::MAX, i64::MAX);
                if let Some(member) = self.members.get_mut(&number) {
                    (member.copy, member.backlog) = (None, VecDeque::new());
                }
            }
        }
    }

    /// Answers what waits after each transaction, so that a read does not see the later writes of
    /// its own session.
    fn apply_backlog(&mut self, number: usize, count: usize, through: i64) {
        for _ in 0..count {
            let member = self.members.get_mut(&number).filter(|member| member.zxid < through);
            let Some(member) = member else { return };
            let (Some(copy), Some(next)) = (&mut member.copy, member.backlog.pop_front()) else {
                return;
            };
            let applied = copy.apply(&next).unwrap_or_default();
            member.zxid = next.zxid;
            let waiting = member.waiting.clone();
            self.announce(number, &next, &applied.triggers);
            for id in waiting {
                self.answer_waiting(id);
            }
        }
    }
}
