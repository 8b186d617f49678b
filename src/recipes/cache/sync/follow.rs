//! Follows the events of one session: takes those that have arrived, reads the nodes that they
//! name, and declares the tree fresh when none is left.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::one_shot_watches::OneShotWatches;
use super::persistent_watch::PersistentWatch;
use super::{Tree, TreeSync};
use crate::client::rules::reread::{Coverage, Reread, RereadReason};
use crate::client::session::Session;
use crate::client::task::{Polled, Suspend, Turn};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::event::EventKind;

pub(super) struct Follower {
    watches: Watches,
    state: State,
    /// Whether the nodes of an earlier report were read.
    has_read: bool,
    /// When to compare every node with the server.
    reread: Reread,
}

enum State {
    /// Reads everything for the first time in this session.
    Filling(Session),
    /// Takes the events that have arrived.
    Reporting,
    /// Reads the nodes of a report, which has the events of all transactions up to `seen`.
    Reading { session: Session, seen: i64, compares_all: bool },
    /// Until there is news, or it is time to read without any.
    Waiting(Deadline),
}

enum Watches {
    OneShot(OneShotWatches),
    Persistent(PersistentWatch),
}

/// What the watches have reported since the last look.
#[derive(Default)]
struct Report {
    /// The nodes to read.
    changed: BTreeSet<Arc<str>>,
    /// The connection was lost: events may be missing.
    is_incomplete: bool,
    /// The session has ended.
    is_last: bool,
}

impl Report {
    fn is_empty(&self) -> bool {
        self.changed.is_empty() && !self.is_incomplete && !self.is_last
    }
}

impl Follower {
    /// Follows the tree with the recursive `watch` on its root.
    pub(super) fn persistent(sync: &TreeSync, session: &Session, watch: Watch) -> Self {
        Self::new(sync, session, Watches::Persistent(PersistentWatch::new(watch)))
    }

    /// Follows the tree with two one-shot watches for each node.
    pub(super) fn one_shot(sync: &TreeSync, session: &Session, turn: &Turn<'_>) -> Self {
        Self::new(sync, session, Watches::OneShot(OneShotWatches::new(session, turn)))
    }

    fn new(sync: &TreeSync, session: &Session, mut watches: Watches) -> Self {
        watches.compare_all(sync);
        let reread = watches.schedule_reread(sync);
        Self { watches, state: State::Filling(session.clone()), has_read: false, reread }
    }

    /// Succeeds when the session has ended.
    pub(super) fn run(&mut self, sync: &TreeSync, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            match &self.state {
                State::Filling(session) => {
                    self.watches.run(sync, session, turn)?;
                    sync.tree.change(|tree| tree.queue = Some(self.watches.events().clone()));
                    self.reread = self.watches.schedule_reread(sync);
                }
                State::Reporting => {}
                &State::Reading { ref session, seen, compares_all } => {
                    self.watches.run(sync, session, turn)?;
                    if compares_all {
                        self.reread = self.watches.schedule_reread(sync);
                    }
                    sync.tree.change(|tree| tree.complete_up_to(seen));
                    // Only the second pass settles what the first one has read.
                    if std::mem::replace(&mut self.has_read, true) {
                        sync.tree.change(Tree::filled);
                        sync.refused.set(Some(false));
                    }
                }
                State::Waiting(until) => {
                    let has_event = self.watches.events().has_news();
                    let reason = sync.client.scope().reread_reason(&self.reread, has_event);
                    if reason.is_none() && !until.is_over() {
                        return Err(Suspend::Wait(*until));
                    }
                }
            }
            self.state = State::Reporting;
            // A busy tree never has to wait.
            turn.count_step()?;
            let Some(state) = self.take_report(sync)? else { return Ok(()) };
            self.state = state;
        }
    }

    /// Returns what to do about the events that have arrived, or `None` if the session has ended.
    fn take_report(&mut self, sync: &TreeSync) -> Polled<Option<State>> {
        // The events of all transactions up to this one are in the queue already.
        let seen = sync.seen.get();
        let connection = sync.client.shared().connection();
        let reason = sync.client.scope().reread_reason(&self.reread, false);
        // Under one lock: a change that was announced is in the queue, or the tree is not fresh.
        let mut report = sync.tree.change(|tree| {
            let mut report = self.watches.report();
            report.is_incomplete |= reason == Some(RereadReason::Reconnect);
            tree.is_fresh &= report.is_empty();
            report
        });
        // The servers report what is below a node that may not be read, if it may be read itself.
        report.changed.retain(|path| sync.concerns(path) && !sync.is_below_skipped(path));
        if report.is_last {
            return Ok(None);
        }
        let skipped = sync.unreadable.borrow_mut().due(Instant::now());
        let compares_all = report.is_incomplete || reason.is_some();
        if report.is_empty() && skipped.is_empty() && !compares_all {
            sync.tree.change(|tree| tree.fresh(seen, connection));
            sync.refused.set(Some(false));
            let again = Deadline(sync.unreadable.borrow().at);
            return Ok(Some(State::Waiting(again.min(self.reread.deadline()))));
        }
        report.changed.extend(skipped);
        let session = sync.client.session()?;
        if compares_all {
            self.watches.compare_all(sync);
        }
        match &mut self.watches {
            Watches::OneShot(watches) => watches.read(report.changed),
            Watches::Persistent(watch) => watch.read(report.changed),
        }
        Ok(Some(State::Reading { session, seen, compares_all }))
    }
}

impl Watches {
    /// Schedules the next comparison of all nodes, after one has ended.
    fn schedule_reread(&self, sync: &TreeSync) -> Reread {
        let nodes = sync.tree.lock().nodes.len();
        let current = sync.client.scope().connection();
        let connection = match self {
            // The client may have reconnected during the comparison.
            Self::OneShot(watches) => watches.compared_on().unwrap_or(current),
            Self::Persistent(_) => current,
        };
        let reports_reconnects = matches!(self, Self::Persistent(_));
        Reread::after_read(Coverage::Tree { nodes, reports_reconnects }, connection, Instant::now())
    }

    fn compare_all(&mut self, sync: &TreeSync) {
        match self {
            Self::OneShot(watches) => watches.compare_all(sync),
            Self::Persistent(watch) => watch.compare_all(sync),
        }
    }

    /// Succeeds when all nodes that are to be read or compared have been.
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
    fn report(&mut self) -> Report {
        let mut report = Report::default();
        loop {
            let event = match self {
                Self::Persistent(watch) => watch.try_recv(),
                Self::OneShot(watches) => watches.try_recv(),
            };
            let Some(event) = event else { return report };
            match event.kind {
                EventKind::Ended => report.is_last = true,
                EventKind::Resync => report.is_incomplete = true,
                _ => drop(report.changed.insert(event.path)),
            }
        }
    }
}
