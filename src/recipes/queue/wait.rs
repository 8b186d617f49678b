//! Waits for an item of a queue, and counts the items to wait for room.
//!
//! A one-shot watch on the children comes only with their list. So a call waits on the persistent
//! watch of its [view](super::view) if the queue is long: if it is full, or all its items are held
//! or not yet due.

use std::time::{Duration, Instant};

use crate::client::call::wait::WakeReason;
use crate::client::op;
use crate::client::rules::reread::{REREAD_INTERVAL, UNREADABLE_POLL_INTERVAL};
use crate::deadline::Deadline;
use crate::error::Result;
use crate::proto::stat::Stat;
use crate::recipes::common::clock;
use crate::recipes::queue::front::{Front, State, Wanted};

impl Front<'_> {
    /// Takes one step towards an item, after [`read`](Self::read) has found none: sets the watches,
    /// or waits until one has an event or an item is due.
    ///
    /// Watches are set only now, because removing one costs a request. One that was waited for need
    /// not be removed: taking the item fires it.
    pub(crate) fn wait_for_item(&mut self) -> Result<()> {
        self.view.contention.end_pauses();
        let has_watch = self.on_items.is_some() || self.view.watch().is_some();
        if has_watch && self.holds.is_some() == self.on_holds.is_some() {
            let due = self.wanted(Wanted::Any).next().map(|first| first.rank);
            self.sleep(due)?;
            self.state = State::Old;
            let is_short = !self.view.is_long();
            if is_short && self.wanted(Wanted::Ready).next().is_some() {
                self.state = State::Listed;
                return Ok(());
            }
            if self.holds.is_some() || !is_short {
                (self.on_items, self.on_holds) = (None, None);
                return Ok(());
            }
        }
        self.watch_holds()?;
        self.state = State::Old;
        if self.is_view_usable() && self.watch_names()? {
            self.on_items = None;
            return Ok(());
        }
        self.list_with_watch()
    }

    /// Returns the number of items.
    pub(crate) fn count(&mut self) -> Result<usize> {
        if self.is_view_usable() && !self.view.is_likely_incomplete() {
            let read = self.call.read(self.client, op::GetData::new(&*self.items.target.path));
            match read {
                Ok((_, stat)) => return self.count_at(&stat),
                Err(error) if error.is_no_node() => return Ok(0),
                Err(error) => return Err(error),
            }
        }
        self.list()?;
        Ok(self.view.entries.len())
    }

    /// Returns the number of items at the time of `stat`, which is that of the queue's node, or
    /// later.
    pub(crate) fn count_at(&mut self, stat: &Stat) -> Result<usize> {
        if self.is_view_usable() && self.complete(stat)? {
            self.view.note_reused(*stat);
            if let Some(count) = self.view.count(stat) {
                return Ok(count);
            }
        }
        self.list()?;
        Ok(self.view.entries.len())
    }

    /// Like [`count_at`](Self::count_at), but waits for a change if there are more than `most`
    /// items, and then returns `None`.
    pub(crate) fn count_or_wait(&mut self, stat: &Stat, most: usize) -> Result<Option<usize>> {
        // One of these events may be that of an item that was taken after `stat`.
        if self.apply_events() {
            return Ok(None);
        }
        let is_known = self.is_view_usable() && self.view.is_of(stat);
        let known = self.view.count(stat).filter(|_| is_known && self.view.watch().is_some());
        self.on_items = None;
        let count = match known {
            Some(count) => count,
            None => {
                if is_known && !self.view.is_complete(stat) {
                    self.view.note_incomplete(stat);
                }
                if is_known && self.watch_names()? {
                    self.list()?;
                } else {
                    self.list_with_watch()?;
                }
                self.view.entries.len()
            }
        };
        if count <= most {
            return Ok(Some(count));
        }
        self.sleep(None).map(|()| None)
    }

    /// Waits until the time `due`, or until the caller has to look again: a watch has an event, or
    /// may have missed one.
    fn sleep(&mut self, due: Option<i64>) -> Result<()> {
        self.view.note_watch_needed();
        let on_items = self.on_items.as_ref().or_else(|| self.view.watch());
        let Some(on_items) = on_items else { return Ok(()) };
        let watches: Vec<_> = [on_items].into_iter().chain(&self.on_holds).collect();
        // The persistent watch does not report an item that this client may not read.
        let again = Instant::now()
            + if self.on_items.is_some() { REREAD_INTERVAL } else { UNREADABLE_POLL_INTERVAL };
        loop {
            let left = due.map(|due| due.saturating_sub(clock::now_ms()));
            let until = match left.map(u64::try_from) {
                None => again,
                Some(Ok(left)) if left > 0 => {
                    // The clock may be set in the meantime.
                    let step = Duration::from_millis(left).min(READ_CLOCK_EVERY);
                    again.min(Instant::now() + step)
                }
                Some(_) => return Ok(()),
            };
            let woken = self.call.wait_for_until(&watches, Deadline(Some(until)))?;
            if woken != WakeReason::Time || until == again {
                return Ok(());
            }
        }
    }

    /// Lists the items and leaves a watch on the queue's node, which is created if it is missing.
    fn list_with_watch(&mut self) -> Result<()> {
        let path = &*self.items.target.path;
        let list = |watcher| op::GetChildrenWithStat::new(path).watcher(watcher);
        loop {
            let connection = self.connection();
            match self.call.watch(self.client, list) {
                Err(error) if error.is_no_node() => self.items.ensure(self.call)?,
                listed => {
                    let (listed, watch) = listed?;
                    self.fill(listed, connection);
                    self.on_items = Some(watch);
                    return Ok(());
                }
            }
        }
    }

    /// Lists the holds and leaves a watch on their parent, which is created if it is missing.
    fn watch_holds(&mut self) -> Result<()> {
        let Some(holds) = self.holds else { return Ok(()) };
        let list = |watcher| op::GetChildren::new(&*holds.path).watcher(watcher);
        loop {
            match self.call.watch(self.client, list) {
                Err(error) if error.is_no_node() => holds.ensure(self.call, &holds.path)?,
                listed => {
                    let (held, watch) = listed?;
                    self.on_holds = Some(watch);
                    return self.note_held(Some(held), true);
                }
            }
        }
    }
}

/// How soon a wait for an item's time notices that the clock was set.
const READ_CLOCK_EVERY: Duration = Duration::from_secs(1);
