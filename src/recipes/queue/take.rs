//! Waits for the items of a queue, and takes them out.
//!
//! ```text
//! list ─▶ is one ready? ──no──▶ list with a watch ─▶ wait: news, or the first is due ─┐
//!  ▲          │ yes                                                                  │
//!  │          ▼                                                                      │
//!  │      read, then delete in one transaction ──▶ they are ours                     │
//!  │          │ another was faster                                                   │
//!  └──────────┴──────────────────────────────────────────────────────────────────────┘
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::bulk::tree::Missing;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::call::repeat::Repeat;
use crate::client::call::wait::{CHECK_AFTER, Woken};
use crate::client::op::{self, CreateMode, Version};
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Applied, At, Error, RecipeError, Result};
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::clock;
use crate::recipes::common::target::Target;
use crate::recipes::queue::curator_format;
use crate::recipes::queue::directory::{Directory, check_last_numbers};
use crate::recipes::queue::item::Item;
use crate::recipes::queue::kind::{Entry, QueueKind};
use crate::recipes::queue::renewal::renew_if_due;

#[derive(Clone, Debug)]
pub(crate) struct Items {
    pub(crate) target: Target,
    pub(crate) kind: QueueKind,
    /// The bound that puts keep to, if there is one.
    pub(crate) max_items: Option<usize>,
    pub(crate) directory: Arc<Directory>,
}

impl Items {
    pub(crate) fn new(target: Target, kind: QueueKind) -> Self {
        Self { target, kind, max_items: None, directory: Arc::default() }
    }

    /// Lists the items in the order in which they are served. One round trip.
    pub(crate) fn list(&self, call: &Call<'_>) -> Result<Vec<Entry>> {
        let list = op::GetChildrenWithStat::new(&*self.target.path);
        self.ordered(call.read(&self.target.client, list))
    }

    /// Returns the items of a list, in the order in which they are served.
    pub(crate) fn ordered(&self, list: Result<(ChildNames, Stat)>) -> Result<Vec<Entry>> {
        match list {
            Err(error) if error.is_no_node() => Ok(Vec::new()),
            list => list.map(|(names, stat)| {
                self.directory.listed(stat);
                self.kind.ordered(&names)
            }),
        }
    }

    /// Calls `list` so that it shows the first item. A server that lags lacks the newest items,
    /// and with priorities or times, one of them may be the first.
    fn with_first(
        &self,
        call: &Call<'_>,
        mut list: impl FnMut() -> Result<Vec<Entry>>,
    ) -> Result<Vec<Entry>> {
        let is_ranked = self.kind.has_priorities() || self.kind == QueueKind::Delay;
        if is_ranked { call.up_to_date(&self.target.client, list) } else { list() }
    }

    /// Creates the queue's node and its parents, where they are missing. The node itself is never a
    /// container: see [`directory`](super::directory).
    pub(crate) fn ensure(&self, call: &Call<'_>) -> Result<()> {
        let Target { client, path, acl, .. } = &self.target;
        let nodes = Missing { mode: Some(CreateMode::Persistent), ..Missing::parents(acl) };
        nodes.create(&call.auxiliary(), client, path)
    }

    /// Lists the items for `op`, the method that was called.
    pub(crate) fn listed(&self, op: &'static str) -> Result<Vec<Entry>> {
        self.target.run(self.target.deadline(), op, |call| self.list(call))
    }

    /// Waits for the first item and takes it out.
    pub(crate) fn take_one(&self, deadline: Deadline) -> Result<Item> {
        loop {
            if let Some(taken) = self.take("take", 1, deadline)?.into_iter().next() {
                return Ok(taken);
            }
        }
    }

    /// Waits until there is an item; takes out up to `most`.
    pub(crate) fn take(
        &self,
        op: &'static str,
        most: usize,
        deadline: Deadline,
    ) -> Result<Vec<Item>> {
        self.target.run(deadline, (op, "an item"), |call| self.take_by(most, call))
    }

    /// As [`take`](Self::take), within a running call.
    pub(crate) fn take_by(&self, most: usize, call: &Call<'_>) -> Result<Vec<Item>> {
        if most == 0 {
            return Ok(Vec::new());
        }
        let client = &self.target.client;
        let mut entries = self.with_first(call, || self.list(call))?;
        // Only if there is something to wait for: removing a watch costs a request. A watch that
        // was waited for need not be removed: taking the item fires it.
        let mut watch: Option<Watch> = None;
        loop {
            let ready = self.ready(&entries, most);
            if !ready.is_empty() {
                let taken = self.take_first(ready, most, call)?;
                if !taken.is_empty() {
                    return Ok(taken);
                }
                entries = self.list(call)?;
                continue;
            }
            if let Some(watch) = &watch {
                let due = entries.first().map(|first| first.rank);
                self.wait_for_first(due, &[watch], call)?;
                if self.count_ready(&entries) > 0 {
                    continue;
                }
            }
            let (listed, new) = self.watched(client, call)?;
            entries = listed;
            watch = Some(new);
        }
    }

    /// Takes out up to `most` items that are there and due.
    pub(crate) fn try_take(&self, op: &'static str, most: usize) -> Result<Vec<Item>> {
        self.target.run(self.target.deadline(), op, |call| {
            loop {
                let is_any_ready = |entries: &Vec<Entry>| self.count_ready(entries) > 0;
                let client = &self.target.client;
                let list = || self.with_first(call, || self.list(call));
                let entries = call.find(client, is_any_ready, list)?;
                let ready = self.ready(&entries, most);
                if ready.is_empty() {
                    return Ok(Vec::new());
                }
                let taken = self.take_first(ready, most, call)?;
                if !taken.is_empty() {
                    return Ok(taken);
                }
            }
        })
    }

    /// Deletes these items, except those that others take meanwhile or hold at `holds`. Returns how
    /// many.
    pub(crate) fn discard(
        &self,
        entries: &[Entry],
        holds: Option<&Target>,
        call: &Call<'_>,
    ) -> Result<usize> {
        let (client, mut discarded) = (&self.target.client, 0);
        let most = self.most_at_once(entries, holds) / OPS_WITH_HOLD;
        for entries in entries.chunks(most.max(1)) {
            let whole = |entry: &Entry| Lot {
                path: self.target.below(&entry.name),
                created_by: client.last_zxid(),
                version: Version::Any,
                rest: None,
                hold: holds.map(|holds| holds.below(&entry.name)),
            };
            let mut lots: Vec<_> = entries.iter().map(whole).collect();
            while !lots.is_empty() {
                let check = check_last_numbers(entries, &self.target, client, call)?;
                match self.commit(&lots, holds, check.unwrap_or_default(), client, call)? {
                    Outcome::Done => {
                        discarded += lots.len();
                        break;
                    }
                    Outcome::Gone { index } if index < lots.len() => drop(lots.remove(index)),
                    Outcome::Gone { .. } | Outcome::NotDone => {}
                }
            }
        }
        Ok(discarded)
    }

    /// Deletes the items with this id, except those that others hold at `holds`. Returns how many.
    pub(crate) fn remove(&self, id: &str, holds: Option<&Target>) -> Result<usize> {
        let id = self.id_in_name("remove", id)?;
        self.target.run(self.target.deadline(), "remove", |call| {
            // Or it would miss an item that was put just now.
            let mut entries = call.up_to_date(&self.target.client, || self.list(call))?;
            entries.retain(|entry| entry.id() == id);
            self.discard(&entries, holds, call)
        })
    }

    /// The first `most` items that are due, of a sorted list.
    fn ready(&self, entries: &[Entry], most: usize) -> Vec<Entry> {
        let count = self.count_ready(entries).min(most).min(self.most_at_once(entries, None));
        entries.iter().take(count).cloned().collect()
    }

    /// How many operations on these items, and on their `holds`, one transaction can have.
    fn most_at_once(&self, entries: &[Entry], holds: Option<&Target>) -> usize {
        let longest = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
        let fitting = [Some(&self.target), holds].into_iter().flatten();
        let fitting = fitting.map(|target| target.most_at_once(longest)).min();
        fitting.unwrap_or(0).clamp(1, MOST_AT_ONCE)
    }

    /// How many items of a sorted list are due.
    pub(crate) fn count_ready(&self, entries: &[Entry]) -> usize {
        match self.kind {
            QueueKind::Delay => {
                let now = clock::now_ms();
                entries.partition_point(|entry| entry.rank <= now)
            }
            _ => entries.len(),
        }
    }

    /// Waits until the first item is due, or the caller has to list the items again: a watch has
    /// fired, or [`CHECK_AFTER`] is over.
    pub(crate) fn wait_for_first(
        &self,
        due: Option<i64>,
        watches: &[&Watch],
        call: &Call<'_>,
    ) -> Result<()> {
        let again = Instant::now() + CHECK_AFTER;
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
            if call.wait_for_until(watches, Deadline(Some(until)))? != Woken::Time || until == again
            {
                return Ok(());
            }
        }
    }

    /// Lists the items and leaves a watch on the queue's node, which is created if it is missing.
    pub(crate) fn watched(&self, client: &Client, call: &Call<'_>) -> Result<(Vec<Entry>, Watch)> {
        let list = |watcher| op::GetChildrenWithStat::new(&*self.target.path).watcher(watcher);
        loop {
            match call.watch(client, list) {
                Err(error) if error.is_no_node() => self.ensure(call)?,
                listed => {
                    let (list, watch) = listed?;
                    return Ok((self.ordered(Ok(list))?, watch));
                }
            }
        }
    }

    /// Reads up to `most` items, then deletes them. Returns none if another consumer got one of
    /// them first, or nothing was sent. Items before one that cannot be read are taken out all the
    /// same.
    fn take_first(&self, entries: Vec<Entry>, most: usize, call: &Call<'_>) -> Result<Vec<Item>> {
        // Both in one session. The next one may begin much later, when somebody has removed the
        // queue and filled it again: then other items have the same names.
        match self.take_in(&call.session(&self.target.client)?, entries, most, call) {
            Err(error @ Error::SessionExpired { .. })
                if error.applied() == Applied::No && self.target.may_renew() =>
            {
                Ok(Vec::new())
            }
            taken => taken,
        }
    }

    fn take_in(
        &self,
        session: &Session,
        entries: Vec<Entry>,
        most: usize,
        call: &Call<'_>,
    ) -> Result<Vec<Item>> {
        let check = match self.directory.check(&entries, &self.target, session, call) {
            // Nothing is taken yet, whatever became of that write.
            Err(error) if self.target.client.scope().goes_on(&error) => return Ok(Vec::new()),
            check => check.map_err(|error| error.with_unsure(false))?,
        };
        let mut reads = Vec::with_capacity(entries.len());
        for entry in &entries {
            let read = op::GetData::new(self.target.below(&entry.name));
            reads.push(call.submit(session, read)?);
        }
        let (mut taken, mut lots) = (Vec::new(), Vec::new());
        for (entry, read) in entries.into_iter().zip(reads) {
            let left = most.saturating_sub(taken.len());
            if left == 0 {
                break;
            }
            let (data, stat) = match call.wait(read) {
                Ok(found) => found,
                // Others may have taken all of them, or only this one.
                Err(error) if error.is_no_node() => continue,
                Err(error) if self.target.client.scope().goes_on(&error) => return Ok(Vec::new()),
                Err(_) if !lots.is_empty() => break,
                Err(error) => return Err(error),
            };
            let path = self.target.below(&entry.name);
            let Some(items) = self.kind.unpack(&data) else {
                if !lots.is_empty() {
                    break;
                }
                return Err(Error::Recipe {
                    why: RecipeError::Unreadable,
                    at: At::new("take", path),
                });
            };
            let rest = items.get(left..).filter(|rest| !rest.is_empty()).map(curator_format::pack);
            let take = |item: &[u8]| self.kind.item(&entry, item.to_owned());
            taken.extend(items.into_iter().take(left).map(take));
            let (created_by, version) = (stat.czxid, stat.version.into());
            lots.push(Lot { path, created_by, version, rest, hold: None });
        }
        if lots.is_empty() {
            return Ok(Vec::new());
        }
        // Curator can put nodes without any item.
        let call = &if taken.is_empty() { call.auxiliary() } else { *call };
        match self.commit(&lots, None, check, session, call)? {
            Outcome::Done => Ok(taken),
            Outcome::Gone { .. } | Outcome::NotDone => Ok(Vec::new()),
        }
    }

    /// Deletes the lots, or leaves the rest of one, all or none, if `check` passes. Either all lots
    /// have a hold at `holds`, or none has.
    fn commit(
        &self,
        lots: &[Lot],
        holds: Option<&Target>,
        check: Transaction<'_>,
        client: &Client,
        call: &Call<'_>,
    ) -> Result<Outcome> {
        let all = || {
            lots.iter().fold(Transaction::new(), |all, lot| {
                let all = match &lot.hold {
                    Some(hold) => {
                        let create = op::Create::new(&**hold).mode(CreateMode::Ephemeral);
                        let create = create.acl(self.target.acl.iter().cloned());
                        all.op(create).delete(&**hold, Version::Any)
                    }
                    None => all,
                };
                match &lot.rest {
                    Some(rest) => all.set_data(&*lot.path, rest.as_slice(), lot.version),
                    None => all.delete(&*lot.path, lot.version),
                }
            })
        };
        let ops = if holds.is_some() { OPS_WITH_HOLD } else { 1 };
        let error = match (call.write(client, all().and(check), Repeat::IfNotApplied), holds) {
            (Ok(_), _) => {
                if let Some(last) = lots.last().filter(|lot| lot.rest.is_none()) {
                    renew_if_due(&self.target.client, &last.path);
                }
                return Ok(Outcome::Done);
            }
            (Err(Error::Transaction { index, code: Code::NoNode, .. }), Some(holds))
                if index % ops == 0 =>
            {
                holds.ensure(call, &holds.path)?;
                return Ok(Outcome::NotDone);
            }
            (
                Err(Error::Transaction {
                    index,
                    code: Code::NoNode | Code::BadVersion | Code::NodeExists,
                    ..
                }),
                _,
            ) => return Ok(Outcome::Gone { index: index / ops }),
            (Err(error), _) => error,
        };
        if error.applied() == Applied::No || error.is_terminal() {
            return Err(error);
        }
        // The answer was lost. If the first is still there unchanged, so are all the others: after
        // the `sync` nothing more from the old connection is applied.
        let Some(first) = lots.first() else { return Ok(Outcome::NotDone) };
        let exists = || call.exists(&self.target.client, &first.path);
        let found = call.up_to_date(&self.target.client, exists);
        // A younger node is another item of the same name.
        let is_as_it_was = |stat: Stat| {
            stat.czxid <= first.created_by
                && [Version::Any, stat.version.into()].contains(&first.version)
        };
        match found {
            Ok(Existence::Present(stat)) if is_as_it_was(stat) => {
                call.resolved();
                Ok(Outcome::NotDone)
            }
            // Taken by us or by another: nobody can tell.
            _ => Err(error),
        }
    }
}

/// A node whose items are taken out, or the first of them.
struct Lot {
    path: String,
    /// The transaction that created the node. If it was not read, the last one before the attempt.
    created_by: i64,
    version: Version,
    /// The packed items that stay in it.
    rest: Option<Vec<u8>>,
    /// The hold that must be free: it is made and deleted in the same transaction.
    hold: Option<String>,
}

/// The result of a transaction that takes items out.
enum Outcome {
    Done,
    /// Somebody else has this one, so nothing was done.
    Gone {
        index: usize,
    },
    /// Nothing was done, for another reason.
    NotDone,
}

/// The most deletes in one transaction: some 100 KiB with paths of 100 bytes.
pub(crate) const MOST_AT_ONCE: usize = 1_000;

/// Operations per item whose hold must be free.
const OPS_WITH_HOLD: usize = 3;

/// How soon a wait for an item's time notices that the clock was set.
const READ_CLOCK_EVERY: Duration = Duration::from_secs(1);
