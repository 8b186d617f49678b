//! Finds out that the node of a guard is gone, without a thread.
//!
//! | when | how |
//! |---|---|
//! | after a reconnect | the IO thread sends an `exists` in the background |
//! | from the first heartbeat, poll or wait, or since the guard's contender was next in line | a watch, whose events each poll takes |
//! | when a request finds the node gone | that request reports the [`DeletedFlag`] |
//!
//! The watch is on the node's children. An ephemeral node has none, so only its deletion fires the
//! watch, and a write to the node does not.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::client::background::Background;
use crate::client::deleted_flag::DeletedFlag;
use crate::client::op;
use crate::client::rules::existence::Existence;
use crate::client::rules::reread::{Reread, WatchCoverage};
use crate::client::session::Session;
use crate::client::watch::ArmedWatch;
use crate::client::watch::watch_queue::WatchQueue;
use crate::deadline::Deadline;
use crate::io::guard_hooks::{GuardHook, GuardHooks};
use crate::io::handoff::watch_events::WatchEvents;
use crate::proto::event::EventKind;
use crate::recipes::common::release::Release;

/// No method waits for a reply. A probe must not keep the client alive, because the IO thread uses
/// it.
#[derive(Debug)]
pub(super) struct NodeProbe {
    pub(super) background: Background,
    pub(super) path: String,
    pub(super) czxid: i64,
    pub(super) deletion: Arc<DeletedFlag>,
    pub(super) release: Release,
    watch: OnceLock<DeletionWatch>,
    watch_renewal: Mutex<WatchRenewal>,
    /// Whether the watch is to be set behind the next heartbeat.
    needs_watch: AtomicBool,
}

/// When the watch is set again.
#[derive(Clone, Copy, Debug)]
enum WatchRenewal {
    /// The watch was never set, so it is due at once.
    Due,
    /// The request that sets the watch has no reply yet.
    InFlight,
    Scheduled(Reread),
    /// The recipe follows the node itself, and reports the deletion.
    Never,
}

#[derive(Debug)]
struct DeletionWatch {
    events: WatchQueue,
    server_watch: Mutex<Option<ArmedWatch>>,
}

impl NodeProbe {
    pub(super) fn start(session: &Session, path: &str, czxid: i64) -> Arc<Self> {
        let probe = Arc::new(Self {
            background: Background::of(session),
            path: path.to_owned(),
            czxid,
            deletion: Arc::default(),
            release: Release::default(),
            watch: OnceLock::new(),
            watch_renewal: Mutex::new(WatchRenewal::Due),
            needs_watch: AtomicBool::new(false),
        });
        probe.hooks().add(&probe);
        probe
    }

    fn hooks(&self) -> &GuardHooks {
        &self.background.scope().shared.guard_hooks
    }

    pub(super) fn watch_from_next_heartbeat(&self) {
        self.needs_watch.store(true, Ordering::Relaxed);
        self.hooks().note_acquired();
    }

    pub(super) fn leave_watch_to_recipe(&self) {
        *self.watch_renewal.lock() = WatchRenewal::Never;
        self.deletion_watch();
    }

    pub(super) fn is_watched(&self) -> bool {
        self.watch.get().is_some()
    }

    /// Watches the node from now on.
    pub(super) fn watch_now(self: &Arc<Self>) -> &WatchEvents {
        if self.begin_renewal_if_due() {
            self.set_watch(|_| {});
        }
        self.deletion_watch().events.events()
    }

    /// Whether a server has confirmed the watch on the connection with this number.
    pub(super) fn is_watched_on(&self, connection: u64) -> bool {
        match *self.watch_renewal.lock() {
            WatchRenewal::Scheduled(reread) => reread.reports_deletion_on(connection),
            WatchRenewal::Due | WatchRenewal::InFlight | WatchRenewal::Never => false,
        }
    }

    /// Takes the events of the watch, if there is one, and sets the watch again if that is due.
    pub(super) fn refresh(self: &Arc<Self>) {
        let Some(watch) = self.watch.get() else { return };
        if self.deletion.is_known() {
            return;
        }
        // Hold the lock, or another thread could miss the event that this thread has taken.
        let server_watch = watch.server_watch.lock();
        while let Some(event) = watch.events.try_recv() {
            match event.kind {
                EventKind::Deleted => self.deletion.report(),
                // After a reconnect, any other event may come from a new node with the same name.
                _ => self.check_exists(),
            }
        }
        drop(server_watch);
        if !self.deletion.is_known() {
            self.watch_now();
        }
    }

    /// Returns when a waiting thread has to poll again.
    pub(super) fn next_renewal(&self) -> Deadline {
        match *self.watch_renewal.lock() {
            WatchRenewal::Scheduled(reread) => reread.deadline(),
            WatchRenewal::Never => Deadline::NEVER,
            // The request that sets the watch may fail, and its reply wakes no thread. So poll
            // again after a while.
            WatchRenewal::Due | WatchRenewal::InFlight => {
                self.background.scope().schedule_reread(WatchCoverage::NoEvents).deadline()
            }
        }
    }

    fn deletion_watch(&self) -> &DeletionWatch {
        let new = || DeletionWatch { events: WatchQueue::new(), server_watch: Mutex::default() };
        self.watch.get_or_init(new)
    }

    /// Returns whether the request was sent. If so, `then` runs after its reply.
    fn set_watch(self: &Arc<Self>, then: fn(&GuardHooks)) -> bool {
        let watch = self.deletion_watch();
        let probe = self.clone();
        let list = op::GetChildrenWithStat::new(self.path.clone()).watcher(watch.events.watcher());
        let armed = self.background.watch(list, move |listed| {
            let scope = probe.background.scope();
            let coverage =
                if listed.is_ok() { WatchCoverage::Deletion } else { WatchCoverage::NoEvents };
            *probe.watch_renewal.lock() = WatchRenewal::Scheduled(scope.schedule_reread(coverage));
            match listed {
                Ok((_, stat)) if Existence::Present(stat).may_have_czxid(probe.czxid) => {}
                Ok(_) => probe.deletion.report(),
                Err(error) if error.is_no_node() => probe.deletion.report(),
                Err(error) => {
                    if scope.is_retryable(&error) {
                        probe.watch_from_next_heartbeat();
                    }
                    probe.check_exists();
                }
            }
            then(probe.hooks());
        });
        let is_sent = armed.is_some();
        // The node goes with its guard, which fires the watch. A request to remove the watch would
        // be wasted, and a server before 3.5 would close the connection.
        *watch.server_watch.lock() = armed.map(ArmedWatch::staying_on_server);
        is_sent
    }

    /// Finds out in the background whether the node exists. This needs no permission.
    fn check_exists(&self) {
        let deletion = self.deletion.clone();
        let czxid = self.czxid;
        self.background.exists(self.path.clone(), move |_, found| {
            if found.is_ok_and(|found| !found.may_have_czxid(czxid)) {
                deletion.report();
            }
        });
    }

    /// If the watch is due to be set, marks its request as in flight and returns true. The caller
    /// must then send that request.
    fn begin_renewal_if_due(&self) -> bool {
        self.begin_renewal(|reread| self.background.scope().reread_reason(reread, false).is_some())
    }

    fn begin_renewal(&self, is_due: impl FnOnce(&Reread) -> bool) -> bool {
        let mut renewal = self.watch_renewal.lock();
        let is_due = match &*renewal {
            WatchRenewal::Due => true,
            WatchRenewal::InFlight | WatchRenewal::Never => false,
            WatchRenewal::Scheduled(reread) => is_due(reread),
        };
        if is_due {
            *renewal = WatchRenewal::InFlight;
            self.needs_watch.store(false, Ordering::Relaxed);
        }
        is_due
    }
}

impl GuardHook for NodeProbe {
    fn on_connected(&self) {
        if !matches!(*self.watch_renewal.lock(), WatchRenewal::Never) {
            self.check_exists();
        }
    }

    fn needs_watch(&self) -> bool {
        self.needs_watch.load(Ordering::Relaxed)
    }

    fn watch(self: Arc<Self>) -> bool {
        self.begin_renewal(|_| self.needs_watch()) && self.set_watch(GuardHooks::watch_next)
    }
}
