//! Notices that the record of a held lease is missing or names another holder, as after an operator
//! has freed the lease.
//!
//! A renewal replaces the record in one transaction, so it is neither. The fencing token is not
//! compared, or each renewal would end the holder's older guards. The watch begins with the first
//! poll or heartbeat, so a lease that is held only briefly costs no request.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use crate::client::rules::reread::{Reread, WatchCoverage};
use crate::error::Result;
use crate::io::guard_hooks::GuardHook;
use crate::io::handoff::event::Event;
use crate::recipes::lease::Lease;
use crate::recipes::lease::record::LeaseRecord;
use crate::recipes::watch::callback::CallbackWatch;
use crate::recipes::watch::follow::{LastRead, Node};
use crate::recipes::watch::snapshot::{Data, NodeData};
use crate::suspension::Expiry;

pub(super) struct RecordWatch {
    node: Node,
    identifier: String,
    end: Expiry,
    /// Has the session that wrote the record. The server of a later session may lag behind that
    /// write, so a read there needs a `sync`.
    acquisition: Reread,
    has_begun: AtomicBool,
    watch: OnceLock<Arc<CallbackWatch<Data>>>,
    is_lost: AtomicBool,
}

impl RecordWatch {
    pub(super) fn new(lease: &Lease, end: Expiry) -> Arc<Self> {
        let client = &lease.queue.target.client;
        let record_watch = Arc::new(Self {
            node: Node {
                client: client.non_owning(),
                path: lease.record_path().into(),
                is_required: false,
                confirms_absence: false,
            },
            identifier: lease.identifier.clone(),
            end,
            acquisition: client.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect),
            has_begun: AtomicBool::new(false),
            watch: OnceLock::new(),
            is_lost: AtomicBool::new(false),
        });
        let hooks = &client.shared().guard_hooks;
        hooks.add(&record_watch);
        hooks.note_acquired();
        record_watch
    }

    /// Returns whether the lease is known to be lost, and watches the record from now on.
    pub(super) fn poll_loss(self: &Arc<Self>) -> bool {
        self.begin();
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Lets the event thread start the watch, so that no read is handled before `watch` is set.
    fn begin(self: &Arc<Self>) {
        let shared = self.node.client.shared();
        if self.has_begun.swap(true, Ordering::Relaxed) || shared.is_forked() {
            return;
        }
        let weak = Arc::downgrade(self);
        let start = move || weak.upgrade().iter().for_each(Self::start);
        // This and the start fail only if the client has ended, which the lease outlasts.
        let _ = shared.events.send(Event::FireShared(Box::new(start)));
    }

    fn start(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        let on_read = Box::new(move |read: Result<Option<NodeData>>| {
            // A failed read shows nothing about the record.
            if let (Some(record_watch), Ok(record)) = (weak.upgrade(), read) {
                record_watch.check(record);
            }
        });
        let last = LastRead { reread: Some(self.acquisition), ..LastRead::default() };
        let node = self.node.clone();
        if let Ok(watch) = CallbackWatch::start(node, last, false, Arc::default(), on_read) {
            self.watch.get_or_init(|| watch);
        }
    }

    /// Stops watching once the lease is over, so that a guard that is kept causes no further reads.
    fn check(&self, record: Option<NodeData>) {
        let record = record.and_then(|node| LeaseRecord::decode(&node.data).ok());
        if self.has_run_out() || record.is_none_or(|record| record.holder != self.identifier) {
            self.is_lost.store(true, Ordering::Relaxed);
            self.stop();
        }
    }

    fn has_run_out(&self) -> bool {
        Instant::now() >= self.end.instant()
    }

    fn stop(&self) {
        drop(self.watch.get().and_then(|watch| watch.stop()));
    }
}

impl GuardHook for RecordWatch {
    /// The watch itself reads again after a reconnect.
    fn on_connected(&self) {}

    fn needs_watch(&self) -> bool {
        !self.has_begun.load(Ordering::Relaxed) && !self.has_run_out()
    }

    /// The event thread sends the request, so no other guard waits for its reply.
    fn watch(self: Arc<Self>) -> bool {
        self.begin();
        false
    }
}

impl Drop for RecordWatch {
    fn drop(&mut self) {
        // In a forked child, the watch and its lock belong to the parent.
        if !self.node.client.shared().is_forked() {
            self.stop();
        }
    }
}

impl fmt::Debug for RecordWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordWatch").field("is_lost", &self.is_lost).finish_non_exhaustive()
    }
}
