//! Where the nodes of a semaphore are, in Kazoo's layout and in Curator's.

use super::Semaphore;
use crate::client::call::ensure_path::EnsurePath;
use crate::client::op::CreateMode;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::lock::lock_queue::LockQueue;
use crate::recipes::lock::role::ContenderRole;
use crate::recipes::lock::who_holds::{ContenderName, LEASES};

impl Semaphore {
    /// Describes the node that stores the maximum. It is never a container.
    pub(super) fn limit_node_options<'a>(&'a self, data: &'a [u8]) -> EnsurePath<'a> {
        EnsurePath {
            mode: Some(CreateMode::Persistent),
            data,
            ..EnsurePath::parents(&self.target.acl)
        }
    }

    /// Returns the lock under which leases are taken.
    pub(super) fn lock_queue(&self) -> LockQueue {
        let path = match self.style {
            NameStyle::Kazoo => format!("{}-__lock__", self.path()),
            NameStyle::Curator => self.target.below("locks"),
        };
        let target = self.target.at(path);
        let identifier = self.identifier.clone();
        LockQueue {
            target,
            identifier,
            style: self.style,
            role: ContenderRole::Lock,
            record_child: None,
        }
    }

    /// Returns the path of the leases' parent.
    pub(super) fn leases_path(&self) -> String {
        match self.style {
            NameStyle::Kazoo => self.path().to_owned(),
            NameStyle::Curator => self.target.below("leases"),
        }
    }

    /// Returns the data with which the leases' parent is created.
    pub(super) fn leases_parent_data(&self) -> Vec<u8> {
        match self.limit.node_path(self.path()) {
            Some(node) if *node == *self.leases_path() => self.limit.encode(self.limit.own_max),
            _ => Vec::new(),
        }
    }

    /// Returns the children that are leases. (Kazoo counts all children, so it may admit fewer
    /// clients than this crate, but never more.)
    pub(super) fn lease_names<'c>(
        &self,
        children: &'c ChildNames,
    ) -> impl Iterator<Item = &'c str> + use<'c> {
        let style = self.style;
        children.iter().filter(move |name| match style {
            NameStyle::Kazoo => name.len() == 32 && name.bytes().all(|b| b.is_ascii_hexdigit()),
            NameStyle::Curator => ContenderName::parse(name, LEASES).is_some(),
        })
    }
}
