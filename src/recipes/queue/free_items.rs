//! The items of a locking queue and their holds: finding and awaiting items that nobody holds.

use std::collections::HashSet;

use crate::client::call::Call;
use crate::client::call::repeat::Repeat;
use crate::client::op;
use crate::client::session::Session;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::target::Target;
use crate::recipes::queue::acquire::Holding;
use crate::recipes::queue::consumer::Supply;
use crate::recipes::queue::consumer_error::ErrorMode;
use crate::recipes::queue::held_item::HeldItem;
use crate::recipes::queue::kind::{Entry, QueueKind};
use crate::recipes::queue::take::Items;

/// Where the items and the holds of a queue are.
#[derive(Clone, Debug)]
pub(crate) struct FreeItems {
    pub(crate) target: Target,
    /// The items.
    pub(crate) entries: Items,
    /// The parent of the holds; each has the name of its item.
    pub(crate) taken: Target,
}

impl FreeItems {
    /// Curator's layout, with its `lockPath`. `Invalid` if that is not a legal path, is "/", or is
    /// the path of the queue: each item would look as if it were held.
    pub(crate) fn new(target: Target, kind: QueueKind, lock_path: &str) -> Result<Self> {
        Target::new(&target.client, "lock_path", lock_path)?;
        if *target.path == *lock_path {
            return Err(Error::invalid("lock_path", lock_path, "the path of the queue itself"));
        }
        let taken = target.at(lock_path.to_owned());
        Ok(Self { entries: Items::new(target.clone(), kind), taken, target })
    }

    pub(crate) fn set_acl(&mut self, acl: impl IntoIterator<Item = Acl>) {
        self.target.set_acl(acl);
        self.entries.target.set_acl(self.target.acl.iter().cloned());
        self.taken.set_acl(self.target.acl.iter().cloned());
    }

    /// Waits for the first item that nobody holds.
    pub(crate) fn get_one(&self, deadline: Deadline) -> Result<HeldItem> {
        loop {
            if let Some(held) = self.get_until("get", 1, deadline)?.into_iter().next() {
                return Ok(held);
            }
        }
    }

    /// Waits until there is an item that nobody holds; returns up to `most`.
    pub(crate) fn get_until(
        &self,
        op: &'static str,
        most: usize,
        deadline: Deadline,
    ) -> Result<Vec<HeldItem>> {
        self.target.run(deadline, (op, "an item"), |call| self.get_by(most, call))
    }

    /// As [`get_until`](Self::get_until), within a running call.
    pub(crate) fn get_by(&self, most: usize, call: &Call<'_>) -> Result<Vec<HeldItem>> {
        if most == 0 {
            return Ok(Vec::new());
        }
        call.in_a_session(&self.target.client, |session| self.get_in(session, most, call))
    }

    /// The first `most` items that nobody holds now.
    pub(crate) fn try_get(&self, op: &'static str, most: usize) -> Result<Vec<HeldItem>> {
        let try_in = |session: &Session, call: &Call<'_>| {
            loop {
                let mut free = call.up_to_date(session, || self.free(session, call))?;
                free.truncate(self.entries.count_ready(&free));
                if free.is_empty() || most == 0 {
                    return Ok(Vec::new());
                }
                let held = self.holding(session, call).hold(free, most)?;
                if !held.is_empty() {
                    return Ok(held);
                }
                // Others got all of them first, and may have given some back since.
            }
        };
        self.target.run(self.target.deadline(), op, |call| {
            call.in_a_session(&self.target.client, |session| try_in(session, call))
        })
    }

    fn get_in(&self, session: &Session, most: usize, call: &Call<'_>) -> Result<Vec<HeldItem>> {
        let list = || self.free(session, call);
        // A server that lags may not show the first item, or show it as held.
        let mut first = Some(call.up_to_date(session, list));
        loop {
            let mut free = first.take().unwrap_or_else(list)?;
            // Watches only if there is something to wait for: removing them costs two requests.
            let mut watches = None;
            if self.entries.count_ready(&free) == 0 {
                let (taken, given_back) = self.watch_holds(session, call)?;
                let (entries, came) = self.entries.watched(session, call)?;
                free = free_of(entries, &taken);
                watches = Some((given_back, came));
            }
            if let Some((given_back, came)) = &watches {
                if self.entries.count_ready(&free) == 0 {
                    let due = free.first().map(|first| first.rank);
                    self.entries.wait_for_first(due, &[given_back, came], call)?;
                }
                // Something changed, or an item is due.
                if self.entries.count_ready(&free) == 0 {
                    continue;
                }
            }
            free.truncate(self.entries.count_ready(&free));
            let held = self.holding(session, call).hold(free, most)?;
            if !held.is_empty() {
                return Ok(held);
            }
        }
    }

    /// The items that nobody holds, first to be served first. One round trip.
    fn free(&self, session: &Session, call: &Call<'_>) -> Result<Vec<Entry>> {
        let (taken, entries) = call.repeat(session, Repeat::Read, |session| {
            // In this order: an item that is consumed in between is in neither list.
            let taken = call.submit(session, op::GetChildren::new(&*self.taken.path))?;
            let entries = op::GetChildrenWithStat::new(&*self.entries.target.path);
            let entries = call.submit(session, entries)?;
            let taken = none_if_missing(call.wait(taken))?;
            Ok((taken, self.entries.ordered(call.wait(entries))?))
        })?;
        // Otherwise each hold of a batch would fail, and be repeated by itself.
        if taken.is_none() && self.entries.count_ready(&entries) > 1 {
            self.taken.ensure(call, &self.taken.path)?;
        }
        Ok(free_of(entries, &taken.unwrap_or_default()))
    }

    /// Lists the holds and leaves a watch on their parent, which is created if it is missing.
    fn watch_holds(&self, session: &Session, call: &Call<'_>) -> Result<(ChildNames, Watch)> {
        let target = &self.taken;
        loop {
            let list = |watcher| op::GetChildren::new(&*target.path).watcher(watcher);
            match call.watch(session, list) {
                Err(error) if error.is_no_node() => {
                    target.ensure(call, &target.path)?;
                }
                listed => return listed,
            }
        }
    }

    fn holding<'a>(&'a self, session: &'a Session, call: &'a Call<'a>) -> Holding<'a> {
        let Self { target, entries, taken } = self;
        Holding { target, entries, taken, session, call }
    }
}

impl Supply<HeldItem> for FreeItems {
    fn target(&self) -> &Target {
        &self.target
    }

    fn make_non_owning(&mut self) {
        self.target = self.target.non_owning();
        self.entries.target = self.entries.target.non_owning();
        self.taken = self.taken.non_owning();
    }

    fn next(&self, most: usize, call: &Call<'_>) -> Result<Vec<HeldItem>> {
        self.get_by(most, call)
    }

    fn node(&self, item: &HeldItem) -> String {
        item.path().to_owned()
    }

    fn is_held(&self) -> bool {
        true
    }

    fn is_lost(&self, item: &HeldItem) -> bool {
        !item.is_held()
    }

    fn finish(&self, item: HeldItem, failed_in: Option<ErrorMode>) -> Result<Option<String>> {
        match failed_in {
            None | Some(ErrorMode::Delete) => item.consume().map(|()| None),
            Some(ErrorMode::Requeue) => item.move_to_end(),
        }
    }
}

/// Returns the items that nobody holds.
fn free_of(mut entries: Vec<Entry>, taken: &ChildNames) -> Vec<Entry> {
    let taken: HashSet<&str> = taken.iter().collect();
    entries.retain(|entry| !taken.contains(entry.name.as_str()));
    entries
}

fn none_if_missing(listed: Result<ChildNames>) -> Result<Option<ChildNames>> {
    match listed {
        Err(error) if error.is_no_node() => Ok(None),
        listed => listed.map(Some),
    }
}
