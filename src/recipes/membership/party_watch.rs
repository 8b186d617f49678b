//! Whether a party has changed since its items were divided.
//!
//! A watch alone misses some changes; see [`reread`](crate::client::rules::reread). So a
//! [refresh](Signal::refresh) lists the members again in the background whenever that is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::client::background::Background;
use crate::client::call::wait::Signal;
use crate::client::op;
use crate::client::rules::reread::{Reread, WatchCoverage};
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::io::handoff::waiters::Waiters;
use crate::proto::child_names::ChildNames;

/// A signal that is set once the party has changed.
pub(crate) struct PartyWatch {
    background: Background,
    list: Arc<MemberList>,
    reread: Mutex<Reread>,
}

/// The members among whom the items were divided.
struct MemberList {
    /// The names of their nodes, sorted.
    names: ChildNames,
    /// The watch on the party's children. Its event is never consumed, so the signal stays set.
    watch: Watch,
    /// Whether a later listing has differed from `names`.
    is_outdated: AtomicBool,
}

impl PartyWatch {
    /// `watch` was set by the request that listed the `names`.
    pub(crate) fn new(session: &Session, mut names: ChildNames, watch: Watch) -> Self {
        names.sort();
        Self {
            background: Background::of(session),
            list: Arc::new(MemberList { names, watch, is_outdated: AtomicBool::new(false) }),
            reread: Mutex::new(
                session.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect),
            ),
        }
    }

    /// Returns when the next refresh is due.
    pub(crate) fn next_refresh(&self) -> Deadline {
        self.reread.lock().deadline()
    }

    /// Lists the members in the background, and sets the signal if they have changed.
    fn compare_members(&self) {
        let list = Arc::downgrade(&self.list);
        self.background.read(op::GetChildren::new(self.list.watch.path()), move |_, names| {
            let Some(list) = list.upgrade() else { return };
            let is_outdated = match names {
                Ok(mut names) => {
                    names.sort();
                    names != list.names
                }
                Err(error) => error.is_no_node(),
            };
            if is_outdated {
                list.is_outdated.store(true, Ordering::SeqCst);
                list.watch.waiters().wake_all();
            }
        });
    }
}

impl Signal for PartyWatch {
    fn is_set(&self) -> bool {
        self.list.watch.is_set() || self.list.is_outdated.load(Ordering::SeqCst)
    }

    fn refresh(&self) -> Deadline {
        let scope = self.background.scope();
        let mut reread = self.reread.lock();
        // An event sets the signal, and needs no read.
        if scope.reread_reason(&reread, false).is_some() {
            *reread = scope.schedule_reread(WatchCoverage::ChangesUntilReconnect);
            if !self.is_set() {
                self.compare_members();
            }
        }
        reread.deadline()
    }

    fn waiters(&self) -> &Waiters {
        self.list.watch.waiters()
    }
}
