//! Putting items into a queue, and waiting for room in one that is bounded.
//!
//! ```text
//! read the queue's node: its version, how many are in it ─▶ room? ─yes─▶ one transaction:
//!   ▲                                                         │ no        write the node, if it has
//!   │                                                         ▼           that version still;
//!   ├────────── watch fires ◀── wait ◀── count the items, with a watch          the items
//!   └──────────────────────────── another put meanwhile ◀─────────────────────────┘
//! ```
//!
//! If another bounded put came between the read and the transaction, the version differs and the
//! transaction fails; items that are taken only make room. The count and the version come in one
//! answer, however long the list is.

use crate::client::call::Call;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::transaction::{OpResult, Transaction};
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::path;
use crate::proto::code::Code;
use crate::recipes::queue::front::Front;
use crate::recipes::queue::item::Item;
use crate::recipes::queue::items::Items;

/// How long a put waits for room.
#[derive(Clone, Copy, Debug)]
enum Room {
    /// Not at all.
    Now,
    Until(Deadline),
}

/// The names of the nodes; `None` if there was no room.
pub(crate) type Put = Result<Option<Vec<String>>>;

impl Items {
    /// Puts items, all or none, in this order; waits for room. Returns the names of their nodes.
    pub(crate) fn put(
        &self,
        items: impl IntoIterator<Item = Item>,
        deadline: Deadline,
    ) -> Result<Vec<String>> {
        Ok(self.put_into(items, Room::Until(deadline))?.unwrap_or_default())
    }

    /// As [`put`](Self::put), of one item.
    pub(crate) fn put_one(&self, item: Item, deadline: Deadline) -> Result<String> {
        Ok(self.put([item], deadline)?.into_iter().next().unwrap_or_default())
    }

    /// As [`put`](Self::put), but returns `None` if there is no room now.
    pub(crate) fn try_put(&self, items: impl IntoIterator<Item = Item>) -> Put {
        self.put_into(items, Room::Now)
    }

    fn put_into(&self, items: impl IntoIterator<Item = Item>, room: Room) -> Put {
        let target = &self.target;
        let invalid = |why: &str| Error::invalid("put", &target.path, why);
        let deadline = match room {
            Room::Now => target.deadline(),
            Room::Until(deadline) => deadline,
        };
        let items: Vec<_> = items.into_iter().collect();
        let pack = |item| Ok((target.below(&self.kind.prefix(item)?), self.kind.pack(&item.data)));
        let items = items.iter().map(pack).collect::<Result<Vec<_>, _>>().map_err(invalid)?;
        let create = |(path, data)| {
            let create = op::Create::new(path).mode(CreateMode::PersistentSequential).data(data);
            create.acl(target.acl.iter().cloned())
        };
        let items: Vec<_> =
            items.iter().map(|(path, data)| create((path.as_str(), &**data))).collect();
        if items.is_empty() {
            return Ok(Some(Vec::new()));
        }
        target.run(deadline, ("put", "room in the queue"), |call| match self.max_items {
            None => self.put_anyway(&items, call).map(Some),
            Some(most) => self.front(call, |front| self.put_within(most, &items, room, front)),
        })
    }

    /// Puts the items whatever the length of the queue.
    fn put_anyway(&self, items: &[op::Create<'_>], call: &Call<'_>) -> Result<Vec<String>> {
        let target = &self.target;
        loop {
            let made = match items {
                [item] => call
                    .write(&target.client, item.clone(), Repeat::IfNotApplied)
                    .map(|created| vec![path::name(&created.path).to_owned()]),
                items => {
                    let all = items.iter().cloned().fold(Transaction::new(), Transaction::op);
                    let put = call.write(&target.client, all, Repeat::IfNotApplied);
                    put.map(|results| names(&results)).map_err(|error| error.moved_to(call.at()))
                }
            };
            match made {
                Err(error) if error.is_no_node() => self.ensure(call)?,
                made => return made.map_err(|error| explain(error, call)),
            }
        }
    }

    /// Puts the items once the queue has at most `most` with them.
    fn put_within(
        &self,
        most: usize,
        items: &[op::Create<'_>],
        room: Room,
        front: &mut Front<'_>,
    ) -> Put {
        let (target, call) = (&self.target, front.call);
        let Some(before) = most.checked_sub(items.len()) else {
            let why = format!("{} items are more than it may hold", items.len());
            return Err(Error::invalid("put", &target.path, why));
        };
        let read = || call.read(&target.client, op::GetData::new(&*target.path));
        // The version does not show the puts that had ample room, or no limit. So a server that
        // lags could show room in a queue that was full before this call.
        let mut first = Some(call.up_to_date(&target.client, read));
        front.set_syncs(false);
        loop {
            let read = first.take().unwrap_or_else(read);
            let (data, stat) = match read {
                Err(error) if error.is_no_node() => {
                    self.ensure(call)?;
                    continue;
                }
                read => read?,
            };
            let mut count = usize::try_from(stat.num_children).unwrap_or(0);
            if count > before {
                // Some children may not be items.
                let counted = match room {
                    Room::Now => Some(front.count_at(&stat)?),
                    Room::Until(_) => front.count_or_wait(&stat, before)?,
                };
                let Some(counted) = counted else { continue };
                count = counted;
            }
            if count > before {
                return Ok(None);
            }
            if before - count >= AMPLE {
                return self.put_anyway(items, call).map(Some);
            }
            let own = Transaction::new().set_data(&*target.path, data.as_slice(), stat.version);
            let own = items.iter().cloned().fold(own, Transaction::op);
            match call.write(&target.client, own, Repeat::IfNotApplied) {
                // Another put meanwhile, or somebody removed the queue: look again.
                Err(Error::Transaction {
                    index: 0, code: Code::BadVersion | Code::NoNode, ..
                }) => {}
                made => {
                    let made = made.map(|results| Some(names(&results)));
                    return made.map_err(|error| explain(error, call).moved_to(call.at()));
                }
            }
        }
    }
}

/// Only a node without free numbers refuses a sequential name: see [`renewal`](super::renewal).
fn explain(error: Error, call: &Call<'_>) -> Error {
    match error.code() {
        Some(Code::NodeExists) => call.error(RecipeError::SequenceExhausted),
        _ => error,
    }
}

fn names(results: &[OpResult]) -> Vec<String> {
    let created = results.iter().filter_map(OpResult::created);
    created.map(|created| path::name(&created.path).to_owned()).collect()
}

/// With at least this much room a put does not check whether others put at the same time: there are
/// not that many at once, and each would make all the others start over.
const AMPLE: usize = 1_000;
