//! Acquires items of a locking queue that nobody holds yet.
//!
//! ```text
//! read the item ─▶ one transaction: make the hold, write it again, write the item again
//!                                   └ a version above others' 0 ┘  └ a version nobody has seen
//! ```
//!
//! For several items, up to a hundred, each step is done for all at once.

use crate::client::Pending;
use crate::client::call::Call;
use crate::client::call::repeat::Repeat;
use crate::client::op;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::{At, Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::held_node::HeldNode;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::named_node::{Making, NamedNode, WRITTEN_TWICE};
use crate::recipes::common::target::Target;
use crate::recipes::queue::curator_format;
use crate::recipes::queue::held_item::HeldItem;
use crate::recipes::queue::kind::Entry;
use crate::recipes::queue::take::{Items, MOST_AT_ONCE};

/// One attempt to hold items: where they are, and for which session.
pub(crate) struct Holding<'a> {
    pub(crate) target: &'a Target,
    pub(crate) entries: &'a Items,
    pub(crate) taken: &'a Target,
    pub(crate) session: &'a Session,
    pub(crate) call: &'a Call<'a>,
}

impl Holding<'_> {
    /// Holds the first `most` items that no other consumer gets first. Stops at an item that cannot
    /// be read; that is an error only if none before it is held. Also stops if the list turns out
    /// to be old.
    pub(crate) fn hold(&self, free: Vec<Entry>, most: usize) -> Result<Vec<HeldItem>> {
        let most = most.min(MOST_AT_ONCE);
        let Items { directory, target, .. } = self.entries;
        let check = directory.check(&free, target, self.session, self.call)?;
        let mut held = Vec::new();
        let mut free = free.into_iter();
        let mut is_blocked = false;
        let mut in_vain = 0;
        while held.len() < most && !is_blocked && in_vain < MOST_IN_VAIN {
            if held.is_empty() {
                self.call.check()?;
            }
            let before = held.len();
            let count = AT_ONCE.min(most - held.len());
            let wanted: Vec<Entry> = free.by_ref().take(count).collect();
            if wanted.is_empty() {
                break;
            }
            // Two round trips for all of them.
            let mut reads = Vec::with_capacity(wanted.len());
            for entry in wanted {
                let read = op::GetData::new(self.entries.target.below(&entry.name));
                reads.push((entry, self.call.submit(self.session, read)?));
            }
            let mut all_found = Vec::with_capacity(reads.len());
            for (entry, read) in reads {
                match self.found(&entry, read) {
                    Ok(found) => all_found.extend(found),
                    Err(_) if !(all_found.is_empty() && held.is_empty()) => {
                        is_blocked = true;
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            let mut attempts = Vec::with_capacity(all_found.len());
            for found in all_found {
                let is_rewritten = found.whole.len() <= MOST_REWRITTEN;
                attempts.push(self.attempt(found, is_rewritten, &check)?);
            }
            for attempt in attempts {
                // It may have been lost while this waited for the answer.
                held.extend(self.finish(attempt, &check)?.filter(HeldItem::is_held));
            }
            in_vain += usize::from(held.len() == before);
        }
        Ok(held)
    }

    /// The item as read; `None` if it was consumed since it was listed.
    fn found(&self, entry: &Entry, read: Pending<(Vec<u8>, Stat)>) -> Result<Option<Found>> {
        let (session, call) = (self.session, self.call);
        let path = self.entries.target.below(&entry.name);
        let read = match call.wait(read) {
            Err(error) if error.is_transient() => {
                call.read(session, op::GetData::new(path.as_str()))
            }
            read => read,
        };
        let (whole, stat) = match read {
            Err(error) if error.is_no_node() => return Ok(None),
            read => read?,
        };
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
        let own = (WRITTEN_TWICE..found.hold_version).fold(own.and(check.clone()), write);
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
                target: self.target.apart(),
                held: HeldNode::new(&hold.session, &hold.path, hold.czxid),
                hold,
                hold_version: found.hold_version,
                path: found.path,
                version: found.version.wrapping_add(i32::from(is_rewritten)),
                item: self.entries.kind.item(&found.entry, found.item),
                entry: found.entry,
                kind: self.entries.kind,
                rest: found.rest,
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
    WRITTEN_TWICE + i32::try_from(steps).unwrap_or(0)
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
    making: Making,
    found: Found,
    is_rewritten: bool,
}

/// How many items are read and then held at a time; their data are in memory meanwhile.
const AT_ONCE: usize = 100;

/// After how many rounds in which others were faster the items have to be listed again.
const MOST_IN_VAIN: usize = 16;

/// How many numbers count as the first ones in [`hold_version`].
const FIRST_NUMBERS: u32 = 1_000;

/// Larger items are not written again when they are held.
const MOST_REWRITTEN: usize = 64 * 1024;
