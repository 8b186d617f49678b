//! Keeps a part of the servers' tree in memory: a thread that reads the nodes which its watches
//! name.
//!
//! ```text
//!  set a recursive watch ─▶ list every node ─▶ wait for events ─▶ read the nodes they name ─┐
//!        ▲                        ▲                  ▲                                      │
//!        │ session ended          │ reconnected      └──────────────────────────────────────┘
//! ```
//!
//! An event only says *that* a node has changed. The node is then read, whatever the event was, and
//! the result counts. So events that come late or together do no harm, and a node that is missing
//! was deleted.
//!
//! Servers send no event for a node that this client may not read at that moment. So every node is
//! also compared with the server now and then.
//!
//! Some servers have no persistent watches. There each node has two one-shot watches
//! ([`OneShotWatches`]), and each read sets the next one.
//!
//! With a pattern, only the nodes that match and those above them are read, and the order of
//! transactions is kept: see [`history`](crate::recipes::cache::history).

mod one_shot_watches;
mod persistent_watch;
pub(super) mod tree;
mod unreadable;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::wait::{CHECK_AFTER, UNREPORTED};
use crate::client::session::Session;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::io::handoff::watch_events::WatchEvents;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::proto::stat::Stat;
use crate::recipes::cache::nodes::Known;
use crate::recipes::cache::pattern::Pattern;
use crate::recipes::common::monitor::Monitor;
use crate::recipes::common::worker::Worker;
use crate::session::features::ServerFeature;
use crate::session::state::SessionState;
use one_shot_watches::OneShotWatches;
use persistent_watch::PersistentWatch;
use unreadable::Unreadable;

pub use tree::CacheEvent;
pub(crate) use tree::Tree;

/// The thread's side.
pub(crate) struct TreeSync {
    tree: Arc<Monitor<Tree>>,
    /// Does not keep the client alive.
    client: Client,
    root: Arc<str>,
    pattern: Option<Arc<Pattern>>,
    /// The last transaction that an answer of this session has shown.
    seen: Cell<i64>,
    /// Whether the root has been refused since everything was read; `None` before that.
    refused: Cell<Option<bool>>,
    unreadable: RefCell<Unreadable>,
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

impl TreeSync {
    /// Starts the thread, which fills `tree`. It ends when the returned value is dropped.
    pub(crate) fn start(
        client: &Client,
        root: &str,
        tree: Arc<Monitor<Tree>>,
        pattern: Option<Arc<Pattern>>,
    ) -> Result<Arc<Worker>> {
        let (clean_ups, client) = (&client.shared().clean_ups, client.non_owning());
        let (seen, refused, unreadable) = Default::default();
        let sync = Self { tree, client, root: root.into(), pattern, seen, refused, unreadable };
        let worker = Worker::start("zk-cache", clean_ups, move |work| {
            let ended = work.until_closed(&sync.client, "cache", &sync.root, |call| sync.run(call));
            ended.inspect_err(|error| {
                // Those who only read the cache would not notice.
                if !work.is_closed() && !error.is_terminal() {
                    log::warn!("the cache of {} gets no more updates: {error}", sync.root);
                }
                sync.tree.change(|tree| tree.end(error.clone()));
            })
        });
        worker.map(Arc::new)
    }

    /// Returns only with an error.
    fn run(&self, call: &Call<'_>) -> Result<()> {
        loop {
            match self.follow_session(call) {
                Ok(()) => {}
                Err(error) if self.client.scope().is_renewed_after(&error) => {}
                // What could be read before may be allowed again, and nobody would start over.
                Err(error)
                    if error.code() == Some(Code::NoAuth) && self.refused.get().is_some() =>
                {
                    if self.refused.replace(Some(true)) == Some(false) {
                        log::warn!("the cache of {} gets no updates now: {error}", self.root);
                    }
                    call.pause(UNREPORTED)?;
                }
                Err(error) => return Err(error),
            }
            self.tree.change(Tree::session_ended);
        }
    }

    /// Whether the node is to be read.
    fn concerns(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.concerns(path))
    }

    /// Whether nodes below this one may have to be read.
    fn leads(&self, path: &str) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.leads(path))
    }

    /// Stores the data of a node.
    fn put(&self, tree: &mut Tree, path: &Arc<str>, data: Vec<u8>, stat: Stat) {
        self.note(&stat);
        tree.put(path, data, stat);
    }

    /// Skips a node that this client may not read, until it may. Fails if that is the root: then
    /// there is nothing to keep.
    fn skip(&self, path: &Arc<str>, refused: Error) -> Result<()> {
        if *path == self.root {
            return Err(refused);
        }
        if self.unreadable.borrow_mut().add(path) {
            self.tree.change(|tree| tree.keep_children(path, &ChildNames::default()));
            log::warn!("the cache of {} leaves out {path}: {refused}", self.root);
        }
        Ok(())
    }

    /// Whether a node above this one is skipped. Its events are ignored, so it must not be stored.
    fn is_below_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow().is_above(path)
    }

    /// Notes that a node was read, or does not exist. Returns whether it was skipped before.
    fn was_skipped(&self, path: &str) -> bool {
        self.unreadable.borrow_mut().remove(path)
    }

    /// Splits paths into those that are to be listed before they are read, and the others. A `Glob`
    /// needs the stat of the list itself.
    fn listed_first(&self, paths: Vec<Arc<str>>) -> (Vec<Arc<str>>, Vec<Arc<str>>) {
        if self.pattern.is_some() {
            return (paths, Vec::new());
        }
        let mut is_large = Vec::with_capacity(paths.len());
        // Not all at once, so that those who use the tree do not wait long.
        for paths in paths.chunks(WINDOW) {
            let known = self.tree.lock().nodes.known(paths.iter().map(|path| &**path));
            let of_node = |known: Known| known.stat.is_some_and(|stat| stat.data_length > LARGE);
            is_large.extend(known.into_iter().map(of_node));
        }
        let (listed, others): (Vec<_>, Vec<_>) =
            paths.into_iter().zip(is_large).partition(|(_, is_large)| *is_large);
        let paths = |nodes: Vec<(_, _)>| nodes.into_iter().map(|(path, _)| path).collect();
        (paths(listed), paths(others))
    }

    /// Notes that the children of a node were listed.
    fn listed(&self, tree: &mut Tree, path: &Arc<str>, stat: &Stat) {
        self.note(stat);
        tree.listed(path, stat);
    }

    /// Returns the children that have to be read.
    fn children<'a>(
        &'a self,
        path: &'a str,
        names: &'a ChildNames,
    ) -> impl Iterator<Item = Arc<str>> + 'a {
        let mut child = path::join(path, "");
        let parent = child.len();
        names.iter().filter_map(move |name| {
            child.truncate(parent);
            child.push_str(name);
            self.concerns(&child).then(|| child.as_str().into())
        })
    }

    fn note(&self, stat: &Stat) {
        let zxid = stat.czxid.max(stat.mzxid).max(stat.pzxid);
        self.seen.set(self.seen.get().max(zxid));
    }

    /// Keeps the tree up to date until the session ends.
    fn follow_session(&self, call: &Call<'_>) -> Result<()> {
        call.check()?;
        self.seen.set(0);
        let mut watches = self.begin(&call.session(&self.client)?, call)?;
        self.tree.change(|tree| tree.queue = Some(watches.events().clone()));
        let (mut has_read, mut check_at) = (false, self.next_check());
        loop {
            // The events of all transactions up to this one are in the queue already.
            let seen = self.seen.get();
            let connection = self.client.shared().connection();
            // Under one lock: a change that was announced is in the queue, or the tree is not
            // fresh.
            let mut report = self.tree.change(|tree| {
                let report = watches.report(&self.client);
                tree.is_fresh &= report.is_empty();
                report
            });
            // The servers report what is below a node that may not be read, if it may be read
            // itself.
            let is_skipped = |path: &str| self.unreadable.borrow().is_above(path);
            report.changed.retain(|path| self.concerns(path) && !is_skipped(path));
            if report.is_last {
                return Ok(());
            }
            let skipped = self.unreadable.borrow_mut().due(Instant::now());
            let compares_all = report.is_incomplete || check_at.is_over();
            if report.is_empty() && skipped.is_empty() && !compares_all {
                self.tree.change(|tree| tree.fresh(seen, connection));
                self.refused.set(Some(false));
                // Until there is news, or it is time to read without any.
                let (events, again) = (watches.events(), Deadline(self.unreadable.borrow().at));
                let lists = [events.waiters(), &self.client.shared().waiters];
                let has_news = || events.has_news() || watches.is_incomplete(&self.client);
                call.sleep(&lists, again.min(check_at), || has_news().then_some(()))?;
                call.check()?;
                continue;
            }
            // A busy tree never gets to the wait above.
            call.check()?;
            report.changed.extend(skipped);
            let session = self.client.session()?;
            if compares_all {
                watches.compare_all(self, &session, call)?;
                check_at = self.next_check();
            }
            match &mut watches {
                Watches::Persistent(watch) => {
                    let changed = Vec::from_iter(report.changed);
                    let unread = self.unread_by_glob(&changed);
                    watch.read(self, &session, changed, call)?;
                    watch.list_above_missing(&unread, self, &session, call)?;
                }
                Watches::OneShot(watches) => watches.visit(self, &session, report.changed, call)?,
            }
            self.tree.change(|tree| tree.complete_up_to(seen));
            // Only the second pass settles what the first one has read.
            if std::mem::replace(&mut has_read, true) {
                self.tree.change(Tree::filled);
                self.refused.set(Some(false));
            }
        }
    }

    /// Returns when to compare every node with the server, if nothing else makes that necessary.
    fn next_check(&self) -> Deadline {
        let nodes = u32::try_from(self.tree.lock().nodes.len()).unwrap_or(u32::MAX);
        Deadline::after(CHECK_AFTER.max(CHECK_PER_NODE.saturating_mul(nodes)))
    }

    /// Those of the nodes that a `Glob` which is being opened has not read.
    fn unread_by_glob(&self, paths: &[Arc<str>]) -> Vec<Arc<str>> {
        let tree = self.tree.lock();
        if self.pattern.is_none() || tree.is_filled {
            return Vec::new();
        }
        paths.iter().filter(|path| tree.nodes.get(path).is_none()).cloned().collect()
    }

    /// Sets the watches, then reads everything.
    fn begin(&self, session: &Session, call: &Call<'_>) -> Result<Watches> {
        // Or nodes that the server does not have yet would be reported as deleted.
        if self.pattern.is_some() || self.tree.lock().nodes.len() > 0 {
            if let Some(zxid) = latest_zxid(session, call)? {
                self.tree.change(|tree| tree.servers_are_at(zxid));
            }
        }
        if session.knows(ServerFeature::PersistentWatches) {
            match PersistentWatch::set(&self.root, session, call) {
                Ok(watch) => {
                    watch.compare_all(self, session, call)?;
                    return Ok(Watches::Persistent(watch));
                }
                Err(error) if error.code() == Some(Code::Unimplemented) => {}
                Err(error) => return Err(error),
            }
        }
        let mut watches = OneShotWatches::new(session);
        watches.visit_all(self, session, call)?;
        Ok(Watches::OneShot(watches))
    }
}

/// Waits until the server has caught up, and returns the last transaction of the ensemble. A server
/// without a quorum does not know it.
pub(super) fn latest_zxid(client: &Client, call: &Call<'_>) -> Result<Option<i64>> {
    call.catch_up(client)?;
    let zxid = client.last_zxid();
    Ok((client.state() == SessionState::Connected && zxid > 0).then_some(zxid))
}

impl Watches {
    /// Whether changes may be missing, although no event says so. A persistent watch gets an event
    /// after each reconnect.
    fn is_incomplete(&self, client: &Client) -> bool {
        matches!(self, Self::OneShot(watches) if watches.has_reconnected(client))
    }

    fn compare_all(&mut self, sync: &TreeSync, session: &Session, call: &Call<'_>) -> Result<()> {
        match self {
            Self::OneShot(watches) => watches.compare_all(sync, session, call),
            Self::Persistent(watch) => watch.compare_all(sync, session, call),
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

/// The number of nodes that are read at a time.
const WINDOW: usize = 1024;

/// The time between two comparisons of all nodes, for each node. This limits a large cache to 100
/// reads per second on average.
const CHECK_PER_NODE: Duration = Duration::from_millis(10);

/// The size in bytes from which data is not read again to find out whether it has changed.
const LARGE: i32 = 1024;
