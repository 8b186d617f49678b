//! Records that the node of a guard is gone.

use std::panic::RefUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use crate::io::handoff::waiters::Waiters;
use crate::io::monitor::monitored_hold::MonitoredHold;
use crate::io::session_lease::Loss;

/// A flag that is set once a guard's node is known to be deleted. The guard shares it with all code
/// that may discover the deletion, such as the guard's transactions.
#[derive(Debug, Default)]
pub(crate) struct DeletedFlag {
    is_known: AtomicBool,
    pub(crate) waiters: Waiters,
    hold: OnceLock<Weak<MonitoredHold>>,
}

impl DeletedFlag {
    pub(crate) fn report(&self) {
        self.is_known.store(true, Ordering::SeqCst);
        self.report_to_monitors();
        self.waiters.wake_all();
    }

    /// Reports the deletion to the monitors of `hold`, now or when it becomes known.
    pub(super) fn report_to(&self, hold: &Arc<MonitoredHold>) {
        let _ = self.hold.set(Arc::downgrade(hold));
        if self.is_known() {
            self.report_to_monitors();
        }
    }

    fn report_to_monitors(&self) {
        if let Some(hold) = self.hold.get().and_then(Weak::upgrade) {
            hold.lose(Loss::NodeDeleted);
        }
    }

    pub(crate) fn is_known(&self) -> bool {
        self.is_known.load(Ordering::SeqCst)
    }
}

/// No panic can leave a `DeletedFlag` half changed. Public types that contain it need this to be
/// unwind safe.
impl RefUnwindSafe for DeletedFlag {}
