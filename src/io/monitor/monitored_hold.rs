//! A lock that was reported as acquired. The first thread that notices its release or loss reports
//! the release or loss, exactly once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::io::monitor::dispatch::Dispatcher;
use crate::io::monitor::{Monitor, RecipeChange, RecipeEvent};
use crate::io::session_lease::{Loss, SessionLease};
use crate::io::weak_list::push_weak;

/// The fields that all [`RecipeEvent`]s of one lock wait or one guard share, and the dispatcher
/// that reports these events.
#[derive(Clone, Debug)]
pub(crate) struct Subject {
    pub(crate) dispatcher: Dispatcher,
    pub(crate) recipe: &'static str,
    pub(crate) path: Arc<str>,
    pub(crate) session_id: i64,
    pub(crate) fence: Option<i64>,
}

impl Subject {
    pub(crate) fn report(&self, change: RecipeChange, duration: Duration) {
        self.dispatcher.report(self.event_reporter(change, duration));
    }

    fn event_reporter(
        &self,
        change: RecipeChange,
        duration: Duration,
    ) -> impl Fn(&dyn Monitor, Option<&str>) + Send + 'static {
        let Self { recipe, session_id, fence, .. } = *self;
        let path = self.path.clone();
        move |monitor, client| {
            let path = &*path;
            let event = RecipeEvent { client, session_id, recipe, path, fence, change, duration };
            monitor.recipe(&event);
        }
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct MonitoredHold {
    pub(crate) subject: Subject,
    pub(crate) lease: Arc<SessionLease>,
    acquired_at: Instant,
    has_ended: AtomicBool,
}

impl MonitoredHold {
    /// Marks the hold as ended, and returns its duration. Returns `None` if it had already
    /// ended, so that only one caller reports the end.
    pub(crate) fn end(&self) -> Option<Duration> {
        if self.has_ended.swap(true, Ordering::AcqRel) {
            return None;
        }
        Some(self.acquired_at.elapsed())
    }

    /// Reports the loss on the monitor thread, because the caller may hold a mutex.
    pub(crate) fn lose(&self, loss: Loss) {
        if let Some(held) = self.end() {
            // If the session is lost too, report that loss: it also deletes the node, so it is the
            // better explanation.
            let change = RecipeChange::Lost(self.lease.loss().unwrap_or(loss));
            self.subject.dispatcher.forward(self.subject.event_reporter(change, held));
        }
    }
}

/// The holds that end with the current lease.
#[derive(Debug, Default)]
pub(crate) struct MonitoredHolds(Mutex<Vec<Weak<MonitoredHold>>>);

impl MonitoredHolds {
    pub(crate) fn begin(&self, subject: Subject, lease: Arc<SessionLease>) -> Arc<MonitoredHold> {
        let acquired_at = Instant::now();
        let has_ended = AtomicBool::new(false);
        let hold = Arc::new(MonitoredHold { subject, lease, acquired_at, has_ended });
        push_weak(&mut self.0.lock(), Arc::downgrade(&hold));
        // The lease may have ended before the hold was in the list.
        if let Some(loss) = hold.lease.loss() {
            hold.lose(loss);
        }
        hold
    }

    /// Called by the IO thread after it has ended the lease, and before it begins the next lease.
    pub(crate) fn lose_all(&self, loss: Loss) {
        let list = std::mem::take(&mut *self.0.lock());
        list.iter().filter_map(Weak::upgrade).for_each(|hold| hold.lose(loss));
    }
}
