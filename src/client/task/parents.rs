//! Creates the missing nodes above a node in the turns of a task, as
//! [`EnsurePath::parents`](crate::client::call::ensure_path::EnsurePath::parents) does in a call.

use std::sync::Arc;

use crate::client::Client;
use crate::client::op::{self, CreateMode};
use crate::client::task::{Polled, Turn};
use crate::error::{Error, Result};
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::session::features::ServerFeature;

pub(crate) struct MissingParents {
    /// The last one is created next. The nodes of the chroot have a handle without one.
    missing: Vec<(Client, String)>,
    mode: CreateMode,
    acl: Arc<[Acl]>,
    /// The refusal of the last create, while it is unknown whether that node exists.
    refused: Option<Error>,
}

impl MissingParents {
    pub(crate) fn above(client: &Client, path: &str, acl: &[Acl]) -> Self {
        let (epoch, _) = client.shared().epoch_and_state();
        let mode = match client.shared().is_without(ServerFeature::Containers, epoch) {
            true => CreateMode::Persistent,
            false => client.scope.parents,
        };
        let parent = path::parent(path).unwrap_or("/").to_owned();
        let acl = client.scope.acl_of_parents(acl).into();
        Self { missing: vec![(client.clone(), parent)], mode, acl, refused: None }
    }

    /// Walks towards the root until a node exists, then back down.
    pub(crate) fn create(&mut self, turn: &mut Turn<'_>) -> Polled<Result<()>> {
        while let Some((client, path)) = self.missing.last() {
            let created = match &self.refused {
                // The server checks the parent's ACL before it checks whether the node exists.
                Some(refused) => match turn.exists(client, path)? {
                    Ok(found) if found.exists() => Ok(()),
                    found => return Ok(found.and_then(|_| Err(refused.clone()))),
                },
                None => {
                    let create = || op::Create::new(&**path).mode(self.mode);
                    turn.request(client, || create().acl(self.acl.iter().cloned()))?.map(drop)
                }
            };
            self.refused = None;
            let Some(error) = created.err().filter(|error| !error.is_node_exists()) else {
                self.missing.pop();
                continue;
            };
            match (error.code(), path::parent(path)) {
                (Some(Code::NoNode), Some(parent)) => {
                    self.missing.push((client.clone(), parent.to_owned()));
                }
                // Above "/" only the chroot can be missing.
                (Some(Code::NoNode), None) if client.chroot() != "/" => {
                    let chroot = (client.unrooted(), client.chroot().to_owned());
                    self.missing.pop();
                    self.missing.push(chroot);
                }
                (Some(Code::Unimplemented), _) if self.mode == CreateMode::Container => {
                    self.mode = CreateMode::Persistent;
                }
                (Some(Code::NoAuth), _) => self.refused = Some(error),
                _ => return Ok(Err(error)),
            }
        }
        Ok(Ok(()))
    }
}
