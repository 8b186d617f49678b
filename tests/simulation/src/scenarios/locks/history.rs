//! Checks on the servers' log, which also shows what no call has reported.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zookeeper_blocking::Acl;
use zookeeper_blocking::testing::{Change, HistoryEntry, NodeKind};

use crate::counter::number;
use crate::world::World;

pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').unwrap().0
}

#[derive(Clone, Debug)]
pub struct Node {
    pub czxid: i64,
    /// The session of an ephemeral node.
    pub owner: Option<i64>,
    pub data: Arc<[u8]>,
    /// All that it has had.
    acls: Vec<Arc<[Acl]>>,
}

pub type Tree = BTreeMap<String, Node>;

/// Calls `visit` with each change, its transaction, and the tree before the change.
pub fn replay(world: World, mut visit: impl FnMut(&Change, &HistoryEntry, &Tree)) {
    let mut tree = Tree::new();
    for entry in world.zk.history() {
        for change in &entry.changes {
            visit(change, &entry, &tree);
            match change.clone() {
                Change::Create { path, data, acl, kind } => {
                    let owner = if let NodeKind::Ephemeral(id) = kind { Some(id) } else { None };
                    let (czxid, data) = (entry.zxid, data.unwrap_or_default());
                    tree.insert(path, Node { czxid, owner, data, acls: vec![acl] });
                }
                Change::Delete { path } => _ = tree.remove(&path),
                Change::SetData { path, data } => {
                    tree.get_mut(&path).unwrap().data = data.unwrap_or_default();
                }
                Change::SetAcl { path, acl } => tree.get_mut(&path).unwrap().acls.push(acl),
                _ => {}
            }
        }
    }
}

/// The checks that hold for every kind of lock.
pub fn check(world: World) {
    let mut contenders = BTreeSet::new();
    replay(world, |change, entry, tree| match change {
        Change::Create { kind: NodeKind::Ephemeral(session), .. } => {
            contenders.insert(*session);
        }
        Change::SetData { path, data: Some(data) } if path.starts_with("/count") => {
            let (old, new) = (number(&tree[path].data).unwrap(), number(data).unwrap());
            ensure!(world, "fenced writes lose no update", new == old + 1, "{new} after {old}");
        }
        Change::Delete { path } if contenders.contains(&entry.session) => {
            let node = &tree[path];
            // `Lock::acquire`: the copy may have the ACL that the node had a moment ago.
            let is_copied = entry.changes.iter().any(|change| {
                matches!(change, Change::Create { path: new, data, acl, .. } if new == path
                    && data.clone().unwrap_or_default() == node.data
                    && node.acls.contains(acl))
            });
            world.sometimes("a node is renewed", is_copied);
            let is_own =
                node.owner == Some(entry.session) || path.ends_with(super::delayed::MARKER);
            let is_kept = is_own || is_copied;
            ensure!(world, "others' nodes keep their data and ACL", is_kept, "{node:?}: {entry:?}");
        }
        _ => {}
    });
}
