//! Whether the node of a guard is still held: its session is valid, and it is not known to be gone.
//!
//! An operator may delete the node, or the servers may lose it in a restore. A guard finds out
//! without a thread, and without a request as long as nothing unusual happens:
//!
//! | when | how |
//! |---|---|
//! | after a reconnect | the IO thread sends an `exists` in the background |
//! | once somebody has waited for the loss | a watch, which every later question looks at |
//! | when a request finds the node gone | that request reports the [`Deletion`] |
//!
//! The watch is one on the node's children. An ephemeral node has none, so only its deletion fires
//! the watch, and a write to the node does not.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::read::Existence;
use crate::client::call::wait::Signal;
use crate::client::deletion::Deletion;
use crate::client::op;
use crate::client::rules::reread::{REREAD_INTERVAL, UNREADABLE_POLL_INTERVAL};
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::watch::ArmedWatch;
use crate::client::watch::queue::WatchQueue;
use crate::deadline::Deadline;
use crate::io::connect_hooks::ConnectHook;
use crate::io::handoff::waiters::{Waiters, sleep};
use crate::io::handoff::watch_events::WatchEvents;
use crate::io::session_lease::Loss;
use crate::proto::event::EventKind;

/// The node of a guard.
#[derive(Debug)]
pub(crate) struct HeldNode {
    pub(crate) session: Session,
    node: Arc<Node>,
    watcher: OnceLock<Watcher>,
    stop: OnceLock<Stop>,
}

/// What asks the holder to stop.
struct Stop {
    signal: Arc<dyn Signal + Send + Sync>,
    /// What the guard reports from then on, if it is no longer held.
    loss: Option<Loss>,
}

/// The part that the IO thread uses. It does not keep the client alive.
#[derive(Debug)]
struct Node {
    background: Background,
    path: String,
    czxid: i64,
    deletion: Arc<Deletion>,
    /// When to set the watch again. `None` while the request for it is under way.
    renew_at: Mutex<Option<Instant>>,
}

#[derive(Debug)]
struct Watcher {
    events: WatchQueue,
    armed: Mutex<Option<ArmedWatch>>,
}

impl HeldNode {
    /// `czxid` is the transaction that created the node.
    pub(crate) fn new(session: &Session, path: &str, czxid: i64) -> Self {
        let node = Arc::new(Node {
            background: Background::of(session),
            path: path.to_owned(),
            czxid,
            deletion: Arc::default(),
            renew_at: Mutex::new(Some(Instant::now())),
        });
        session.shared().connect_hooks.add(&node);
        Self { session: session.clone(), node, watcher: OnceLock::new(), stop: OnceLock::new() }
    }

    pub(crate) fn czxid(&self) -> i64 {
        self.node.czxid
    }

    pub(crate) fn deletion(&self) -> &Arc<Deletion> {
        &self.node.deletion
    }

    /// Returns why the node is no longer held. Does not wait.
    pub(crate) fn loss(&self) -> Option<Loss> {
        // The end of the session deletes the node too, and is the better explanation.
        let loss = self.session.loss().or_else(|| {
            let is_deleted = self.is_deleted();
            is_deleted.then(|| self.session.loss().unwrap_or(Loss::NodeDeleted))
        });
        loss.or_else(|| self.loss_by_stop())
    }

    /// Lets `signal` ask the holder to stop. The node stays held. Only the first signal counts.
    pub(crate) fn stop_at(&self, signal: Arc<dyn Signal + Send + Sync>) {
        self.stop.get_or_init(|| Stop { signal, loss: None });
    }

    /// Like [`stop_at`](Self::stop_at), but the guard also reports `loss` from then on.
    pub(crate) fn lose_at(&self, signal: Arc<dyn Signal + Send + Sync>, loss: Loss) {
        self.stop.get_or_init(|| Stop { signal, loss: Some(loss) });
    }

    /// Whether the node is lost, or its holder is asked to stop. Does not wait.
    pub(crate) fn should_stop(&self) -> bool {
        self.loss().is_some() || self.stop.get().is_some_and(|stop| stop.signal.is_set())
    }

    /// Waits up to `timeout` until the holder [should stop](Self::should_stop).
    pub(crate) fn wait_stop(&self, timeout: Duration) -> bool {
        let should_stop = || self.should_stop().then_some(());
        Self::wait(&[self], &[], Deadline::after(timeout), should_stop).is_some()
    }

    /// Returns the time until which the session is certainly valid, unless the node is lost.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.session.deadline().filter(|_| !self.is_deleted() && self.loss_by_stop().is_none())
    }

    /// Waits up to `timeout` for the loss.
    pub(crate) fn wait_lost(&self, timeout: Duration) -> Option<Loss> {
        Self::wait(&[self], &[], Deadline::after(timeout), || self.loss())
    }

    /// Watches the `nodes`, and waits until `ready` returns something. It is called again when one
    /// of them may be lost, and when one of the `lists` is woken. It has to ask for their loss.
    pub(crate) fn wait<T>(
        nodes: &[&Self],
        lists: &[&Waiters],
        until: Deadline,
        mut ready: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        // In a forked child, this is the end.
        if let Some(found) = ready() {
            return Some(found);
        }
        let own = nodes.iter().flat_map(|held| {
            [held.session.loss_waiters(), &held.deletion().waiters, held.watch().waiters()]
        });
        let stops = nodes.iter().filter_map(|held| Some(held.stop.get()?.signal.waiters()));
        let lists: Vec<_> = own.chain(stops).chain(lists.iter().copied()).collect();
        loop {
            let renew_at = |held: &&Self| held.node.renew_at.lock().unwrap_or_else(retry_time);
            let next = Deadline(nodes.iter().map(renew_at).min());
            let found = sleep(lists.iter().copied(), until.min(next).0, &mut ready);
            if found.is_some() || until.is_over() {
                return found;
            }
        }
    }

    /// Watches the node from now on. Does not wait.
    pub(crate) fn watch(&self) -> &WatchEvents {
        let new = || Watcher { events: WatchQueue::new(), armed: Mutex::default() };
        let watcher = self.watcher.get_or_init(new);
        self.renew_if_due(watcher);
        watcher.events.events()
    }

    fn loss_by_stop(&self) -> Option<Loss> {
        let stop = self.stop.get()?;
        stop.loss.filter(|_| stop.signal.is_set())
    }

    fn is_deleted(&self) -> bool {
        if let Some(watcher) = self.watcher.get().filter(|_| !self.deletion().is_known()) {
            // Under the lock, or another thread could miss the event that this one has taken.
            let armed = watcher.armed.lock();
            while let Some(event) = watcher.events.try_recv() {
                match event.kind {
                    EventKind::Deleted => self.deletion().report(),
                    // After a reconnect, another node with the same name looks like this.
                    _ => self.node.check(),
                }
            }
            drop(armed);
            self.renew_if_due(watcher);
        }
        self.deletion().is_known()
    }

    /// Sets the watch, and does so again from time to time: servers forget it without an event if
    /// the node is deleted while this client may not read it.
    fn renew_if_due(&self, watcher: &Watcher) {
        if self.node.renew_at.lock().take_if(|at| *at <= Instant::now()).is_none() {
            return;
        }
        let node = self.node.clone();
        let list = op::GetChildrenWithStat::new(node.path.clone());
        let list = list.watcher(watcher.events.watcher());
        *watcher.armed.lock() = self.node.background.watch(list, move |listed| {
            let renew_at = match listed {
                Ok((_, stat)) => {
                    if !Existence::Present(stat).may_be(node.czxid) {
                        node.deletion.report();
                    }
                    Instant::now() + REREAD_INTERVAL
                }
                Err(error) => {
                    if error.is_no_node() {
                        node.deletion.report()
                    } else {
                        node.check()
                    }
                    retry_time()
                }
            };
            *node.renew_at.lock() = Some(renew_at);
        });
    }
}

impl Node {
    /// Finds out in the background whether the node exists. This needs no permission.
    fn check(&self) {
        let (deletion, czxid) = (self.deletion.clone(), self.czxid);
        self.background.exists(self.path.clone(), move |_, found| {
            if found.is_ok_and(|found| !found.may_be(czxid)) {
                deletion.report();
            }
        });
    }
}

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stop").field("loss", &self.loss).finish_non_exhaustive()
    }
}

impl ConnectHook for Node {
    fn on_connected(&self) {
        self.check();
    }
}

/// When to try again if the watch could not be set.
fn retry_time() -> Instant {
    Instant::now() + UNREADABLE_POLL_INTERVAL
}
