//! Sets the ACL of a copied node only after its children were created, since it may forbid that.

use zookeeper_blocking::{Acl, Client, Code, Error, Permissions};

use super::record::{Record, is_below};

/// An ACL applies from the moment the node is created, so the children of a read-only node could
/// not be copied. Such a node therefore also grants all permissions to this machine until its
/// children are written.
pub(super) struct Access {
    client: Client,
    /// This machine's identity, as the server sees it. `None` until it was requested.
    machine: Option<Vec<Acl>>,
    /// The nodes above the current one that still get their own ACL.
    waiting: Vec<(String, Vec<Acl>)>,
}

impl Access {
    pub(super) fn new(client: &Client) -> Self {
        Self { client: client.clone(), machine: None, waiting: Vec::new() }
    }

    /// Returns the ACL for a node while its children are written.
    pub(super) fn enter(&mut self, record: &Record) -> Result<Vec<Acl>, Error> {
        let acl = self.widened(record)?;
        if acl != record.acl {
            self.waiting.push((record.path.clone(), record.acl.clone()));
        }
        Ok(acl)
    }

    pub(super) fn widened(&mut self, record: &Record) -> Result<Vec<Acl>, Error> {
        let mut acl = record.acl.clone();
        if record.has_children && !acl.contains(&Acl::open()) {
            acl.extend_from_slice(self.machine()?);
        }
        Ok(acl)
    }

    /// Returns a node that `next` is not below, and its own ACL.
    pub(super) fn leave(&mut self, next: Option<&str>) -> Option<(String, Vec<Acl>)> {
        let (path, _) = self.waiting.last()?;
        if next.is_some_and(|next| is_below(next, path)) { None } else { self.waiting.pop() }
    }

    /// Returns an empty list for servers before ZooKeeper 3.7, which do not report it.
    fn machine(&mut self) -> Result<&[Acl], Error> {
        if self.machine.is_none() {
            let identities = match self.client.who_am_i() {
                Err(error) if error.code() == Some(Code::Unimplemented) => Vec::new(),
                identities => identities?,
            };
            let machine = identities.into_iter().filter(|identity| identity.scheme == "ip");
            let machine = machine.map(|identity| Acl::ip(identity.user, Permissions::ALL));
            self.machine = Some(machine.collect());
        }
        Ok(self.machine.as_deref().unwrap_or_default())
    }
}
