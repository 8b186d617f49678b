//! The requests that bring a [view](super::view) up to date.
//!
//! | items that were put since the last call | where their names come from |
//! |---|---|
//! | none | nowhere: the stat of the queue's node shows that |
//! | all with the usual priority | their numbers, and a read of each |
//! | others | a list, and from then on a persistent watch |

use crate::client::Client;
use crate::client::call::read::Existence;
use crate::client::op::{self, WatchMode};
use crate::client::rules::retry::Repeat;
use crate::error::{Error, Result};
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::queue::front::{Front, State, Wanted, none_if_missing};
use crate::session::features::ServerFeature;

impl Front<'_> {
    /// Lists the items, and the holds. One round trip, and one more to set a watch.
    pub(super) fn list(&mut self) -> Result<()> {
        if self.view.is_watch_cheap() && self.view.is_from(self.connection()) {
            self.watch_names()?;
        }
        let (client, call, holds) = (self.client, self.call, self.holds);
        let list = || op::GetChildrenWithStat::new(&*self.items.target.path);
        let connection = self.connection();
        let (held, listed) = self.synced(client, || match holds {
            None => Ok((None, none_if_missing(call.read(client, list()))?)),
            Some(holds) => call.repeat(client, Repeat::Read, |client| {
                // In this order: an item that is consumed in between is in neither list.
                let held = call.submit(client, op::GetChildren::new(&*holds.path))?;
                let listed = call.submit(client, list())?;
                Ok((none_if_missing(call.wait(held))?, none_if_missing(call.wait(listed))?))
            }),
        })?;
        self.fill(listed.unwrap_or_default(), connection);
        self.note_held(held, true)
    }

    /// Replaces the view with a list that was asked for on `connection`.
    pub(super) fn fill(&mut self, (names, stat): (ChildNames, Stat), connection: u64) {
        self.view.fill(self.items.kind, &names, stat, connection);
        self.state = State::Listed;
    }

    /// Records a list of the holds; `None` if their parent is missing. Unless it `replaces` the
    /// earlier ones, the call goes on passing over the items that it has seen held. Otherwise it
    /// would have to read each of them, while others hold the next.
    pub(super) fn note_held(&mut self, held: Option<ChildNames>, replaces: bool) -> Result<()> {
        let Some(holds) = self.holds else { return Ok(()) };
        if replaces {
            self.view.held.clear();
        }
        match held {
            Some(held) => self.view.held.extend(held.iter().map(str::to_owned)),
            // Otherwise each hold of a batch would fail, and be repeated by itself.
            None if self.wanted(Wanted::Ready).nth(1).is_some() => {
                holds.ensure(self.call, &holds.path)?;
            }
            None => {}
        }
        Ok(())
    }

    /// Sets the watch that reports the names of new items, if that is of use and the servers have
    /// persistent watches. Returns whether the view has such a watch.
    pub(super) fn watch_names(&mut self) -> Result<bool> {
        let (client, call, target) = (self.client, self.call, &self.items.target);
        let is_due = self.view.watch().is_none() && self.view.may_watch();
        let Some(last) = self.view.entries.last().filter(|_| is_due) else {
            return Ok(self.view.watch().is_some());
        };
        // It would not report items that this client may not read.
        if !call.session(client)?.knows(ServerFeature::PersistentWatches)
            || call.exists(client, &target.below(&last.name))? == Existence::Hidden
        {
            return Ok(false);
        }
        let add = |watcher| op::AddWatch::with(&*target.path, WatchMode::Recursive, watcher);
        match call.watch(client, add) {
            Ok(((), watch)) => self.view.set_watch(watch),
            Err(error) if matches!(error.code(), Some(Code::Unimplemented | Code::NoAuth)) => {}
            Err(error) => return Err(error),
        }
        Ok(self.view.watch().is_some())
    }

    /// Calls `read`, behind a `sync` if one is due.
    pub(super) fn synced<T>(&mut self, client: &Client, read: impl Fn() -> Result<T>) -> Result<T> {
        let connection = Some(self.connection());
        if !self.syncs || self.synced_on == connection {
            return read();
        }
        let found = self.call.up_to_date(client, read)?;
        self.synced_on = connection;
        Ok(found)
    }

    /// Adds the items that were put up to the time of `stat`, without a list. Returns whether the
    /// view has all of them now.
    pub(super) fn complete(&mut self, stat: &Stat) -> Result<bool> {
        self.apply_events();
        let is_complete = self.view.is_of(stat)
            && (self.view.is_complete(stat) || self.find_usual_names(stat)?);
        if !is_complete {
            self.view.note_incomplete(stat);
        }
        Ok(is_complete)
    }

    /// Asks whether all unknown children are items of the usual priority: then their names follow
    /// from their numbers. One round trip, which is cheaper than a watch's events for each consumer.
    fn find_usual_names(&mut self, stat: &Stat) -> Result<bool> {
        let Some(usual) = self.view.usual_names(stat, self.most_reads()) else { return Ok(false) };
        let (client, call, target) = (self.client, self.call, &self.items.target);
        // Unlike `exists`, these reads are merged, and their replies have no data.
        let reads = usual.iter().map(|entry| op::GetChildren::new(target.below(&entry.name)));
        let replies = match call.submit_all(client, reads).and_then(|all| call.wait_all(all)) {
            Err(error) if client.scope().is_retryable(&error) => return Ok(false),
            replies => replies?,
        };
        let exists = |reply: &Result<_>| reply.as_ref().err().is_none_or(is_no_auth);
        let are_all = replies.iter().all(exists) && self.view.is_from(self.connection());
        if are_all {
            self.view.add(usual);
        }
        Ok(are_all)
    }

    /// How many names are asked for one by one rather than listed.
    pub(super) fn most_reads(&self) -> usize {
        let at_once = self.client.shared().in_flight_limit.limit();
        (self.view.entries.len() / NAMES_PER_READ).min(at_once.saturating_mul(MOST_ROUND_TRIPS))
    }

    pub(super) fn apply_events(&mut self) -> bool {
        self.view.apply_events(self.items.kind, &self.items.target.path)
    }

    pub(super) fn is_view_usable(&self) -> bool {
        self.view.is_long() && self.view.is_from(self.connection())
    }

    pub(super) fn connection(&self) -> u64 {
        self.client.shared().connection()
    }
}

fn is_no_auth(error: &Error) -> bool {
    error.code() == Some(Code::NoAuth)
}

/// A read counts as much as this many names in a list.
const NAMES_PER_READ: usize = 8;

/// A client with few requests in flight lists rather than read for more round trips.
const MOST_ROUND_TRIPS: usize = 4;
