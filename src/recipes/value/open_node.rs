//! Keeps a private value out of a node that everybody can read.
//!
//! A recipe creates its missing parents with its own ACL, which is open by default. Such a parent
//! may be at the path of a value. A node that has been written, or that has another ACL than the
//! open one, is taken to be as its operator wants it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::client::call::Call;
use crate::client::op;
use crate::error::{Error, Result};
use crate::proto::acl::{Acl, Permissions};
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;

/// The check before the first write of a handle and its clones.
#[derive(Clone, Default)]
pub(super) struct OpenNodeCheck {
    /// `None` unless the handle has its own ACL, and that ACL hides the data.
    has_passed: Option<Arc<AtomicBool>>,
}

impl OpenNodeCheck {
    pub(super) fn for_acl(acl: &[Acl]) -> Self {
        let is_public = grants_everybody(acl, Permissions::READ);
        Self { has_passed: if is_public { None } else { Some(Arc::default()) } }
    }

    /// Returns the check for another node with the same ACL.
    pub(super) fn for_other_node(&self) -> Self {
        Self { has_passed: self.has_passed.as_ref().map(|_| Arc::default()) }
    }

    /// Reads the node's ACL, unless the check has passed before. Fails if the node is open, empty
    /// and was never written, and with `NoNode` if it is missing.
    pub(super) fn run(&self, target: &Target, call: &Call<'_>) -> Result<()> {
        if self.has_passed.as_ref().is_none_or(|it| it.load(Ordering::Relaxed)) {
            return Ok(());
        }
        match call.read(&target.client, op::GetAcl::new(&*target.path)) {
            Ok((acl, stat)) if is_open(&acl) && is_unwritten(&stat) => {
                return Err(Error::Invalid { why: OPEN_NODE_ERROR.into(), at: call.at() });
            }
            Err(error) if !error.is_no_auth() => {
                return Err(error.with_at(call.at()));
            }
            _ => {}
        }
        self.set_passed(true);
        Ok(())
    }

    /// Checks a node whose `stat` the caller has just read. That needs a request only if the node
    /// was never written. A node that is gone passes, because the caller's write then fails.
    pub(super) fn run_with_stat(
        &self,
        stat: &Stat,
        target: &Target,
        call: &Call<'_>,
    ) -> Result<()> {
        if !is_unwritten(stat) {
            return Ok(());
        }
        self.set_passed(false);
        match self.run(target, call) {
            Err(error) if error.is_no_node() => Ok(()),
            checked => checked,
        }
    }

    /// Notes that the handle has created the node, with its own ACL.
    pub(super) fn note_created(&self) {
        self.set_passed(true);
    }

    /// Notes that the node may be gone, so that anybody may create it again.
    pub(super) fn note_missing(&self) {
        self.set_passed(false);
    }

    fn set_passed(&self, has_passed: bool) {
        if let Some(flag) = &self.has_passed {
            flag.store(has_passed, Ordering::Relaxed);
        }
    }
}

/// ClickHouse Keeper returns no entry for an open node.
fn is_open(acl: &[Acl]) -> bool {
    acl.is_empty() || grants_everybody(acl, Permissions::ALL)
}

fn grants_everybody(acl: &[Acl], permissions: Permissions) -> bool {
    acl.iter().any(|it| it.scheme == "world" && it.permissions.contains(permissions))
}

fn is_unwritten(stat: &Stat) -> bool {
    stat.data_length == 0 && stat.version == 0
}

const OPEN_NODE_ERROR: &str = "this handle's ACL is private, but the node exists already, is empty, \
    and is open to everybody. It may be the parent of another recipe. Set the node's ACL, or use \
    another path";
