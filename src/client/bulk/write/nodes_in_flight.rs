//! Which operations may be in flight together.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::client::transaction::TransactionOp;

/// The nodes that are being written by operations in flight.
///
/// The result of two operations depends on their order if
///
/// * they write the same node,
/// * one writes the parent of the other's node, which may be created or deleted, or
/// * they write nodes under the same parent, and one is a sequential create, whose number counts
///   the children created before.
///
/// Two such operations must not be in flight in separate transactions. If the first transaction is
/// refused, its remaining operations are sent again, and arrive after the second transaction.
/// Within one transaction, the order is fixed.
#[derive(Debug, Default)]
pub(super) struct NodesInFlight {
    /// The number of operations in flight, by the node that they write.
    count_by_node: HashMap<u64, usize>,
    /// The number of operations in flight, by the parent of their node.
    count_by_parent: HashMap<u64, usize>,
}

/// The node that an operation writes, and its parent, as hashes of their paths. If two paths have
/// the same hash, an operation waits although it need not.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeKey {
    /// All sequential nodes under one parent count as one node, since their names are not known
    /// yet.
    node: u64,
    parent: u64,
}

impl NodeKey {
    pub(super) fn of(op: &TransactionOp<'_>) -> Self {
        Self::of_path(op.path(), op.is_sequential())
    }

    fn of_path(path: &str, is_sequential: bool) -> Self {
        // The root is hashed as "", which is also what splitting "/a" gives as the parent.
        let parent = hash(path.rsplit_once('/').map_or("", |(parent, _)| parent));
        let node = if is_sequential {
            sequential_key(parent)
        } else {
            hash(path.strip_suffix('/').unwrap_or(path))
        };
        Self { node, parent }
    }
}

impl NodesInFlight {
    /// Whether an operation has to wait for an operation in flight.
    pub(super) fn must_wait(&self, NodeKey { node, parent }: NodeKey) -> bool {
        self.count_by_node.contains_key(&node)
            || self.count_by_node.contains_key(&parent)
            || self.count_by_parent.contains_key(&node)
            || self.count_by_node.contains_key(&sequential_key(parent))
            || (node == sequential_key(parent) && self.count_by_parent.contains_key(&parent))
    }

    pub(super) fn add(&mut self, NodeKey { node, parent }: NodeKey) {
        *self.count_by_node.entry(node).or_default() += 1;
        *self.count_by_parent.entry(parent).or_default() += 1;
    }

    pub(super) fn remove(&mut self, NodeKey { node, parent }: NodeKey) {
        decrement(&mut self.count_by_node, node);
        decrement(&mut self.count_by_parent, parent);
    }
}

fn decrement(counts: &mut HashMap<u64, usize>, key: u64) {
    if let Some(count) = counts.get_mut(&key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&key);
        }
    }
}

/// Returns the key that all sequential nodes under `parent` share.
fn sequential_key(parent: u64) -> u64 {
    !parent
}

fn hash(path: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the second operation has to wait for the first.
    fn waits(first: (&str, bool), second: (&str, bool)) -> bool {
        let mut nodes = NodesInFlight::default();
        let at = |(path, is_sequential)| NodeKey::of_path(path, is_sequential);
        nodes.add(at(("/elsewhere/x", false)));
        nodes.add(at(first));
        nodes.add(at(first));
        nodes.remove(at(first));
        let waits = nodes.must_wait(at(second));
        nodes.remove(at(first));
        assert!(!nodes.must_wait(at(second)), "nothing related is in flight any more");
        waits
    }

    #[test]
    fn only_operations_whose_order_matters_wait_for_each_other() {
        let plain = false;
        let numbered = true;
        for (first, second, expected) in [
            (("/a", plain), ("/a", plain), true),
            (("/a", plain), ("/a/b", plain), true),
            (("/", plain), ("/a", plain), true),
            (("/a/n-", numbered), ("/a/m-", numbered), true),
            (("/a/", numbered), ("/a/m-", numbered), true),
            (("/a", plain), ("/a/n-", numbered), true),
            (("/a", plain), ("/a/", numbered), true),
            (("/a/b", plain), ("/a/c", plain), false),
            (("/a", plain), ("/a/b/c", plain), false),
            (("/a/n-", numbered), ("/a/b", plain), true),
            (("/a/n-", numbered), ("/a/b/c", plain), false),
            (("/a/n-", numbered), ("/b/n-", numbered), false),
            (("/a", plain), ("/ab", plain), false),
        ] {
            assert_eq!(waits(first, second), expected, "{first:?} {second:?}");
            assert_eq!(waits(second, first), expected, "{second:?} {first:?}");
        }
    }
}
