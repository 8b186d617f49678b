//! The nodes that a walk has found and not returned yet.

use std::collections::VecDeque;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// A node of the subtree. `data` and `stat` may be empty if the walk does not return them.
#[derive(Debug)]
pub(super) struct WalkedNode {
    pub(super) path: String,
    pub(super) data: Vec<u8>,
    pub(super) stat: Stat,
}

/// What a walk returns of each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WalkContent {
    Paths,
    Stats,
    Data,
}

/// Returns true for the path of a node whose children are left out.
#[derive(Clone)]
pub(super) struct PrunePredicate(
    pub(super) Arc<dyn Fn(&str) -> bool + Send + Sync + RefUnwindSafe>,
);

impl fmt::Debug for PrunePredicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrunePredicate").finish_non_exhaustive()
    }
}

/// The nodes that a walk has not returned yet, in the order in which it returns them.
///
/// ```text
/// /a  found      returned next
/// /a  children   their names are in flight, or not asked for yet
/// /b  node       its data is in flight, or not asked for yet
///     names      "c", "d" … "z": the siblings of /b that come after it
/// ```
///
/// Entries are read from the front, up to [`READ_AHEAD_NODES`] nodes ahead. The children of a node
/// are inserted behind it, and push later entries back. So the queue may hold [`READ_AHEAD_NODES`]
/// nodes for each level of the subtree.
#[derive(Debug)]
pub(super) struct WalkQueue {
    entries: VecDeque<WalkEntry>,
    max_depth: usize,
    prune: Option<PrunePredicate>,
    content: WalkContent,
    /// The number of the last round of reads.
    last_round: u64,
    /// How many entries at the front of the queue were scanned to plan the last round.
    scanned_count: usize,
    /// The expected size of a node's data.
    data_len: ExpectedLen,
    /// The expected size of a list of children.
    list_len: ExpectedLen,
    /// The maximum number of reads in one round.
    max_round_reads: usize,
}

/// The expected size of a reply in bytes. A larger reply raises it at once; smaller replies lower
/// it slowly.
#[derive(Clone, Copy, Debug)]
struct ExpectedLen(usize);

impl ExpectedLen {
    fn note_reply(&mut self, len: usize) {
        self.0 = (len + REPLY_OVERHEAD).max(self.0 - self.0 / 8);
    }
}

#[derive(Debug)]
enum WalkEntry {
    Ready(Result<WalkedNode>),
    /// A node whose data is still missing. `round` is `None` until the read is planned.
    UnreadNode {
        path: String,
        depth: usize,
        round: Option<u64>,
    },
    /// A node that may be large, and of which only the stat is wanted. Another read
    /// follows `exists`, because servers before 3.8.4 and 3.9.2 return the stat of an unreadable node.
    UnknownStat {
        path: String,
        depth: usize,
        round: Option<u64>,
    },
    /// A placeholder for a node's children. `round` is `None` until the read of their names is
    /// planned.
    UnlistedChildren {
        parent: Parent,
        round: Option<u64>,
    },
    ListedChildren {
        parent: String,
        /// The children's names, sorted.
        names: ChildNames,
        next_index: usize,
        /// The depth of the children.
        depth: usize,
    },
}

/// A node whose children are to be listed.
#[derive(Debug)]
struct Parent {
    path: String,
    depth: usize,
    /// The number of children in the node's stat.
    child_count: usize,
    /// The stat with which the walk returns this node when the list arrives. `None` if the read of
    /// its data returns the node.
    unreturned_stat: Option<Stat>,
}

impl WalkEntry {
    fn unlisted(
        path: String,
        depth: usize,
        child_count: usize,
        unreturned_stat: Option<Stat>,
    ) -> Self {
        let parent = Parent { path, depth, child_count, unreturned_stat };
        Self::UnlistedChildren { parent, round: None }
    }
}

/// The requests of a walk.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReadKind {
    Stat,
    Data,
    Children,
}

/// The result of one read of a walk.
#[derive(Debug)]
pub(super) enum WalkReply<T> {
    Read(T),
    Refused(Error),
    /// The read has to be sent again.
    Retry,
}

impl WalkQueue {
    pub(super) fn new(root: String, max_depth: usize, content: WalkContent) -> Self {
        let mut entries = VecDeque::new();
        let mut max_round_reads = MAX_ROUND_DATA_READS;
        if content == WalkContent::Paths {
            entries.push_back(WalkEntry::unlisted(root, 0, 1, Some(Stat::default())));
            max_round_reads = MAX_ROUND_READS;
        } else {
            entries.push_back(WalkEntry::UnreadNode { path: root.clone(), depth: 0, round: None });
            // A root usually has children, so its list shares the round trip of its data.
            if max_depth > 0 {
                entries.push_back(WalkEntry::unlisted(root, 0, 1, None));
            }
        }
        Self {
            entries,
            max_depth,
            prune: None,
            content,
            last_round: 0,
            scanned_count: 0,
            data_len: ExpectedLen(INITIAL_REPLY_LEN),
            list_len: ExpectedLen(INITIAL_REPLY_LEN),
            max_round_reads,
        }
    }

    /// Walks a node without its data, and its children with their data. The caller collects all
    /// children anyway, so the rounds may be large.
    pub(super) fn children_of(path: String) -> Self {
        Self { content: WalkContent::Data, ..Self::new(path, 1, WalkContent::Paths) }
    }

    pub(super) fn pruned(self, prune: Option<PrunePredicate>) -> Self {
        Self { prune, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns how many rounds may be in flight.
    pub(super) fn max_rounds(&self) -> usize {
        let is_small = match self.content {
            WalkContent::Paths => self.list_len.0 <= INITIAL_REPLY_LEN,
            WalkContent::Stats => !self.avoids_data(),
            WalkContent::Data => self.data_len.0 <= INITIAL_REPLY_LEN,
        };
        if is_small { MAX_ROUNDS } else { MAX_LARGE_ROUNDS }
    }

    /// Whether the next nodes are too large to read their data only for their stats. Reads of data
    /// are merged, and `exists` is not.
    fn avoids_data(&self) -> bool {
        self.content == WalkContent::Stats && self.data_len.0 > MAX_UNWANTED_DATA_LEN
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Returns the next node, or `None` if the queue is empty or its first entry is still unread.
    pub(super) fn take(&mut self) -> Option<Result<WalkedNode>> {
        match self.entries.pop_front()? {
            WalkEntry::Ready(found) => Some(found),
            entry => {
                self.entries.push_front(entry);
                None
            }
        }
    }

    /// Plans the next round, with at most `max_reads` reads. Returns the round's number, or `None`
    /// if all entries within the read-ahead are in flight or found.
    pub(super) fn plan_round(&mut self, max_reads: usize) -> Option<u64> {
        let max_reads = max_reads.clamp(1, self.max_round_reads);
        self.last_round += 1;
        let mut scanned = Vec::with_capacity(self.scanned_count);
        let mut planned = 0;
        let mut planned_bytes = 0;
        let mut nodes = 0;
        let mut bytes = 0;
        while planned < max_reads && nodes < READ_AHEAD_NODES && bytes < READ_AHEAD_BYTES {
            let Some(mut entry) = self.entries.pop_front() else { break };
            if self.is_pruned(&entry) {
                continue;
            }
            let (round, reply_len) = match &mut entry {
                WalkEntry::Ready(found) => {
                    nodes += 1;
                    bytes += found.as_ref().map_or(0, |found| found.data.len());
                    scanned.push(entry);
                    continue;
                }
                WalkEntry::UnreadNode { round, .. } => {
                    nodes += 1;
                    bytes += self.data_len.0;
                    (round, self.data_len.0)
                }
                WalkEntry::UnknownStat { round, .. } => {
                    nodes += 1;
                    (round, REPLY_OVERHEAD)
                }
                WalkEntry::UnlistedChildren { parent, round } => {
                    nodes += parent.child_count;
                    (round, self.list_len.0)
                }
                WalkEntry::ListedChildren { parent, names, next_index, depth } => {
                    if let Some(name) = names.get(*next_index) {
                        let child = self.child_entry(path::join(parent, name), *depth);
                        *next_index += 1;
                        self.entries.push_front(entry);
                        self.entries.push_front(child);
                    }
                    continue;
                }
            };
            if round.is_none() {
                planned_bytes += reply_len;
                if planned > 0 && planned_bytes > MAX_ROUND_BYTES {
                    self.entries.push_front(entry);
                    break;
                }
                planned += 1;
                *round = Some(self.last_round);
            }
            scanned.push(entry);
        }
        self.scanned_count = scanned.len();
        self.push_all_front(scanned);
        if planned > 0 { Some(self.last_round) } else { None }
    }

    /// Whether the entry stands only for unwanted children, and has no read in flight.
    fn is_pruned(&self, entry: &WalkEntry) -> bool {
        let Some(PrunePredicate(is_pruned)) = &self.prune else { return false };
        match entry {
            WalkEntry::UnlistedChildren {
                parent: Parent { path, unreturned_stat: None, .. },
                round: None,
            }
            | WalkEntry::ListedChildren { parent: path, .. } => is_pruned(path),
            _ => false,
        }
    }

    /// Returns the entry for a child whose name was just listed.
    fn child_entry(&self, path: String, depth: usize) -> WalkEntry {
        if self.avoids_data() {
            WalkEntry::UnknownStat { path, depth, round: None }
        } else if self.content != WalkContent::Paths {
            WalkEntry::UnreadNode { path, depth, round: None }
        } else if depth < self.max_depth {
            WalkEntry::unlisted(path, depth, 1, Some(Stat::default()))
        } else {
            // There is nothing to read.
            WalkEntry::Ready(Ok(WalkedNode { path, data: Vec::new(), stat: Stat::default() }))
        }
    }

    /// Returns the nodes that get a read of this kind in the round that was planned last.
    pub(super) fn planned(&self, kind: ReadKind) -> impl Iterator<Item = &str> {
        self.entries.iter().take(self.scanned_count).filter_map(move |entry| {
            let (path, round) = match (kind, entry) {
                (ReadKind::Data, WalkEntry::UnreadNode { path, round, .. })
                | (ReadKind::Stat, WalkEntry::UnknownStat { path, round, .. }) => (path, round),
                (ReadKind::Children, WalkEntry::UnlistedChildren { parent, round }) => {
                    (&parent.path, round)
                }
                _ => return None,
            };
            if *round == Some(self.last_round) { Some(path.as_str()) } else { None }
        })
    }

    /// Stores the replies to a round. They must be in the order of [`planned`](Self::planned).
    /// Returns whether the nodes were much larger than the round has expected.
    pub(super) fn apply_replies(
        &mut self,
        number: u64,
        mut stats: impl ExactSizeIterator<Item = WalkReply<Option<Stat>>>,
        mut data: impl ExactSizeIterator<Item = WalkReply<(Vec<u8>, Stat)>>,
        mut children: impl ExactSizeIterator<Item = WalkReply<ChildNames>>,
    ) -> bool {
        let mut scanned = Vec::new();
        let mut bytes = 0;
        while stats.len() + data.len() + children.len() > 0 {
            match self.entries.pop_front() {
                Some(WalkEntry::UnknownStat { path, depth, round }) if round == Some(number) => {
                    let reply = stats.next().unwrap_or(WalkReply::Retry);
                    scanned.extend(self.after_stat(path, depth, reply));
                }
                Some(WalkEntry::UnreadNode { path, depth, round }) if round == Some(number) => {
                    let reply = data.next().unwrap_or(WalkReply::Retry);
                    if let WalkReply::Read((data, _)) = &reply {
                        bytes += data.len();
                    }
                    self.on_data(path, depth, reply, &mut scanned);
                }
                Some(WalkEntry::UnlistedChildren { parent, round }) if round == Some(number) => {
                    let reply = children.next().unwrap_or(WalkReply::Retry);
                    self.on_children(parent, reply, &mut scanned);
                }
                Some(entry) => scanned.push(entry),
                None => break,
            }
        }
        self.push_all_front(scanned);
        bytes > 2 * MAX_ROUND_BYTES
    }

    /// Forgets the reads of a round whose replies are not wanted, so that they are planned again.
    pub(super) fn cancel_round(&mut self, number: u64) {
        for entry in &mut self.entries {
            if let WalkEntry::UnreadNode { round, .. }
            | WalkEntry::UnknownStat { round, .. }
            | WalkEntry::UnlistedChildren { round, .. } = entry
            {
                round.take_if(|round| *round == number);
            }
        }
    }

    /// Returns the entry that follows the reply to `exists`, unless the node is gone.
    fn after_stat(
        &mut self,
        path: String,
        depth: usize,
        reply: WalkReply<Option<Stat>>,
    ) -> Option<WalkEntry> {
        let stat = match reply {
            WalkReply::Read(stat) => stat?,
            WalkReply::Refused(error) => return entry_for_refusal(error, false),
            WalkReply::Retry => return Some(WalkEntry::UnknownStat { path, depth, round: None }),
        };
        self.data_len.note_reply(usize::try_from(stat.data_length).unwrap_or(0));
        let child_count = usize::try_from(stat.num_children).unwrap_or(0);
        let is_last_level = depth >= self.max_depth
            || self.prune.as_ref().is_some_and(|PrunePredicate(is_pruned)| is_pruned(&path));
        if is_last_level && child_count > 0 {
            // The list is not wanted either, and unlike the data it may exceed the limit of a reply.
            return Some(WalkEntry::UnreadNode { path, depth, round: None });
        }
        Some(WalkEntry::unlisted(path, depth, child_count.max(1), Some(stat)))
    }

    fn on_data(
        &mut self,
        path: String,
        depth: usize,
        reply: WalkReply<(Vec<u8>, Stat)>,
        scanned: &mut Vec<WalkEntry>,
    ) {
        match reply {
            WalkReply::Read((data, stat)) => {
                self.data_len.note_reply(data.len());
                let child_count = usize::try_from(stat.num_children).unwrap_or(0);
                // The root has an entry for its children already.
                let has_children = child_count > 0 && (1..self.max_depth).contains(&depth);
                let parent = if has_children { Some(path.clone()) } else { None };
                scanned.push(WalkEntry::Ready(Ok(WalkedNode { path, data, stat })));
                scanned.extend(parent.map(|it| WalkEntry::unlisted(it, depth, child_count, None)));
            }
            WalkReply::Refused(error) => {
                if depth == 0 {
                    self.entries.clear();
                }
                scanned.extend(entry_for_refusal(error, depth == 0));
            }
            WalkReply::Retry => scanned.push(WalkEntry::UnreadNode { path, depth, round: None }),
        }
    }

    fn on_children(
        &mut self,
        parent: Parent,
        reply: WalkReply<ChildNames>,
        scanned: &mut Vec<WalkEntry>,
    ) {
        let mut names = match reply {
            WalkReply::Read(names) => names,
            WalkReply::Refused(error) => {
                let is_root = parent.depth == 0 && parent.unreturned_stat.is_some();
                return scanned.extend(entry_for_refusal(error, is_root));
            }
            WalkReply::Retry => {
                return scanned.push(WalkEntry::UnlistedChildren { parent, round: None });
            }
        };
        let Parent { path, depth, unreturned_stat, .. } = parent;
        self.list_len.note_reply(names.text_len());
        names.sort();
        if let Some(stat) = unreturned_stat {
            let found = WalkedNode { path: path.clone(), data: Vec::new(), stat };
            scanned.push(WalkEntry::Ready(Ok(found)));
        }
        if !names.is_empty() && depth < self.max_depth {
            scanned.push(WalkEntry::ListedChildren {
                parent: path,
                names,
                next_index: 0,
                depth: depth + 1,
            });
        }
    }

    fn push_all_front(&mut self, scanned: Vec<WalkEntry>) {
        scanned.into_iter().rev().for_each(|entry| self.entries.push_front(entry));
    }
}

/// Returns among how many rounds a walk divides the client's limit for requests in flight. Fewer
/// rounds are better than rounds that are too short for a sample.
pub(super) fn rounds_within(limit: usize) -> usize {
    (limit / MAX_ROUND_DATA_READS).clamp(MAX_LARGE_ROUNDS, MAX_ROUNDS).min(limit)
}

/// Returns the error entry for a node that cannot be read. A deleted node gets no entry, unless it
/// is the root of the walk.
fn entry_for_refusal(error: Error, is_root: bool) -> Option<WalkEntry> {
    let is_gone = !is_root && error.code() == Some(Code::NoNode);
    if is_gone { None } else { Some(WalkEntry::Ready(Err(error))) }
}

/// How many nodes a walk reads ahead.
const READ_AHEAD_NODES: usize = 4_096;

/// How many bytes of data a walk reads ahead.
const READ_AHEAD_BYTES: usize = 16 * 1024 * 1024;

/// The maximum number of rounds in flight. Each needs two round trips, of which one is for its
/// sample. So 10 ms from the server, a walk reads up to 64,000 nodes per second.
const MAX_ROUNDS: usize = 10;

/// The same for large nodes. These rounds keep the server busy while the caller works.
const MAX_LARGE_ROUNDS: usize = 3;

/// Up to this size, unwanted data costs less than a request of its own for the stat.
const MAX_UNWANTED_DATA_LEN: usize = 4 * 1024;

/// The maximum number of reads in one round.
const MAX_ROUND_READS: usize = 1_024;

/// The maximum number of reads in one round of a walk that returns data. It bounds memory: when the
/// nodes suddenly get large, each round in flight returns this many of them before the walk adapts.
/// A higher limit is faster only with a distant server.
const MAX_ROUND_DATA_READS: usize = 128;

/// The size in bytes that the replies to a round should not exceed.
const MAX_ROUND_BYTES: usize = 4 * 1024 * 1024;

/// The expected size in bytes of a reply before the first one has arrived.
const INITIAL_REPLY_LEN: usize = 16 * 1024;

/// The bytes that a node takes besides its data: a [`Stat`] and a short path.
const REPLY_OVERHEAD: usize = 100;

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// The names of the children of each node, and the size of its data.
    type Tree = BTreeMap<String, (Vec<String>, usize)>;

    /// Each node is added below one of the last few, so trees are wide, deep, or both.
    fn tree(nodes: &[(u8, u16)]) -> Tree {
        let mut tree = Tree::from([("/".to_owned(), (Vec::new(), 0))]);
        let mut paths = vec!["/".to_owned()];
        for (n, (back, len)) in nodes.iter().enumerate() {
            let parent = paths[paths.len().saturating_sub(1 + usize::from(*back))].clone();
            let name = format!("{n:x}");
            let path = path::join(&parent, &name);
            tree.get_mut(&parent).unwrap().0.push(name);
            tree.insert(path.clone(), (Vec::new(), usize::from(*len)));
            paths.push(path);
        }
        tree
    }

    /// The paths in the order that a walk promises.
    fn in_order(tree: &Tree, path: &str, depth: usize, found: &mut Vec<String>) {
        found.push(path.to_owned());
        if depth == 0 {
            return;
        }
        let mut names = tree[path].0.clone();
        names.sort();
        for name in &names {
            in_order(tree, &path::join(path, name), depth - 1, found);
        }
    }

    /// Each `again`th read of the walk has to be repeated. Returns the
    /// paths, the most reads that were in flight and the most bytes that were held.
    fn walk(
        tree: &Tree,
        mut queue: WalkQueue,
        again: usize,
        max_reads: usize,
    ) -> (Vec<String>, usize, usize) {
        let mut found = Vec::new();
        let mut rounds = VecDeque::new();
        let mut most_reads = 0;
        let mut most_bytes = 0;
        let reads = Cell::new(0_usize);
        let is_lost = || {
            reads.set(reads.get() + 1);
            reads.get().is_multiple_of(again)
        };
        while !queue.is_empty() {
            while let Some(next) = queue.take() {
                found.push(next.expect("no error").path);
            }
            while rounds.len() < queue.max_rounds() {
                let Some(number) = queue.plan_round(max_reads) else { break };
                let kinds = [ReadKind::Stat, ReadKind::Data, ReadKind::Children];
                let paths = |kind| Vec::from_iter(queue.planned(kind).map(str::to_owned));
                rounds.push_back((number, kinds.map(paths)));
            }
            let in_flight = rounds.iter().flat_map(|(_, paths)| paths).map(Vec::len).sum();
            most_reads = most_reads.max(in_flight);
            let Some((number, [stats, nodes, lists])) = rounds.pop_front() else { continue };
            if number % 7 == 0 && again != usize::MAX {
                queue.cancel_round(number);
                continue;
            }
            fn reply<T>(is_lost: bool, read: T) -> WalkReply<T> {
                if is_lost { WalkReply::Retry } else { WalkReply::Read(read) }
            }
            let stat = |path: &String| {
                let (names, len) = &tree[path];
                Stat {
                    num_children: names.len() as i32,
                    data_length: *len as i32,
                    ..Stat::default()
                }
            };
            queue.apply_replies(
                number,
                stats.iter().map(|path| reply(is_lost(), Some(stat(path)))),
                nodes.iter().map(|path| reply(is_lost(), (vec![0; tree[path].1], stat(path)))),
                lists.iter().map(|path| reply(is_lost(), tree[path].0.iter().collect())),
            );
            let held = queue.entries.iter().map(|entry| match entry {
                WalkEntry::Ready(Ok(found)) => found.data.len(),
                _ => 0,
            });
            most_bytes = most_bytes.max(held.sum());
        }
        (found, most_reads, most_bytes)
    }

    fn any_content() -> impl Strategy<Value = WalkContent> {
        prop::sample::select(vec![WalkContent::Paths, WalkContent::Stats, WalkContent::Data])
    }

    proptest! {
        #[test]
        fn pruned_node_is_returned_without_its_subtree(
            nodes in prop::collection::vec((0_u8..20, 0_u16..9), 0..100),
            content in any_content(),
            again in 2_usize..50,
            max_reads in 1_usize..50,
        ) {
            let mut tree = tree(&nodes);
            let mut expected = Vec::new();
            in_order(&tree, "/", usize::MAX, &mut expected);
            expected.retain(|path| !path.contains("3/"));
            // A read of one of these nodes would panic.
            tree.retain(|path, _| !path.contains("3/"));
            let prune = PrunePredicate(Arc::new(|path| path.ends_with('3')));
            let queue = WalkQueue::new("/".to_owned(), usize::MAX, content).pruned(Some(prune));
            prop_assert_eq!(walk(&tree, queue, again, max_reads).0, expected);
        }

        #[test]
        fn order_does_not_depend_on_what_is_read_when(
            nodes in prop::collection::vec((0_u8..20, prop_oneof![9 => 0_u16..9, 1 => Just(9_000)]), 0..300),
            max_depth in prop_oneof![Just(usize::MAX), 0_usize..5],
            content in any_content(),
            again in 2_usize..50,
            max_reads in 1_usize..50,
        ) {
            let tree = tree(&nodes);
            let mut expected = Vec::new();
            in_order(&tree, "/", max_depth, &mut expected);
            let queue = WalkQueue::new("/".to_owned(), max_depth, content);
            prop_assert_eq!(walk(&tree, queue, again, max_reads).0, expected);
        }
    }

    #[test]
    fn large_nodes_that_follow_small_ones_arrive_in_bounded_numbers() {
        let names: Vec<_> = (0..5_000).map(|n| n.to_string()).collect();
        let mut tree: Tree =
            names.iter().map(|name| (format!("/{name}"), Default::default())).collect();
        tree.insert("/".to_owned(), (names, 0));
        let queue = WalkQueue::new("/".to_owned(), usize::MAX, WalkContent::Data);
        let (found, reads, _) = walk(&tree, queue, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 5_001);
        assert!(reads <= 1_280, "{reads} in flight");
    }

    #[test]
    fn much_data_is_read_in_small_numbers() {
        // All others are children of the first.
        let mut tree = tree(&(0..251_u8).map(|n| (n.saturating_sub(1), 0)).collect::<Vec<_>>());
        assert_eq!(tree["/0"].0.len(), 250);
        tree.values_mut().for_each(|(_, len)| *len = 1_000_000);
        let mut queue = WalkQueue::new("/".to_owned(), usize::MAX, WalkContent::Data);
        queue.data_len.note_reply(1_000_000);
        let (found, reads, bytes) = walk(&tree, queue, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 252);
        assert!(reads <= 3 * MAX_ROUND_BYTES / 1_000_000, "{reads} in flight");
        assert!(bytes <= READ_AHEAD_BYTES + MAX_ROUND_BYTES, "{bytes} bytes held");
    }
}
