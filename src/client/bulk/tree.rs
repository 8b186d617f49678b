//! Operations on whole paths and subtrees, and read-modify-write updates.

use std::cmp::Reverse;
use std::time::Instant;

use crate::client::Client;
use crate::client::bulk::write::BulkWrite;
use crate::client::chroot::Chroot;
use crate::client::op::{self, CreateMode};
use crate::error::{Applied, Error, Result};
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

impl Client {
    /// Creates `path` and its parents where they are missing. The new nodes are empty, have an open
    /// ACL, and are persistent (or containers, see
    /// [`with_container_parents`](Self::with_container_parents)).
    ///
    /// # Errors
    /// [`Code::NoAuth`], [`Code::NoChildrenForEphemerals`].
    #[doc(alias("makepath", "mkdirs", "creatingParentsIfNeeded"))]
    pub fn ensure_path(&self, path: &str) -> Result<()> {
        let client = self.for_one_call();
        client.make_parent(|mode| client.ensure_path_with(path, mode, &[Acl::open()]))
    }

    /// Calls `make` with this handle's mode for parents, and again with a persistent node if the
    /// server does not support containers.
    pub(crate) fn make_parent<T>(&self, make: impl Fn(CreateMode) -> Result<T>) -> Result<T> {
        match make(self.scope().parents) {
            Err(error)
                if error.code() == Some(Code::Unimplemented)
                    && self.scope().parents == CreateMode::Container =>
            {
                make(CreateMode::Persistent)
            }
            made => made,
        }
    }

    /// Creates missing nodes like [`ensure_path`](Self::ensure_path), with the given ACL and mode
    /// ([`CreateMode::Persistent`] or [`CreateMode::Container`]).
    ///
    /// Costs one round trip if at most the last node is missing, and two more for each further
    /// missing level.
    ///
    /// # Errors
    /// See [`ensure_path`](Self::ensure_path).
    pub fn ensure_path_with(&self, path: &str, mode: CreateMode, acl: &[Acl]) -> Result<()> {
        let client = self.for_one_call();
        client.ensure_by(path, client.scope().deadline, &|client, path| {
            let create = op::Create::new(path).mode(mode).acl(acl.iter().cloned());
            match client.call(create) {
                // The server checks the parent's ACL before it checks whether the node exists.
                Err(error)
                    if error.code() == Some(Code::NoAuth) && client.exists(path)?.is_some() =>
                {
                    Ok(())
                }
                created => created.map(drop),
            }
        })
    }

    /// Implements [`ensure_path`](Self::ensure_path); `create` creates a single node. The handle that
    /// it gets has no chroot where the chroot itself is missing.
    pub(crate) fn ensure_by(
        &self,
        path: &str,
        deadline: Option<Instant>,
        create: &dyn Fn(&Self, &str) -> Result<()>,
    ) -> Result<()> {
        // Walks towards the root until a node exists, then back down. The deadline ends the loop if
        // another client keeps deleting the new nodes.
        let mut missing = vec![path];
        let mut made = false;
        while let Some(&next) = missing.last() {
            let created = create(self, next);
            made |= may_have_applied(&created);
            match created {
                Ok(()) => missing.truncate(missing.len().saturating_sub(1)),
                Err(error) => match (error.code(), path::parent(next)) {
                    (Some(Code::NodeExists), _) => {
                        missing.truncate(missing.len().saturating_sub(1));
                    }
                    _ if is_over(deadline) => return Err(partly(error, made)),
                    (Some(Code::NoNode), Some(parent)) if parent != "/" => missing.push(parent),
                    // Below "/" only the chroot can be missing.
                    (Some(Code::NoNode), _) if next == "/" => {
                        if self.chroot() != "/" {
                            let chroot = self.unrooted().ensure_by(self.chroot(), deadline, create);
                            chroot.map_err(|error| partly(error, made))?;
                            made = true;
                        }
                        missing.truncate(missing.len().saturating_sub(1));
                    }
                    (Some(Code::NoNode), Some(parent)) => missing.push(parent),
                    _ => return Err(partly(error, made)),
                },
            }
        }
        Ok(())
    }

    /// Creates the nodes of this handle's chroot where they are missing.
    ///
    /// # Errors
    /// See [`ensure_path`](Self::ensure_path).
    pub fn ensure_chroot(&self, mode: CreateMode, acl: &[Acl]) -> Result<()> {
        match self.chroot() {
            "/" => Ok(()),
            chroot => self.unrooted().ensure_path_with(chroot, mode, acl),
        }
    }

    /// Creates a node, and its parents if they are missing. These have an open ACL, even if the node
    /// has another one, so everybody may delete the node. To prevent that, create the parents with
    /// [`ensure_path_with`](Self::ensure_path_with) first.
    ///
    /// # Errors
    /// Those of [`op::Create`] and [`ensure_path`](Self::ensure_path).
    #[doc(alias("makepath", "creatingParentsIfNeeded"))]
    pub fn create_with_parents(&self, create: op::Create<'_>) -> Result<op::Created> {
        let client = self.for_one_call();
        let mut made = false;
        loop {
            let created = client.call(create.clone());
            made |= may_have_applied(&created);
            match created {
                Err(error)
                    if error.code() == Some(Code::NoNode) && !is_over(client.scope().deadline) =>
                {
                    client.make_parents_of(&create).map_err(|error| partly(error, made))?;
                    made = true;
                }
                result => return result.map_err(|error| partly(error, made)),
            }
        }
    }

    /// Creates the missing nodes above the one that is to be created.
    fn make_parents_of(&self, create: &op::Create<'_>) -> Result<()> {
        let path = create.path_ref();
        // If the path ends in a slash, as in `/queue/` plus a number, the parent is the path without
        // the slash.
        match path.strip_suffix('/').or_else(|| path::parent(path)) {
            Some(parent) if !parent.is_empty() => self.ensure_path(parent),
            // The chroot itself is to be created, so only the nodes above it may be created here.
            _ if !create.is_sequential() && path == "/" => {
                self.unrooted().ensure_path(path::parent(self.chroot()).unwrap_or("/"))
            }
            _ => self.make_parent(|mode| self.ensure_chroot(mode, &[Acl::open()])),
        }
    }

    /// Deletes a node and everything below it, and returns the number of deleted nodes. It is not
    /// an error if the node does not exist.
    ///
    /// This is not atomic: other clients may see a partly deleted subtree, and nodes that they add
    /// meanwhile are deleted too. For "/", everything except `/zookeeper` and the root itself is
    /// deleted. The call timeout applies to each request, so a large subtree may take longer than
    /// that. Many deletions share a request.
    ///
    /// # Errors
    /// [`Code::NoAuth`], or [`Code::NotEmpty`] if other clients add nodes faster than they can be
    /// deleted. Nodes that were already deleted stay deleted, and [`Error::applied`] then returns
    /// [`Applied::Unknown`](crate::Applied::Unknown).
    #[doc(alias("deletingChildrenIfNeeded", "deleteRecursive", "deleteall"))]
    pub fn delete_recursive(&self, path: &str) -> Result<usize> {
        let mut deleted = 0;
        match self.delete_subtree(path, &mut deleted) {
            Ok(()) => Ok(deleted),
            Err(error) if deleted > 0 => Err(error.unsure()),
            Err(error) => Err(error),
        }
    }

    /// Deletes like [`delete_recursive`](Self::delete_recursive), and counts the deleted nodes.
    fn delete_subtree(&self, path: &str, deleted: &mut usize) -> Result<()> {
        let mut result = Ok(());
        for _ in 0..SWEEPS {
            let nodes = self.subtree(path)?;
            if nodes.is_empty() {
                return Ok(());
            }
            result = self.delete_nodes(&nodes, deleted)?;
            match &result {
                Err(error) if error.code() == Some(Code::NotEmpty) => {}
                _ => break,
            }
        }
        result
    }

    /// Returns the paths of a node and everything below it, in the order of a [walk](Self::walk).
    /// The list is empty if the node does not exist. For a subtree that may be too large for memory,
    /// or has nodes that this client is not allowed to read, use [`Walk::paths`](crate::Walk::paths).
    ///
    /// # Errors
    /// [`Code::NoAuth`].
    ///
    /// # Blocking
    /// Up to the call timeout for each part of a large subtree.
    #[doc(alias("listSubTreeBFS"))]
    pub fn subtree(&self, root: &str) -> Result<Vec<String>> {
        match self.walk(root).paths().collect() {
            Err(error) if error.code() == Some(Code::NoNode) => Ok(Vec::new()),
            paths => paths,
        }
    }

    /// Deletes `nodes`, the first of which is above the others, and adds their number to `deleted`.
    /// Returns the first refusal other than "no node".
    fn delete_nodes(&self, nodes: &[String], deleted: &mut usize) -> Result<Result<()>> {
        // The servers' own nodes remain if the whole tree is deleted, but not if one of them is.
        let is_whole_tree = self.chroot() == "/" && nodes.first().is_some_and(|root| root == "/");
        let is_system = |path: &str| path == "/zookeeper" || path.starts_with("/zookeeper/");
        let doomed = |path: &&String| *path != "/" && !(is_whole_tree && is_system(path));
        let mut nodes: Vec<_> = nodes.iter().filter(doomed).collect();
        // The deepest first. Nodes of one level can be deleted in any order, so many transactions are
        // in flight together.
        nodes.sort_by_cached_key(|path| Reverse(path.matches('/').count()));
        let deletes = nodes.into_iter().map(|path| op::Delete::new(path.as_str()).into());
        let mut refused = Ok(());
        let mut writes = BulkWrite::new(self, deletes, None);
        while let Some((_, result)) = writes.next() {
            match result {
                Ok(_) => *deleted += 1,
                Err(error) if error.code() == Some(Code::NoNode) => {}
                Err(error @ Error::Refused { .. }) if !error.is_transient() => {
                    refused = refused.and(Err(error));
                }
                Err(error) => return Err(partly(error, writes.may_have_applied())),
            }
        }
        Ok(refused)
    }

    /// Reads the node's data, passes it to `change` and writes the result, provided that no other
    /// client has written in the meantime. Otherwise it starts over. If `change` returns `None`,
    /// the node is left as it is. Returns the node's latest [`Stat`].
    ///
    /// Only the version is compared. If another client deletes the node in the meantime, and creates
    /// it again, the new node may have the same version. Then its data is overwritten.
    ///
    /// # Errors
    /// * [`Code::NoNode`], [`Code::NoAuth`].
    /// * [`Code::BadVersion`] if other clients kept writing until the call's deadline.
    /// * [`Error::ConnectionLoss`] and [`Error::Timeout`]: the data may have been written once. It
    ///   is never written twice, unless the handle's [`RetryPolicy`](crate::RetryPolicy) declares
    ///   the call [`idempotent`](crate::RetryPolicy::idempotent).
    pub fn update(
        &self,
        path: &str,
        mut change: impl FnMut(&[u8]) -> Option<Vec<u8>>,
    ) -> Result<Stat> {
        let client = self.for_one_call();
        let mut overtaken = None;
        let mut written = false;
        let result = loop {
            let (data, stat) = match (client.get_data(path), overtaken.take()) {
                // The servers do answer. It is the other clients that have used up the time.
                (Err(Error::Timeout { .. }), Some(overtaken)) => break Err(overtaken),
                (Err(error), _) => break Err(error),
                (Ok(read), before) => {
                    overtaken = before;
                    read
                }
            };
            let Some(new) = change(&data) else { break Ok(stat) };
            let set = client.set_data(path, new, stat.version);
            written |= may_have_applied(&set);
            match (set, overtaken) {
                (Err(Error::Timeout { sent: false, .. }), Some(overtaken)) => break Err(overtaken),
                (Err(error), _) if error.code() == Some(Code::BadVersion) => {
                    overtaken = Some(error);
                }
                (result, _) => break result,
            }
        };
        result.map_err(|error| partly(error, written))
    }

    /// Returns a handle without a chroot.
    pub(crate) fn unrooted(&self) -> Self {
        self.scoped(|scope| scope.chroot = Chroot::new(""))
    }
}

/// Returns the error of a call of which a part may be `done`.
fn partly(error: Error, done: bool) -> Error {
    if done { error.unsure() } else { error }
}

/// Whether a request with this result may have been applied. A refusal says nothing about an earlier
/// attempt whose reply was lost.
pub(super) fn may_have_applied<T>(result: &Result<T>) -> bool {
    !matches!(result, Err(error) if error.applied() == Applied::No)
}

pub(crate) fn is_over(deadline: Option<Instant>) -> bool {
    deadline.is_some_and(|at| Instant::now() >= at)
}

/// How many times the subtree is listed again because other clients added nodes.
const SWEEPS: usize = 10;
