//! How recipes report to the [monitors](crate::Monitor) that a lock is awaited, held and released.
//!
//! A [`WaitReport`] lives as long as the wait, and makes a [`HoldReport`] for each guard. Both
//! report their end when they are dropped. Without a monitor both are empty.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::Call;
use crate::client::deleted_flag::DeletedFlag;
use crate::client::session::Session;
use crate::error::{Error, RecipeError, Result};
use crate::io::monitor::RecipeChange;
use crate::io::monitor::monitored_hold::{MonitoredHold, Subject};
use crate::io::session_lease::Loss;

/// The wait for a lock, a semaphore's leases or a leadership.
#[derive(Debug)]
pub(crate) struct WaitReport {
    wait: Option<(Subject, Instant)>,
    has_acquired: bool,
}

impl WaitReport {
    /// `recipe` is one of the names in [`RecipeEvent::recipe`](crate::RecipeEvent::recipe).
    pub(crate) fn begin(
        client: &Client,
        recipe: &'static str,
        path: &str,
        call: &Call<'_>,
    ) -> Self {
        let wait = client.shared().monitor.clone().map(|dispatcher| {
            let subject =
                Subject { dispatcher, recipe, path: path.into(), session_id: 0, fence: None };
            (subject, call.begin_lock_wait())
        });
        Self { wait, has_acquired: false }
    }

    /// Reports that a guard has acquired the lock. `deletion` is the flag of the guard's node.
    pub(crate) fn acquired(
        &mut self,
        session: &Session,
        fence: i64,
        deletion: &DeletedFlag,
    ) -> HoldReport {
        self.has_acquired = true;
        HoldReport(self.wait.as_ref().map(|(subject, since)| {
            let subject =
                Subject { session_id: session.id(), fence: Some(fence), ..subject.clone() };
            subject.report(RecipeChange::Acquired, since.elapsed());
            let hold = session.shared().monitored_holds.begin(subject, session.lease().clone());
            deletion.report_to(&hold);
            hold
        }))
    }
}

impl Drop for WaitReport {
    fn drop(&mut self) {
        if self.has_acquired {
            return;
        }
        if let Some((subject, since)) = &mut self.wait {
            subject.session_id = subject.dispatcher.label.session_id();
            subject.report(RecipeChange::NotAcquired, since.elapsed());
        }
    }
}

/// Reports how long a guard has held its lock, and how that ended.
#[derive(Debug, Default)]
pub(crate) struct HoldReport(Option<Arc<MonitoredHold>>);

impl HoldReport {
    /// Reports the hold as lost, unless its end was reported before.
    pub(crate) fn lose(&self, loss: Loss) {
        if let Some(hold) = &self.0 {
            hold.lose(loss);
        }
    }

    /// Reports that work under the hold has failed after `duration`. The hold goes on.
    pub(crate) fn fail(&self, duration: Duration) {
        if let Some(hold) = &self.0 {
            hold.subject.report(RecipeChange::Failed, duration);
        }
    }

    /// Ends the hold now, and runs `release`. If `release` fails because the node or the session
    /// was already gone, reports the hold as lost.
    pub(crate) fn release(&self, release: impl FnOnce() -> Result<()>) -> Result<()> {
        let ended = self.0.as_ref().and_then(|it| Some((it, it.end()?, it.lease.loss())));
        let released = release();
        if let Some((hold, held, loss)) = ended {
            let loss = loss.or(match released {
                Err(Error::Recipe { why: RecipeError::NotHeld, .. }) => Some(Loss::NodeDeleted),
                Err(Error::SessionExpired { .. }) => Some(Loss::Expired),
                _ => None,
            });
            hold.subject.report(loss.map_or(RecipeChange::Released, RecipeChange::Lost), held);
        }
        released
    }
}

impl Drop for HoldReport {
    fn drop(&mut self) {
        let _ = self.release(|| Ok(()));
    }
}

/// No panic can leave a `HoldReport` half changed. Public types that contain it need this to be
/// unwind safe.
impl UnwindSafe for HoldReport {}
impl RefUnwindSafe for HoldReport {}
