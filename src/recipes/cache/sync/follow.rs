//! Follows the events of one session: drains the queued events, reads the affected nodes, and marks
//! the tree fresh when no event is left.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::budget::BudgetShare;
use super::one_shot_watches::OneShotWatches;
use super::persistent_watch::PersistentWatch;
use super::{RootAccess, Tree, TreeSync};
use crate::client::op;
use crate::client::rules::reread::{Reread, RereadReason, WatchCoverage};
use crate::client::session::Session;
use crate::client::task::request::TaskRequest;
use crate::client::task::{Polled, Suspend, Turn};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::acl::Acl;
use crate::proto::event::EventKind;
use crate::proto::stat::Stat;

pub(super) struct Follower {
    watches: TreeWatches,
    state: FollowState,
    /// Whether at least one batch of events has been processed in this session.
    has_read_batch: bool,
    /// When to compare every node with the server.
    reread: Reread,
    budget: BudgetShare,
    /// The client's last zxid when the last comparison began.
    compared_zxid: i64,
}

enum FollowState {
    /// Reads everything for the first time in this session.
    Filling(Session),
    /// Takes the events that have arrived.
    Draining,
    /// Reads the nodes that a batch of events names. Afterwards, all transactions up to `seen_zxid`
    /// are settled.
    Reading { session: Session, seen_zxid: i64, compares_all: bool },
    /// Waits for an event, at most until this time.
    Waiting(Deadline),
    /// Sends a small read, whose reply shows the server's zxid. If that is still the zxid of the
    /// last comparison, nothing can have changed.
    CheckingZxid(Session, TaskRequest<(Vec<Acl>, Stat)>),
}

enum TreeWatches {
    OneShot(OneShotWatches),
    Persistent(PersistentWatch),
}

/// The events that were taken from the queue together.
#[derive(Default)]
struct EventBatch {
    /// The nodes to read.
    changed_paths: BTreeSet<Arc<str>>,
    /// The connection was lost: events may be missing.
    may_lack_events: bool,
    /// The session has ended.
    has_session_ended: bool,
}

impl EventBatch {
    fn is_empty(&self) -> bool {
        self.changed_paths.is_empty() && !self.may_lack_events && !self.has_session_ended
    }
}

impl Follower {
    /// Follows the tree with the recursive `watch` on its root.
    pub(super) fn persistent(sync: &TreeSync, session: &Session, watch: Watch) -> Self {
        Self::new(sync, session, TreeWatches::Persistent(PersistentWatch::new(watch)))
    }

    /// Follows the tree with two one-shot watches for each node.
    pub(super) fn one_shot(sync: &TreeSync, session: &Session, turn: &Turn<'_>) -> Self {
        Self::new(sync, session, TreeWatches::OneShot(OneShotWatches::new(session, turn)))
    }

    fn new(sync: &TreeSync, session: &Session, mut watches: TreeWatches) -> Self {
        watches.plan_comparison(sync);
        let reread = watches.schedule_reread(sync, Duration::MAX);
        Self {
            watches,
            state: FollowState::Filling(session.clone()),
            has_read_batch: false,
            reread,
            budget: BudgetShare::new(session),
            compared_zxid: session.last_zxid(),
        }
    }

    /// Succeeds when the session has ended.
    pub(super) fn run(&mut self, sync: &TreeSync, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            match &mut self.state {
                FollowState::Filling(session) => {
                    self.watches.run(sync, session, turn)?;
                    sync.forget_large_reply();
                    // Without a root, no stat shows how far the servers have come.
                    if sync.tree.lock().nodes.get(&sync.root).is_none() {
                        sync.seen_zxid.set(sync.seen_zxid.get().max(session.last_zxid()));
                    }
                    sync.tree
                        .change(|tree| tree.watch_events = Some(self.watches.events().clone()));
                    self.schedule_comparison(sync);
                }
                FollowState::Draining => {}
                &mut FollowState::Reading { ref session, seen_zxid, compares_all } => {
                    self.watches.run(sync, session, turn)?;
                    if compares_all {
                        self.schedule_comparison(sync);
                    }
                    sync.tree.change(|tree| tree.settle_up_to(seen_zxid));
                    // A batch of reads covers only the transactions that were seen before the batch
                    // began. So if events never stop, the first load is complete only after the
                    // second batch.
                    if std::mem::replace(&mut self.has_read_batch, true) {
                        sync.tree.change(Tree::note_filled);
                        sync.root_access.set(RootAccess::Granted);
                    }
                }
                FollowState::Waiting(until) => {
                    let has_event = self.watches.events().has_news();
                    let reason = sync.client.scope().reread_reason(&self.reread, has_event);
                    if reason.is_none() && !until.is_over() {
                        return Err(Suspend::Wait(*until));
                    }
                    if reason == Some(RereadReason::Interval) && self.may_skip_comparison(sync) {
                        let session = sync.client.session()?;
                        self.state = FollowState::CheckingZxid(session, TaskRequest::default());
                        continue;
                    }
                }
                FollowState::CheckingZxid(session, request) => {
                    let reply = request.read(turn, session, || op::GetAcl::new(&*sync.root))?;
                    let has_reply = reply.err().is_none_or(|error| error.is_no_node());
                    if has_reply && self.may_skip_comparison(sync) {
                        self.schedule_comparison(sync);
                    }
                }
            }
            sync.report_skipped();
            self.state = FollowState::Draining;
            // A busy tree never waits, so it has to yield to the other tasks here.
            turn.count_step()?;
            let Some(state) = self.take_batch(sync)? else { return Ok(()) };
            self.state = state;
        }
    }

    /// Whether the client has seen no transaction since the last comparison began, and a check of
    /// the zxid is cheaper than another comparison.
    fn may_skip_comparison(&self, sync: &TreeSync) -> bool {
        sync.client.last_zxid() == self.compared_zxid
            && comparison_bytes(sync) > MAX_UNCHECKED_BYTES
    }

    /// Schedules the next comparison of all nodes.
    fn schedule_comparison(&mut self, sync: &TreeSync) {
        let interval = self.budget.next_interval(comparison_bytes(sync));
        self.reread = self.watches.schedule_reread(sync, interval);
    }

    /// Returns what to do about the events that have arrived, or `None` if the session has ended.
    fn take_batch(&mut self, sync: &TreeSync) -> Polled<Option<FollowState>> {
        // The events of all transactions up to this zxid are in the queue already.
        let seen_zxid = sync.seen_zxid.get();
        let connection = sync.client.shared().published.connection();
        let reason = sync.client.scope().reread_reason(&self.reread, false);
        // Drain under the tree's lock, so that a reader finds either the event still queued or the
        // tree marked as stale.
        let mut batch = sync.tree.change(|tree| {
            let mut batch = self.watches.drain_events();
            batch.may_lack_events |= reason == Some(RereadReason::Reconnect);
            tree.is_fresh &= batch.is_empty();
            batch
        });
        // Servers also report readable nodes below an unreadable node. Ignore those events.
        batch.changed_paths.retain(|path| sync.is_relevant(path) && !sync.is_below_skipped(path));
        if batch.has_session_ended {
            return Ok(None);
        }
        let skipped = sync.unreadable.borrow_mut().start_retry_if_due(Instant::now());
        let compares_all = batch.may_lack_events || reason.is_some();
        if batch.is_empty() && skipped.is_empty() && !compares_all {
            sync.tree.change(|tree| tree.note_fresh(seen_zxid, connection));
            sync.root_access.set(RootAccess::Granted);
            let retry_at = Deadline(sync.unreadable.borrow().retry_at);
            return Ok(Some(FollowState::Waiting(retry_at.min(self.reread.deadline()))));
        }
        batch.changed_paths.extend(skipped);
        let session = sync.client.session()?;
        if compares_all {
            self.compared_zxid = session.last_zxid();
            self.watches.plan_comparison(sync);
        }
        match &mut self.watches {
            TreeWatches::OneShot(watches) => watches.plan_reads(batch.changed_paths),
            TreeWatches::Persistent(watch) => watch.plan_reads(batch.changed_paths),
        }
        Ok(Some(FollowState::Reading { session, seen_zxid, compares_all }))
    }
}

/// Returns about how many bytes a comparison of all nodes receives.
fn comparison_bytes(sync: &TreeSync) -> u64 {
    sync.tree.lock().comparison_bytes + sync.unmatched_bytes.get()
}

/// A comparison of up to this many bytes is not worth a check of the zxid first.
const MAX_UNCHECKED_BYTES: u64 = 4096;

impl TreeWatches {
    /// Schedules the next comparison of all nodes. Call this when a comparison has ended.
    fn schedule_reread(&self, sync: &TreeSync, interval: Duration) -> Reread {
        let connection = match self {
            // The client may have reconnected during the comparison.
            Self::OneShot(watches) => watches.comparison_connection(),
            Self::Persistent(_) => sync.client.scope().connection(),
        };
        let reports_reconnects = matches!(self, Self::Persistent(_));
        Reread::after_read(
            WatchCoverage::Tree { interval, reports_reconnects },
            connection,
            Instant::now(),
        )
    }

    fn plan_comparison(&mut self, sync: &TreeSync) {
        sync.unmatched_bytes.set(0);
        match self {
            Self::OneShot(watches) => watches.plan_comparison(sync),
            Self::Persistent(watch) => watch.plan_comparison(sync),
        }
    }

    /// Succeeds when all planned reads and comparisons are done.
    fn run(&mut self, sync: &TreeSync, session: &Session, turn: &mut Turn<'_>) -> Polled<()> {
        match self {
            Self::OneShot(watches) => watches.run(sync, session, turn),
            Self::Persistent(watch) => watch.run(sync, session, turn),
        }
    }

    fn events(&self) -> &WatchEvents {
        match self {
            Self::OneShot(watches) => watches.events(),
            Self::Persistent(watch) => watch.events(),
        }
    }

    /// Takes out the events that have arrived.
    fn drain_events(&mut self) -> EventBatch {
        let mut batch = EventBatch::default();
        loop {
            let event = match self {
                Self::Persistent(watch) => watch.try_recv(),
                Self::OneShot(watches) => watches.try_recv(),
            };
            let Some(event) = event else { return batch };
            match event.kind {
                EventKind::Ended => batch.has_session_ended = true,
                EventKind::Resync => batch.may_lack_events = true,
                _ => drop(batch.changed_paths.insert(event.path)),
            }
        }
    }
}
