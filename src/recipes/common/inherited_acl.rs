//! The rule that keeps a protected path protected: a new node gets the ACL of its parent, unless the
//! program has named an ACL. Queues and `Shards` follow it for the nodes below their path.
//!
//! The rule holds whether or not the client has credentials, because an `ip` entry can admit it. A
//! client that cannot see the parent's ACL fails instead of creating an open node.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::op;
use crate::deadline::Deadline;
use crate::error::{At, Error, RecipeError, Result};
use crate::proto::acl::{Acl, Permissions};
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;

/// What a client can see of a node's ACL.
#[derive(Clone, Debug)]
pub(crate) enum SeenAcl {
    Whole(Arc<[Acl]>),
    /// The client lacks ADMIN, so the servers hide the digests. These are the other entries.
    WithoutDigests(Arc<[Acl]>),
    /// The client may not read the ACL, and has got this error.
    Denied(Error),
}

/// Remembers the ACL of one parent, for a handle that creates many children.
#[derive(Debug, Default)]
pub(crate) struct AclCache(Mutex<Option<CachedAcl>>);

#[derive(Debug)]
struct CachedAcl {
    acl: SeenAcl,
    /// The parent's czxid and the version of its ACL, unless the read was denied.
    version: Option<(i64, i32)>,
    /// When the ACL has to be read again. That is never, if the owner keeps reporting the stat.
    expiry: Deadline,
    /// Further credentials can reveal the ACL.
    identity_count: usize,
}

/// Returns the ACL for a new child of `parent`, whose own children the recipe will create and delete.
/// A missing parent passes on nothing.
pub(crate) fn for_child(parent: &Target, call: &Call<'_>) -> Result<Arc<[Acl]>> {
    let acl = match AclCache::default().for_child(parent, call) {
        Err(error) if error.is_no_node() => return Ok(parent.acl.clone()),
        acl => acl?.whole(parent)?,
    };
    if parent.has_named_acl || acl.iter().any(|it| it.permissions.contains(Permissions::DELETE)) {
        return Ok(acl);
    }
    // An ACL such as `world:anyone:cr` only keeps the children in place, and with it the recipe could
    // never work or be repaired. Whoever may create the child could give it any ACL anyway.
    let mut acl = acl.to_vec();
    let may_use = |it: &&mut Acl| it.permissions.contains(Permissions::CREATE | Permissions::READ);
    acl.iter_mut().filter(may_use).for_each(|it| it.permissions = Permissions::ALL);
    Ok(acl.into())
}

/// Returns the ACL for an ephemeral child of `parent` that has no secret, and that all of the recipe's
/// other clients must be able to read, even those that get access later.
pub(crate) fn for_readable_child(parent: &Target, call: &Call<'_>) -> Result<Arc<[Acl]>> {
    match AclCache::default().for_child(parent, call) {
        Ok(SeenAcl::Whole(acl)) if parent.has_named_acl || is_open(&acl) => Ok(acl),
        Ok(SeenAcl::Whole(acl)) => Ok([&acl[..], &[Acl::read_open()]].concat().into()),
        Ok(SeenAcl::WithoutDigests(visible)) => Ok(partial(&visible, parent)),
        Err(error) if error.is_no_node() => Ok(parent.acl.clone()),
        Ok(SeenAcl::Denied(error)) | Err(error) => Err(error),
    }
}

/// Returns the ACL for an ephemeral child without a secret, if only the `visible` entries of `parent`
/// are known. The other accounts can read the child, and no stranger can change it.
pub(crate) fn partial(visible: &[Acl], parent: &Target) -> Arc<[Acl]> {
    let mut acl = [visible, &[Acl::read_open()]].concat();
    if parent.client.scope().options.identities.has_digest() {
        acl.push(Acl::creator_all());
    }
    acl.into()
}

/// Reads the ACL of `node`, even if the program has named one.
pub(crate) fn read(node: &Target, call: &Call<'_>) -> Result<SeenAcl> {
    Ok(CachedAcl::read(node, call)?.acl)
}

pub(crate) fn is_open(acl: &[Acl]) -> bool {
    // ClickHouse Keeper returns no entry for an open node.
    acl.is_empty() || acl.contains(&Acl::open())
}

impl SeenAcl {
    /// Returns the ACL of `node`, or fails with `HiddenAcl`.
    pub(crate) fn whole(self, node: &Target) -> Result<Arc<[Acl]>> {
        let Self::Whole(acl) = self else {
            let at = At::new("get_acl", &*node.path);
            return Err(Error::Recipe { why: RecipeError::HiddenAcl, at });
        };
        Ok(acl)
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self, Self::Whole(acl) if is_open(acl))
    }
}

impl AclCache {
    /// Returns the ACL for a new child of `parent`. Fails with `NoNode` if `parent` is missing.
    pub(crate) fn for_child(&self, parent: &Target, call: &Call<'_>) -> Result<SeenAcl> {
        if parent.has_named_acl {
            if parent.acl.iter().any(Acl::has_hidden_hash) {
                let why = "the named ACL has a hidden digest, as `get_acl` returns it without ADMIN, \
                           which would lock that account out; name the real digests";
                return Err(Error::invalid("acl", &parent.path, why));
            }
            return Ok(SeenAcl::Whole(parent.acl.clone()));
        }
        if let Some(cached) = &*self.0.lock()
            && cached.identity_count == identity_count(parent)
            && !cached.expiry.is_over()
        {
            return Ok(cached.acl.clone());
        }
        let cached = CachedAcl::read(parent, call)?;
        Ok(self.0.lock().insert(cached).acl.clone())
    }

    /// Records the parent's `stat`, which is `None` if it is missing. An owner that calls this before
    /// each new child reads an unchanged ACL only once.
    pub(crate) fn note_stat(&self, stat: Option<&Stat>) {
        let version = stat.map(|stat| (stat.czxid, stat.aversion));
        let mut cached = self.0.lock();
        match &mut *cached {
            Some(it) if version.is_some() && it.version == version => it.expiry = Deadline::NEVER,
            _ => *cached = None,
        }
    }
}

impl CachedAcl {
    fn read(node: &Target, call: &Call<'_>) -> Result<Self> {
        let identity_count = identity_count(node);
        let reply = call.read(&node.client, op::GetAcl::new(&*node.path));
        let version = reply.as_ref().ok().map(|(_, stat)| (stat.czxid, stat.aversion));
        let acl = match reply {
            Ok((acl, _)) if is_open(&acl) => SeenAcl::Whole([Acl::open()].into()),
            // Such an ACL only reserves ADMIN, and keeps no stranger from the work.
            Ok((acl, _)) if acl.iter().any(Acl::has_hidden_hash) && acl.iter().any(admits_all) => {
                SeenAcl::Whole([Acl::open()].into())
            }
            Ok((acl, _)) if acl.iter().any(Acl::has_hidden_hash) => {
                let visible = acl.into_iter().filter(|entry| !entry.has_hidden_hash());
                SeenAcl::WithoutDigests(visible.collect())
            }
            Ok((acl, _)) => SeenAcl::Whole(acl.into()),
            Err(error) if error.is_no_auth() => SeenAcl::Denied(error),
            Err(error) => return Err(error),
        };
        Ok(Self { acl, version, expiry: Deadline::after(MAX_AGE), identity_count })
    }
}

fn admits_all(entry: &Acl) -> bool {
    let work = Permissions::CREATE | Permissions::DELETE | Permissions::READ | Permissions::WRITE;
    entry.scheme == "world" && entry.permissions.contains(work)
}

fn identity_count(node: &Target) -> usize {
    node.client.scope().options.identities.count_names()
}

/// No event reports a change of an ACL, so a handle reads it again after this time.
const MAX_AGE: Duration = Duration::from_secs(1);
