//! The nodes of a cache, by path.
//!
//! A cache may hold hundreds of thousands of nodes, and most of them have little data. So the path,
//! the stat and the data of such a node share one allocation, and each reader gets a copy. A node
//! with much data is shared with its readers.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::collections::btree_set::Range;
use std::ops::Bound;
use std::sync::Arc;

use crate::proto::child_names::ChildNames;
use crate::proto::jute::{Reader, Writer};
use crate::proto::stat::Stat;
use crate::recipes::watch::snapshot::NodeData;

/// Nodes, sorted by path.
#[derive(Debug, Default)]
pub(crate) struct NodeStore(BTreeSet<CachedNode>);

/// A node in memory: the path, the stat and the data.
#[derive(Clone, Debug)]
pub(crate) enum CachedNode {
    /// In this order: the path's length (four bytes), the path, the encoded stat, and the data.
    Packed(Box<[u8]>),
    Shared(Box<(Arc<str>, Arc<NodeData>)>),
}

/// What is stored for a path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredInfo {
    /// `None` if the node is not stored.
    pub(crate) stat: Option<Stat>,
    /// False if nothing is stored below the path.
    pub(crate) may_have_children: bool,
}

impl CachedNode {
    pub(crate) fn new(path: &Arc<str>, data: Vec<u8>, stat: Stat) -> Self {
        if data.len() > MAX_PACKED_DATA_LEN {
            return Self::Shared(Box::new((path.clone(), Arc::new(NodeData { data, stat }))));
        }
        let mut bytes = Vec::with_capacity(LEN_PREFIX_BYTES + path.len() + Stat::LEN + data.len());
        let mut writer = Writer::new(&mut bytes);
        writer.buffer(Some(path.as_bytes()));
        stat.encode(&mut writer);
        bytes.extend_from_slice(&data);
        Self::Packed(bytes.into_boxed_slice())
    }

    pub(crate) fn path(&self) -> Arc<str> {
        match self {
            Self::Packed(_) => String::from_utf8_lossy(self.key()).into(),
            Self::Shared(node) => node.0.clone(),
        }
    }

    pub(crate) fn stat(&self) -> Stat {
        match self {
            // `new` has encoded the stat, so this cannot fail.
            Self::Packed(_) => {
                Stat::decode(&mut Reader::new(self.packed_stat_and_data())).unwrap_or_default()
            }
            Self::Shared(node) => node.1.stat,
        }
    }

    pub(crate) fn data(&self) -> Arc<NodeData> {
        match self {
            Self::Packed(_) => {
                let data =
                    self.packed_stat_and_data().get(Stat::LEN..).unwrap_or_default().to_vec();
                Arc::new(NodeData { data, stat: self.stat() })
            }
            Self::Shared(node) => node.1.clone(),
        }
    }

    /// The path, which the nodes are sorted by.
    fn key(&self) -> &[u8] {
        match self {
            Self::Packed(bytes) => split_after_path(bytes).0,
            Self::Shared(node) => node.0.as_bytes(),
        }
    }

    /// The stat and the data, if they are packed.
    fn packed_stat_and_data(&self) -> &[u8] {
        match self {
            Self::Packed(bytes) => split_after_path(bytes).1,
            Self::Shared(_) => &[],
        }
    }
}

/// Splits a packed node after its path.
fn split_after_path(bytes: &[u8]) -> (&[u8], &[u8]) {
    let len = bytes.first_chunk().map_or(0, |len| u32::from_be_bytes(*len) as usize);
    bytes.get(LEN_PREFIX_BYTES..).and_then(|rest| rest.split_at_checked(len)).unwrap_or_default()
}

impl Borrow<[u8]> for CachedNode {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for CachedNode {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for CachedNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for CachedNode {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for CachedNode {}

impl NodeStore {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, path: &str) -> Option<&CachedNode> {
        self.0.get(path.as_bytes())
    }

    /// Returns what is stored for each of these paths. If the paths are sorted, this is much faster
    /// than a search for each.
    pub(crate) fn look_up<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Vec<StoredInfo> {
        let everything = (Bound::Unbounded, Bound::Unbounded);
        let mut rest = self.0.range::<[u8], _>(everything).peekable();
        let mut last = "";
        let known = |path: &'a str| {
            let key = path.as_bytes();
            // `rest` begins after the previous path. If this path is only a few nodes further, step
            // forward instead of searching.
            let is_near = last < path
                && (0..MAX_LINEAR_SCAN).any(|_| rest.next_if(|node| node.key() < key).is_none());
            if !is_near {
                let from = (Bound::Included(key), Bound::Unbounded);
                rest = self.0.range::<[u8], _>(from).peekable();
            }
            last = path;
            let stat = rest.next_if(|node| node.key() == key).map(CachedNode::stat);
            // If the path has descendants, the next key in sort order begins with the path.
            let may_have_children = rest.peek().is_some_and(|node| node.key().starts_with(key));
            StoredInfo { stat, may_have_children }
        };
        paths.into_iter().map(known).collect()
    }

    /// Stores a node. Returns the node that it replaces.
    pub(crate) fn put(&mut self, node: CachedNode) -> Option<CachedNode> {
        self.0.replace(node)
    }

    pub(crate) fn remove(&mut self, path: &str) -> Option<CachedNode> {
        self.0.take(path.as_bytes())
    }

    /// All nodes, parents first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &CachedNode> {
        self.0.iter()
    }

    /// Returns the names of the children of `path`, sorted. The descendants of a child are adjacent
    /// in the set, so one search skips them all.
    pub(crate) fn children(&self, path: &str) -> Vec<String> {
        let prefix = descendant_prefix(path);
        let mut names = BTreeSet::new();
        let mut after = prefix.clone();
        loop {
            let next = self.nodes_after(&after).next().map(CachedNode::key);
            let below = next.and_then(|next| next.strip_prefix(prefix.as_bytes()));
            let Some(below) = below.map(String::from_utf8_lossy) else {
                return names.into_iter().collect();
            };
            after = match below.split_once('/') {
                Some((name, _)) => key_after_descendants(&prefix, name),
                None => {
                    let after = format!("{prefix}{below}");
                    names.insert(below.into_owned());
                    after
                }
            };
        }
    }

    /// Returns the stored children of `path` that are not in `children`, and their descendants.
    pub(crate) fn paths_in_deleted_subtrees(
        &self,
        path: &str,
        children: &ChildNames,
    ) -> Vec<Arc<str>> {
        let prefix = descendant_prefix(path);
        let mut missing = Vec::new();
        let mut nodes = self.nodes_after(&prefix);
        let first = nodes.clone().next();
        if first.is_none_or(|node| !node.key().starts_with(prefix.as_bytes())) {
            return missing;
        }
        let mut children: Vec<&[u8]> = children.iter().map(str::as_bytes).collect();
        if !children.is_sorted() {
            children.sort_unstable();
        }
        // The index in `children` at which the previous node's name is, or would be.
        let mut at = 0;
        let mut descendants_in_a_row = 0;
        while let Some(node) = nodes.next() {
            let Some(below) = node.key().strip_prefix(prefix.as_bytes()) else { break };
            let name = below.split(|byte| *byte == b'/').next().unwrap_or_default();
            let near = (at..at + 2).find(|at| children.get(*at) == Some(&name));
            let found = near.map_or_else(|| children.binary_search(&name), Ok);
            at = found.unwrap_or_else(|next| next);
            if found.is_err() {
                missing.push(node.path());
            } else if name.len() < below.len() {
                // After a few descendants of one child, skip its remaining descendants with one
                // search.
                descendants_in_a_row += 1;
                if descendants_in_a_row == MAX_LINEAR_SCAN {
                    nodes = self.nodes_after(&key_after_descendants(
                        &prefix,
                        &String::from_utf8_lossy(name),
                    ));
                    descendants_in_a_row = 0;
                }
            } else {
                descendants_in_a_row = 0;
            }
        }
        missing
    }

    fn nodes_after(&self, path: &str) -> Range<'_, CachedNode> {
        self.0.range::<[u8], _>((Bound::Excluded(path.as_bytes()), Bound::Unbounded))
    }
}

/// Returns the prefix of all paths below `path`.
fn descendant_prefix(path: &str) -> String {
    if path == "/" { path.to_owned() } else { format!("{path}/") }
}

/// Returns a path that sorts after nearly all descendants of the child `name`.
fn key_after_descendants(prefix: &str, name: &str) -> String {
    format!("{prefix}{name}/{}", char::MAX)
}

/// The size in bytes of the length field that starts a packed node.
const LEN_PREFIX_BYTES: usize = 4;

/// How many nodes a lookup steps over one by one, before it searches the set instead.
const MAX_LINEAR_SCAN: usize = 8;

/// Data of up to this many bytes is packed, and each reader gets a copy. Larger data is shared.
const MAX_PACKED_DATA_LEN: usize = 1024;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proto::stat::tests::any_stat;

    fn nodes(paths: &[&str]) -> NodeStore {
        let mut nodes = NodeStore::default();
        for path in paths {
            nodes.put(CachedNode::new(&(*path).into(), Vec::new(), Stat::default()));
        }
        nodes
    }

    const PATHS: [&str; 14] = [
        "/",
        "/a",
        "/a!",
        "/a!/x",
        "/a/b",
        "/a/b-c",
        "/a/b-c/y",
        "/a/b.d",
        "/a/b/z",
        "/a/b/z/deep",
        "/a/b0",
        "/a/\u{10fffd}",
        "/a0/b",
        "/ab",
    ];

    #[test]
    fn children_are_found_among_neighbours_that_sort_between_them() {
        let nodes = nodes(&PATHS);
        assert_eq!(nodes.children("/a"), ["b", "b-c", "b.d", "b0", "\u{10fffd}"]);
        assert_eq!(nodes.children("/a/b"), ["z"]);
        assert_eq!(nodes.children("/"), ["a", "a!", "ab"]);
        assert_eq!(nodes.children("/a/b.d"), Vec::<String>::new());
    }

    #[test]
    fn nodes_below_missing_children_are_missing_too() {
        let nodes = nodes(&PATHS);
        let missing = |path, names: &[&str]| -> Vec<String> {
            let missing = nodes.paths_in_deleted_subtrees(path, &names.iter().collect());
            missing.iter().map(ToString::to_string).collect()
        };
        assert_eq!(
            missing("/a", &["b", "b.d", "b0", "new"]),
            ["/a/b-c", "/a/b-c/y", "/a/\u{10fffd}"]
        );
        assert_eq!(missing("/a/b", &[]), ["/a/b/z", "/a/b/z/deep"]);
        assert_eq!(missing("/a/b.d", &[]), [""; 0]);
        assert_eq!(missing("/", &["a", "ab", "a0"]), ["/a!", "/a!/x"]);
    }

    #[test]
    fn known_nodes_are_found_in_any_order() {
        let nodes = nodes(&PATHS);
        let asked =
            ["/", "/a", "/a/b", "/a/b.d", "/none", "/ab", "/a/b-c/y", "/a/b", "/a/b0", "/a"];
        let known = nodes.look_up(asked);
        for (path, known) in asked.iter().zip(known) {
            assert_eq!(known.stat.is_some(), nodes.get(path).is_some(), "{path}");
            let has_children = !nodes.children(path).is_empty();
            assert!(known.may_have_children || !has_children, "{path}");
        }
        let below = |path| nodes.look_up([path]).remove(0).may_have_children;
        assert!(below("/a") && below("/a/b/z") && !below("/a/b.d") && !below("/ab"));
    }

    #[test]
    fn entry_takes_two_words() {
        assert_eq!(size_of::<CachedNode>(), 16);
    }

    proptest! {
        #[test]
        #[ignore = "takes long; use scripts/test"]
        fn known_nodes_are_those_that_a_search_finds(
            stored in prop::collection::btree_set("/[ab.0]{1,3}(/[ab.0]{1,2}){0,2}", 0..60),
            asked in prop::collection::vec("/[ab.0]{1,3}(/[ab.0]{1,2}){0,2}", 0..60),
            is_sorted: bool,
        ) {
            let nodes = nodes(&stored.iter().map(String::as_str).collect::<Vec<_>>());
            let mut asked = asked;
            if is_sorted {
                asked.sort();
            }
            let known = nodes.look_up(asked.iter().map(String::as_str));
            prop_assert_eq!(known.len(), asked.len());
            for (path, known) in asked.iter().zip(known) {
                prop_assert_eq!(known.stat.is_some(), stored.contains(path));
                prop_assert!(known.may_have_children || nodes.children(path).is_empty());
            }
        }

        #[test]
        #[ignore = "takes long; use scripts/test"]
        fn missing_children_are_found_among_any_nodes(
            stored in prop::collection::btree_set("/a/[ab.0]{1,2}(/[a-d]{1,2}){0,2}", 0..200),
            children in prop::collection::vec("[ab.0]{1,2}", 0..20),
        ) {
            let nodes = nodes(&stored.iter().map(String::as_str).collect::<Vec<_>>());
            let found = nodes
                .paths_in_deleted_subtrees("/a", &children.iter().map(String::as_str).collect());
            let name = |path: &str| path.split('/').nth(2).map(str::to_owned);
            let missing: Vec<Arc<str>> = stored
                .iter()
                .filter(|path| name(path).is_some_and(|name| !children.contains(&name)))
                .map(|path| path.as_str().into())
                .collect();
            prop_assert_eq!(found, missing);
        }

        #[test]
        fn node_is_as_it_was_whatever_its_size(
            path in "/.{0,40}",
            data in prop_oneof![
                prop::collection::vec(any::<u8>(), 0..100),
                (MAX_PACKED_DATA_LEN - 1..MAX_PACKED_DATA_LEN + 2).prop_map(|len| vec![7; len]),
            ],
            stat in any_stat(),
        ) {
            let path: Arc<str> = path.into();
            let node = CachedNode::new(&path, data.clone(), stat);
            prop_assert_eq!(node.stat(), stat);
            prop_assert_eq!(&*node.data(), &NodeData { data, stat });
            prop_assert_eq!(node.path(), path);
        }
    }
}
