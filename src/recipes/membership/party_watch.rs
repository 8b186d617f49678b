//! Whether a party has changed since its items were divided.
//!
//! A watch alone is not enough: if the party changes while this client may not read it, servers
//! forget the watch without an event. So each question also starts a comparison in the background,
//! at most once in [`REREAD_INTERVAL`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::client::call::wait::Signal;
use crate::client::op;
use crate::client::rules::reread::REREAD_INTERVAL;
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::io::handoff::waiters::Waiters;
use crate::proto::child_names::ChildNames;

/// Is set once the party has changed.
pub(crate) struct PartyWatch {
    background: Background,
    listed: Arc<Listed>,
    check_at: Mutex<Instant>,
}

struct Listed {
    /// Sorted.
    members: ChildNames,
    /// Its event is left inside.
    watch: Watch,
    is_outdated: AtomicBool,
}

impl PartyWatch {
    /// `watch` was set by the request that listed the `members`.
    pub(crate) fn new(session: &Session, mut members: ChildNames, watch: Watch) -> Self {
        members.sort();
        Self {
            background: Background::of(session),
            listed: Arc::new(Listed { members, watch, is_outdated: AtomicBool::new(false) }),
            check_at: Mutex::new(Instant::now() + REREAD_INTERVAL),
        }
    }

    /// Returns when a waiting thread has to ask again although it was not woken.
    pub(crate) fn check_at(&self) -> Deadline {
        Deadline(Some(*self.check_at.lock()))
    }

    fn take_due_check(&self) -> bool {
        let (mut check_at, now) = (self.check_at.lock(), Instant::now());
        let is_due = *check_at <= now;
        if is_due {
            *check_at = now + REREAD_INTERVAL;
        }
        is_due
    }

    fn check(&self) {
        let listed = Arc::downgrade(&self.listed);
        self.background.read(op::GetChildren::new(self.listed.watch.path()), move |_, members| {
            let Some(listed) = listed.upgrade() else { return };
            let is_outdated = match members {
                Ok(mut members) => {
                    members.sort();
                    members != listed.members
                }
                Err(error) => error.is_no_node(),
            };
            if is_outdated {
                listed.is_outdated.store(true, Ordering::SeqCst);
                listed.watch.waiters().wake_all();
            }
        });
    }
}

impl Signal for PartyWatch {
    fn is_set(&self) -> bool {
        let is_set = self.listed.watch.is_set() || self.listed.is_outdated.load(Ordering::SeqCst);
        if self.take_due_check() && !is_set {
            self.check();
        }
        is_set
    }

    fn waiters(&self) -> &Waiters {
        self.listed.watch.waiters()
    }
}
