//! The threads that run the caller's work, one for each item that the member owns.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};

use crate::backoff::{Backoff, jittered};
use crate::client::deleted_flag::DeletedFlag;
use crate::client::session::Session;
use crate::error::Result;
use crate::io::job_counters::GaugeEntry;
use crate::logging::client_log;
use crate::path;
use crate::recipes::common::stop::StopRequest;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::common::worker::{Worker, WorkerContext};
use crate::recipes::lock::guard::Hold;
use crate::recipes::membership::shards::layout::NodeName;
use crate::recipes::membership::shards::settings::Status;

pub(super) type WorkFn =
    dyn Fn(&str, &Hold) -> Result<(), Box<dyn StdError + Send + Sync>> + Send + Sync;

/// The threads of one member. They outlast a session, so that the member does not claim an item
/// again while its earlier work on that item is still running.
pub(super) struct ItemThreads {
    work: Arc<WorkFn>,
    pub(super) status: Arc<Waitable<Status>>,
    by_item: BTreeMap<String, ItemThread>,
}

/// Dropping it asks the work to stop.
pub(super) struct ItemThread {
    /// The name of the claim.
    pub(super) node: String,
    session: Session,
    deletion: Arc<DeletedFlag>,
    stop: Arc<StopRequest>,
    stopping_since: Option<Instant>,
    _worker: Worker,
}

/// A thread that waits for its item. Dropping it ends the thread.
///
/// A claim makes the item's owner stop. So the member starts the thread first, and claims only the
/// items for which it has one.
pub(super) struct IdleThread {
    run: Sender<ItemRun>,
    worker: Worker,
}

impl ItemThreads {
    pub(super) fn new(work: Arc<WorkFn>, status: Arc<Waitable<Status>>) -> Self {
        Self { work, status, by_item: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_item.is_empty()
    }

    pub(super) fn has(&self, item: &str) -> bool {
        self.by_item.contains_key(item)
    }

    pub(super) fn uses(&self, claim: NodeName<'_>) -> bool {
        self.by_item.get(claim.subject).is_some_and(|thread| thread.node == claim.node)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&String, &mut ItemThread)> {
        self.by_item.iter_mut()
    }

    /// Returns the item whose work has been asked to stop for the longest time, and since when.
    pub(super) fn slowest_to_stop(&self) -> Option<(Instant, &String)> {
        self.by_item.iter().filter_map(|(item, it)| Some((it.stopping_since?, item))).min()
    }

    /// Whether [`remove_ended`](Self::remove_ended) has something to do.
    pub(super) fn has_ended_thread(&self) -> bool {
        self.status.lock().working.len() < self.by_item.len()
    }

    /// Forgets the threads that have ended, and returns the names of their claims.
    pub(super) fn remove_ended(&mut self) -> Vec<String> {
        let working = &self.status.lock().working;
        let ended = self.by_item.extract_if(.., |item, _| !working.contains(item));
        ended.map(|(_, thread)| thread.node.clone()).collect()
    }

    /// Starts the work on `item`. The thread drops `hold` when the work has ended, which deletes the
    /// claim.
    pub(super) fn start(&mut self, item: String, hold: Hold, idle: IdleThread) {
        let node = hold.own_node().name().to_owned();
        let session = hold.session().clone();
        let deletion = hold.held_node().deletion().clone();
        let stop = Arc::<StopRequest>::default();
        hold.held_node().set_stop_signal(stop.clone());

        let mark = WorkingMark::new(item.clone(), &self.status);
        let _owned = session.shared().shards.count_move();
        let run = ItemRun { work: self.work.clone(), hold, _owned, mark };
        // This cannot fail, because the thread waits for as long as the sender exists.
        let _ = idle.run.send(run);
        let _worker = idle.worker;
        let thread = ItemThread { node, session, deletion, stop, stopping_since: None, _worker };
        self.by_item.insert(item, thread);
    }
}

impl IdleThread {
    pub(super) fn start(session: &Session) -> Result<Self> {
        let (run, receiver) = bounded::<ItemRun>(1);
        let worker = Worker::start("zk-shard", session, move |worker| {
            if let Ok(run) = receiver.recv() {
                run.run(worker);
            }
            Ok(())
        })?;
        Ok(Self { run, worker })
    }
}

impl ItemThread {
    /// Whether the work has been asked to stop.
    pub(super) fn is_stopping(&self) -> bool {
        self.stopping_since.is_some()
    }

    pub(super) fn is_session_lost(&self) -> bool {
        !self.session.is_sure()
    }

    pub(super) fn stop(&mut self) {
        if self.stopping_since.is_none() {
            self.stopping_since = Some(Instant::now());
            self.stop.request();
        }
    }

    pub(super) fn report_deletion(&mut self) {
        if !self.deletion.is_known() {
            self.deletion.report();
        }
        self.stop();
    }
}

impl Drop for ItemThread {
    fn drop(&mut self) {
        self.stop();
    }
}

/// What an item's thread owns. The mark is dropped last, so that a member which has been closed
/// holds nothing of the caller's any more.
struct ItemRun {
    work: Arc<WorkFn>,
    hold: Hold,
    _owned: GaugeEntry,
    mark: WorkingMark,
}

impl ItemRun {
    fn run(self, worker: &WorkerContext) {
        // The session stays open until the claim is released, even if the caller drops its last handle.
        let client = self.hold.session().downgrade().upgrade();
        CURRENT_MEMBER.set(Arc::as_ptr(&self.mark.status).addr());
        self.call_until_stopped(worker);
        drop(self.hold);
        drop(self.work);
        drop(client);
    }

    fn call_until_stopped(&self, worker: &WorkerContext) {
        let Self { work, hold, mark, .. } = self;
        let label = hold.session().label();
        let fleet = path::parent(hold.path()).and_then(path::parent).unwrap_or_default();
        let item = &*mark.item;
        let mut backoff = Duration::ZERO;
        let mut last_reason = None;
        while !hold.should_stop() {
            let started = Instant::now();
            // The error is the caller's type, whose `Display` may panic too.
            let result = worker.run_user_code(|| work(item, hold).map_err(|it| it.to_string()));
            let reason = match result {
                Ok(Ok(())) if hold.should_stop() => return,
                Ok(Err(error)) if hold.should_stop() => {
                    client_log!(Debug, label, "{fleet}: the work on {item} stopped with: {error}");
                    return;
                }
                Ok(Ok(())) => "it returned before it was asked to stop".to_owned(),
                Ok(Err(error)) => error,
                Err(_) => "it panicked".to_owned(),
            };
            hold.session().shared().shards.count_failure();
            hold.report_failed_attempt(started.elapsed());
            if started.elapsed() >= WORK_BACKOFF.max {
                backoff = Duration::ZERO;
                last_reason = None;
            }
            if last_reason.as_ref() != Some(&reason) {
                client_log!(Warn, label, "{fleet}: the work on {item} failed: {reason}");
            }
            last_reason = Some(reason);
            backoff = WORK_BACKOFF.after(backoff);
            hold.wait_stop(jittered(backoff, fastrand::f64()));
        }
    }
}

/// Keeps an item in [`Status::working`].
struct WorkingMark {
    item: String,
    status: Arc<Waitable<Status>>,
}

impl WorkingMark {
    fn new(item: String, status: &Arc<Waitable<Status>>) -> Self {
        status.lock().working.insert(item.clone());
        Self { item, status: status.clone() }
    }
}

impl Drop for WorkingMark {
    fn drop(&mut self) {
        self.status.change(|status| status.working.remove(&self.item));
    }
}

/// Whether the calling thread works on an item of the member that has this `status`.
pub(super) fn is_item_thread_of(status: &Arc<Waitable<Status>>) -> bool {
    CURRENT_MEMBER.get() == Arc::as_ptr(status).addr()
}

thread_local! {
    /// The address of the status of the member for which this thread works, or 0.
    static CURRENT_MEMBER: Cell<usize> = const { Cell::new(0) };
}

const WORK_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(30));
