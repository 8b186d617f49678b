//! Takes the items of a queue out.
//!
//! ```text
//! read the first items ─▶ is one ready? ──no──▶ wait: news, or the first is due ─┐
//!  ▲                         │ yes                                              │
//!  │                         ▼                                                  │
//!  │                     delete them in one transaction ──▶ they are taken      │
//!  │                         │ another was faster                               │
//!  └─────────────────────────┴──────────────────────────────────────────────────┘
//! ```

use std::time::Instant;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::op::{self, CreateMode, Version};
use crate::client::rules::retry::Repeat;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::{Applied, At, Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;
use crate::recipes::queue::curator_format;
use crate::recipes::queue::directory::check_last_numbers;
use crate::recipes::queue::front::{Batch, Front, Reply, Wanted};
use crate::recipes::queue::item::Item;
use crate::recipes::queue::items::{Items, MOST_AT_ONCE};
use crate::recipes::queue::kind::Entry;
use crate::recipes::queue::renewal::renew_if_due;

impl Items {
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
        self.front(call, |front| {
            loop {
                match self.take_ready(front, most)? {
                    taken if taken.is_empty() => front.wait_for_item()?,
                    taken => return Ok(taken),
                }
            }
        })
    }

    /// Takes out up to `most` items that are there and due.
    pub(crate) fn try_take(&self, op: &'static str, most: usize) -> Result<Vec<Item>> {
        if most == 0 {
            return Ok(Vec::new());
        }
        let take = |front: &mut Front<'_>| {
            let taken = self.take_ready(front, most)?;
            if !taken.is_empty() || self.kind.is_ranked() {
                return Ok(taken);
            }
            // A server that lags may not have the only item.
            front.set_syncs(true);
            self.take_ready(front, most)
        };
        self.target.run(self.target.deadline(), op, |call| self.front(call, take))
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
        let most = self.max_batch_len(entries, holds) / OPS_WITH_HOLD;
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
                    Outcome::Gone { index, .. } if index < lots.len() => drop(lots.remove(index)),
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
            let entries = self.front(call, |front| {
                // Or it would miss an item that was put just now.
                front.set_syncs(true);
                front.all(Wanted::Id(&id))
            })?;
            self.discard(&entries, holds, call)
        })
    }

    /// Takes out the first `most` items. Returns none if none is ready.
    fn take_ready(&self, front: &mut Front<'_>, most: usize) -> Result<Vec<Item>> {
        front.view.contention.begin();
        while let Some(batch) = front.read(most.min(MOST_AT_ONCE))? {
            match self.take_from(batch, most, front) {
                Ok(taken) if taken.is_empty() => {}
                Err(error @ Error::SessionExpired { .. })
                    if error.applied() == Applied::No && self.target.may_renew() => {}
                taken => return taken,
            }
        }
        Ok(Vec::new())
    }

    /// Deletes the first `most` items of the batch. Returns none if other consumers were faster, or
    /// nothing was sent.
    fn take_from(&self, batch: Batch, most: usize, front: &mut Front<'_>) -> Result<Vec<Item>> {
        let Batch { session, check, mut items } = batch;
        items.truncate(self.max_batch_len(items.iter().map(|(entry, _)| entry), None));
        loop {
            let (taken, lots) = self.unpack(&items, most)?;
            // Curator can put nodes without any item.
            let call = &if taken.is_empty() { front.call.auxiliary() } else { *front.call };
            let began = Instant::now();
            match self.commit(&lots, None, check.clone(), &session, call)? {
                Outcome::Done => {
                    for ((entry, _), _) in items.iter().zip(lots).filter(|it| it.1.rest.is_none()) {
                        front.view.entries.remove(entry);
                    }
                    front.view.contention.note_won();
                    return Ok(taken);
                }
                Outcome::Gone { index, code: Code::NoNode } if index < lots.len() => {
                    front.view.entries.remove(&items.remove(index).0);
                    // Of several items, others have probably taken more than this one.
                    if !front.lose(began.elapsed())? || lots.len() > 1 || items.len() < most {
                        return Ok(Vec::new());
                    }
                }
                Outcome::Gone { .. } | Outcome::NotDone => return Ok(Vec::new()),
            }
        }
    }

    /// Returns the first `most` items in these nodes, and what to do with the nodes. Items before
    /// one that cannot be read are returned all the same.
    fn unpack(&self, nodes: &[(Entry, Reply)], most: usize) -> Result<(Vec<Item>, Vec<Lot>)> {
        let (mut taken, mut lots) = (Vec::new(), Vec::new());
        for (entry, read) in nodes {
            let left = most.saturating_sub(taken.len());
            if left == 0 {
                break;
            }
            let (data, stat) = match read {
                Ok(found) => found,
                Err(_) if !lots.is_empty() => break,
                Err(error) => return Err(error.clone()),
            };
            let path = self.target.below(&entry.name);
            let Some(items) = self.kind.unpack(data) else {
                if !lots.is_empty() {
                    break;
                }
                return Err(Error::Recipe {
                    why: RecipeError::Unreadable,
                    at: At::new("take", path),
                });
            };
            let rest = items.get(left..).filter(|rest| !rest.is_empty()).map(curator_format::pack);
            let take = |item: &[u8]| self.kind.item(entry, item.to_owned());
            taken.extend(items.into_iter().take(left).map(take));
            let (created_by, version) = (stat.czxid, stat.version.into());
            lots.push(Lot { path, created_by, version, rest, hold: None });
        }
        Ok((taken, lots))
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
                    code: code @ (Code::NoNode | Code::BadVersion | Code::NodeExists),
                    ..
                }),
                _,
            ) => return Ok(Outcome::Gone { index: index / ops, code }),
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
    /// Somebody else has or has changed this one, so nothing was done.
    Gone {
        index: usize,
        code: Code,
    },
    /// Nothing was done, for another reason.
    NotDone,
}

/// Operations per item whose hold must be free.
const OPS_WITH_HOLD: usize = 3;
