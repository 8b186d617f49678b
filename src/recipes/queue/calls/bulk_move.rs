//! Moves many items to another queue, without holding them.
//!
//! Each transaction removes some items and puts them into the other queue. It fails if a consumer
//! holds one of them, which it checks by creating and deleting that item's hold. The move then leaves
//! that item out, and halves its batch so that a busy queue wastes little.

use std::collections::VecDeque;
use std::iter;

use crate::client::call::Call;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::{Applied, At, Error, RecipeError, Result};
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::clock;
use crate::recipes::common::inherited_acl::{self, SeenAcl};
use crate::recipes::common::target::Target;
use crate::recipes::queue::acls;
use crate::recipes::queue::calls::removal::{NodeRemoval, OPS_WITH_HOLD};
use crate::recipes::queue::destination::Destination;
use crate::recipes::queue::layout::curator_format;
use crate::recipes::queue::layout::hold_marker::HoldMarker;
use crate::recipes::queue::layout::kind::{QueueEntry, QueueKind};
use crate::recipes::queue::layout::renewal::renew_if_due;
use crate::recipes::queue::reader::fetch::read_all;
use crate::recipes::queue::store::ItemStore;

/// One move, which runs a call for each window of items.
pub(crate) struct BulkMove<'a> {
    pub(crate) source: &'a ItemStore,
    pub(crate) holds: &'a Target,
    pub(crate) destination: &'a ItemStore,
    /// How many more items may move.
    pub(crate) max: usize,
    /// The old paths of the items that have moved, and were not reported yet.
    pub(crate) moved: Vec<String>,
}

/// A node that was read, with the ACL that its items get.
struct Node {
    entry: QueueEntry,
    data: Vec<u8>,
    stat: Stat,
    acl: Vec<Acl>,
}

/// The operations that move the first items of some nodes.
#[derive(Default)]
struct Batch {
    removals: Vec<NodeRemoval>,
    creates: Transaction<'static>,
    /// How many items leave each node.
    counts: Vec<usize>,
}

enum Outcome {
    Moved,
    /// A consumer has taken or held the node at this index.
    Lost {
        index: usize,
    },
    /// One of the queues has changed, so the nodes must be read again.
    Outdated,
}

impl BulkMove<'_> {
    /// Moves the items with these node names, in this order.
    pub(crate) fn run<N: AsRef<str>>(
        mut self,
        names: impl IntoIterator<Item = N>,
        mut on_moved: impl FnMut(&str),
    ) -> Result<()> {
        let ItemStore { target, kind, .. } = self.source;
        self.source.check_destination("move_items", self.destination)?;
        let parse = |name: &str| {
            let why = "this is not the name of an item of the queue's kind";
            kind.parse(name).ok_or_else(|| Error::invalid("move_items", &target.below(name), why))
        };
        let mut entries: VecDeque<_> =
            names.into_iter().map(|name| parse(name.as_ref())).collect::<Result<_>>()?;
        entries.retain(|entry| *kind != QueueKind::Delay || entry.rank <= clock::now_ms());
        while !entries.is_empty() && self.max > 0 {
            let result = target.run_action("move_items", |call| {
                let before = (entries.len(), self.max);
                while (entries.len(), self.max) == before {
                    self.move_window(&mut entries, &call.session(&target.client)?, call)?;
                }
                Ok(())
            });
            self.moved.drain(..).for_each(|path| on_moved(&path));
            result?;
        }
        Ok(())
    }

    /// Reads some of the first `entries`, and removes those that it has moved or that others have.
    fn move_window(
        &mut self,
        entries: &mut VecDeque<QueueEntry>,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<()> {
        let ItemStore { target, directory, .. } = self.source;
        let len = entries.len().min(MAX_WINDOW_LEN).min(self.max.saturating_add(SPARE_READS));
        let window = Vec::from_iter(entries.iter().take(len).cloned());
        let mut stat = match call.read(session, op::GetData::new(&*target.path)) {
            Ok((_, stat)) => stat,
            Err(error) if error.is_no_node() => {
                entries.clear();
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let check = directory.prepare_check(&window, &mut stat, target, session, call)?;
        let (mut nodes, read_count) = self.read(window, session, call)?;
        entries.drain(..read_count);

        let mut batch_len = nodes.len();
        while !nodes.is_empty() && self.max > 0 {
            let batch = self.plan(nodes.iter().take(batch_len))?;
            match self.commit(&batch, &check, session, call)? {
                Outcome::Moved => {
                    for (removal, count) in batch.removals.iter().zip(batch.counts) {
                        self.moved.extend(iter::repeat_n(removal.path.clone(), count));
                        self.max -= count;
                    }
                    let has_remainder = batch.removals.iter().any(|it| it.remainder.is_some());
                    nodes.drain(..batch.removals.len() - usize::from(has_remainder));
                    if has_remainder || !check.has_only_checks() {
                        break;
                    }
                    batch_len = batch_len.saturating_mul(2);
                }
                Outcome::Lost { index } => {
                    nodes.remove(index);
                    batch_len = batch_len.div_ceil(2);
                }
                Outcome::Outdated => break,
            }
        }
        nodes.into_iter().rev().for_each(|node| entries.push_front(node.entry));
        Ok(())
    }

    /// Reads as many of the first nodes of `window` as fit into one transaction. Returns those that
    /// exist, and the number of entries that it has read. Fails if the first node cannot be moved.
    fn read(
        &self,
        window: Vec<QueueEntry>,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<(VecDeque<Node>, usize)> {
        let target = &self.source.target;
        let path = |entry: &QueueEntry| target.below(&entry.name);
        let replies = read_all(session, window.iter().map(|it| op::GetAcl::new(path(it))), call)?;
        let mut room = session.scope().max_request / 2;
        let mut found = Vec::new();
        let mut read_count = 0;
        for (entry, reply) in window.into_iter().zip(replies) {
            let reply = reply
                .and_then(|(acl, stat)| Ok((acls::reveal(acl, &target.acl, &path(&entry))?, stat)));
            match reply {
                Ok((acl, stat)) => {
                    let len =
                        self.op_len(&entry, &acl) + usize::try_from(stat.data_length).unwrap_or(0);
                    if len > room && !found.is_empty() {
                        break;
                    }
                    room = room.saturating_sub(len);
                    found.push((read_count, entry, acl, stat.czxid));
                }
                Err(error) if error.is_no_node() => {}
                Err(error) if found.is_empty() => return Err(error),
                Err(_) => break,
            }
            read_count += 1;
        }
        if found.is_empty() {
            return Ok((VecDeque::new(), read_count));
        }

        let destination = Destination::prepare(self.destination, target, session, call)?;
        let reads = found.iter().map(|(_, entry, ..)| op::GetData::new(path(entry)));
        let replies = read_all(session, reads, call)?;
        let mut nodes = VecDeque::new();
        for ((position, entry, acl, czxid), reply) in found.into_iter().zip(replies) {
            let node = reply.and_then(|(data, stat)| {
                let node = Node { entry, data, stat, acl: destination.acl_for(acl)? };
                self.payloads(&node)?;
                Ok(node)
            });
            match node {
                Ok(node) if node.stat.czxid == czxid => nodes.push_back(node),
                Err(error) if !error.is_no_node() && nodes.is_empty() => return Err(error),
                Err(error) if !error.is_no_node() => return Ok((nodes, position)),
                // The item has left the queue since its ACL was read.
                _ => {}
            }
        }
        Ok((nodes, read_count))
    }

    /// Returns an upper bound for the size of the operations that move one item, without its data.
    fn op_len(&self, entry: &QueueEntry, acl: &[Acl]) -> usize {
        let parents = [self.holds, self.holds, &self.source.target, &self.destination.target];
        // The hold that the transaction creates and deletes has an ACL too.
        let entries = acl.iter().chain(&*self.source.target.acl);
        let acl_len: usize =
            entries.map(|it| ACL_ENTRY_OVERHEAD + it.scheme.len() + it.id.len()).sum();
        acl_len + parents.iter().map(|it| it.op_len(entry.name.len())).sum::<usize>()
    }

    fn payloads<'n>(&self, node: &'n Node) -> Result<Vec<&'n [u8]>> {
        self.source.kind.unpack(&node.data).ok_or_else(|| Error::Recipe {
            why: RecipeError::Unreadable,
            at: At::new("move_items", self.source.target.below(&node.entry.name)),
        })
    }

    /// Gives each item a node of its own, also if Curator has put several into one. The new ACLs may be
    /// longer than those that sized the read, so the batch can end before the last node.
    fn plan<'n>(&self, nodes: impl Iterator<Item = &'n Node>) -> Result<Batch> {
        let kind = self.source.kind;
        let mut batch = Batch::default();
        let mut wanted = self.max.min(MAX_WINDOW_LEN);
        let mut room = self.source.target.client.scope().max_request / 4 * 3;
        for node in nodes {
            let payloads = self.payloads(node)?;
            let item_len = self.op_len(&node.entry, &node.acl);
            room = room.saturating_sub(node.data.len());
            if room < item_len && !batch.removals.is_empty() {
                break;
            }
            let count = wanted.min(payloads.len()).min((room / item_len).max(1));
            room = room.saturating_sub(count * item_len);
            let (moved, rest) = payloads.split_at(count);
            for payload in moved {
                let item = kind.item(&node.entry, payload.to_vec(), &node.data);
                let create = op::Create::new(self.destination.target.below(node.entry.prefix()));
                let create = create.data(kind.pack(&item).into_owned()).acl(node.acl.clone());
                batch.creates = batch.creates.op(create.mode(CreateMode::PersistentSequential));
            }
            batch.counts.push(moved.len());
            batch.removals.push(NodeRemoval {
                path: self.source.target.below(&node.entry.name),
                max_czxid: node.stat.czxid,
                version: node.stat.version.into(),
                remainder: if rest.is_empty() {
                    None
                } else {
                    Some(curator_format::pack_remainder(rest))
                },
                hold_path: Some(self.holds.below(&node.entry.name)),
            });
            wanted -= moved.len();
            if wanted == 0 || !rest.is_empty() {
                break;
            }
        }
        Ok(batch)
    }

    fn commit(
        &self,
        batch: &Batch,
        directory_check: &Transaction<'static>,
        session: &Session,
        call: &Call<'_>,
    ) -> Result<Outcome> {
        let removal_count = OPS_WITH_HOLD * batch.removals.len();
        loop {
            // After a lost reply, this node shows whether the transaction was applied. The items
            // cannot, because consumers remove them too.
            let mut receipt = HoldMarker::new(self.holds, "move", session);
            let ops = self.source.removal_transaction(&batch.removals).and(directory_check.clone());
            let ops = ops.and(batch.creates.clone()).op(receipt.create_op(self.holds));
            match call.write(session, ops, Repeat::IfNotApplied) {
                Ok(_) => break,
                Err(error @ Error::Transaction { index, code, .. }) => {
                    receipt.note_absent();
                    match code {
                        Code::NoNode if index == 0 => self.ensure_holds(call)?,
                        Code::NoNode | Code::BadVersion | Code::NodeExists
                            if index < removal_count =>
                        {
                            return Ok(Outcome::Lost { index: index / OPS_WITH_HOLD });
                        }
                        Code::NoNode | Code::BadVersion => return Ok(Outcome::Outdated),
                        _ => return Err(error),
                    }
                }
                Err(error) if error.applied() == Applied::Unknown && error.is_transient() => {
                    if call
                        .read_after_sync(session, || call.exists(session, &receipt.path))?
                        .exists()
                    {
                        break;
                    }
                    call.note_not_applied();
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(last) = batch.removals.last() {
            renew_if_due(&self.source.target.client, &last.path);
        }
        Ok(Outcome::Moved)
    }

    /// Creates the parent of the holds. A named ACL is meant for the destination, and must not lock
    /// the consumers out of an open source.
    fn ensure_holds(&self, call: &Call<'_>) -> Result<()> {
        if self.holds.has_named_acl
            && let SeenAcl::Whole(acl) = inherited_acl::read(&self.source.target, call)?
            && inherited_acl::is_open(&acl)
        {
            return self.holds.with_acl(acl).ensure(call, &self.holds.path);
        }
        self.source.ensure_holds(self.holds, call)
    }
}

/// The most items that one transaction moves. Each of them needs four operations.
const MAX_WINDOW_LEN: usize = 500;

/// The permissions of an entry, and the lengths of its two texts.
const ACL_ENTRY_OVERHEAD: usize = 12;

/// A short move reads this many further items, in case consumers take the first ones.
const SPARE_READS: usize = 16;
