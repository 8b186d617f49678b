//! What a walk has found and not returned yet.

use std::collections::VecDeque;

use crate::error::{Error, Result};
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// A node of the subtree. Without its data, the [`Stat`] is empty too.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) path: String,
    pub(super) data: Vec<u8>,
    pub(super) stat: Stat,
}

/// The rest of a walk, in the order in which it is returned.
///
/// ```text
/// /a  found      returned next
/// /a  children   their names are in flight, or not asked for yet
/// /b  node       its data is in flight, or not asked for yet
///     names      "c", "d" … "z": the siblings of /b that come after it
/// ```
///
/// What comes first is read first. Reading stops [`AHEAD_NODES`] ahead. What is found there may
/// move further back, when the names of children are inserted before it. So the walk holds as many
/// nodes for each level, not for each node.
#[derive(Debug)]
pub(super) struct Upcoming {
    entries: VecDeque<Entry>,
    max_depth: usize,
    with_data: bool,
    /// The number of the last round of reads.
    round: u64,
    /// How many entries were passed while that round was chosen.
    passed: usize,
    /// The size in bytes of recent replies. It rises at once and falls slowly.
    reply_len: usize,
    /// The most reads in one round.
    round_reads: usize,
}

#[derive(Debug)]
enum Entry {
    Found(Result<Found>),
    /// A node whose data is read in the given round, or was not asked for yet.
    Node {
        path: String,
        depth: usize,
        round: Option<u64>,
    },
    /// The place of a node's children, whose names are read in the given round.
    Children {
        path: String,
        depth: usize,
        /// How many there were when the node was read.
        count: usize,
        /// Whether the node itself is returned with this reply, because its data is not read.
        is_new: bool,
        round: Option<u64>,
    },
    Names {
        parent: String,
        /// Sorted.
        names: ChildNames,
        next: usize,
        /// The depth of the children.
        depth: usize,
    },
}

/// What became of a read.
#[derive(Debug)]
pub(super) enum Answer<T> {
    Read(T),
    Refused(Error),
    /// It has to be sent again.
    Again,
}

impl Upcoming {
    pub(super) fn new(root: String, max_depth: usize, with_data: bool) -> Self {
        let first = match with_data {
            true => Entry::Node { path: root, depth: 0, round: None },
            false => Entry::Children { path: root, depth: 0, count: 1, is_new: true, round: None },
        };
        Self {
            entries: VecDeque::from([first]),
            max_depth,
            with_data,
            round: 0,
            passed: 0,
            reply_len: FIRST_REPLY,
            round_reads: if with_data { ROUND_NODES } else { ROUND_READS },
        }
    }

    /// A node whose data is not read, and its children with their data. The caller keeps all of
    /// them, so they need not arrive one after the other.
    pub(super) fn children_of(path: String) -> Self {
        Self { with_data: true, ..Self::new(path, 1, false) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Returns the next node, unless something before it has to be read first.
    pub(super) fn take(&mut self) -> Option<Result<Found>> {
        match self.entries.pop_front()? {
            Entry::Found(found) => Some(found),
            entry => {
                self.entries.push_front(entry);
                None
            }
        }
    }

    /// Chooses what to read in the next round, at most `most` reads. Returns the round's number, or
    /// `None` if everything that comes soon is in flight or found.
    pub(super) fn choose(&mut self, most: usize) -> Option<u64> {
        let most = most.min(ROUND_BYTES / self.reply_len.max(1)).clamp(1, self.round_reads);
        self.round += 1;
        let mut passed = Vec::with_capacity(self.passed);
        let (mut chosen, mut nodes, mut bytes) = (0, 0, 0);
        while chosen < most && nodes < AHEAD_NODES && bytes < AHEAD_BYTES {
            let Some(mut entry) = self.entries.pop_front() else { break };
            match &mut entry {
                Entry::Found(found) => {
                    nodes += 1;
                    bytes += found.as_ref().map_or(0, |found| found.data.len());
                }
                Entry::Node { round, .. } => {
                    nodes += 1;
                    bytes += self.reply_len;
                    chosen += usize::from(round.is_none());
                    round.get_or_insert(self.round);
                }
                Entry::Children { count, round, .. } => {
                    nodes += *count;
                    chosen += usize::from(round.is_none());
                    round.get_or_insert(self.round);
                }
                Entry::Names { parent, names, next, depth } => {
                    if let Some(name) = names.get(*next) {
                        let child = self.child(path::join(parent, name), *depth);
                        *next += 1;
                        self.entries.push_front(entry);
                        self.entries.push_front(child);
                    }
                    continue;
                }
            }
            passed.push(entry);
        }
        self.passed = passed.len();
        self.put_back(passed);
        (chosen > 0).then_some(self.round)
    }

    /// The entry of a node that was found among the children of another.
    fn child(&self, path: String, depth: usize) -> Entry {
        match self.with_data {
            true => Entry::Node { path, depth, round: None },
            false if depth < self.max_depth => {
                Entry::Children { path, depth, count: 1, is_new: true, round: None }
            }
            // There is nothing to read.
            false => Entry::Found(Ok(Found { path, data: Vec::new(), stat: Stat::default() })),
        }
    }

    /// Returns the nodes whose data is read in the round that was chosen last.
    pub(super) fn chosen_nodes(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().take(self.passed).filter_map(|entry| match entry {
            Entry::Node { path, round, .. } if *round == Some(self.round) => Some(path.as_str()),
            _ => None,
        })
    }

    /// Returns the nodes whose children are listed in the round that was chosen last.
    pub(super) fn chosen_lists(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().take(self.passed).filter_map(|entry| match entry {
            Entry::Children { path, round, .. } if *round == Some(self.round) => {
                Some(path.as_str())
            }
            _ => None,
        })
    }

    /// Takes the replies to a round, in the order of [`chosen_nodes`](Self::chosen_nodes) and
    /// [`chosen_lists`](Self::chosen_lists).
    pub(super) fn answered(
        &mut self,
        number: u64,
        mut data: impl ExactSizeIterator<Item = Answer<(Vec<u8>, Stat)>>,
        mut children: impl ExactSizeIterator<Item = Answer<ChildNames>>,
    ) {
        let mut passed = Vec::new();
        while data.len() + children.len() > 0 {
            match self.entries.pop_front() {
                Some(Entry::Node { path, depth, round }) if round == Some(number) => {
                    let answer = data.next().unwrap_or(Answer::Again);
                    self.read(path, depth, answer, &mut passed);
                }
                Some(Entry::Children { path, depth, count, is_new, round })
                    if round == Some(number) =>
                {
                    match children.next() {
                        Some(Answer::Read(names)) => {
                            self.listed(path, depth, is_new, names, &mut passed);
                        }
                        Some(Answer::Refused(error)) => {
                            passed.extend(refused(error, depth == 0 && is_new));
                        }
                        _ => {
                            passed.push(Entry::Children { path, depth, count, is_new, round: None })
                        }
                    }
                }
                Some(entry) => passed.push(entry),
                None => break,
            }
        }
        self.put_back(passed);
    }

    fn read(
        &mut self,
        path: String,
        depth: usize,
        answer: Answer<(Vec<u8>, Stat)>,
        passed: &mut Vec<Entry>,
    ) {
        match answer {
            Answer::Read((data, stat)) => {
                self.replied(data.len());
                let count = usize::try_from(stat.num_children).unwrap_or(0);
                let children = (count > 0 && depth < self.max_depth).then(|| {
                    let path = path.clone();
                    Entry::Children { path, depth, count, is_new: false, round: None }
                });
                passed.push(Entry::Found(Ok(Found { path, data, stat })));
                passed.extend(children);
            }
            Answer::Refused(error) => passed.extend(refused(error, depth == 0)),
            Answer::Again => passed.push(Entry::Node { path, depth, round: None }),
        }
    }

    fn listed(
        &mut self,
        path: String,
        depth: usize,
        is_new: bool,
        mut names: ChildNames,
        passed: &mut Vec<Entry>,
    ) {
        self.replied(names.text_len());
        names.sort();
        if is_new {
            let path = path.clone();
            let found = Found { path, data: Vec::new(), stat: Stat::default() };
            passed.push(Entry::Found(Ok(found)));
        }
        if !names.is_empty() && depth < self.max_depth {
            passed.push(Entry::Names { parent: path, names, next: 0, depth: depth + 1 });
        }
    }

    fn replied(&mut self, len: usize) {
        self.reply_len = (len + REPLY_OVERHEAD).max(self.reply_len - self.reply_len / 8);
    }

    fn put_back(&mut self, passed: Vec<Entry>) {
        passed.into_iter().rev().for_each(|entry| self.entries.push_front(entry));
    }
}

/// What to return in place of a node that cannot be read. A node that was deleted after it was
/// found is left out; `is_first` if nothing has been found yet.
fn refused(error: Error, is_first: bool) -> Option<Entry> {
    let is_gone = !is_first && error.code() == Some(Code::NoNode);
    (!is_gone).then_some(Entry::Found(Err(error)))
}

/// How many nodes a walk reads ahead.
const AHEAD_NODES: usize = 4_096;

/// How many bytes of data a walk reads ahead.
const AHEAD_BYTES: usize = 16 * 1024 * 1024;

/// The most reads in one round.
const ROUND_READS: usize = 1_024;

/// The most reads in one round of a walk that returns data. If large nodes follow many small ones,
/// as many arrive in each round in flight before the walk notices. With more, it is no faster
/// unless the server is distant.
const ROUND_NODES: usize = 128;

/// The size in bytes that the replies to a round should not exceed.
const ROUND_BYTES: usize = 4 * 1024 * 1024;

/// The expected size in bytes of a reply before the first one has arrived.
const FIRST_REPLY: usize = 16 * 1024;

/// The size in bytes of a [`Stat`], with a short path.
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
        let mut names = tree[path].0.clone();
        names.sort();
        for name in names.iter().filter(|_| depth > 0) {
            in_order(tree, &path::join(path, name), depth - 1, found);
        }
    }

    /// Walks with three rounds in flight. Each `again`th read has to be repeated. Returns the
    /// paths, the most reads that were in flight and the most bytes that were held.
    fn walk(
        tree: &Tree,
        mut upcoming: Upcoming,
        again: usize,
        most: usize,
    ) -> (Vec<String>, usize, usize) {
        let (mut found, mut rounds) = (Vec::new(), VecDeque::new());
        let (mut most_reads, mut most_bytes) = (0, 0);
        let reads = Cell::new(0);
        let is_lost = || {
            reads.set(reads.get() + 1);
            reads.get() % again == 0
        };
        while !upcoming.is_empty() {
            while let Some(next) = upcoming.take() {
                found.push(next.expect("no error").path);
            }
            while rounds.len() < 3 {
                let Some(number) = upcoming.choose(most) else { break };
                let nodes: Vec<_> = upcoming.chosen_nodes().map(str::to_owned).collect();
                let lists: Vec<_> = upcoming.chosen_lists().map(str::to_owned).collect();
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
            let data = nodes.iter().map(|path| match is_lost() {
                true => Answer::Again,
                false => Answer::Read(read(path)),
            });
            let children = lists.iter().map(|path| match is_lost() {
                true => Answer::Again,
                false => Answer::Read(list(path)),
            });
            upcoming.answered(number, data, children);
            let held = upcoming.entries.iter().map(|entry| match entry {
                Entry::Found(Ok(found)) => found.data.len(),
                _ => 0,
            });
            most_bytes = most_bytes.max(held.sum());
        }
        (found, most_reads, most_bytes)
    }

    proptest! {
        #[test]
        fn order_does_not_depend_on_what_is_read_when(
            nodes in prop::collection::vec((0_u8..20, 0_u16..9), 0..300),
            max_depth in prop_oneof![Just(usize::MAX), 0_usize..5],
            with_data: bool,
            again in 2_usize..50,
            most in 1_usize..50,
        ) {
            let tree = tree(&nodes);
            let mut expected = Vec::new();
            in_order(&tree, "/", max_depth, &mut expected);
            let upcoming = Upcoming::new("/".to_owned(), max_depth, with_data);
            prop_assert_eq!(walk(&tree, upcoming, again, most).0, expected);
        }
    }

    #[test]
    fn large_nodes_that_follow_small_ones_do_not_arrive_in_thousands() {
        let names: Vec<_> = (0..5_000).map(|n| n.to_string()).collect();
        let mut tree: Tree =
            names.iter().map(|name| (format!("/{name}"), Default::default())).collect();
        tree.insert("/".to_owned(), (names, 0));
        let upcoming = Upcoming::new("/".to_owned(), usize::MAX, true);
        let (found, reads, _) = walk(&tree, upcoming, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 5_001);
        assert!(reads <= 400, "{reads} in flight");
    }

    #[test]
    fn much_data_is_read_in_small_numbers() {
        // All others are children of the first.
        let mut tree = tree(&(0..251_u8).map(|n| (n.saturating_sub(1), 0)).collect::<Vec<_>>());
        assert_eq!(tree["/0"].0.len(), 250);
        tree.values_mut().for_each(|(_, len)| *len = 1_000_000);
        let mut upcoming = Upcoming::new("/".to_owned(), usize::MAX, true);
        upcoming.replied(1_000_000);
        let (found, reads, bytes) = walk(&tree, upcoming, usize::MAX, usize::MAX);
        assert_eq!(found.len(), 252);
        assert!(reads <= 3 * ROUND_BYTES / 1_000_000, "{reads} in flight");
        assert!(bytes <= AHEAD_BYTES + ROUND_BYTES, "{bytes} bytes held");
    }
}
