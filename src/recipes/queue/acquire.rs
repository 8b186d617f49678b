//! Acquires items of a locking queue that nobody holds yet.
//!
//! ```text
//! read the item ─▶ one transaction: make the hold, write it again, write the item again
//!                                   └ a version above others' 0 ┘  └ a version nobody has seen
//! ```
//!
//! For several items, up to a hundred, each step is done for all at once. [`Front`] does the first.

use std::time::Instant;

use crate::client::call::Call;
use crate::client::op;
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::{At, Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::held_node::HeldNode;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::named_node::{INITIAL_VERSION, NamedNode, PendingNode};
use crate::recipes::common::target::Target;
use crate::recipes::queue::curator_format;
use crate::recipes::queue::front::{Batch, Front, Reply};
use crate::recipes::queue::held_item::HeldItem;
use crate::recipes::queue::items::{Items, MOST_AT_ONCE};
use crate::recipes::queue::kind::Entry;

/// One attempt to hold items: where they are, and for which session.
pub(crate) struct Holding<'a> {
    pub(crate) target: &'a Target,
    pub(crate) entries: &'a Items,
    pub(crate) taken: &'a Target,
    pub(crate) session: &'a Session,
    pub(crate) call: &'a Call<'a>,
}

impl Holding<'_> {
    /// Holds the first `most` items that no other consumer gets first. Returns none if none is
    /// ready. Stops at an item that cannot be read; that is an error only if none before it is
    /// held.
    pub(crate) fn hold(&self, front: &mut Front<'_>, most: usize) -> Result<Vec<HeldItem>> {
        let (most, mut held) = (most.min(MOST_AT_ONCE), Vec::new());
        front.view.contention.begin();
        loop {
            let (before, count) = (held.len(), AT_ONCE.min(most - held.len()));
            let Some(batch) = front.read(count)? else { break };
            let is_last = batch.items.len() < count;
            let is_blocked = self.hold_from(batch, count, &mut held, front)?;
            let is_done = is_last || is_blocked || [before, most].contains(&held.len());
            if is_done && !held.is_empty() {
                break;
            }
        }
        Ok(held)
    }

    /// Tries to hold the first `count` items of the batch, in one round trip, and adds them to
    /// `held`. Returns whether it has stopped at an item that cannot be read.
    fn hold_from(
        &self,
        batch: Batch,
        count: usize,
        held: &mut Vec<HeldItem>,
        front: &mut Front<'_>,
    ) -> Result<bool> {
        let Batch { check, items, .. } = batch;
        let mut items = items.into_iter();
        loop {
            let (mut all_found, mut is_blocked) = (Vec::new(), false);
            for (entry, read) in items.by_ref().take(count) {
                match self.found(&entry, read) {
                    Ok(found) => all_found.extend(found),
                    Err(_) if !(all_found.is_empty() && held.is_empty()) => {
                        is_blocked = true;
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            let (began, mut attempts) = (Instant::now(), Vec::with_capacity(all_found.len()));
            for found in all_found {
                let is_rewritten = found.whole.len() <= MOST_REWRITTEN;
                attempts.push(self.attempt(found, is_rewritten, &check)?);
            }
            let is_race = !attempts.is_empty();
            for attempt in attempts {
                // It may have been lost while this waited for the answer.
                if let Some(item) = self.finish(attempt, &check)?.filter(HeldItem::is_held) {
                    front.view.held.insert(item.entry.name.clone());
                    front.view.contention.note_won();
                    held.push(item);
                }
            }
            if !held.is_empty() || !is_race {
                return Ok(is_blocked);
            }
            self.call.check()?;
            if !front.lose(began.elapsed())? || is_blocked || items.len() < count {
                return Ok(is_blocked);
            }
        }
    }

    /// The item as read; `None` if its node has none.
    fn found(&self, entry: &Entry, read: Reply) -> Result<Option<Found>> {
        let (session, call) = (self.session, self.call);
        let path = self.entries.target.below(&entry.name);
        let (whole, stat) = read?;
        let items = self.entries.kind.unpack(&whole);
        let Some(items) = items else {
            return Err(Error::Recipe { why: RecipeError::Unreadable, at: At::new("get", path) });
        };
        let Some((first, rest)) = items.split_first() else {
            // Curator can put a node without any item: there is nothing to work on.
            let delete = op::Delete::new(path.as_str()).version(stat.version);
            return match call.auxiliary().write(session, delete, Repeat::Idempotent) {
                Err(error) if !matches!(error.code(), Some(Code::NoNode | Code::BadVersion)) => {
                    Err(error)
                }
                _ => Ok(None),
            };
        };
        let item = first.to_vec();
        let rest = (!rest.is_empty()).then(|| curator_format::pack(rest));
        let (entry, version, hold_version) =
            (entry.clone(), stat.version, hold_version(entry, &stat));
        Ok(Some(Found { path, entry, version, hold_version, whole, item, rest }))
    }

    /// Sends the transaction that makes the hold, if `check` passes.
    fn attempt(
        &self,
        found: Found,
        is_rewritten: bool,
        check: &Transaction<'static>,
    ) -> Result<Attempt> {
        // Kazoo has one mark per consumer; here threads of one session compete as well.
        let mark = NameStyle::Kazoo.unique("");
        let hold = self.taken.below(&found.entry.name);
        let path = found.path.clone();
        let own = match is_rewritten {
            true => Transaction::new().set_data(path, found.whole.clone(), found.version),
            false => Transaction::new().check(path, found.version),
        };
        let write = |own: Transaction<'static>, version: i32| {
            own.set_data(hold.clone(), mark.clone().into_bytes(), version)
        };
        let own = (INITIAL_VERSION..found.hold_version).fold(own.and(check.clone()), write);
        let making =
            NamedNode::begin(self.taken, self.session, &hold, mark.as_bytes(), own, self.call)?;
        Ok(Attempt { making, found, is_rewritten })
    }

    /// The held item, or `None` if another consumer was first.
    fn finish(&self, attempt: Attempt, check: &Transaction<'static>) -> Result<Option<HeldItem>> {
        let Attempt { making, found, is_rewritten } = attempt;
        match making.finish(self.taken, self.call) {
            Ok(hold) => Ok(hold.map(|hold| HeldItem {
                // A cancel of those who wait for items is none of an item that is held.
                target: self.target.with_own_cancel(),
                held: HeldNode::new(&hold.session, &hold.path, hold.czxid),
                hold,
                hold_version: found.hold_version,
                path: found.path,
                version: found.version.wrapping_add(i32::from(is_rewritten)),
                item: self.entries.kind.item(&found.entry, found.item),
                entry: found.entry,
                kind: self.entries.kind,
                rest: found.rest,
                stop: None,
            })),
            // Consumed, or held and given back, or deleted with the queue, since it was listed.
            Err(Error::Transaction {
                index: 2 | 3, code: Code::NoNode | Code::BadVersion, ..
            }) => Ok(None),
            Err(Error::Transaction { index: 2, code: Code::NoAuth, .. }) if is_rewritten => {
                let attempt = self.attempt(found, false, check)?;
                self.finish(attempt, check)
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns the version for the hold of an item.
///
/// After a purge, another consumer may hold a new item with the same name and version. The version
/// of the hold tells the two apart. Each step of it costs an operation, so this is done only for
/// the numbers that a new queue soon reaches.
fn hold_version(entry: &Entry, item: &Stat) -> i32 {
    let steps = if entry.sequence < FIRST_NUMBERS { item.czxid & 15 } else { 0 };
    INITIAL_VERSION + i32::try_from(steps).unwrap_or(0)
}

/// An item that nobody held when it was listed.
struct Found {
    path: String,
    entry: Entry,
    version: i32,
    hold_version: i32,
    /// The content of its node: the item, and others that were put with it.
    whole: Vec<u8>,
    item: Vec<u8>,
    rest: Option<Vec<u8>>,
}

/// An item whose hold is being made.
struct Attempt {
    making: PendingNode,
    found: Found,
    is_rewritten: bool,
}

/// How many items are read and then held at a time; their data are in memory meanwhile.
const AT_ONCE: usize = 100;

/// How many numbers count as the first ones in [`hold_version`].
const FIRST_NUMBERS: u32 = 1_000;

/// Larger items are not written again when they are held.
const MOST_REWRITTEN: usize = 64 * 1024;
