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

/// A node of the subtree. If the walk reads no data, `data` and `stat` are empty.
#[derive(Debug)]
pub(super) struct WalkedNode {
    pub(super) path: String,
    pub(super) data: Vec<u8>,
    pub(super) stat: Stat,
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
    with_data: bool,
    /// The number of the last round of reads.
    last_round: u64,
    /// How many entries at the front of the queue were scanned to plan the last round.
    scanned_count: usize,
    /// The expected size of a reply in bytes. A larger reply raises it at once; smaller replies
    /// lower it slowly.
    expected_reply_len: usize,
    /// The maximum number of reads in one round.
    max_round_reads: usize,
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
    /// A placeholder for a node's children. `round` is `None` until the read of their names is
    /// planned.
    UnlistedChildren {
        path: String,
        depth: usize,
        /// The number of children in the node's stat.
        child_count: usize,
        /// True if the walk does not read this node's data. It then returns the node when the list
        /// of its children arrives.
        returns_node: bool,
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

/// The result of one read of a walk.
#[derive(Debug)]
pub(super) enum WalkReply<T> {
    Read(T),
    Refused(Error),
    /// The read has to be sent again.
    Retry,
}

impl WalkQueue {
    pub(super) fn new(root: String, max_depth: usize, with_data: bool) -> Self {
        let first = if with_data {
            WalkEntry::UnreadNode { path: root, depth: 0, round: None }
        } else {
            WalkEntry::UnlistedChildren {
                path: root,
                depth: 0,
                child_count: 1,
                returns_node: true,
                round: None,
            }
        };
        Self {
            entries: VecDeque::from([first]),
            max_depth,
            prune: None,
            with_data,
            last_round: 0,
            scanned_count: 0,
            expected_reply_len: INITIAL_REPLY_LEN,
            max_round_reads: if with_data { MAX_ROUND_DATA_READS } else { MAX_ROUND_READS },
        }
    }

    /// Walks a node without its data, and its children with their data. The caller collects all
    /// children anyway, so the rounds may be large.
    pub(super) fn children_of(path: String) -> Self {
        Self { with_data: true, ..Self::new(path, 1, false) }
    }

    pub(super) fn pruned(self, prune: Option<PrunePredicate>) -> Self {
        Self { prune, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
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
        let max_reads = max_reads
            .min(MAX_ROUND_BYTES / self.expected_reply_len.max(1))
            .clamp(1, self.max_round_reads);
        self.last_round += 1;
        let mut scanned = Vec::with_capacity(self.scanned_count);
        let mut planned = 0;
        let mut nodes = 0;
        let mut bytes = 0;
        while planned < max_reads && nodes < READ_AHEAD_NODES && bytes < READ_AHEAD_BYTES {
            let Some(mut entry) = self.entries.pop_front() else { break };
            if self.is_pruned(&entry) {
                continue;
            }
            match &mut entry {
                WalkEntry::Ready(found) => {
                    nodes += 1;
                    bytes += found.as_ref().map_or(0, |found| found.data.len());
                }
                WalkEntry::UnreadNode { round, .. } => {
                    nodes += 1;
                    bytes += self.expected_reply_len;
                    planned += usize::from(round.is_none());
                    round.get_or_insert(self.last_round);
                }
                WalkEntry::UnlistedChildren { child_count, round, .. } => {
                    nodes += *child_count;
                    planned += usize::from(round.is_none());
                    round.get_or_insert(self.last_round);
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
            WalkEntry::UnlistedChildren { path, returns_node: false, round: None, .. }
            | WalkEntry::ListedChildren { parent: path, .. } => is_pruned(path),
            _ => false,
        }
    }

    /// Returns the entry for a child whose name was just listed.
    fn child_entry(&self, path: String, depth: usize) -> WalkEntry {
        if self.with_data {
            WalkEntry::UnreadNode { path, depth, round: None }
        } else if depth < self.max_depth {
            WalkEntry::UnlistedChildren {
                path,
                depth,
                child_count: 1,
                returns_node: true,
                round: None,
            }
        } else {
            // There is nothing to read.
            WalkEntry::Ready(Ok(WalkedNode { path, data: Vec::new(), stat: Stat::default() }))
        }
    }

    /// Returns the nodes whose data is read in the round that was planned last.
    pub(super) fn planned_nodes(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().take(self.scanned_count).filter_map(|entry| match entry {
            WalkEntry::UnreadNode { path, round, .. } if *round == Some(self.last_round) => {
                Some(path.as_str())
            }
            _ => None,
        })
    }

    /// Returns the nodes whose children are listed in the round that was planned last.
    pub(super) fn planned_parents(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().take(self.scanned_count).filter_map(|entry| match entry {
            WalkEntry::UnlistedChildren { path, round, .. } if *round == Some(self.last_round) => {
                Some(path.as_str())
            }
            _ => None,
        })
    }

    /// Stores the replies to a round. They must be in the order of
    /// [`planned_nodes`](Self::planned_nodes) and [`planned_parents`](Self::planned_parents).
    pub(super) fn apply_replies(
        &mut self,
        number: u64,
        mut data: impl ExactSizeIterator<Item = WalkReply<(Vec<u8>, Stat)>>,
        mut children: impl ExactSizeIterator<Item = WalkReply<ChildNames>>,
    ) {
        let mut scanned = Vec::new();
        while data.len() + children.len() > 0 {
            match self.entries.pop_front() {
                Some(WalkEntry::UnreadNode { path, depth, round }) if round == Some(number) => {
                    let answer = data.next().unwrap_or(WalkReply::Retry);
                    self.on_data(path, depth, answer, &mut scanned);
                }
                Some(WalkEntry::UnlistedChildren {
                    path,
                    depth,
                    child_count,
                    returns_node,
                    round,
                }) if round == Some(number) => match children.next() {
                    Some(WalkReply::Read(names)) => {
                        self.on_children(path, depth, returns_node, names, &mut scanned);
                    }
                    Some(WalkReply::Refused(error)) => {
                        scanned.extend(entry_for_refusal(error, depth == 0 && returns_node));
                    }
                    _ => scanned.push(WalkEntry::UnlistedChildren {
                        path,
                        depth,
                        child_count,
                        returns_node,
                        round: None,
                    }),
                },
                Some(entry) => scanned.push(entry),
                None => break,
            }
        }
        self.push_all_front(scanned);
    }

    fn on_data(
        &mut self,
        path: String,
        depth: usize,
        answer: WalkReply<(Vec<u8>, Stat)>,
        scanned: &mut Vec<WalkEntry>,
    ) {
        match answer {
            WalkReply::Read((data, stat)) => {
                self.note_reply_len(data.len());
                let child_count = usize::try_from(stat.num_children).unwrap_or(0);
                let has_children = child_count > 0 && depth < self.max_depth;
                let parent = if has_children { Some(path.clone()) } else { None };
                scanned.push(WalkEntry::Ready(Ok(WalkedNode { path, data, stat })));
                if let Some(path) = parent {
                    scanned.push(WalkEntry::UnlistedChildren {
                        path,
                        depth,
                        child_count,
                        returns_node: false,
                        round: None,
                    });
                }
            }
            WalkReply::Refused(error) => scanned.extend(entry_for_refusal(error, depth == 0)),
            WalkReply::Retry => scanned.push(WalkEntry::UnreadNode { path, depth, round: None }),
        }
    }

    fn on_children(
        &mut self,
        path: String,
        depth: usize,
        returns_node: bool,
        mut names: ChildNames,
        scanned: &mut Vec<WalkEntry>,
    ) {
        self.note_reply_len(names.text_len());
        names.sort();
        if returns_node {
            let path = path.clone();
            let found = WalkedNode { path, data: Vec::new(), stat: Stat::default() };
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

    fn note_reply_len(&mut self, len: usize) {
        self.expected_reply_len =
            (len + REPLY_OVERHEAD).max(self.expected_reply_len - self.expected_reply_len / 8);
    }

    fn push_all_front(&mut self, scanned: Vec<WalkEntry>) {
        scanned.into_iter().rev().for_each(|entry| self.entries.push_front(entry));
    }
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

    /// Walks with three rounds in flight. Each `again`th read has to be repeated. Returns the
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
        let reads = Cell::new(0);
        let is_lost = || {
            reads.set(reads.get() + 1);
            reads.get() % again == 0
        };
        while !queue.is_empty() {
            while let Some(next) = queue.take() {
                found.push(next.expect("no error").path);
            }
            while rounds.len() < 3 {
                let Some(number) = queue.plan_round(max_reads) else { break };
                let nodes: Vec<_> = queue.planned_nodes().map(str::to_owned).collect();
                let lists: Vec<_> = queue.planned_parents().map(str::to_owned).collect();
                rounds.push_back((number, nodes, lists));
            }
            let in_flight = rounds.iter().map(|(_, nodes, lists)| nodes.len() + lists.len()).sum();
            most_reads = most_reads.max(in_flight);
            let Some((number, nodes, lists)) = rounds.pop_front() else { continue };
            let read = |path: &String| {
                let (names, len) = &tree[path];
                let num_children = names.len() as i32;
                (vec![0; *len], Stat { num_children, ..Stat::default() })
            };
            let list = |path: &String| tree[path].0.iter().collect();
            let data = nodes
                .iter()
                .map(|path| if is_lost() { WalkReply::Retry } else { WalkReply::Read(read(path)) });
            let children = lists
                .iter()
                .map(|path| if is_lost() { WalkReply::Retry } else { WalkReply::Read(list(path)) });
            queue.apply_replies(number, data, children);
            let held = queue.entries.iter().map(|entry| match entry {
                WalkEntry::Ready(Ok(found)) => found.data.len(),
                _ => 0,
            });
            most_bytes = most_bytes.max(held.sum());
        }
        (found, most_reads, most_bytes)
    }

    proptest! {
        #[test]
        fn pruned_node_is_returned_without_its_subtree(
            nodes in prop::collection::vec((0_u8..20, 0_u16..9), 0..100),
            with_data: bool,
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
            let queue = WalkQueue::new("/".to_owned(), usize::MAX, with_data).pruned(Some(prune));
            prop_assert_eq!(walk(&tree, queue, again, max_reads).0, expected);
        }

        #[test]
        fn order_does_not_depend_on_what_is_read_when(
            nodes in prop::collection::vec((0_u8..20, 0_u16..9), 0..300),
            max_depth in prop_oneof![Just(usize::MAX), 0_usize..5],
            with_data: bool,
            again in 2_usize..50,
            max_reads in 1_usize..50,
        ) {
            let tree = tree(&nodes);
            let mut expected = Vec::new();
            in_order(&tree, "/", max_depth, &mut expected);
            let queue = WalkQueue::new("/".to_owned(), max_depth, with_data);
            prop_assert_eq!(walk(&tree, queue, again, max_reads).0, expected);
        }
    }

    #[test]
    fn large_nodes_that_follow_small_ones_do_not_arrive_in_thousands() {
        let names: Vec<_> = (0..5_000).map(|n| n.to_string()).collect();
        let mut tree: Tree =
            names.iter().map(|name| (format!("/{name}"), Default::default())).collect();
        tree.insert("/".to_owned(), (names, 0));
        let queue = WalkQueue::new("/".to_owned(), usize::MAX, true);
        let (found, reads, _) = walk(&tree, queue, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 5_001);
        assert!(reads <= 400, "{reads} in flight");
    }

    #[test]
    fn much_data_is_read_in_small_numbers() {
        // All others are children of the first.
        let mut tree = tree(&(0..251_u8).map(|n| (n.saturating_sub(1), 0)).collect::<Vec<_>>());
        assert_eq!(tree["/0"].0.len(), 250);
        tree.values_mut().for_each(|(_, len)| *len = 1_000_000);
        let mut queue = WalkQueue::new("/".to_owned(), usize::MAX, true);
        queue.note_reply_len(1_000_000);
        let (found, reads, bytes) = walk(&tree, queue, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 252);
        assert!(reads <= 3 * MAX_ROUND_BYTES / 1_000_000, "{reads} in flight");
        assert!(bytes <= READ_AHEAD_BYTES + MAX_ROUND_BYTES, "{bytes} bytes held");
    }
}
