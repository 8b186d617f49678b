//! A member's copy of the names of a node's children.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::client::call::Call;
use crate::client::op::{self, WatchMode};
use crate::client::rules::reread::{POLL_BACKOFF, Reread, WatchCoverage};
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::io::handoff::waiters::Waiters;
use crate::path;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::session::features::ServerFeature;

/// The children of one node, in one session. A missing node has none.
pub(super) struct Listing {
    pub(super) path: String,
    /// After an error, these are the last names that were known.
    pub(super) names: BTreeSet<String>,
    /// Why the last read has failed.
    pub(super) error: Option<Error>,
    wants_events: bool,
    watch: Option<ListingWatch>,
    /// `None` if a read is due in any case.
    reread: Option<Reread>,
    backoff: Duration,
}

enum ListingWatch {
    /// Its event calls for a new read.
    OneShot(Watch),
    /// Its events name the children that are created and deleted.
    Persistent(Watch),
}

/// What a [refresh](Listing::refresh) has done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Refresh {
    /// No read was due. Events may have changed the names.
    NotRead,
    Unchanged,
    /// The read has found other names, or an error has begun or ended.
    Changed,
}

impl Listing {
    /// Creates a listing that is read again after each change.
    pub(super) fn new(path: String) -> Self {
        Self {
            path,
            names: BTreeSet::new(),
            error: None,
            wants_events: false,
            watch: None,
            reread: None,
            backoff: Duration::ZERO,
        }
    }

    /// Creates a listing that applies the events of a persistent watch, if the servers have those.
    pub(super) fn with_events(path: String) -> Self {
        Self { wants_events: true, ..Self::new(path) }
    }

    /// Makes the next refresh read the names. Call this before a write that the names must show.
    pub(super) fn invalidate(&mut self) {
        self.reread = None;
    }

    /// Whether the last read has succeeded, and came after the last [`invalidate`](Self::invalidate).
    pub(super) fn is_valid(&self) -> bool {
        self.reread.is_some() && self.error.is_none()
    }

    /// Whether a refresh has something to do.
    pub(super) fn has_news(&self, session: &Session) -> bool {
        self.watch().is_some_and(Watch::has_news) || self.is_due(session)
    }

    pub(super) fn next_read(&self) -> Deadline {
        self.reread.map_or(Deadline::NEVER, |reread| reread.deadline())
    }

    pub(super) fn waiters(&self) -> Option<&Waiters> {
        self.watch().map(|watch| watch.events().waiters())
    }

    /// Applies the events, and reads the names if that is due. Right after a read, the names are
    /// exactly those of the reply. A [permanent](is_permanent) error is stored, not returned.
    pub(super) fn refresh(&mut self, session: &Session, call: &Call<'_>) -> Result<Refresh> {
        self.take_events();
        if !self.is_due(session) {
            return Ok(Refresh::NotRead);
        }
        self.invalidate();
        // This comes first, so that a reconnect right after the reply causes another read.
        let reread = session.scope().schedule_reread(WatchCoverage::ChangesUntilReconnect);
        let is_changed = match self.read(session, call) {
            Ok(names) => {
                self.reread = Some(reread);
                self.backoff = Duration::ZERO;
                let is_changed = self.error.take().is_some() || names != self.names;
                self.names = names;
                is_changed
            }
            Err(error) if is_permanent(&error) => {
                // No event reports a new ACL.
                self.backoff = POLL_BACKOFF.after(self.backoff);
                let poll =
                    WatchCoverage::Tree { interval: self.backoff, reports_reconnects: false };
                self.reread = Some(session.scope().schedule_reread(poll));
                self.error.replace(error).is_none()
            }
            Err(error) => return Err(error),
        };
        Ok(if is_changed { Refresh::Changed } else { Refresh::Unchanged })
    }

    fn watch(&self) -> Option<&Watch> {
        let (ListingWatch::OneShot(watch) | ListingWatch::Persistent(watch)) =
            self.watch.as_ref()?;
        Some(watch)
    }

    fn is_due(&self, session: &Session) -> bool {
        self.reread.is_none_or(|reread| session.scope().reread_reason(&reread, false).is_some())
    }

    fn take_events(&mut self) {
        if let Some(ListingWatch::Persistent(watch)) = &self.watch {
            // Some events may be older than the last read. They are all applied together, so the
            // names do not go back in time.
            for event in watch.try_iter() {
                let is_child = path::parent(&event.path) == Some(&self.path);
                let name = path::name(&event.path);
                match event.kind {
                    EventKind::Created if is_child => _ = self.names.insert(name.into()),
                    EventKind::Deleted if is_child => _ = self.names.remove(name),
                    EventKind::Resync => self.reread = None,
                    _ => {}
                }
            }
        }
        let has_ended = match &self.watch {
            Some(ListingWatch::OneShot(watch)) => watch.has_news(),
            Some(ListingWatch::Persistent(watch)) => watch.events().is_over(),
            None => false,
        };
        if has_ended {
            self.watch = None;
            self.invalidate();
        }
    }

    fn read(&mut self, session: &Session, call: &Call<'_>) -> Result<BTreeSet<String>> {
        let path = &*self.path;
        let may_add_watch = session.may_use_feature(ServerFeature::PersistentWatches);
        if self.wants_events && self.watch.is_none() && may_add_watch {
            let add = |watcher| op::AddWatch::with(path, WatchMode::Recursive, watcher);
            match call.watch(session, add) {
                Ok(((), watch)) => self.watch = Some(ListingWatch::Persistent(watch)),
                Err(error) if matches!(error.code(), Some(Code::Unimplemented | Code::NoAuth)) => {}
                Err(error) => return Err(error),
            }
        }
        if let Some(ListingWatch::Persistent(_)) = self.watch {
            return match call.read(session, op::GetChildren::new(path)) {
                Err(error) if error.is_no_node() => Ok(BTreeSet::new()),
                names => Ok(names?.iter().map(String::from).collect()),
            };
        }
        loop {
            match call.watch(session, |watcher| op::GetChildren::new(path).watcher(watcher)) {
                Ok((names, watch)) => {
                    self.watch = Some(ListingWatch::OneShot(watch));
                    return Ok(names.iter().map(String::from).collect());
                }
                Err(error) if error.is_no_node() => {}
                Err(error) => return Err(error),
            }
            let (found, watch) = call.watch_exists(session, path)?;
            if !found.exists() {
                self.watch = watch.map(ListingWatch::OneShot);
                return Ok(BTreeSet::new());
            }
        }
    }
}

/// Whether `error` lasts until somebody fixes its cause, while the member and its session go on.
pub(super) fn is_permanent(error: &Error) -> bool {
    let has_ended = error.is_terminal()
        || matches!(error, Error::SessionExpired { .. })
        || error.recipe() == Some(&RecipeError::Cancelled);
    !has_ended && !error.is_transient()
}
