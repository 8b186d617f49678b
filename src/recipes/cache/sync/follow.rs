//! Follows the events of one session: takes those that have arrived, reads the nodes that they
//! name, and declares the tree fresh when none is left.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::one_shot_watches::OneShotWatches;
use super::persistent_watch::PersistentWatch;
use super::{Tree, TreeSync};
use crate::client::Client;
use crate::client::op::{self, WatchMode};
use crate::client::session::Session;
use crate::client::task::{Polled, Stop, Turn};
use crate::deadline::Deadline;
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::session::features::ServerFeature;

pub(super) struct Follower {
    watches: Watches,
    state: State,
    /// Whether the nodes of an earlier report were read.
    has_read: bool,
    check_at: Deadline,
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
    /// Sets the recursive watch, if the servers have such watches.
    pub(super) fn begin(sync: &TreeSync, session: &Session, turn: &mut Turn<'_>) -> Polled<Self> {
        let add = |watcher| op::AddWatch::with(&*sync.root, WatchMode::Recursive, watcher);
        // Once the request is sent, its reply has to be taken.
        let asks = turn.has_request() || session.knows(ServerFeature::PersistentWatches);
        let mut watches = match asks.then(|| turn.watch(session, add)).transpose()? {
            Some(Ok(((), watch))) => Watches::Persistent(PersistentWatch::new(watch)),
            Some(Err(error)) if error.code() != Some(Code::Unimplemented) => {
                return Err(error.into());
            }
            _ => Watches::OneShot(OneShotWatches::new(session, turn)),
        };
        watches.compare_all(sync);
        let state = State::Filling(session.clone());
        Ok(Self { watches, state, has_read: false, check_at: Deadline::NEVER })
    }

    /// Succeeds when the session has ended.
    pub(super) fn run(&mut self, sync: &TreeSync, turn: &mut Turn<'_>) -> Polled<()> {
        loop {
            match &self.state {
                State::Filling(session) => {
                    self.watches.run(sync, session, turn)?;
                    sync.tree.change(|tree| tree.queue = Some(self.watches.events().clone()));
                    self.check_at = sync.next_check();
                }
                State::Reporting => {}
                &State::Reading { ref session, seen, compares_all } => {
                    self.watches.run(sync, session, turn)?;
                    if compares_all {
                        self.check_at = sync.next_check();
                    }
                    sync.tree.change(|tree| tree.complete_up_to(seen));
                    // Only the second pass settles what the first one has read.
                    if std::mem::replace(&mut self.has_read, true) {
                        sync.tree.change(Tree::filled);
                        sync.refused.set(Some(false));
                    }
                }
                State::Waiting(until) => {
                    let has_news = self.watches.events().has_news()
                        || self.watches.is_incomplete(&sync.client);
                    if !has_news && !until.is_over() {
                        return Err(Stop::Wait(*until));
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
        // Under one lock: a change that was announced is in the queue, or the tree is not fresh.
        let mut report = sync.tree.change(|tree| {
            let report = self.watches.report(&sync.client);
            tree.is_fresh &= report.is_empty();
            report
        });
        // The servers report what is below a node that may not be read, if it may be read itself.
        report.changed.retain(|path| sync.concerns(path) && !sync.is_below_skipped(path));
        if report.is_last {
            return Ok(None);
        }
        let skipped = sync.unreadable.borrow_mut().due(Instant::now());
        let compares_all = report.is_incomplete || self.check_at.is_over();
        if report.is_empty() && skipped.is_empty() && !compares_all {
            sync.tree.change(|tree| tree.fresh(seen, connection));
            sync.refused.set(Some(false));
            let again = Deadline(sync.unreadable.borrow().at);
            return Ok(Some(State::Waiting(again.min(self.check_at))));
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
    /// Whether changes may be missing, although no event says so. A persistent watch gets an event
    /// after each reconnect.
    fn is_incomplete(&self, client: &Client) -> bool {
        matches!(self, Self::OneShot(watches) if watches.has_reconnected(client))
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
    fn report(&mut self, client: &Client) -> Report {
        let mut report = Report { is_incomplete: self.is_incomplete(client), ..Report::default() };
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
