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
pub(crate) struct Nodes(BTreeSet<CachedNode>);

/// A node in memory: the path, the stat and the data.
#[derive(Clone, Debug)]
pub(crate) enum CachedNode {
    /// The length of the path in four bytes, the path, the encoded stat, and the data.
    Packed(Box<[u8]>),
    Shared(Box<(Arc<str>, Arc<NodeData>)>),
}

/// What is stored for a path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Known {
    /// `None` if the node is not stored.
    pub(crate) stat: Option<Stat>,
    /// False if nothing is stored below the path.
    pub(crate) may_have_children: bool,
}

impl CachedNode {
    pub(crate) fn new(path: &Arc<str>, data: Vec<u8>, stat: Stat) -> Self {
        if data.len() > MOST_PACKED {
            return Self::Shared(Box::new((path.clone(), Arc::new(NodeData { data, stat }))));
        }
        let mut bytes = Vec::with_capacity(LENGTH + path.len() + Stat::LEN + data.len());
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
            // It was encoded above.
            Self::Packed(_) => Stat::decode(&mut Reader::new(self.value())).unwrap_or_default(),
            Self::Shared(node) => node.1.stat,
        }
    }

    pub(crate) fn data(&self) -> Arc<NodeData> {
        match self {
            Self::Packed(_) => {
                let data = self.value().get(Stat::LEN..).unwrap_or_default().to_vec();
                Arc::new(NodeData { data, stat: self.stat() })
            }
            Self::Shared(node) => node.1.clone(),
        }
    }

    /// The path, which the nodes are sorted by.
    fn key(&self) -> &[u8] {
        match self {
            Self::Packed(bytes) => split(bytes).0,
            Self::Shared(node) => node.0.as_bytes(),
        }
    }

    /// The stat and the data, if they are packed.
    fn value(&self) -> &[u8] {
        match self {
            Self::Packed(bytes) => split(bytes).1,
            Self::Shared(_) => &[],
        }
    }
}

/// Splits a packed node after its path.
fn split(bytes: &[u8]) -> (&[u8], &[u8]) {
    let len = bytes.first_chunk().map_or(0, |len| u32::from_be_bytes(*len) as usize);
    bytes.get(LENGTH..).and_then(|rest| rest.split_at_checked(len)).unwrap_or_default()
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

impl Nodes {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, path: &str) -> Option<&CachedNode> {
        self.0.get(path.as_bytes())
    }

    /// Returns what is stored for each of these paths. In the order of paths, this takes much less
    /// time than a search for each.
    pub(crate) fn known<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Vec<Known> {
        let everything = (Bound::Unbounded, Bound::Unbounded);
        let mut rest = self.0.range::<[u8], _>(everything).peekable();
        let mut last = "";
        let known = |path: &'a str| {
            let key = path.as_bytes();
            // The nodes before `rest` are not after the last path.
            let is_near =
                last < path && (0..STEPS).any(|_| rest.next_if(|node| node.key() < key).is_none());
            if !is_near {
                let from = (Bound::Included(key), Bound::Unbounded);
                rest = self.0.range::<[u8], _>(from).peekable();
            }
            last = path;
            let stat = rest.next_if(|node| node.key() == key).map(CachedNode::stat);
            // Between a path and those below it, there are only paths that begin with it.
            let may_have_children = rest.peek().is_some_and(|node| node.key().starts_with(key));
            Known { stat, may_have_children }
        };
        paths.into_iter().map(known).collect()
    }

    /// Stores a node. Returns the one that had the same path.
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

    /// The names of the children of `path`, sorted. Looks at each child once or twice, not at the
    /// nodes below it: in the order of paths they come right after it, and are skipped together.
    pub(crate) fn children(&self, path: &str) -> Vec<String> {
        let prefix = prefix(path);
        let mut names = BTreeSet::new();
        let mut after = prefix.clone();
        loop {
            let next = self.after(&after).next().map(CachedNode::key);
            let below = next.and_then(|next| next.strip_prefix(prefix.as_bytes()));
            let Some(below) = below.map(String::from_utf8_lossy) else {
                return names.into_iter().collect();
            };
            after = match below.split_once('/') {
                Some((name, _)) => end_below(&prefix, name),
                None => {
                    let after = format!("{prefix}{below}");
                    names.insert(below.into_owned());
                    after
                }
            };
        }
    }

    /// The paths of the nodes below `path` that cannot exist, since the children of `path` are
    /// these.
    pub(crate) fn not_below(&self, path: &str, children: &ChildNames) -> Vec<Arc<str>> {
        let prefix = prefix(path);
        let mut missing = Vec::new();
        let mut nodes = self.after(&prefix);
        let first = nodes.clone().next();
        if first.is_none_or(|node| !node.key().starts_with(prefix.as_bytes())) {
            return missing;
        }
        let mut children: Vec<&[u8]> = children.iter().map(str::as_bytes).collect();
        if !children.is_sorted() {
            children.sort_unstable();
        }
        // Where the name of the last node is, or would be.
        let mut at = 0;
        let mut deep = 0;
        while let Some(node) = nodes.next() {
            let Some(below) = node.key().strip_prefix(prefix.as_bytes()) else { break };
            let name = below.split(|byte| *byte == b'/').next().unwrap_or_default();
            let near = (at..at + 2).find(|at| children.get(*at) == Some(&name));
            let found = near.map_or_else(|| children.binary_search(&name), Ok);
            at = found.unwrap_or_else(|next| next);
            if found.is_err() {
                missing.push(node.path());
            } else if name.len() < below.len() {
                // After a few nodes below the same child, a search for its end takes less time than
                // the rest of them.
                deep += 1;
                if deep == STEPS {
                    nodes = self.after(&end_below(&prefix, &String::from_utf8_lossy(name)));
                    deep = 0;
                }
            } else {
                deep = 0;
            }
        }
        missing
    }

    fn after(&self, path: &str) -> Range<'_, CachedNode> {
        self.0.range::<[u8], _>((Bound::Excluded(path.as_bytes()), Bound::Unbounded))
    }
}

/// What the paths below `path` begin with.
fn prefix(path: &str) -> String {
    if path == "/" { path.to_owned() } else { format!("{path}/") }
}

/// A path after nearly everything below the child `name`.
fn end_below(prefix: &str, name: &str) -> String {
    format!("{prefix}{name}/{}", char::MAX)
}

/// The size in bytes of the length before a path.
const LENGTH: usize = 4;

/// How many nodes are passed one by one before a search.
const STEPS: usize = 8;

/// The size in bytes up to which data is copied for each reader.
const MOST_PACKED: usize = 1024;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proto::stat::tests::any_stat;

    fn nodes(paths: &[&str]) -> Nodes {
        let mut nodes = Nodes::default();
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
            let missing = nodes.not_below(path, &names.iter().collect());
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
        let known = nodes.known(asked);
        for (path, known) in asked.iter().zip(known) {
            assert_eq!(known.stat.is_some(), nodes.get(path).is_some(), "{path}");
            let has_children = !nodes.children(path).is_empty();
            assert!(known.may_have_children || !has_children, "{path}");
        }
        let below = |path| nodes.known([path]).remove(0).may_have_children;
        assert!(below("/a") && below("/a/b/z") && !below("/a/b.d") && !below("/ab"));
    }

    #[test]
    fn entry_takes_two_words() {
        assert_eq!(size_of::<CachedNode>(), 16);
    }

    proptest! {
        #[test]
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
            let known = nodes.known(asked.iter().map(String::as_str));
            prop_assert_eq!(known.len(), asked.len());
            for (path, known) in asked.iter().zip(known) {
                prop_assert_eq!(known.stat.is_some(), stored.contains(path));
                prop_assert!(known.may_have_children || nodes.children(path).is_empty());
            }
        }

        #[test]
        fn missing_children_are_found_among_any_nodes(
            stored in prop::collection::btree_set("/a/[ab.0]{1,2}(/[a-d]{1,2}){0,2}", 0..200),
            children in prop::collection::vec("[ab.0]{1,2}", 0..20),
        ) {
            let nodes = nodes(&stored.iter().map(String::as_str).collect::<Vec<_>>());
            let found = nodes.not_below("/a", &children.iter().map(String::as_str).collect());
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
                (MOST_PACKED - 1..MOST_PACKED + 2).prop_map(|len| vec![7; len]),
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
