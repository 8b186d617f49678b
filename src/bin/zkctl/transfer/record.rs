//! The one form into which every source and target is read.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::time::Duration;

use zookeeper_blocking::{Acl, CreateMode, op};

use super::exclude::Exclude;
use crate::failure::Failure;
pub(crate) use crate::nodes::walk::is_below;

/// Ends the path of git's directory, so that no node has the same path.
pub(crate) const GIT_PATH_END: char = '\0';

/// What a subtree has at a path.
#[derive(Debug)]
pub(crate) enum Entry {
    Node(Record),
    /// A node that belongs to the session that created it.
    Ephemeral(String),
    /// Something that is no node, and must stay: the store of git, Mercurial or Subversion.
    Foreign(String),
    /// A node that cannot be read is not absent: the other side stays as it is there.
    Unreadable(String, Failure),
}

impl Entry {
    /// The path below the root of the subtree.
    pub(crate) fn path(&self) -> &str {
        match self {
            Self::Node(Record { path, .. })
            | Self::Ephemeral(path)
            | Self::Foreign(path)
            | Self::Unreadable(path, _) => path,
        }
    }
}

/// A node with all that is needed to create it again.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// The path below the root of the subtree, such as `/a/b`. It is empty for the root itself.
    pub(crate) path: String,
    /// Null data differs from empty data, though only Java programs see that.
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) data_origin: Origin,
    pub(crate) acl: Vec<Acl>,
    pub(crate) acl_origin: Origin,
    /// Whether the ACL is left out, but may hide the data. The node's file is private then.
    pub(crate) may_be_protected: bool,
    pub(crate) kind: NodeKind,
    pub(crate) has_children: bool,
    /// Whether the node is a local directory without a file for its data, its ACL or its counter.
    pub(crate) is_bare_directory: bool,
    /// The number that the next sequential child gets.
    pub(crate) counter: u32,
    /// The patterns that a copy has left out below this node.
    pub(crate) excludes: Vec<Exclude>,
}

/// Where the value of a field comes from. A new node gets the value in each case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The side states the value.
    Stated,
    /// The side omits the field, which may mean the default value or "keep". An existing node keeps
    /// its value, and is named if that differs.
    Omitted,
    /// The ACL is empty. Earlier releases wrote that for open nodes of ClickHouse Keeper, but so
    /// does an unset variable. It counts as open, but as omitted for a protected node.
    Empty,
    /// A new node gets the ACL of its parent in the target, which is not open.
    Inherited,
    /// The side knows nothing about the field, so it is not compared.
    Unknown,
}

/// Servers do not report which nodes are containers or have a TTL, so an export never has these
/// kinds. A file that was written by hand may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeKind {
    Persistent,
    Container,
    Ttl(Duration),
}

impl Record {
    /// Returns a node of which only the path is known. It is created without data, and open.
    pub(crate) fn new(path: String) -> Self {
        Self {
            path,
            data: None,
            data_origin: Origin::Unknown,
            acl: vec![Acl::open()],
            acl_origin: Origin::Unknown,
            may_be_protected: false,
            kind: NodeKind::Persistent,
            has_children: false,
            is_bare_directory: false,
            counter: 0,
            excludes: Vec::new(),
        }
    }

    /// Returns the data. Null and empty data are the same here, as they are for most users.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.data.as_deref().unwrap_or_default()
    }

    /// Returns the ACL, if the side states one.
    pub(crate) fn stated_acl(&self) -> Option<&[Acl]> {
        if matches!(self.acl_origin, Origin::Stated | Origin::Empty | Origin::Inherited) {
            Some(&self.acl)
        } else {
            None
        }
    }

    /// Creates the node below another root.
    pub(crate) fn create(self, root: &str) -> op::Create<'static> {
        let create = op::Create::new(place(root, &self.path)).acl(self.acl);
        let create = match self.data {
            Some(data) => create.data(data),
            None => create.null_data(),
        };
        match self.kind {
            NodeKind::Persistent => create,
            NodeKind::Container => create.mode(CreateMode::Container),
            NodeKind::Ttl(ttl) => create.ttl(ttl),
        }
    }
}

/// Whether two ACLs have the same entries. The order means nothing, and servers drop duplicates.
pub(crate) fn same_entries(one: &[Acl], other: &[Acl]) -> bool {
    one == other || HashSet::<&Acl>::from_iter(one) == HashSet::from_iter(other)
}

/// The order of a walk: a node, everything below it, and then its next sibling.
pub(crate) fn order(one: &str, other: &str) -> Ordering {
    one.split('/').cmp(other.split('/'))
}

/// Returns the path of a record below another root.
pub(crate) fn place(root: &str, path: &str) -> String {
    match (root, path) {
        (root, "") => root.to_owned(),
        ("/", path) => path.to_owned(),
        (root, path) => format!("{root}{path}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_in_the_order_of_a_walk() {
        let in_order = ["", "/a", "/a/b", "/a/b/c", "/a/d", "/a!", "/a-b", "/b"];
        for pair in in_order.windows(2) {
            assert_eq!(order(pair[0], pair[1]), Ordering::Less, "{pair:?}");
        }
    }
}
