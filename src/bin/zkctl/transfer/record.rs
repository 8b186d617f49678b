//! A node with all that is needed to create it again.

use std::cmp::Ordering;
use std::time::Duration;

use zookeeper_blocking::{Acl, CreateMode, op};

use crate::failure::Failure;

/// What a subtree has at a path.
#[derive(Debug)]
pub(crate) enum Entry {
    Node(Record),
    /// There is a node, but it is not transferred, and neither is anything below it. That is not
    /// the same as no node: the other side is left as it is there.
    LeftOut {
        path: String,
        why: Why,
    },
}

/// Why a node is left out.
#[derive(Debug)]
pub(crate) enum Why {
    /// It belongs to the session that created it.
    Ephemeral,
    Excluded,
    Unreadable(Failure),
}

impl Entry {
    /// The path below the root of the subtree.
    pub(crate) fn path(&self) -> &str {
        match self {
            Self::Node(Record { path, .. }) | Self::LeftOut { path, .. } => path,
        }
    }
}

/// A node of a subtree.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// The path below the root of the subtree, such as `/a/b`. It is empty for the root itself.
    pub(crate) path: String,
    /// Nodes without data differ from those with empty data, though only Java programs see that.
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) acl: Vec<Acl>,
    pub(crate) kind: Kind,
    pub(crate) has_children: bool,
    /// The number that the next sequential child gets.
    pub(crate) counter: u32,
    /// Whether the source says what the data is. If not, an existing node keeps its own.
    pub(crate) has_data: bool,
    /// The same for the ACL.
    pub(crate) has_acl: bool,
}

/// Servers do not report which nodes are containers or have a TTL, so an export never has these
/// kinds. A file that was written by hand may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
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
            acl: vec![Acl::open()],
            kind: Kind::Persistent,
            has_children: false,
            counter: 0,
            has_data: false,
            has_acl: false,
        }
    }

    /// Whether the data and the ACL are the same.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.bytes() == other.bytes() && self.acl == other.acl
    }

    /// Takes from an existing node what the source does not say.
    pub(crate) fn fill_from(&mut self, old: &Self) {
        if !self.has_data {
            self.data.clone_from(&old.data);
        }
        if !self.has_acl {
            self.acl.clone_from(&old.acl);
        }
    }

    /// Returns the data. None and empty data are the same here, as they are for most users.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.data.as_deref().unwrap_or_default()
    }

    /// Creates the node below another root.
    pub(crate) fn create(self, root: &str) -> op::Create<'static> {
        let create = op::Create::new(place(root, &self.path)).acl(self.acl);
        let create = match self.data {
            Some(data) => create.data(data),
            None => create.null_data(),
        };
        match self.kind {
            Kind::Persistent => create,
            Kind::Container => create.mode(CreateMode::Container),
            Kind::Ttl(ttl) => create.ttl(ttl),
        }
    }
}

/// The order of a walk: a node, everything below it, and then its next sibling.
pub(crate) fn order(one: &str, other: &str) -> Ordering {
    one.split('/').cmp(other.split('/'))
}

/// Whether a node is somewhere below another one.
pub(crate) fn is_below(path: &str, other: &str) -> bool {
    path.strip_prefix(other).is_some_and(|rest| rest.starts_with('/'))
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
