//! The steps of a plan.

use super::record::Record;
use crate::failure::Failure;

/// Whether a plan only adds to the target, or also deletes what the source lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    Merge,
    Mirror,
}

/// What a copy does at one path. Steps come in the order of a walk, except that `Delete` and
/// `Spare` come after the steps below their node.
#[derive(Debug)]
pub(crate) enum Step {
    Create(Record),
    /// Both sides have the node. It may be equal: its children and its counter still follow.
    Update(Update),
    /// Only the target has the node. `Delete` or `Spare` follows.
    Surplus(String),
    Delete(String),
    /// A surplus node stays, because something below it stays.
    Spare {
        path: String,
        has_data: bool,
    },
    /// Nothing at this path is written, and nothing below it unless an `Update` for it follows.
    Skip {
        path: String,
        reason: SkipReason,
        is_in_source: bool,
    },
}

#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) old: Record,
    /// What the node is to become. It has the old value in each field that does not change.
    pub(crate) new: Record,
    pub(crate) changed: Fields,
    /// The fields that differ, but stay, because the source omits them.
    pub(crate) kept: Fields,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fields {
    pub(crate) data: bool,
    pub(crate) acl: bool,
}

#[derive(Debug)]
pub(crate) enum SkipReason {
    /// By the command line, or as git's own files.
    Excluded,
    /// The store of Mercurial or Subversion, whose names nodes may have too.
    Store(Role),
    /// By a pattern that this side stores.
    ExcludedBy(Role),
    /// By a pattern that only the target stores, although the target has the node with other data.
    Outdated,
    /// The same in a checkout, where the file may stand in for a secret.
    Placeholder {
        file: String,
    },
    Ephemeral(Role),
    /// The target has an ephemeral node where the source has a persistent node.
    Occupied,
    /// A side cannot read the node, or the target cannot create or delete it.
    Failed(Failure),
}

/// One of the two sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Source,
    Target,
}

impl Step {
    /// The path below the roots of the subtrees.
    pub(crate) fn path(&self) -> &str {
        match self {
            Self::Create(new) | Self::Update(Update { new, .. }) => &new.path,
            Self::Surplus(path)
            | Self::Delete(path)
            | Self::Spare { path, .. }
            | Self::Skip { path, .. } => path,
        }
    }
}

impl Fields {
    pub(crate) fn any(self) -> bool {
        self.data || self.acl
    }

    pub(crate) fn names(self) -> Vec<&'static str> {
        let mut names = Vec::new();
        if self.data {
            names.push("data");
        }
        if self.acl {
            names.push("acl");
        }
        names
    }
}
