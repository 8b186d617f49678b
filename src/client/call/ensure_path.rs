//! Creates the missing nodes of a path in a call.

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::error::Result;
use crate::io::handoff::slot::Waits;
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::session::features::ServerFeature;

/// How to create a node and those above it, where they are missing.
#[derive(Clone, Copy)]
pub(crate) struct EnsurePath<'a> {
    /// The mode of the node itself. `None` makes it a parent: it gets the handle's mode for
    /// parents, and the handle's ACL for parents in place of an open one.
    pub(crate) mode: Option<CreateMode>,
    /// The same for the nodes above it.
    pub(crate) parents: Option<CreateMode>,
    /// The data of the node itself. The others are empty.
    pub(crate) data: &'a [u8],
    pub(crate) acl: &'a [Acl],
}

impl<'a> EnsurePath<'a> {
    /// All nodes are empty parents.
    pub(crate) fn parents(acl: &'a [Acl]) -> Self {
        Self { mode: None, parents: None, data: &[], acl }
    }

    /// Creates the nodes, those of the chroot too.
    pub(crate) fn create(self, call: &Call<'_>, client: &Client, path: &str) -> Result<()> {
        let above = Self { mode: self.parents, data: &[], ..self };
        // Walks towards the root until a node exists, then back down. The deadline ends the loop if
        // another client keeps deleting the new nodes.
        let mut missing = vec![path];
        while let Some(&next) = missing.last() {
            let node = if missing.len() == 1 { self } else { above };
            match (node.create_one(call, client, next), path::parent(next)) {
                (Err(error), _) if !error.is_no_node() => return Err(error),
                (Err(error), _) if call.deadline().is_over() && call.waits() != Waits::Always => {
                    return Err(error);
                }
                (Err(_), Some(parent)) => missing.push(parent),
                // Above "/" only the chroot can be missing.
                (Err(_), None) if client.chroot() != "/" => {
                    above.create(call, &client.unrooted(), client.chroot())?;
                    missing.pop();
                }
                _ => drop(missing.pop()),
            }
        }
        Ok(())
    }

    fn create_one(self, call: &Call<'_>, client: &Client, path: &str) -> Result<()> {
        let (epoch, _) = client.shared().epoch_and_state();
        let mut mode = self.mode.unwrap_or(client.scope().parents);
        let may_fall_back = self.mode.is_none() && mode == CreateMode::Container;
        if may_fall_back && client.shared().is_without(ServerFeature::Containers, epoch) {
            mode = CreateMode::Persistent;
        }
        let acl =
            if self.mode.is_none() { client.scope().acl_of_parents(self.acl) } else { self.acl };
        let create = op::Create::new(path).data(self.data).mode(mode).acl(acl.iter().cloned());
        // A call of the client leaves the decision to its retry policy.
        let retries_until_deadline = call.waits() == Waits::Always;
        let repeat = if retries_until_deadline { Repeat::Idempotent } else { Repeat::IfNotApplied };
        let Err(error) = call.write(client, create, repeat) else { return Ok(()) };
        match error.code() {
            Some(Code::NodeExists) => Ok(()),
            Some(Code::Unimplemented) if may_fall_back && mode == CreateMode::Container => {
                self.create_one(call, &client.with_persistent_parents(), path)
            }
            // The server checks the parent's ACL before it checks whether the node exists.
            Some(Code::NoAuth) if call.exists(client, path)?.exists() => Ok(()),
            _ => Err(error),
        }
    }
}
